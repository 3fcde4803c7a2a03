/**
 * Base class of the handles for containers, such as sets and maps. Each element, member or field of a container is a
 * cell of its own below the cell of the key, the *container*.
 *
 * A handle is the API object for one key. From `Handle` it inherits `access` (the way to the replica), `tag` (the
 * number of its type), `readableCell` (the key's cell, or NO_CELL) and `writableCell` (which creates that cell if
 * necessary).
 *
 * The *candidates* of a container are its live children, plus some removed ones that callers must skip.
 */
import { type NoOptions, refuseOptions } from '../../../base/known-options.js';
import { checkElement } from '../../../base/element.js';
import { ITEMS_PER_STEP } from '../../../base/steps.js';
import { LIVE, NO_CELL } from '../../replica/cells/cells.js';
import { Handle } from './handle.js';
import type { OrderTrees } from '../../replica/indexes/order-trees.js';
import { longWork } from '../../../base/long-work.js';
import { removeElement } from '../../writes/elements/cell-writes.js';
import { Listing } from './listing.js';
import { removeRow } from '../../writes/elements/row-writes.js';

/** Drawing one random element takes about as long as copying this many cell numbers. */
const CELLS_PER_DRAW = 256;

export abstract class ContainerHandle extends Handle {
  /** The number of elements. `options` exists only so that passing any option throws. */
  size(options?: NoOptions): number {
    refuseOptions(options);
    return this.access.replica.containers.live(this.mergedContainer());
  }

  /** Removes everything that is visible here. */
  clear(options?: NoOptions): void {
    refuseOptions(options);
    this.clearExcept(undefined);
  }

  /** @internal */
  clearExcept(isKept: ((cell: number) => boolean) | undefined, parent: number = this.mergedContainer()): void {
    const { replica } = this.access;
    if (isKept === undefined && removeRow(this.access, parent)) return;
    this.forEachCell(replica.containers.candidates(parent), (cell) => {
      if (replica.isContainer(cell)) this.clearExcept(isKept, cell);
      else if (isKept?.(cell) !== true) this.removeElement(cell);
    });
  }

  /**
   * Returns the names of `n` random elements. Without `mayRepeat` the names are distinct, so there may be fewer.
   * Cost: some microseconds per element; a copy of all cell numbers if many are wanted.
   * @param random returns a number in [0, 1)
   * @internal
   */
  sample(n: number, mayRepeat: boolean, random: () => number): string[] {
    const container = this.mergedContainer();
    const { cells, containers } = this.access.replica;
    const row = this.access.replica.rows.read(container);
    if (row !== undefined) return drawFrom(row.names(), n, mayRepeat, random);
    const names: string[] = [];
    const excluded = new Set<string>();
    // A small sample is drawn directly from the container. Beyond `cheapDraws` draws, it is cheaper to copy all cell
    // numbers, so `#sampleFromCopy` handles a large sample, and completes a small one that has run out of draws.
    const cheapDraws = containers.candidateCount(container) / CELLS_PER_DRAW;
    const maxDraws = n <= cheapDraws ? cheapDraws : 0;
    // Rejection sampling: draw a candidate, and retry if it is removed or is a forbidden repetition.
    for (let draws = 1; draws <= maxDraws && names.length < n; draws++) {
      cells.records.packIfDue();
      const cell = containers.candidateAt(container, Math.floor(random() * containers.candidateCount(container)));
      const name = this.isLive(cell) ? cells.name(cell) : undefined;
      if (name === undefined || excluded.has(name)) continue;
      names.push(name);
      if (!mayRepeat) excluded.add(name);
    }
    if (names.length === n) return names;
    return names.concat(this.#sampleFromCopy(n - names.length, mayRepeat, random, excluded));
  }

  /** Draws `n` names that are not in `excluded`, by a partial Fisher-Yates shuffle of a copy of the cell numbers. */
  #sampleFromCopy(n: number, mayRepeat: boolean, random: () => number, excluded: ReadonlySet<string>): string[] {
    const { replica } = this.access;
    const cells = new Int32Array(replica.containers.candidates(this.mergedContainer()));
    /** Caches the names, so that a cell that is drawn repeatedly allocates only one string. */
    const nameOfCell = new Map<number, string>();
    const names: string[] = [];
    for (let left = cells.length, draws = 1; left > 0 && names.length < n; draws++) {
      if (draws % ITEMS_PER_STEP === 0) longWork.noteProgress();
      const i = Math.floor(random() * left);
      const cell = cells[i] as number;
      replica.cells.records.packIfDue();
      const name = this.isLive(cell) ? (nameOfCell.get(cell) ?? replica.cells.name(cell)) : undefined;
      if (name !== undefined && !excluded.has(name)) names.push(name);
      if (name !== undefined && mayRepeat) nameOfCell.set(cell, name);
      // Take the cell out of the pool, by moving the last candidate into its place.
      else cells[i] = cells[--left] as number;
    }
    return names;
  }

