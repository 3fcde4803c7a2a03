/**
 * *Chunks*: runs of encoded items outside the heap, such as the entries of a log or the buckets of a window.
 *
 * A chunk is a number. It indexes a table of records, each with the chunk's reference into an arena (byte-arena.ts),
 * and with a few *fields* that its data type defines. The arena knows the chunk as the owner of its block, so compaction
 * only updates the record. Chunks never move to disk.
 *
 * Chunks are reference-counted and copied on write, so a copy of a state costs one step per chunk. Bytes are only added
 * at the end. A chunk that is too long for a block has an immutable buffer, which even other pools share.
 *
 * Cost: 84 bytes per chunk. A chunk that still grows has up to a quarter more room than it needs.
 */
import { assert } from '../../base/assert.js';
import { Reader } from '../../base/bytes.js';
import { HEADER_WORDS, MAX_BLOCK_BYTES } from './arena-segments.js';
import { ByteArena } from './byte-arena.js';
import type { Relocate } from './relocation.js';

/** The fields 0 to 6 belong to the data type. */
const REFERENCE = 7;
/** The bytes in use. In a free record, the next free chunk. */
const LENGTH = 8;
const USERS = 9;
const RECORD_FIELDS = 10;
const RECORD_BYTES = 8 * RECORD_FIELDS;
const SEGMENT_BITS = 7;
const SEGMENT_MASK = (1 << SEGMENT_BITS) - 1;
const NO_CHUNK = 0;
const HEADER_BYTES = 4 * HEADER_WORDS;
/** Up to this length, a loop is faster than `set`, which needs a view. */
const SHORT_BYTES = 48;

export class ChunkPool {
  readonly #arena: ByteArena;
  readonly #records: Float64Array[] = [];
  /** What data types have derived from the bytes of a chunk. An append discards it. */
  readonly summaries: Map<number, unknown> = new Map();
  #end = 1;
  #free = NO_CHUNK;
  #count = 0;

  /** @param isTemporary as for `ByteArena` */
  constructor(isTemporary: boolean) {
    this.#arena = new ByteArena(isTemporary);
  }

  /** The number of chunks in use. */
  get count(): number {
    return this.#count;
  }

  get bytes(): number {
    return this.#arena.bytes + (this.#records.length << SEGMENT_BITS) * RECORD_BYTES;
  }

  /** The part of `bytes` that new chunks can use. */
  get freeBytes(): number {
    return this.#arena.freeBytes + ((this.#records.length << SEGMENT_BITS) - this.#count) * RECORD_BYTES;
  }

  /** As `ByteArena.sharedBytes`. */
  get sharedBytes(): number {
    return this.#arena.sharedBytes;
  }

  field(chunk: number, field: number): number {
    const records = this.#records[chunk >>> SEGMENT_BITS] as Float64Array;
    return records[(chunk & SEGMENT_MASK) * RECORD_FIELDS + field] as number;
  }

