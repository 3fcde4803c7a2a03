/** Divides long work into turns of a few milliseconds, so that the node can serve clients in between. */
import { LATER, type Steps } from '../base/steps.js';

export const TURN_MS = 5;

export class Turn {
  #began = performance.now();

  /** The length of a turn. Work that must outpace clients raises it. */
  lengthMs: number = TURN_MS;

  /** Whether the work must call `next` now. */
  get isOver(): boolean {
    return performance.now() - this.#began >= this.lengthMs;
  }

  /** Yields to the event loop, and then begins a new turn. */
  async next(): Promise<void> {
    await new Promise((resolve) => setImmediate(resolve));
    this.#began = performance.now();
  }

  /**
   * Runs a generator of steps to its end. Pauses when the turn is over, or when a step yields LATER, which means that
   * it waits for other work.
   */
  async run<T>(steps: Steps<T>): Promise<T> {
    for (;;) {
      const step = steps.next();
      if (step.done === true) return step.value;
      if (step.value === LATER || this.isOver) await this.next();
    }
  }
}
