/**
 * Merges frames, the changed cells that other replicas send, into this replica.
 *
 * A *cell* is a key, or one of its elements or fields. Its state is a linked list of *slots*, and the first slot is its
 * *head*. A *dot* such as us:3 identifies a write: the third write of `us`. A small frame lists its `cells`, and the
 * `heads` of their received states. A large frame arrives in chunks, which are collected in a *staging area* (`area`).
 *
 * Usually there is one small frame. Each of its cells is merged with the replica's version vector as the *context*, and
 * then the version vector rises to `top`, the vector of the sender. *Causal* types, such as sets and registers, need
 * the context to interpret a write that the local state lacks: if the context covers the write, it was seen and
 * removed; otherwise it is new.
 *
 * Example: a frame has the element `red`, added by us:3, and the local set lacks it. If this replica is at us:2, the
 * element is new. If it is at us:5, it has had the element and removed it, so the element stays removed.
 *
 * A *full frame* has all cells of its sender. If the sender has dropped the ghosts (tombstones) of removals that this
 * replica has not seen, the frame also removes content from the cells that it omits (`removesOmitted`). The sender's
 * *ghost floor*, a version vector that covers all its dropped ghosts, determines which writes are removed.
 *
 * A frame is *applied* when the version vector covers it, and *merged* when its states are in the cells. `apply` takes
 * one of three paths:
 *
 *   one small frame                   `#applyOne`
 *   frames that wait for each other   `#applyJointly`
 *   a large frame                     `#applyLarge` applies it at once, and keeps it in an *overlay* (overlay.ts). Each
 *                                     cell is merged ("resolved") before its next use, or in the background
 */
import { NEVER } from '../../../base/expiry-time.js';
import type { ActorTable } from '../../../base/actor.js';
import type { Crdt } from '../../../crdt/crdt.js';
import { NO_SLOT, Slots } from '../../../crdt/memory/slots.js';
import type { VersionVector } from '../../../crdt/version-vector.js';
import { inlineSlotOf, NO_CELL } from '../cells/cells.js';
import type { BeforeImages } from '../before-images/before-images.js';
import { RaisedContexts } from './causal-contexts.js';
import type { DecodedFrame } from './decoded-frame.js';
import { type MergeTarget, Overlay } from './overlay.js';
import { StagingArea } from './staging-area.js';
import type { Pager } from '../paging/pager.js';
import type { ReplicaCore } from '../replica-core.js';
import { ITEMS_PER_STEP, type Steps } from '../../../base/steps.js';
import { hasConflict, separateStaged, type StagedFrame, withMergeableRows } from '../rows/received-rows.js';
import type { Rows } from '../rows/rows.js';
import type { TypeObservers } from '../changes/type-observers.js';

/** The parts of the replica into which frames are merged. */
interface ReplicaParts extends ReplicaCore {
  readonly actors: ActorTable;
  readonly pager: Pager;
  readonly rows: Rows;
  keyCellOf(cell: number): number;
  settle(cell: number): void;
  /** Earlier states of cells, for open snapshots. `save` must be called before a cell changes. */
  readonly beforeImages: BeforeImages;
  readonly onMerge: TypeObservers<boolean>;
}

/** Sees each cell into which a received state is merged. `context` covers what it had seen. It must not use the store. */
export interface MergeObserver {
  before(cell: number): void;
  after(cell: number, context: VersionVector): void;
}

/** If more abandoned frames wait for cleanup, the oldest is cleaned up at once. */
const MAX_ABANDONED = 8;

export class FrameMerger implements MergeTarget {
  /** Large frames that are applied but not yet merged. */
  overlay: Overlay | undefined;
  observer: MergeObserver | undefined;
  /** Gets the bounded counters that a dropped tombstone may concern. `check` follows once the store can be used. */
  counters: { note(cell: number): void; check(): void } | undefined;
  #lastOverlayId = 0;
  readonly #replica: ReplicaParts;
  /** The staging areas of large frames that are still arriving. Their cells must not be dropped. */
  readonly #openAreas = new Set<StagingArea>();
  /**
   * The staging areas of frames that will never be applied, oldest first. Their values must be released, and the cells
   * that were created for them removed. A frame can have millions of cells, so `advance` does that in the background.
   */
  readonly #abandoned: StagingArea[] = [];

