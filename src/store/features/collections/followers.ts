/**
 * The live queries of clients, which work by invalidation. A *follower* only notifies its owner that the result of a
 * query may have changed. The owner reruns the query when it has time (a *read*), and does so through `track`, so that
 * the follower learns which documents the read has found. A follower never searches itself, because a search at another
 * time could find other documents than the client has received.
 *
 * A follower is notified if a changed document was in the result of the last read, or matches the query now. A match
 * does not notify if it sorts after a full result, one that has reached the query's limit. If the follower does not
 * know the result, it is notified of every change in the collection. That is the case before the first read, after a
 * failed read, and while the result has too many documents to track.
 *
 * Example: a read of `state` = "queued" has found the document `a`. The follower is notified if `a` becomes "done" (it
 * was in the result), or if `b` becomes "queued" (it matches now). It is not notified if `c` goes from "running" to
 * "done".
 *
 * Comparing the changed documents with many queries can take several calls of `notify`. The followers are notified at
 * the end of such a *comparison*, so that each reads only once. Documents that change meanwhile wait for the next one.
 * If writes continue for too long during a comparison, it is given up, and all followers are notified.
 *
 * The path of a change:
 *
 *   1. `note` adds the document to `#toCompare`.
 *   2. `notify` runs a comparison, which empties `#toCompare`, and adds the affected followers to `#toNotify`.
 *   3. When the comparison has ended, `notify` calls the `changed` callback of each follower in `#toNotify`.
 *
 * A document is identified by the number of its *cell*, its record in the store. Some time after a deletion, the cell
 * is *released*, and its number can be reused. A document is *shown* if readers see it: it exists, has not expired, and
 * is not hidden by a key of another type.
 *
 * Cost: about 100 bytes per query and document that it tracks.
 */
import type { Steps } from '../../../base/steps.js';
import { NO_CELL } from '../../replica/cells/cells.js';
import { Anchors, QUERIES_PER_READ } from './anchors.js';
import type { Documents } from './documents.js';
import type { CheckedQuery } from './query.js';
import { compareValues } from './value-order.js';
import { MAX_CHANGED_ELEMENTS } from '../../replica/changes/watch.js';

/** Tracking this many documents takes about a millisecond. */
const MAX_TRACKED = 4096;
/**
 * The work budget for comparisons in one step: a few milliseconds. The unit of work is the time to read one small
 * document. All work is added to the running counter `Documents.workUnits`.
 */
export const COMPARED_PER_STEP = 4096;
/** Each changed document adds this much to the budget, so that comparisons with few queries keep up with the writes. */
const BUDGET_PER_CHANGE = 8;
/**
 * A comparison is abandoned after it has paused in this many steps that brought new changes. Those changes pile up
 * meanwhile, so each following comparison would take even longer.
 */
const MAX_PAUSES_UNDER_WRITES = 16;
/** Approximate memory per tracked document, and per value under which `#anchors` indexes a query. */
const TRACKED_BYTES = 100;
const ANCHOR_VALUE_BYTES = 250;

/** A read in steps, which adds the documents that it finds to `found`, in the order of the query. */
type Read<Y, R> = (found: number[]) => Generator<Y, R, undefined>;

export interface Follower {
  /** Whether the follower is notified of every change in the collection, because it does not know its result. */
  readonly followsAll: () => boolean;
  /** Runs `read` and tracks the documents that it finds. If it finds more than `max`, all documents are followed. */
  readonly track: <Y, R>(read: Read<Y, R>, max?: number) => Generator<Y, R, undefined>;
  /** Notifies the followers of the collection now. Returns false if there were too many changes to compare all. */
  readonly catchUp: () => boolean;
  /**
   * The documents that may have entered, changed in or left the result since the last call: each one's key, with its
   * cell if it matches now, and NO_CELL otherwise. Undefined if they are unknown; the owner must then rerun the query.
   */
  readonly takeChanges: () => (readonly [key: string, document: number])[] | undefined;
  /** Approximate memory, besides that of the query itself. */
  readonly usedBytes: () => number;
  readonly end: () => void;
}

/** The internal state of a `Follower`. */
interface FollowerState {
  readonly query: CheckedQuery;
  readonly changed: () => void;
  /** The documents that the last read has found. */
  documents: Set<number>;
  /**
   * The last document of the result, if the result has reached its limit: a document that sorts after it cannot enter
   * the result. Undefined during a read.
   */
  last: number | undefined;
  /** The keys for `takeChanges`; undefined before its first call, and if there are too many. */
  touched: Set<string> | undefined;
  hasEnded: boolean;
}

