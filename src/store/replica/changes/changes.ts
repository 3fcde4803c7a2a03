/**
 * The changes feed: all cells, in the order of their last change. Each cell appears once; a change moves it to the end.
 * A reader, such as a connection to a peer or the watchers, remembers its position and later scans everything that has
 * changed since. Nothing is stored per reader and nothing is truncated, so a slow reader never loses its place.
 *
 * Example: the cells 3, 5 and 8 change, and a reader scans them. After another change of 5, the feed contains 3, 8, 5,
 * and the reader scans only 5.
 *
 * The feed consists of *segments*: arrays of cell numbers. A *position* is the sequence number of a segment. Changes go
 * to the last segment, the *open* one, and a reader closes it with `seal` before it scans. The end of the example:
 *
 *   position   1, sealed      2, open
 *   entries    [3, 0, 8]      [5]
 *
 * Each cell's record points to its entry. When the cell moves, its old entry becomes 0. A cell in the open segment does
 * not move again, so further changes cost one comparison, and the order is exact only from segment to segment.
 *
 * Compaction: sealed segments of similar size are merged, as in a tiered LSM tree. This removes empty entries and keeps
 * the number of segments logarithmic. A merged segment takes the latest of the positions, so a reader that had stopped
 * between them scans some cells twice, which is harmless.
 *
 * Cost: 4–8 bytes per cell in the feed (up to 32 in short segments) and 4 in the cell's record. A change writes to the
 * end of an array and to the old entry.
 */
import { assert } from '../../../base/assert.js';
import { longWork } from '../../../base/long-work.js';
import type { EntryPool } from './entry-pool.js';

/** A cell points to its entry with an *entry number*: `Segment.index << OFFSET_BITS | offset in the segment`. */
const OFFSET_BITS = 16;
/** The capacity of a full segment, and the capacity with which a segment begins. */
const SEGMENT_ENTRIES = 1 << OFFSET_BITS;
const FIRST_ENTRIES = 16;
/** The factor by which the open segment grows. It is large, because an allocation costs as much as 100 changes. */
const GROWTH = 16;
/** Arrays up to this capacity are reused after a merge. They live long enough to become garbage in the old generation. */
const REUSED_ENTRIES = FIRST_ENTRIES * GROWTH;
/**
 * A merge writes to the record of each cell, which is usually a cache miss. So segments wait until MERGED_AT_ONCE can
 * be merged together. Two segments with at most FEW_ENTRIES in total are merged without waiting.
 */
const MERGED_AT_ONCE = 16;
const FEW_ENTRIES = 128;
/** With a pool, smaller segments are also merged once they have this many entries together, which frees their arrays. */
const POOLED_ENTRIES = 2048;

/** The copy of a partition often has so few cells that their numbers fit into 16 bits. Its merged segments use that. */
type Entries = Int32Array | Uint16Array;
const MAX_SHORT_CELL = 0xffff;

interface Segment {
  /** Increases from segment to segment. */
  position: number;
  /** Index in `#segmentByIndex`, and part of each entry number. Unlike a position, it is reused after a merge. */
  readonly index: number;
  /** Cell numbers; 0 for an entry whose cell has moved. */
  entries: Entries;
  /** Number of entries written so far, including those that have become 0. */
  used: number;
  /** Number of entries whose cell has not moved. */
  live: number;
}

/** Stores the entry number of each cell; 0 for a cell that is not in the feed. Implemented by `Cells`. */
export interface FeedEntries {
  /** All cell numbers are below this one. */
  readonly end?: number;
  feedEntry(cell: number): number;
  setFeedEntry(cell: number, entry: number): void;
}

