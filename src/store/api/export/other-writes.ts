/**
 * Detects whether *others* (clients or other regions) write a key between the steps of its import (key-import.ts). A
 * failed import undoes its own writes, and must not undo the writes of others with them.
 *
 * A watch (key-watches.ts) reports any change of a key, regardless of the writer. So the key is watched only during the
 * pauses of the import: the watch ends before each step, and a new one begins after the step.
 */
import type { KeyWatch, KeyWatches } from '../../features/key-watches.js';
import type { Store } from '../store.js';

export interface WatchedStore extends Store {
  readonly keyWatches: KeyWatches;
}

export class OtherWrites {
  readonly key: string;
  readonly #store: WatchedStore;
  /** Undefined before the first successful step, during each step, and after `end`. */
  #watch: KeyWatch | undefined;
  /** Once true, it stays true. It preserves the result of the watches that have ended. */
  #wasWrittenByOthers = false;
  /** The type of the key after the last successful step of the import. */
  #ownType: string | undefined;

  constructor(store: WatchedStore, key: string) {
    this.#store = store;
    this.key = key;
  }

  /** Whether others have written the key while it was watched. */
  wereDetected(): boolean {
    this.#pollWatch();
    return this.#wasWrittenByOthers;
  }

  /** Saves the result of the current watch in `#wasWrittenByOthers`. */
  #pollWatch(): void {
    if (this.#wasWrittenByOthers || this.#watch === undefined) return;
    // A large frame from a peer is merged lazily, and the watch sees its writes only after the merge. Reading the type
    // forces the merge for this key.
    this.#store.type(this.key);
    this.#wasWrittenByOthers = this.#watch.hasChanged();
  }

  /** Whether others have deleted the partly imported key, or replaced it with a key of another type. */
  haveTakenName(): boolean {
    return this.wereDetected() && this.#store.type(this.key) !== this.#ownType;
  }

  /**
   * Watches the key until the next step, or until `end`. Must follow each successful step; `runUnwatched` does that.
   */
  watch(): void {
    this.#ownType = this.#store.type(this.key);
    this.#watch ??= this.#store.keyWatches.add(this.key);
  }

  /** Runs a step of the import with the watch suspended, so that the import's own writes do not count. */
  runUnwatched<T>(step: () => T): T {
    const wasWatching = this.#watch !== undefined;
    this.#pollWatch();
    this.end();
    try {
      const result = step();
      this.watch();
      return result;
    } finally {
      // If the step has thrown, the content of earlier steps is still there, so resume watching.
      if (wasWatching) this.#watch ??= this.#store.keyWatches.add(this.key);
    }
  }

  /** Stops watching. Must be called when the import has finished with the key. */
  end(): void {
    this.#watch?.end();
    this.#watch = undefined;
  }
}
