/**
 * Base class of the handles for containers, such as sets and maps. Each element, member or field of a container is a
 * cell of its own below the cell of the key, the *container*.
 *
 * A handle is the API object for one key. From `Handle` it inherits `access` (the way to the replica), `tag` (the
 * number of its type), `readableCell` (the key's cell, or NO_CELL) and `writableCell` (which creates that cell if
 * necessary).
 *
 * The *candidates* of a container are its live children, plus some removed ones that callers must skip.
 *
 * Long operations list the candidates, and then visit them in steps, so that the node can do other work in between.
 * Three things can happen to a listed cell during a pause:
 *
 *   event                                            precaution
 *   a write removes its element                      check `isLive`
 *   it is dropped (freed), and its number reused     skip the numbers that `replica.watchDrops` collects
 *   a large frame from a peer changes it             call `replica.resolveTree`, because such a frame is merged lazily
 */
import { type NoOptions, refuseOptions } from '../../base/known-options.js';
import { checkElement } from '../../base/element.js';
import { EncodedValue } from '../../base/encoded-value.js';
import { SMALL_VALUE_BYTES } from '../../base/limits.js';
import { finish, type Batches, ITEMS_PER_STEP, type Steps } from '../../base/steps.js';
import { LIVE, NO_CELL } from '../cells.js';
import { Handle } from './handle.js';
import type { OrderTrees } from '../indexes/order-trees.js';

/** The estimated overhead of one item in the result of a listing, in bytes. */
const ITEM_BYTES = 100;
/** Drawing one random element takes about as long as copying this many cell numbers. */
const CELLS_PER_DRAW = 256;
/** A batch ends early once its items reach the size of one maximal value. */
const MAX_BATCH_BYTES = SMALL_VALUE_BYTES;

type CellTest = (cell: number) => boolean;

export abstract class ContainerHandle extends Handle {
  /** The number of elements. `options` exists only so that passing any option throws. */
  size(options?: NoOptions): number {
    refuseOptions(options);
    return this.access.replica.containers.live(this.mergedContainer());
  }

  /** Removes everything that is visible here. */
  clear(options?: NoOptions): void {
    refuseOptions(options);
    finish(this.clearInSteps());
  }

  /** `clear` in steps. Elements that are added meanwhile may stay. */
  *clearInSteps(): Steps<void> {
    yield* this.removeElementsInSteps(this.mergedContainer());
  }

  /** Like `clearInSteps`, but keeps the cells for which `isKept` returns true. */
  *clearExceptInSteps(isKept: CellTest | undefined): Steps<void> {
    yield* this.removeElementsInSteps(this.mergedContainer(), isKept);
  }

  /**
   * Returns the names of `n` random elements. Without `mayRepeat` the names are distinct, so there may be fewer.
   * Cost: some microseconds per element; a copy of all cell numbers if many are wanted.
   * @param random returns a number in [0, 1)
   */
  *sampleInSteps(n: number, mayRepeat: boolean, random: () => number): Steps<string[]> {
    const { cells, containers } = this.access.replica;
    const names: string[] = [];
    const excluded = new Set<string>();
    // A small sample is drawn directly from the container. Beyond `cheapDraws` draws, it is cheaper to copy all cell
    // numbers, so `#sampleFromCopy` handles a large sample, and completes a small one that has run out of draws.
    const cheapDraws = containers.candidateCount(this.mergedContainer()) / CELLS_PER_DRAW;
    const maxDraws = n <= cheapDraws ? cheapDraws : 0;
    // Rejection sampling: draw a candidate, and retry if it is removed or is a forbidden repetition.
    for (let draws = 1; draws <= maxDraws && names.length < n; draws++) {
      if (draws % ITEMS_PER_STEP === 0) yield;
      const container = this.mergedContainer();
      if (containers.live(container) === 0) break;
      const cell = containers.candidateAt(container, Math.floor(random() * containers.candidateCount(container)));
      const name = this.isLive(cell) ? cells.name(cell) : undefined;
      if (name === undefined || excluded.has(name)) continue;
      names.push(name);
      if (!mayRepeat) excluded.add(name);
    }
    if (names.length === n) return names;
    return names.concat(yield* this.#sampleFromCopy(n - names.length, mayRepeat, random, excluded));
  }

  /** Draws `n` names that are not in `excluded`, by a partial Fisher-Yates shuffle of a copy of the cell numbers. */
  *#sampleFromCopy(
    n: number,
    mayRepeat: boolean,
    random: () => number,
    excluded: ReadonlySet<string>,
  ): Steps<string[]> {
    const { replica } = this.access;
    const cells = new Int32Array(replica.containers.candidates(this.mergedContainer()));
    const dropped = replica.watchDrops();
    /** Caches the names, so that a cell that is drawn repeatedly allocates only one string. */
    const nameOfCell = new Map<number, string>();
    const names: string[] = [];
    try {
      for (let left = cells.length, draws = 1; left > 0 && names.length < n; draws++) {
        if (draws % ITEMS_PER_STEP === 0) yield;
        const i = Math.floor(random() * left);
        const cell = cells[i] as number;
        if (!dropped.cells.has(cell)) replica.resolveTree(cell);
        const isThere = !dropped.cells.has(cell) && this.isLive(cell);
        const name = isThere ? (nameOfCell.get(cell) ?? replica.cells.name(cell)) : undefined;
        if (name !== undefined && !excluded.has(name)) names.push(name);
        const mayDrawAgain = name !== undefined && mayRepeat;
        if (mayDrawAgain) {
          nameOfCell.set(cell, name);
        } else {
          // Take the cell out of the pool, by moving the last candidate into its place.
          left--;
          cells[i] = cells[left] as number;
        }
      }
    } finally {
      dropped.end();
    }
    return names;
  }

