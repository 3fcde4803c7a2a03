/**
 * The staging area of a large frame: it keeps the states of the frame's cells until they are merged. The frame arrives
 * in chunks, while the replica serves reads and writes. Readers see nothing of the frame before it is complete, because
 * only then are its cells consistent with each other. After that, overlay.ts merges them one by one.
 *
 * Example: a frame consists of the cells `total` and `items`, which arrive in two chunks. Readers see the previous
 * values of both until the frame is complete, and then both new ones.
 *
 * Life cycle:
 *
 *   chunks arrive            `add` for each cell in the frame, which is then *listed*; `pin` for its parent
 *   the frame is complete    for each listed cell, either `keepInline`, or `takeState` and `releaseState`
 *   the frame is abandoned   `releaseStates`, until it returns true
 *
 * A state is a chain of slots, and `head` is its first slot (crdt/memory/slots.ts). Received states are decoded into `slots`,
 * a pool apart from the replica's slots. In the replica, each cell has room for one slot, its *inline* slot. Each
 * cell has an *entry* here, which shows where its received state is:
 *
 *   UNLISTED          the frame does not contain the cell
 *   head + 1          the state begins at `head`, in the slots of the staging area
 *   IN_CELL           the state is one slot, and lies in the inline slot. The cell has no head until the frame is
 *                     merged, so no reader sees it. This is the usual case, because most cells are new here
 *   IN_CELL_WHOLE     the same, for a state that is marked as complete, and not a delta (`IS_WHOLE` in chain-codec.ts)
 *   PACKED − n        the state is number n of the packed states (packed-states.ts)
 *   MERGED            the state has been merged
 *
 * A state can also wait in a file (`spool`), until `load` brings it here.
 *
 * The frame can also refer to a cell that it does not contain, such as the parent of a listed one. Such a cell is
 * *pinned*: it has the entry MERGED from the start, which protects it from being dropped.
 *
 * Invariants: a cell that is listed or pinned in an open staging area is not dropped, so its number keeps its meaning;
 * a later state of a cell replaces the earlier one, or is merged with it if its type arrives in parts (`Crdt.divide`);
 * if the frame is abandoned, cells that were created for it are removed.
 * Cost: 4 bytes per cell, in segments of 4,096 cells that are allocated on demand, and 20 bytes per slot in `slots`.
 */
import { IS_WHOLE, isSentWhole } from '../../../crdt/merge/chain-codec.js';
import { VACANT } from '../../../crdt/memory/slot-layout.js';
import { CELL, NO_SLOT, type Slots } from '../../../crdt/memory/slots.js';
import { VersionVector } from '../../../crdt/version-vector.js';
import { inlineSlotOf } from '../cells/cells.js';
import { isPackable } from '../paging/packed-state.js';
import type { Pager } from '../paging/pager.js';
import { PackedStates } from './packed-states.js';
import { HEAD } from '../../../crdt/memory/slot-layout.js';
import type { ReplicaCore } from '../replica-core.js';
import type { Spool } from './spool.js';

const SEGMENT_BITS = 12;
const MASK = (1 << SEGMENT_BITS) - 1;
/** Cells per segment. Segments without listed cells are not allocated. */
export const SEGMENT_CELLS: number = MASK + 1;

// The entries that the header lists. Entries above 0 are `head + 1` (`entryOfState`).
const UNLISTED = 0;
const MERGED = -1;
const IN_CELL = -2;
const IN_CELL_WHOLE = -3;
const PACKED = -4;
/** More would not fit into an entry. */
const MAX_PACKED_STATES = 2 ** 30;

/** The cost of skipping an unlisted cell in a scan with a budget. Processing a listed cell costs 1. */
export const UNLISTED_COST: number = 1 / 64;

/**
 * The empty causal context, for merging the parts of one state. A merge needs contexts only to recognise removals that
 * left no tombstone. Parts contain no such removals: the types that arrive in parts always write tombstones, and the
 * sender drops no tombstone during its transfer.
 */
const NO_CONTEXT = new VersionVector();

/** The replica for which a frame arrives. */
interface ReplicaParts extends ReplicaCore {
  readonly pager: Pager;
}

