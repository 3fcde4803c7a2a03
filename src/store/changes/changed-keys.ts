/**
 * Collects the keys that local writes or merges have changed, for background work such as saving documents to their
 * backing store. It reads the changes feed (changes.ts), so it adds no cost to writes.
 *
 * Cost: a quarter of a microsecond for each changed cell of the replica.
 */
import { ITEMS_PER_STEP, LATER, type Steps } from '../../base/steps.js';
import { ChangesReader } from './changes-reader.js';
import type { Replica } from '../replica.js';

export class ChangedKeys {
  readonly #replica: Replica;
  readonly #isWanted: (key: string) => boolean;
  readonly #changes: ChangesReader;
  /** The result of the next `take`, as far as it is collected. */
  #keys = new Set<string>();

  constructor(replica: Replica, isWanted: (key: string) => boolean) {
    this.#replica = replica;
    this.#isWanted = isWanted;
    // `seal` returns the present end of the feed, so only later changes are reported.
    this.#changes = new ChangesReader(replica.changes, replica.changes.seal());
    replica.onDrop.add(this.#noteDropped);
  }

  /** Returns the wanted keys that have changed since the last call. */
  *take(): Steps<ReadonlySet<string>> {
    // An `overlay` holds received writes that are not merged yet. Pause until they are.
    while (this.#replica.overlay !== undefined) yield LATER;
    // Fix the number of cells in advance, so that the loop ends even if writes continue during its pauses.
    for (let left = this.#changes.left; left > 0; left--) {
      const cell = this.#changes.next();
      if (cell === undefined) break;
      this.#replica.cells.records.packIfDue();
      this.#note(cell);
      if (left % ITEMS_PER_STEP === 0) yield;
    }
    const keys = this.#keys;
    this.#keys = new Set();
    return keys;
  }

  close(): void {
    this.#replica.onDrop.delete(this.#noteDropped);
  }

  /** Counts dropped cells as changed, because a tombstone can be dropped from the feed before `take` has read it. */
  readonly #noteDropped = (cells: ReadonlySet<number>): void => {
    for (const cell of cells) this.#note(cell);
  };

  /** Collects the key that a cell belongs to. The cell may be the key itself, or a field or element of it. */
  #note(cell: number): void {
    const { cells } = this.#replica;
    // The reader works on a copy of a part of the feed, so it can return a cell that was dropped since.
    if (!cells.exists(cell)) return;
    const key = cells.name(this.#replica.keyCellOf(cell));
    if (this.#isWanted(key)) this.#keys.add(key);
  }
}
