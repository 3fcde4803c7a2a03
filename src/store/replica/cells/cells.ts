/**
 * The cell table of a replica: it finds cells by name and type, and has the state of each. A cell is the unit of
 * storage and replication: a key, or one element or field of a key. Its type is stored as a one-byte *tag*.
 *
 * A cell is identified by a number. Its record is one cache line outside the heap, 16 Int32 *words*:
 *
 *   0        META: the length of KEY in bytes (high 16 bits), the tag (8 bits), the flags (low 8 bits); 0 if free
 *   1        FEED_ENTRY: the cell's place in the list of cells by their last change (changes.ts)
 *   2        HEAD: the first slot of the state, which is a chain of slots (crdt/memory/slots.ts)
 *   3 to 7   the *inline slot*: room for one of these slots, so that most writes touch only the record. A container
 *            has no state, and keeps a directory of its first children there (indexes/adjacent-children.ts)
 *   8 to 15  KEY, padded with zeros, so that names of equal length compare word by word. A name over 32 bytes
 *            keeps 28 bytes here, then the address of the rest, the *tail*, in a separate arena (crdt/memory/byte-arena.ts).
 *            Names from 8 KiB on are in long-names.ts
 *
 * KEY holds the *encoded name* of the cell, in UTF-8. For a child cell, such as a set element, it starts with the
 * number of the parent cell. Example: the set `tags` is cell 7, so its element `red` has the encoded name (7, `red`).
 * Despite their names, `keyLength`, `keyWord` and `keyBytes` read this field of any cell, children included.
 *
 * A child whose number closely follows its parent's number is *adjacent*, and is found through the parent's directory.
 * Keys and other children each have a hash index (in indexes/). The hash covers the name but not the type,
 * so a look-up also encounters cells of other types under the same name.
 *
 * Records lie in arrays of equal size, the *segments*, at the address that the page table gives (paging/page-table.ts).
 * Idle elements and fields are packed, and are unpacked when their address is needed.
 *
 * A look-up takes two calls: `encode` writes the name into a buffer, and `find` compares it with the names of cells.
 * The buffer is an implicit argument of `find`, `create` and `cellsNamed`, and `rival` is a second result of `find`.
 * The reason is speed: each read and write needs a look-up, so a look-up must not allocate memory. Example:
 *
 *   const length = cells.encode('calls', NO_PARENT);
 *   const cell = cells.find(counter.tag, length, NO_PARENT);   // NO_CELL if there is no counter of this name
 *   const other = cells.rival;                                 // a key `calls` of another type, or NO_CELL
 *
 * Invariants: cell 0 is never used; a number is reused only after `drop`, which raises `lookupVersion`, so that handles
 * look up their key again; words are little-endian.
 * Cost: 64 bytes per cell, the tail and 4 bytes for it, 6–14 bytes of index and 4–8 of the feed. A write by key
 * causes two cache misses, one in the index and one in the record.
 */
import { assert } from '../../../base/assert.js';
import type { Writer } from '../../../base/bytes.js';
import { lowestBit, withoutLowestBit } from '../../../base/bits.js';
import { MAX_CELLS } from '../../../base/limits.js';
import { HEADER_WORDS, OFFSET_MASK } from '../../../crdt/memory/arena-segments.js';
import { ByteArena, referenceTo } from '../../../crdt/memory/byte-arena.js';
import type { Relocate } from '../../../crdt/memory/relocation.js';
import {
  ACTOR,
  DOT,
  HEAD,
  INLINE,
  INLINE_VALUE,
  INLINE_WORD,
  NEXT,
  RECORD_WORDS,
  recordAt,
  RECORDS_BITS,
  VACANT,
} from '../../../crdt/memory/slot-layout.js';
import { FIRST_BLOCK, NO_SLOT } from '../../../crdt/memory/slots.js';
import type { CellGroup } from './cell-group.js';
import type { ChildName } from './child-name.js';
import { FreeCells } from './free-cells.js';
import { lastWordOf, NameBuffer, PARENT_BYTES } from './name-buffer.js';
import {
  addAdjacent,
  adjacentWithHash,
  clearAdjacent,
  isAdjacent,
  mayHaveIndexedChildren,
  noteIndexedChild,
  removeAdjacent,
} from '../indexes/adjacent-children.js';
import { beginHash, finishHash, FREE_ENTRY, type HashRange, hashWord, KeyIndex } from '../indexes/key-index.js';
import { LONG_NAME, LongNames } from './long-names.js';
import { PAGE_BITS, PAGE_MASK, PageTable, type RecordMemory } from '../paging/page-table.js';
import { decodeSpan, type Span, spanOf, writeSpan } from '../../../base/span.js';
import { ElementIndex } from '../indexes/element-index.js';

/** No cell has this number: the result of a search that finds none. */
export const NO_CELL: number = 0;
/** The parent of a key, as opposed to an element or field. */
export const NO_PARENT: number = 0;

// The flags of a cell.

/** Readers see a value in the cell. */
export const LIVE = 1;
/** The cell belongs to a parent cell: it is an element of a set or a field of a map. */
export const CHILD = 2;
/** Cells of two types have this name, so operations must examine all cells of the name (same-name.ts). */
export const CONTESTED = 4;
/** The cell is a tombstone, and is in the list of cells to drop (ghosts.ts). */
export const GHOST = 8;
/** The changes of the key are reported to watchers (watch.ts). */
export const WATCHED = 16;
/** The cell has a reserved name and is hidden from users. */
export const INTERNAL = 32;
/** The key has an expiry, which operations must check (expiry-index.ts). */
export const EXPIRES = 64;
/** The key has expired and is no longer visible. */
export const EXPIRED = 128;
/** A mask, not a flag: a key with one of these flags must be checked before each use (`Access.isUsable`). */
export const NEEDS_CHECK: number = CONTESTED | EXPIRES;

