/**
 * A cleanup queue for *abandoned* frames: large frames from a peer that have partly arrived and will never be applied.
 * The cell states received so far are buffered in a staging area (staging-area.ts). Their values, which can be on disk,
 * must be released, and the cells that were created for the frame must be removed. A frame can have millions of cells,
 * so `FrameMerger.advance` does this in the background, by calling `cleanUp` repeatedly.
 */
import type { StagingArea } from './staging-area.js';

/** Maximum number of abandoned frames that wait for cleanup. */
const MAX_ABANDONED = 8;

export class AbandonedAreas {
  /** Oldest first. */
  readonly #areas: StagingArea[] = [];
  readonly #onCell: (cell: number) => void;
  readonly #onEmpty: (area: StagingArea) => void;

  /**
   * @param onCell called for each cell of an abandoned frame, after its received state was released
   * @param onEmpty called when all cells of a staging area are done
   */
  constructor(onCell: (cell: number) => void, onEmpty: (area: StagingArea) => void) {
    this.#onCell = onCell;
    this.#onEmpty = onEmpty;
  }

  get hasAreas(): boolean {
    return this.#areas.length > 0;
  }

  /** Adds a staging area. If there are too many, cleans up the oldest at once. */
  add(area: StagingArea): void {
    this.#areas.push(area);
    if (this.#areas.length > MAX_ABANDONED) this.cleanUp(Number.POSITIVE_INFINITY);
  }

  /** Cleans up about `maxCells` cells of the oldest staging area, and dequeues the area once it is empty. */
  cleanUp(maxCells: number): void {
    const [area] = this.#areas;
    if (area === undefined) return;
    const isEmpty = area.releaseStates(maxCells, this.#onCell);
    if (!isEmpty) return;
    this.#areas.shift();
    this.#onEmpty(area);
  }
}
