/** A further word of each cell's record, which is packed with it. It takes memory only where it is not 0. */
import { CellTable, type CellValues } from '../indexes/cell-table.js';
import type { PageTable } from './page-table.js';

export class RecordColumn implements CellValues {
  readonly #pages: PageTable;
  readonly #byAddress = new CellTable();

  /** Must be created before the first page is packed. */
  constructor(pages: PageTable) {
    this.#pages = pages;
    pages.columns.push(this.#byAddress);
  }

  get(cell: number): number {
    return this.#byAddress.get(this.#pages.addressOf(cell));
  }

  set(cell: number, value: number): void {
    this.#byAddress.set(this.#pages.addressOf(cell), value);
  }

  get bytes(): number {
    return this.#byAddress.bytes;
  }
}
