/**
 * The live queries of clients. These are only *followed*: the caller learns that the result may have changed, and reads
 * it itself, in steps and whenever it has time. Each read tells the follower which documents it has found (`track`).
 * A follower never searches itself, because another search at another time can find other documents.
 *
 * A follower is notified if a document changes that the last read has found, or that fulfils its conditions now.
 * Before the first read, after a read that has failed, and while the result has too many documents to track, it is
 * notified of every change in the collection.
 *
 * Example: a read of `state` = "queued" finds the document `a`, which was created a moment ago. Then `a` gets another
 * state, still before the next `notify`. The follower is notified, because it knows that the read has found `a`.
 *
 * Comparing the changed documents with many queries can take several calls of `notify`. The followers are notified at
 * the end of such a *comparison*, so that each reads only once. Documents that change meanwhile wait for the next one.
 * If writes continue for too long during a comparison, it is given up, and all followers are notified.
 *
 * Cost: about 100 bytes per query and document that it tracks.
 */
import type { Steps } from '../../base/steps.js';
import { NO_CELL } from '../cells.js';
import { Anchors, QUERIES_PER_READ } from './anchors.js';
import type { Documents } from './documents.js';
import type { CheckedQuery } from './query.js';
import { compareValues } from './value-order.js';

/** Tracking this many documents takes about a millisecond. */
const MAX_TRACKED = 4096;
/** The work of comparisons in one step, in reads of small documents (`Documents.extraReads`): a few milliseconds. */
export const COMPARED_PER_STEP = 4096;
/** Each new change allows this much further work, so that comparisons with few queries keep up with the writes. */
const READS_PER_CHANGE = 8;
/** A comparison is given up after pausing in so many steps with new changes. Each later one would be longer still. */
const MAX_PAUSES_UNDER_WRITES = 16;
/** Approximate memory for a document that a query tracks, and for a value of its anchor (anchors.ts). */
const TRACKED_BYTES = 100;
const ANCHOR_VALUE_BYTES = 250;

/** A read in steps, which adds the documents that it finds to `found`, in the order of the query. */
type Read<Y, R> = (found: number[]) => Generator<Y, R, undefined>;

export interface Follower {
  /** Whether every change in the collection notifies it. */
  readonly followsAll: () => boolean;
  /** Runs a read of the result, and follows the documents that it finds; all documents if it finds more than `max`. */
  readonly track: <Y, R>(read: Read<Y, R>, max?: number) => Generator<Y, R, undefined>;
  /** Notifies the followers of the collection now. Returns false if there were too many changes to compare all. */
  readonly catchUp: () => boolean;
  /** Approximate memory, besides that of the query itself. */
  readonly usedBytes: () => number;
  readonly end: () => void;
}

interface Followed {
  readonly query: CheckedQuery;
  readonly changed: () => void;
  /** What the last read has found. */
  documents: ReadonlySet<number>;
  /** The last document of a result that has reached its limit. Undefined during a read. */
  last: number | undefined;
  hasEnded: boolean;
}

export class Followers {
  readonly #documents: Documents;
  readonly #noteChanges: () => boolean;
  readonly #anchors: Anchors<Followed>;
  readonly #byDocument = new Map<number, Set<Followed>>();
  readonly #all = new Set<Followed>();
  readonly #followingAll = new Set<Followed>();
  /** Documents that may have changed since they were last compared. */
  readonly #noted = new Set<number>();
  readonly #toNotify = new Set<Followed>();
  /** Whether any document was noted or released since the last call of `notify`. */
  #hasChange = false;
  /** The comparison that has paused, and the document that it has reached. */
  #comparison: Steps<void> | undefined;
  #compared: number = NO_CELL;
  #pausesUnderWrites = 0;
  /** The work that the changes since the last call of `notify` allow. */
  #readsForChanges = 0;
  /** The value of `extraReads` at which the comparison pauses. */
  #pauseAt = 0;
  /** Counts the calls of `notify` with changes or a comparison. */
  #round = 0;
  /** The number of running reads, and the documents that have changed meanwhile, each with its last round. */
  #reads = 0;
  readonly #changedDuringReads = new Map<number, number>();

