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
  /** Memory of the pages. */
  bytes = 0;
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
    const page = this.#pages[i] ?? (value === 0 ? undefined : this.#addPage(i));
    if (page !== undefined) page[cell & (PAGE - 1)] = value;
  }

  #addPage(i: number): Int32Array {
    while (this.#pages.length <= i) this.#pages.push(undefined);
    const page = new Int32Array(PAGE);
    this.#pages[i] = page;
    this.bytes += page.byteLength;
    return page;
  }
}
