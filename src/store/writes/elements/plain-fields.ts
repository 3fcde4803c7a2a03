/**
 * Overwrites the fields of a map in place: the fast path of `set` in a collection. It applies if each value has at most
 * 1,000 bytes, and all fields are *plain*. A plain field is a register with a single write, which this node has made,
 * without an expiry or increments. All other writes go through register-fields.ts, with the same result; a test
 * compares both. Without this path, replacing a document takes about 40 % longer, and 15 % through the SDK.
 *
 * This file accesses memory directly, because that takes half as many instructions as the methods of cells and slots.
 * Each cell has a fixed-size *record* in a *segment*, a typed array with many records. A plain field has one slot,
 * which lies in that record (the *home slot*, crdt/memory/slot-layout.ts). A *word* has 4 bytes. If the record begins at `at`:
 *
 *   words[at + META]                            the cell's flags
 *   words[at + HEAD]                            the number of its first slot; HOME + cell is the home slot
 *   words[at + HOME_WORD + ACTOR or NEXT]       the home slot's actor, and the number of the next slot
 *   values[(at >>> 1) + HOME_VALUE]             the home slot's value; `values` views the segment as Float64
 *
 * The slot's value is a reference to a block in the arena of encoded values (crdt/memory/byte-arena.ts):
 *
 *   reference   length of the write in bytes · 2^32 + address of the block
 *   address     selects a segment of the arena; `address & OFFSET_MASK` is the block's first word in it
 *   block       header | timestamp (a varint of 5 to 8 bytes) | encoded value
 *
 * After the header, the timestamp fills word 0 and ends in word 1, where the value may begin.
 *
 * Example: a document has { state: 'queued', at: 5 }, and is set to { state: 'up', at: 5 }. `#locate` finds the blocks
 * of both fields, `#encode` writes both values after the new timestamp, `#markUnchanged` finds that `at` is the same,
 * and `#overwriteChanged` copies the words of `state` over the old ones.
 *
 * The fast path keeps no copies for a rollback or a snapshot. So it requires `admitsAtOnce`, which confirms that no
 * transaction or snapshot is open, that the store accepts writes, and that the memory limit allows all fields.
 *
 * Invariant: nothing changes before `#overwriteChanged`, which cannot fail.
 * Cost: about 0.2 microseconds per field, without cache misses.
 */
import { NOT_WRITTEN, writeShortPrimitive } from '../../../base/encoded-primitive.js';
import { Writer } from '../../../base/bytes.js';
import { EncodedValue } from '../../../base/encoded-value.js';
import { HEADER_WORDS, OFFSET_MASK } from '../../../crdt/memory/arena-segments.js';
import { register } from '../../../crdt/register/register.js';
import {
  ACTOR,
  HEAD,
  HOME,
  HOME_VALUE,
  HOME_WORD,
  NEXT,
  recordAt,
  RECORDS_BITS,
} from '../../../crdt/memory/slot-layout.js';
import { NO_SLOT } from '../../../crdt/memory/slots.js';
import { CONTESTED, LIVE, META, NO_CELL } from '../../replica/cells/cells.js';
import { type ChildName, childName } from '../../replica/cells/child-name.js';
import type { Replica } from '../../replica/replica.js';
import type { WriteGuard } from '../write-guard.js';
import type { WrittenFields } from './written-fields.js';
import type { Access } from './cell-writes.js';

const REGISTER = register.tag;
const MAX_FIELDS = 64;
const TWO_32 = 2 ** 32;
/** A timestamp takes up to two words. */
const TIME_BYTES = 8;
/** The highest bit of each byte in a word. In a varint, it is set in all bytes but the last (base/bytes.ts). */
const CONTINUATION_BITS = 0x80808080 | 0;
/** The longest encoded value. */
const MAX_BYTES = 1000;
/** The number of words that each field has in WORDS. */
const WRITE_WORDS = (TIME_BYTES + MAX_BYTES) / 4;
/** In NEW_LENGTHS: the field already has the value, and is not written. */
const UNCHANGED = 0;
const ALL_BITS = -1;
/** The bits of the ACTOR word that hold the actor. */
const ACTOR_MASK = 0xffff;