  /** @param noteChanges calls `note` for some of the changes that are not noted yet; returns whether that were all */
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
    return this.#comparison !== undefined || this.#noted.size > 0;
  }

  /** Calls `changed` if the result may differ from that of the last read: on `notify`, or at the end of a read. */
  add(query: CheckedQuery, changed: () => void): Follower {
    const followed: Followed = { query, changed, documents: new Set(), last: undefined, hasEnded: false };
    const removeAnchor = this.#anchors.add(followed, query.filters);
    this.#all.add(followed);
    this.#followingAll.add(followed);
    const anchorValues = Math.max(0, ...query.filters.map(({ values = [] }) => values.length));
    return {
      usedBytes: () => anchorValues * ANCHOR_VALUE_BYTES + followed.documents.size * TRACKED_BYTES,
      followsAll: () => this.#followingAll.has(followed),
      track: (read, max = MAX_TRACKED) => this.#track(followed, read, max),
      catchUp: () => {
        const areAllNoted = this.#noteChanges();
        this.notify(COMPARED_PER_STEP);
        return areAllNoted && !this.hasWork;
      },
      end: () => {
        followed.hasEnded = true;
        removeAnchor();
        this.#replaceDocuments(followed, []);
        this.#all.delete(followed);
        this.#followingAll.delete(followed);
        this.#toNotify.delete(followed);
        if (!this.isEmpty) return;
        this.#comparison = undefined;
        this.#noted.clear();
      },
    };
  }

  /** Notes a document that may have changed. */
  note(document: number): void {
    if (this.isEmpty) return;
    const { size } = this.#noted;
    if (this.#noted.add(document).size > size) this.#readsForChanges += READS_PER_CHANGE;
    this.#hasChange = true;
  }

  /** Must be called before the cell of a deleted document is released. */
  forget(document: number): void {
    this.#noted.delete(document);
    if (this.#compared === document) this.#compared = NO_CELL;
    this.#hasChange = true;
    if (this.#reads > 0) this.#changedDuringReads.set(document, this.#round + 1);
    for (const followed of this.#byDocument.get(document) ?? []) this.#toNotify.add(followed);
  }

  /**
   * Calls the followers whose result may have changed, unless the comparison pauses before its end.
   * @param reads the work after which it pauses, in addition to that for new changes
   */
  notify(reads: number): void {
    const hasChange = this.#hasChange;
    if (hasChange || this.hasWork) this.#round++;
    if (hasChange) for (const followed of this.#followingAll) this.#toNotify.add(followed);
    this.#hasChange = false;
    this.#pauseAt = this.#documents.extraReads + reads + this.#readsForChanges;
    this.#readsForChanges = 0;
    if (this.hasWork) {
      this.#comparison ??= this.#compareNoted();
      if (this.#comparison.next().done !== true) {
        if (!hasChange || ++this.#pausesUnderWrites < MAX_PAUSES_UNDER_WRITES) return;
        this.#noted.clear();
        for (const followed of this.#all) this.#toNotify.add(followed);
      }
      this.#comparison = undefined;
      this.#pausesUnderWrites = 0;
    }
    for (const followed of Array.from(this.#toNotify)) if (this.#toNotify.delete(followed)) followed.changed();
  }

  /** Compares the documents that are noted now. One that changes during a pause is noted and compared again. */
  *#compareNoted(): Steps<void> {
    const documents = this.#documents;
    let left = this.#noted.size;
    for (const document of this.#noted) {
      if (left-- === 0) return;
      this.#noted.delete(document);
      this.#compared = document;
      for (const _ of this.#compare(document)) {
        if (documents.extraReads < this.#pauseAt) continue;
        yield;
        if (this.#compared !== document || !documents.isShown(document)) break;
      }
      if (left > 0 && ++documents.extraReads >= this.#pauseAt) yield;
    }
  }

  /** Yields wherever the comparison can pause. */
  *#compare(document: number): Steps<void> {
    const documents = this.#documents;
    if (this.#reads > 0) this.#changedDuringReads.set(document, this.#round);
    const tracking = this.#byDocument.get(document);
    for (const followed of tracking ?? []) this.#toNotify.add(followed);
    documents.extraReads += Math.floor((tracking?.size ?? 0) / QUERIES_PER_READ);
    if (!documents.isShown(document)) return;
    const candidates = new Set<Followed>();
    yield* this.#anchors.collect(document, candidates);
    for (const followed of candidates) {
      if (followed.hasEnded || this.#toNotify.has(followed)) continue;
      if (this.#mayEnter(document, followed)) this.#toNotify.add(followed);
      documents.extraReads += followed.query.filters.length;
      yield;
    }
  }

  /** Whether a document fulfils the conditions, and does not come after the end of a full result. */
  #mayEnter(document: number, { query: { filters, order }, last }: Followed): boolean {
    const documents = this.#documents;
    if (!documents.matches(document, filters)) return false;
    if (order === undefined || last === undefined || !documents.isShown(last)) return true;
    // If `last` has changed since the read, that notifies the follower in any case.
    const difference = compareValues(documents.valueOf(document, order.field), documents.valueOf(last, order.field));
    return order.isDescending ? difference >= 0 : difference <= 0;
  }

  *#track<Y, R>(followed: Followed, read: Read<Y, R>, max: number): Generator<Y, R, undefined> {
    const round = this.#round;
    const found: number[] = [];
    let isTracked = false;
    followed.last = undefined;
    this.#reads++;
    try {
      const result = yield* read(found);
      isTracked = found.length <= max;
      return result;
    } finally {
      if (!followed.hasEnded) this.#follow(followed, isTracked ? found : undefined, round);
      if (--this.#reads === 0) this.#changedDuringReads.clear();
    }
  }

  /** @param found undefined to follow all documents @param round that of the start of the read */
  #follow(followed: Followed, found: readonly number[] | undefined, round: number): void {
    this.#replaceDocuments(followed, found ?? []);
    if (found === undefined) this.#followingAll.add(followed);
    else this.#followingAll.delete(followed);
    if (found !== undefined && found.length >= followed.query.limit) followed.last = found.at(-1);
    // A document can have changed in a pause: after it was found, and before it was tracked.
    const hasChanged = (document: number): boolean => (this.#changedDuringReads.get(document) ?? 0) > round;
    if (found?.some(hasChanged) ?? this.#round > round) followed.changed();
  }

  #replaceDocuments(followed: Followed, found: readonly number[]): void {
    const before = followed.documents;
    followed.documents = new Set(found);
    for (const document of before) {
      if (followed.documents.has(document)) continue;
      const followers = this.#byDocument.get(document);
      followers?.delete(followed);
      if (followers?.size === 0) this.#byDocument.delete(document);
    }
    for (const document of found)
      if (!before.has(document))
        this.#byDocument.set(document, (this.#byDocument.get(document) ?? new Set<Followed>()).add(followed));
  }
}
