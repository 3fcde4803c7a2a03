/**
 * Compares this node's replica with a peer's replica, and repairs the cells that differ. This side drives the
 * comparison, and the peer answers (responder.ts).
 *
 * Writes continue meanwhile, so both sides hash their cells as of the *cut*, a version vector that both have reached.
 * This pass over the cells, the *walk*, distributes them over hash *buckets*, which form *groups*. A bucket with
 * changes after the cut is *excluded* from the comparison. The requester then narrows down the differences:
 *
 *   it sends   the peer answers                             handled by
 *   ASK        CUT                                          `startWalk`
 *              TOTAL: one digest of all cells               `#compareTotals`
 *   EXCLUDED   GROUPS: a digest per group                   `#compareGroups`
 *   OPEN       BUCKETS: a digest per bucket of a group      `#compareBuckets`
 *   LIST       CELLS: a digest per cell of some buckets     `#compareCells`
 *   REPAIR     REPAIR: its own state of a differing cell    `#receiveState`
 *
 * The requester sends END after the repairs, or as soon as a level shows no difference.
 *
 * The base class runs the two long local jobs in steps: `walk`, and `list`, which lists the cells of the differing
 * buckets. It calls `finishWalk` or `finishList` when the job is done.
 */
import type { Digest } from '../../store/replica/digests/digest.js';
import { CellList, type ListedCell } from '../../store/replica/digests/digest-walk.js';
import type { CellPath } from '../../store/replica/cells/cell-path.js';
import type { Replica } from '../../store/replica/replica.js';
import type { Link } from '../link.js';
import { differingBuckets, differingGroups, totalOf } from './bucket-digests.js';
import {
  ABSENT,
  Comparison,
  type ComparisonResult,
  pathAsText,
  isSameDigest,
  MAX_REPAIRED,
  wrongSide,
} from './comparison.js';
import { type CellState, type DigestMessage, MAX_BITS, MIN_BITS, fittingPaths } from './digest-message.js';

/** Maximum number of buckets whose cells are compared one by one. Later comparisons find further differences. */
const MAX_LISTED_BUCKETS = 64;
/** Maximum number of cells that the other side may list. */
const MAX_THEIR_CELLS = 65_536;
/** Maximum number of differing cells that the END message names. */
const MAX_REPORTED_PATHS = 100;
/** The targeted number of cells per bucket. MIN_BITS and MAX_BITS limit the resulting number of buckets. */
const CELLS_PER_BUCKET = 4;

/**
 * What to do with differences:
 *
 *   report   only reports them. Used for a comparison that an operator has requested
 *   repair   repairs cells of which one side has clearly lost data. Used in the background
 *   guess    also repairs cells for which it is unclear which side is right. An operator must allow this
 */
export type RepairMode = 'report' | 'repair' | 'guess';

export interface RequestOptions {
  readonly id: number;
  /** Whether an operator is waiting for the result. */
  readonly urgent: boolean;
  readonly mode: RepairMode;
  /** A new random number each time. It distributes the cells over the buckets. */
  readonly seed: number;
}

interface Difference {
  /** Identifies the cell on both sides: the type and name of the cell and of its parents. */
  readonly path: CellPath;
  readonly ownDigest: Digest;
}

export class Requester extends Comparison {
  readonly #mode: RepairMode;
  readonly #seed: number;
  /** log2 of the number of buckets. */
  readonly #bucketBits: number;
  /** The other side's digest of everything. */
  #theirTotal: (DigestMessage & { readonly kind: 'total' }) | undefined;
  #haveComparedTotals = false;
  /** Groups whose buckets were requested and have not arrived. */
  readonly #requestedGroups = new Set<number>();
  readonly #differingBuckets: number[] = [];
  readonly #theirCells: ListedCell[] = [];
  #hasAllTheirCells = false;
  /** Undefined until the cells of both sides were compared. */
  #differences: readonly Difference[] | undefined;
  /** The differing cells for which this side has sent REPAIR and awaits the reply, by `pathAsText`. */
  readonly #awaitedStates = new Map<string, Difference>();

