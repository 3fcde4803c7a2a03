/**
 * Byte strings that an arena (byte-arena.ts) has moved to disk, because memory is short. A reference is one negative
 * number with the position and the length. Each read of a string reads the file, unless its page is still in memory.
 *
 * The file consists of pages of about 2 MiB, and a page of records: [owner | length | bytes]. The *owner* is the cell
 * whose state refers to the string. A page goes through these states:
 *
 *   current     in memory; new records are appended to it (`#current`)
 *   unwritten   full, but still in memory, because writing it has failed (`#unwritten`)
 *   on disk     written as a whole. Releasing a string only lowers the page's `liveBytes`
 *   free        all its strings are released, so it can become the current page again (`#freePages`)
 *
 * When the pages are less than half full on average, `compact` moves the strings of the emptiest page to the current
 * one.
 *
 * Invariant: the strings of a page are in memory until the page is on disk.
 * Cost: 8 bytes per string on disk, and in memory from its release until its page is freed or scrubbed; one page in memory.
 */
import { MerganserError } from '../../base/error.js';
import type { Steps } from '../../base/steps.js';
import { type Relocate, NO_OWNER } from './relocation.js';

/** The file. Its content is not needed after the process has ended. */
export interface SpillFile {
  /** Returns false if the bytes could not be written. */
  write(bytes: Uint8Array, position: number): boolean;
  /** Fills `target` with the bytes from `position` on. Errors: DISK_FAILED. */
  read(target: Uint8Array, position: number): void;
}

/** A longer string is divided into records of this length, which have no owner and so never move. */
const PIECE_BYTES = (1 << 20) + 256;
/** The length in the reference to a divided string. Its position is that of the first piece. */
const DIVIDED = PIECE_BYTES + 1;
/** A page has room for two of the longest records. */
const PAGE_BYTES = (2 << 20) + 1024;
/** The owner and the length, with four bytes each. */
const HEADER_BYTES = 8;
const OWNER_OFFSET = 0;
const LENGTH_OFFSET = 4;
/** Shorter strings stay in memory, because moving them would free very little. */
const MIN_BYTES = 64;
/** Records begin at multiples of this many bytes, so that 32 bits can refer to 32 GiB. */
const UNIT = 8;
const TWO_32 = 2 ** 32;
/** Compaction starts when more pages than this hold strings, and they are less than half full on average. */
const TOLERATED_PAGES = 8;
/** Limits the file to just under 32 GiB. */
const MAX_PAGES = 16_000;
/** Number of records that one call of `compact` examines. */
const RECORDS_PER_CALL = 16;

interface Page {
  readonly number: number;
  /** The content from `memoryStart` on, until it is on disk. */
  memory: Uint8Array | undefined;
  /** The records before this offset are on disk. Always 0 if the buffer has the size of a page. */
  memoryStart: number;
  /** Length of all records, including released ones. The next record begins here. */
  filledBytes: number;
  /** Length of the records whose strings are in use, in bytes. */
  liveBytes: number;
  /** Whether `compact` found strings in use that it cannot move: they have no owner, or cannot be read. */
  isImmovable: boolean;
  /** The references to the released strings that the page still has. */
  released: number[];
  /** How far the file may have the content of an earlier use of the page. */
  staleBytes: number;
}

interface DividedString {
  readonly pieces: readonly number[];
  readonly length: number;
  readonly owner: number;
}

export class SpilledBytes {
  /** By reference. */
  readonly #divided = new Map<number, DividedString>();
  readonly #file: SpillFile;
  readonly #pages: Page[] = [];
  /** Empty pages, which are reused before the file grows. */
  readonly #freePages: Page[] = [];
  /** Full pages that could not be written. They stay in memory until `retryWrites` succeeds. */
  #unwritten: Page[] = [];
  /** The page to which new strings are added. */
  #current: Page | undefined;
  /** The buffer of the last written page, kept for reuse by the next page. */
  #spareBuffer: Uint8Array | undefined;
  /** The page that `compact` is emptying, over several calls. */
  #compactingPage: Page | undefined;
  /** The offset of the next record to examine in `#compactingPage`. */
  #compactedTo = 0;
  /** Length of the records whose strings are in use, in bytes. */
  #liveBytes = 0;
  /**
   * Set by node/memory/spill.ts. While it is true, new strings without an owner go straight to disk. They could not be
   * moved later, because a move has to update the reference in the owner's state.
   */
  isMemoryShort = false;
  /** Copies a string to the current page, and returns its new reference. */
  readonly #copyToCurrentPage = (reference: number): number => this.add(this.read(reference), this.owner(reference));

