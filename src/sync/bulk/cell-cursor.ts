/**
 * Iterates over the cells that a bulk transfer still has to send. A bulk transfer (bulk-send.ts) brings a peer up to
 * date over many steps, while writes continue. The cells come in this order:
 *
 *   1. cells that the peer may not have received before its link was lost (`repeat`);
 *   2. for a full transfer, all cells by number;
 *   3. changed cells, from the changes feed (the cells in the order of their last change). The cursor reads the feed in
 *      *portions*: the batches of cells that `Changes.nextAfter` returns.
 *
 * A cell that changes moves to the end of the feed. It is therefore skipped at its earlier place, and follows again
 * even if it was sent before.
 *
 * The cursor counts rounds. Round 0 has the cells that had changed when the transfer began, and each further round has
 * the cells that changed during the round before. Example: 50,000 cells have changed, which is round 0. While they are
 * sent, 3,000 of them change again. These are round 1. The transfer limits its rounds, so that it ends even under
 * constant writes.
 */
import { NO_CELL } from '../../store/replica/cells/cells.js';
import type { Replica } from '../../store/replica/replica.js';

export class CellCursor {
  readonly #replica: Replica;
  /** A stack of the cells to be sent again, and its size. */
  #repeated = new Int32Array(0);
  #repeatedLeft = 0;
  /** For a full transfer: the last visited cell (cells begin at 1). Equals `#endNumber` once the scan is over. */
  #cellNumber = 0;
  /** For a full transfer: the number after the last cell. Otherwise 0, which skips the scan. */
  #endNumber = 0;
  /** All changes up to this position in the feed were visited. */
  #feedPosition: number;
  /** The portion that is being visited, with the feed `position` at its end, and the index of its next cell. */
  #portion: { readonly position: number; readonly cells: Int32Array } | undefined;
  #portionIndex = 0;
  #round = 0;
  /** The position in the feed at which the current round ends. */
  #roundEnd: number;
  #skipped = 0;

  /** @param feedPosition where the changes begin; a full transfer begins with all cells instead */
  constructor(replica: Replica, isFull: boolean, feedPosition: number) {
    this.#replica = replica;
    this.#feedPosition = feedPosition;
    // `seal` returns the present end of the feed. Later changes get later positions.
    this.#roundEnd = replica.changes.seal();
    if (isFull) {
      this.#endNumber = replica.cells.end;
      this.#feedPosition = this.#roundEnd;
    }
  }

  /** Number of cells still to be visited if nothing else changes. */
  get remaining(): number {
    const inPortion = this.#portion === undefined ? 0 : this.#portion.cells.length - this.#portionIndex;
    const inFeed = this.#replica.changes.countAfter(this.#portionEnd());
    return this.#repeatedLeft + (this.#endNumber - this.#cellNumber) + inPortion + inFeed;
  }

  /** Calls `visit` for each remaining cell, without moving the cursor. Duplicates and dropped cells can occur. */
  forEachRemaining(visit: (cell: number) => void): void {
    for (const cell of this.#repeated.subarray(0, this.#repeatedLeft)) visit(cell);
    for (let cell = this.#cellNumber + 1; cell < this.#endNumber; cell++) visit(cell);
    for (const cell of this.#portion?.cells.subarray(this.#portionIndex) ?? []) visit(cell);
    this.#replica.changes.scan(this.#portionEnd(), visit);
  }

  /** Number of complete rounds. */
  get round(): number {
    return this.#round;
  }

  /** Number of cells that `next` has skipped so far, because they were dropped or have moved to a later portion. */
  get skipped(): number {
    return this.#skipped;
  }

  /**
   * Returns the next cell, or NO_CELL if there is none.
   * @param skipLimit bounds the work of a call: it also returns NO_CELL once `skipped` has reached this number
   */
  next(skipLimit: number = Number.POSITIVE_INFINITY): number {
    while (this.#skipped < skipLimit) {
      const cell = this.#takeCandidate();
      if (cell === NO_CELL) {
        if (!this.#openPortion()) return NO_CELL;
        continue;
      }
      if (this.#isDue(cell)) return cell;
      this.#skipped++;
    }
    return NO_CELL;
  }

  /** Whether to send the cell now: it still exists, and no further change has moved it to a later portion. */
  #isDue(cell: number): boolean {
    const { cells, changes } = this.#replica;
    cells.records.packIfDue();
    return cells.exists(cell) && changes.positionOf(cell) <= this.#portionEnd();
  }

  /**
   * Queues cells to be visited again, before all others, and resets the round to 0. The lists are not deduplicated,
   * because they may hold half a million cells. A cell that is listed twice is visited twice.
   */
  repeat(lists: readonly Int32Array[]): void {
    const all = [this.#repeated.subarray(0, this.#repeatedLeft), ...lists];
    this.#repeated = new Int32Array(all.reduce((sum, { length }) => sum + length, 0));
    this.#repeatedLeft = 0;
    for (const list of all) {
      this.#repeated.set(list, this.#repeatedLeft);
      this.#repeatedLeft += list.length;
    }
    this.#round = 0;
  }

  /** The position in the feed that is reached at the end of the current portion. */
  #portionEnd(): number {
    return this.#portion?.position ?? this.#feedPosition;
  }

  /** Opens the next portion of the feed, and starts a new round if one is due. Returns false at the feed's end. */
  #openPortion(): boolean {
    const { changes } = this.#replica;
    if (this.#feedPosition >= this.#roundEnd) {
      this.#round++;
      this.#roundEnd = changes.seal();
    }
    this.#portion = changes.nextAfter(this.#feedPosition);
    this.#portionIndex = 0;
    return this.#portion !== undefined;
  }

  /** Advances to the next cell, even if that cell must be skipped. Returns NO_CELL if a new portion must be opened. */
  #takeCandidate(): number {
    // 1. Cells to repeat.
    if (this.#repeatedLeft > 0) return this.#repeated[--this.#repeatedLeft] as number;
    // 2. All cells.
    if (this.#cellNumber < this.#endNumber) {
      this.#cellNumber++;
      if (this.#cellNumber < this.#endNumber) return this.#cellNumber;
    }
    // 3. The changes feed.
    if (this.#portion === undefined) return NO_CELL;
    const cell = this.#portion.cells[this.#portionIndex++];
    if (cell !== undefined) return cell;
    this.#feedPosition = this.#portion.position;
    this.#portion = undefined;
    return NO_CELL;
  }
}
