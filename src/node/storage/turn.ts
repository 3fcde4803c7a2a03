/** Interrupts long work, such as a backup, after some milliseconds, so that the node serves clients in between. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { LATER, type Steps } from '../../base/steps.js';
import { foregroundNow, shareOfLargeFrames } from '../runtime/work-clock.js';

/** The time for work in one turn of the event loop, in milliseconds. */
const TURN_MS = 4;

export class Turn {
  /** When the work began, or last resumed after a pause. */
  #began = performance.now();
  /** The time that foreground work, such as client requests, took during the last pause. */
  #otherMs = 0;

  /** Yields to the event loop. */
  async pause(): Promise<void> {
    const pausedAt = foregroundNow();
    await nextTurn();
    this.#otherMs = foregroundNow() - pausedAt;
    this.#began = performance.now();
  }

  /**
   * Pauses if the work has used up its time in this turn.
   * @param isUrgent whether the work must outpace clients' writes. Its time per turn then grows with `#otherMs`
   */
  async pauseIfDue(isUrgent = false): Promise<void> {
    const shareMs = isUrgent ? Math.max(TURN_MS, shareOfLargeFrames(this.#otherMs, isUrgent)) : TURN_MS;
    if (performance.now() - this.#began >= shareMs) await this.pause();
  }

  /**
   * Runs a generator to its end, with pauses when due. A step that waits for other work yields LATER to force a pause.
   */
  async run<T>(steps: Steps<T>): Promise<T> {
    for (;;) {
      const step = steps.next();
      if (step.done === true) return step.value;
      await (step.value === LATER ? this.pause() : this.pauseIfDue());
    }
  }
}
