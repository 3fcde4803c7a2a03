/**
 * Keeps a restore from overwriting newer objects in a backing store. This module finds the documents that have not
 * changed since the restore. The node saves them with the timestamp of the backup, so newer objects win (write-order.ts).
 *
 * Example: a backup of Monday has an unsaved document, which is changed and saved on Tuesday. On Wednesday a new cluster
 * restores the backup, and saves the document with the timestamp of Monday. The object of Tuesday stays.
 *
 * This is not done for a data folder. A node cannot tell an old copy from the present folder, whose writes must reach
 * the store whatever the clocks have shown.
 *
 * Invariant: dots decide whether a document has changed, not clocks, so no new write counts as old.
 * Cost: `has` visits the cells of the document.
 */
import { readDocumentKey } from '../base/collection-name.js';
import { hasDotsBeyond } from '../crdt/chain.js';
import type { VersionVector } from '../crdt/version-vector.js';
import type { Replica } from '../store/replica.js';

/** With more keys to remember, all documents count as changed. */
const MAX_CHANGED = 100_000;

export class OldDocuments {
  readonly timestamp: number;
  readonly #replica: Replica;
  readonly #writes: VersionVector;
  /** The keys whose cells may no longer show a later write, because it was a removal. Undefined after `close`. */
  #changed: Set<string> | undefined = new Set();

  /** @param writes those of the backup @param timestamp later than all of them */
  constructor(replica: Replica, writes: VersionVector, timestamp: number) {
    this.#replica = replica;
    this.#writes = writes;
    this.timestamp = timestamp;
    replica.ghosts.beforeDrop.add(this.#noteGhost);
  }

  /** Whether a key shows no writes other than those of the backup. */
  has(key: string): boolean {
    if (this.#changed?.has(key) !== false) return false;
    const cells = this.#replica.cells.cellsOfKey(key);
    for (const cell of cells) this.#replica.resolveTree(cell);
    return !cells.some((cell) => this.#hasLaterWrite(cell));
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
