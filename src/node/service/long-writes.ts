/**
 * Tracks which multi-step writes are *half done*: they have changed data, and have further steps. A half-done write is
 * completed even if its client leaves or the node begins to stop.
 *
 * A paused write that has changed nothing is abandoned instead, for two reasons. Its client may retry it at another
 * node. And a write that removes and returns data, such as `Collection.take`, would lose that data.
 *
 * Example: `assign` with 10,000 fields first checks all values, and then writes them in portions. It is half done from
 * the first portion on. A transaction writes only in its last step, so it is not half done.
 */
import { LATER, type Steps } from '../../base/steps.js';
import type { Engine } from '../../store/engine.js';

export class LongWrites {
  readonly #store: Engine;
  /** The writers (see `track`) that have a half-done write. */
  readonly #halfDone = new Set<object>();

  constructor(store: Engine) {
    this.#store = store;
  }

  get isAnyHalfDone(): boolean {
    return this.#halfDone.size > 0;
  }

  isHalfDone(writer: object): boolean {
    return this.#halfDone.has(writer);
  }

  /** Waits until the writer's half-done write, if any, has ended. Yielding LATER lets other work run first. */
  *waitFor(writer: object): Steps<void> {
    while (this.isHalfDone(writer)) yield LATER;
  }

  /**
   * Runs the steps of a write, and notes whether it is half done.
   * @param writer identifies the write: a session, or the socket of an HTTP request. Each runs one write at a time
   * @param check called between two steps; may throw to abort the write
   */
  *track<T>(writer: object, steps: Steps<T>, check?: () => void): Steps<T> {
    try {
      for (;;) {
        // `dot` counts this node's writes, so it advances if the step changes data.
        const dotBefore = this.#store.dot;
        const step = steps.next();
        if (step.done === true) return step.value;
        if (this.#store.dot !== dotBefore) this.#halfDone.add(writer);
        yield step.value;
        check?.();
      }
    } finally {
      this.#halfDone.delete(writer);
      // If the write was abandoned, let its generator run its `finally` blocks.
      steps.return(undefined as T);
    }
  }
}

/** How long a node that sends its clients away waits for their half-done writes. */
export const LONG_WRITES_MS = 10_000;
