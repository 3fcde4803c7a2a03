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
const PATIENCE_MS = 1000;
/** The share of the cleanup, relative to other work. Removing a document takes about twice as long as creating it. */
const SHARE_FACTOR = 3;
/** A smaller share is not worth a portion in a turn in which a step has done one. */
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
  /** Since when there has been a backlog without a break. */
  #behindSince: number | undefined;
  #nextTurn: NodeJS.Immediate | undefined;
  /** When this turn began by `foregroundNow`, and how much of it the driver's steps have taken. */
  #turnBegan = 0;
  #stepsMs: number | undefined;
  /** The average time of a turn, without steps and background work. */
  #otherMs = 0;
  #isStopped = false;

  constructor(cleanup: Cleanup) {
    this.#cleanup = cleanup;
  }

  /** Must be called after each step of the driver. @param began its start, by `performance.now` */
  noteStep(began: number): void {
    if (!this.#cleanup.hasBacklog()) return void (this.#behindSince = undefined);
    const now = performance.now();
    this.#behindSince ??= now;
    if (this.#nextTurn === undefined && now - this.#behindSince >= PATIENCE_MS) {
      this.#otherMs = 0;
      this.#awaitTurn(foregroundNow() - (now - began));
    }
    this.#stepsMs = (this.#stepsMs ?? 0) + now - began;
  }

  stop(): void {
    this.#isStopped = true;
    clearImmediate(this.#nextTurn);
  }

  #awaitTurn(began: number): void {
    if (this.#isStopped) return;
    this.#turnBegan = began;
    this.#stepsMs = undefined;
    this.#nextTurn = setImmediate(() => this.#useShare());
  }

  #useShare(): void {
    this.#nextTurn = undefined;
    const now = performance.now();
    const otherMs = Math.min(foregroundNow() - this.#turnBegan - (this.#stepsMs ?? 0), MAX_TURN_MS);
    this.#otherMs += WEIGHT * (otherMs - this.#otherMs);
    const shareMs = SHARE_FACTOR * this.#otherMs;
    let hasTime = this.#stepsMs === undefined || shareMs >= MIN_SHARE_MS;
    for (; hasTime && this.#cleanup.hasBacklog(); hasTime = performance.now() < now + shareMs)
      runAsBackground(() => this.#cleanup.runPortion());
    if (this.#cleanup.hasBacklog()) this.#awaitTurn(foregroundNow());
    else this.#behindSince = undefined;
  }
}
