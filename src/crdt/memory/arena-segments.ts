/**
 * The slab allocator below a byte arena (byte-arena.ts), which stores byte sequences ("strings") outside the JavaScript
 * heap. Each string takes one block; sizes are counted in words of four bytes. This file decides how large blocks and
 * segments are, and when a segment is emptied.
 *
 *   size class      all blocks of one size
 *     segment       a typed array of up to 256 KiB
 *       block       [ owner | bytes ]     the owner is the cell whose state refers to the string
 *
 * Example: a string of 9 bytes takes a block of four words, one for the owner and three for the bytes. The class for
 * blocks of four words begins with a segment of eight of them. Each further segment enlarges the class by half.
 *
 * *Compaction* frees memory after many releases. The arena queues a class that `isWorthCompacting`, picks a segment
 * with `closeEmptiestSegment`, moves the segment's strings to other segments, and calls `removeSegment`. Moving a
 * string changes its address. Each block names its owner so that the arena can update the owner's reference.
 *
 * Source: slab allocation (Bonwick 1994).
 */

/** The first word of a block holds its owner. In a free block, it links to the next free block instead. */
export const HEADER_WORDS: number = 1;
/** An address has 16 bits for the offset of a block in its segment, in words, and 16 bits for the segment's id. */
export const OFFSET_BITS: number = 16;
export const OFFSET_MASK: number = (1 << OFFSET_BITS) - 1;
/**
 * The size of the largest segment. It leaves room for the header of the system's allocator, so that a segment occupies
 * whole pages.
 */
const SEGMENT_WORDS = (1 << OFFSET_BITS) - 8;
export const MAX_SEGMENTS: number = 1 << 16;
/** The first segment of a class has eight blocks, or as many as fit into one kibibyte, but at least one. */
const FIRST_BLOCKS = 8;
const FIRST_WORDS = 256;
/** The end of a list of free blocks. */
const NONE = -1;

/** Block sizes in words: every size up to 64, then eight sizes between each power of two and the next. */
const SIZES: readonly number[] = blockSizes();
const MAX_BLOCK_WORDS = SIZES.at(-1) as number;
/** The longest string that a block can contain. */
export const MAX_BLOCK_BYTES: number = (MAX_BLOCK_WORDS - HEADER_WORDS) * 4;
/** The size class for a number of words. */
const CLASS_OF: Uint8Array = Uint8Array.from({ length: MAX_BLOCK_WORDS + 1 }, (_, words) =>
  SIZES.findIndex((size) => size >= words),
);

export interface Segment {
  /** Index in the table of segments. */
  readonly id: number;
  readonly sizeClass: SizeClass;
  readonly words: Int32Array;
  /** A byte view of `words`. */
  readonly bytes: Uint8Array;
  readonly view: DataView;
  /** Number of blocks. */
  readonly capacity: number;
  /** Number of blocks in use. */
  live: number;
  /** High-water mark: the number of blocks that were ever used. Later blocks are free, but not on the free list. */
  begunBlocks: number;
  /** Head of the free list: the offset of the block that was released last, or NONE. */
  free: number;
  /**
   * Set when `ByteArena.compact` has failed to empty the segment, for example because a block has no owner. Compaction
   * skips the segment until one of its blocks is released.
   */
  isImmovable: boolean;
}

export interface SizeClass {
  /** Words per block. */
  readonly size: number;
  segments: Segment[];
  /** Segments with a free block. New strings go to the last one. */
  withFreeBlocks: Segment[];
  /** Number of blocks in use, and of all blocks. */
  live: number;
  capacity: number;
  /** The class is compacted when it has more free blocks than this. */
  maxFreeBlocks: number;
  /** Whether the class is in the arena's compaction queue. */
  isQueued: boolean;
}

/** The index of the size class for a number of words. */
export function classIndexOf(words: number): number {
  return CLASS_OF[words] as number;
}

export function newSizeClass(index: number): SizeClass {
  const size = SIZES[index] as number;
  return { size, segments: [], withFreeBlocks: [], live: 0, capacity: 0, maxFreeBlocks: 0, isQueued: false };
}

/** Creates a segment, and adds it to its class. */
export function addSegment(sizeClass: SizeClass, id: number): Segment {
  const capacity = nextCapacity(sizeClass);
  const words = new Int32Array(capacity * sizeClass.size);
  const segment: Segment = {
    id,
    sizeClass,
    words,
    bytes: new Uint8Array(words.buffer),
    view: new DataView(words.buffer),
    capacity,
    live: 0,
    begunBlocks: 0,
    free: NONE,
    isImmovable: false,
  };
  sizeClass.segments.push(segment);
  sizeClass.withFreeBlocks.push(segment);
  sizeClass.capacity += capacity;
  sizeClass.maxFreeBlocks = toleratedFreeBlocks(sizeClass);
  return segment;
}

/** Removes a segment from its class. `closeSegment` must have been called. */
export function removeSegment(segment: Segment): void {
  const { sizeClass } = segment;
  sizeClass.segments.splice(sizeClass.segments.indexOf(segment), 1);
  sizeClass.capacity -= segment.capacity;
  sizeClass.maxFreeBlocks = toleratedFreeBlocks(sizeClass);
}

