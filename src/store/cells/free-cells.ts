/**
 * The free list for the records of dropped cells (cells.ts), reused last in, first out. A *segment* of consecutive
 * numbers in which all cells were dropped is released, so that other data can use its memory after a large deletion.
 *
 * The list is doubly linked through two words of the free records. PREVIOUS holds the previous cell. HEAD holds the
 * next cell, negated, because in a used record this word is the number of the cell's first slot, and the two must not
 * be confused.
 *
 * Cost: releasing or restoring a segment visits its 16,384 records. This is amortised, because at least as many calls
 * of `take` lie between a release and the next restore.
 */
import { HEAD, RECORD_WORDS, RECORDS_BITS } from '../../crdt/memory/slot-layout.js';
import { PAGE_CELLS, type PageTable } from '../paging/page-table.js';

const SEGMENT_CELLS = 1 << RECORDS_BITS;
/** The end of the list. No cell has this number. */
const NONE = 0;
/**
 * The offset of the back link: the last word of the cell's name, which a free record does not need. The back link of
 * the list's first cell is stale, and is never read.
 */
const PREVIOUS = RECORD_WORDS - 1;

export class FreeCells {
  /** Number of cells in the list. Those of released segments do not count. */
  count = 0;
  readonly #records: PageTable;
  #first = NONE;
  /** Number of listed cells in each segment. */
  readonly #freeBySegment: number[] = [];
  readonly #released: number[] = [];

  constructor(records: PageTable) {
    this.#records = records;
  }

  /** Number of cells whose segments were released. */
  get releasedCount(): number {
    return this.#released.length * SEGMENT_CELLS;
  }

  /** Adds a dropped cell to the list. The caller must have marked its record as free, by setting the word META to 0. */
  add(cell: number): void {
    this.#prepend(cell);
    const index = cell >>> RECORDS_BITS;
    while (this.#freeBySegment.length <= index) this.#freeBySegment.push(0);
    const count = (this.#freeBySegment[index] as number) + 1;
    this.#freeBySegment[index] = count;
    // Release an entirely free segment only if another segment's worth of free cells remains. Otherwise the next few
    // new cells would restore it at once.
    if (count === SEGMENT_CELLS && this.count >= 2 * SEGMENT_CELLS) this.#release(index);
  }

  /** Removes a cell from the list and returns it; 0 if all cells are in use. */
  take(): number {
    if (this.#first === NONE) {
      if (this.#released.length === 0) return NONE;
      this.#restore(this.#released.pop() as number);
    }
    const cell = this.#first;
    this.#first = this.#next(cell);
    this.count--;
    (this.#freeBySegment[cell >>> RECORDS_BITS] as number)--;
    return cell;
  }

  #prepend(cell: number): void {
    this.#link(cell, this.#first);
    this.#first = cell;
    this.count++;
  }

  /** Unlinks all cells of a segment from the list, and gives up the segment's memory. */
  #release(index: number): void {
    const first = index * SEGMENT_CELLS;
    for (let cell = first; cell < first + SEGMENT_CELLS; cell++) {
      if (cell === this.#first) this.#first = this.#next(cell);
      else this.#link(this.#records.word(cell, PREVIOUS), this.#next(cell));
      this.#records.packIfDue();
    }
    this.count -= SEGMENT_CELLS;
    this.#freeBySegment[index] = 0;
    this.#released.push(index);
    for (let cell = first; cell < first + SEGMENT_CELLS; cell += PAGE_CELLS)
      this.#records.vacate(cell / PAGE_CELLS, 'absent');
    this.#records.trim();
  }

  /** Lists the cells of a released segment again, so that they are taken in ascending order. */
  #restore(index: number): void {
    const first = index * SEGMENT_CELLS;
    for (let cell = first; cell < first + SEGMENT_CELLS; cell += PAGE_CELLS) this.#records.add(cell / PAGE_CELLS);
    for (let cell = first + SEGMENT_CELLS - 1; cell >= first; cell--) this.#prepend(cell);
    this.#freeBySegment[index] = SEGMENT_CELLS;
  }

  #link(cell: number, next: number): void {
    this.#records.setWord(cell, HEAD, 0 - next);
    if (next !== NONE) this.#records.setWord(next, PREVIOUS, cell);
  }

  #next(cell: number): number {
    return Math.abs(this.#records.word(cell, HEAD));
  }
}
