/**
 * The memory of the cells' records, as virtual memory. A *page* is 32 cells with consecutive numbers. The table gives
 * the *address* of its first record, so a page can move or be packed (pager.ts) while its cells keep their numbers.
 *
 * A page is *mapped*, *unmapped* (it has memory, and its next use is noticed), *packed*, or *absent* (it has no cells).
 * Using an unmapped or packed page is a *fault*, which maps it.
 *
 * Invariants: a fault moves no other page; only `packIfDue`, `trim` and the pager's `step` do. Page 0 never moves, and
 * the empty record of cell 0 stands in for those of absent pages.
 */
import {
  type CellRecords,
  FRONT_WORDS,
  RECORD_WORDS,
  recordAt,
  RECORDS_BITS,
} from '../../../crdt/memory/slot-layout.js';
import type { CellTable } from '../indexes/cell-table.js';

export const PAGE_BITS = 5;
export const PAGE_CELLS: number = 1 << PAGE_BITS;
export const PAGE_MASK: number = PAGE_CELLS - 1;
const PAGE_WORDS = PAGE_CELLS * RECORD_WORDS;
const SEGMENT_CELLS = 1 << RECORDS_BITS;
/** A table that allocates ahead (cell-group.ts) takes a whole segment when it outgrows this capacity. */
const AHEAD_CELLS = 128;

/** The first pages go through a fault. V8 would otherwise discard all code that uses cells when packing begins. */
const REHEARSED_PAGES = 8;
/** Entries besides addresses. An unmapped page has UNMAPPED minus its address. */
const ABSENT = -1;
const PACKED = -2;
const UNMAPPED = -3;

export type RecordMemory = new (bytes: number) => ArrayBufferLike;

/** The parts of a packed cell that scans and indexes use without a fault. */
export interface PackedFields {
  /** @param field META or FEED_ENTRY */
  word(cell: number, field: number): number;
  /** Undefined for an element or field. */
  hash(cell: number): number | undefined;
  setFeedEntry(cell: number, entry: number): void;
  /** The number of dropped cells in packed pages. */
  readonly freeCells: number;
}

interface Paging {
  readonly packed: PackedFields;
  noteChild(cell: number): void;
  load(page: number): void;
  packSome(): void;
}

export class PageTable implements CellRecords {
  readonly words: Int32Array[] = [];
  readonly values: Float64Array[] = [];
  /** Further words of each record, by address (record-column.ts). */
  readonly columns: CellTable[] = [];
  /** Undefined if no page is ever packed. */
  paging: Paging | undefined;
  isPackingDue = false;
  #entries = new Int32Array(16).fill(ABSENT);
  /** The inverse of `#entries`, by address ÷ PAGE_CELLS. */
  readonly #pageAt: number[] = [];
  /** Addresses of unused memory below `#top`. */
  #vacant: number[] = [];
  #capacity = 0;
  /** Released segments. V8 collects them late, so a table that shrinks and grows would otherwise pile up garbage. */
  readonly #spares: WeakRef<ArrayBufferLike>[] = [];
  readonly #memory: RecordMemory;
  readonly #allocatesAhead: boolean;

  constructor(memory: RecordMemory, allocatesAhead: boolean) {
    this.#memory = memory;
    this.#allocatesAhead = allocatesAhead;
    this.#addSegment(PAGE_CELLS);
    this.add(0);
  }

  addressOf(cell: number): number {
    const first = this.#entries[cell >>> PAGE_BITS] as number;
    return first >= 0 ? first | (cell & PAGE_MASK) : this.#fault(cell);
  }

  /** Like `addressOf`, but returns 0 instead of causing a fault. */
  mappedAddressOf(cell: number): number {
    const first = this.#entries[cell >>> PAGE_BITS] as number;
    return first >= 0 ? first | (cell & PAGE_MASK) : 0;
  }

  word(cell: number, field: number): number {
    const address = this.addressOf(cell);
    return (this.words[address >>> RECORDS_BITS] as Int32Array)[recordAt(address) + field] as number;
  }

  /** Like `word`, for the fields that a packed cell shows without being unpacked. */
  peek(cell: number, field: number): number {
    const first = this.#entries[cell >>> PAGE_BITS] as number;
    if (!(first >= 0)) return this.#peekIdle(cell, field);
    return (this.words[first >>> RECORDS_BITS] as Int32Array)[recordAt(first | (cell & PAGE_MASK)) + field] as number;
  }

  setWord(cell: number, field: number, value: number): void {
    const address = this.addressOf(cell);
    (this.words[address >>> RECORDS_BITS] as Int32Array)[recordAt(address) + field] = value;
  }

  /** Loads the further words of a record into the CPU cache. The result is meaningless. */
  touchColumns(address: number): number {
    const { columns } = this;
    let sum = 0;
    for (let i = 0; i < columns.length; i++) sum ^= (columns[i] as CellTable).get(address);
    return sum;
  }

  isPacked(cell: number): boolean {
    return this.#entries[cell >>> PAGE_BITS] === PACKED;
  }

  /** For cells that are packed. */
  get packed(): PackedFields {
    return (this.paging as Paging).packed;
  }

  packIfDue(): void {
    if (this.isPackingDue) this.paging?.packSome();
  }

