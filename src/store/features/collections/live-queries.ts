/**
 * Live queries on a collection: a watcher receives the result of its query, and then each change of that result. This
 * file serves programs that embed the store; followers.ts serves remote clients. A `document` is identified by the
 * number of its cell, and its `id` is the name that users see.
 *
 * The catalog (catalog.ts) calls `note` for each changed document. At the end of a step, `notify` compares each noted
 * document with the queries that it can affect: those that had it in their result, and those that it may match now
 * (`#anchors`). A change costs nothing for all other queries. All changes of a query in one step form one report. If a
 * watcher writes, the queries that were already reported in this step see the write in the next step.
 *
 * Example: there are live queries for `status` = "open", "closed" and "new". A document changes from "open" to
 * "closed". It is compared with the first query, which contained it, and with the second, which it matches now.
 *
 * A query with a limit is rerun if a changed document is in its result or matches its conditions.
 *
 * Invariant: each report leads to a result that the query has really had, so it never contains part of a transaction.
 * Cost: about 100 bytes for each document in the result of each query.
 */
import { finish } from '../../../base/steps.js';
import { Anchors } from './anchors.js';
import type { Fields } from './document-cache.js';
import type { Documents } from './documents.js';
import type { CheckedQuery } from './query.js';
import type { Search } from './search.js';

/** The documents that have entered the result, changed, or left it. `doc` is undefined for a document that has left. */
type Changes = readonly { readonly id: string; readonly doc: Fields | undefined }[];

export type Report = (changes: Changes) => void;

class LiveQuery {
  readonly query: CheckedQuery;
  readonly report: Report;
  /** The documents in the result, with their ids. */
  readonly documents = new Map<number, string>();
  /** Reports that are complete and not delivered yet. The first one is the result at the start of the query. */
  readonly undelivered: Changes[] = [];
  /** For the next report: the documents that have entered the result, or changed within it. */
  readonly changed = new Map<number, 'entered' | 'updated'>();
  /** For the next report: the ids of the documents that have left the result. */
  readonly left: string[] = [];
  /**
   * Set only for a query with a limit, where one change can push another document out of the result, or let one in.
   */
  needsRerun = false;

  constructor(query: CheckedQuery, report: Report) {
    this.query = query;
    this.report = report;
  }

  get hasLimit(): boolean {
    return this.query.limit !== Number.POSITIVE_INFINITY;
  }
}

/** A document that is in the result of at least one query. */
interface ResultDocument {
  readonly queries: Set<LiveQuery>;
  /** A hash of the document's state at its last comparison (`Documents.stampOf`). An equal hash means no change. */
  stamp: number;
}

export class LiveQueries {
  readonly #documents: Documents;
  /** The part of a document's key before its id. */
  readonly #prefix: string;
  readonly #search: (query: CheckedQuery) => Search;
  readonly #fetchChanges: () => void;
  /** Indexes each query by one of its conditions (its *anchor*), to find the queries that a document may match. */
  readonly #anchors: Anchors<LiveQuery>;
  /** The reverse index of `LiveQuery.documents`: for each document, the queries that have it in their result. */
  readonly #byDocument = new Map<number, ResultDocument>();
  /** Documents that may have changed since the last comparison. */
  readonly #noted = new Set<number>();
  /** The queries for which the next `notify` may have something to report. */
  readonly #toReport = new Set<LiveQuery>();

  /** @param fetchChanges calls `note` for all changes that are not noted yet */
  constructor(documents: Documents, prefix: string, search: (query: CheckedQuery) => Search, fetchChanges: () => void) {
    this.#documents = documents;
    this.#prefix = prefix;
    this.#search = search;
    this.#fetchChanges = fetchChanges;
    this.#anchors = new Anchors(documents);
  }

  get isEmpty(): boolean {
    return this.#anchors.isEmpty;
  }

