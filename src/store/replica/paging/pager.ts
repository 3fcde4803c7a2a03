/**
 * Decides which pages of cells are packed (page-table.ts). Only pages that consist mostly of elements and fields are,
 * because those resemble their neighbours, and are read together.
 *
 * The pages that could be packed have a *budget*. Beyond it, the oldest one is unmapped, and is packed unless it is used
 * while a number of others follow (second chance). The budget follows the working set: it grows with pages that are
 * unpacked again and again, and decays with time. So neither new data nor a scan raises it.
 *
 * Packing releases slots and values. It therefore happens only at *safe points* (`PageTable.packIfDue`), where callers
 * hold no slot or reference: before a change or creation of a cell, and between the cells of a scan.
 * Source: the active and inactive lists of Mach and Linux.
 */
import { ALWAYS, type HasTime } from '../../../base/steps.js';
import type { Slots } from '../../../crdt/memory/slots.js';
import { type Cells, CHILD, META } from '../cells/cells.js';
import { PackedPages } from './packed-pages.js';
import { PAGE_BITS, PAGE_CELLS } from './page-table.js';
import { RECORD_WORDS } from '../../../crdt/memory/slot-layout.js';

/** The least budget of a process, and of each of its stores. Half of it is unmapped. */
const LEAST_PAGES = 1024;
const LEAST_PAGES_PER_STORE = 64;
/** The approximate memory of a page that is not packed, with its values. */
const PAGE_BYTES = 3500;
const RECORD_BYTES = 4 * RECORD_WORDS;
/** A page belongs to the working set from this many faults within HEAT_MS on. */
const HOT = 3;
const HEAT_MS = 60_000;
/** Such a page raises the budget by this many. Under random access, it stands for others with fewer faults so far. */
const HOT_CREDIT = 8;
/** The time constant with which the budget decays. */
const DECAY_MS = 200_000;
/** `shrink` asks for more time after this many pages. */
const PORTION = 4;
/** The mark of a page has this flag, and below it the number of its faults. */
const QUEUED = 0x80;

export class Pager {
  readonly packed: PackedPages;
  /** Called with each key of a page that was not used for a while. */
  onIdleKey: (cell: number) => void = () => undefined;
  readonly #cells: Cells;
  readonly #slots: Slots;
  readonly #active = new PageQueue();
  readonly #inactive = new PageQueue();
  #marks = new Uint8Array(16);
  #leastBudget = LEAST_PAGES;
  /** Begins as a float, because V8 would discard all code that uses cells when it first becomes one. */
  #budget = Number.NaN;
  #maxBudget = Number.POSITIVE_INFINITY;
  #steppedAt: number | undefined;

  constructor(cells: Cells, slots: Slots) {
    this.#cells = cells;
    this.#slots = slots;
    this.packed = new PackedPages(cells, slots);
    this.#budget = LEAST_PAGES;
    cells.records.paging = this;
  }

  get packedCells(): number {
    return this.packed.count * PAGE_CELLS - this.packed.freeCells;
  }

  /** The average memory of a cell's record, packed or not. */
  get bytesPerCell(): number {
    const { packed, packedCells } = this;
    if (packedCells === 0) return RECORD_BYTES;
    const savedBytes = Math.max(0, packedCells * RECORD_BYTES - (packed.bytes - packed.freeBytes));
    return RECORD_BYTES - savedBytes / this.#cells.count;
  }

  /** Up to this number, elements and fields are not worth packing. */
  get leastCells(): number {
    return this.#leastBudget * PAGE_CELLS;
  }

  /** Whether `step` can have an effect. */
  get isActive(): boolean {
    return this.packed.count > 0 || this.#count() > this.#leastBudget;
  }

  /** The approximate memory of the pages that could be packed. */
  get unpackedBytes(): number {
    return this.#count() * PAGE_BYTES;
  }

  /** Lowers the least budget to its share, if this many stores are in one node. */
  shareAmong(stores: number): void {
    this.setLeastBudget(Math.max(LEAST_PAGES / stores, LEAST_PAGES_PER_STORE));
  }

  setLeastBudget(pages: number): void {
    this.#budget += pages - this.#leastBudget;
    this.#leastBudget = pages;
  }