export class Followers {
  readonly #documents: Documents;
  readonly #noteChanges: () => boolean;
  /** Indexes each query by one of its conditions (its *anchor*), to find the queries that a document may match. */
  readonly #anchors: Anchors<FollowerState>;
  /** For each document: the followers that had it in their last result. */
  readonly #byDocument = new Map<number, Set<FollowerState>>();
  readonly #followers = new Set<FollowerState>();
  /** The followers that do not know their result, and so are notified of every change. */
  readonly #followingAll = new Set<FollowerState>();
  /** Documents that may have changed since they were last compared. */
  readonly #toCompare = new Set<number>();
  /** The followers that `notify` calls when the current comparison ends. */
  readonly #toNotify = new Set<FollowerState>();
  /** Whether any document was noted or released since the last call of `notify`. */
  #hasChange = false;
  /** The comparison in progress, which the next `notify` resumes. */
  #comparison: Steps<void> | undefined;
  /** The document that is being compared. `forget` resets this if the document's cell is released during a pause. */
  #currentDocument: number = NO_CELL;
  #pausesUnderWrites = 0;
  /** The additional budget for the next `notify`: BUDGET_PER_CHANGE for each newly noted document. */
  #budgetForChanges = 0;
  #pauseAtWorkUnits = 0;
  /**
   * A logical clock that shows whether a document has changed since a read began. It advances in each call of `notify`
   * that has changes or a comparison to process.
   */
  #round = 0;
  /** The number of reads in progress. */
  #runningReads = 0;
  /** The documents that have changed while any read was in progress, each with the `#round` of its last change. */
  readonly #changedDuringReads = new Map<number, number>();

  /** @param noteChanges calls `note` for a batch of the pending changes; returns true if none are left */
  constructor(documents: Documents, noteChanges: () => boolean) {
    this.#documents = documents;
    this.#noteChanges = noteChanges;
    this.#anchors = new Anchors(documents);
  }

  get isEmpty(): boolean {
    return this.#anchors.isEmpty;
  }

  /** Whether `notify` has documents to compare. */
  get hasWork(): boolean {
    return this.#comparison !== undefined || this.#toCompare.size > 0;
  }

  /**
   * Adds a follower for a query. `changed` is called whenever the result may differ from the result of the last read.
   * The calls come from `notify`, or from the end of a read.
   */
  add(query: CheckedQuery, changed: () => void): Follower {
    const follower: FollowerState = {
      query,
      changed,
      documents: new Set(),
      last: undefined,
      touched: undefined,
      hasEnded: false,
    };
    const removeAnchor = this.#anchors.add(follower, query.filters);
    this.#followers.add(follower);
    this.#followingAll.add(follower);
    // A query is indexed under each value of its anchor. Estimate their number by the condition with the most values.
    const anchorValues = Math.max(0, ...query.filters.map(({ values }) => values?.length ?? 0));
    return {
      usedBytes: () => anchorValues * ANCHOR_VALUE_BYTES + follower.documents.size * TRACKED_BYTES,
      followsAll: () => this.#followingAll.has(follower),
      track: (read, max = MAX_TRACKED) => this.#track(follower, read, max),
      catchUp: () => this.#catchUp(),
      takeChanges: () => this.#takeChanges(follower),
      end: () => {
        follower.hasEnded = true;
        removeAnchor();
        this.#remove(follower);
      },
    };
  }

