/**
 * Reads the changes feed (changes.ts) cell by cell, so that a reader can pause after any of them. The feed lists each
 * cell once, in the order of the last change. It consists of *segments*, arrays of cell numbers, and a *position* is
 * the sequence number of a segment.
 *
 * Example: the cells 5, 3 and 8 have changed. `next` returns 5 and 3, and the reader pauses. Then 5 changes again, and
 * `next` returns 8, 5 and undefined.
 *
 * The reader copies one segment at a time, so it can return a cell that has been released since the copy was made.
 * Cost: 4 bytes per cell of the segment that is being read.
 */
import type { Changes } from './changes.js';

export class ChangesReader {
  readonly #changes: Changes;
  /** Each cell up to this position of the feed has been returned already, or is waiting in `#cells`. */
  #position: number;
  /** A copy of the cells in the segment of the feed that is being read. */
  #cells: Int32Array = new Int32Array(0);
  /** Index of the next cell in `#cells`. */
  #index = 0;

  /** @param position of the feed; the reader begins with the first change after this position */
  constructor(changes: Changes, position: number) {
    this.#changes = changes;
    this.#position = position;
  }

  /** The next changed cell; undefined if there is none at the moment. */
  next(): number | undefined {
    if (this.#index === this.#cells.length) {
      const segment = this.#changes.nextAfter(this.#position);
      if (segment === undefined) return undefined;
      this.#position = segment.position;
      this.#cells = segment.cells;
      this.#index = 0;
    }
    return this.#cells[this.#index++];
  }

  /** Up to `count` cells that `next` is about to return. */
  peek(count: number): Int32Array {
    return this.#cells.subarray(this.#index, this.#index + count);
  }

  /** Upper limit of the number of cells that `next` would return now. */
  get left(): number {
    return this.#cells.length - this.#index + this.#changes.countAfter(this.#position);
  }
}
