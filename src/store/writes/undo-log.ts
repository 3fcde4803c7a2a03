/**
 * Rollback of transactions. Before a transaction first changes a cell, a copy of its state is saved. A commit releases
 * the copies; a rollback restores them and takes back the dots, so that no trace of the transaction remains.
 *
 * Example: a transaction increments a counter from 5 to 6, and then throws. The counter is 5 again, and the next write
 * gets the dot that the increment had.
 *
 * Each transaction creates an `UndoLog`, and ends it with either `commit` or `rollback`. A *dot* is the sequence number
 * of a write. The state of a cell is a linked list of *slots*, and its *head* is the first slot.
 */
import { NO_SLOT } from '../../crdt/memory/slots.js';
import { completeCopy, copyActive } from '../../crdt/merge/partial-copy.js';
import { inlineSlotOf } from '../replica/cells/cells.js';
import type { Replica } from '../replica/replica.js';
import { MerganserError } from '../../base/error.js';
import { register } from '../../crdt/register/register.js';
import { copyFields, registerOf } from '../../crdt/row/row-registers.js';
import { FieldList } from '../../crdt/row/runs.js';

/** The memory of a saved state besides its values. */
const SAVED_BYTES = 80;
const CHECK_INTERVAL_BYTES = 256 << 10;
const MAX_SAVED = 2 ** 24;

export class UndoLog {
  /** The changed fields of rows, beyond the one for which each saved row counts. */
  foldedFields = 0;
  readonly #replica: Replica;
  /** The last dot of this node before the transaction. */
  readonly dotAtStart: number;
  /** Pairs of a cell and the first slot of the copy of its state; NO_SLOT if the state was empty. */
  readonly #saved: number[] = [];
  /** By cell: the copies that still lack their past writers. */
  #partial: Map<number, number> | undefined;
  #bytes = 0;

  constructor(replica: Replica) {
    this.#replica = replica;
    this.dotAtStart = replica.vv.get(replica.self);
  }

  /** Number of cells that have changed. */
  get size(): number {
    return this.#saved.length / 2 + this.foldedFields;
  }

  /** The cells that have changed, in the order of their first change. */
  cells(): number[] {
    const cells: number[] = [];
    for (let i = 0; i < this.#saved.length; i += 2) cells.push(this.#saved[i] as number);
    return cells;
  }

  /**
   * Must be called before the cell's state changes. Errors: OUT_OF_MEMORY.
   * @param sparesTail whether the change leaves past writers as they are (crdt/merge/partial-copy.ts)
   */
  save(cell: number, sparesTail: boolean): void {
    const { cells, slots, self } = this.#replica;
    const head = cells.head(cell);
    const type = this.#replica.type(cell);
    const partial = this.#partial?.get(cell);
    if (partial !== undefined) {
      if (!sparesTail) this.#complete(cell, partial);
      return;
    }
    // A dot of the transaction shows that the cell was saved.
    const own = slots.find(head, self);
    if (own !== NO_SLOT && slots.dot(own) > this.dotAtStart) return;
    const isPartial = sparesTail && slots.tailOf(head)?.has(self) === false;
    this.#reserve(SAVED_BYTES + (type.content === 'bytes per slot' ? slots.valueBytes(head) : 0));
    // `clone` allocates from `slots.inline` first, the slot within a cell's own record. Turn that off, because the copy
    // may outlive the state of that cell.
    slots.inline = NO_SLOT;
    if (isPartial) {
      const copy = copyActive(slots, head, type);
      (this.#partial ??= new Map()).set(cell, copy);
      this.#saved.push(cell, copy);
    } else this.#saved.push(cell, head === NO_SLOT ? NO_SLOT : type.clone(slots, head));
  }

  #complete(cell: number, copy: number): void {
    const { cells, slots, self } = this.#replica;
    slots.inline = NO_SLOT;
    completeCopy(slots, copy, cells.head(cell), this.#replica.type(cell), self);
    this.#partial?.delete(cell);
  }

  #reserve(bytes: number): void {
    if (this.size >= MAX_SAVED)
      throw new MerganserError('OUT_OF_MEMORY', 'the transaction changes too many elements to be undone; divide it');
    this.#bytes += bytes;
    if (this.#bytes % CHECK_INTERVAL_BYTES < bytes) this.#replica.host.memory.checkLastRoomForCommand(this.#bytes);
  }

  /** Keeps the changes: discards the saved copies and the rollback callbacks. */
  commit(): void {
    const { slots, onRollback } = this.#replica;
    if (onRollback.length > 0) onRollback.length = 0;
    for (let i = 0, saved = this.#saved; i < saved.length; i += 2)
      if (saved[i + 1] !== NO_SLOT) this.#replica.type(saved[i] as number).free(slots, saved[i + 1] as number);
  }

  /**
   * Restores the saved states and this node's dot. Then runs the callbacks in `Replica.onRollback`, which undo changes
   * outside of cells.
   */
  rollback(): void {
    const { containers, slots, vv, self } = this.#replica;
    for (const [cell, copy] of this.#partial ?? []) this.#complete(cell, copy);
    // Latest first, so that the oldest saved value wins.
    while (this.#saved.length > 0) {
      const [cell, copy] = this.#saved.splice(-2) as [number, number];
      const type = this.#replica.type(cell);
      if (containers.size(cell) > 0) this.#restoreUnfolded(cell, copy);
      // The state is copied once more, so that it can use the slot in the cell's record again.
      else this.#restore(cell, () => (copy === NO_SLOT ? NO_SLOT : type.clone(slots, copy)));
      if (copy !== NO_SLOT) type.free(slots, copy);
    }
    vv.set(self, this.dotAtStart);
    for (const undo of this.#replica.onRollback.splice(0).toReversed()) undo();
  }

  /** For a row that was unfolded after its change. */
  #restoreUnfolded(cell: number, row: number): void {
    const { cells, containers, slots } = this.#replica;
    const saved = new FieldList(row === NO_SLOT ? [] : copyFields(slots, row));
    for (const field of containers.children(cell)) {
      if (cells.tag(field) !== register.tag) continue;
      const folded = saved.find(cells.name(field));
      this.#restore(field, () => (folded === undefined ? NO_SLOT : registerOf(slots, folded)));
    }
  }

  #restore(cell: number, newState: () => number): void {
    const { cells, changes, rows, slots } = this.#replica;
    const head = cells.head(cell);
    if (head !== NO_SLOT) this.#replica.type(cell).free(slots, head);
    if (rows.isFolded(cell)) cells.resetContainer(cell);
    slots.inline = inlineSlotOf(cell);
    cells.setHead(cell, newState());
    this.#replica.reindex(cell);
    // Report the rollback as a change, because a reader of the feed may have seen the uncommitted state.
    changes.touch(cell);
  }
}