  #catchUp(): boolean {
    const areAllNoted = this.#noteChanges();
    this.notify(COMPARED_PER_STEP);
    return areAllNoted && !this.hasWork;
  }

  #takeChanges(follower: FollowerState): [key: string, document: number][] | undefined {
    const documents = this.#documents;
    const keys = this.#catchUp() ? follower.touched : undefined;
    follower.touched = new Set();
    // Other documents were compared with the last one's new value, so some that enter may have been passed over.
    const { last } = follower;
    if (keys === undefined || (last !== undefined && (!documents.isShown(last) || keys.has(documents.keyOf(last)))))
      return undefined;
    // The owner may push the last document out of the result.
    follower.last = undefined;
    return Array.from(keys, (key) => {
      const document = documents.cellOf(key);
      if (document === NO_CELL || !documents.matches(document, follower.query.filters)) return [key, NO_CELL];
      this.#trackFurther(follower, document);
      return [key, document];
    });
  }

  /** Adds a document to those of the last read. */
  #trackFurther(follower: FollowerState, document: number): void {
    if (this.#followingAll.has(follower)) return;
    if (follower.documents.size >= MAX_TRACKED) {
      this.#replaceDocuments(follower, []);
      return void this.#followingAll.add(follower);
    }
    follower.documents.add(document);
    this.#byDocument.set(document, (this.#byDocument.get(document) ?? new Set<FollowerState>()).add(follower));
  }

  /** Queues a follower that a document affects. */
  #touch(follower: FollowerState, document: number): void {
    this.#toNotify.add(follower);
    if (follower.touched?.size === MAX_CHANGED_ELEMENTS) follower.touched = undefined;
    follower.touched?.add(this.#documents.keyOf(document));
  }

  #remove(follower: FollowerState): void {
    this.#replaceDocuments(follower, []);
    this.#followers.delete(follower);
    this.#followingAll.delete(follower);
    this.#toNotify.delete(follower);
    if (!this.isEmpty) return;
    // The last follower has ended, so drop the pending work.
    this.#comparison = undefined;
    this.#toCompare.clear();
  }

  /** Notes a document that may have changed. */
  note(document: number): void {
    if (this.isEmpty) return;
    const { size } = this.#toCompare;
    this.#toCompare.add(document);
    if (this.#toCompare.size > size) this.#budgetForChanges += BUDGET_PER_CHANGE;
    this.#hasChange = true;
  }

  /** Must be called before the cell of a deleted document is released. Queues the followers that had found it. */
  forget(document: number): void {
    this.#toCompare.delete(document);
    if (this.#currentDocument === document) this.#currentDocument = NO_CELL;
    this.#hasChange = true;
    // Record the next round, so that the change also counts for a read that began in the current round.
    if (this.#runningReads > 0) this.#changedDuringReads.set(document, this.#round + 1);
    for (const follower of this.#byDocument.get(document) ?? []) this.#touch(follower, document);
    for (const follower of this.#followingAll) this.#touch(follower, document);
  }

  /**
   * Starts or resumes a comparison. Once the comparison ends, calls the followers that may have a new result. The
   * catalog (catalog.ts) calls this in each step.
   * @param budget the work after which the comparison pauses; `#budgetForChanges` is added to it
   */
  notify(budget: number): void {
    const hasChange = this.#hasChange;
    if (hasChange || this.hasWork) this.#round++;
    if (hasChange) for (const follower of this.#followingAll) this.#toNotify.add(follower);
    this.#hasChange = false;
    this.#pauseAtWorkUnits = this.#documents.workUnits + budget + this.#budgetForChanges;
    this.#budgetForChanges = 0;
    if (this.hasWork && this.#advanceComparison(hasChange) === 'paused') return;
    // A callback may end another follower, so check that each follower is still in the set.
    for (const follower of Array.from(this.#toNotify)) if (this.#toNotify.delete(follower)) follower.changed();
  }

  #advanceComparison(hasNewChanges: boolean): 'paused' | 'ended' {
    this.#comparison ??= this.#compareNoted();
    const step = this.#comparison.next();
    if (step.done !== true) {
      // A pause without new changes is harmless, because no backlog grows.
      if (!hasNewChanges) return 'paused';
      this.#pausesUnderWrites++;
      if (this.#pausesUnderWrites < MAX_PAUSES_UNDER_WRITES) return 'paused';
      // The comparison cannot keep up with the writes. Abandon it, and notify all followers instead.
      this.#toCompare.clear();
      for (const follower of this.#followers) {
        follower.touched = undefined;
        this.#toNotify.add(follower);
      }
    }
    this.#comparison = undefined;
    this.#pausesUnderWrites = 0;
    return 'ended';
  }

  /**
   * Compares as many documents as are noted at the start, and pauses whenever the budget is used up. A document that
   * changes again during a pause is noted again, and waits for the next comparison.
   */
  *#compareNoted(): Steps<void> {
    const documents = this.#documents;
    let left = this.#toCompare.size;
    for (const document of this.#toCompare) {
      if (left === 0) return;
      left--;
      this.#toCompare.delete(document);
      this.#currentDocument = document;
      // This loop only drives the generator. At each possible pause, it checks the budget.
      for (const _ of this.#queueAffected(document)) {
        if (documents.workUnits < this.#pauseAtWorkUnits) continue;
        yield;
        // Skip the rest of this document if it was released, deleted or hidden during the pause.
        if (this.#currentDocument !== document || !documents.isShown(document)) break;
      }
      // Do not pause after the last document, which would only delay the notifications.
      if (left === 0) continue;
      // Each document costs at least one unit of work.
      documents.workUnits++;
      if (documents.workUnits >= this.#pauseAtWorkUnits) yield;
    }
  }

  /**
   * Adds the followers that a changed document affects to `#toNotify`: first those that had it in their result, then
   * those that it matches now. Yields wherever the comparison can pause.
   */
  *#queueAffected(document: number): Steps<void> {
    const documents = this.#documents;
    if (this.#runningReads > 0) this.#changedDuringReads.set(document, this.#round);
    const tracking = this.#byDocument.get(document);
    for (const follower of tracking ?? []) this.#touch(follower, document);
    for (const follower of this.#followingAll) this.#touch(follower, document);
    // Visiting QUERIES_PER_READ followers counts as one unit of work.
    documents.workUnits += Math.floor(((tracking?.size ?? 0) + this.#followingAll.size) / QUERIES_PER_READ);
    if (!documents.isShown(document)) return;
    const candidates = new Set<FollowerState>();
    yield* this.#anchors.collect(document, candidates);
    for (const follower of candidates) {
      if (follower.hasEnded || (follower.touched === undefined && this.#toNotify.has(follower))) continue;
      if (this.#mayEnter(document, follower)) this.#touch(follower, document);
      documents.workUnits += follower.query.filters.length;
      yield;
    }
  }

  /** Whether a document fulfils the conditions, and does not come after the end of a full result. */
  #mayEnter(document: number, { query: { filters, order }, last }: FollowerState): boolean {
    const documents = this.#documents;
    if (!documents.matches(document, filters)) return false;
    if (order === undefined || last === undefined || !documents.isShown(last)) return true;
    // Using the current value of `last` is safe: if `last` has changed since the read, the follower is notified anyway.
    const difference = compareValues(documents.valueOf(document, order.field), documents.valueOf(last, order.field));
    return order.isDescending ? difference >= 0 : difference <= 0;
  }

  /** Implements `Follower.track`. The `finally` block also covers a read that fails or is cancelled. */
  *#track<Y, R>(follower: FollowerState, read: Read<Y, R>, max: number): Generator<Y, R, undefined> {
    const startRound = this.#round;
    const found: number[] = [];
    let isTracked = false;
    follower.last = undefined;
    this.#runningReads++;
    try {
      const result = yield* read(found);
      isTracked = found.length <= max;
      return result;
    } finally {
      if (!follower.hasEnded) this.#finishRead(follower, isTracked ? found : undefined, startRound);
      this.#runningReads--;
      if (this.#runningReads === 0) this.#changedDuringReads.clear();
    }
  }

  /**
   * Stores the outcome of a read, and notifies the follower at once if that outcome is already stale.
   * @param found undefined if the read has failed or found too much; all documents are then followed
   * @param startRound the value of `#round` when the read began
   */
  #finishRead(follower: FollowerState, found: readonly number[] | undefined, startRound: number): void {
    this.#replaceDocuments(follower, found ?? []);
    if (found === undefined) this.#followingAll.add(follower);
    else this.#followingAll.delete(follower);
    if (found !== undefined && found.length >= follower.query.limit) follower.last = found.at(-1);
    // A read pauses between its steps. So a document may have changed after the read found it, but before it was
    // entered in `#byDocument`. If the result is unknown, any change during the read counts.
    const hasChanged = (document: number): boolean => (this.#changedDuringReads.get(document) ?? 0) > startRound;
    const isStale = found === undefined ? this.#round > startRound : found.some(hasChanged);
    if (!isStale) return;
    // A document that has changed during the read was not tracked yet.
    follower.touched = undefined;
    follower.changed();
  }

  /** Replaces the tracked documents of a follower, and updates the reverse index `#byDocument`. */
  #replaceDocuments(follower: FollowerState, found: readonly number[]): void {
    const before = follower.documents;
    follower.documents = new Set(found);
    for (const document of before) {
      if (follower.documents.has(document)) continue;
      const followers = this.#byDocument.get(document);
      followers?.delete(follower);
      if (followers?.size === 0) this.#byDocument.delete(document);
    }
    for (const document of found)
      if (!before.has(document))
        this.#byDocument.set(document, (this.#byDocument.get(document) ?? new Set<FollowerState>()).add(follower));
  }
}