  /** Gives an absent page empty records. */
  add(page: number): void {
    if (page === this.#entries.length) {
      const longer = new Int32Array(2 * page).fill(ABSENT);
      longer.set(this.#entries);
      this.#entries = longer;
    }
    // The first segment grows with the cell numbers, so that a fault never has to copy it.
    if (page * PAGE_CELLS === this.#capacity && this.#capacity < SEGMENT_CELLS) this.#growFirstSegment();
    const address = this.allocate(page);
    (this.words[address >>> RECORDS_BITS] as Int32Array).fill(0, recordAt(address), recordAt(address) + PAGE_WORDS);
    if (page === 0 || page > REHEARSED_PAGES) return;
    this.unmap(page);
    this.peek(page << PAGE_BITS, 0);
    this.addressOf(page << PAGE_BITS);
  }

  /** Maps a page to memory of any content. Returns its address. */
  allocate(page: number): number {
    const address = this.#vacant.pop() ?? this.#top;
    if (address === this.#capacity) this.#addSegment(SEGMENT_CELLS);
    this.#pageAt[address >>> PAGE_BITS] = page;
    this.#entries[page] = address;
    return address;
  }

  /** Takes the memory of a page for reuse. */
  vacate(page: number, state: 'packed' | 'absent'): void {
    const address = this.addressOf(page << PAGE_BITS);
    for (const column of this.columns) column.clear(address, PAGE_CELLS);
    this.#vacant.push(address);
    this.#pageAt[address >>> PAGE_BITS] = ABSENT;
    this.#entries[page] = state === 'packed' ? PACKED : ABSENT;
  }

  isMapped(page: number): boolean {
    return (this.#entries[page] as number) >= 0;
  }

  isUnmapped(page: number): boolean {
    return (this.#entries[page] as number) <= UNMAPPED;
  }

  unmap(page: number): void {
    if (this.isMapped(page)) this.#entries[page] = UNMAPPED - (this.#entries[page] as number);
  }

  /** Once the vacant memory amounts to a segment, fills it with the last pages, and releases the last segments. */
  trim(): void {
    if (this.#vacant.length * PAGE_CELLS < SEGMENT_CELLS) return;
    const top = this.#top - this.#vacant.length * PAGE_CELLS;
    const holes = this.#vacant.filter((address) => address < top);
    this.#vacant = [];
    while (this.#top > top) {
      const page = this.#pageAt.pop() as number;
      if (page !== ABSENT) this.#move(page, holes.pop() as number);
    }
    for (; this.#capacity - SEGMENT_CELLS >= top; this.#capacity -= SEGMENT_CELLS) {
      this.#spares.push(new WeakRef((this.words.pop() as Int32Array).buffer));
      this.values.pop();
    }
    for (const column of this.columns) column.truncate(top);
  }

  /** Memory of the records. */
  get bytes(): number {
    return (this.#allocatesAhead ? this.#top : this.#capacity) * RECORD_WORDS * 4;
  }

  get #top(): number {
    return this.#pageAt.length * PAGE_CELLS;
  }

  /** Does not count as a use of the page. */
  #peekIdle(cell: number, field: number): number {
    const entry = this.#entries[cell >>> PAGE_BITS] ?? ABSENT;
    if (entry === PACKED) return this.packed.word(cell, field);
    const address = entry === ABSENT ? 0 : (UNMAPPED - entry) | (cell & PAGE_MASK);
    return (this.words[address >>> RECORDS_BITS] as Int32Array)[recordAt(address) + field] as number;
  }

  #fault(cell: number): number {
    const page = cell >>> PAGE_BITS;
    const entry = this.#entries[page] ?? ABSENT;
    if (entry === ABSENT) return 0;
    if (entry === PACKED) this.paging?.load(page);
    else this.#entries[page] = UNMAPPED - entry;
    return (this.#entries[page] as number) | (cell & PAGE_MASK);
  }

  #move(page: number, to: number): void {
    const from = this.addressOf(page << PAGE_BITS);
    this.#recordsAt(to).set(this.#recordsAt(from));
    for (const column of this.columns) {
      for (let i = 0; i < PAGE_CELLS; i++) column.set(to + i, column.get(from + i));
      column.clear(from, PAGE_CELLS);
    }
    this.#pageAt[to >>> PAGE_BITS] = page;
    this.#entries[page] = to;
  }

  #recordsAt(address: number): Int32Array {
    const at = recordAt(address);
    return (this.words[address >>> RECORDS_BITS] as Int32Array).subarray(at, at + PAGE_WORDS);
  }

  #growFirstSegment(): void {
    const first = this.words.pop() as Int32Array;
    this.values.pop();
    const isLastStep = this.#allocatesAhead && this.#capacity >= AHEAD_CELLS;
    const size = isLastStep ? SEGMENT_CELLS : Math.min(this.#capacity * 4, SEGMENT_CELLS);
    this.#capacity = 0;
    this.#addSegment(size);
    (this.words[0] as Int32Array).set(first);
  }

  #addSegment(cells: number): void {
    // FRONT_WORDS of padding align the records with cache lines.
    const memory = this.#spares.pop()?.deref() ?? new this.#memory((FRONT_WORDS + cells * RECORD_WORDS) * 4);
    this.words.push(new Int32Array(memory));
    this.values.push(new Float64Array(memory));
    this.#capacity += cells;
  }
}