  constructor(replica: ReplicaParts) {
    this.#replica = replica;
  }

  /**
   * Applies frames in one step.
   * @param isLarge whether to merge the cells lazily. If so, the caller must not reuse the `slots` of the frames
   */
  apply(frames: readonly DecodedFrame[], isLarge: boolean = frames.some(({ area }) => area !== undefined)): void {
    if (isLarge) return this.#applyLarge(frames);
    // A frame with `removesOmitted` changes cells that it does not list, so no cell may still wait in the overlay.
    if (frames.some(({ removesOmitted }) => removesOmitted)) this.finish();
    const mergeable = withMergeableRows(this.#replica, frames);
    if (frames.length === 1) this.#applyOne(mergeable[0] as DecodedFrame);
    else this.#applyJointly(mergeable);
    this.counters?.check();
  }

  /**
   * Releases the states of a small frame that will not be applied. The cells that were created for it become ghosts.
   */
  discard({ cells, heads, slots }: DecodedFrame): void {
    cells.forEach((cell, i) => {
      this.#replica.type(cell).free(slots, heads[i] as number);
      this.#replica.reindex(cell);
    });
  }

  /** The usual case: merges each cell under the version vector, and then raises the version vector. */
  #applyOne(frame: DecodedFrame): void {
    const { vv, beforeImages } = this.#replica;
    for (let i = 0; i < frame.cells.length; i++) {
      const cell = frame.cells[i] as number;
      // An earlier large frame may still hold a state for this cell, which must be merged first.
      this.overlay?.resolve(cell);
      // Open snapshots keep the state from before the merge.
      beforeImages.save(cell);
      this.#replica.settle(cell);
      this.#mergeCell(cell, vv, frame, frame.heads[i] as number);
    }
    if (frame.removesOmitted) this.#sweepOmittedCells(frame);
    vv.join(frame.top);
  }

