/**
 * The before-images of one snapshot: copies of cell states, made before the cells change (before-images.ts).
 *
 * Example: a snapshot is opened while cell 7 has a state and cell 8 has none. Both change. Cell 7 now has a copy of its
 * state as its image, and cell 8 an empty one. The snapshot reads all other cells in the replica itself.
 *
 * A state is a chain of slots, and `head` is its first slot (crdt/memory/slots.ts). An image is stored in one of two pools:
 *
 *   - A state that consists only of numbers is copied into the snapshot's own slots, which are freed all at once.
 *   - A state that refers to bytes or objects is cloned within the replica's slots, and must be freed by its type.
 *
 * `BeforeImages` calls `addImage` before the first change of a cell. At the end come `close`, and then `releaseSegment`
 * until all images are freed.
 *
 * Cost: 4 bytes per cell in segments with images, 4 to 8 per changed cell, and 20 per copied slot, all off-heap.
 */
import { MerganserError } from '../../../base/error.js';
import { copyChain } from '../../../crdt/merge/chain.js';
import { RECORD_WORDS } from '../../../crdt/memory/slot-layout.js';
import { NO_SLOT, Slots } from '../../../crdt/memory/slots.js';
import type { ReplicaCore } from '../replica-core.js';

const SEGMENT_BITS = 12;
/** The table of entries is allocated on demand, in *segments* of this many consecutive cell numbers. */
export const CELLS_PER_SEGMENT: number = 1 << SEGMENT_BITS;
const SEGMENT_MASK = CELLS_PER_SEGMENT - 1;
/**
 * The *entry* of a cell in a segment shows where its image is:
 *
 *   UNCHANGED      the cell has no image, because it has not changed
 *   EMPTY          the cell had no state
 *   EMPTY + head   the image begins at `head`, in the slots of the snapshot
 *   −head          the image begins at `head`, in the slots of the replica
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
export interface ImagedReplica extends ReplicaCore {
  /** The *overlay*: large frames that already count as applied, while their cells are still being merged. */
  readonly overlay: { readonly id: number } | undefined;
}

/** A state of a cell, and where it is stored. */
export interface State {
  readonly slots: Slots;
  readonly head: number;
}

export class SnapshotImages {
  readonly #replica: ImagedReplica;
  /** The snapshot's own slots, for images that consist only of numbers. Created on first use, and freed as a whole. */
  #ownSlots: Slots | undefined;
  /** When the snapshot was opened, in milliseconds since 1970. */
  readonly time: number;
  /**
   * The id of the replica's overlay when the snapshot was opened, if there was one. The snapshot includes the frames of
   * that overlay, so `BeforeImages` makes no image when they are merged later.
   */
  readonly overlayId: number | undefined;
  readonly #segments: (Int32Array | undefined)[] = [];
  /** Cells that have received an image since the last call of `takeChanged`. */
  #changedCells = NO_CELLS;
  #changedCount = 0;
  /** Estimated memory of the images and of the tables in this class. */
  bytes = 0;
  /**
   * An upper bound of further memory that closing the snapshot could free: cells and values that the replica may have
   * deleted, but that images still refer to. snapshot-keys.ts adds the size of its set of changed keys.
   */
  keptBytes = 0;
  /** Whether the snapshot is closed, so that its images must no longer be read. */
  isClosed = false;
  /** Whether the node has closed the snapshot because it took too much memory. */
  isForcedClosed = false;
  /** Whether the snapshot only serves to copy one key. It is then exempt from the limit on `keptBytes`. */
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
    this.#changedCells = NO_CELLS;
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
    if (entry < 0) return { slots, head: -entry };
    // An EMPTY entry gives the head 0 (NO_SLOT). That is valid in any pool, so `#ownSlots` need not exist.
    return { slots: this.#ownSlots ?? slots, head: entry - EMPTY };
  }

  /** @internal Whether the content of a cell is in its children. If it had or has a row, they had no content. */
  isInChildren(cell: number): boolean {
    return this.#replica.isContainer(cell) && !this.hadState(cell) && this.#replica.cells.head(cell) === NO_SLOT;
  }

  /** Whether the cell has a non-empty image: it had a state when the snapshot was opened, and has changed since. */
  hadState(cell: number): boolean {
    const entry = this.#entryOf(cell);
    return entry !== UNCHANGED && entry !== EMPTY;
  }

