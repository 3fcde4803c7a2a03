/**
 * Live queries of an embedded collection, whose watchers receive the changes of the result. Those of clients are in
 * followers.ts.
 *
 * The catalog notes documents that have changed. At the end of a step, each such document is compared with the queries
 * whose result it can change: the queries that contained it, and those whose anchor it fulfils now (anchors.ts). A
 * change costs nothing for all other queries. The changes of a query are reported once per step, however many there
 * are. What its own watcher or a later one writes is reported in the next step.
 *
 * Example: there are live queries for `status` = "open", "closed" and "new". A document changes from "open" to
 * "closed". It is compared with the first query, which had it, and with the second, whose condition it fulfils now.
 *
 * A query with a limit is run again when a document changes that is in its result or fulfils its conditions.
 *
 * Invariant: each report leads to a result that the query has really had, so it never contains part of a transaction.
 * Cost: about 100 bytes per query and document that it has.
 */
import { finish } from '../../base/steps.js';
import { Anchors } from './anchors.js';
import type { Fields } from './document-cache.js';
import type { Documents } from './documents.js';
import type { CheckedQuery } from './query.js';
import type { Search } from './search.js';

/** The documents that entered the result or changed, and without `doc` those that left. */
type Changes = readonly { readonly id: string; readonly doc: Fields | undefined }[];

export type Report = (changes: Changes) => void;

class LiveQuery {
  readonly query: CheckedQuery;
  readonly report: Report;
  /** The documents in the result, with their ids. */
  readonly documents = new Map<number, string>();
  /** Reports that are complete and not delivered yet. The first one is the result at the start of the query. */
  readonly undelivered: Changes[] = [];
  /** For the next report: the documents that have entered or changed, each with whether it is new to the watcher. */
  readonly changed = new Map<number, boolean>();
  readonly left: string[] = [];
  /** Whether a query with a limit must be answered again. */
  isStale = false;

  constructor(query: CheckedQuery, report: Report) {
    this.query = query;
    this.report = report;
  }

  get hasLimit(): boolean {
    return this.query.limit !== Number.POSITIVE_INFINITY;
  }
}

/** A document in the result of a query. */
interface Reported {
  readonly queries: Set<LiveQuery>;
  /** The hash of the state that was compared last (`Documents.stampOf`). */
  stamp: number;
}

export class LiveQueries {
  readonly #documents: Documents;
  /** The part of a document's key before its id. */
  readonly #prefix: string;
  readonly #search: (query: CheckedQuery) => Search;
  readonly #noteChanges: () => void;
  readonly #anchors: Anchors<LiveQuery>;
  readonly #byDocument = new Map<number, Reported>();
  /** Documents that may have changed since the last comparison. */
  readonly #noted = new Set<number>();
  readonly #toReport = new Set<LiveQuery>();

  /** @param noteChanges calls `note` for all changes that are not noted yet */
  constructor(documents: Documents, prefix: string, search: (query: CheckedQuery) => Search, noteChanges: () => void) {
    this.#documents = documents;
    this.#prefix = prefix;
    this.#search = search;
    this.#noteChanges = noteChanges;
    this.#anchors = new Anchors(documents);
  }

  get isEmpty(): boolean {
    return this.#anchors.isEmpty;
  }

  /** Reports the present result on the next `notify`, and then its changes. Returns a function that ends this. */
  add(query: CheckedQuery, report: Report): () => void {
    const found = this.#search(query).find();
    const live = new LiveQuery(query, report);
    live.undelivered.push(this.#changesOf(found, []));
    this.#toReport.add(live);
    // Other queries must learn of the changes that this result includes.
    this.#compareNoted();
    for (const document of found) this.#enter(live, document);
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

  /** Must be called before the cell of a deleted document is released. */
  forget(document: number): void {
    this.#noted.delete(document);
    for (const live of this.#byDocument.get(document)?.queries ?? []) {
      this.#leave(live, document);
      this.#toReport.add(live);
      live.isStale = live.hasLimit;
    }
  }

  /** Reports what has changed since the last call. Errors: the first that a watcher threw, after all were called. */
  notify(): void {
    this.#compareAll();
    const errors: unknown[] = [];
    // A copy, because watchers that write could otherwise keep each other busy for ever.
    for (const live of Array.from(this.#toReport)) {
      // An earlier watcher may have written, or ended this query.
      this.#compareAll();
      if (!this.#toReport.has(live)) continue;
      if (live.isStale) this.#answerAgain(live);
      this.#toReport.delete(live);
      if (live.changed.size > 0 || live.left.length > 0)
        live.undelivered.push(this.#changesOf([...live.changed.keys()], live.left.splice(0)));
      live.changed.clear();
      // One by one, because a watcher can end its query.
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

  #changesOf(entered: readonly number[], left: readonly string[]): Changes {
    const entries = entered.map((document) => this.#documents.readEntry(document, this.#prefix));
    return [...left.map((id) => ({ id, doc: undefined })), ...entries];
  }

  #compareAll(): void {
    this.#noteChanges();
    this.#compareNoted();
  }

  #compareNoted(): void {
    for (const document of this.#noted) {
      this.#noted.delete(document);
      this.#compare(document);
    }
  }

  /** Compares a document with the queries that it can concern. */
  #compare(document: number): void {
    const isShown = this.#documents.isShown(document);
    const reported = this.#byDocument.get(document);
    const candidates = new Set(reported?.queries);
    if (isShown) {
      const stamp = this.#documents.stampOf(document);
      // The changes feed can name a document twice for one change.
      if (reported?.stamp === stamp) return;
      if (reported !== undefined) reported.stamp = stamp;
      finish(this.#anchors.collect(document, candidates));
    }
    for (const live of candidates) {
      const fits = isShown && this.#documents.matches(document, live.query.filters);
      const isInResult = live.documents.has(document);
      if (!fits && !isInResult) continue;
      this.#toReport.add(live);
      live.isStale = live.hasLimit;
      if (!fits) this.#leave(live, document);
      else if (isInResult || !live.hasLimit) this.#enter(live, document);
    }
  }

  /** Runs a query again, and records the difference to its previous result. */
  #answerAgain(live: LiveQuery): void {
    const found = new Set(this.#search({ ...live.query, mayScan: true }).find());
    live.isStale = false;
    for (const document of live.documents.keys()) if (!found.has(document)) this.#leave(live, document);
    for (const document of found) if (!live.documents.has(document)) this.#enter(live, document);
  }

  /** Records that a document has entered the result of a query, or has changed within it. */
  #enter(live: LiveQuery, document: number): void {
    const isNew = !live.documents.has(document);
    if (!live.changed.has(document)) live.changed.set(document, isNew);
    if (!isNew) return;
    live.documents.set(document, this.#documents.keyOf(document).slice(this.#prefix.length));
    const reported = this.#byDocument.get(document);
    if (reported !== undefined) reported.queries.add(live);
    else this.#byDocument.set(document, { queries: new Set([live]), stamp: this.#documents.stampOf(document) });
  }

  #leave(live: LiveQuery, document: number): void {
    const isKnownToWatcher = live.changed.get(document) !== true;
    if (isKnownToWatcher) live.left.push(live.documents.get(document) as string);
    live.changed.delete(document);
    live.documents.delete(document);
    this.#unlinkDocument(live, document);
  }

  #unlinkDocument(live: LiveQuery, document: number): void {
    const reported = this.#byDocument.get(document);
    reported?.queries.delete(live);
    if (reported?.queries.size === 0) this.#byDocument.delete(document);
  }
}
