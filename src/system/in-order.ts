/** A mutex per name: asynchronous changes with the same name run in sequence, and all others concurrently. */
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
      // Remove the entry, unless a later change has been queued behind this one.
      if (this.#last.get(name) === changed) this.#last.delete(name);
    }
  }
}
