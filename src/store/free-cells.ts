/**
 * The free list for the records of dropped cells (cells.ts), reused last in, first out. Records are allocated in arrays
 * called segments. A segment in which all cells were dropped is released, so that other data can use its memory after a
 * large deletion.
 *
 * A record is RECORD_WORDS 32-bit words, and begins at `recordAt(cell)` in its segment. The list is doubly linked
 * through two words of the free records. PREVIOUS holds the previous cell. HEAD holds the next cell, negated, because
 * in a used record this word is the number of the cell's first slot, and the two must not be confused.
 *
 * Callers still read the records of dropped cells, for example to ask whether a cell exists. All released segments
 * therefore share one segment of zeros, in which every record looks free.
 *
 * Cost: releasing or restoring a segment visits its 16,384 records. This is amortised, because at least as many calls
 * of `take` lie between a release and the next restore.
 */
import { type CellRecords, HEAD, RECORD_WORDS, recordAt, RECORDS_BITS } from '../crdt/slot-layout.js';

const SEGMENT_CELLS = 1 << RECORDS_BITS;
/** The end of the list. No cell has this number. */
const NONE = 0;
/**
 * The offset of the back link: the last word of the cell's name, which a free record does not need. The back link of
 * the list's first cell is stale, and is never read.
 */
const PREVIOUS = RECORD_WORDS - 1;

interface ReleasedSegment {
  readonly index: number;
  /**
   * The segment's memory, which `#restore` reuses unless it was garbage-collected. Allocating a SharedArrayBuffer
   * triggers no collection in V8, so a store that grows and shrinks would pile up garbage if each restore allocated new
   * memory.
   */
  readonly memory: WeakRef<ArrayBufferLike>;
}

export class FreeCells {
  /** Number of cells in the list. Those of released segments do not count. */
  count = 0;
  readonly #records: CellRecords;
  readonly #newSegment: () => ArrayBufferLike;
  #first = NONE;
  /** Number of listed cells in each segment. */
  readonly #freeBySegment: number[] = [];
  readonly #released: ReleasedSegment[] = [];
  /** The all-zero memory that stands in for every released segment. */
  #zeros: ArrayBufferLike | undefined;

  /** @param newSegment allocates the memory for a segment of full size */
  constructor(records: CellRecords, newSegment: () => ArrayBufferLike) {
    this.#records = records;
    this.#newSegment = newSegment;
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
      this.#restore(this.#released.pop() as ReleasedSegment);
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
      else this.#link(this.#wordsOf(cell)[recordAt(cell) + PREVIOUS] as number, this.#next(cell));
    }
    this.count -= SEGMENT_CELLS;
    this.#freeBySegment[index] = 0;
    this.#released.push({ index, memory: new WeakRef(this.#wordsOf(first).buffer) });
    this.#setMemory(index, (this.#zeros ??= this.#newSegment()));
  }

  /** Lists the cells of a released segment again, so that they are taken in ascending order. */
  #restore({ index, memory }: ReleasedSegment): void {
    this.#setMemory(index, memory.deref() ?? this.#newSegment());
    const first = index * SEGMENT_CELLS;
    for (let cell = first + SEGMENT_CELLS - 1; cell >= first; cell--) this.#prepend(cell);
    this.#freeBySegment[index] = SEGMENT_CELLS;
  }

  /** Points both views of a segment, as integers and as floats, at `memory`. */
  #setMemory(index: number, memory: ArrayBufferLike): void {
    this.#records.words[index] = new Int32Array(memory);
    this.#records.values[index] = new Float64Array(memory);
  }

  #link(cell: number, next: number): void {
    this.#wordsOf(cell)[recordAt(cell) + HEAD] = -next;
    if (next !== NONE) this.#wordsOf(next)[recordAt(next) + PREVIOUS] = cell;
  }

  #next(cell: number): number {
    return Math.abs(this.#wordsOf(cell)[recordAt(cell) + HEAD] as number);
  }

  #wordsOf(cell: number): Int32Array {
    return this.#records.words[cell >>> RECORDS_BITS] as Int32Array;
  }
}