  /** Starts a live query: the next `notify` reports its result, later ones its changes. Returns a cancel function. */
  add(query: CheckedQuery, report: Report): () => void {
    const found = this.#search(query).find();
    const live = new LiveQuery(query, report);
    live.undelivered.push(this.#buildReport(found, []));
    this.#toReport.add(live);
    // Apply the pending changes to the other queries before this query is registered. Its result already includes those
    // changes, and the stamps that `#putInResult` stores would make `#updateResults` skip them.
    this.#applyNotedChanges();
    for (const document of found) this.#putInResult(live, document);
    // `#putInResult` has marked the documents as changed, but the first report already contains them.
    live.changed.clear();
    const removeAnchor = this.#anchors.add(live, query.filters);
    return () => {
      removeAnchor();
      for (const document of live.documents.keys()) this.#unlinkDocument(live, document);
      live.documents.clear();
      live.undelivered.length = 0;
      this.#toReport.delete(live);
    };
  }

  /** Notes a document that may have changed. */
  note(document: number): void {
    if (!this.isEmpty) this.#noted.add(document);
  }

  /** Removes a deleted document from all results. Must be called before its cell is released. */
  forget(document: number): void {
    this.#noted.delete(document);
    for (const live of this.#byDocument.get(document)?.queries ?? []) {
      this.#removeFromResult(live, document);
      this.#toReport.add(live);
      if (live.hasLimit) live.needsRerun = true;
    }
  }

  /** Reports the changes since the last call. If watchers throw, calls the others and then rethrows the first error. */
  notify(): void {
    this.#fetchAndApplyChanges();
    const errors: unknown[] = [];
    // Iterate over a copy. Watchers that write add queries to the set, which could keep this loop running forever.
    for (const live of Array.from(this.#toReport)) {
      // An earlier watcher may have written, or ended this query.
      this.#fetchAndApplyChanges();
      if (!this.#toReport.has(live)) continue;
      if (live.needsRerun) this.#rerun(live);
      this.#toReport.delete(live);
      if (live.changed.size > 0 || live.left.length > 0)
        live.undelivered.push(this.#buildReport([...live.changed.keys()], live.left.splice(0)));
      live.changed.clear();
      // Dequeue the reports one by one, because a watcher can cancel its query, which empties the queue.
      while (live.undelivered.length > 0) {
        try {
          live.report(live.undelivered.shift() as Changes);
        } catch (error) {
          errors.push(error);
        }
      }
    }
    if (errors.length > 0) throw errors[0];
  }

  #buildReport(entered: readonly number[], left: readonly string[]): Changes {
    const entries = entered.map((document) => this.#documents.readEntry(document, this.#prefix));
    return [...left.map((id) => ({ id, doc: undefined })), ...entries];
  }

  /** Fetches all pending changes from the catalog, and applies them to the results of the queries. */
  #fetchAndApplyChanges(): void {
    this.#fetchChanges();
    this.#applyNotedChanges();
  }

  #applyNotedChanges(): void {
    for (const document of this.#noted) {
      this.#noted.delete(document);
      this.#updateResults(document);
    }
  }

  /** Updates the results of the queries that a changed document can affect. */
  #updateResults(document: number): void {
    // False if the document is deleted, has expired, or is hidden by a key of another type.
    const isShown = this.#documents.isShown(document);
    const tracked = this.#byDocument.get(document);
    const candidates = new Set(tracked?.queries);
    if (isShown) {
      const stamp = this.#documents.stampOf(document);
      // Skip a document that has not changed since its last comparison. One change can be noted twice.
      if (tracked?.stamp === stamp) return;
      if (tracked !== undefined) tracked.stamp = stamp;
      // Add the queries that the document may match now. `finish` runs the generator without pauses.
      finish(this.#anchors.collect(document, candidates));
    }
    for (const live of candidates) {
      const fits = isShown && this.#documents.matches(document, live.query.filters);
      const isInResult = live.documents.has(document);
      if (!fits && !isInResult) continue;
      this.#toReport.add(live);
      if (live.hasLimit) live.needsRerun = true;
      // A new match does not enter a result with a limit here: `#rerun` decides whether it is within the limit.
      if (!fits) this.#removeFromResult(live, document);
      else if (isInResult || !live.hasLimit) this.#putInResult(live, document);
    }
  }

  /** Runs a query again, and records the difference to its previous result. */
  #rerun(live: LiveQuery): void {
    // `mayScan` lifts the limit on the number of documents that a query may read without returning them.
    const found = new Set(this.#search({ ...live.query, mayScan: true }).find());
    live.needsRerun = false;
    for (const document of live.documents.keys()) if (!found.has(document)) this.#removeFromResult(live, document);
    for (const document of found) if (!live.documents.has(document)) this.#putInResult(live, document);
  }

  /** Records that a document has entered the result of a query, or has changed within it. */
  #putInResult(live: LiveQuery, document: number): void {
    const isNew = !live.documents.has(document);
    if (!live.changed.has(document)) live.changed.set(document, isNew ? 'entered' : 'updated');
    if (!isNew) return;
    live.documents.set(document, this.#documents.keyOf(document).slice(this.#prefix.length));
    const tracked = this.#byDocument.get(document);
    if (tracked !== undefined) tracked.queries.add(live);
    else this.#byDocument.set(document, { queries: new Set([live]), stamp: this.#documents.stampOf(document) });
  }

  /** Removes a document from a result. That is not reported if the document has entered only since the last report. */
  #removeFromResult(live: LiveQuery, document: number): void {
    const isKnownToWatcher = live.changed.get(document) !== 'entered';
    if (isKnownToWatcher) live.left.push(live.documents.get(document) as string);
    live.changed.delete(document);
    live.documents.delete(document);
    this.#unlinkDocument(live, document);
  }

  #unlinkDocument(live: LiveQuery, document: number): void {
    const tracked = this.#byDocument.get(document);
    tracked?.queries.delete(live);
    if (tracked?.queries.size === 0) this.#byDocument.delete(document);
  }
}
