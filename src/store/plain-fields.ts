/**
 * Overwrites the fields of a map in place: the fast path of `set` in a collection. It applies if each field is *plain*,
 * and gets a short primitive value. A plain field is a register with one write of this node, without an expiry or
 * increments, whose slot is in the cell's record. All other writes go through register-fields.ts, with the same result.
 *
 * This file reads records (cells.ts, crdt/slot-layout.ts) and blocks (crdt/arena-segments.ts) directly, because the
 * calls of their methods would take three quarters of the time. A test compares both paths.
 *
 * Example: a document has { state: 'queued', at: 5 }, and is set to { state: 'up', at: 5 }. `#locate` finds the blocks
 * of both fields, `#encode` writes both values after the new time, `#compare` finds that `state` differs, and `#write`
 * copies its words over the old ones.
 *
 * Invariant: nothing changes before `#write`, which cannot fail.
 * Cost: about 50 nanoseconds per field, and as much again for one that changes.
 */
import { MAX_PRIMITIVE_BYTES, NOT_WRITTEN, writeShortPrimitive } from '../base/encoded-primitive.js';
import { Writer } from '../base/bytes.js';
import { HEADER_WORDS, OFFSET_MASK } from '../crdt/arena-segments.js';
import { register } from '../crdt/register.js';
import { ACTOR, DOT, HEAD, HOME, HOME_VALUE, HOME_WORD, NEXT, recordAt, RECORDS_BITS } from '../crdt/slot-layout.js';
import { NO_SLOT } from '../crdt/slots.js';
import { CONTESTED, LIVE, META, NO_CELL } from './cells.js';
import { type ChildName, childName } from './child-name.js';
import type { Replica } from './replica.js';
import type { WriteGuard } from './write-guard.js';

const REGISTER = register.tag;
const MAX_FIELDS = 64;
const TWO_32 = 2 ** 32;
/** A time takes up to two words. Each of its bytes but the last has its highest bit set (base/bytes.ts). */
const TIME_BYTES = 8;
const HIGHEST_BITS = 0x80808080 | 0;
/** The room for one write in WORDS. */
const WRITE_WORDS = Math.ceil((TIME_BYTES + MAX_PRIMITIVE_BYTES) / 4);
const UNCHANGED = 0;

// The memory of a call, by the index of the field. All stores share it, because V8 accesses a constant array fastest.

const CELLS = new Int32Array(MAX_FIELDS);
/** The address and the length of each present write. */
const ADDRESSES = new Int32Array(MAX_FIELDS);
const OLD_LENGTHS = new Int32Array(MAX_FIELDS);
/** The length of each new write, or UNCHANGED. */
const LENGTHS = new Int32Array(MAX_FIELDS);
/** The new writes, each a time and a value, in three views of the same memory. */
const WORDS = new Int32Array(MAX_FIELDS * WRITE_WORDS);
const BYTES = new Uint8Array(WORDS.buffer);
const VIEW = new DataView(WORDS.buffer);
/** The encoded time, and the same memory as words. */
const TIME = new Writer();
const TIME_WORDS = new Int32Array(TIME.buffer.buffer, 0, TIME_BYTES / 4);

export class PlainFields {
  /** Depends on all blocks that `#prefetch` reads, so that the compiler does not remove the reads. */
  prefetched = 0;
  readonly #replica: Replica;
  readonly #guard: WriteGuard;
  /** The names of the fields in the last call. */
  readonly #names: ChildName[] = [];

  constructor(replica: Replica, guard: WriteGuard) {
    this.#replica = replica;
    this.#guard = guard;
  }

