/**
 * Notices whether clients or other regions write a key between the steps of its import (key-import.ts). An import that
 * fails must not take such writes back together with its own.
 *
 * Cost: a watch (key-watches.ts) for each step.
 */
import type { KeyWatch, KeyWatches } from '../key-watches.js';
import type { Store } from '../store.js';

export interface WatchedStore extends Store {
  readonly keyWatches: KeyWatches;
}

export class OtherWrites {
  readonly key: string;
  readonly #store: WatchedStore;
  #watch: KeyWatch | undefined;
  #exist = false;
  /** The type of the key after the last successful step of the import. */
  #ownType: string | undefined;

  constructor(store: WatchedStore, key: string) {
    this.#store = store;
    this.key = key;
  }

  /** Whether others have written the key while it was watched. */
  exist(): boolean {
    if (this.#exist || this.#watch === undefined) return this.#exist;
    // A watch notices the writes in a large frame only when they are merged, which reading the type causes.
    this.#store.type(this.key);
    return (this.#exist = this.#watch.hasChanged());
  }

  /** Whether others have removed the import's part, and have created a key of another type under its name. */
  haveTakenName(): boolean {
    return this.exist() && this.#store.type(this.key) !== this.#ownType;
  }

  /** Must be called after a successful step of the import. Watches the key until the next step, or until `end`. */
  watch(): void {
    this.#ownType = this.#store.type(this.key);
    this.#watch ??= this.#store.keyWatches.add(this.key);
  }

  /** Runs a step of the import, and then watches the key, unless the first step has failed. */
  watchAfter<T>(step: () => T): T {
    const hasContent = this.#watch !== undefined;
    this.exist();
    this.end();
    try {
      const result = step();
      this.watch();
      return result;
    } finally {
      if (hasContent) this.#watch ??= this.#store.keyWatches.add(this.key);
    }
  }

  end(): void {
    this.#watch?.end();
    this.#watch = undefined;
  }
}