export class Changes {
  #feedEntries: FeedEntries;
  readonly #pool: EntryPool | undefined;
  /** The segments by `index`. Index 0 is unused, so that no entry has the number 0. */
  #segmentByIndex: (Segment | undefined)[] = [undefined];
  /** Indexes of `#segmentByIndex` that merges have freed. */
  #freeIndexes: number[] = [];
  /** Up to MERGED_AT_ONCE small segments that merges have emptied. They keep their indexes. */
  readonly #spares: Segment[] = [];
  /** Oldest first; the last one is open. */
  #segments: Segment[] = [];
  #open: Segment;
  #lastPosition = 0;
  /**
   * Wakes the driver (node/cluster/driver.ts), the loop that sends changes to peers and to the disk. Called when the open
   * segment receives its first entry, and by `requestStep`, which passes true.
   */
  onFirstChange: ((hasWork?: boolean) => void) | undefined;

  /**
   * Called when a cell changes for the first time since the last `seal`, and when a cell is removed.
   * collections/documents.ts sets it, to invalidate its cache.
   */
  onMove: ((cell: number) => void) | undefined;
  /** Like `onMove`, but not called for removals. key-watches.ts sets it while any key is watched. */
  onChange: ((cell: number) => void) | undefined;

  /** @param pool shared by the feeds of a node's copies of partitions */
  constructor(feedEntries: FeedEntries, pool?: EntryPool) {
    this.#pool = pool;
    this.#feedEntries = feedEntries;
    this.#open = this.#appendSegment();
  }

  /** Requests another step of the driver, for background work that is not a change. */
  requestStep(): void {
    this.onFirstChange?.(true);
  }

