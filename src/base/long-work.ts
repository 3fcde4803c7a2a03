/** Lets a node notice that a command blocks its event loop, although no timer can run meanwhile. */

const PORTIONS_PER_REPORT = 64;

class LongWork {
  /** They are called in the middle of the work, so they must not use a store. */
  readonly observers: Set<() => void> = new Set();
  #portions = 0;

  /** Long loops call this after each portion, such as a batch of elements. */
  noteProgress(): void {
    if (++this.#portions < PORTIONS_PER_REPORT) return;
    this.#portions = 0;
    for (const observer of this.observers) observer();
  }
}

export const longWork: LongWork = new LongWork();