  /** Starts the comparison. */
  constructor(replica: Replica, link: Link, options: RequestOptions, send: (message: DigestMessage) => void) {
    super(replica, link, options, send);
    this.#mode = options.mode;
    this.#seed = options.seed;
    const buckets = (replica.cells.end + replica.slots.foldedFields) / CELLS_PER_BUCKET;
    this.#bucketBits = Math.min(MAX_BITS, Math.max(MIN_BITS, Math.ceil(Math.log2(buckets))));
    const { id, urgent, seed } = options;
    send({ kind: 'ask', id, urgent, bits: this.#bucketBits, seed, vv: replica.vv });
  }

  /** Does nothing: the other side chooses the cut (the version vector to compare at), and sends it. */
  protected awaitCut(): void {}

  protected handle(message: DigestMessage): void {
    switch (message.kind) {
      case 'cut':
        if (this.walk === undefined) this.startWalk(message.vv, this.#seed, this.#bucketBits);
        return;
      case 'later':
        // The peer cannot compare at the moment.
        return this.abortBothSides(message.reason);
      case 'total':
        this.#theirTotal = message;
        return this.#compareTotals();
      case 'groups':
        return this.#compareGroups(message.excluded, message.sums);
      case 'buckets':
        return this.#compareBuckets(message.group, message.sums);
      case 'cells':
        return this.#receiveCells(message.cells, message.last);
      case 'repair':
        return this.#receiveState(message.cell);
      default:
        throw wrongSide(message.kind);
    }
  }

  protected finishWalk(): void {
    this.#compareTotals();
  }

  /**
   * Compares the digests of all cells, and requests the group digests unless they match. Called when the local walk
   * ends and when TOTAL arrives. These happen in either order, and only the later call proceeds.
   */
  #compareTotals(): void {
    const { walk } = this;
    if (walk?.done !== true || this.#theirTotal === undefined || this.#haveComparedTotals) return;
    this.#haveComparedTotals = true;
    // Totals are only comparable if neither side has excluded a bucket because of newer changes.
    const areComparable = !this.#theirTotal.isAnyExcluded && walk.excludedShare === 0;
    if (areComparable && isSameDigest(totalOf(walk), this.#theirTotal.total)) return this.#complete();
    this.send({ kind: 'excluded', id: this.id, excluded: walk.excluded });
  }

  /** Handles GROUPS: requests the bucket digests of each group that differs. */
  #compareGroups(excluded: Uint8Array, theirs: Int32Array): void {
    const { walk } = this;
    if (walk?.done !== true) return;
    // Also exclude the buckets that the peer has excluded, so that both sides compare the same buckets.
    walk.excludeAll(excluded);
    for (const group of differingGroups(walk, theirs)) this.#requestedGroups.add(group);
    if (this.#requestedGroups.size === 0) return this.#complete();
    this.send({ kind: 'open', id: this.id, numbers: [...this.#requestedGroups] });
  }

  /** Handles BUCKETS for one group. After the last group, both sides list the cells of the differing buckets. */
  #compareBuckets(group: number, theirs: Int32Array): void {
    const { walk } = this;
    if (walk?.done !== true) return;
    const wasRequested = this.#requestedGroups.delete(group);
    if (!wasRequested) return;
    this.#differingBuckets.push(...differingBuckets(walk, group, theirs));
    if (this.#requestedGroups.size > 0) return;
    if (this.#differingBuckets.length === 0) return this.#complete();
    const numbers = this.#differingBuckets.slice(0, MAX_LISTED_BUCKETS);
    this.list = new CellList(this.replica, walk, numbers);
    this.send({ kind: 'list', id: this.id, numbers });
  }

  protected finishList(): void {
    this.#compareCells();
  }

  #receiveCells(cells: readonly ListedCell[], last: boolean): void {
    this.#theirCells.push(...cells);
    if (this.#theirCells.length > MAX_THEIR_CELLS) return this.abortLocally('the other side lists too much');
    this.#hasAllTheirCells = last;
    this.#compareCells();
  }

  /**
   * Finds the differing cells and starts their repair. Does nothing until the cell lists of both sides are complete.
   */
  #compareCells(): void {
    if (this.list?.done !== true || !this.#hasAllTheirCells || this.#differences !== undefined) return;
    const found = differencesOf(this.list.found, this.#theirCells);
    // A cell is not lost if this side has merely dropped its tombstone during the comparison.
    this.#differences = found.filter(({ path }) => !this.wasDropped(path));
    const repairable = this.#differences.filter(({ path }) => fittingPaths([path]) === 1);
    if (this.#mode === 'report' || repairable.length === 0) return this.#complete();
    for (const difference of repairable.slice(0, MAX_REPAIRED)) {
      this.#awaitedStates.set(pathAsText(difference.path), difference);
      this.sendState(difference.path, { isAnswer: false, mayGuess: this.#mode === 'guess' });
    }
  }

  /** Repairs a cell with the state that the other side has sent in answer to this side's state. */
  #receiveState(cell: CellState): void {
    const pathText = pathAsText(cell.path);
    const difference = this.#awaitedStates.get(pathText);
    if (!cell.isAnswer || difference === undefined) return;
    // `repair` skips the cell if it has changed here since its digest was computed.
    this.repair(cell, difference.ownDigest);
    this.#awaitedStates.delete(pathText);
    if (this.#awaitedStates.size === 0) this.#complete();
  }

  /** Ends the comparison with a result: the differences found, if there are any. */
  #complete(): void {
    this.#endBothSides({ compared: true, reason: '' });
  }

  protected abortBothSides(reason: string): void {
    this.#endBothSides({ compared: false, reason });
  }

  #endBothSides({ compared, reason }: Pick<ComparisonResult, 'compared' | 'reason'>): void {
    const paths = (this.#differences ?? []).map(({ path }) => path);
    // `paths` covers at most MAX_LISTED_BUCKETS buckets, so count one cell for each further differing bucket. If the
    // listed buckets differed only by concurrent changes, no difference is confirmed, and the others do not count.
    const unlistedBuckets = Math.max(0, this.#differingBuckets.length - MAX_LISTED_BUCKETS);
    const differing = paths.length === 0 ? 0 : paths.length + unlistedBuckets;
    this.send({
      kind: 'end',
      id: this.id,
      compared,
      differing,
      paths: paths.slice(0, Math.min(fittingPaths(paths), MAX_REPORTED_PATHS)),
    });
    this.finish({ compared, reason, differing: paths, differingCount: differing });
  }
}

/** The cells with different digests on the two sides. A cell that has changed since the cut (`isNewer`) is left out. */
function differencesOf(ownCells: readonly ListedCell[], theirCells: readonly ListedCell[]): Difference[] {
  const unmatched = new Map(theirCells.map((cell) => [pathAsText(cell), cell]));
  const found: Difference[] = [];
  for (const own of ownCells) {
    const theirs = unmatched.get(pathAsText(own)) ?? { ...ABSENT, isNewer: false };
    unmatched.delete(pathAsText(own));
    if (!own.isNewer && !theirs.isNewer && !isSameDigest(own, theirs)) found.push({ path: own, ownDigest: own });
  }
  // The remaining cells exist only on the other side.
  for (const theirs of unmatched.values())
    if (!theirs.isNewer && !isSameDigest(theirs, ABSENT)) found.push({ path: theirs, ownDigest: ABSENT });
  return found;
}
