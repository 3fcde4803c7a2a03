/**
 * Memory for sequences of bytes ("strings") outside the JavaScript heap, such as the values of registers.
 *
 * It is a slab allocator (arena-segments.ts). Offsets and block sizes are counted in *words* of four bytes.
 *
 *   block     holds one string, after a header word with its *owner*: the cell whose state refers to the string
 *   segment   a typed array with `capacity` blocks of one size. `live` of them are in use, and only the first
 *             `begunBlocks` have ever been used
 *   class     all segments with the same block size. New strings go to the segments in its list `withFreeBlocks`;
 *             *closing* a segment takes it off that list
 *
 * Callers keep a *reference* to each string, which is one number:
 *
 *   positive   a block: length · 2^32 + segment · 2^16 + offset of the block. The lower 32 bits are its *address*
 *   negative   a string over 8 KiB (long-strings.ts), or a string on disk (spilled-bytes.ts)
 *
 * Example: a string of 9 bytes is stored in segment 2 at the offset 40. Its reference is 9 · 2^32 + 2 · 2^16 + 40.
 *
 * Compaction: when many blocks of a class are free, `compact` *evacuates* its emptiest segment. It closes the segment,
 * moves a few strings per call to other segments, and finally releases it. Memory therefore shrinks with the data. A
 * move must update the reference to the string, which is why each block names its owner.
 *
 * When memory is short, `compact` also moves strings to disk (spilled-bytes.ts): the long ones first, then the segments
 * with the largest blocks, so that as few strings as possible become slower to read.
 *
 * Invariants: a segment is released only when all its blocks are free; blocks without an owner never move.
 * Cost: a header of 4 bytes per string. Blocks below 256 bytes are rounded up to a multiple of 4, and larger blocks by
 * up to an eighth. Up to a third of a class can be free.
 */
import { assert } from '../../base/assert.js';
import { Writer } from '../../base/bytes.js';
import {
  addressOf,
  addSegment,
  classIndexOf,
  clearClass,
  closeEmptiestSegment,
  closeSegment,
  HEADER_WORDS,
  isWorthCompacting,
  MAX_BLOCK_BYTES,
  MAX_SEGMENTS,
  newSizeClass,
  OFFSET_BITS,
  OFFSET_MASK,
  releaseBlock,
  removeSegment,
  type Segment,
  type SizeClass,
  takeBlock,
} from './arena-segments.js';
import { LongString } from './long-string.js';
import { LongStrings } from './long-strings.js';
import { NO_OWNER, type Relocate } from './relocation.js';
import { SpilledBytes } from './spilled-bytes.js';

const LENGTH_FACTOR = 2 ** 32;
/** Number of blocks that one call of `compact` examines. */
const BLOCKS_PER_CALL = 16;
/** Strings up to this length are copied byte by byte, which is faster than `set`. */
const SHORT_BYTES = 64;
/** The same limit for copying word by word. */
const WORDWISE_BYTES = 160;
/** `clear` keeps the segments for reuse if together they are no larger than this. */
const KEPT_BYTES = 4 << 20;

/** Scratch memory for callers of `store` and `replace`. A short string at its start is copied word by word. */
export const STAGING: Writer = new Writer();

/** A segment that is being emptied. */
interface Evacuation {
  readonly segment: Segment;
  /** Index of the next block to examine. */
  next: number;
  /** Whether the strings move to disk. */
  readonly isSpilling: boolean;
}