  /** Only for a chunk whose bytes the caller has just added or removed. */
  setField(chunk: number, field: number, value: number): void {
    (this.#records[chunk >>> SEGMENT_BITS] as Float64Array)[(chunk & SEGMENT_MASK) * RECORD_FIELDS + field] = value;
  }

  lengthOf(chunk: number): number {
    return this.field(chunk, LENGTH) | 0;
  }

  /** A reader at the first byte, which does not stop at the last. Valid until the chunk changes, or `compact` runs. */
  reader(chunk: number): Reader {
    const reference = this.field(chunk, REFERENCE);
    const r = new Reader(this.#arena.bufferOf(reference));
    r.position = this.#arena.startOf(reference);
    return r;
  }

  /** Returns a new chunk, whose bytes and fields the caller must set. */
  add(length: number): number {
    const chunk = this.#takeRecord();
    this.setField(chunk, REFERENCE, this.#arena.allocate(length, chunk));
    this.setField(chunk, LENGTH, length);
    return chunk;
  }

  /**
   * Adds `count` bytes, which the caller must set. Returns the chunk, or its copy if it was shared.
   * @param isLast whether the chunk will grow no further, and so needs no spare room
   */
  extend(chunk: number, count: number, isLast: boolean): number {
    const used = this.lengthOf(chunk);
    const length = used + count;
    const reference = this.field(chunk, REFERENCE);
    const isExclusive = reference > 0 && this.field(chunk, USERS) === 1;
    let result = chunk;
    if (!isExclusive || isLast || length > this.#arena.lengthOf(reference)) {
      result = this.add(isLast || length > MAX_BLOCK_BYTES ? length : roomFor(length));
      const start = this.#arena.startOf(reference);
      this.write(result, 0, this.#arena.bufferOf(reference), start, start + used);
      this.#copyFields(this, chunk, result);
      this.release(chunk);
    } else if (this.summaries.size > 0) this.summaries.delete(chunk);
    this.setField(result, LENGTH, length);
    return result;
  }

  /** Removes the first bytes in place. Returns false, and changes nothing, if the chunk is shared or immutable. */
  tryDropFront(chunk: number, count: number): boolean {
    const reference = this.field(chunk, REFERENCE);
    if (reference < 0 || this.field(chunk, USERS) > 1) return false;
    const start = this.#arena.startOf(reference);
    this.#arena.bufferOf(reference).copyWithin(start, start + count, start + this.lengthOf(chunk));
    this.setField(chunk, LENGTH, this.lengthOf(chunk) - count);
    if (this.summaries.size > 0) this.summaries.delete(chunk);
    return true;
  }

  /** Sets bytes that `add` or `extend` has just added. */
  write(chunk: number, offset: number, source: Uint8Array, start: number, end: number): void {
    assert(offset + end - start <= this.lengthOf(chunk), 'a write stays within its chunk');
    const reference = this.field(chunk, REFERENCE);
    copyRange(source, start, end, this.#arena.bufferOf(reference), this.#arena.startOf(reference) + offset);
  }

  /** Returns a chunk of this pool with the content of a chunk of any pool. The caller must release it. */
  copy(from: ChunkPool, chunk: number): number {
    if (from === this) {
      this.setField(chunk, USERS, this.field(chunk, USERS) + 1);
      return chunk;
    }
    const copy = this.#takeRecord();
    this.setField(copy, REFERENCE, this.#arena.copy(from.#arena, from.field(chunk, REFERENCE), copy));
    this.setField(copy, LENGTH, from.lengthOf(chunk));
    this.#copyFields(from, chunk, copy);
    const summary = from.summaries.get(chunk);
    if (summary !== undefined) this.summaries.set(copy, summary);
    return copy;
  }

  release(chunk: number): void {
    const users = this.field(chunk, USERS);
    assert(users > 0, 'each user releases a chunk once');
    this.setField(chunk, USERS, users - 1);
    if (users > 1) return;
    this.#arena.release(this.field(chunk, REFERENCE));
    if (this.summaries.size > 0) this.summaries.delete(chunk);
    this.setField(chunk, LENGTH, this.#free);
    this.#free = chunk;
    this.#count--;
  }

  /** Does one short step of compaction, if released chunks have left many gaps. */
  compact(): void {
    if (this.#arena.needsCompaction) this.#arena.compact(this.#relocate);
  }

  /** Releases all chunks at once. */
  clear(): void {
    if (this.#end === 1) return;
    this.#arena.clear();
    if (this.summaries.size > 0) this.summaries.clear();
    this.#end = 1;
    this.#free = NO_CHUNK;
    this.#count = 0;
  }

  readonly #relocate: Relocate = (chunk, _address, move) => {
    this.setField(chunk, REFERENCE, move(this.field(chunk, REFERENCE)));
    return true;
  };

  #takeRecord(): number {
    let chunk = this.#free;
    if (chunk === NO_CHUNK) chunk = this.#end++;
    else this.#free = this.lengthOf(chunk);
    if (chunk >>> SEGMENT_BITS === this.#records.length)
      this.#records.push(new Float64Array(RECORD_FIELDS << SEGMENT_BITS));
    this.setField(chunk, USERS, 1);
    this.#count++;
    return chunk;
  }

  #copyFields(from: ChunkPool, chunk: number, to: number): void {
    for (let field = 0; field < REFERENCE; field++) this.setField(to, field, from.field(chunk, field));
  }
}

/** Growing chunks take blocks of few sizes, four for each power of two, so that they reuse each other's. */
function roomFor(length: number): number {
  const last = length + HEADER_BYTES - 1;
  const step = 1 << Math.max(4, 29 - Math.clz32(last));
  return (last | (step - 1)) + 1 - HEADER_BYTES;
}

export function copyRange(source: Uint8Array, start: number, end: number, target: Uint8Array, to: number): void {
  if (end - start > SHORT_BYTES) target.set(source.subarray(start, end), to);
  else for (let i = start, at = to; i < end; i++) target[at++] = source[i] as number;
}
