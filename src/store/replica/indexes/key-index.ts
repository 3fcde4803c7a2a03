/**
 * Hash index from keys to cells (the numbered records that store the keys). It uses open addressing with linear
 * probing. Rehashing is slow, because it must read each key from its cell, which is a cache miss. So the index consists
 * of up to 1,024 small tables, and only one table grows at a time.
 *
 *   hash    [ place: 10 bits | position: 22 bits ]
 *   entry   [ fingerprint: 6 bits | cell number: 26 bits ]     0 if free; no cell has the number 0
 *
 * A lookup has three steps:
 *
 * 1. The *place* is an index into a directory, which refers to a table.
 * 2. The position bits are scaled to the size of that table, which need not be a power of two. Example: half of their
 *    range gives entry 6 in a table of 12. The *probe sequence* is then 6, 7, 8 and so on, up to a free entry.
 * 3. A key is compared only if the entry has the *fingerprint* of the hash, so a probe rarely reads a wrong key.
 *
 * Adjacent places can share a table; their number is the table's *span*. At first there are only four tables, so that
 * the table objects of a small store stay in the CPU cache. A table grows by half when it is 80 % full. If it would
 * exceed SPLIT_SIZE, it is split instead. Example: the table for the places 0 to 255 grows from 512 to 768 entries, and
 * is then split into one table for the places 0 to 127 and one for 128 to 255.
 *
 * The indexes of a node's copies of partitions grow at the same pace, and their outgrown tables would take more memory
 * than those in use. So they *split in place*: a full table keeps its size, and hands half of its places to a new one.
 * Their directories begin with one place for each table, and double when needed. A place then has fewer than 10 bits.
 *
 * The hash covers a cell's name but not its data type. Cells with the same name are therefore in the same probe
 * sequence, so a lookup also detects a name that is used by two types.
 *
 * Cost: about 6 bytes per key (4 bytes per entry, at a load factor of 0.53 to 0.8); 7 while tables split in place.
 * Sources: extendible hashing (Fagin et al. 1979); multiply-shift range reduction (Lemire 2019).
 */
import { mix } from '../../../base/hash.js';

const PLACE_BITS = 10;
const PLACES = 1 << PLACE_BITS;
/** Bits of the hash that select the position within a table. */
const POSITION_BITS = 32 - PLACE_BITS;
const POSITION_MASK = (1 << POSITION_BITS) - 1;
const FINGERPRINT_BITS = 6;
const CELL_BITS = 32 - FINGERPRINT_BITS;
const CELL_MASK = (1 << CELL_BITS) - 1;
/**
 * The initial tables: their number, and the entries per table. They hold about 1,600 keys before the first one must
 * grow.
 */
const FIRST_TABLES = 4;
const FIRST_SIZE = 512;
/** A table is split instead of growing beyond this many entries, unless it has only one place. */
const SPLIT_SIZE = 1024;
const GROWTH = 1.5;
const MAX_LOAD = 0.8;
/** A split in place halves the load, so this limit gives about the same average number of probes. */
const MAX_LOAD_IN_PLACE = 0.85;
/** Headroom for a table that is sized by an estimate, because keys are not spread evenly over the tables. */
const HEADROOM = 1.1;
export const FREE_ENTRY = 0;
/** The number of possible hash values. */
export const HASHES: number = 2 ** 32;

/** Completes a hash after the last word. */
export { mix as finishHash };

/**
 * Begins a hash. Continue with `hashWord` for every four bytes, and end with `finishHash`.
 * @param length the length of the key in bytes
 * @param seed for the name of a cell, the number of its parent cell
 */
export function beginHash(length: number, seed: number): number {
  return Math.imul(seed, 0x9e3779b1) ^ Math.imul(length + 1, 0x85ebca6b);
}

/** Adds four bytes, first byte lowest. The last word of a key is padded with zeros. */
export function hashWord(hash: number, word: number): number {
  const h = Math.imul(hash ^ word, 0x5bd1e995);
  return h ^ (h >>> 15);
}

/** Hash of a byte range; equals the hash of the corresponding words. */
export function hashBytes(bytes: Uint8Array, start: number, length: number, seed: number): number {
  const end = start + length;
  let h = beginHash(length, seed);
  let i = start;
  for (; i + 4 <= end; i += 4)
    h = hashWord(h, bytes[i]! | (bytes[i + 1]! << 8) | (bytes[i + 2]! << 16) | (bytes[i + 3]! << 24));
  if (i === end) return mix(h);
  let last = 0;
  for (let shift = 0; i < end; i++, shift += 8) last |= (bytes[i] as number) << shift;
  return mix(hashWord(h, last));
}

