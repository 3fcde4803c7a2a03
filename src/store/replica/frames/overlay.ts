/**
 * Lets a large frame become visible at once, although merging a million cells takes about a second. `Replica.apply`
 * only raises the version vector, and keeps the received states in this *overlay*. Each cell is merged ("resolved")
 * before it is next used, and the remaining ones in the background, in slices.
 *
 * Example: a frame with a million cells arrives. A client reads one of them at once. Only this cell is merged before
 * the answer, and the others follow in the background.
 *
 * An overlay usually has one frame. Frames that depend on each other are applied together, and each becomes a *layer*.
 * The received states of a frame wait in its *staging area*, a table by cell number.
 *
 * A merge needs a *context*: the version vector of the writes that the local state reflects. If the local state lacks a
 * received write, the context decides whether that write is new (not covered) or was removed here (covered).
 *
 * Invariants: a cell is resolved before its state is read or changed, and only once. Until then it has its old state,
 * so its context is the version vector from before the frames. Cells that are created later need no merging. While an
 * overlay exists no frame is encoded, because the changes feed lacks the unresolved cells.
 * Cost: one array lookup per frame for cells that are already resolved or not contained in the frames.
 */
import { assert } from '../../../base/assert.js';
import type { VersionVector } from '../../../crdt/version-vector.js';
import { RaisedContexts } from './causal-contexts.js';
import type { DecodedFrame } from './decoded-frame.js';
import { SEGMENT_CELLS, type StagingArea, UNLISTED_COST } from './staging-area.js';
import { NO_CELL } from '../cells/cells.js';
import type { Spool } from './spool.js';
import type { StagedFrame } from '../rows/received-rows.js';

/** Reading and decoding this much takes about as long as merging a cell. */
const SPOOLED_BYTES_PER_CELL = 512;

/** The functions of the replica into which the frames are merged. */
export interface MergeTarget {
  /** Returns the cells of a frame as a staging area. */
  areaOf(frame: DecodedFrame): StagingArea;
  /** Whether the merge of the cell depends on its context (frame-merger.ts). */
  isCausal(cell: number): boolean;
  /** Merges a received state into the cell. `head` is the first slot of that state in the staging area. */
  mergeFromOverlay(cell: number, context: VersionVector, frame: DecodedFrame, head: number): void;
  /**
   * The fast path for a state of one slot, which the staging area has already put into the cell's *inline* slot (the
   * inline slot of its record). Makes that slot the state of the cell. Returns false if a real merge is needed: the
   * cell has a state already, or the replica has seen the write and removed it.
   */
  adoptInlineSlot(cell: number, context: VersionVector, frame: DecodedFrame): boolean;
  /** For a cell that a full frame (all cells of its sender) omits: removes the writes that the sender has removed. */
  removeOmitted(cell: number, frame: DecodedFrame): void;
  /** The child cells of a container. */
  children(cell: number): Iterable<number>;
  /** @internal The map at or above a cell, if its received rows cannot merge as a unit; otherwise NO_CELL. */
  conflictAt(cell: number, frames: readonly StagedFrame[]): number;
  /** @internal Replaces those rows by their fields, and returns these. */
  separateRows(map: number, frames: readonly StagedFrame[]): Iterable<number>;
}

/** One of the frames that were applied together. */
interface Layer {
  readonly frame: DecodedFrame;
  /** The received state of each cell that the frame *lists* (contains). */
  readonly area: StagingArea;
  /** Joins the frame's version vector into a context. */
  readonly contexts: RaisedContexts;
}

export class Overlay {
  /** Each snapshot records the id of the overlay that existed at its creation, because it includes those frames. */
  readonly id: number;
  readonly #target: MergeTarget;
  readonly #layers: Layer[] = [];
  /** The version vector before the frames were applied. */
  readonly #previousVector: VersionVector;
  /** Whether one of the frames also removes content from the cells that it omits, so that each cell may change. */
  readonly #removesOmitted: boolean;
  /** Upper limit (exclusive) of the cell numbers that existed when the frames were applied. */
  readonly #end: number;
  /** Number of received states that are not merged yet. */
  #unmerged = 0;
  /** The next cell number for the background merge (`advance`). All lower numbers are resolved. */
  #cursor = 0;
  /** With a spool, an earlier pass merges the cells that do not grow, which makes room for the others. */
  #earlyCursor = 0;
  readonly #spool: Spool | undefined;
  /** The cell that is being merged. */
  #resolving = NO_CELL;
  readonly #mayHaveRows: boolean;
  #isSeparating = false;
  /** Containers whose children are all resolved. */
  readonly #resolvedContainers = new Set<number>();

  /**
   * @param previousVector a copy of the version vector before the frames
   * @param end upper limit of existing cell numbers
   */
  constructor(
    id: number,
    target: MergeTarget,
    frames: readonly DecodedFrame[],
    previousVector: VersionVector,
    end: number,
  ) {
    this.id = id;
    this.#target = target;
    for (const frame of frames) {
      const area = target.areaOf(frame);
      this.#layers.push({ frame, area, contexts: new RaisedContexts(frame.top) });
      this.#unmerged += area.unmerged;
    }
    this.#previousVector = previousVector;
    this.#removesOmitted = frames.some(({ removesOmitted }) => removesOmitted);
    this.#end = end;
    this.#mayHaveRows = this.#layers.some(({ area }) => area.mayHaveRows);
    this.#spool = frames[0]?.area?.spool;
    assert(frames.length === 1 || frames.every(({ area }) => !area?.spool), 'a spooled frame is applied by itself');
  }

  /** Upper limit of the number of cells still to be merged; 0 if none are left. */
  get pending(): number {
    return this.#removesOmitted ? this.#end - this.#cursor : this.#unmerged;
  }

