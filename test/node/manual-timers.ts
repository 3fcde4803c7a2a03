import type { Timers } from '../../src/node/runtime/timers.js';

/** Timers that fire when the test advances the time. */
export class ManualTimers implements Timers {
  now = 0;
  #tasks: { at: number; task: () => void }[] = [];

  after(ms: number, task: () => void): () => void {
    const entry = { at: this.now + ms, task };
    this.#tasks.push(entry);
    return () => {
      this.#tasks = this.#tasks.filter((other) => other !== entry);
    };
  }

  pass(ms: number): void {
    this.now += ms;
    const due = this.#tasks.filter(({ at }) => at <= this.now);
    this.#tasks = this.#tasks.filter(({ at }) => at > this.now);
    for (const { task } of due) task();
  }

  get size(): number {
    return this.#tasks.length;
  }
}
