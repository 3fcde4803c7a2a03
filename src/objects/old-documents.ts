/**
 * Keeps the restore of a backup from overwriting newer data in a *backing store*: an external store, such as S3, in
 * which a collection saves each document as an object. This module finds the documents that have not changed since the
 * restore. The node saves them with the timestamp of the backup, so newer objects win (write-order.ts).
 *
 * Example: a backup of Monday has an unsaved document, which is changed and saved on Tuesday. On Wednesday a new
 * cluster restores the backup, and saves the document with the timestamp of Monday. The object of Tuesday stays.
 *
 * A node cannot tell an old copy of its data folder from the current one, so each start counts as such a restore.
 *
 * Invariant: dots (the sequence numbers of writes) decide whether a document has changed, not clocks, so no new write
 * counts as old.
 * Cost: `isUnchanged` visits the cells of the document.
 */
import { readDocumentKey } from '../base/collection-name.js';
import { hasDotsBeyond } from '../crdt/chain.js';
import type { VersionVector } from '../crdt/version-vector.js';
import type { Replica } from '../store/replica.js';

/** Limits the size of `#keysWithRemovals`. At this size tracking ends, and all documents count as changed. */
const MAX_CHANGED = 100_000;

export class OldDocuments {
  /** The timestamp with which unchanged documents are saved. */
  readonly timestamp: number;
  readonly #replica: Replica;
  readonly #backupVersion: VersionVector;
  /**
   * The keys of documents with a removal since the restore. A removal leaves a ghost (a tombstone cell). Once the ghost
   * is dropped, only this set shows that the document has changed. Undefined after `close`.
   */
  #keysWithRemovals: Set<string> | undefined = new Set();

  /**
   * @param writes the version vector of the backup
   * @param timestamp a hybrid timestamp that is later than all writes in the backup
   */
  constructor(replica: Replica, writes: VersionVector, timestamp: number) {
    this.#replica = replica;
    this.#backupVersion = writes;
    this.timestamp = timestamp;
    replica.ghosts.beforeDrop.add(this.#noteGhost);
  }

  /** Whether the document with this key is unchanged since the restore. Always false after `close`. */
  isUnchanged(key: string): boolean {
    if (this.#keysWithRemovals === undefined || this.#keysWithRemovals.has(key)) return false;
    const cells = this.#replica.cells.cellsOfKey(key);
    // First merge the changes from peers that are still pending for these cells.
    for (const cell of cells) this.#replica.resolveTree(cell);
    return !cells.some((cell) => hasLaterWrite(this.#replica, cell, this.#backupVersion));
  }

  close(): void {
    this.#replica.ghosts.beforeDrop.delete(this.#noteGhost);
    this.#keysWithRemovals = undefined;
  }

  /** Called before a ghost is dropped. Remembers its document if the removal is not part of the backup. */
  readonly #noteGhost = (cell: number): void => {
    const { cells, slots } = this.#replica;
    if (!hasDotsBeyond(slots, cells.head(cell), this.#backupVersion)) return;
    const key = cells.name(this.#replica.keyCellOf(cell));
    const isDocument = readDocumentKey(key) !== undefined;
    if (!isDocument || this.#keysWithRemovals === undefined) return;
    this.#keysWithRemovals.add(key);
    if (this.#keysWithRemovals.size === MAX_CHANGED) this.close();
  };
}

/** Whether a cell, or any cell below it, has a write that `version` lacks. */
export function hasLaterWrite(replica: Replica, cell: number, version: VersionVector): boolean {
  const { cells, slots, merger } = replica;
  if (!replica.isContainer(cell)) return hasDotsBeyond(slots, cells.head(cell), version);
  for (const child of merger.children(cell)) if (hasLaterWrite(replica, child, version)) return true;
  return false;
}
