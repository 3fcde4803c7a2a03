/**
 * Knows which writes in steps are *half done*: they have changed data, and have further steps. Such a write is completed
 * even if its client leaves or the node begins to stop. Any other paused write is given up then, because its client may
 * repeat it at another node, or never receive the document that it takes.
 *
 * Example: `assign` with 10,000 fields first checks all values, and then writes them in portions. It is half done from
 * the first portion on. A transaction writes only in its last step, so it is not half done.
 */
import { LATER, type Steps } from '../../base/steps.js';
import type { Engine } from '../../store/engine.js';

export class LongWrites {
  readonly #store: Engine;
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

  /** Waits until a write that is half done has ended. */
  *waitFor(writer: object): Steps<void> {
    while (this.isHalfDone(writer)) yield LATER;
  }

  /**
   * Runs the steps of a write, and notes whether it is half done.
   * @param writer has one write at a time: a session, or the socket of an HTTP request
   * @param check is called between two steps, and ends the write by throwing
   */
  *track<T>(writer: object, steps: Steps<T>, check?: () => void): Steps<T> {
    try {
      for (;;) {
        const { dot } = this.#store;
        const step = steps.next();
        if (step.done === true) return step.value;
        if (this.#store.dot !== dot) this.#halfDone.add(writer);
        yield step.value;
        check?.();
      }
    } finally {
      this.#halfDone.delete(writer);
      steps.return(undefined as T);
    }
  }
}
