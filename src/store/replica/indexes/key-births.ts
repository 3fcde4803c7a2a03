/**
 * Records when the cells of keys and fields were created here, as the number of a *period*. A new period begins when a member
 * stops receiving writes, so that member knows no key of this or a later period (sync/replication/exposures.ts).
 *
 * The dots of a key cannot tell its age, because each write replaces the previous dot of its actor.
 *
 * Cost: 4 bytes per cell while a member is away, and nothing otherwise.
 */
import { CellTable } from './cell-table.js';

export class KeyBirths {
  /** 0 while nothing is recorded. */
  #period = 0;
  readonly #periods = new CellTable();

  get bytes(): number {
    return this.#periods.bytes;
  }

  /** Returns the number of the new period. */
  beginPeriod(): number {
    return ++this.#period;
  }

  /** Stops recording, and invalidates all numbers of periods. */
  clear(): void {
    if (this.#period === 0) return;
    this.#period = 0;
    this.#periods.truncate(0);
  }

  /** Must be called with each new cell. */
  note(cell: number): void {
    if (this.#period !== 0) this.#periods.set(cell, this.#period);
  }

  /** @internal For a new cell whose content is as old as another cell. */
  inherit(cell: number, from: number): void {
    if (this.#period !== 0) this.#periods.set(cell, this.periodOf(from));
  }

  periodOf(cell: number): number {
    return this.#periods.get(cell);
  }
}