  /** Merges the frames' states of the cell, unless this has been done. */
  resolve(cell: number): void {
    if (this.#isSeparating) return;
    if (this.#mayHaveRows) this.#separateRowsAt(cell);
    if (cell >= this.#cursor && cell < this.#end) this.#mergeLayers(cell);
  }

  /** @internal For a new cell whose state comes from a resolved one. */
  exempt(cell: number): void {
    if (this.#removesOmitted) for (const { area } of this.#layers) area.pin(cell);
  }

  /** Must precede the merge of a map or field, because a row lists fields that have no entry in its staging area. */
  #separateRowsAt(cell: number): boolean {
    const map = this.#target.conflictAt(cell, this.#layers);
    if (map === NO_CELL) return false;
    let fields: Iterable<number>;
    this.#isSeparating = true;
    try {
      fields = this.#target.separateRows(map, this.#layers);
    } finally {
      this.#isSeparating = false;
      this.#unmerged = this.#layers.reduce((sum, { area }) => sum + area.unmerged, 0);
    }
    for (const field of fields) this.#mergeLayers(field);
    return true;
  }

  /** Skips the cells that will not change now, which may be packed. */
  #separateRowsInScan(cell: number): boolean {
    if (!this.#mayHaveRows) return false;
    return (this.#removesOmitted || this.#layers.some(({ area }) => area.has(cell))) && this.#separateRowsAt(cell);
  }

  /** Whether `resolve` could still change the cell. */
  isUnresolved(cell: number): boolean {
    if (cell < this.#cursor || cell >= this.#end || cell === this.#resolving || cell === NO_CELL) return false;
    return this.#layers.some(({ area, frame }) => area.has(cell) || (frame.removesOmitted && !area.refersTo(cell)));
  }

  /** Resolves all children of a container. Cost: visits each child once. */
  resolveChildren(parent: number): void {
    if (this.#resolvedContainers.has(parent)) return;
    this.#resolvedContainers.add(parent);
    for (const child of this.#target.children(parent)) this.resolve(child);
  }

  /** Merges about `maxCells` cells in the background. Skipping a cell uses only a fraction of the budget of a merge. */
  advance(maxCells: number): void {
    for (let budget = maxCells; budget > 0 && this.pending > 0;) {
      const decodedBytes = this.#spool?.decodedBytes ?? 0;
      budget -= this.#mergeNext() ? 1 : UNLISTED_COST;
      budget -= ((this.#spool?.decodedBytes ?? 0) - decodedBytes) / SPOOLED_BYTES_PER_CELL;
    }
    if (this.pending === 0) this.#spool?.close();
  }

  #mergeNext(): boolean {
    if (this.#spool !== undefined && this.#earlyCursor < this.#end) {
      const cell = this.#earlyCursor++;
      return !this.#spool.grows(cell) && (this.#separateRowsInScan(cell) || this.#mergeLayers(cell));
    }
    if (this.#cursor % SEGMENT_CELLS === 0) this.#skipEmptySegments();
    // If the disk fails, the cursor must not have passed the cell.
    if (this.#spool !== undefined) this.#layers[0]?.area.load(this.#cursor);
    const hasSeparated = this.#separateRowsInScan(this.#cursor);
    return this.#mergeLayers(this.#cursor++) || hasSeparated;
  }

  /**
   * Staging areas store their entries in segments of consecutive cell numbers. Called at each segment boundary: frees
   * the finished segment, and moves the cursor past the segments without received cells.
   */
  #skipEmptySegments(): void {
    let next = this.#end;
    for (const { area } of this.#layers) {
      area.releaseSegmentBefore(this.#cursor);
      next = Math.min(next, area.nextListed(this.#cursor));
    }
    // A frame with `removesOmitted` also changes the cells that it omits, so no segment can be skipped.
    if (this.#removesOmitted) return;
    assert(next < this.#end, 'pending cells are listed');
    this.#cursor = next;
  }

  /** Merges the frames' states of a cell, in order. Returns whether there were any. */
  #mergeLayers(cell: number): boolean {
    let context = this.#previousVector;
    let hasMerged = false;
    this.#resolving = cell;
    for (const { frame, area, contexts } of this.#layers) {
      const isListed = area.has(cell);
      if (isListed) {
        this.#mergeListed(cell, context, frame, area);
        hasMerged = true;
      } else if (frame.removesOmitted && !area.refersTo(cell)) {
        // A full frame omits the cell, so its sender may have removed the content. `pin` marks the cell as handled
        // (`refersTo`), so that a second `resolve` does not repeat the removal.
        area.pin(cell);
        this.#target.removeOmitted(cell, frame);
        hasMerged = true;
      }
      if (this.#layers.length === 1) break;
      // The cell's state now includes this frame, so the context for merging the next frame must include it too.
      const raisesContext = frame.removesOmitted || (isListed && this.#target.isCausal(cell));
      if (raisesContext) context = contexts.raise(context);
    }
    this.#resolving = NO_CELL;
    return hasMerged;
  }

  /** Merges the state that one frame has for the cell. */
  #mergeListed(cell: number, context: VersionVector, frame: DecodedFrame, area: StagingArea): void {
    area.load(cell);
    this.#unmerged--;
    // The usual case: the cell is new here, and its received state already lies in the inline slot, its final place.
    const isAdopted = area.isInline(cell) && this.#target.adoptInlineSlot(cell, context, frame);
    // Both `keepInline` and `takeState` mark the cell as merged, so that `area.has` is false from now on.
    if (isAdopted) return area.keepInline(cell);
    const head = area.takeState(cell);
    this.#target.mergeFromOverlay(cell, context, frame, head);
    area.releaseState(cell, head);
  }
}