  /**
   * Sets all fields of a map. Returns false without changing anything if the map has other fields, if a field or value
   * does not allow it, or if the store has no room for the expiry that the caller may set next.
   * @param mapCell the cell of the map
   */
  overwrite(mapCell: number, names: readonly string[], values: readonly unknown[]): boolean {
    const count = names.length;
    const { cells, overlay } = this.#replica;
    if (count > MAX_FIELDS || overlay !== undefined || cells.room < 1 || !this.#guard.admitsAtOnce(count)) return false;
    this.#replica.slots.compact();
    if (!this.#locate(mapCell, names)) return false;
    if (this.#replica.containers.live(mapCell) !== count) return false;
    this.#prefetch(count);
    TIME.restart();
    TIME.uint(this.#replica.clock.next());
    if (TIME.length <= 4 || !this.#encode(values, TIME.length) || !this.#compare(count, TIME.length)) return false;
    this.#write(count);
    return true;
  }

  /** Finds the cells and blocks of the fields. Returns false if one is not plain. */
  #locate(mapCell: number, texts: readonly string[]): boolean {
    const { cells, self } = this.#replica;
    const names = this.#names;
    let cell = mapCell;
    for (let i = 0; i < texts.length; i++) {
      const text = texts[i] as string;
      if (i === names.length || (names[i] as ChildName).text !== text) names[i] = childName(text);
      // Fields that were created together usually have consecutive cell numbers.
      cell = cells.findChild(cell + 1, REGISTER, names[i] as ChildName, mapCell);
      if (cell === NO_CELL) return false;
      const record = cells.records.words[cell >>> RECORDS_BITS] as Int32Array;
      const at = recordAt(cell);
      const isPlain =
        ((record[at + META] as number) & (LIVE | CONTESTED)) === LIVE &&
        record[at + HEAD] === HOME + cell &&
        record[at + HOME_WORD + NEXT] === NO_SLOT &&
        ((record[at + HOME_WORD + ACTOR] as number) & 0xffff) === self;
      const reference = (cells.records.values[cell >>> RECORDS_BITS] as Float64Array)[
        (at >>> 1) + HOME_VALUE
      ] as number;
      // Only the reference to a block has a length above its address (crdt/byte-arena.ts).
      if (!isPlain || reference < TWO_32) return false;
      CELLS[i] = cell;
      ADDRESSES[i] = reference | 0;
      OLD_LENGTHS[i] = reference * (1 / TWO_32);
    }
    return true;
  }

  /** Reads a word of each block. The loop is so short that the processor waits for all of them at once. */
  #prefetch(count: number): void {
    const { arena } = this.#replica.slots;
    let all = 0;
    for (let i = 0; i < count; i++) {
      const address = ADDRESSES[i] as number;
      all ^= arena.segmentOf(address).words[(address & OFFSET_MASK) + HEADER_WORDS] as number;
    }
    this.prefetched = all;
  }

  /** Encodes the values, each after the time. Returns false if one is not a short primitive. */
  #encode(values: readonly unknown[], timeBytes: number): boolean {
    const first = TIME_WORDS[0] as number;
    const second = TIME_WORDS[1] as number;
    for (let i = 0; i < values.length; i++) {
      const start = i * WRITE_WORDS;
      WORDS[start] = first;
      WORDS[start + 1] = second;
      const end = writeShortPrimitive(VIEW, start * 4 + timeBytes, values[i]);
      if (end === NOT_WRITTEN) return false;
      LENGTHS[i] = end - start * 4;
    }
    return true;
  }

  /**
   * Marks the fields that have their value already. Returns false if a present write does not begin with a time of the
   * same length as the new one.
   */
  #compare(count: number, timeBytes: number): boolean {
    const { arena } = this.#replica.slots;
    // The bits of the second word that belong to the time.
    const timeBits = lowBytes(timeBytes);
    for (let i = 0; i < count; i++) {
      const address = ADDRESSES[i] as number;
      const stored = arena.segmentOf(address).words;
      const at = (address & OFFSET_MASK) + HEADER_WORDS;
      const start = i * WRITE_WORDS;
      if (((stored[at] as number) & HIGHEST_BITS) !== HIGHEST_BITS) return false;
      const second = (stored[at + 1] as number) ^ (WORDS[start + 1] as number);
      if ((second & timeBits & HIGHEST_BITS) !== 0) return false;
      const length = LENGTHS[i] as number;
      if (length !== OLD_LENGTHS[i]) continue;
      // Begins at the end, where similar values usually differ. The last word can have unused bytes.
      let bits = lowBytes(length);
      let word = (length - 1) >>> 2;
      for (; word > 1 && (((stored[at + word] as number) ^ (WORDS[start + word] as number)) & bits) === 0; word--)
        bits = -1;
      if (word === 1 && (second & bits & ~timeBits) === 0) LENGTHS[i] = UNCHANGED;
    }
    return true;
  }

  /** Writes each changed field under a new dot. */
  #write(count: number): void {
    const { cells, changes, self, slots, vv } = this.#replica;
    const { arena } = slots;
    for (let i = 0; i < count; i++) {
      const length = LENGTHS[i] as number;
      if (length === UNCHANGED) continue;
      this.#guard.checkMemory();
      const cell = CELLS[i] as number;
      const address = ADDRESSES[i] as number;
      const values = cells.records.values[cell >>> RECORDS_BITS] as Float64Array;
      const at = recordAt(cell);
      const start = i * WRITE_WORDS;
      const size = (length + 3) >>> 2;
      const { words: block, sizeClass } = arena.segmentOf(address);
      // A value stays in a block with one word to spare, so that a field that alternates between two need not move.
      const spare = sizeClass.size - HEADER_WORDS - size;
      if (spare === 0 || spare === 1) {
        const to = (address & OFFSET_MASK) + HEADER_WORDS;
        for (let word = 0; word < size; word++) block[to + word] = WORDS[start + word] as number;
        values[(at >>> 1) + HOME_VALUE] = length * TWO_32 + (address >>> 0);
      } else {
        const old = values[(at >>> 1) + HOME_VALUE] as number;
        values[(at >>> 1) + HOME_VALUE] = arena.replace(old, BYTES, start * 4, length, cell);
      }
      const dot = (vv.dots[self] as number) + 1;
      vv.dots[self] = dot;
      const record = cells.records.words[cell >>> RECORDS_BITS] as Int32Array;
      record[at + HOME_WORD + DOT] = dot | 0;
      record[at + HOME_WORD + ACTOR] = ((dot * (1 / TWO_32)) << 16) | self;
      changes.touch(cell);
    }
  }
}

/** The bits of the last word of `length` bytes that belong to them: 0xffff for 6. */
function lowBytes(length: number): number {
  return (-1 >>> (((4 - (length & 3)) & 3) * 8)) | 0;
}
