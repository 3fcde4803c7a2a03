/**
 * Byte strings that an arena (byte-arena.ts) has moved to disk, because memory is short. A reference is one negative
 * number with the position and the length. Each read of a string reads the file.
 *
 * The file consists of pages, and a page of records. A record has the *owner* (the cell whose state refers to the
 * string), the length, and the bytes. A page is written at once when it is full, and used again when all its strings
 * are released. When more than half of the file is unused, `compact` moves the strings of its emptiest page to the
 * current one.
 *
 * Invariant: the strings of a page are in memory until the page is on disk.
 * Cost: 8 bytes per string on disk, none in memory; one page in memory.
 */
import { MerganserError } from '../base/error.js';
import type { Relocate } from './relocation.js';

/** The file. Its content is not needed after the process has ended. */
export interface SpillFile {
  /** Returns false if the bytes could not be written. */
  write(bytes: Uint8Array, position: number): boolean;
  /** Fills `target` with the bytes from `position` on. Errors: DISK_FAILED. */
  read(target: Uint8Array, position: number): void;
}

/** A page has room for two of the longest strings. */
const PAGE_BYTES = (2 << 20) + 1024;
/** The owner and the length, with four bytes each. */
const HEADER_BYTES = 8;
/** Shorter strings stay in memory: they would gain little. */
const MIN_BYTES = 64;
/** Records begin at multiples of this many bytes, so that 32 bits can refer to 32 GiB. */
const UNIT = 8;
const TWO_32 = 2 ** 32;
/** The file is compacted when it has more pages than this, and less than half of them is in use. */
const TOLERATED_PAGES = 8;
/** Limits the file to just under 32 GiB. */
const MAX_PAGES = 16_000;
/** Number of records that one call of `compact` examines. */
const RECORDS_PER_CALL = 16;

interface Page {
  readonly number: number;
  /** The content until it is on disk. */
  memory: Uint8Array | undefined;
  /** Length of all records, in bytes. */
  usedBytes: number;
  /** Length of the records whose strings are in use, in bytes. */
  liveBytes: number;
  /** Whether `compact` found strings in use that it cannot move: they have no owner, or cannot be read. */
  isImmovable: boolean;
}

export class SpilledBytes {
  readonly #file: SpillFile;
  readonly #pages: Page[] = [];
  readonly #unused: Page[] = [];
  /** Full pages whose write has failed. */
  #unwritten: Page[] = [];
  /** The page to which new strings are added. */
  #current: Page | undefined;
  /** The memory of a page that was written, for the next one. */
  #buffer: Uint8Array | undefined;
  /** The page that `compact` empties, and the position of its next record. */
  #evacuated: Page | undefined;
  #cursor = 0;
  /** Length of the records whose strings are in use, in bytes. */
  #liveBytes = 0;
  /**
   * Whether memory is short; node/memory/spill.ts sets it. New strings without an owner then go to disk at once,
   * because they cannot be moved later.
   */
  isMemoryShort = false;
  readonly #copyWithin = (reference: number): number => this.add(this.read(reference), this.owner(reference));

  constructor(file: SpillFile) {
    this.#file = file;
  }

  static isReference(reference: number): boolean {
    return reference <= -TWO_32;
  }

  static lengthOf(reference: number): number {
    return lengthOf(reference);
  }

  /** Whether a new string of this length, without an owner, belongs here. */
  takesNew(length: number): boolean {
    return this.isMemoryShort && length >= MIN_BYTES && this.#canGrow;
  }

  /** Copies the string. Returns its reference. */
  add(bytes: Uint8Array, owner: number): number {
    const size = sizeOf(bytes.length);
    const page = this.#pageFor(size);
    const memory = page.memory as Uint8Array;
    const at = page.usedBytes;
    const header = new DataView(memory.buffer, memory.byteOffset + at, HEADER_BYTES);
    header.setUint32(0, owner);
    header.setUint32(4, bytes.length);
    memory.set(bytes, at + HEADER_BYTES);
    page.usedBytes += size;
    page.liveBytes += size;
    this.#liveBytes += size;
    return referenceTo(page.number * PAGE_BYTES + at, bytes.length);
  }

  /** Returns a copy of the string. Errors: DISK_FAILED. */
  read(reference: number): Uint8Array {
    return this.#readFile(positionOf(reference) + HEADER_BYTES, lengthOf(reference));
  }

