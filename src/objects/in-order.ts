/** Runs the changes of each name one after the other, and those of different names at the same time. */
export class InOrder {
  /** By name: its last queued change. */
  readonly #last = new Map<string, Promise<unknown>>();

  /** Runs a change after all earlier changes of that name have ended, also if they failed. */
  async run<T>(name: string, change: () => Promise<T>): Promise<T> {
    const earlier = this.#last.get(name) ?? Promise.resolve();
    const changed = earlier.then(change, change);
    this.#last.set(name, changed);
    try {
      return await changed;
    } finally {
      if (this.#last.get(name) === changed) this.#last.delete(name);
    }
  }
}