export class ByteArena {
  /**
   * Bytes of memory that must still be freed by moving strings to disk. The node sets this number when memory is short,
   * and `compact` works it off step by step. During the shortage, each new string raises it by its length.
   */
  excessBytes = 0;
  /**
   * Total length of the long strings for which `copy` has shared the buffer instead of copying it. Snapshots subtract
   * it from `bytes`, which counts these strings although they took no new memory.
   */
  sharedBytes = 0;
  /** A sink for the words that `prefetchBlocks` reads, so that the compiler cannot optimise the reads away. */
  prefetched = 0;
  readonly #isTemporary: boolean;
  /** The strings on disk; undefined until `useDisk` is called. */
  #disk: SpilledBytes | undefined;
  /** By `classIndexOf`; created when they are first used. */
  readonly #classes: (SizeClass | undefined)[] = [];
  /** By segment id. A released segment leaves undefined, and its id waits in `#freeIds` for reuse. */
  #segments: (Segment | undefined)[] = [];
  #freeIds: number[] = [];
  #segmentBytes = 0;
  readonly #longStrings = new LongStrings();
  readonly #classesToCompact: SizeClass[] = [];
  /** The evacuation in progress, which can span many calls of `compact`. */
  #evacuation: Evacuation | undefined;
  // The two ways to move a string: to another block, or to disk. Both return the new reference.
  readonly #copyWithin = (reference: number): number => this.copy(this, reference, this.owner(reference));
  readonly #toDisk = (reference: number): number =>
    (this.#disk as SpilledBytes).add(this.view(reference), this.owner(reference));

  /**
   * @param isTemporary whether the arena only holds a received frame until it is merged. Such an arena is never
   *   compacted, because its strings have no owners. It releases a segment once all its blocks were used and released.
   */
  constructor(isTemporary = false) {
    this.#isTemporary = isTemporary;
  }

  /**
   * Copies a part of `bytes`. Returns its reference.
   * @param owner the cell whose state will contain the reference; with NO_OWNER, the block never moves
   */
  store(bytes: Uint8Array, start: number, length: number, owner: number): number {
    // A string without an owner cannot be moved later, so it goes to disk at once if memory is short.
    if (owner === NO_OWNER && this.#disk?.takesNew(length) === true)
      return this.#disk.add(bytes.subarray(start, start + length), owner);
    if (length > MAX_BLOCK_BYTES) return this.keepLong(LongString.copyOf(bytes.subarray(start, start + length)), owner);
    const segment = this.#makeRoomFor(length);
    if (segment === undefined) return this.keepLong(bytes.slice(start, start + length), owner);
    const offset = takeBlock(segment);
    segment.words[offset] = owner;
    copyBytes(bytes, start, length, segment, contentStart(offset));
    return length * LENGTH_FACTOR + addressOf(segment, offset);
  }

  /** Like `store`, but the caller sets the bytes in `bufferOf`, before any `copy`. */
  allocate(length: number, owner: number): number {
    const segment = length > MAX_BLOCK_BYTES ? undefined : this.#makeRoomFor(length);
    if (segment === undefined) return this.keepLong(new Uint8Array(length), owner);
    const offset = takeBlock(segment);
    segment.words[offset] = owner;
    return length * LENGTH_FACTOR + addressOf(segment, offset);
  }

  /**
   * Like `store` for a short string with an owner, and faster, because it copies four bytes at a time.
   * @param start the word with which the string begins
   * @param length in bytes
   */
  storeWords(words: Int32Array, start: number, length: number, owner: number): number {
    const segment = this.#makeRoomFor(length);
    if (segment === undefined) return this.store(new Uint8Array(words.buffer), start * 4, length, owner);
    const offset = takeBlock(segment);
    const block = segment.words;
    block[offset] = owner;
    for (let i = 0; i * 4 < length; i++) block[offset + HEADER_WORDS + i] = words[start + i] as number;
    return length * LENGTH_FACTOR + addressOf(segment, offset);
  }

  /**
   * Returns a segment with a free block for a new string, and adds a segment if necessary. While memory is short, also
   * adds the string to `excessBytes`. Returns undefined if all addresses are in use, at 16 GiB of blocks; the caller
   * then keeps the string like a long one.
   */
  #makeRoomFor(length: number): Segment | undefined {
    const sizeClass = this.#classFor(blockWordsFor(length));
    const { withFreeBlocks } = sizeClass;
    if (withFreeBlocks.length === 0 && this.#segments.length - this.#freeIds.length === MAX_SEGMENTS) return undefined;
    if (this.#disk?.isMemoryShort === true) this.excessBytes += length;
    return withFreeBlocks.length > 0 ? withFreeBlocks[withFreeBlocks.length - 1] : this.#addSegment(sizeClass);
  }

  /**
   * Replaces a string by a part of `bytes`. Returns the new reference. A string of about the same length stays in its
   * block.
   */
  replace(reference: number, bytes: Uint8Array, start: number, length: number, owner: number): number {
    // `>>> 0` keeps the lower 32 bits.
    const address = reference >>> 0;
    const segment = isBlock(reference) ? this.segmentOf(address) : undefined;
    const fitsBlock =
      segment !== undefined &&
      length <= MAX_BLOCK_BYTES &&
      segment.sizeClass === this.#classes[classIndexOf(blockWordsFor(length))];
    if (!fitsBlock) {
      this.release(reference);
      return this.store(bytes, start, length, owner);
    }
    copyBytes(bytes, start, length, segment, contentStart(address & OFFSET_MASK));
    return length * LENGTH_FACTOR + address;
  }

  /**
   * Loads a block into the CPU cache. Any number is safe to pass, because the caller does not check whether a value is
   * a reference or, for example, the sum of a counter.
   */
  prefetch(reference: number): void {
    const segment = this.#segments[reference >>> OFFSET_BITS];
    this.prefetched ^= segment?.words[(reference & OFFSET_MASK) + HEADER_WORDS] ?? 0;
  }

  /** Loads the first bytes of blocks into the CPU cache. Any address is harmless. */
  prefetchBlocks(addresses: Int32Array, count: number): void {
    const segments = this.#segments;
    let sum = 0;
    for (let i = 0; i < count; i++) {
      const address = addresses[i] as number;
      const words = segments[address >>> OFFSET_BITS]?.words;
      const at = (address & OFFSET_MASK) + HEADER_WORDS;
      if (words !== undefined && at < words.length) sum ^= words[at] as number;
    }
    this.prefetched = sum;
  }

  /** Copies a string of any arena into this one. */
  copy(from: ByteArena, reference: number, owner: number): number {
    if (SpilledBytes.isReference(reference)) {
      const bytes = from.view(reference);
      return bytes.length > MAX_BLOCK_BYTES ? this.keepLong(bytes, owner) : this.store(bytes, 0, bytes.length, owner);
    }
    // Both arenas can share a long string, because it never changes while one of them holds it.
    if (!isBlock(reference)) {
      const string = from.#longStrings.get(reference);
      this.sharedBytes += string.size;
      return this.keepLong(string, owner);
    }
    const length = from.lengthOf(reference);
    const { bytes, words } = from.segmentOf(reference);
    const offset = reference & OFFSET_MASK;
    if (length < WORDWISE_BYTES && owner !== NO_OWNER)
      return this.storeWords(words, offset + HEADER_WORDS, length, owner);
    return this.store(bytes, contentStart(offset), length, owner);
  }

  /** Any string, as the base of a revision. One that is short or on disk is copied. Errors: DISK_FAILED. */
  asLongString(reference: number): LongString {
    if (isLongInMemory(reference)) return this.#longStrings.get(reference);
    const bytes = this.view(reference);
    return LongString.of(isBlock(reference) ? bytes.slice() : bytes);
  }

  release(reference: number): void {
    if (SpilledBytes.isReference(reference)) return (this.#disk as SpilledBytes).release(reference);
    if (!isBlock(reference)) return this.#longStrings.release(reference);
    const segment = this.segmentOf(reference);
    const { sizeClass } = segment;
    const wasFull = segment.live === segment.capacity;
    releaseBlock(segment, reference & OFFSET_MASK);
    // A full segment has room again, but it must stay closed to new strings while it is being evacuated.
    if (wasFull && segment !== this.#evacuation?.segment) sizeClass.withFreeBlocks.push(segment);
    if (this.#isTemporary) this.#removeIfUsedUp(segment);
    else this.#queueIfSparse(sizeClass);
  }

  /** The buffer that contains a string that is not on disk. The string begins there at `startOf`. */
  bufferOf(reference: number): Uint8Array {
    return isBlock(reference) ? this.segmentOf(reference).bytes : this.#longStrings.get(reference).bytes;
  }

  /** Where a string begins in `bufferOf`. */
  startOf(reference: number): number {
    return isBlock(reference) ? contentStart(reference & OFFSET_MASK) : 0;
  }

  lengthOf(reference: number): number {
    if (isBlock(reference)) return Math.floor(reference / LENGTH_FACTOR);
    return SpilledBytes.isReference(reference)
      ? (this.#disk as SpilledBytes).lengthOf(reference)
      : this.#longStrings.get(reference).length;
  }

  /** The bytes of a string. The view is valid until the string is released or moved. Errors: DISK_FAILED. */
  view(reference: number): Uint8Array {
    if (SpilledBytes.isReference(reference)) return (this.#disk as SpilledBytes).read(reference);
    const start = this.startOf(reference);
    return this.bufferOf(reference).subarray(start, start + this.lengthOf(reference));
  }

  /** Like `view`, for a reader of the header of a write. The rest may be missing. */
  beginningOf(reference: number): Uint8Array {
    return isLongInMemory(reference) ? this.#longStrings.get(reference).beginning : this.view(reference);
  }

  /** Makes a view of the value in a string valid for good. Copies it only from a block, which may be overwritten. */
  lend(reference: number, value: Uint8Array): Uint8Array {
    if (isLongInMemory(reference)) this.#longStrings.get(reference).lend();
    return isBlock(reference) ? value.slice() : value;
  }

  /** Appends the string to a message. Errors: DISK_FAILED. */
  appendTo(w: Writer, reference: number): void {
    if (!isBlock(reference) || reference >= WORDWISE_BYTES * LENGTH_FACTOR) return w.rest(this.view(reference));
    const length = (reference / LENGTH_FACTOR) | 0;
    w.words(this.segmentOf(reference).words, (reference & OFFSET_MASK) + HEADER_WORDS, length);
  }

  /** Memory of a string; 0 if it is on disk. */
  bytesOf(reference: number): number {
    return SpilledBytes.isReference(reference) ? 0 : this.lengthOf(reference);
  }

  /** The cell to whose state the string belongs, or NO_OWNER. Errors: DISK_FAILED. */
  owner(reference: number): number {
    if (SpilledBytes.isReference(reference)) return (this.#disk as SpilledBytes).owner(reference);
    if (!isBlock(reference)) return this.#longStrings.owner(reference);
    return this.segmentOf(reference).words[reference & OFFSET_MASK] as number;
  }

  /** Whether `compact` has work to do. */
  get needsCompaction(): boolean {
    return this.#classesToCompact.length > 0 || this.excessBytes > 0 || this.#disk?.needsCompaction === true;
  }

  /**
   * Does one short step of compaction: moves a few strings out of a nearly empty segment. While `excessBytes` is
   * positive, it also moves strings to disk.
   * @param relocate moves one string, and updates the reference in its owner's state
   */
  compact(relocate: Relocate): void {
    if (this.excessBytes > 0) this.#reduceExcess(relocate);
    if (this.#disk?.needsCompaction === true) this.#disk.compact(relocate);
    const [sizeClass] = this.#classesToCompact;
    if (sizeClass === undefined) return;
    if (this.#evacuation === undefined) {
      const segment = closeEmptiestSegment(sizeClass);
      if (segment !== undefined) this.#evacuation = { segment, next: 0, isSpilling: false };
    }
    if (this.#evacuation !== undefined) return this.#evacuate(this.#evacuation, relocate);
    // No further segment of this class is worth emptying.
    this.#classesToCompact.shift();
    sizeClass.isQueued = false;
  }

  /** Lets the arena move strings to disk. */
  useDisk(disk: SpilledBytes | undefined): void {
    this.#disk = disk;
  }

  /** Releases everything at once. */
  clear(): void {
    this.#longStrings.clear();
    const keepsSegments = this.#segmentBytes <= KEPT_BYTES;
    for (const sizeClass of this.#classes)
      if (sizeClass !== undefined && (sizeClass.live > 0 || !keepsSegments)) clearClass(sizeClass, keepsSegments);
    if (keepsSegments) return;
    this.#segments = [];
    this.#freeIds = [];
    this.#segmentBytes = 0;
  }

  /** Memory in use. */
  get bytes(): number {
    return this.#segmentBytes + this.#longStrings.bytes;
  }

  /** The part of `bytes` that new strings can use. */
  get freeBytes(): number {
    let words = 0;
    for (const sizeClass of this.#classes) {
      if (sizeClass !== undefined) words += (sizeClass.capacity - sizeClass.live) * sizeClass.size;
    }
    return words * 4;
  }

  /** For temporary arenas: releases a segment once each of its blocks has been used and released. */
  #removeIfUsedUp(segment: Segment): void {
    if (segment.live > 0 || segment.begunBlocks < segment.capacity) return;
    closeSegment(segment);
    this.#removeSegment(segment);
  }

  #queueIfSparse(sizeClass: SizeClass): void {
    if (sizeClass.isQueued || !isWorthCompacting(sizeClass)) return;
    sizeClass.isQueued = true;
    this.#classesToCompact.push(sizeClass);
  }

  /** Moves some strings to disk, and lowers `excessBytes` by the freed memory. Gives up if nothing can be moved. */
  #reduceExcess(relocate: Relocate): void {
    const previousBytes = this.bytes;
    const hasSpilled = this.#spillSome(relocate);
    this.excessBytes = hasSpilled ? this.excessBytes - (previousBytes - this.bytes) : 0;
  }

  /** Moves some strings to disk. Returns false if none is left, or if the disk takes no more. */
  #spillSome(relocate: Relocate): boolean {
    // `retryWrites` retries failed disk writes, and returns whether the disk accepts more strings.
    const diskHasRoom = this.#disk?.retryWrites() === true;
    if (!diskHasRoom) return false;
    if (this.#evacuation === undefined) {
      // Long strings go first. `moveNext` returns false when none is left to move.
      if (this.#longStrings.moveNext(relocate, this.#toDisk)) return true;
      const segment = this.#segmentWithLargestBlocks();
      if (segment === undefined) return false;
      closeSegment(segment);
      this.#evacuation = { segment, next: 0, isSpilling: true };
    }
    this.#evacuate(this.#evacuation, relocate);
    return true;
  }

  #classFor(words: number): SizeClass {
    const index = classIndexOf(words);
    const existing = this.#classes[index];
    if (existing !== undefined) return existing;
    while (this.#classes.length < index) this.#classes.push(undefined);
    return (this.#classes[index] = newSizeClass(index));
  }

  /** The segment that contains a block. Accepts the block's reference or its address. */
  segmentOf(reference: number): Segment {
    return this.#segments[(reference >>> OFFSET_BITS) & (MAX_SEGMENTS - 1)] as Segment;
  }

  /** Stores a long string without copying it, so the caller must leave `bytes` alone. Returns its reference. */
  keepLong(bytes: LongString | Uint8Array, owner: number): number {
    if (this.#disk?.isMemoryShort === true) this.excessBytes += bytes.length;
    return this.#longStrings.add(bytes, owner);
  }

  /** Moves some blocks of a segment to other segments or to disk, and releases the segment when it is empty. */
  #evacuate(evacuation: Evacuation, relocate: Relocate): void {
    const { segment, isSpilling } = evacuation;
    const { sizeClass } = segment;
    const move = isSpilling ? this.#toDisk : this.#copyWithin;
    const end = Math.min(evacuation.next + BLOCKS_PER_CALL, segment.begunBlocks);
    for (; evacuation.next < end; evacuation.next++) {
      const offset = evacuation.next * sizeClass.size;
      const owner = segment.words[offset] as number;
      // A free block has a negative number in place of its owner.
      if (owner < 0 || owner === NO_OWNER) continue;
      const address = addressOf(segment, offset);
      const hasMoved = relocate(owner, address, move);
      // The owner now refers to the copy, so free the old block. `release` needs only the address part of a reference.
      if (hasMoved) this.release(address);
    }
    const hasMoreToMove = evacuation.next < segment.begunBlocks && segment.live > 0;
    if (hasMoreToMove) return;
    this.#evacuation = undefined;
    if (segment.live === 0) this.#removeSegment(segment);
    else {
      // Some blocks could not be moved, so the segment stays.
      segment.isImmovable = true;
      // Reopen it for new strings. If it is full, `release` reopens it when a block becomes free.
      if (segment.live < segment.capacity) sizeClass.withFreeBlocks.unshift(segment);
    }
  }

  /** The next segment to move to disk: the oldest movable segment of the class with the largest blocks. */
  #segmentWithLargestBlocks(): Segment | undefined {
    for (const sizeClass of this.#classes.toReversed()) {
      const segment = sizeClass?.segments.find(({ live, isImmovable }) => live > 0 && !isImmovable);
      if (segment !== undefined) return segment;
    }
    return undefined;
  }

  #addSegment(sizeClass: SizeClass): Segment {
    const id = this.#freeIds.pop() ?? this.#segments.length;
    assert(id < MAX_SEGMENTS, 'a segment is added only if an id is free');
    const segment = addSegment(sizeClass, id);
    this.#segments[id] = segment;
    this.#segmentBytes += segment.bytes.length;
    return segment;
  }

  /** Releases a segment that takes no new strings (`closeSegment`). */
  #removeSegment(segment: Segment): void {
    removeSegment(segment);
    this.#segmentBytes -= segment.bytes.length;
    this.#segments[segment.id] = undefined;
    this.#freeIds.push(segment.id);
  }
}

/** The reference to a string in a block, for callers that keep only its address and know its length. */
export function referenceTo(address: number, length: number): number {
  return length * LENGTH_FACTOR + (address >>> 0);
}

/** Whether the string is in a block, and so neither long nor on disk. */
function isBlock(reference: number): boolean {
  return reference >= 0;
}

function isLongInMemory(reference: number): boolean {
  return !isBlock(reference) && !SpilledBytes.isReference(reference);
}

/** The words of four bytes that a block needs for a string of this length. */
function blockWordsFor(length: number): number {
  return HEADER_WORDS + ((length + 3) >>> 2);
}

/** The first byte of the string in a block. @param offset of the block in its segment, in words */
function contentStart(offset: number): number {
  return (offset + HEADER_WORDS) * 4;
}

function copyBytes(
  bytes: Uint8Array,
  start: number,
  length: number,
  { bytes: target, words }: Segment,
  to: number,
): void {
  if (bytes === STAGING.buffer && start === 0 && length <= WORDWISE_BYTES && length + 3 <= bytes.length) {
    const { view } = STAGING;
    for (let i = 0; i < length; i += 4) words[(to + i) >>> 2] = view.getInt32(i, true);
  } else if (length > SHORT_BYTES) target.set(bytes.subarray(start, start + length), to);
  else for (let i = 0; i < length; i++) target[to + i] = bytes[start + i] as number;
}