  /** Removes everything visible below a cell. */
  protected *removeElementsInSteps(parent: number, isKept?: CellTest): Steps<void> {
    const dropped = this.access.replica.watchDrops();
    try {
      yield* this.#removeBelow(parent, dropped.cells, isKept);
    } finally {
      dropped.end();
    }
  }

  /** @param dropped the cells that were dropped between steps; their numbers may belong to other names by now */
  *#removeBelow(parent: number, dropped: ReadonlySet<number>, isKept: CellTest | undefined): Steps<void> {
    const { replica } = this.access;
    const cells = replica.containers.candidates(parent);
    // Rotate the order so that a live cell is removed last, and the key exists until the final step. Otherwise a client
    // that retries an interrupted deletion would get the answer that the key did not exist.
    const first = 1 + cells.findLastIndex((cell: number) => replica.cells.hasFlag(cell, LIVE));
    for (let i = 0; i < cells.length; i++) {
      const cell = cells[(first + i) % cells.length] as number;
      if (i % ITEMS_PER_STEP === ITEMS_PER_STEP - 1) yield;
      if (dropped.has(cell)) continue;
      replica.resolveTree(cell);
      if (replica.isContainer(cell)) yield* this.#removeBelow(cell, dropped, isKept);
      else if (isKept?.(cell) !== true) this.removeElement(cell);
    }
  }

  /**
   * Maps cells to items, and yields the items in batches. Skips the cells that are dropped during a pause. Drops are
   * tracked only from the first step on, so the caller must not pause between choosing `cells` and that step. Each
   * batch counts as memory of the running command.
   * @param toItem receives a cell and its index in `cells`; returns undefined to omit the cell
   */
  protected *mapCellsInSteps<T>(
    cells: ArrayLike<number>,
    toItem: (cell: number, i: number) => T | undefined,
  ): Batches<T> {
    const { replica } = this.access;
    const dropped = replica.watchDrops();
    let batch: T[] = [];
    let bytes = 0;
    try {
      for (let i = 0; i < cells.length; i++) {
        const cell = cells[i] as number;
        if (!dropped.cells.has(cell)) {
          replica.resolveTree(cell);
          const item = toItem(cell, i);
          if (item !== undefined) {
            batch.push(item);
            bytes += listedBytesOf(item);
          }
        }
        const hasRoomInBatch = i % ITEMS_PER_STEP !== ITEMS_PER_STEP - 1 && bytes < MAX_BATCH_BYTES;
        if (hasRoomInBatch) continue;
        replica.moment.hold(bytes);
        yield batch;
        batch = [];
        bytes = 0;
      }
      replica.moment.hold(bytes);
      yield batch;
    } finally {
      dropped.end();
    }
  }

  /** Removes one element, as far as this replica has seen its writes. Has no effect on an absent element. */
  protected abstract removeElement(cell: number): void;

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

/** The memory of a listed item. */
export function listedBytesOf(item: unknown): number {
  return ITEM_BYTES + lengthOf(item);
}

/**
 * The length of the string or encoded value in a listed item. An item is either the content itself, or one of the
 * wrappers `{ value }`, `{ member }` and `[name, value]`. Any other content is a decoded value. It counts as 0, because
 * listings decode only small values.
 */
function lengthOf(item: unknown): number {
  const entry = item as { readonly value?: unknown; readonly member?: unknown; readonly 1?: unknown } | null;
  const content =
    typeof item === 'object' && !EncodedValue.is(item) ? (entry?.value ?? entry?.member ?? entry?.[1]) : item;
  if (typeof content === 'string') return content.length;
  return EncodedValue.is(content) ? content.encoded.length : 0;
}