  /** Records a change of the cell: moves it to the end, unless it is already in the open segment. */
  touch(cell: number): void {
    const entry = this.#feedEntries.feedEntry(cell);
    if (entry >>> OFFSET_BITS !== this.#open.index) this.#moveToEnd(cell, entry);
  }

  #moveToEnd(cell: number, entry: number): void {
    if (entry !== 0) this.#clearEntry(entry);
    if (this.#open.used === this.#open.entries.length) this.#makeRoom();
    const open = this.#open;
    const offset = open.used++;
    open.live++;
    open.entries[offset] = cell;
    this.#feedEntries.setFeedEntry(cell, entryNumber(open.index, offset));
    if (offset === 0) this.onFirstChange?.();
    else if (offset % 64 === 0) longWork.noteProgress();
    this.onMove?.(cell);
    this.onChange?.(cell);
  }

  /** Whether the cell is in the open segment. If so, `onMove` reports no further change of it until the next `seal`. */
  hasJustChanged(cell: number): boolean {
    return this.#feedEntries.feedEntry(cell) >>> OFFSET_BITS === this.#open.index;
  }

  /** Removes a cell from the feed. */
  remove(cell: number): void {
    const entry = this.#feedEntries.feedEntry(cell);
    if (entry === 0) return;
    this.#clearEntry(entry);
    this.#feedEntries.setFeedEntry(cell, 0);
    this.onMove?.(cell);
  }

  /** Closes the open segment. Later changes come after the returned position. */
  seal(): number {
    // An empty segment stays open. Return the position before it, so that the reader will scan its future entries.
    if (this.#open.used === 0) return this.#open.position - 1;
    const { position } = this.#open;
    // Compact while this segment still counts as open, so that it is not merged with older ones. Otherwise a reader
    // that is up to date would scan the older changes again.
    this.#compact();
    this.#open = this.#appendSegment();
    return position;
  }

  /**
   * Visits every cell that has changed since `position` once, oldest change first, and passes the cell's position.
   * `visit` must not change cells.
   */
  scan(position: number, visit: (cell: number, position: number) => void): void {
    for (const segment of this.#segments) {
      if (segment.position <= position || segment.live === 0) continue;
      const { entries, used } = segment;
      for (let i = 0; i < used; i++) {
        const cell = entries[i] as number;
        if (cell !== 0) visit(cell, segment.position);
      }
    }
  }

  /** Like `scan`, but fills `batch` with cells, and passes their number. */
  scanInBatches(position: number, batch: Int32Array, visit: (count: number) => void): void {
    let count = 0;
    for (const segment of this.#segments) {
      if (segment.position <= position || segment.live === 0) continue;
      const { entries, used } = segment;
      for (let i = 0; i < used; i++) {
        if (entries[i] !== 0) batch[count++] = entries[i] as number;
        if (count < batch.length) continue;
        visit(count);
        count = 0;
      }
    }
    if (count > 0) visit(count);
  }

  /** Upper limit of the number of cells that `scan` would visit. Cost: one step per segment. */
  countAfter(position: number): number {
    return this.#segments.reduce((sum, segment) => sum + (segment.position > position ? segment.live : 0), 0);
  }

  /**
   * For readers that scan one segment at a time: the cells of the next segment after `position`, and the position from
   * which to continue. Undefined if there are no changes. Seals the open segment if that is the next one.
   */
  nextAfter(position: number): { readonly position: number; readonly cells: Int32Array } | undefined {
    // Seal first: the reader will continue after this segment, and would miss changes that were added to it later.
    if (this.#findAfter(position) === this.#open) this.seal();
    const segment = this.#findAfter(position);
    if (segment === undefined) return undefined;
    const cells = new Int32Array(segment.live);
    collectCells(segment, cells, 0);
    return { position: segment.position, cells };
  }

  /** The oldest segment with changes since `position`. */
  #findAfter(position: number): Segment | undefined {
    return this.#segments.find((segment) => segment.position > position && segment.live > 0);
  }

  /** The position up to which a reader must scan to visit the cell; 0 if the cell is not in the feed. */
  positionOf(cell: number): number {
    return this.#segmentByIndex[this.#feedEntries.feedEntry(cell) >>> OFFSET_BITS]?.position ?? 0;
  }

  /** Number of segments; logarithmic in the number of cells. */
  get segments(): number {
    return this.#segments.length;
  }

  get bytes(): number {
    return [...this.#segments, ...this.#spares].reduce((sum, segment) => sum + segment.entries.byteLength, 0);
  }

  /** Enlarges the open segment, or opens another one if it has its full size. */
  #makeRoom(): void {
    const open = this.#open;
    if (open.used === SEGMENT_ENTRIES) {
      this.seal();
      return;
    }
    // Arrays from a pool are cheap, so they only double. Each copy of a partition would otherwise waste most of each.
    const longer =
      this.#pool?.take(Math.max(2 * open.used, REUSED_ENTRIES)) ??
      new Int32Array(Math.min(open.used * GROWTH, SEGMENT_ENTRIES));
    longer.set(open.entries);
    this.#pool?.release(open.entries);
    open.entries = longer;
  }

  #clearEntry(entry: number): void {
    const segment = this.#segmentByIndex[entry >>> OFFSET_BITS];
    assert(segment !== undefined, 'an entry belongs to a segment');
    segment.live--;
    segment.entries[entry & (SEGMENT_ENTRIES - 1)] = 0;
  }

  /** Opens a new segment at the end. */
  #appendSegment(): Segment {
    const segment = this.#spares.pop() ?? this.#newSegment();
    segment.position = ++this.#lastPosition;
    this.#segmentByIndex[segment.index] = segment;
    this.#segments.push(segment);
    return segment;
  }