  /**
   * Like `#applyOne`, for frames that complement each other: each leaves out writes that another one brings. That
   * happens when a node receives the changes of different nodes from different peers
   * (sync/replication/source-selection.ts).
   *
   * The version vector must not rise between these frames (H4 in docs/internals/replication.md). Example: the first frame has a
   * `top` that covers eu:1, but leaves that write to the second frame. Under the raised vector, eu:1 would count as
   * seen and removed. So each cell of a causal type has its own context: the version vector before the step, joined
   * with the `top` of each frame that has contained the cell so far.
   */
  #applyJointly(frames: readonly DecodedFrame[]): void {
    const { vv, beforeImages } = this.#replica;
    /** Cell → its context, for the cells that occurred in an earlier frame of this call. */
    const contexts = new Map<number, VersionVector>();
    /** The context of all other cells. */
    let defaultContext = vv;
    for (const frame of frames) {
      // `raised.raise(context)` is the context joined with `top`. Only later frames use the result.
      const raised = new RaisedContexts(frame.top);
      const hasSuccessor = frame !== frames.at(-1);
      for (let i = 0; i < frame.cells.length; i++) {
        const cell = frame.cells[i] as number;
        const context = contexts.get(cell) ?? defaultContext;
        this.overlay?.resolve(cell);
        beforeImages.save(cell);
        if (frame === frames[0]) this.#replica.settle(cell);
        this.#mergeCell(cell, context, frame, frame.heads[i] as number);
        if (hasSuccessor && this.isCausal(cell)) contexts.set(cell, raised.raise(context));
      }
      if (frame.removesOmitted) this.#sweepOmittedCells(frame);
      if (frame.removesOmitted && hasSuccessor) {
        // The frame has determined the state of the omitted cells too, so it raises the context of every cell.
        for (const [cell, context] of contexts) contexts.set(cell, raised.raise(context));
        defaultContext = raised.raise(defaultContext);
      }
    }
    for (const { top } of frames) vv.join(top);
  }

  /** Advances the version vector at once and merges each cell on first use. */
  #applyLarge(frames: readonly DecodedFrame[]): void {
    const { vv, cells, ghostFloor: ownFloor } = this.#replica;
    // There is at most one overlay.
    this.finish();
    for (const { makeRoom } of frames) makeRoom?.();
    this.#lastOverlayId++;
    // The cells are merged after `vv` has risen, so keep the present vector as their context.
    const contextBefore = vv.clone();
    this.overlay = new Overlay(this.#lastOverlayId, this, frames, contextBefore, cells.end);
    for (const { area, top, removesOmitted, ghostFloor } of frames) {
      if (area !== undefined) this.#openAreas.delete(area);
      if (removesOmitted) ownFloor.join(ghostFloor);
      vv.join(top);
    }
    // A handle (the API object of a key) caches the number of its cell, and would read the unmerged state. Invalidate
    // these caches: the next lookup merges the overlay into the cell.
    cells.lookupVersion++;
  }

  /** Merges the cells of a frame that do not grow. The caller must apply the frame in the same step. */
  *freeAhead(frame: DecodedFrame, area: StagingArea): Steps<void> {
    const { beforeImages, cells, changes, vv } = this.#replica;
    for (let cell = 1; cell < cells.end; cell++) {
      if (cell % ITEMS_PER_STEP === 0) yield;
      if (area.has(cell) && area.spool?.grows(cell) !== true && this.#mergesAlone(cell, area)) {
        area.load(cell);
        const head = area.takeState(cell);
        beforeImages.save(cell);
        this.#mergeCell(cell, vv, frame, head);
        area.releaseState(cell, head);
      } else if (frame.removesOmitted && cells.exists(cell) && area.omits(cell)) {
        this.forgetCoveredWrites(cell, frame.ghostFloor);
        // The cell may be dropped before the watchers of its key have seen it in the feed.
        if (cells.isChild(cell)) changes.touch(this.#replica.keyCellOf(cell));
      }
    }
  }

  /** A row that may have to be separated waits for the overlay, together with its fields. */
  #mergesAlone(cell: number, area: StagingArea): boolean {
    const { rows } = this.#replica;
    if (!this.#replica.isContainer(cell)) return !area.hasRowAbove(cell);
    return rows.isFolded(cell) && rows.accepts(cell, area.rowOf(cell));
  }

  /** Merges the overlay into a cell and, for a container such as a set or map, into all cells below it. */
  resolveTree(cell: number): void {
    const { overlay } = this;
    const replica = this.#replica;
    if (overlay === undefined || cell === NO_CELL) return;
    overlay.resolve(cell);
    if (!replica.isContainer(cell) || replica.rows.isFolded(cell)) return;
    overlay.resolveChildren(cell);
    // Only a map has children of other types. Its fields can be containers themselves.
    if (replica.type(cell).childTypes === undefined) return;
    for (const child of this.children(cell)) if (replica.isContainer(child)) overlay.resolveChildren(child);
  }

  /** Whether cells must still be merged, or cleaned up after an abandoned frame. */
  get hasWork(): boolean {
    return this.overlay !== undefined || this.#abandoned.length > 0;
  }

  /** Does one slice of background work, for about `maxCells` cells. Merging takes priority over cleanup. */
  advance(maxCells: number): void {
    if (this.overlay === undefined) return this.#cleanUpAbandoned(maxCells);
    this.overlay.advance(maxCells);
    if (this.overlay.pending > 0) return;
    this.overlay = undefined;
    this.counters?.check();
  }

  /** Merges the rest of all large frames. */
  finish(): void {
    if (this.overlay !== undefined) this.advance(Number.POSITIVE_INFINITY);
  }

  // Frames that are still arriving.

  /** Opens a staging area for a large frame. The caller must apply or abandon it. */
  openStagingArea(): StagingArea {
    const area = new StagingArea(this.#replica, new Slots(this.#replica.actors));
    // Its values may move to disk when memory is short.
    area.slots.arena.useDisk(this.#replica.host.disk);
    this.#openAreas.add(area);
    return area;
  }

  /** The memory of the slots in open staging areas, which `Replica.bytes` omits. */
  get stagedBytes(): number {
    return [...this.#openAreas].reduce((sum, { slots }) => sum + slots.bytes, 0);
  }

  /** Whether a frame that is still arriving refers to the cell by its number. */
  isArriving(cell: number): boolean {
    for (const area of this.#openAreas) if (area.refersTo(cell)) return true;
    return false;
  }

  /**
   * Cleans up after a frame that will not be applied. `reindex` lists the empty cells that were created for it as
   * ghosts, so that they are dropped later (ghosts.ts).
   * @param cells the cells of the frame
   */
  abandon(cells: StagingArea | readonly number[]): void {
    if (cells instanceof StagingArea) {
      cells.spool?.close();
      this.#abandoned.push(cells);
    } else for (const cell of cells) this.#replica.reindex(cell);
    if (this.#abandoned.length > MAX_ABANDONED) this.#cleanUpAbandoned(Number.POSITIVE_INFINITY);
  }

  /** Cleans up about `maxCells` cells of the oldest abandoned frame. */
  #cleanUpAbandoned(maxCells: number): void {
    const [area] = this.#abandoned;
    if (area === undefined || !area.releaseStates(maxCells, (cell) => this.#replica.reindex(cell))) return;
    this.#abandoned.shift();
    this.#openAreas.delete(area);
  }

  // Callbacks for the overlay (`MergeTarget`).

  /** The staging area of a frame. Creates one for a small frame that is applied together with a large frame. */
  areaOf(frame: DecodedFrame): StagingArea {
    if (frame.area !== undefined) return frame.area;
    const area = new StagingArea(this.#replica, frame.slots);
    frame.cells.forEach((cell, i) => area.add(cell, frame.heads[i] as number));
    return area;
  }

  /** @internal */
  conflictAt(cell: number, frames: readonly StagedFrame[]): number {
    const { cells } = this.#replica;
    if (!cells.exists(cell)) return NO_CELL;
    const map = cells.isChild(cell) ? cells.parent(cell) : cell;
    return hasConflict(this.#replica, map, frames) ? map : NO_CELL;
  }

  /** @internal */
  separateRows(map: number, frames: readonly StagedFrame[]): Iterable<number> {
    const { beforeImages } = this.#replica;
    beforeImages.mergedOverlay = this.overlay?.id;
    try {
      return separateStaged(this.#replica, map, frames);
    } finally {
      beforeImages.mergedOverlay = undefined;
    }
  }

  isCausal(cell: number): boolean {
    return this.#replica.type(cell).causal;
  }

  children(cell: number): Iterable<number> {
    return this.#replica.containers.children(cell);
  }

  /**
   * Merges one cell of a large frame.
   *
   * `beforeImages.save` normally preserves the unmerged state for all open snapshots. But a snapshot that was opened
   * after the frame was applied must show the merged state. While `mergedOverlay` is set, `save` skips those snapshots.
   * This method, `adoptInlineSlot` and `removeOmitted` keep it set throughout, because `reindex` calls `save` too.
   */
  mergeFromOverlay(cell: number, context: VersionVector, frame: DecodedFrame, head: number): void {
    const { beforeImages } = this.#replica;
    beforeImages.mergedOverlay = this.overlay?.id;
    beforeImages.save(cell);
    this.#mergeCell(cell, context, frame, head);
    beforeImages.mergedOverlay = undefined;
  }

  /**
   * The fast path for a new cell. The staging area has already put the received state, a single slot, into the cell's
   * *inline* slot (the slot within the cell's record). Makes that slot the state, or returns false if the cell needs a
   * real merge.
   */
  adoptInlineSlot(cell: number, context: VersionVector, frame: DecodedFrame): boolean {
    const { slots, cells, beforeImages } = this.#replica;
    cells.records.packIfDue();
    const slot = inlineSlotOf(cell);
    const isNewWrite = slots.dot(slot) > context.get(slots.actor(slot));
    // A real merge is needed if the cell has a local state by now, or if this replica has seen the write before.
    if (cells.head(cell) !== NO_SLOT || !isNewWrite) return false;
    beforeImages.mergedOverlay = this.overlay?.id;
    beforeImages.save(cell);
    this.observer?.before(cell);
    cells.setHead(cell, slot);
    if (this.#replica.type(cell).isRebalanced === true) this.counters?.note(cell);
    this.#noteMerged(cell, this.#replica.type(cell), slot, frame, isNewWrite);
    this.observer?.after(cell, context);
    beforeImages.mergedOverlay = undefined;
    return true;
  }

  /** Applies a large full frame to a cell that it omits. */
  removeOmitted(cell: number, frame: DecodedFrame): void {
    const { beforeImages } = this.#replica;
    beforeImages.mergedOverlay = this.overlay?.id;
    this.forgetCoveredWrites(cell, frame.ghostFloor);
    beforeImages.mergedOverlay = undefined;
  }

  // Cells.

  /**
   * Merges a received state into the local state of a cell. The caller must have called `beforeImages.save`.
   * @param otherHead the first slot of the received state, in `frame.slots`
   */
  #mergeCell(cell: number, context: VersionVector, frame: DecodedFrame, otherHead: number): void {
    const { slots, cells } = this.#replica;
    this.observer?.before(cell);
    // Compaction moves stored values, so it is safe only between changes of cells, as here.
    slots.compact();
    // `type.merge` sets this flag if it adds writes. Returning it with the new head would allocate an object per cell.
    slots.hasNewDots = false;
    // If the merge needs a new slot, it prefers the inline slot, which lies within the cell's own record.
    slots.inline = inlineSlotOf(cell);
    const type = this.#replica.type(cell);
    const head = cells.head(cell);
    if (head === NO_SLOT && type.isRebalanced === true) this.counters?.note(cell);
    slots.mayDropSums = frame.removesOmitted;
    slots.floorOfOmitted = frame.removesOmitted ? frame.ghostFloor : undefined;
    const newHead = type.merge(slots, head, context, frame.slots, otherHead, frame.top);
    slots.mayDropSums = false;
    slots.floorOfOmitted = undefined;
    if (newHead !== head) cells.setHead(cell, newHead);
    this.#noteMerged(cell, type, newHead, frame, slots.hasNewDots);
    this.observer?.after(cell, context);
  }

  /**
   * Updates the indexes and the changes feed after a frame was merged into a cell.
   * @param hasNewDots whether the frame brought writes that the cell lacked
   */
  #noteMerged(cell: number, type: Crdt, head: number, frame: DecodedFrame, hasNewDots: boolean): void {
    const { slots, changes, onMerge } = this.#replica;
    onMerge.notify(type.tag, cell, hasNewDots);
    // `reindex` skips the expiry index until the replica-wide flag `mayExpire` is set. So set it when the first key
    // with an expiry arrives.
    if (!slots.mayExpire && type.expiry !== undefined)
      slots.mayExpire = head !== NO_SLOT && type.expiry.time(slots, head) !== NEVER;
    // A frame with `removesOmitted` can also remove entries without bringing new dots. Watchers must notice that.
    if (hasNewDots || frame.removesOmitted) changes.touch(cell);
    this.#replica.reindex(cell);
  }

  /** Removes content from all cells that a full frame omits. */
  #sweepOmittedCells(frame: DecodedFrame): void {
    const listed = new Set(frame.cells);
    this.#replica.cells.forEach((cell) => {
      if (!listed.has(cell)) this.forgetCoveredWrites(cell, frame.ghostFloor);
    });
    this.#replica.ghostFloor.join(frame.ghostFloor);
  }

  /**
   * For a cell that a full frame omits: removes the writes that the sender's ghost floor covers. The sender has seen
   * and removed these writes, and has dropped the ghost of the cell since.
   */
  forgetCoveredWrites(cell: number, ghostFloor: VersionVector): void {
    const { slots, cells, changes, beforeImages } = this.#replica;
    if (!cells.exists(cell)) return;
    cells.records.packIfDue();
    const head = cells.head(cell);
    if (head === NO_SLOT) return;
    if (this.#replica.type(cell).isRebalanced === true) this.counters?.note(cell);
    beforeImages.save(cell);
    slots.inline = inlineSlotOf(cell);
    cells.setHead(cell, this.#replica.type(cell).forget(slots, head, ghostFloor));
    this.#replica.reindex(cell);
    changes.touch(cell);
  }
}