/** The keys of the existing cells, which are needed to move entries. */
interface Keys {
  /** Loads the keys of `cells[from]` to `cells[to - 1]` into the CPU cache, so that their cache misses overlap. */
  prefetch(cells: Int32Array, from: number, to: number): void;
  /** Returns the hash of a cell's key. */
  hashOf(cell: number): number;
}

/** All cells whose hashes lie in a range, in the order of these hashes. A hash is unsigned here. */
export interface HashRange {
  readonly cells: readonly { readonly cell: number; readonly hash: number }[];
  /** The first hash after the range; HASHES at the end. */
  readonly end: number;
  /** The number of keys that were read to find the cells. */
  readonly visited: number;
}

/** When a table grows, the keys of this many entries are prefetched together. */
const KEYS_PER_PREFETCH = 32;
/** Holds the entries of a table while it is split in place. Every table with several places fits. */
const splitEntries = new Int32Array(2 * SPLIT_SIZE);

export class KeyIndex {
  /** The directory: the table of each place. */
  #directory: Int32Array[] = [];
  /** The number of bits of a hash below those of its place. */
  #shift = POSITION_BITS;
  /** By place, the number of adjacent places that share its table: a power of two. */
  #spans: Uint16Array;
  /** The number of occupied entries in each table, indexed by the table's first place. */
  #entryCounts: Int32Array;
  /** The total capacity, in entries, that the keys announced by `reserve` will need; 0 without a reservation. */
  #reservedCapacity = 0;
  /** Memory of the tables. */
  bytes = 0;
  readonly #keys: Keys;
  readonly #splitsInPlace: boolean;

  constructor(keys: Keys, splitsInPlace = false) {
    this.#splitsInPlace = splitsInPlace;
    this.#keys = keys;
    const places = splitsInPlace ? FIRST_TABLES : PLACES;
    const span = places / FIRST_TABLES;
    this.#shift = Math.clz32(places - 1);
    this.#spans = new Uint16Array(places).fill(span);
    this.#entryCounts = new Int32Array(places);
    // Use plain loops, because `Array.from` is slow and every index of a collection constructs a `KeyIndex`.
    for (let i = 0; i < FIRST_TABLES; i++) {
      // Tables that keep their sizes need different ones, or all would be half empty at the same time.
      const table = new Int32Array(splitsInPlace ? Math.round(SPLIT_SIZE * 2 ** (i / FIRST_TABLES)) : FIRST_SIZE);
      this.bytes += table.byteLength;
      for (let place = 0; place < span; place++) this.#directory.push(table);
    }
  }

  /**
   * The table for a hash. Callers do the lookup themselves: they probe from `startOf` to the next FREE_ENTRY, and
   * compare the key of each entry that `matches` the fingerprint.
   */
  table(hash: number): Int32Array {
    return this.#directory[hash >>> this.#shift] as Int32Array;
  }

  /** Loads the start of a probe into the CPU cache. The result is meaningless. */
  touch(hash: number): number {
    const entries = this.table(hash);
    return entries[KeyIndex.startOf(hash, entries.length)] as number;
  }

  /** The first cell with the fingerprint of a hash, or 0. */
  guess(hash: number): number {
    const entries = this.table(hash);
    const fingerprint = KeyIndex.fingerprint(hash);
    for (let at = KeyIndex.startOf(hash, entries.length); ; at = KeyIndex.after(at, entries.length)) {
      const entry = entries[at] as number;
      if (entry === FREE_ENTRY || KeyIndex.matches(entry, fingerprint)) return KeyIndex.cellOf(entry);
    }
  }

  /** Where the probe sequence of a hash begins: the hash, scaled to the size of the table. */
  static startOf(hash: number, capacity: number): number {
    return ((hash & POSITION_MASK) * (1 / (1 << POSITION_BITS)) * capacity) | 0;
  }

  /** The next position of a probe sequence, which wraps around. */
  static after(at: number, capacity: number): number {
    return at + 1 === capacity ? 0 : at + 1;
  }

  /** Six bits derived from the hash, shifted to the top of the word, where an entry stores them. */
  static fingerprint(hash: number): number {
    return (Math.imul(hash, 0x2c1b3c6d) >>> CELL_BITS) << CELL_BITS;
  }

  static cellOf(entry: number): number {
    return entry & CELL_MASK;
  }

