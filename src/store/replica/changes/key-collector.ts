/** Collects the names of changed keys for background work, such as saving documents to their backing store. */
import { LATER, type Steps } from '../../../base/steps.js';
import type { Replica } from '../replica.js';

export class KeyCollector {
  readonly #replica: Replica;
  readonly #isWanted: (key: string) => boolean;
  #keys = new Set<string>();

  /** @param isWanted must not use the store */
  constructor(replica: Replica, isWanted: (key: string) => boolean) {
    this.#replica = replica;
    this.#isWanted = isWanted;
    replica.changedKeys.add(this.#note);
    replica.onDrop.add(this.#noteDropped);
  }

  /** Returns the wanted keys that have changed since the last call. */
  *take(): Steps<ReadonlySet<string>> {
    // An `overlay` holds received writes that are not merged yet. Pause until they are.
    while (this.#replica.overlay !== undefined) yield LATER;
    this.#replica.changedKeys.catchUp();
    const keys = this.#keys;
    this.#keys = new Set();
    return keys;
  }

  close(): void {
    this.#replica.changedKeys.remove(this.#note);
    this.#replica.onDrop.delete(this.#noteDropped);
  }

  /** A dropped cell leaves the feed, whether it was read or not. */
  readonly #noteDropped = (dropped: ReadonlySet<number>): void => {
    for (const cell of dropped) if (this.#replica.cells.exists(cell)) this.#note(this.#replica.keyCellOf(cell));
  };

  readonly #note = (keyCell: number): void => {
    const key = this.#replica.cells.name(keyCell);
    if (this.#isWanted(key)) this.#keys.add(key);
  };
}
