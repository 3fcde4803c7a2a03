/**
 * Gives the *cleanup* more time if writers outrun it. The cleanup removes expired keys, and drops tombstones.
 *
 * Each step of the driver does one portion of it, which takes a few milliseconds. That is too little for an application
 * that deletes thousands of keys in each turn of the event loop: its memory would grow without end. So if the cleanup
 * has had a backlog for a second, further portions run in each turn, for up to three times as long as the other work of
 * a turn takes. That slows the writers down until the cleanup keeps up with them.
 *
 * Example: an application writes documents with a `ttl` for 20 ms per turn. Removing as many takes 40 ms, of which a step
 * does 5. After a second, the cleanup gets up to 60 ms per turn, until the backlog is gone. On an idle node, a million
 * keys that expire at once get one portion per turn.
 *
 * Source: the assists of Go's garbage collector, which charge the work of collecting to the code that allocates.
 */
import { foregroundNow, runAsBackground } from './work-clock.js';

/** A backlog that ends within this time gets no further portions. */
const TOLERATED_BACKLOG_MS = 1000;
/**
 * The cleanup's time budget per turn, its *share*, is this multiple of the time of other work. Removing a document
 * takes about twice as long as creating it, so a factor of three lets the cleanup catch up.
 */
const SHARE_FACTOR = 3;
/** If the share is below this, and a step has already done a portion in this turn, no extra portion runs. */
const MIN_SHARE_MS = 1;
/**
 * The time of the other work is a moving average, in which the last turn has this weight and counts as MAX_TURN_MS at
 * most. So a single long turn, or a suspension of the process, is not followed by a much longer cleanup.
 */
const WEIGHT = 1 / 8;
const MAX_TURN_MS = 100;

export interface Cleanup {
  /** Whether the last portion has left work that can be done now. */
  hasBacklog(): boolean;
  runPortion(): void;
}

export class CleanupPace {
  readonly #cleanup: Cleanup;
  /** When the current backlog began; undefined if there is none. */
  #behindSince: number | undefined;
  /** The scheduled call of `#runExtraPortions`. */
  #nextTurn: NodeJS.Immediate | undefined;
  /** When this turn began, by `foregroundNow`: a clock that stands still during background work such as the cleanup. */
  #turnBegan = 0;
  /** The time that the driver's steps have taken in this turn; undefined if no step has run. */
  #stepsMs: number | undefined;
  /** The average time of a turn, without steps and background work. */
  #averageOtherMs = 0;
  #isStopped = false;

  constructor(cleanup: Cleanup) {
    this.#cleanup = cleanup;
  }

  /** Must be called after each step of the driver. @param began its start, by `performance.now` */
  noteStep(began: number): void {
    if (!this.#cleanup.hasBacklog()) {
      this.#behindSince = undefined;
      return;
    }
    const now = performance.now();
    this.#behindSince ??= now;
    if (this.#nextTurn === undefined && now - this.#behindSince >= TOLERATED_BACKLOG_MS) {
      this.#averageOtherMs = 0;
      // The first measured turn starts at the beginning of this step, converted to the foreground clock.
      this.#scheduleExtraPortions(foregroundNow() - (now - began));
    }
    this.#stepsMs = (this.#stepsMs ?? 0) + now - began;
  }

  stop(): void {
    this.#isStopped = true;
    clearImmediate(this.#nextTurn);
  }

  /** Starts measuring a turn, and schedules the extra portions for its end. @param began by `foregroundNow` */
  #scheduleExtraPortions(began: number): void {
    if (this.#isStopped) return;
    this.#turnBegan = began;
    this.#stepsMs = undefined;
    this.#nextTurn = setImmediate(() => this.#runExtraPortions());
  }

  /** Runs portions until this turn's share is used up, and continues in the next turn if a backlog remains. */
  #runExtraPortions(): void {
    this.#nextTurn = undefined;
    const now = performance.now();
    const otherMs = Math.min(foregroundNow() - this.#turnBegan - (this.#stepsMs ?? 0), MAX_TURN_MS);
    this.#averageOtherMs += WEIGHT * (otherMs - this.#averageOtherMs);
    const shareMs = SHARE_FACTOR * this.#averageOtherMs;
    let hasTime = this.#stepsMs === undefined || shareMs >= MIN_SHARE_MS;
    while (hasTime && this.#cleanup.hasBacklog()) {
      runAsBackground(() => this.#cleanup.runPortion());
      hasTime = performance.now() < now + shareMs;
    }
    if (this.#cleanup.hasBacklog()) this.#scheduleExtraPortions(foregroundNow());
    else this.#behindSince = undefined;
  }
}
