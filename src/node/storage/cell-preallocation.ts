/**
 * Reserves cells for the rest of a file that recovery.ts reads, by extrapolating from the part that was read. Growing
 * the index step by step would take a third of the recovery time.
 */
import type { Replica } from '../../store/replica/replica.js';

const FIRST_SAMPLE_CELLS = 1000;
/** The estimate is repeated each time the number of new cells has grown by this factor. */
const SAMPLE_GROWTH = 4;

export class CellPreallocation {
  readonly #cells: Replica['cells'];
  readonly #firstNewCell: number;
  #nextSampleCells = FIRST_SAMPLE_CELLS;

  constructor(cells: Replica['cells']) {
    this.#cells = cells;
    this.#firstNewCell = cells.end;
  }

  noteProgress(readBytes: number, fileBytes: number): void {
    const created = this.#cells.end - this.#firstNewCell;
    if (created < this.#nextSampleCells) return;
    const cellsInFile = created * (fileBytes / readBytes);
    this.#nextSampleCells = created * SAMPLE_GROWTH;
    // Cap the estimate, since it is far too high if the rest consists of long values.
    this.#cells.reserve(Math.min(cellsInFile, this.#nextSampleCells) - created);
  }
}