  #newSegment(): Segment {
    const index = this.#freeIndexes.pop() ?? this.#segmentByIndex.push(undefined) - 1;
    assert(index < SEGMENT_ENTRIES, 'segments merge before their numbers run out');
    return { position: 0, index, entries: new Int32Array(FIRST_ENTRIES), used: 0, live: 0 };
  }

  #release(segment: Segment): void {
    this.#segmentByIndex[segment.index] = undefined;
    segment.used = segment.live = 0;
    if (segment.entries.length <= REUSED_ENTRIES && this.#spares.length < MERGED_AT_ONCE) this.#spares.push(segment);
    else {
      this.#freeIndexes.push(segment.index);
      this.#pool?.release(segment.entries);
    }
  }

  /** Merges the newest sealed segments while they have similar sizes, and then at most one sparse pair of old ones. */
  #compact(): void {
    // Merge the `count` segments before the last one, which is open.
    for (let count = this.#countToMerge(); count > 1; count = this.#countToMerge())
      this.#merge(this.#segments.length - 1 - count, count);
    this.#mergeSparsePair();
  }

  /**
   * Returns how many of the newest sealed segments to merge now; less than 2 means no merge. Walks from the newest to
   * the oldest, and collects a run of segments of similar size. The run ends before a segment that is more than twice
   * as large as any in the run, and must usually have MERGED_AT_ONCE segments.
   */
  #countToMerge(): number {
    let count = 0;
    let live = 0;
    let largest = 0;
    for (let i = this.#segments.length - 2; i >= 0; i--) {
      const older = this.#segments[i] as Segment;
      if (count > 0 && older.live > 2 * largest) break;
      // The run cannot grow without overfilling the merged segment, so waiting is pointless.
      if (live + older.live > SEGMENT_ENTRIES) return count;
      count++;
      live += older.live;
      largest = Math.max(largest, older.live);
      if (count === 2 && live <= FEW_ENTRIES) return count;
      if (this.#pool !== undefined && largest < POOLED_ENTRIES && live >= POOLED_ENTRIES) return count;
    }
    return count >= MERGED_AT_ONCE ? count : 0;
  }

  /** Merges one pair of neighbouring old segments in which most entries have become empty. */
  #mergeSparsePair(): void {
    // Skip the open segment and the newest sealed one.
    for (let i = this.#segments.length - 3; i > 0; i--) {
      const newer = this.#segments[i] as Segment;
      const older = this.#segments[i - 1] as Segment;
      const live = older.live + newer.live;
      const used = older.used + newer.used;
      // Short segments waste little memory, and often become empty by themselves.
      const isSparse = live * (used < SEGMENT_ENTRIES / 2 ? 8 : 2) <= used;
      if (isSparse && live <= SEGMENT_ENTRIES) return this.#merge(i - 1, /* count */ 2);
    }
  }

  /** Merges `count` segments, from the one at `first` on, into the newest of them. */
  #merge(first: number, count: number): void {
    const older = this.#segments.splice(first, count - 1);
    const newest = this.#segments[first] as Segment;
    const live = older.reduce((sum, segment) => sum + segment.live, newest.live);
    const oldest = older[0] as Segment;
    // The oldest array can take the result, because its own cells come first, and only move towards its start.
    const isInPlace = live <= oldest.entries.length && oldest.entries.length <= REUSED_ENTRIES;
    const entries = isInPlace ? oldest.entries : this.#arrayForMerged(live);
    let used = 0;
    for (const segment of older) used = collectCells(segment, entries, used);
    collectCells(newest, entries, used);
    if (isInPlace) oldest.entries = newest.entries;
    else this.#pool?.release(newest.entries);
    for (const segment of older) this.#release(segment);
    for (let i = 0; i < live; i++) this.#feedEntries.setFeedEntry(entries[i] as number, entryNumber(newest.index, i));
    newest.entries = entries;
    newest.used = live;
    newest.live = live;
  }

  #arrayForMerged(live: number): Entries {
    // Small arrays are reused for new cells, whose numbers can be higher.
    if (live <= REUSED_ENTRIES) return this.#pool?.take(REUSED_ENTRIES) ?? new Int32Array(REUSED_ENTRIES);
    const { end = Number.POSITIVE_INFINITY } = this.#feedEntries;
    return this.#pool !== undefined && end <= MAX_SHORT_CELL ? new Uint16Array(live) : new Int32Array(live);
  }
}

/** Copies the cells of a segment to `cells`, from the index `start` on. Returns the index after the last one. */
function collectCells({ entries, used }: Segment, cells: Entries, start: number): number {
  let end = start;
  for (let i = 0; i < used; i++) {
    const cell = entries[i] as number;
    if (cell !== 0) cells[end++] = cell;
  }
  return end;
}

/** Packs a segment's index and an offset into an entry number: an unsigned 32-bit word for the cell's record. */
function entryNumber(index: number, offset: number): number {
  return ((index << OFFSET_BITS) | offset) >>> 0;
}
