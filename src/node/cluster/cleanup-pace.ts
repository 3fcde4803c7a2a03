/**
 * Gives the *cleanup* more time if writers outrun it. The cleanup removes expired keys, and drops tombstones.
 *
 * Normally the cleanup runs only in the *steps* of the driver (driver.ts), the node's periodic rounds of replication.
 * Each step does one *portion* of cleanup, which takes a few milliseconds. That is too little for an application that
 * deletes thousands of keys in each turn of the event loop: its memory would grow without end.
 *
 * So once a backlog has lasted for a second, extra portions run in each turn. They may take three times as long as the
 * turn's *other work*: everything except steps and background work. That slows the writers down until the cleanup keeps
 * up with them.
 *
 * Example: an application writes documents with a `ttl` for 20 ms per turn. Removing them takes 40 ms, but a step
 * spends only 5 ms on it. After a second, the cleanup gets up to 60 ms per turn, until the backlog is gone. An idle
 * node has no other work, so it runs one portion per turn, even if a million keys expire at once.
 *
 * Source: the assists of Go's garbage collector, which charge the work of collecting to the code that allocates.
 */
import { foregroundNow, runAsBackground } from '../runtime/work-clock.js';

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
const LAST_TURN_WEIGHT = 1 / 8;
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
  #scheduledPortions: NodeJS.Immediate | undefined;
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
    if (this.#scheduledPortions === undefined && now - this.#behindSince >= TOLERATED_BACKLOG_MS) {
      this.#averageOtherMs = 0;
      // The first measured turn starts at the beginning of this step, converted to the foreground clock.
      this.#scheduleExtraPortions(foregroundNow() - (now - began));
    }
    this.#stepsMs = (this.#stepsMs ?? 0) + now - began;
  }

  stop(): void {
    this.#isStopped = true;
    clearImmediate(this.#scheduledPortions);
  }

  /** Starts measuring a turn, and schedules the extra portions for its end. @param began by `foregroundNow` */
  #scheduleExtraPortions(began: number): void {
    if (this.#isStopped) return;
    this.#turnBegan = began;
    this.#stepsMs = undefined;
    this.#scheduledPortions = setImmediate(() => this.#runExtraPortions());
  }

  /** Runs portions until this turn's share is used up, and continues in the next turn if a backlog remains. */
  #runExtraPortions(): void {
    this.#scheduledPortions = undefined;
    const now = performance.now();
    const otherMs = Math.min(foregroundNow() - this.#turnBegan - (this.#stepsMs ?? 0), MAX_TURN_MS);
    this.#averageOtherMs += LAST_TURN_WEIGHT * (otherMs - this.#averageOtherMs);
    const shareMs = SHARE_FACTOR * this.#averageOtherMs;
    // Each turn gets at least one portion. If a step has run, it has already done that portion.
    const hasStepRun = this.#stepsMs !== undefined;
    let hasTime = !hasStepRun || shareMs >= MIN_SHARE_MS;
    while (hasTime && this.#cleanup.hasBacklog()) {
      runAsBackground(() => this.#cleanup.runPortion());
      hasTime = performance.now() < now + shareMs;
    }
    if (this.#cleanup.hasBacklog()) this.#scheduleExtraPortions(foregroundNow());
    else this.#behindSince = undefined;
  }
}