  static matches(entry: number, fingerprint: number): boolean {
    return ((entry ^ fingerprint) & ~CELL_MASK) === 0;
  }

  /**
   * One page of a scan in hash order: about `count` cells, beginning at the hash `from`. A page never extends beyond
   * one table. Pass its `end` as the next `from`.
   */
  range(from: number, count: number): HashRange {
    const entries = this.table(from);
    const first = this.#firstPlace(from);
    const hashesPerPlace = 1 << this.#shift;
    const hashesOfTable = (this.#spans[first] as number) * hashesPerPlace;
    // Estimate from the table's density how many hash values contain `count` cells.
    const width = Math.ceil((hashesOfTable * count) / Math.max(1, this.#entryCounts[first] as number));
    const end = Math.min(from + width, first * hashesPerPlace + hashesOfTable);
    // Within one place, higher hashes start at higher positions, so scanning a slice of the table is enough. But each
    // place uses the whole table, so a range over several places needs a full scan.
    const isInOnePlace = from >>> POSITION_BITS === (end - 1) >>> POSITION_BITS;
    const start = isInOnePlace ? KeyIndex.startOf(from, entries.length) : 0;
    const positions = isInOnePlace ? KeyIndex.startOf(end - 1, entries.length) - start + 1 : entries.length;
    const cells: { cell: number; hash: number }[] = [];
    let visited = 0;
    for (let i = 0, at = start; i < entries.length; i++, at = KeyIndex.after(at, entries.length)) {
      const entry = entries[at] as number;
      // Collisions can push entries past the end of the slice, so continue up to the next free entry.
      if (entry === FREE_ENTRY && i >= positions) break;
      if (entry === FREE_ENTRY) continue;
      const cell = KeyIndex.cellOf(entry);
      const hash = this.#keys.hashOf(cell) >>> 0;
      visited++;
      if (hash >= from && hash < end) cells.push({ cell, hash });
    }
    return { cells: cells.sort((a, b) => a.hash - b.hash), end, visited };
  }

  insert(hash: number, cell: number): void {
    const first = this.#firstPlace(hash);
    const table = this.table(hash);
    const used = (this.#entryCounts[first] as number) + 1;
    if (used > table.length * MAX_LOAD && !this.#mayPostponeSplit(table, used)) {
      if (this.#needsMorePlaces(first)) this.#doubleDirectory();
      else this.#grow(first);
      // Start again, because the hash now belongs to a new table.
      return this.insert(hash, cell);
    }
    insertInto(table, hash, cell);
    this.#entryCounts[first] = used;
  }

  /**
   * Announces the expected total number of keys. When a table next becomes full, it grows straight to its final size,
   * so each key is rehashed only once more. This call itself resizes nothing, because rehashing half a million keys at
   * once would block for a tenth of a second.
   */
  reserve(keys: number): void {
    this.#reservedCapacity = (keys / MAX_LOAD) * HEADROOM;
  }

  /** Removes a cell, which must be in the index. Uses backward-shift deletion, so no tombstone remains. */
  remove(hash: number, cell: number): void {
    const entries = this.table(hash);
    const { length } = entries;
    let hole = KeyIndex.startOf(hash, length);
    while (KeyIndex.cellOf(entries[hole] as number) !== cell) hole = KeyIndex.after(hole, length);
    // A search stops at a free entry, so a later entry must move into the hole if its probe sequence passes the hole.
    for (let at = KeyIndex.after(hole, length); entries[at] !== FREE_ENTRY; at = KeyIndex.after(at, length)) {
      const entry = entries[at] as number;
      const start = KeyIndex.startOf(this.#keys.hashOf(KeyIndex.cellOf(entry)), length);
      const passesHole = stepsBetween(start, at, length) >= stepsBetween(hole, at, length);
      if (!passesHole) continue;
      entries[hole] = entry;
      hole = at;
    }
    entries[hole] = FREE_ENTRY;
    const first = this.#firstPlace(hash);
    this.#entryCounts[first] = (this.#entryCounts[first] as number) - 1;
  }

  /** The first of the places that share the table for a hash. */
  #firstPlace(hash: number): number {
    const place = hash >>> this.#shift;
    // Round down to a multiple of the span, which is a power of two.
    return place & -(this.#spans[place] as number);
  }

  #mayPostponeSplit({ length }: Int32Array, used: number): boolean {
    return this.#splitsInPlace && length <= splitEntries.length && used <= length * MAX_LOAD_IN_PLACE;
  }

  /** Whether the directory is too small to split the table that begins at a place. */
  #needsMorePlaces(first: number): boolean {
    const places = this.#directory.length;
    return places < PLACES && (this.#spans[first] === 1 || this.#reservedCapacity > places * SPLIT_SIZE);
  }

  #doubleDirectory(): void {
    const directory: Int32Array[] = [];
    const spans = new Uint16Array(2 * this.#spans.length);
    const entryCounts = new Int32Array(spans.length);
    for (let place = 0; place < spans.length; place++) {
      directory.push(this.#directory[place >>> 1] as Int32Array);
      spans[place] = 2 * (this.#spans[place >>> 1] as number);
      entryCounts[place] = this.#entryCounts[place >>> 1] as number;
    }
    this.#directory = directory;
    this.#spans = spans;
    this.#entryCounts = entryCounts;
    this.#shift--;
  }

  /** Replaces the table that begins at a place by a larger one, or by several. */
  #grow(first: number): void {
    const old = this.#directory[first] as Int32Array;
    const oldSpan = this.#spans[first] as number;
    // Capacities are computed per place, so that they apply to any span. A reservation sets the minimum.
    const reservedPerPlace = this.#reservedCapacity / this.#directory.length;
    const oldPerPlace = old.length / oldSpan;
    if (this.#splitsInPlace && oldSpan > 1 && reservedPerPlace <= oldPerPlace) return this.#splitInPlace(first);
    // Halve the places per new table until a table fits into SPLIT_SIZE. If the span stays the same, nothing is split.
    let span = oldSpan;
    while (span > 1 && span * Math.max(reservedPerPlace, oldPerPlace * GROWTH) > SPLIT_SIZE) span /= 2;
    this.bytes -= old.byteLength;
    for (let place = first; place < first + oldSpan; place += span) {
      // After a split, vary the growth factor from 1.1 at the first place to 1.65 at the last, so that the new tables
      // do not all become full at the same time.
      const growth = span === oldSpan ? GROWTH : HEADROOM * GROWTH ** (place / this.#directory.length);
      const size = Math.ceil(span * Math.max(reservedPerPlace, oldPerPlace * growth));
      const table = new Int32Array(size);
      for (let i = place; i < place + span; i++) this.#directory[i] = table;
      this.#spans.fill(span, place, place + span);
      this.#entryCounts[place] = 0;
      this.bytes += table.byteLength;
    }
    this.#rehash(old);
  }

  #splitInPlace(first: number): void {
    const table = this.#directory[first] as Int32Array;
    const span = (this.#spans[first] as number) / 2;
    const second = first + span;
    const added = new Int32Array(table.length);
    for (let place = second; place < second + span; place++) this.#directory[place] = added;
    this.#spans.fill(span, first, second + span);
    this.#entryCounts[first] = this.#entryCounts[second] = 0;
    this.bytes += table.byteLength;
    // Either half has room for all entries, so no further split can overwrite `entries` meanwhile.
    const entries = splitEntries.subarray(0, table.length);
    entries.set(table);
    table.fill(FREE_ENTRY);
    this.#rehash(entries);
  }

  /** Rehashes the entries of a replaced table. If one of the new tables becomes full, `insert` grows it again. */
  #rehash(old: Int32Array): void {
    // Compact the cell numbers to the start of the old table, which is no longer needed. The loop is branchless: it
    // always writes, but advances `count` only for a used entry.
    let count = 0;
    for (let at = 0; at < old.length; at++) {
      const entry = old[at] as number;
      old[count] = KeyIndex.cellOf(entry);
      count += Number(entry !== FREE_ENTRY);
    }
    for (let from = 0; from < count; from += KEYS_PER_PREFETCH) {
      const to = Math.min(from + KEYS_PER_PREFETCH, count);
      this.#keys.prefetch(old, from, to);
      for (let i = from; i < to; i++) this.insert(this.#keys.hashOf(old[i] as number), old[i] as number);
    }
  }
}

/** The distance from one position to another in a probe sequence. */
function stepsBetween(from: number, to: number, capacity: number): number {
  return to >= from ? to - from : to + capacity - from;
}

function insertInto(entries: Int32Array, hash: number, cell: number): void {
  const { length } = entries;
  let at = KeyIndex.startOf(hash, length);
  while (entries[at] !== FREE_ENTRY) at = KeyIndex.after(at, length);
  entries[at] = KeyIndex.fingerprint(hash) | cell;
}