// Scratch arrays that pass data between the phases of one call, indexed by field. All stores share them, because V8
// accesses a module-level constant fastest.

/** The cell of each field. */
const CELLS = new Int32Array(MAX_FIELDS);
/** The address and the length in bytes of each field's stored write. Set by `#locate`. */
const ADDRESSES = new Int32Array(MAX_FIELDS);
const OLD_LENGTHS = new Int32Array(MAX_FIELDS);
/** The length of each new write, or UNCHANGED. */
const NEW_LENGTHS = new Int32Array(MAX_FIELDS);
/** The new writes, each a timestamp and a value, in three views of the same memory. */
const WORDS = new Int32Array(MAX_FIELDS * WRITE_WORDS);
const BYTES = new Uint8Array(WORDS.buffer);
const VIEW = new DataView(WORDS.buffer);
/** The encoded timestamp, and the same memory as words. */
const TIME = new Writer();
const TIME_WORDS = new Int32Array(TIME.buffer.buffer, 0, TIME_BYTES / 4);

/** Scratch buffer for the strings that `writeShortPrimitive` cannot encode. */
const TEXT = new Writer();

export class PlainFields {
  /** Never used. `#prefetch` stores its result here, so that V8 cannot remove its reads. */
  prefetched = 0;
  readonly #access: Access;
  readonly #replica: Replica;
  readonly #guard: WriteGuard;
  /** The names of the fields in the last call. */
  readonly #names: ChildName[] = [];

  constructor(access: Access) {
    this.#access = access;
    this.#replica = access.replica;
    this.#guard = access.guard;
  }

  /** @deprecated Declines every write. Use `Access.registerFields`. */
  create(_key: string, _names: readonly string[], _values: readonly unknown[]): boolean {
    return false;
  }