  /** Whether the cell has an image, even an empty one. */
  has(cell: number): boolean {
    const segment = this.#segments[cell >>> SEGMENT_BITS];
    return segment !== undefined && segment[cell & SEGMENT_MASK] !== UNCHANGED;
  }

  /** Copies the state of a cell that has no image. */
  addImage(cell: number): void {
    const { cells, slots } = this.#replica;
    const head = cells.head(cell);
    const segment = this.#segments[cell >>> SEGMENT_BITS] ?? this.#allocateSegment(cell >>> SEGMENT_BITS);
    if (this.#changedCount === this.#changedCells.length) this.#growChanged();
    this.#changedCells[this.#changedCount++] = cell;
    if (head === NO_SLOT) {
      segment[cell & SEGMENT_MASK] = EMPTY;
      return;
    }
    const type = this.#replica.type(cell);
    // A cell with a non-empty image cannot be dropped, so its record and name stay in memory.
    this.keptBytes += RECORD_WORDS * 4 + cells.keyLength(cell);
    // A type without `content` keeps all its data in the slots. Other types refer to bytes or objects outside them.
    if (type.content === undefined) {
      this.#ownSlots ??= new Slots(slots.actors);
      segment[cell & SEGMENT_MASK] = copyChain(slots, head, this.#ownSlots) + EMPTY;
      this.bytes += SLOT_BYTES;
    } else {
      // `slots.inline` names a slot inside a cell's record, which the next allocation may use. Clear it, because the
      // image must outlive the state in that record.
      slots.inline = NO_SLOT;
      const image = type.clone(slots, head);
      segment[cell & SEGMENT_MASK] = -image;
      this.bytes += OBJECT_BYTES;
      // Count the content that the image keeps alive. Bytes have a known size, and pairs of numbers ('pair per BASE')
      // are negligible. Any other content is JavaScript objects, which can be as large as a whole log.
      if (type.content === 'bytes per slot') this.keptBytes += slots.valueBytes(image);
      else if (type.content !== 'pair per BASE') this.keptBytes = Number.POSITIVE_INFINITY;
    }
  }

  /**
   * Clears the entry of a cell that is being dropped, because its number may be reused. Its image is empty or absent.
   */
  delete(cell: number): void {
    const segment = this.#segments[cell >>> SEGMENT_BITS];
    if (segment !== undefined) segment[cell & SEGMENT_MASK] = UNCHANGED;
    this.onDrop(cell);
  }

  /** Returns the cells that have received an image since the last call, and clears that list. */
  takeChanged(): Int32Array {
    const changed = this.#changedCells.subarray(0, this.#changedCount);
    this.bytes -= this.#changedCells.byteLength;
    this.#changedCells = NO_CELLS;
    this.#changedCount = 0;
    return changed;
  }

  /** Frees the images of the last segment. Called repeatedly after `close`. Returns whether segments are left. */
  releaseSegment(): boolean {
    const { slots } = this.#replica;
    const first = (this.#segments.length - 1) << SEGMENT_BITS;
    this.#segments.pop()?.forEach((entry, i) => {
      if (entry < 0) this.#replica.type(first + i).free(slots, -entry);
    });
    // Drop the slots explicitly, because a client can keep this object alive for minutes after the snapshot is closed.
    if (this.#segments.length === 0) this.#ownSlots = undefined;
    return this.#segments.length > 0;
  }

  #growChanged(): void {
    const grown = new Int32Array(Math.max(FIRST_CHANGED_CELLS, 2 * this.#changedCells.length));
    grown.set(this.#changedCells);
    this.bytes += grown.byteLength - this.#changedCells.byteLength;
    this.#changedCells = grown;
  }

  #entryOf(cell: number): number {
    return this.#segments[cell >>> SEGMENT_BITS]?.[cell & SEGMENT_MASK] ?? UNCHANGED;
  }

  #allocateSegment(i: number): Int32Array {
    while (this.#segments.length <= i) this.#segments.push(undefined);
    const segment = new Int32Array(CELLS_PER_SEGMENT);
    this.#segments[i] = segment;
    this.bytes += segment.byteLength;
    return segment;
  }
}
