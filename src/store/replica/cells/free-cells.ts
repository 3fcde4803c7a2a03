/**
 * The numbers of dropped cells (cells.ts). They are reused page by page, the emptiest page first, so that the fields of
 * a new document lie together. Reused singly, each generation of documents would be scattered over more pages.
 *
 * A *segment* of consecutive numbers in which all cells were dropped is released, so that other data can use its memory
 * after a large deletion.
 *
 * Source: the greedy cleaner of log-structured file systems; the fullness groups of Hoard.
 * Cost: 12 bytes per page. Releasing or restoring a segment visits its 512 pages.
 */
import { countBits, lowestBit, withoutLowestBit } from '../../../base/bits.js';
import { RECORDS_BITS } from '../../../crdt/memory/slot-layout.js';
import { CellTable } from '../indexes/cell-table.js';
import { PAGE_BITS, PAGE_CELLS, PAGE_MASK, type PageTable } from '../paging/page-table.js';

const SEGMENT_CELLS = 1 << RECORDS_BITS;
const SEGMENT_PAGES = SEGMENT_CELLS / PAGE_CELLS;
/** No cell has this number. */
const NONE = 0;
const NO_PAGE = -1;
const ALL_CELLS = -1;
/** A page with this many free cells is as good as a new one. */
const NEARLY_EMPTY = 28;
/** The words of a page: a bit for each free cell, and its neighbours in the list of its group. */
const [FREE, NEXT, PREVIOUS, PAGE_WORDS] = [0, 1, 2, 3];

export class FreeCells {
  /** Number of free cells. Those of released segments do not count. */
  count = 0;
  readonly #records: PageTable;
  readonly #pages = new CellTable();
  /** By the number of free cells: the first page of a doubly linked list. */
  readonly #groups = new Int32Array(PAGE_CELLS + 1).fill(NO_PAGE);
  /** The page that is being filled, which is in no group. */
  #open = NO_PAGE;
  readonly #freeBySegment: number[] = [];
  readonly #released: number[] = [];

  constructor(records: PageTable) {
    this.#records = records;
  }

  /** Number of cells whose segments were released. */
  get releasedCount(): number {
    return this.#released.length * SEGMENT_CELLS;
  }

  /** Adds a dropped cell. The caller must have marked its record as free, by setting the word META to 0. */
  add(cell: number): void {
    const page = cell >>> PAGE_BITS;
    this.#setFree(page, this.#get(page, FREE) | (1 << (cell & PAGE_MASK)));
    this.count++;
    const index = cell >>> RECORDS_BITS;
    while (this.#freeBySegment.length <= index) this.#freeBySegment.push(0);
    const count = (this.#freeBySegment[index] as number) + 1;
    this.#freeBySegment[index] = count;
    // Release an entirely free segment only if another segment's worth of free cells remains. Otherwise the next few
    // new cells would restore it at once.
    if (count === SEGMENT_CELLS && this.count >= 2 * SEGMENT_CELLS) this.#release(index);
  }

  /**
   * Removes a cell and returns it; 0 if the caller should use a new number.
   * @param slack so many free cells may wait for the rest of their pages
   */
  take(slack: number): number {
    if (this.#open === NO_PAGE && !this.#openPage(slack)) return NONE;
    const page = this.#open;
    const free = this.#get(page, FREE);
    this.#set(page, FREE, withoutLowestBit(free));
    if (withoutLowestBit(free) === 0) this.#open = NO_PAGE;
    const cell = (page << PAGE_BITS) | lowestBit(free);
    this.count--;
    (this.#freeBySegment[cell >>> RECORDS_BITS] as number)--;
    return cell;
  }

  #openPage(slack: number): boolean {
    const fewest = this.count > slack ? 1 : NEARLY_EMPTY;
    for (let free = PAGE_CELLS; free >= fewest && this.count > 0; free--) {
      const page = this.#groups[free] as number;
      if (page === NO_PAGE) continue;
      this.#unlink(page);
      this.#open = page;
      return true;
    }
    if (this.#released.length === 0) return false;
    this.#restore(this.#released.pop() as number);
    return this.#openPage(slack);
  }

  /** Gives up the memory of a segment. */
  #release(index: number): void {
    for (let page = index * SEGMENT_PAGES; page < (index + 1) * SEGMENT_PAGES; page++) {
      this.#setFree(page, 0);
      if (page === this.#open) this.#open = NO_PAGE;
      this.#records.vacate(page, 'absent');
    }
    this.count -= SEGMENT_CELLS;
    this.#freeBySegment[index] = 0;
    this.#released.push(index);
    this.#records.trim();
  }

  /** Lists the pages of a released segment again, so that they are taken in ascending order. */
  #restore(index: number): void {
    const first = index * SEGMENT_PAGES;
    for (let page = first; page < first + SEGMENT_PAGES; page++) this.#records.add(page);
    for (let page = first + SEGMENT_PAGES - 1; page >= first; page--) this.#setFree(page, ALL_CELLS);
    this.count += SEGMENT_CELLS;
    this.#freeBySegment[index] = SEGMENT_CELLS;
  }

  /** Also moves the page to the front of its group. */
  #setFree(page: number, free: number): void {
    if (page !== this.#open && this.#get(page, FREE) !== 0) this.#unlink(page);
    this.#set(page, FREE, free);
    if (page === this.#open || free === 0) return;
    const next = this.#groups[countBits(free)] as number;
    this.#set(page, PREVIOUS, NO_PAGE);
    this.#set(page, NEXT, next);
    if (next !== NO_PAGE) this.#set(next, PREVIOUS, page);
    this.#groups[countBits(free)] = page;
  }

  #unlink(page: number): void {
    const [previous, next] = [this.#get(page, PREVIOUS), this.#get(page, NEXT)];
    if (previous === NO_PAGE) this.#groups[countBits(this.#get(page, FREE))] = next;
    else this.#set(previous, NEXT, next);
    if (next !== NO_PAGE) this.#set(next, PREVIOUS, previous);
  }

  #get(page: number, word: number): number {
    return this.#pages.get(page * PAGE_WORDS + word);
  }

  #set(page: number, word: number, value: number): void {
    this.#pages.set(page * PAGE_WORDS + word, value);
  }
}