/** Fields of a record, in Int32 words. META contains the key length, the tag and the flags. */
export const META = 0;
export const FEED_ENTRY = 1;
export const KEY = 8;
/** The number of KEY words in a record. A word has 4 bytes. */
const INLINE_WORDS = RECORD_WORDS - KEY;
/** A longer name keeps only INLINE_WORDS - 1 words in the record. The last word then holds the address of its tail. */
export const TAIL: number = KEY + INLINE_WORDS - 1;
/** Scratch memory for `nameSpan`. */
const NAME_WORDS = new Int32Array(64);
const NAME_BYTES = new Uint8Array(NAME_WORDS.buffer);
const NAME_VIEW = new DataView(NAME_WORDS.buffer);
/** The bit offsets of the length and the tag in META. */
export const LENGTH_SHIFT = 16;
export const TAG_SHIFT = 8;
/** The bits of META that must match for two cells to have the same name. */
const NAME_BITS = (0xffff << LENGTH_SHIFT) | CHILD;
const TAG_BITS = 0xff << TAG_SHIFT;
/** No type has this tag. */
const NO_TAG = 0;

export class Cells {
  /** Handles remember the cells of their keys. When this number rises, they must look up the keys again. */
  lookupVersion = 0;
  /**
   * The second result of `find`, if the first one is NO_CELL: a cell of another type with the same name, or NO_CELL.
   */
  rival: number = NO_CELL;
  /** The encoded name, which `find`, `create` and `cellsNamed` refer to. */
  readonly #nameBuffer = new NameBuffer();
  /** The cell records. They are public because crdt/memory/slots.ts reads and writes the inline slots in them. */
  readonly records: PageTable;
  /** The segments of the records, as Int32 words, and the same memory as Float64 values. */
  readonly #segments: Int32Array[];
  readonly #values: Float64Array[];
  /** The first cell number that was never used. */
  #end = 1;
  /** The free list: numbers of dropped cells, which `#allocate` reuses. */
  readonly #free: FreeCells;
  #childCount = 0;
  #room: number;
  /** @internal The fields of rows, which get their cells on demand (rows/rows.ts). */
  folded: { readonly foldedFields: number } = { foldedFields: 0 };
  /** @internal */
  unfold: (parent: number) => void = () => undefined;
  /** The arena for the tails. It names each tail by a *reference*: one number that packs its length and its address. */
  readonly #tails = new ByteArena();
  readonly #longNames = new LongNames();
  /**
   * Callback for the compaction of `#tails`: moves the tail of a cell, and stores the new address in its record. `move`
   * returns the new reference, and `| 0` extracts its address.
   */
  readonly #relocateTail: Relocate = (cell, address, move) => {
    this.records.setWord(cell, TAIL, move(referenceTo(address, tailBytes(this.keyLength(cell)))) | 0);
    return true;
  };
  readonly #index: KeyIndex;
  readonly #elementIndex = new ElementIndex();
  /**
   * JavaScript has no prefetch instruction, so prefetching reads the memory. The result is stored here only to keep the
   * compiler from removing those reads.
   */
  prefetchSink = 0;

  /**
   * @param memory the buffer class of the records. The default is shared although no other thread reads it, because
   *   that triggers no garbage collection. With ordinary buffers, V8 collects the whole heap after every 20 MB or so,
   *   which takes a tenth of the time of creating cells. But V8 does not count shared memory, so the owner must report
   *   `recordBytes` to the memory limit
   */
  constructor(maxCells: number = MAX_CELLS, memory: RecordMemory = SharedArrayBuffer, group?: CellGroup) {
    this.records = new PageTable(memory, group?.allocatesAhead === true);
    this.#segments = this.records.words;
    this.#values = this.records.values;
    this.#free = new FreeCells(this.records);
    this.#index = new KeyIndex(
      {
        prefetch: (cells, from, to) => this.#prefetchListed(cells, from, to),
        hashOf: (cell) => this.hashOf(cell),
      },
      /* splitsInPlace */ group !== undefined,
    );
    this.#room = maxCells;
    assert(new Uint8Array(Int32Array.of(1).buffer)[0] === 1, 'keys are kept in little-endian words');
  }

  /** Number of cells that can still be created. */
  get room(): number {
    return this.#room - this.folded.foldedFields;
  }

  set room(cells: number) {
    this.#room = cells + this.folded.foldedFields;
  }

  /**
   * Encodes a name for the next `find`, `cellsNamed` or `create`. Returns the `length` that these methods take: the
   * bytes of the name and, for a child, of the parent number. For a name that is too long or not well-formed, the
   * length exceeds every limit.
   */
  encode(name: string, parent: number): number {
    return this.#nameBuffer.encode(name, parent);
  }

  /** Encodes a name that is already UTF-8 for a look-up. Returns its length. */
  encodeBytes(bytes: Uint8Array, parent: number): number {
    return this.#nameBuffer.encodeBytes(bytes, parent);
  }

  /** Encodes a name that is part of a message, from `start` to `end`, for a look-up. Returns its length. */
  encodePart(message: Uint8Array, start: number, end: number, parent: number): number {
    return this.#nameBuffer.encodePart(message, start, end, parent);
  }

  encodeSpan(name: Span, parent: number): number {
    return this.#nameBuffer.encodeSpan(name, parent);
  }

  /** Like `encode`, but faster, because a `ChildName` already holds its UTF-8 words. The name must be valid. */
  encodeChild(name: ChildName, parent: number): number {
    return this.#nameBuffer.encodeWords(name.words, name.length, parent);
  }

  /** Forgets the encoded name if it takes much memory. */
  trimBuffer(): void {
    this.#nameBuffer.trim();
  }

  /** Whether the encoded name is reserved for Merganser itself: it begins with the character 0. */
  get isReserved(): boolean {
    return this.#nameBuffer.bytes[0] === 0;
  }

  /** The cell of the encoded name with this type, or NO_CELL. Sets `rival`. */
  find(tag: number, length: number, parent: number): number {
    this.rival = NO_CELL;
    // `nameBitsOf` is inlined by hand, because a call here slows down every counter increment.
    if (parent === NO_PARENT) return this.#findIndexed(tag, Math.min(length, LONG_NAME) << LENGTH_SHIFT);
    if (this.records.word(parent, HEAD) !== NO_SLOT) this.#unfoldParent(length, parent);
    return this.#findInParent(tag, nameBitsOf(length, parent), parent);
  }

  /** Keeps the encoded name. An invalid one exceeds the buffer, and matches no cell anyway. */
  #unfoldParent(length: number, parent: number): void {
    if (length > this.#nameBuffer.bytes.length) return;
    const name = this.#nameBuffer.bytes.slice(PARENT_BYTES, length);
    this.unfold(parent);
    this.encodeBytes(name, parent);
    this.rival = NO_CELL;
  }

  /** @internal Empties the directory of a container, whose row has occupied the same words. */
  resetContainer(cell: number): void {
    const address = this.records.addressOf(cell);
    clearAdjacent(this.#segments[address >>> RECORDS_BITS] as Int32Array, recordAt(address));
    this.setHead(cell, NO_SLOT);
  }

  /**
   * `find` for a child: searches the directory in the parent's record, and then the hash index.
   * @param nameBits the result of `nameBitsOf`
   */
  #findInParent(tag: number, nameBits: number, parent: number): number {
    const address = this.records.addressOf(parent);
    const segment = this.#segments[address >>> RECORDS_BITS] as Int32Array;
    // `candidates` is a bit set: bit n means that the cell `parent + n` may have the name.
    for (
      let candidates = adjacentWithHash(segment, recordAt(address), this.#nameBuffer.hash);
      candidates !== 0;
      candidates = withoutLowestBit(candidates)
    ) {
      const cell = parent + lowestBit(candidates);
      const tagOfName = cell < this.#end ? this.#tagIfNamed(cell, nameBits) : NO_TAG;
      if (tagOfName === tag) return cell;
      if (tagOfName !== NO_TAG) this.rival = cell;
    }
    if (!mayHaveIndexedChildren(segment, recordAt(address))) return NO_CELL;
    const { hash } = this.#nameBuffer;
    for (let cell = this.#elementIndex.first(hash); cell !== NO_CELL; cell = this.#elementIndex.next(hash)) {
      const tagOfName = this.#tagIfNamed(cell, nameBits);
      if (tagOfName === tag) return cell;
      if (tagOfName !== NO_TAG) this.rival = cell;
    }
    return NO_CELL;
  }

  /** Loads the parts of the indexes that look-ups of these hashes will need. The cache misses overlap. */
  prefetch(hashes: Int32Array, parents: Int32Array, count: number): void {
    let sum = 0;
    for (let i = 0; i < count; i++) {
      const hash = hashes[i] as number;
      sum ^= parents[i] === NO_PARENT ? this.#index.touch(hash) : this.#elementIndex.touch(hash);
    }
    this.prefetchSink = sum;
  }

  /** The likely cell of a key with this hash, or NO_CELL. Does not read that cell. */
  guessKey(hash: number): number {
    return this.#index.guess(hash);
  }

  /** `find` for a key. */
  #findIndexed(tag: number, nameBits: number): number {
    const hash = this.#nameBuffer.hash;
    const entries = this.#index.table(hash);
    const fingerprint = KeyIndex.fingerprint(hash);
    const capacity = entries.length;
    // Linear probing, up to the first empty entry. `KeyIndex.after` is inlined by hand, for speed.
    for (let at = KeyIndex.startOf(hash, capacity); ; at = at + 1 === capacity ? 0 : at + 1) {
      const entry = entries[at] as number;
      if (entry === FREE_ENTRY) return NO_CELL;
      // An entry holds a cell number and a few bits of the hash (the fingerprint), which rule out most other names.
      if (KeyIndex.matches(entry, fingerprint) && this.#mayHaveHash(KeyIndex.cellOf(entry), hash)) {
        const cell = KeyIndex.cellOf(entry);
        const tagOfName = this.#tagIfNamed(cell, nameBits);
        if (tagOfName === tag) return cell;
        if (tagOfName !== NO_TAG) this.rival = cell;
      }
    }
  }

  /** Spares a fault when a fingerprint matches by chance. */
  #mayHaveHash(cell: number, hash: number): boolean {
    return !this.records.isPacked(cell) || this.records.packed.hash(cell) === (hash | 0);
  }

  /** The cell of a key with this type, or NO_CELL. Encodes the name, and sets `rival`. */
  findKey(tag: number, key: string): number {
    return this.find(tag, this.encode(key, NO_PARENT), NO_PARENT);
  }

  /** The cells of a key, of any type. Encodes the name. */
  cellsOfKey(key: string): number[] {
    return this.cellsNamed(this.encode(key, NO_PARENT), NO_PARENT);
  }

  /** All cells, of any type, with the same name and parent as `cell`, including itself. Encodes the name. */
  cellsWithNameOf(cell: number): number[] {
    const parent = this.parent(cell);
    return this.cellsNamed(this.encodeSpan(this.nameSpan(cell), parent), parent);
  }

  /** Like `find`, but first tries the cell `guess`, which can be any number. A right guess saves reading the index. */
  findNear(guess: number, tag: number, length: number, parent: number): number {
    const nameBits = nameBitsOf(length, parent);
    const isCell = guess > 0 && guess < this.#end;
    if (!isCell || this.#tagIfNamed(guess, nameBits) !== tag) return this.find(tag, length, parent);
    this.rival = NO_CELL;
    return guess;
  }

  /**
   * The cell of a child with this type, or NO_CELL. Sets `rival`. First tries the cell `guess`, which can be any
   * number: a right guess saves encoding the name and reading the index.
   */
  findChild(guess: number, tag: number, name: ChildName, parent: number): number {
    const { length, words } = name;
    if (guess > 0 && guess < this.#end && length <= INLINE_WORDS * 4) {
      const address = this.records.addressOf(guess);
      const segment = this.#segments[address >>> RECORDS_BITS] as Int32Array;
      const base = recordAt(address);
      // XOR gives 0 for equal words, so `differences` stays 0 only if META, the parent and the name all match.
      const expected = (length << LENGTH_SHIFT) | (tag << TAG_SHIFT) | CHILD;
      let differences = ((segment[base + META] as number) & (NAME_BITS | TAG_BITS)) ^ expected;
      differences |= (segment[base + KEY] as number) ^ parent;
      for (let i = 0; i < words.length; i++)
        differences |= (segment[base + KEY + 1 + i] as number) ^ (words[i] as number);
      this.rival = NO_CELL;
      if (differences === 0) return guess;
    }
    return this.find(tag, this.encode(name.text, parent), parent);
  }

  /** Whether a cell is the live child with this short name, and has no rival or expiry. May wrongly say no. */
  isPlainChild(cell: number, tag: number, parent: number, { start, end, view }: Span): boolean {
    const length = PARENT_BYTES + end - start;
    if (cell >= this.#end || view === undefined || end < 4 || length > INLINE_WORDS * 4) return false;
    const address = this.records.mappedAddressOf(cell);
    const segment = this.#segments[address >>> RECORDS_BITS] as Int32Array;
    const meta = (length << LENGTH_SHIFT) | (tag << TAG_SHIFT) | CHILD | LIVE;
    let word = recordAt(address) + KEY;
    if (segment[recordAt(address) + META] !== meta || segment[word++] !== parent) return false;
    let at = start;
    for (; at <= end - 4; at += 4) if (segment[word++] !== view.getInt32(at, true)) return false;
    return at === end || segment[word] === lastWordOf(view, at, end);
  }

  /**
   * Like `find` for a key, but also returns NO_CELL if a cell of another type has the same name. Sets `rival`.
   * @param following the number of records after the cell's record to prefetch. The fields of a map often lie there, so
   *   the processor waits for memory only once
   */
  findSole(tag: number, length: number, following: number): number {
    const hash = this.#nameBuffer.hash;
    const entries = this.#index.table(hash);
    const fingerprint = KeyIndex.fingerprint(hash);
    const nameBits = nameBitsOf(length, NO_PARENT);
    const capacity = entries.length;
    let sole = NO_CELL;
    this.rival = NO_CELL;
    for (let at = KeyIndex.startOf(hash, capacity); ; at = KeyIndex.after(at, capacity)) {
      const entry = entries[at] as number;
      if (entry === FREE_ENTRY) return sole;
      if (!KeyIndex.matches(entry, fingerprint) || !this.#mayHaveHash(KeyIndex.cellOf(entry), hash)) continue;
      const cell = KeyIndex.cellOf(entry);
      this.prefetchConsecutive(cell, 1 + following);
      const tagOfName = this.#tagIfNamed(cell, nameBits);
      if (tagOfName === tag) sole = cell;
      else if (tagOfName !== NO_TAG) {
        this.rival = cell;
        return NO_CELL;
      }
    }
  }

  /** Prefetches `count` records, starting with the cell `first`. Stops at the end of the segment. */
  prefetchConsecutive(first: number, count: number): void {
    const address = this.records.addressOf(first);
    const segment = this.#segments[address >>> RECORDS_BITS] as Int32Array;
    const end = Math.min(recordAt(address) + count * RECORD_WORDS, segment.length);
    let sum = 0;
    for (let at = recordAt(address); at < end; at += RECORD_WORDS) sum ^= segment[at] as number;
    this.prefetchSink = sum;
  }

  /** All cells with the encoded name, of any type. */
  cellsNamed(length: number, parent: number): number[] {
    if (parent !== NO_PARENT && this.records.word(parent, HEAD) !== NO_SLOT) this.#unfoldParent(length, parent);
    const hash = this.#nameBuffer.hash;
    const entries = this.#index.table(hash);
    const nameBits = nameBitsOf(length, parent);
    const cells: number[] = [];
    if (parent !== NO_PARENT) {
      const address = this.records.addressOf(parent);
      const segment = this.#segments[address >>> RECORDS_BITS] as Int32Array;
      // As in `#findInParent`, bit n of `candidates` stands for the cell `parent + n`.
      for (
        let candidates = adjacentWithHash(segment, recordAt(address), hash);
        candidates !== 0;
        candidates = withoutLowestBit(candidates)
      ) {
        const cell = parent + lowestBit(candidates);
        if (cell < this.#end && this.#tagIfNamed(cell, nameBits) !== NO_TAG) cells.push(cell);
      }
      if (!mayHaveIndexedChildren(segment, recordAt(address))) return cells;
      for (let cell = this.#elementIndex.first(hash); cell !== NO_CELL; cell = this.#elementIndex.next(hash))
        if (this.#tagIfNamed(cell, nameBits) !== NO_TAG) cells.push(cell);
      return cells;
    }
    const fingerprint = KeyIndex.fingerprint(hash);
    const capacity = entries.length;
    for (let at = KeyIndex.startOf(hash, capacity); entries[at] !== FREE_ENTRY; at = KeyIndex.after(at, capacity)) {
      const entry = entries[at] as number;
      const cell = KeyIndex.cellOf(entry);
      if (!KeyIndex.matches(entry, fingerprint) || !this.#mayHaveHash(cell, hash)) continue;
      if (this.#tagIfNamed(cell, nameBits) !== NO_TAG) cells.push(cell);
    }
    return cells;
  }

  /** Creates a cell with the encoded name, which must not exist yet. */
  create(tag: number, length: number, parent: number, flags: number): number {
    const hasRoom = this.#room > 0;
    this.#room--;
    assert(hasRoom, 'the caller checks the capacity before it creates cells');
    const cell = this.#allocate();
    const address = this.records.addressOf(cell);
    const segment = this.#segments[address >>> RECORDS_BITS] as Int32Array;
    const base = recordAt(address);
    segment[base + META] = nameBitsOf(length, parent) | (tag << TAG_SHIFT) | flags;
    segment[base + FEED_ENTRY] = 0;
    segment[base + HEAD] = NO_SLOT;
    // Mark the inline slot as unused, and empty the directory of children, which shares its words.
    segment[base + INLINE_WORD + NEXT] = VACANT;
    clearAdjacent(segment, base);
    const wordCount = wordsOf(length);
    const inline = inlineWords(wordCount);
    for (let i = 0; i < inline; i++) segment[base + KEY + i] = this.#nameBuffer.words[i] as number;
    if (inline < wordCount) segment[base + TAIL] = this.#storeTail(cell, length);
    if (parent === NO_PARENT) this.#index.insert(this.#nameBuffer.hash, cell);
    else this.#indexChild(cell, parent);
    return cell;
  }

  /** Stores the tail of the encoded name, and returns its address. */
  #storeTail(cell: number, length: number): number {
    if (length >= LONG_NAME) {
      this.#longNames.add(cell, this.#nameBuffer);
      return 0;
    }
    const reference = this.#tails.storeWords(this.#nameBuffer.words, INLINE_WORDS - 1, tailBytes(length), cell);
    assert(reference > 0, 'the tails of all names take at most 16 GiB');
    // The address is the low 32 bits of the reference.
    return reference | 0;
  }

  /** Moves the tail of a cell that is being packed into `words`. */
  takeTail(cell: number, words: Int32Array): void {
    const tail = this.records.word(cell, TAIL);
    const stored = this.#tails.segmentOf(tail).words;
    const first = firstWordOf(tail);
    for (let i = 0, end = tailBytes(this.keyLength(cell)) / 4; i < end; i++) words[i] = stored[first + i] as number;
    this.#tails.release(tail >>> 0);
  }

  restoreTail(cell: number, words: Int32Array): void {
    this.records.setWord(cell, TAIL, this.#tails.storeWords(words, 0, tailBytes(this.keyLength(cell)), cell) | 0);
  }

  compactTails(): void {
    if (this.#tails.needsCompaction) this.#tails.compact(this.#relocateTail);
  }

  /** Frees the tail of a cell. Also compacts the arena a little, so that it shrinks as long names are dropped. */
  #releaseTail(cell: number): void {
    if (this.keyLength(cell) >= LONG_NAME) return this.#longNames.delete(cell);
    this.#tails.release(this.records.word(cell, TAIL) >>> 0);
    this.compactTails();
  }

  /**
   * Makes a new child findable: in the parent's directory if its number closely follows the parent's, otherwise in the
   * hash index. The name buffer must still hold the child's name.
   */
  #indexChild(cell: number, parent: number): void {
    this.records.paging?.noteChild(cell);
    const address = this.records.addressOf(parent);
    const segment = this.#segments[address >>> RECORDS_BITS] as Int32Array;
    const base = recordAt(address);
    assert(
      segment[base + INLINE_WORD + NEXT] === VACANT && segment[base + HEAD] === NO_SLOT,
      'a cell with children has no state',
    );
    this.#childCount++;
    if (isAdjacent(parent, cell)) addAdjacent(segment, base, cell - parent, this.#nameBuffer.hash);
    else {
      noteIndexedChild(segment, base);
      this.#elementIndex.insert(this.#nameBuffer.hash, cell);
    }
  }

  /** Grows the index of keys in advance for `more` new cells, assuming that the fraction of keys stays the same. */
  reserve(more: number): void {
    this.#index.reserve((this.#end + more) * (1 - this.#childCount / this.#end));
  }

  /** Releases a cell. It must have left the feed, and its state must have been released. */
  drop(cell: number): void {
    this.lookupVersion++;
    this.#room++;
    const parent = this.parent(cell);
    if (parent !== NO_PARENT) this.#childCount--;
    if (parent === NO_PARENT) this.#index.remove(this.hashOf(cell), cell);
    else if (isAdjacent(parent, cell)) {
      const address = this.records.addressOf(parent);
      removeAdjacent(this.#segments[address >>> RECORDS_BITS] as Int32Array, recordAt(address), cell - parent);
    } else this.#elementIndex.remove(this.hashOf(cell), cell);
    if (this.keyLength(cell) > INLINE_WORDS * 4) this.#releaseTail(cell);
    this.records.setWord(cell, META, 0);
    this.setHead(cell, NO_SLOT);
    this.#free.add(cell);
  }

  /**
   * The fast path of an increment: adds `n` to the sum in the inline slot, and stores the dot. It is part of this class
   * because it touches only one record. Returns false without changing anything, unless all of these hold:
   *
   *   - the cell is live, and has none of the flags `obstacles`
   *   - its state begins with the inline slot, and that slot belongs to `actor`
   *   - the new sum is within ±`limit`
   */
  incrementInRecord(cell: number, actor: number, dot: number, n: number, limit: number, obstacles: number): boolean {
    const address = this.records.addressOf(cell);
    const words = this.#segments[address >>> RECORDS_BITS] as Int32Array;
    const base = recordAt(address);
    if (((words[base + META] as number) & (LIVE | obstacles)) !== LIVE) return false;
    // `INLINE + cell` is the number of the inline slot. The low 16 bits of its ACTOR word are the actor.
    if (words[base + HEAD] !== INLINE + cell) return false;
    if (((words[base + INLINE_WORD + ACTOR] as number) & 0xffff) !== actor) return false;
    const values = this.#values[address >>> RECORDS_BITS] as Float64Array;
    // `base` counts Int32 words, so halve it to index the Float64 view.
    const sum = (values[(base >>> 1) + INLINE_VALUE] as number) + n;
    if (sum > limit || sum < -limit) return false;
    values[(base >>> 1) + INLINE_VALUE] = sum;
    // A dot has 48 bits: 32 in a word of their own, and 16 above the actor.
    words[base + INLINE_WORD + DOT] = dot | 0;
    words[base + INLINE_WORD + ACTOR] = ((dot / 0x1_0000_0000) << 16) | actor;
    return true;
  }

  /** Like `Slots.soleBlock`, but only the address of the block, or -1; also -1 for a cell of another type. */
  soleBlockAddress(cell: number, tag: number): number {
    const address = this.records.addressOf(cell);
    const words = this.#segments[address >>> RECORDS_BITS] as Int32Array;
    const base = recordAt(address);
    if (((words[base + META] as number) & TAG_BITS) !== tag << TAG_SHIFT) return -1;
    if (words[base + HEAD] !== INLINE + cell || words[base + INLINE_WORD + NEXT] !== NO_SLOT) return -1;
    const value = (this.#values[address >>> RECORDS_BITS] as Float64Array)[(base >>> 1) + INLINE_VALUE] as number;
    return value >= FIRST_BLOCK ? value | 0 : -1;
  }

  /** The first slot of the cell's state; NO_SLOT if the state is empty. */
  head(cell: number): number {
    return this.records.word(cell, HEAD);
  }

  /** Like `head`, for a caller that wants the state without the changes of a large frame that wait to be merged. */
  unmergedHead(cell: number): number {
    return this.head(cell);
  }

  setHead(cell: number, head: number): void {
    this.records.setWord(cell, HEAD, head);
  }

  /** The cell's entry in the changes feed (changes.ts); 0 if it has none. */
  feedEntry(cell: number): number {
    return this.records.peek(cell, FEED_ENTRY) >>> 0;
  }

  setFeedEntry(cell: number, entry: number): void {
    const address = this.records.mappedAddressOf(cell);
    if (address === 0) this.#setIdleFeedEntry(cell, entry);
    else (this.#segments[address >>> RECORDS_BITS] as Int32Array)[recordAt(address) + FEED_ENTRY] = entry;
  }

  #setIdleFeedEntry(cell: number, entry: number): void {
    if (this.records.isPacked(cell)) this.records.packed.setFeedEntry(cell, entry);
    else this.records.setWord(cell, FEED_ENTRY, entry);
  }

  tag(cell: number): number {
    return (this.#meta(cell) >>> TAG_SHIFT) & 0xff;
  }

  /** Whether a cell with this number exists. */
  exists(cell: number): boolean {
    return cell > 0 && cell < this.#end && this.#meta(cell) !== 0;
  }

  /** Upper limit of the cell numbers in use (exclusive). */
  get end(): number {
    return this.#end;
  }

  /** The number of cells that exist. A dropped cell is either in the free list or in a released segment. */
  get count(): number {
    return this.#end - 1 - this.#free.count - this.#free.releasedCount;
  }

  /** The number of cells without a parent. */
  get keyCount(): number {
    return this.count - this.#childCount;
  }

  flags(cell: number): number {
    return this.#meta(cell) & 0xff;
  }

  /** Whether the cell has the flag, or any flag of a mask. False for NO_CELL. */
  hasFlag(cell: number, flag: number): boolean {
    return (this.#meta(cell) & flag) !== 0;
  }

  setFlag(cell: number, flag: number, on: boolean): void {
    const address = this.records.addressOf(cell);
    const segment = this.#segments[address >>> RECORDS_BITS] as Int32Array;
    const at = recordAt(address) + META;
    segment[at] = ((segment[at] as number) & ~flag) | (on ? flag : 0);
  }

  isChild(cell: number): boolean {
    return (this.#meta(cell) & CHILD) !== 0;
  }

  /** Length of the encoded name in bytes. For a child, it includes the parent number. */
  keyLength(cell: number): number {
    const length = this.#meta(cell) >>> LENGTH_SHIFT;
    return length === LONG_NAME ? this.#longNames.get(cell).length : length;
  }

  /** The parent cell, or NO_PARENT. */
  parent(cell: number): number {
    const address = this.records.addressOf(cell);
    const segment = this.#segments[address >>> RECORDS_BITS] as Int32Array;
    const base = recordAt(address);
    return ((segment[base + META] as number) & CHILD) === 0 ? NO_PARENT : (segment[base + KEY] as number);
  }

  /** Word `i` of the encoded name, little-endian. Word 0 of a child is the number of its parent. */
  keyWord(cell: number, i: number): number {
    if (i < INLINE_WORDS - 1 || this.keyLength(cell) <= INLINE_WORDS * 4) return this.records.word(cell, KEY + i);
    if (this.#meta(cell) >>> LENGTH_SHIFT === LONG_NAME) return this.#longNames.get(cell).words[i] as number;
    const tail = this.records.word(cell, TAIL);
    return this.#tails.segmentOf(tail).words[firstWordOf(tail) + i - (INLINE_WORDS - 1)] as number;
  }

  /** Whether the name of a key begins with these bytes. */
  keyStartsWith(key: number, prefix: Uint8Array): boolean {
    const { length } = prefix;
    if (length > this.keyLength(key)) return false;
    // Load a word at every fourth byte, and shift its bytes out one by one.
    for (let i = 0, word = 0; i < length; i++, word >>>= 8) {
      if ((i & 3) === 0) word = this.keyWord(key, i >>> 2);
      if ((word & 0xff) !== prefix[i]) return false;
    }
    return true;
  }

  /** The name without the parent number. It must not be changed. */
  keyBytes(cell: number): Uint8Array {
    const parentBytes = this.isChild(cell) ? PARENT_BYTES : 0;
    const length = this.keyLength(cell) - parentBytes;
    if (length + parentBytes >= LONG_NAME)
      return new Uint8Array(this.#longNames.get(cell).words.buffer, parentBytes, length);
    // A copy, because records move.
    const bytes = new Uint8Array(length);
    const inlineBytes = length + parentBytes <= INLINE_WORDS * 4 ? length : (INLINE_WORDS - 1) * 4 - parentBytes;
    for (let i = 0, word = 0; i < inlineBytes; i++, word >>= 8) {
      if ((i & 3) === 0) word = this.records.word(cell, KEY + ((parentBytes + i) >>> 2));
      bytes[i] = word;
    }
    if (inlineBytes < length)
      bytes.set(this.#tails.view(referenceTo(this.records.word(cell, TAIL), length - inlineBytes)), inlineBytes);
    return bytes;
  }

  /** Writes the same as `w.bytes(keyBytes(cell))`, without creating an array for short names. */
  writeName(cell: number, w: Writer): void {
    const length = this.keyLength(cell);
    if (length > INLINE_WORDS * 4) return writeSpan(w, this.nameSpan(cell));
    const parentBytes = this.isChild(cell) ? PARENT_BYTES : 0;
    const address = this.records.addressOf(cell);
    const segment = this.#segments[address >>> RECORDS_BITS] as Int32Array;
    w.byte(length - parentBytes);
    w.words(segment, recordAt(address) + KEY + (parentBytes >>> 2), length - parentBytes);
  }

  /** Like `keyBytes`, without creating an array. Valid until the next call of this method or `name`. */
  nameSpan(cell: number): Span {
    const address = this.records.addressOf(cell);
    const segment = this.#segments[address >>> RECORDS_BITS] as Int32Array;
    const base = recordAt(address);
    const meta = segment[base + META] as number;
    const length = meta >>> LENGTH_SHIFT;
    if (length > NAME_BYTES.length) return spanOf(this.keyBytes(cell));
    const wordCount = wordsOf(length);
    const inline = inlineWords(wordCount);
    for (let i = 0; i < inline; i++) NAME_WORDS[i] = segment[base + KEY + i] as number;
    if (inline < wordCount) {
      const tail = segment[base + TAIL] as number;
      const { words } = this.#tails.segmentOf(tail);
      for (let i = inline, at = firstWordOf(tail); i < wordCount; i++) NAME_WORDS[i] = words[at++] as number;
    }
    return { bytes: NAME_BYTES, start: (meta & CHILD) === 0 ? 0 : PARENT_BYTES, end: length, view: NAME_VIEW };
  }

  /** The name as a string, without the parent number. */
  name(cell: number): string {
    return decodeSpan(this.nameSpan(cell));
  }

  /** Orders two names by their first different byte, if that is ASCII and within both records. Otherwise returns 0. */
  compareInRecords(a: number, b: number): number {
    const addressA = this.records.addressOf(a);
    const addressB = this.records.addressOf(b);
    const wordsA = this.#segments[addressA >>> RECORDS_BITS] as Int32Array;
    const wordsB = this.#segments[addressB >>> RECORDS_BITS] as Int32Array;
    const atA = recordAt(addressA);
    const atB = recordAt(addressB);
    const end = Math.min(
      inlineWords(wordsOf((wordsA[atA + META] as number) >>> LENGTH_SHIFT)),
      inlineWords(wordsOf((wordsB[atB + META] as number) >>> LENGTH_SHIFT)),
    );
    for (let i = KEY; i < KEY + end; i++) {
      const wordA = wordsA[atA + i] as number;
      const wordB = wordsB[atB + i] as number;
      if (wordA === wordB) continue;
      const shift = lowestBit(wordA ^ wordB) & ~7;
      return (((wordA | wordB) >>> shift) & 0x80) === 0 ? ((wordA >>> shift) & 0xff) - ((wordB >>> shift) & 0xff) : 0;
    }
    return 0;
  }

  /** Loads the records of these cells into the CPU cache in one tight loop, so that the cache misses overlap. */
  prefetchCells(cells: readonly number[]): void {
    let sum = 0;
    for (let i = 0; i < cells.length; i++) sum ^= this.#meta(cells[i] as number);
    this.prefetchSink = sum;
  }

  /** Visits every cell, or those with numbers in [from, to). */
  forEach(visit: (cell: number) => void, from: number = 1, to: number = this.#end): void {
    for (let cell = from; cell < Math.min(to, this.#end); cell++) {
      this.records.packIfDue();
      if (this.#meta(cell) !== 0) visit(cell);
    }
  }

  /** Memory outside the heap in bytes: records, keys and index. */
  get bytes(): number {
    return this.recordBytes + this.#tails.bytes + this.#longNames.bytes + this.#index.bytes + this.#elementIndex.bytes;
  }

  /** The part of `bytes` that holds the long names of the present cells. */
  get nameBytes(): number {
    return this.#tails.bytes - this.#tails.freeBytes + this.#longNames.bytes;
  }

  /** Memory of the records in bytes, which V8 does not count as external memory if it is shared. */
  get recordBytes(): number {
    return this.records.bytes;
  }

  /** The part of `recordBytes` that belongs to dropped cells, and will be reused. */
  get reusableBytes(): number {
    return (this.#free.count - (this.records.paging?.packed.freeCells ?? 0)) * RECORD_WORDS * 4;
  }

  #meta(cell: number): number {
    return this.records.peek(cell, META);
  }

  /**
   * The tag of the cell if it has the encoded name, otherwise NO_TAG.
   * @param nameBits the result of `nameBitsOf`
   */
  #tagIfNamed(cell: number, nameBits: number): number {
    const address = this.records.addressOf(cell);
    const segment = this.#segments[address >>> RECORDS_BITS] as Int32Array;
    const base = recordAt(address);
    const meta = segment[base + META] as number;
    if (((meta ^ nameBits) & NAME_BITS) !== 0) return NO_TAG;
    const words = this.#nameBuffer.words;
    const wordCount = wordsOf(nameBits >>> LENGTH_SHIFT);
    const inline = inlineWords(wordCount);
    for (let i = 0; i < inline; i++) if (segment[base + KEY + i] !== words[i]) return NO_TAG;
    if (inline < wordCount && !this.#hasEncodedTail(cell, nameBits >>> LENGTH_SHIFT)) return NO_TAG;
    return (meta >>> TAG_SHIFT) & 0xff;
  }

  /**
   * Whether the tail of a cell equals the tail of the encoded name.
   * @param length of the whole name, as the record states it
   */
  #hasEncodedTail(cell: number, length: number): boolean {
    if (length === LONG_NAME) return this.#longNames.matches(cell, this.#nameBuffer);
    const address = this.records.word(cell, TAIL);
    const wordCount = wordsOf(length);
    const stored = this.#tails.segmentOf(address).words;
    const { words } = this.#nameBuffer;
    for (let i = INLINE_WORDS - 1, at = firstWordOf(address); i < wordCount; i++, at++)
      if (stored[at] !== words[i]) return false;
    return true;
  }

  /** Prefetches the records of `cells[from]` to `cells[to - 1]`, for the hash index. */
  #prefetchListed(cells: Int32Array, from: number, to: number): void {
    let sum = 0;
    for (let i = from; i < to; i++) sum ^= this.#meta(cells[i] as number);
    this.prefetchSink = sum;
  }

  /** About `count` keys, from this hash on. */
  hashRange(from: number, count: number): HashRange {
    return this.#index.range(from, count);
  }

  /** The hash of a name, which is left in the name buffer. */
  hashOfName(name: Span, parent: number): number {
    this.encodeSpan(name, parent);
    return this.#nameBuffer.hash;
  }

  /** The hash of a key's name, as `hashOf` returns it for the key's cells. */
  hashOfKey(key: string): number {
    this.encode(key, NO_PARENT);
    return this.#nameBuffer.hash;
  }

  /** Recomputes the hash of a cell's name from its record. It equals the hash that `encode` computes for that name. */
  hashOf(cell: number): number {
    const stored = this.records.isPacked(cell) ? this.records.packed.hash(cell) : undefined;
    if (stored !== undefined) return stored;
    const address = this.records.addressOf(cell);
    const segment = this.#segments[address >>> RECORDS_BITS] as Int32Array;
    const base = recordAt(address);
    const length = (segment[base + META] as number) >>> LENGTH_SHIFT;
    if (length === LONG_NAME) return this.#longNames.get(cell).hash;
    const wordCount = wordsOf(length);
    const inline = inlineWords(wordCount);
    let hash = beginHash(length, this.parent(cell));
    for (let i = 0; i < inline; i++) hash = hashWord(hash, segment[base + KEY + i] as number);
    if (inline < wordCount) {
      const tail = segment[base + TAIL] as number;
      const { words } = this.#tails.segmentOf(tail);
      for (let i = inline, at = firstWordOf(tail); i < wordCount; i++) hash = hashWord(hash, words[at++] as number);
    }
    return finishHash(hash);
  }

  /** Returns the number for a new cell. Prefers that of a dropped cell. */
  #allocate(): number {
    // Only elements and fields gain from lying together, and free cells among them are packed.
    const reused = this.#free.take(this.#end < MAX_CELLS ? this.#childCount / 4 : 0);
    if (reused !== NO_CELL) return reused;
    const cell = this.#end++;
    if ((cell & PAGE_MASK) === 0) this.records.add(cell >>> PAGE_BITS);
    return cell;
  }
}

/** Whether a key is reserved for Merganser itself: it begins with the character 0. */
export function isReservedName(key: string): boolean {
  return key.charCodeAt(0) === 0;
}

/** The number of the cell's inline slot. */
export function inlineSlotOf(cell: number): number {
  return INLINE + cell;
}

/** The NAME_BITS of a cell with this name. */
function nameBitsOf(length: number, parent: number): number {
  return (Math.min(length, LONG_NAME) << LENGTH_SHIFT) | (parent === NO_PARENT ? 0 : CHILD);
}

/** Number of words that a name of this many bytes takes. */
function wordsOf(length: number): number {
  return (length + 3) >>> 2;
}

/** Bytes of the tail of a name with this length, padded to whole words. */
function tailBytes(length: number): number {
  return (wordsOf(length) - (INLINE_WORDS - 1)) * 4;
}

/** The index of a tail's first word in its segment of the arena. */
function firstWordOf(address: number): number {
  return (address & OFFSET_MASK) + HEADER_WORDS;
}

/** How many of a name's words are in the record; the others are its tail. */
function inlineWords(wordCount: number): number {
  return wordCount > INLINE_WORDS ? INLINE_WORDS - 1 : wordCount;
}
