/**
 * A sparse array from cell numbers to Int32 values, stored outside the JavaScript heap. The default value is 0.
 *
 * Cost: 4 bytes per cell, in pages that are allocated when one of their cells gets a value other than 0.
 */
const PAGE_BITS = 12;
const PAGE = 1 << PAGE_BITS;

export type CellValues = Pick<CellTable, 'get' | 'set'> & { readonly bytes: number };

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

  /** Sets `count` values to 0. They must lie in one page. */
  clear(first: number, count: number): void {
    const at = first & (PAGE - 1);
    this.#pages[first >>> PAGE_BITS]?.fill(0, at, at + count);
  }

  /** Releases the pages that have no cell below `end`. */
  truncate(end: number): void {
    while (this.#pages.length > Math.ceil(end / PAGE)) this.bytes -= this.#pages.pop()?.byteLength ?? 0;
  }

  #addPage(i: number): Int32Array {
    while (this.#pages.length <= i) this.#pages.push(undefined);
    const page = new Int32Array(PAGE);
    this.#pages[i] = page;
    this.bytes += page.byteLength;
    return page;
  }
}