  /** @internal */
  protected forEachCell(cells: ArrayLike<number>, visit: (cell: number) => void): void {
    for (let i = 0; i < cells.length; i++) {
      if (i % ITEMS_PER_STEP === ITEMS_PER_STEP - 1) longWork.noteProgress();
      this.access.replica.cells.records.packIfDue();
      visit(cells[i] as number);
    }
  }

  /**
   * @param toItem receives a cell and its index in `cells`; returns undefined to omit the cell
   * @internal
   */
  protected listCells<T>(cells: ArrayLike<number>, toItem: (cell: number, i: number) => T | undefined): Listing<T> {
    const { replica } = this.access;
    const itemAt = (i: number): T | undefined => {
      replica.cells.records.packIfDue();
      return toItem(cells[i] as number, i);
    };
    return new Listing(cells.length, itemAt, replica.moment.hold);
  }

  /** @internal The names of the live children of a cell. */
  protected listNames(parent: number): Listing<string> {
    const { cells, containers } = this.access.replica;
    return this.listCells(containers.candidates(parent), (cell) => (this.isLive(cell) ? cells.name(cell) : undefined));
  }

  /** Removes one element, as far as this replica has seen its writes. Has no effect on an absent element. */
  protected removeElement(cell: number): void {
    removeElement(this.access, cell);
  }

  /** The key's cell, or NO_CELL. Large frames that are still pending are first merged into all of its elements. */
  protected mergedContainer(): number {
    const container = this.readableCell();
    this.access.replica.resolveTree(container);
    return container;
  }

  /** The search tree that keeps the elements in order; undefined if there are no elements. */
  protected sortedIndex(): ReturnType<OrderTrees['treeOf']> {
    const container = this.mergedContainer();
    // NO_CELL is 0, and `treeOf(0)` would return the index of all keys (indexes/key-order.ts).
    return container === NO_CELL ? undefined : this.access.replica.orderTrees.treeOf(container);
  }

  /** The cell of an element for a read, or NO_CELL. */
  protected elementCell(name: string): number {
    const container = this.readableCell();
    if (container !== NO_CELL) return this.access.elementCell(this.tag, container, name);
    checkElement(name);
    return NO_CELL;
  }

  /** The cell of an element for a write, which is created if necessary. */
  protected writableElementCell(name: string): number {
    const container = this.readableCell();
    if (container !== NO_CELL) return this.access.writableElementCell(this.tag, container, name);
    // Validate first, so that a refused write leaves no key behind.
    checkElement(name);
    return this.access.writableElementCell(this.tag, this.writableCell(), name);
  }

  protected isLive(cell: number): boolean {
    return this.access.replica.cells.hasFlag(cell, LIVE);
  }
}

function drawFrom(pool: string[], n: number, mayRepeat: boolean, random: () => number): string[] {
  const names: string[] = [];
  while (pool.length > 0 && names.length < n) {
    const i = Math.floor(random() * pool.length);
    names.push(pool[i] as string);
    if (!mayRepeat) pool.splice(i, 1);
  }
  return names;
}
