/** Interrupts long work, such as a backup, after some milliseconds, so that the node serves clients in between. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { LATER, type Steps } from '../../base/steps.js';

/** The time for work in one turn of the event loop, in milliseconds. */
const TURN_MS = 4;

export class Turn {
  #began = performance.now();

  async pause(): Promise<void> {
    await nextTurn();
    this.#began = performance.now();
  }

  async pauseIfDue(): Promise<void> {
    if (performance.now() - this.#began >= TURN_MS) await this.pause();
  }

  async run<T>(steps: Steps<T>): Promise<T> {
    for (;;) {
      const step = steps.next();
      if (step.done === true) return step.value;
      await (step.value === LATER ? this.pause() : this.pauseIfDue());
    }
  }
}