function blockSizes(): number[] {
  const sizes = Array.from({ length: 64 }, (_, i) => i + 1);
  // 72, 80, … 128, then 144, 160, … 256, and so on up to 2,048.
  for (let step = 8; step <= 128; step *= 2) for (let i = 9; i <= 16; i++) sizes.push(i * step);
  return sizes;
}

/** Takes a free block, and returns its offset. The segment must be the last one in `withFreeBlocks` of its class. */
export function takeBlock(segment: Segment): number {
  const { sizeClass, free } = segment;
  sizeClass.live++;
  segment.live++;
  if (segment.live === segment.capacity) sizeClass.withFreeBlocks.pop();
  // If the free list is empty, take the first block that was never used.
  if (free === NONE) return segment.begunBlocks++ * sizeClass.size;
  segment.free = decodeLink(segment.words[free] as number);
  return free;
}

/** Puts a block on the free list. If the segment was full, the caller must add it to `withFreeBlocks` again. */
export function releaseBlock(segment: Segment, offset: number): void {
  segment.words[offset] = encodeLink(segment.free);
  segment.free = offset;
  segment.isImmovable = false;
  segment.live--;
  segment.sizeClass.live--;
}

/** Releases all blocks of a class. With `keepsSegments`, the empty segments stay allocated for reuse. */
export function clearClass(sizeClass: SizeClass, keepsSegments: boolean): void {
  sizeClass.live = 0;
  if (!keepsSegments) {
    sizeClass.segments = [];
    sizeClass.capacity = 0;
  }
  for (const segment of sizeClass.segments) {
    segment.live = 0;
    segment.begunBlocks = 0;
    segment.free = NONE;
  }
  sizeClass.withFreeBlocks = sizeClass.segments.slice();
}

/** Makes a segment unavailable for new strings. */
export function closeSegment(segment: Segment): void {
  const { withFreeBlocks } = segment.sizeClass;
  const index = withFreeBlocks.indexOf(segment);
  if (index >= 0) withFreeBlocks.splice(index, 1);
}

/**
 * Encodes the offset of the next free block for the first word of a free block. Links are negative, so that they differ
 * from the cell numbers of owners: NONE becomes -1, offset 0 becomes -2, and so on.
 */
function encodeLink(offset: number): number {
  return -2 - offset;
}

function decodeLink(link: number): number {
  return -2 - link;
}

/** The address of a block: the id of its segment and its offset, packed into 32 bits. */
export function addressOf({ id }: Segment, offset: number): number {
  return id * (OFFSET_MASK + 1) + offset;
}

/** Number of blocks of the next segment: half of the blocks in use, within the limits of a segment. */
function nextCapacity({ size, live }: SizeClass): number {
  const first = Math.min(Math.max(Math.floor(FIRST_WORDS / size), 1), FIRST_BLOCKS);
  return Math.min(Math.max(live >>> 1, first), Math.floor(SEGMENT_WORDS / size));
}

function exceedsFirstSegment(capacity: number, size: number): boolean {
  return capacity > 1 && capacity * size > FIRST_WORDS;
}

/** Whether a class has too many free blocks, or is empty and has more memory than a first segment. */
export function isWorthCompacting({ live, capacity, size, maxFreeBlocks }: SizeClass): boolean {
  const isUnused = live === 0 && exceedsFirstSegment(capacity, size);
  return isUnused || capacity - live > maxFreeBlocks;
}

/**
 * Whether emptying a segment saves memory: the other segments have room for its strings, or it is at most half full.
 * @param free number of free blocks in all segments of the class
 */
function savesMemory({ live, capacity }: Segment, free: number): boolean {
  const freeElsewhere = free - (capacity - live);
  return freeElsewhere >= live || live * 2 <= capacity;
}

/** Number of free blocks that a class may have: a quarter of its capacity, plus the blocks of a new segment. */
function toleratedFreeBlocks(sizeClass: SizeClass): number {
  const { capacity, live, size } = sizeClass;
  // An unused class may keep only as much memory as a first segment takes.
  if (live === 0) return exceedsFirstSegment(capacity, size) ? 0 : capacity;
  return (capacity >>> 2) + nextCapacity(sizeClass);
}

/**
 * Chooses the segment that compaction empties next: the emptiest one of the class. Closes it for new strings and
 * returns it. Returns undefined if the class has few free blocks, or if moving blocks would save no memory.
 */
export function closeEmptiestSegment(sizeClass: SizeClass): Segment | undefined {
  const free = sizeClass.capacity - sizeClass.live;
  sizeClass.maxFreeBlocks = toleratedFreeBlocks(sizeClass);
  if (free <= sizeClass.maxFreeBlocks) return undefined;
  let emptiest: Segment | undefined;
  for (const segment of sizeClass.withFreeBlocks) {
    if (segment.isImmovable) continue;
    // Compares the used fractions, live ÷ capacity, without a division.
    if (emptiest === undefined || segment.live * emptiest.capacity < emptiest.live * segment.capacity)
      emptiest = segment;
  }
  if (emptiest === undefined || !savesMemory(emptiest, free)) {
    // Back off: retry only when the number of free blocks has grown by an eighth.
    sizeClass.maxFreeBlocks = free + (free >>> 3);
    return undefined;
  }
  closeSegment(emptiest);
  return emptiest;
}
