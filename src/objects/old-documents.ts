/**
 * Tells which documents are still as a backup or the data folder had them. Their backing store may have received later
 * versions since. So an unsaved one is saved with the timestamp of that moment, and replaces no later object
 * (write-order.ts).
 *
 * Example: a backup of Monday has an unsaved document, which is changed and saved on Tuesday. On Wednesday a new cluster
 * restores the backup, and saves the document with the timestamp of Monday. The object of Tuesday stays.
 *
 * Invariant: dots decide whether a document has changed, not clocks, so no new write counts as old.
 * Cost: `timestampOf` visits the cells of the document.
 */
import { readDocumentKey } from '../base/collection-name.js';
import { hasDotsBeyond } from '../crdt/chain.js';
import type { VersionVector } from '../crdt/version-vector.js';
import type { Replica } from '../store/replica.js';

/** With more keys to remember, all documents count as changed. */
const MAX_CHANGED = 100_000;

export class OldDocuments {
  readonly #replica: Replica;
  readonly #writes: VersionVector;
  readonly #timestamp: number;
  /** The keys whose cells may no longer show a later write, because it was a removal. Undefined after `close`. */
  #changed: Set<string> | undefined = new Set();

  /** @param writes those of the backup or folder @param timestamp later than all of them */
  constructor(replica: Replica, writes: VersionVector, timestamp: number) {
    this.#replica = replica;
    this.#writes = writes;
    this.#timestamp = timestamp;
    replica.ghosts.beforeDrop.add(this.#noteGhost);
  }

  /** The timestamp of the backup or folder; undefined if the document has changed since. */
  timestampOf(key: string): number | undefined {
    if (this.#changed?.has(key) !== false) return undefined;
    const cells = this.#replica.cells.cellsOfKey(key);
    for (const cell of cells) this.#replica.resolveTree(cell);
    return cells.some((cell) => this.#hasLaterWrite(cell)) ? undefined : this.#timestamp;
  }

  close(): void {
    this.#replica.ghosts.beforeDrop.delete(this.#noteGhost);
    this.#changed = undefined;
  }

  #hasLaterWrite(cell: number): boolean {
    const { cells, slots, merger } = this.#replica;
    if (!this.#replica.isContainer(cell)) return hasDotsBeyond(slots, cells.head(cell), this.#writes);
    for (const child of merger.children(cell)) if (this.#hasLaterWrite(child)) return true;
    return false;
  }

  readonly #noteGhost = (cell: number): void => {
    const { cells, slots } = this.#replica;
    if (!hasDotsBeyond(slots, cells.head(cell), this.#writes)) return;
    const key = cells.name(this.#replica.keyOf(cell));
    if (readDocumentKey(key) !== undefined && this.#changed?.add(key).size === MAX_CHANGED) this.close();
  };
}
