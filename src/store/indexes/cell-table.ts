/**
 * A number for each cell, 0 by default, outside the JavaScript heap.
 *
 * Cost: 4 bytes per cell, in pages that are allocated when one of their cells gets a number.
 */
const PAGE_BITS = 12;
const PAGE = 1 << PAGE_BITS;

export class CellTable {
  /** Depends on all numbers that `prefetch` reads, so that the compiler does not remove the reads. */
  prefetched = 0;
  readonly #pages: (Int32Array | undefined)[] = [];

  get(cell: number): number {
    return this.#pages[cell >>> PAGE_BITS]?.[cell & (PAGE - 1)] ?? 0;
  }

  /** Loads the numbers of these cells into the processor's cache. */
  prefetch(cells: readonly number[]): void {
    let all = 0;
    for (let i = 0; i < cells.length; i++) all ^= this.get(cells[i] as number);
    this.prefetched = all;
  }

  set(cell: number, value: number): void {
    const i = cell >>> PAGE_BITS;
    if (value === 0 && this.#pages[i] === undefined) return;
    while (this.#pages.length <= i) this.#pages.push(undefined);
    (this.#pages[i] ??= new Int32Array(PAGE))[cell & (PAGE - 1)] = value;
  }

  get bytes(): number {
    return this.#pages.reduce((sum, page) => sum + (page?.byteLength ?? 0), 0);
  }
}
