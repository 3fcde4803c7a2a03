/**
 * The before-images of one snapshot: copies of cell states, made before the cells change (before-images.ts).
 *
 * Example: a snapshot is opened while cell 7 has a state and cell 8 has none. Both change. Cell 7 now has a copy of its
 * state as its image, and cell 8 an empty one. The snapshot reads all other cells in the replica itself.
 *
 * Cost: 4 bytes per cell in segments with images, 4 to 8 per changed cell, and 20 per copied slot, all outside the heap.
 */
import { MerganserError } from '../../base/error.js';
import { copyChain } from '../../crdt/chain.js';
import type { Crdt } from '../../crdt/crdt.js';
import { RECORD_WORDS } from '../../crdt/slot-layout.js';
import { NO_SLOT, Slots } from '../../crdt/slots.js';
import type { Cells } from '../cells.js';

const SEGMENT_BITS = 12;
/** Cells of a segment. */
export const CELLS_PER_SEGMENT: number = 1 << SEGMENT_BITS;
const MASK = CELLS_PER_SEGMENT - 1;
/**
 * The entry of a cell in a segment. `head` is the first slot of the copied state (crdt/slots.ts):
 *
 *   UNCHANGED      the cell has no image, because it has not changed
 *   EMPTY          the cell had no state
 *   EMPTY + head   the image begins at `head`, in the slots of the snapshot
 *   −head          the image begins at `head`, in the slots of the replica, because it has JavaScript objects
 */
const UNCHANGED = 0;
const EMPTY = 1;
/** Memory of an image besides its entry, in bytes: most states have one slot. */
const SLOT_BYTES = 20;
/** Estimated memory of an image with JavaScript objects. The copy shares the parts that do not change. */
const OBJECT_BYTES = 400;
const NO_CELLS = new Int32Array(0);
/** The first capacity of the list of changed cells. */
const FIRST_CHANGED_CELLS = 16;

/** The replica that is copied. */
export interface ImagedReplica {
  readonly cells: Cells;
  readonly slots: Slots;
  /** Large frames that are applied but not yet merged. */
  readonly overlay: { readonly id: number } | undefined;
  type(cell: number): Crdt;
}

/** A state of a cell, and where it is stored. */
export interface State {
  readonly slots: Slots;
  readonly head: number;
}

export class SnapshotImages {
  readonly #replica: ImagedReplica;
  /** Copies of states without objects, which need not be released one by one. Undefined while there are none. */
  #slots: Slots | undefined;
  /** When the snapshot was opened, in milliseconds since 1970. */
  readonly time: number;
  /**
   * The large frames that were applied, but not yet merged, when the snapshot was opened. The snapshot includes them.
   */
  readonly overlayId: number | undefined;
  readonly #segments: (Int32Array | undefined)[] = [];
  /** Cells that have received an image since the last call of `takeChanged`. */
  #changed = NO_CELLS;
  #changedCount = 0;
  /** Estimated memory in bytes. */
  bytes = 0;
  /** An upper bound of what else stays in memory because of this snapshot: deleted data, and the notes of listings. */
  keptBytes = 0;
  /** Whether the images are released. */
  isClosed = false;
  /** Whether they were released because they took too much memory. */
  isForcedClosed = false;
  /** Whether the snapshot stays open although memory is short. */
  isPinned = false;
  /** Whether the snapshot ends as soon as it has copied one key. */
  isBrief = false;
  /** Called when a cell is dropped, after which its number may be reused. */
  onDrop: (cell: number) => void = () => undefined;
  /** Called when the snapshot is closed. */
  onClose: () => void = () => undefined;

  constructor(replica: ImagedReplica, time: number) {
    this.#replica = replica;
    this.time = time;
    this.overlayId = replica.overlay?.id;
  }

  /** Frees everything but the images, which `releaseSegment` frees. */
  close(): void {
    this.isClosed = true;
    this.#changed = NO_CELLS;
    this.#changedCount = 0;
    this.onClose();
  }

  /** Errors: SNAPSHOT_CLOSED. */
  checkOpen(): void {
    if (!this.isClosed) return;
    const reason = this.isForcedClosed
      ? 'the snapshot was closed, because the states that it kept took too much memory'
      : 'the snapshot was closed';
    throw new MerganserError('SNAPSHOT_CLOSED', reason);
  }