  /** The cell to whose state the string belongs. Errors: DISK_FAILED. */
  owner(reference: number): number {
    return headerIn(this.#readFile(positionOf(reference), HEADER_BYTES)).getUint32(0);
  }

  release(reference: number): void {
    const page = this.#pageAt(positionOf(reference));
    const size = sizeOf(lengthOf(reference));
    page.liveBytes -= size;
    // The string may have been the one without an owner.
    page.isImmovable = false;
    this.#liveBytes -= size;
    if (page.liveBytes === 0 && page !== this.#evacuated) this.#reuse(page);
  }

  /** Tries again to write the pages that the disk has not taken. Returns whether more strings can be added. */
  retryWrites(): boolean {
    this.#unwritten = this.#unwritten.filter((page) => !this.#write(page));
    return this.#canGrow;
  }

  /** Whether `compact` has work to do. */
  get needsCompaction(): boolean {
    const inUse = this.#pages.length - this.#unused.length;
    return this.#evacuated !== undefined || (inUse > TOLERATED_PAGES && this.#liveBytes * 2 < inUse * PAGE_BYTES);
  }

  /** Examines some records of a nearly empty page, and moves those in use. */
  compact(relocate: Relocate): void {
    if (this.#evacuated === undefined) {
      this.#evacuated = this.#emptiestPage();
      this.#cursor = 0;
    }
    const page = this.#evacuated;
    if (page === undefined) return;
    try {
      this.#moveNextRecords(page, relocate);
    } catch (error) {
      if (!(error instanceof MerganserError)) throw error;
      // Gives up the page, because each write compacts first. Only reads of its strings then fail with the error.
      this.#cursor = page.usedBytes;
    }
    if (this.#cursor < page.usedBytes && page.liveBytes > 0) return;
    this.#evacuated = undefined;
    if (page.liveBytes === 0) this.#reuse(page);
    else page.isImmovable = true;
  }

  /** Errors: DISK_FAILED. */
  #moveNextRecords(page: Page, relocate: Relocate): void {
    for (let left = RECORDS_PER_CALL; left > 0 && this.#cursor < page.usedBytes && page.liveBytes > 0; left--) {
      const position = page.number * PAGE_BYTES + this.#cursor;
      const header = headerIn(this.#readFile(position, HEADER_BYTES));
      const length = header.getUint32(4);
      const reference = referenceTo(position, length);
      if (relocate(header.getUint32(0), reference, this.#copyWithin)) this.release(reference);
      this.#cursor += sizeOf(length);
    }
  }

  /** Memory of the pages that are not on disk. */
  get memoryBytes(): number {
    return (this.#unwritten.length + (this.#current === undefined ? 0 : 1)) * PAGE_BYTES;
  }

  /** Size of the strings in use. */
  get diskBytes(): number {
    return this.#liveBytes;
  }

  get #canGrow(): boolean {
    return this.#unwritten.length === 0 && this.#pages.length - this.#unused.length < MAX_PAGES;
  }

  /** The current page, or a new one if it has no room. */
  #pageFor(size: number): Page {
    const current = this.#current;
    if (current !== undefined && current.usedBytes + size <= PAGE_BYTES) return current;
    if (current !== undefined && !this.#write(current)) this.#unwritten.push(current);
    const page = this.#unused.pop() ?? {
      number: this.#pages.length,
      memory: undefined,
      usedBytes: 0,
      liveBytes: 0,
      isImmovable: false,
    };
    if (page.number === this.#pages.length) this.#pages.push(page);
    page.memory = this.#buffer ?? new Uint8Array(PAGE_BYTES);
    this.#buffer = undefined;
    return (this.#current = page);
  }

  /** Writes a page to the file. Returns false if the disk has not taken it. */
  #write(page: Page): boolean {
    if (page.memory === undefined) return true;
    if (!this.#file.write(page.memory.subarray(0, page.usedBytes), page.number * PAGE_BYTES)) return false;
    this.#buffer = page.memory;
    page.memory = undefined;
    return true;
  }

  /** Makes a page without strings in use available for new ones. */
  #reuse(page: Page): void {
    page.usedBytes = 0;
    if (page === this.#current) return;
    page.memory = undefined;
    this.#unwritten = this.#unwritten.filter((other) => other !== page);
    this.#unused.push(page);
  }

  /**
   * The page with the fewest bytes in use, among those that can be emptied; undefined if no page has released strings.
   */
  #emptiestPage(): Page | undefined {
    let emptiest: Page | undefined;
    for (const page of this.#pages) {
      if (page === this.#current || page.isImmovable || page.liveBytes === 0) continue;
      if (page.liveBytes < (emptiest?.liveBytes ?? page.usedBytes)) emptiest = page;
    }
    return emptiest;
  }

  #readFile(position: number, length: number): Uint8Array {
    const { memory } = this.#pageAt(position);
    const bytes = new Uint8Array(length);
    const start = position % PAGE_BYTES;
    if (memory === undefined) this.#file.read(bytes, position);
    else bytes.set(memory.subarray(start, start + length));
    return bytes;
  }

  #pageAt(position: number): Page {
    return this.#pages[Math.floor(position / PAGE_BYTES)] as Page;
  }
}

/** Length of the record of a string. */
function sizeOf(length: number): number {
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
