/**
 * Copies cells into the small replicas of a snapshot (snapshot-view.ts), as they were when the view was created: each
 * cell from its before-image if it has one, and otherwise from the live replica.
 */
import { ITEMS_PER_STEP, type Steps } from '../../../base/steps.js';
import { NO_SLOT } from '../../../crdt/memory/slots.js';
import { expiry } from '../../../crdt/scalars/expiry.js';
import { VersionVector } from '../../../crdt/version-vector.js';
import type { SnapshotImages } from '../../replica/before-images/snapshot-images.js';
import { inlineSlotOf, NO_PARENT } from '../../replica/cells/cells.js';
import type { CellNumbers } from '../../replica/indexes/containers.js';
import type { Replica } from '../../replica/replica.js';

/** An empty causal context. With it, `merge` treats no write as removed, so a merge into an empty cell is a copy. */
const EMPTY_CONTEXT = new VersionVector();
/** Copying pauses after so many bytes of values, which may come from the disk. */
const VALUE_BYTES_PER_STEP = 1 << 20;
/** A container with at most so many elements is always copied whole. */
const FEW_ELEMENTS = 64;

export class CellCopier {
  /** The live replica, which continues to change. */
  readonly #present: Replica;
  readonly #images: SnapshotImages;

  constructor(present: Replica, images: SnapshotImages) {
    this.#present = present;
    this.#images = images;
  }

  /** Copies the cells of all types that have this name. */
  *copyCellsNamed(to: Replica, name: string): Steps<void> {
    yield* this.#copySiblings(to, this.#present.cells.cellsOfKey(name), NO_PARENT);
  }

  /**
   * The cell of a large container of this type, if a copy of one element answers all reads of that element; otherwise
   * undefined. With a key of another type, the other elements would decide which of the two is shown.
   */
  largeContainer(name: string, tag: number): number | undefined {
    const { cells, containers } = this.#present;
    const [only, other] = cells.cellsOfKey(name).filter((cell) => cells.tag(cell) !== expiry.tag);
    if (only === undefined || other !== undefined || cells.tag(only) !== tag) return undefined;
    this.#present.resolveTree(only);
    return this.#images.isInChildren(only) && containers.size(only) > FEW_ELEMENTS ? only : undefined;
  }

  /** Copies one element of a `largeContainer`, with the expiries of both. */
  *copyElement(to: Replica, container: number, element: string): Steps<void> {
    const { cells } = this.#present;
    const parent = this.#createEmptyCell(to, container, NO_PARENT);
    for (const cell of cells.cellsWithNameOf(container)) {
      if (cell === container) continue;
      this.#present.resolveTree(cell);
      this.#copyState(to, cell, NO_PARENT);
    }
    yield* this.#copySiblings(to, cells.cellsNamed(cells.encode(element, container), container), parent);
  }

  /** Calls `#copyTree` for each cell, with pauses. */
  *#copySiblings(to: Replica, cells: CellNumbers, parent: number): Steps<void> {
    if (cells.length === 0) return;
    const dropped = this.#present.watchDrops();
    const { slots } = to;
    // Count only the bytes that are really copied, and not the shared ones.
    let valueBytesAtLastPause = slots.contentBytes - slots.sharedBytes;
    try {
      for (let i = 0; i < cells.length; i++) {
        const cell = cells[i] as number;
        const valueBytes = slots.contentBytes - slots.sharedBytes;
        const isPauseDue =
          i % ITEMS_PER_STEP === ITEMS_PER_STEP - 1 || valueBytes - valueBytesAtLastPause > VALUE_BYTES_PER_STEP;
        if (isPauseDue) {
          valueBytesAtLastPause = valueBytes;
          yield;
          // Fail if the view was closed during the pause. Without before-images, the remaining cells would be copied
          // with their present states.
          this.#images.checkOpen();
        }
        // A cell can be dropped during a pause, and its number reused. Skip it: it was empty at the view's creation.
        if (!dropped.cells.has(cell)) yield* this.#copyTree(to, cell, parent);
      }
    } finally {
      dropped.end();
    }
  }

  /** Copies a cell and all cells below it. @param parent the copy of the cell's container, or NO_PARENT */
  *#copyTree(to: Replica, cell: number, parent: number): Steps<void> {
    const from = this.#present;
    // Merges pending large frames into the cell: the version vector of the view may already cover their writes.
    from.resolveTree(cell);
    if (!this.#images.isInChildren(cell)) this.#copyState(to, cell, parent);
    else yield* this.#copySiblings(to, this.#childrenToCopy(cell), this.#createEmptyCell(to, cell, parent));
  }

  /**
   * The children that may have been live when the view was created. If nothing has changed since, `candidates` is
   * enough, which omits most removed children. Otherwise all children are needed.
   */
  #childrenToCopy(container: number): CellNumbers {
    const replica = this.#present;
    // Without before-images, no cell has changed. But a presence also hides members when their node goes down.
    const isAsCreated = this.#images.bytes === 0 && replica.type(container).dependsOnLiveness !== true;
    // The expiry cells of fields are never live.
    const mayHaveExpiries = replica.expiryIndex.fields.wasUsed && replica.type(container).childTypes !== undefined;
    return isAsCreated && !mayHaveExpiries
      ? replica.containers.candidates(container)
      : replica.containers.children(container);
  }

  /** Copies a cell without children, with the state that it had when the view was created. */
  #copyState(to: Replica, cell: number, parent: number): void {
    const { slots, head } = this.#images.stateOf(cell);
    if (head === NO_SLOT) return;
    const newCell = this.#createEmptyCell(to, cell, parent);
    // Reads that run side by side, or read different elements of a key, copy the same cell.
    if (to.cells.head(newCell) !== NO_SLOT) return;
    // Lets `merge` use the slot inside the new cell's own record (crdt/memory/slots.ts).
    to.slots.inline = inlineSlotOf(newCell);
    to.cells.setHead(newCell, to.type(newCell).merge(to.slots, NO_SLOT, EMPTY_CONTEXT, slots, head, EMPTY_CONTEXT));
    to.reindex(newCell);
  }

  /** Creates an empty cell with the same name and type. */
  #createEmptyCell(to: Replica, cell: number, parent: number): number {
    const { cells } = this.#present;
    return to.findOrCreate(cells.tag(cell), to.cells.encodeBytes(cells.keyBytes(cell), parent), parent);
  }
}
