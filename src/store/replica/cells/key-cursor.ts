/** Visits the keys of users in the order of their hashes. The store may change between two portions. */
import { type Cells, CHILD, INTERNAL, LIVE } from './cells.js';
import { HASHES } from '../indexes/key-index.js';

export class KeyCursor {
  readonly #cells: Cells;
  #hash = 0;

  constructor(cells: Cells) {
    this.#cells = cells;
  }

  get isDone(): boolean {
    return this.#hash >= HASHES;
  }

  /** The cells of the live keys among about `count` further cells. */
  next(count: number): number[] {
    const cells = this.#cells;
    const range = cells.hashRange(this.#hash, count);
    this.#hash = range.end;
    return range.cells.flatMap(({ cell }) => (isUserKey(cells, cell) ? cell : []));
  }
}

export function isUserKey(cells: Cells, cell: number): boolean {
  return (cells.flags(cell) & (LIVE | CHILD | INTERNAL)) === LIVE;
}
