/** A map by cell that remembers its last look-up, because a command asks for the same container several times. */
export class CellMap<T> {
  readonly #map = new Map<number, T>();
  #lastCell = 0;
  #last: T | undefined;

  get size(): number {
    return this.#map.size;
  }

  get(cell: number): T | undefined {
    if (cell !== this.#lastCell) this.#remember(cell);
    return this.#last;
  }

  set(cell: number, value: T): void {
    this.#map.set(cell, value);
    this.#remember(cell);
  }

  delete(cell: number): void {
    this.#map.delete(cell);
    this.#remember(cell);
  }

  #remember(cell: number): void {
    this.#lastCell = cell;
    this.#last = this.#map.get(cell);
  }
}