  /**
   * Sets all fields of a map. Returns false, and changes nothing, if the fast path does not apply: for example if the
   * map has other fields, a field is not plain, a value is too long, or no cell is left for the expiry that the caller
   * may set next.
   * @param mapCell the cell of the map
   */
  overwrite(mapCell: number, fields: WrittenFields): boolean {
    const { names } = fields;
    const count = names.length;
    const { cells, overlay } = this.#replica;
    // An `overlay` holds received writes that are not merged yet, so the records could be out of date.
    if (count > MAX_FIELDS || overlay !== undefined || cells.room < 1 || !this.#guard.admitsAtOnce(count)) return false;
    if (this.#replica.rows.isFolded(mapCell)) return false;
    // Compaction moves blocks, so it must run before `#locate` notes their addresses.
    this.#replica.slots.compact();
    if (!this.#locate(mapCell, names)) return false;
    // Usually the map's fields are exactly the `count` cells after it, which its own record shows. Only otherwise look
    // up its number of live fields, because that costs a cache miss.
    const hasOtherFields =
      !cells.hasOnlyNextChildren(mapCell, count) && this.#replica.containers.live(mapCell) !== count;
    if (hasOtherFields) return false;
    this.#prefetch(count);
    TIME.restart();
    TIME.uint(this.#replica.clock.next());
    // `#markUnchanged` assumes that the timestamp ends in word 1. Timestamps count from the start of 2020, so only a
    // clock that is years behind produces one that fits into word 0.
    if (TIME.length <= 4) return false;
    if (!this.#encode(fields.values, TIME.length)) return false;
    if (!this.#markUnchanged(count, TIME.length)) return false;
    this.#overwriteChanged(count);
    return true;
  }

  /** Returns the encoded name of field `i`. Reuses it from the last call if field `i` had the same name. */
  #nameAt(i: number, text: string): ChildName {
    const names = this.#names;
    if (i === names.length || (names[i] as ChildName).text !== text) names[i] = childName(text);
    return names[i] as ChildName;
  }

  /** Fills CELLS, ADDRESSES and OLD_LENGTHS. Returns false if a field is missing or not plain. */
  #locate(mapCell: number, texts: readonly string[]): boolean {
    const { cells, self } = this.#replica;
    let cell = mapCell;
    for (let i = 0; i < texts.length; i++) {
      // Try `cell + 1` first, because fields that were created together usually have consecutive cell numbers.
      cell = cells.findChild(cell + 1, REGISTER, this.#nameAt(i, texts[i] as string), mapCell);
      if (cell === NO_CELL) return false;
      const record = cells.records.addressOf(cell);
      const words = cells.records.words[record >>> RECORDS_BITS] as Int32Array;
      const at = recordAt(record);
      // The field exists (LIVE), and no cell of another type has the same name (CONTESTED). Its only slot is the home
      // slot, and this node wrote it.
      const isPlain =
        ((words[at + META] as number) & (LIVE | CONTESTED)) === LIVE &&
        words[at + HEAD] === HOME + cell &&
        words[at + HOME_WORD + NEXT] === NO_SLOT &&
        ((words[at + HOME_WORD + ACTOR] as number) & ACTOR_MASK) === self;
      const values = cells.records.values[record >>> RECORDS_BITS] as Float64Array;
      const reference = values[(at >>> 1) + HOME_VALUE] as number;
      // A number below 2^32 has no length, so it is no reference to a block.
      if (!isPlain || reference < TWO_32) return false;
      CELLS[i] = cell;
      // Split the reference into address and length. An Int32Array truncates a number to its low 32 integer bits.
      ADDRESSES[i] = reference;
      OLD_LENGTHS[i] = reference * (1 / TWO_32);
    }
    return true;
  }

  /** Loads the blocks into the CPU cache by reading a word of each. In such a tight loop, the cache misses overlap. */
  #prefetch(count: number): void {
    const { arena } = this.#replica.slots;
    let all = 0;
    for (let i = 0; i < count; i++) {
      const address = ADDRESSES[i] as number;
      all ^= arena.segmentOf(address).words[(address & OFFSET_MASK) + HEADER_WORDS] as number;
    }
    this.prefetched = all;
  }

  /** Fills WORDS and NEW_LENGTHS with the new writes: TIME, then the value. False if a value is too long or invalid. */
  #encode(values: readonly unknown[], timeBytes: number): boolean {
    const first = TIME_WORDS[0] as number;
    const second = TIME_WORDS[1] as number;
    for (let i = 0; i < values.length; i++) {
      const start = i * WRITE_WORDS;
      WORDS[start] = first;
      WORDS[start + 1] = second;
      const at = start * 4 + timeBytes;
      let end = writeShortPrimitive(VIEW, at, values[i]);
      if (end === NOT_WRITTEN) end = writeOtherValue(at, values[i]);
      if (end === NOT_WRITTEN) return false;
      NEW_LENGTHS[i] = end - start * 4;
    }
    return true;
  }

  /**
   * Sets the new length to UNCHANGED for each field that has its value already. Returns false if the values cannot be
   * compared, because a stored write does not begin with a timestamp of the same length as the new one. This also
   * rejects a write with an expiry or increments, which begins with a one-byte code instead.
   */
  #markUnchanged(count: number, timeBytes: number): boolean {
    const { arena } = this.#replica.slots;
    // The bits of word 1 that belong to the timestamp.
    const timeBits = lastWordMask(timeBytes);
    for (let i = 0; i < count; i++) {
      const address = ADDRESSES[i] as number;
      const stored = arena.segmentOf(address).words;
      const at = (address & OFFSET_MASK) + HEADER_WORDS;
      const start = i * WRITE_WORDS;
      // Two varints have the same length if their continuation bits are equal.
      const diffInWord0 = (stored[at] as number) ^ (WORDS[start] as number);
      const diffInWord1 = (stored[at + 1] as number) ^ (WORDS[start + 1] as number);
      if (((diffInWord0 | (diffInWord1 & timeBits)) & CONTINUATION_BITS) !== 0) return false;
      const length = NEW_LENGTHS[i] as number;
      if (length === OLD_LENGTHS[i] && hasSameValue(stored, at, start, length, timeBits)) NEW_LENGTHS[i] = UNCHANGED;
    }
    return true;
  }

  /** Writes each changed field under a new dot. */
  #overwriteChanged(count: number): void {
    const { cells, slots } = this.#replica;
    const { arena } = slots;
    for (let i = 0; i < count; i++) {
      const length = NEW_LENGTHS[i] as number;
      if (length === UNCHANGED) continue;
      const cell = CELLS[i] as number;
      const address = ADDRESSES[i] as number;
      const record = cells.records.addressOf(cell);
      const values = cells.records.values[record >>> RECORDS_BITS] as Float64Array;
      const referenceAt = (recordAt(record) >>> 1) + HOME_VALUE;
      const start = i * WRITE_WORDS;
      const wordCount = (length + 3) >>> 2;
      // All blocks in a segment of the arena have `sizeClass.size` words.
      const { words: arenaWords, sizeClass } = arena.segmentOf(address);
      // Reuse the block if the write fills it or leaves one word free, so that a field that alternates between two
      // sizes does not move.
      const spareWords = sizeClass.size - HEADER_WORDS - wordCount;
      if (spareWords === 0 || spareWords === 1) {
        const to = (address & OFFSET_MASK) + HEADER_WORDS;
        for (let word = 0; word < wordCount; word++) arenaWords[to + word] = WORDS[start + word] as number;
        values[referenceAt] = length * TWO_32 + (address >>> 0);
      } else {
        const oldReference = values[referenceAt] as number;
        values[referenceAt] = arena.replace(oldReference, BYTES, start * 4, length, cell);
      }
      // This only counts the write, because `admitsAtOnce` has confirmed the allowance for all fields.
      this.#guard.checkMemory();
      slots.setDot(HOME + cell, this.#access.recordOverwrite(cell));
    }
  }
}

/** Writes a text or an encoded value to BYTES. Returns the position after it; NOT_WRITTEN if it is too long. */
function writeOtherValue(at: number, value: unknown): number {
  if (EncodedValue.is(value)) return copyValue(value.encoded, value.encoded.length, at);
  if (typeof value !== 'string' || value.length > MAX_BYTES) return NOT_WRITTEN;
  TEXT.restart();
  TEXT.any(value);
  return copyValue(TEXT.buffer, TEXT.length, at);
}

function copyValue(bytes: Uint8Array, length: number, at: number): number {
  if (length > MAX_BYTES) return NOT_WRITTEN;
  if (length === bytes.length) BYTES.set(bytes, at);
  else for (let i = 0; i < length; i++) BYTES[at + i] = bytes[i] as number;
  return at + length;
}

/**
 * Whether a stored write and a new one in WORDS, both of `length` bytes, have the same value. Begins at the end, where
 * similar values usually differ.
 * @param at the index of the stored write in `stored`
 * @param start the index of the new write in WORDS
 * @param timeBits the bits of word 1 that belong to the timestamp, which is not compared
 */
function hasSameValue(stored: Int32Array, at: number, start: number, length: number, timeBits: number): boolean {
  // The last word can have unused bytes.
  let mask = lastWordMask(length);
  for (let word = (length - 1) >>> 2; word >= 1; word--) {
    if (word === 1) mask &= ~timeBits;
    if ((((stored[at + word] as number) ^ (WORDS[start + word] as number)) & mask) !== 0) return false;
    mask = ALL_BITS;
  }
  return true;
}

/** A mask for the used bytes in the last word of `length` bytes: 0xffff for 6, and all bits for 8. */
function lastWordMask(length: number): number {
  const unusedBytes = (4 - (length & 3)) & 3;
  return (ALL_BITS >>> (unusedBytes * 8)) | 0;
}
