/**
 * A sparse array from cell numbers to Int32 values, stored outside the JavaScript heap. The default value is 0.
 *
 * Cost: 4 bytes per cell, in pages that are allocated when one of their cells gets a value other than 0.
 */
const PAGE_BITS = 12;
const PAGE = 1 << PAGE_BITS;

export class CellTable {
  /** `prefetch` stores a meaningless result here, so that the compiler cannot optimize its reads away. */
  prefetched = 0;
  /** Memory of the pages. */
  bytes = 0;
  readonly #pages: (Int32Array | undefined)[] = [];

  get(cell: number): number {
    return this.#pages[cell >>> PAGE_BITS]?.[cell & (PAGE - 1)] ?? 0;
  }

  /** Loads the values of these cells into the processor's cache. */
  prefetch(cells: readonly number[]): void {
    let all = 0;
    for (let i = 0; i < cells.length; i++) all ^= this.get(cells[i] as number);
    this.prefetched = all;
  }

  set(cell: number, value: number): void {
    const i = cell >>> PAGE_BITS;
    // A missing page reads as 0, so storing 0 need not allocate it.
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