  readonly #bufferBytes: number;

  /** @param bufferBytes less than a page if a node has many stores. Pages are then written in several pieces */
  constructor(file: SpillFile, bufferBytes: number = PAGE_BYTES) {
    this.#bufferBytes = bufferBytes;
    this.#file = file;
  }

  /** Whether a reference of the arena points into this file, rather than into memory. */
  static isReference(reference: number): boolean {
    return reference <= -TWO_32;
  }

  lengthOf(reference: number): number {
    return this.#divided.get(reference)?.length ?? lengthOf(reference);
  }

  /** Whether the arena should store a new string without an owner here, rather than in memory. */
  takesNew(length: number): boolean {
    return this.isMemoryShort && length >= MIN_BYTES && this.#canGrow;
  }

  /** Copies the string. Returns its reference. */
  add(bytes: Uint8Array, owner: number): number {
    if (bytes.length > PIECE_BYTES) return this.#addDivided(bytes, owner);
    const size = recordSize(bytes.length);
    const page = this.#pageFor(size);
    const memory = this.#bufferFor(page, size);
    const position = page.number * PAGE_BYTES + page.filledBytes;
    const at = page.filledBytes - page.memoryStart;
    const header = new DataView(memory.buffer, memory.byteOffset + at, HEADER_BYTES);
    header.setUint32(OWNER_OFFSET, owner);
    header.setUint32(LENGTH_OFFSET, bytes.length);
    memory.set(bytes, at + HEADER_BYTES);
    page.filledBytes += size;
    page.liveBytes += size;
    this.#liveBytes += size;
    // Do not keep a buffer that was enlarged for this string.
    if (size > this.#bufferBytes) this.#flush(page);
    return referenceTo(position, bytes.length);
  }

  #addDivided(bytes: Uint8Array, owner: number): number {
    const pieces: number[] = [];
    for (let at = 0; at < bytes.length; at += PIECE_BYTES)
      pieces.push(this.add(bytes.subarray(at, at + PIECE_BYTES), NO_OWNER));
    const reference = referenceTo(positionOf(pieces[0] as number), DIVIDED);
    this.#divided.set(reference, { pieces, length: bytes.length, owner });
    return reference;
  }

  /** Returns a copy of the string. Errors: DISK_FAILED. */
  read(reference: number): Uint8Array {
    const divided = this.#divided.get(reference);
    if (divided === undefined) return this.#readFile(positionOf(reference) + HEADER_BYTES, lengthOf(reference));
    const bytes = new Uint8Array(divided.length);
    for (const [i, piece] of divided.pieces.entries()) bytes.set(this.read(piece), i * PIECE_BYTES);
    return bytes;
  }

