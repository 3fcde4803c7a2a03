/**
 * Tells its listeners which keys local writes, merges or expiry have changed. It reads the changes feed (changes.ts)
 * once for all of them, so it adds no cost to writes.
 */
import { NO_CELL } from '../cells/cells.js';
import type { ReplicaCore } from '../replica-core.js';

/** Gets the cell of a key, also of a reserved one. It may be called within a write, and must not use the store. */
type Listener = (keyCell: number) => void;

interface ReplicaParts extends ReplicaCore {
  keyCellOf(cell: number): number;
}

export class ChangedKeys {
  readonly #replica: ReplicaParts;
  readonly #listeners = new Set<Listener>();
  #position = 0;

  constructor(replica: ReplicaParts) {
    this.#replica = replica;
  }

  get hasListeners(): boolean {
    return this.#listeners.size > 0;
  }

  /** The listener gets the changes from now on. */
  add(listener: Listener): void {
    if (this.hasListeners) this.catchUp();
    else this.#position = this.#replica.changes.seal();
    this.#listeners.add(listener);
  }

  remove(listener: Listener): void {
    this.#listeners.delete(listener);
  }

  /** Passes on all changes so far. Must be called before tombstones are dropped. */
  catchUp(): void {
    if (!this.hasListeners) return;
    const replica = this.#replica;
    const from = this.#position;
    this.#position = replica.changes.seal();
    let previous = NO_CELL;
    replica.changes.scan(from, (cell) => {
      replica.cells.records.packIfDue();
      const keyCell = replica.keyCellOf(cell);
      if (keyCell !== previous) this.report((previous = keyCell));
    });
  }

  /** Passes on a change at once. It serves changes that the feed may not list, such as an expiry. */
  report(keyCell: number): void {
    if (this.hasListeners) for (const listener of this.#listeners) listener(keyCell);
  }
}