export class StagingArea {
  /** The slots into which states are decoded. */
  readonly slots: Slots;
  /** Number of listed cells that are not merged yet. */
  unmerged = 0;
  spool: Spool | undefined;
  readonly #replica: ReplicaParts;
  /** The entry of each cell, in segments of SEGMENT_CELLS. */
  readonly #segments: (Int32Array | undefined)[] = [undefined];
  /** The next cell that `releaseStates` examines. */
  #releaseCursor = 0;
  #packed: PackedStates | undefined;

  /**
   * Created by `FrameMerger.openStagingArea`. It stays open until it is applied, or cleaned up after it was abandoned.
   */
  constructor(replica: ReplicaParts, slots: Slots) {
    this.#replica = replica;
    this.slots = slots;
  }

  /** Whether the frame has a state of the cell that is not merged yet. */
  has(cell: number): boolean {
    return isUnmerged(this.#entryOf(cell)) || this.spool?.has(cell) === true;
  }

  /** Whether the frame has, or had, a state of the cell, or the cell is pinned. */
  refersTo(cell: number): boolean {
    return this.#entryOf(cell) !== UNLISTED;
  }

  /** Lists a cell with its received state, which replaces or completes an earlier state of the cell. */
  add(cell: number, head: number, mayPack = true): void {
    const previousEntry = this.#entryOf(cell);
    // A type with `divide` sends a very large state in several parts.
    const isFurtherPart = isInSlots(previousEntry) && this.#replica.type(cell).divide !== undefined;
    if (isFurtherPart) return this.#setEntry(cell, entryOfState(this.#joinParts(cell, headIn(previousEntry), head)));
    if (isUnmerged(previousEntry)) this.#discardState(cell, previousEntry);
    else this.unmerged++;
    const entry = this.#tryMoveInline(cell, head);
    this.#setEntry(cell, mayPack && isInSlots(entry) ? this.#tryPack(cell, head) : entry);
  }

  /** Like `add`, for a state in the spool. */
  addSpooled(cell: number, position: number, length: number): void {
    const type = this.#replica.type(cell);
    const entry = this.#entryOf(cell);
    if (!this.has(cell)) this.unmerged++;
    if (isUnmerged(entry) && type.divide === undefined) {
      this.#discardState(cell, entry);
      this.#setEntry(cell, MERGED);
    }
    this.pin(cell);
    (this.spool as Spool).list(cell, type, position, length);
  }

  /**
   * Moves the state of a cell from the spool into memory, if it is there. Errors: DISK_FAILED; nothing has changed then.
   * @param keep is given if the state will stay for a while, and sees it first
   */
  load(cell: number, keep?: (head: number) => unknown): void {
    if (this.spool?.has(cell) !== true) return;
    const head = this.#decodeSpooled(this.spool, cell);
    keep?.(head);
    this.spool.unlist(cell);
    if (!this.has(cell)) this.unmerged--;
    this.add(cell, head, keep !== undefined);
  }

  /** Shows the state of a cell in memory, and that in the spool. Both stay where they are. */
  inspect(cell: number, visit: (head: number, isSpooled: boolean) => void): void {
    if (isUnmerged(this.#entryOf(cell))) {
      const head = this.takeState(cell);
      visit(head, false);
      this.add(cell, head);
    }
    if (this.spool?.has(cell) !== true) return;
    const head = this.#decodeSpooled(this.spool, cell);
    visit(head, true);
    this.releaseState(cell, head);
  }

  #decodeSpooled(spool: Spool, cell: number): number {
    let head: number | undefined;
    for (const part of spool.decode(cell, this.#replica.type(cell), this.slots))
      head = head === undefined ? part : this.#joinParts(cell, head, part);
    return head as number;
  }

  /** Returns the entry of the cell. */
  #tryPack(cell: number, head: number): number {
    const { cells, pager } = this.#replica;
    if (this.unmerged <= pager.leastCells || !cells.isChild(cell)) return entryOfState(head);
    const type = this.#replica.type(cell);
    this.#packed ??= new PackedStates(this.slots);
    const fits = this.#packed.end < MAX_PACKED_STATES && isPackable(type, this.slots, head);
    return fits ? PACKED - this.#packed.add(type, head) : entryOfState(head);
  }

  /** The head of a state that is in the slots, or is unpacked into them. */
  #headOf(entry: number): number {
    return isInSlots(entry) ? headIn(entry) : (this.#packed as PackedStates).take(PACKED - entry);
  }

  /** Merges another part of a very large state into the parts received so far, which begin at `head`. */
  #joinParts(cell: number, head: number, partHead: number): number {
    const { slots } = this;
    const merged = this.#replica.type(cell).merge(slots, head, NO_CONTEXT, slots, partHead, NO_CONTEXT);
    this.releaseState(cell, partHead);
    return merged;
  }

  /**
   * Prevents a cell from being dropped although the frame has no state for it. Used for the parents of listed cells.
   */
  pin(cell: number): void {
    if (this.#entryOf(cell) === UNLISTED) this.#setEntry(cell, MERGED);
  }

  /** @internal For a new cell, whose number may have been that of a merged one. */
  unpin(cell: number): void {
    if (this.#entryOf(cell) === MERGED) this.#setEntry(cell, UNLISTED);
  }

  /** @internal */
  get mayHaveRows(): boolean {
    return this.slots.foldedFields > 0 || this.spool?.hasRows === true;
  }

  /** @internal The row of a listed map, which stays listed. Errors: DISK_FAILED. */
  rowOf(cell: number): { readonly slots: Slots; readonly head: number } {
    this.load(cell);
    return { slots: this.slots, head: headIn(this.#entryOf(cell)) };
  }

  /** @internal Whether the frame certainly lacks a cell. It may have a field within a row. */
  omits(cell: number): boolean {
    return !this.refersTo(cell) && !this.hasRowAbove(cell);
  }

  /** @internal */
  hasRowAbove(cell: number): boolean {
    const { cells } = this.#replica;
    return this.mayHaveRows && cells.isChild(cell) && this.has(cells.parent(cell));
  }

  #entryOf(cell: number): number {
    const i = cell >>> SEGMENT_BITS;
    const segment = i < this.#segments.length ? this.#segments[i] : undefined;
    return segment === undefined ? UNLISTED : (segment[cell & MASK] as number);
  }

  /** Whether the state of the cell is in its inline slot. */
  isInline(cell: number): boolean {
    return isInline(this.#entryOf(cell));
  }

  /** Marks the cell as merged. The caller has made the inline slot the cell's state, so there is nothing to release. */
  keepInline(cell: number): void {
    this.unmerged--;
    this.#setEntry(cell, MERGED);
  }

  /**
   * Marks the cell as merged, and returns the head of its received state in `slots`. The caller must merge the state,
   * and then call `releaseState`.
   */
  takeState(cell: number): number {
    const entry = this.#entryOf(cell);
    const head = isInline(entry) ? this.#moveFromInline(cell, entry) : this.#headOf(entry);
    this.unmerged--;
    this.#setEntry(cell, MERGED);
    return head;
  }

  /** Frees a state in `slots`, after it has been merged or replaced. */
  releaseState(cell: number, head: number): void {
    this.#replica.type(cell).free(this.slots, head);
  }

  /**
   * Moves a state into the inline slot of its cell, if the state is one slot and the inline slot is free. Returns the
   * entry of the cell.
   */
  #tryMoveInline(cell: number, head: number): number {
    const { slots } = this;
    const { cells, slots: replicaSlots } = this.#replica;
    // The IS_WHOLE mark is an additional slot in front, which does not count.
    const isWhole = isSentWhole(slots, head);
    const slot = isWhole ? slots.next(head) : head;
    const isOneSlot = slot !== NO_SLOT && slots.next(slot) === NO_SLOT;
    if (!isOneSlot) return entryOfState(head);
    const value = slots.value(slot);
    // The slot can go to its final place only if a merge into an empty cell would keep it unchanged.
    if (this.#replica.type(cell).isSlotKept?.(value) !== true) return entryOfState(head);
    cells.records.packIfDue();
    const isInlineFree = cells.records.word(cell, HEAD) === NO_SLOT && replicaSlots.next(inlineSlotOf(cell)) === VACANT;
    if (!isInlineFree) return entryOfState(head);
    // Setting `inline` makes `push` allocate exactly that slot.
    replicaSlots.inline = inlineSlotOf(cell);
    replicaSlots.push(NO_SLOT, slots.actor(slot), slots.dot(slot), value);
    slots.freeChain(head);
    return isWhole ? IN_CELL_WHOLE : IN_CELL;
  }

  /** Moves a state from the inline slot back into the staging area, for an ordinary merge. Returns its head. */
  #moveFromInline(cell: number, entry: number): number {
    const { slots: replicaSlots } = this.#replica;
    const inline = inlineSlotOf(cell);
    const head = this.slots.push(
      NO_SLOT,
      replicaSlots.actor(inline),
      replicaSlots.dot(inline),
      replicaSlots.value(inline),
    );
    replicaSlots.freeChain(inline);
    // Restore the IS_WHOLE mark that `#tryMoveInline` stripped. It has the pseudo-actor CELL, and the dot 0.
    return entry === IN_CELL_WHOLE ? this.slots.push(head, CELL, 0, IS_WHOLE) : head;
  }

  /** Frees a received state that will not be merged, wherever it is stored. */
  #discardState(cell: number, entry: number): void {
    if (isInline(entry)) this.#replica.slots.freeChain(inlineSlotOf(cell));
    else this.releaseState(cell, this.#headOf(entry));
  }

  /** Skips unallocated segments: returns the first number from `cell` on that may be listed; infinite if none is. */
  nextListed(cell: number): number {
    for (let i = cell >>> SEGMENT_BITS; i < this.#segments.length; i++) {
      if (this.#segments[i] !== undefined) return Math.max(cell, i << SEGMENT_BITS);
    }
    return Number.POSITIVE_INFINITY;
  }

  /** Frees the segment that precedes the segment of `cell`. An ascending scan calls this at each segment boundary. */
  releaseSegmentBefore(cell: number): void {
    const i = (cell >>> SEGMENT_BITS) - 1;
    if (i >= 0) this.#segments[i] = undefined;
  }

  /**
   * Cleans up an abandoned frame in slices: releases the received states of about `maxCells` cells, and calls `visit`
   * for each listed or pinned cell. Each call continues where the last one ended. Returns whether all cells were
   * visited.
   */
  releaseStates(maxCells: number, visit: (cell: number) => void): boolean {
    for (let budget = maxCells; budget > 0;) {
      if (this.#releaseCursor % SEGMENT_CELLS === 0) {
        this.releaseSegmentBefore(this.#releaseCursor);
        this.#releaseCursor = this.nextListed(this.#releaseCursor);
        if (this.#releaseCursor === Number.POSITIVE_INFINITY) return true;
      }
      const cell = this.#releaseCursor++;
      const entry = this.#entryOf(cell);
      if (entry === UNLISTED) budget -= UNLISTED_COST;
      else {
        this.#replica.cells.records.packIfDue();
        if (isUnmerged(entry)) this.#discardState(cell, entry);
        visit(cell);
        budget--;
      }
    }
    return false;
  }

  #setEntry(cell: number, entry: number): void {
    const i = cell >>> SEGMENT_BITS;
    while (this.#segments.length <= i) this.#segments.push(undefined);
    let segment = this.#segments[i];
    if (segment === undefined) {
      segment = new Int32Array(SEGMENT_CELLS);
      this.#segments[i] = segment;
    }
    segment[cell & MASK] = entry;
  }
}

/** Encodes `head` as an entry. Adding 1 keeps an empty state (NO_SLOT, which is 0) distinct from UNLISTED. */
function entryOfState(head: number): number {
  return head + 1;
}

function headIn(entry: number): number {
  return entry - 1;
}

/** Whether the entry refers to a received state that is not merged yet. */
function isUnmerged(entry: number): boolean {
  return entry !== UNLISTED && entry !== MERGED;
}

function isInSlots(entry: number): boolean {
  return entry > 0;
}

function isInline(entry: number): boolean {
  return entry === IN_CELL || entry === IN_CELL_WHOLE;
}