  /** The cell to whose state the string belongs. Errors: DISK_FAILED. */
  owner(reference: number): number {
    return (
      this.#divided.get(reference)?.owner ??
      headerIn(this.#readFile(positionOf(reference), HEADER_BYTES)).getUint32(OWNER_OFFSET)
    );
  }

  /** Marks a string as no longer used. Releasing the last string of a page frees the page. */
  release(reference: number): void {
    const divided = this.#divided.get(reference);
    if (divided !== undefined) {
      this.#divided.delete(reference);
      for (const piece of divided.pieces) this.release(piece);
      return;
    }
    const page = this.#pageAt(positionOf(reference));
    const size = recordSize(lengthOf(reference));
    page.liveBytes -= size;
    page.released.push(reference);
    // This may be the string that `compact` could not move, so let `compact` try the page again.
    page.isImmovable = false;
    this.#liveBytes -= size;
    if (page.liveBytes === 0 && page !== this.#compactingPage) this.#freePage(page);
  }

  /** Overwrites all released strings with zeros, a page in each step. Returns whether the writes succeeded. Errors: DISK_FAILED. */
  *scrub(): Steps<boolean> {
    for (const page of this.#pages) {
      if (page.released.length + page.staleBytes === 0) continue;
      const { memory, memoryStart, number } = page;
      const onDisk = memory === undefined ? page.filledBytes : memoryStart;
      const bytes = new Uint8Array(Math.max(onDisk, page.staleBytes));
      this.#file.read(bytes.subarray(0, onDisk), number * PAGE_BYTES);
      for (const reference of page.released) {
        const at = (positionOf(reference) % PAGE_BYTES) + HEADER_BYTES;
        if (at <= onDisk) bytes.fill(0, at, at + lengthOf(reference));
        else memory?.fill(0, at - memoryStart, at - memoryStart + lengthOf(reference));
      }
      if (bytes.length > 0 && !this.#file.write(bytes, number * PAGE_BYTES)) return false;
      [page.released, page.staleBytes] = [[], 0];
      yield;
    }
    return true;
  }

  /** Retries the failed page writes. Returns whether more strings can be added. */
  retryWrites(): boolean {
    this.#unwritten = this.#unwritten.filter((page) => !this.#flush(page));
    return this.#canGrow;
  }

  /** Whether `compact` has work to do. */
  get needsCompaction(): boolean {
    const usedPages = this.#pages.length - this.#freePages.length;
    return (
      this.#compactingPage !== undefined ||
      (usedPages > TOLERATED_PAGES && this.#liveBytes * 2 < usedPages * PAGE_BYTES)
    );
  }

  /**
   * Does one small step of compaction: examines the next records of the emptiest page, and moves the strings in use.
   * @param relocate moves a string and updates its owner's reference; returns false if no owner refers to the string
   */
  compact(relocate: Relocate): void {
    if (this.#compactingPage === undefined) {
      this.#compactingPage = this.#emptiestPage();
      this.#compactedTo = 0;
    }
    const page = this.#compactingPage;
    if (page === undefined) return;
    try {
      this.#moveNextRecords(page, relocate);
    } catch (error) {
      if (!(error instanceof MerganserError)) throw error;
      // The page cannot be read, so skip the rest of it. Compaction runs before each write to the store, so rethrowing
      // would make unrelated writes fail. This way, only reads of this page's strings fail.
      this.#compactedTo = page.filledBytes;
    }
    if (this.#compactedTo < page.filledBytes && page.liveBytes > 0) return;
    this.#compactingPage = undefined;
    if (page.liveBytes === 0) this.#freePage(page);
    else page.isImmovable = true;
  }

  /** Errors: DISK_FAILED. */
  #moveNextRecords(page: Page, relocate: Relocate): void {
    for (let left = RECORDS_PER_CALL; left > 0 && this.#compactedTo < page.filledBytes && page.liveBytes > 0; left--) {
      const position = page.number * PAGE_BYTES + this.#compactedTo;
      const header = headerIn(this.#readFile(position, HEADER_BYTES));
      const length = header.getUint32(LENGTH_OFFSET);
      const reference = referenceTo(position, length);
      const hasMoved = relocate(header.getUint32(OWNER_OFFSET), reference, this.#copyToCurrentPage);
      if (hasMoved) this.release(reference);
      this.#compactedTo += recordSize(length);
    }
  }

  /** Memory of the pages that are not on disk. */
  get memoryBytes(): number {
    return [...this.#unwritten, this.#current].reduce((sum, page) => sum + (page?.memory?.length ?? 0), 0);
  }

  /** Size of the strings in use. */
  get diskBytes(): number {
    return this.#liveBytes;
  }

  get #canGrow(): boolean {
    return this.#unwritten.length === 0 && this.#pages.length - this.#freePages.length < MAX_PAGES;
  }

  /** Returns a page with room for `size` bytes. If the current page is too full, flushes it and starts another. */
  #pageFor(size: number): Page {
    const current = this.#current;
    if (current !== undefined && current.filledBytes + size <= PAGE_BYTES) return current;
    if (current !== undefined && !this.#flush(current)) this.#unwritten.push(current);
    const page = this.#freePages.pop() ?? this.#appendPage();
    this.#current = page;
    return page;
  }

  /** Returns the buffer of the current page, with room for `size` more bytes. */
  #bufferFor(page: Page, size: number): Uint8Array {
    const { memory } = page;
    if (memory !== undefined && page.filledBytes - page.memoryStart + size <= memory.length) return memory;
    if (memory !== undefined && !this.#flush(page)) {
      // The disk fails, so the rest of the page stays in memory.
      page.memory = new Uint8Array(PAGE_BYTES);
      page.memory.set(memory);
      return page.memory;
    }
    page.memoryStart = page.filledBytes;
    page.memory =
      size > this.#bufferBytes ? new Uint8Array(size) : (this.#spareBuffer ?? new Uint8Array(this.#bufferBytes));
    this.#spareBuffer = undefined;
    return page.memory;
  }

  #appendPage(): Page {
    const page = {
      number: this.#pages.length,
      memory: undefined,
      memoryStart: 0,
      filledBytes: 0,
      liveBytes: 0,
      isImmovable: false,
      released: [],
      staleBytes: 0,
    };
    this.#pages.push(page);
    return page;
  }

  /** Writes a page to the file and releases its buffer. Returns false if the write failed. */
  #flush(page: Page): boolean {
    if (page.memory === undefined) return true;
    const unwritten = page.memory.subarray(0, page.filledBytes - page.memoryStart);
    if (!this.#file.write(unwritten, page.number * PAGE_BYTES + page.memoryStart)) return false;
    if (page.memory.length === this.#bufferBytes) this.#spareBuffer = page.memory;
    page.memory = undefined;
    return true;
  }

  /** Makes a page without strings in use available for new ones. */
  #freePage(page: Page): void {
    page.staleBytes = Math.max(page.staleBytes, page.filledBytes);
    page.released = [];
    page.filledBytes = 0;
    page.memoryStart = 0;
    if (page === this.#current) return;
    page.memory = undefined;
    this.#unwritten = this.#unwritten.filter((other) => other !== page);
    this.#freePages.push(page);
  }

  /**
   * The page with the fewest bytes in use, among those that can be emptied; undefined if no page has released strings.
   */
  #emptiestPage(): Page | undefined {
    let emptiest: Page | undefined;
    for (const page of this.#pages) {
      if (page === this.#current || page.isImmovable || page.liveBytes === 0) continue;
      // The first candidate must have some released bytes. Each later candidate must be emptier than the best so far.
      if (page.liveBytes < (emptiest?.liveBytes ?? page.filledBytes)) emptiest = page;
    }
    return emptiest;
  }

  /** Reads a range of the file, or of the page's buffer if the page is not on disk yet. */
  #readFile(position: number, length: number): Uint8Array {
    const bytes = new Uint8Array(length);
    const { memory, memoryStart } = this.#pageAt(position);
    const at = (position % PAGE_BYTES) - memoryStart;
    if (memory === undefined || at < 0) this.#file.read(bytes, position);
    else bytes.set(memory.subarray(at, at + length));
    return bytes;
  }

  #pageAt(position: number): Page {
    return this.#pages[Math.floor(position / PAGE_BYTES)] as Page;
  }
}

/** Length of the record of a string. */
function recordSize(length: number): number {
  return Math.ceil((HEADER_BYTES + length) / UNIT) * UNIT;
}

/**
 * The reference to a record. It contains the length plus 1, so that it is at most −2^32 even for an empty string.
 * Negative references above that belong to long strings in memory (long-strings.ts).
 */
function referenceTo(position: number, length: number): number {
  return -((length + 1) * TWO_32 + position / UNIT);
}

function positionOf(reference: number): number {
  return (-reference % TWO_32) * UNIT;
}

function lengthOf(reference: number): number {
  return Math.floor(-reference / TWO_32) - 1;
}

function headerIn(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, HEADER_BYTES);
}