  /**
   * Lets the budget decay, and calls `shrink`. Must be called between commands.
   * @param maxBytes the limit of `unpackedBytes` from now on, unless the least budget is higher
   */
  step(now: number, maxBytes: number, hasTime: HasTime = ALWAYS): boolean {
    this.#maxBudget = maxBytes / PAGE_BYTES;
    const before = this.#steppedAt ?? now;
    this.#steppedAt = now;
    if (Math.floor(now / HEAT_MS) !== Math.floor(before / HEAT_MS)) this.#cool();
    const decayed = Math.min(this.#budget, this.#count() + 1) * Math.exp((before - now) / DECAY_MS);
    // The budget falls gradually, so that a step stays short.
    const lowest = Math.max(this.#leastBudget, decayed - LEAST_PAGES);
    this.#budget = Math.max(lowest, Math.min(decayed, this.#maxBudget));
    return this.shrink(hasTime);
  }

  /** Packs pages that have left the working set, and releases their memory. Returns whether time was too short. */
  shrink(hasTime: HasTime): boolean {
    // Bounded, because compaction uses pages again.
    for (let left = 2 * (this.#count() - this.#budget + LEAST_PAGES); left > 0 && this.#count() > this.#budget;) {
      const packedBefore = this.packed.count;
      this.packSome(PORTION);
      left -= PORTION;
      // Without writes, nothing else would close the gaps that the packed values have left.
      for (let gaps = 4 * (this.packed.count - packedBefore); gaps > 0; gaps--) {
        this.#slots.compact();
        this.#cells.compactTails();
      }
      if (this.#count() > this.#budget && !hasTime()) return true;
    }
    this.#cells.records.trim();
    return false;
  }

  /** Must be called with each new element or field. */
  noteChild(cell: number): void {
    const page = cell >>> PAGE_BITS;
    if (page >= this.#marks.length) {
      const longer = new Uint8Array(2 * page);
      longer.set(this.#marks);
      this.#marks = longer;
    }
    if ((this.#marks[page] as number) < QUEUED && page > 0) this.#enqueue(page);
  }

  load(page: number): void {
    this.packed.unpack(page);
    const faults = Math.min((this.#marks[page] as number) + 1, HOT);
    this.#marks[page] = faults;
    if (faults === HOT && this.#budget < this.#maxBudget) this.#budget += HOT_CREDIT;
    this.#enqueue(page);
  }

  /** @param pages by default so few that a page in use outlasts the safe points of one operation */
  packSome(pages: number = 2 + Math.min(this.#leastBudget, this.#count() - this.#budget) / 16): void {
    const { records } = this.#cells;
    for (let left = pages; left > 0 && this.#count() > this.#budget; left--) {
      if (this.#inactive.length > this.#leastBudget / 2) this.#packIfIdle(this.#inactive.shift());
      if (this.#active.length === 0) continue;
      const page = this.#active.shift();
      records.unmap(page);
      this.#inactive.push(page);
    }
    records.isPackingDue = this.#count() > this.#budget;
  }

  #count(): number {
    return this.#active.length + this.#inactive.length;
  }

  #enqueue(page: number): void {
    (this.#marks[page] as number) |= QUEUED;
    this.#active.push(page);
    // Even within the budget, so that V8 has seen the call at the safe points before packing begins.
    this.#cells.records.isPackingDue = true;
  }

  #packIfIdle(page: number): void {
    const { records, end } = this.#cells;
    const first = page << PAGE_BITS;
    if (records.isMapped(page)) return this.#active.push(page);
    (this.#marks[page] as number) &= ~QUEUED;
    if (!records.isUnmapped(page) || first + PAGE_CELLS > end) return;
    let keys = 0;
    for (let cell = first; cell < first + PAGE_CELLS; cell++) {
      const meta = records.word(cell, META);
      if (meta === 0 || (meta & CHILD) !== 0) continue;
      keys++;
      this.onIdleKey(cell);
    }
    if (keys <= PAGE_CELLS / 2) this.packed.pack(page);
  }

  /** Forgets the faults of the pages that are packed. */
  #cool(): void {
    const marks = this.#marks;
    for (let page = 0; page < marks.length; page++) if ((marks[page] as number) < QUEUED) marks[page] = 0;
  }
}

/** First in, first out, on two stacks. */
class PageQueue {
  #newer: number[] = [];
  #older: number[] = [];

  get length(): number {
    return this.#newer.length + this.#older.length;
  }

  push(page: number): void {
    this.#newer.push(page);
  }

  shift(): number {
    if (this.#older.length === 0) [this.#older, this.#newer] = [this.#newer.reverse(), this.#older];
    return this.#older.pop() as number;
  }
}