  /** The state of a cell in the snapshot. */
  stateOf(cell: number): State {
    const { cells, slots } = this.#replica;
    const entry = this.#entryOf(cell);
    if (entry === UNCHANGED) return { slots, head: cells.head(cell) };
    return entry < 0 ? { slots, head: -entry } : { slots: this.#slots ?? slots, head: entry - EMPTY };
  }

  /** Whether the cell had a state, and has changed. */
  hadState(cell: number): boolean {
    const entry = this.#entryOf(cell);
    return entry !== UNCHANGED && entry !== EMPTY;
  }

  has(cell: number): boolean {
    const segment = this.#segments[cell >>> SEGMENT_BITS];
    return segment !== undefined && segment[cell & MASK] !== UNCHANGED;
  }

  /** Copies the state of a cell that has no image. */
  addImage(cell: number): void {
    const { cells, slots } = this.#replica;
    const head = cells.head(cell);
    const segment = this.#segments[cell >>> SEGMENT_BITS] ?? this.#allocate(cell >>> SEGMENT_BITS);
    if (this.#changedCount === this.#changed.length) this.#growChanged();
    this.#changed[this.#changedCount++] = cell;
    if (head === NO_SLOT) {
      segment[cell & MASK] = EMPTY;
      return;
    }
    const type = this.#replica.type(cell);
    this.keptBytes += RECORD_WORDS * 4 + cells.keyLength(cell);
    if (type.content === undefined) {
      this.#slots ??= new Slots(slots.actors);
      segment[cell & MASK] = copyChain(slots, head, this.#slots) + EMPTY;
      this.bytes += SLOT_BYTES;
    } else {
      // The copy outlives the present state of the cell, so it must not take the slot in a cell's record.
      slots.home = NO_SLOT;
      const image = type.clone(slots, head);
      segment[cell & MASK] = -image;
      this.bytes += OBJECT_BYTES;
      if (type.content === 'bytes per slot') this.keptBytes += slots.valueBytes(image);
      // The size of objects is unknown, and can be that of a whole log.
      else if (type.content !== 'pair per BASE') this.keptBytes = Number.POSITIVE_INFINITY;
    }
  }

  /** Forgets a cell that is empty in the snapshot and is dropped. Its number may be reused. */
  delete(cell: number): void {
    const segment = this.#segments[cell >>> SEGMENT_BITS];
    if (segment !== undefined) segment[cell & MASK] = UNCHANGED;
    this.onDrop(cell);
  }

  /** The cells that have changed since the last call. */
  takeChanged(): Int32Array {
    const changed = this.#changed.subarray(0, this.#changedCount);
    this.bytes -= this.#changed.byteLength;
    this.#changed = NO_CELLS;
    this.#changedCount = 0;
    return changed;
  }

  /** Releases the copies in a segment. Returns whether segments are left. */
  releaseSegment(): boolean {
    const { slots } = this.#replica;
    const first = (this.#segments.length - 1) << SEGMENT_BITS;
    this.#segments.pop()?.forEach((entry, i) => {
      if (entry < 0) this.#replica.type(first + i).free(slots, -entry);
    });
    // A client can refer to a closed snapshot for minutes.
    if (this.#segments.length === 0) this.#slots = undefined;
    return this.#segments.length > 0;
  }

  #growChanged(): void {
    const grown = new Int32Array(Math.max(FIRST_CHANGED_CELLS, 2 * this.#changed.length));
    grown.set(this.#changed);
    this.bytes += grown.byteLength - this.#changed.byteLength;
    this.#changed = grown;
  }

  #entryOf(cell: number): number {
    return this.#segments[cell >>> SEGMENT_BITS]?.[cell & MASK] ?? UNCHANGED;
  }

  #allocate(i: number): Int32Array {
    while (this.#segments.length <= i) this.#segments.push(undefined);
    const segment = new Int32Array(CELLS_PER_SEGMENT);
    this.#segments[i] = segment;
    this.bytes += segment.byteLength;
    return segment;
  }
}
