/**
 * Live queries of a collection: queries whose callers are notified when the result changes.
 *
 * The catalog notes documents that have changed. At the end of a step, each such document is compared with the queries
 * whose result it can change: the queries that contained it, and the queries that its new values can match. To find the
 * latter, each query is indexed by one of its conditions, its *anchor*, which is an equality if there is one. So a
 * change costs nothing for all other queries. A query is reported once per step, however many documents changed.
 *
 * Example: there are live queries for `status` = "open", "closed" and "new". A document changes from "open" to
 * "closed". It is compared with the first query, which had it, and with the second, whose condition it fulfils now.
 *
 * A query with a limit is run again when a document changes that is in its result or fulfils its conditions.
 *
 * The queries of clients are only *followed*: the caller learns that the result may have changed, and reads it itself,
 * in steps. All followed queries share a budget of READS_PER_STEP documents. A query that would exceed the budget has
 * an unknown result, and is reported after each change in the collection.
 *
 * Cost: about 100 bytes per query and document that it has.
 */
import type { Value } from '../../base/value.js';
import type { Documents, Fields } from './documents.js';
import type { Field } from './field.js';
import type { CheckedQuery } from './query.js';
import { RangeSet } from './range-set.js';
import type { Search } from './search.js';

/** The documents that entered the result or changed, and without `doc` those that left. */
type Changes = readonly { readonly id: string; readonly doc: Fields | undefined }[];

export type Report = (changes: Changes) => void;

/** Documents that all followed queries together may read in one step. */
const READS_PER_STEP = 4096;

class LiveQuery {
  readonly query: CheckedQuery;
  readonly report: Report;
  readonly isFollowed: boolean;
  /** Whether this followed query alone needs more than READS_PER_STEP documents. It is then not tried again. */
  exceedsBudget = false;
  /** The documents in the result, with their ids. */
  readonly documents = new Map<number, string>();
  /** Reports that are complete and not delivered yet. The first one is the result at the start of the query. */
  readonly undelivered: Changes[] = [];
  /** The content of the next report. */
  readonly changed = new Set<number>();
  readonly left: string[] = [];
  /** Whether a query with a limit must be answered again. */
  isStale = false;

  constructor(query: CheckedQuery, report: Report, isFollowed: boolean) {
    this.query = query;
    this.report = report;
    this.isFollowed = isFollowed;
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

/** Queries that are found by their condition on a field: an equality or a range. */
interface Anchor {
  readonly field: Field;
  readonly byValue: Map<Value | undefined, Set<LiveQuery>>;
  readonly byRange: RangeSet<LiveQuery>;
}

export class LiveQueries {
  readonly #documents: Documents;
  /** The part of a document's key before its id. */
  readonly #prefix: string;
  readonly #search: (query: CheckedQuery) => Search;
  readonly #isReady: () => boolean;
  readonly #anchors = new Map<string, Anchor>();
  /** Queries without conditions. */
  readonly #unconditional = new Set<LiveQuery>();
  readonly #byDocument = new Map<number, Reported>();
  /** Documents that may have changed since the last comparison. */
  readonly #noted = new Set<number>();
  /** Documents that have changed since the last call of `notify`. */
  readonly #changed = new Set<number>();
  readonly #toReport = new Set<LiveQuery>();
  /** Followed queries whose result is not known. */
  readonly #withUnknownResult = new Set<LiveQuery>();
  /** Whether any document has changed or was released since the last call of `notify`. */
  #hasChange = false;
  /** The rest of the budget of followed queries in this step. */
  #readsLeft = 0;

  /** @param isReady whether `search` takes a short time */
  constructor(documents: Documents, prefix: string, search: (query: CheckedQuery) => Search, isReady: () => boolean) {
    this.#documents = documents;
    this.#prefix = prefix;
    this.#search = search;
    this.#isReady = isReady;
  }

  get isEmpty(): boolean {
    return this.#anchors.size === 0 && this.#unconditional.size === 0;
  }

  /** Reports the present result on the next `notify`, and then its changes. Returns a function that ends this. */
  add(query: CheckedQuery, report: Report): () => void {
    const found = this.#search(query).find();
    const live = new LiveQuery(query, report, false);
    live.undelivered.push(this.#changesOf(found, []));
    this.#toReport.add(live);
    return this.#begin(live, found);
  }

  /** Calls `changed` after each step in which the result may have changed. Returns a function that ends this. */
  follow(query: CheckedQuery, changed: () => void): () => void {
    const live = new LiveQuery(query, changed, true);
    this.#readsLeft = READS_PER_STEP;
    const found = this.#findWithinBudget(live);
    if (found === undefined) this.#withUnknownResult.add(live);
    return this.#begin(live, found ?? []);
  }

  /** Registers a query with its first result. Returns a function that ends the query. */
  #begin(live: LiveQuery, found: readonly number[]): () => void {
    // Other queries must learn of the changes that this result includes.
    this.#compareNoted();
    for (const document of found) this.#enter(live, document);
    live.changed.clear();
    const detach = this.#attach(live);
    return () => {
      detach();
      this.#withUnknownResult.delete(live);
      for (const document of live.documents.keys()) this.#unlinkDocument(live, document);
      live.documents.clear();
      live.undelivered.length = 0;
      this.#toReport.delete(live);
    };
  }

  /** Notes a document that may have changed. */
  note(document: number): void {
    this.#noted.add(document);
  }

  /** Must be called before the cell of a deleted document is released. */
  forget(document: number): void {
    this.#noted.delete(document);
    this.#changed.delete(document);
    this.#hasChange = true;
    for (const live of this.#byDocument.get(document)?.queries ?? []) {
      this.#leave(live, document);
      this.#toReport.add(live);
      live.isStale = live.hasLimit;
    }
  }

  /** Reports what has changed since the last call. Errors: the first that a watcher threw, after all were called. */
  notify(): void {
    this.#compareNoted();
    if (this.#hasChange) for (const live of this.#withUnknownResult) this.#toReport.add(live);
    this.#hasChange = false;
    this.#readsLeft = READS_PER_STEP;
    const errors: unknown[] = [];
    for (const live of this.#toReport) {
      this.#toReport.delete(live);
      const wasUnknown = this.#withUnknownResult.has(live);
      if (live.isStale || wasUnknown) this.#answerAgain(live);
      // An earlier watcher may have changed a document since it was compared.
      if (!live.isFollowed)
        for (const document of live.changed)
          if (!this.#documents.matches(document, live.query.filters)) this.#leave(live, document);
      const entered = [...live.changed];
      const left = live.left.splice(0);
      live.changed.clear();
      // A result that is or was unknown may have changed, although no change is listed.
      const mayHaveChanged = wasUnknown || this.#withUnknownResult.has(live);
      if (entered.length > 0 || left.length > 0 || mayHaveChanged)
        live.undelivered.push(live.isFollowed ? [] : this.#changesOf(entered, left));
      // One by one, because a watcher can end its query.
      while (live.undelivered.length > 0) {
        try {
          live.report(live.undelivered.shift() as Changes);
        } catch (error) {
          errors.push(error);
        }
      }
    }
    this.#changed.clear();
    if (errors.length > 0) throw errors[0];
  }

  #changesOf(entered: readonly number[], left: readonly string[]): Changes {
    const entries = entered.map((document) => this.#documents.readEntry(document, this.#prefix));
    return [...left.map((id) => ({ id, doc: undefined })), ...entries];
  }

  #compareNoted(): void {
    for (const document of this.#noted) {
      this.#noted.delete(document);
      if (!this.#compare(document)) continue;
      this.#changed.add(document);
      this.#hasChange = true;
    }
  }

  /**
   * Compares a document with the queries that it can concern. Returns whether the document has really
   * changed, because the changes feed can name a document twice for one change.
   */
  #compare(document: number): boolean {
    const isShown = this.#documents.isShown(document);
    const reported = this.#byDocument.get(document);
    const candidates = new Set(reported?.queries);
    if (isShown) {
      const stamp = this.#documents.stampOf(document);
      if (reported?.stamp === stamp) return false;
      if (reported !== undefined) reported.stamp = stamp;
      for (const anchor of this.#anchors.values()) this.#addQueriesOf(anchor, document, candidates);
      for (const live of this.#unconditional) candidates.add(live);
    }
    for (const live of candidates) {
      const fits = isShown && this.#documents.matches(document, live.query.filters);
      if (!fits && !live.documents.has(document)) continue;
      this.#toReport.add(live);
      if (live.hasLimit) live.isStale = true;
      else if (fits) this.#enter(live, document);
      else this.#leave(live, document);
    }
    return true;
  }

  /** Runs a query again, and records the difference to its previous result. */
  #answerAgain(live: LiveQuery): void {
    const list = live.isFollowed ? this.#findWithinBudget(live) : this.#search({ ...live.query, mayScan: true }).find();
    // Other queries must learn of the changes that this result includes.
    this.#compareNoted();
    this.#toReport.delete(live);
    live.isStale = false;
    if (list === undefined) return void this.#withUnknownResult.add(live);
    this.#withUnknownResult.delete(live);
    const found = new Set(list);
    for (const document of live.documents.keys()) if (!found.has(document)) this.#leave(live, document);
    for (const document of found)
      if (this.#changed.has(document) || !live.documents.has(document)) this.#enter(live, document);
  }

  /** The result of a followed query; undefined if the budget does not suffice, or the indexes are not ready. */
  #findWithinBudget(live: LiveQuery): readonly number[] | undefined {
    if (live.exceedsBudget || this.#readsLeft <= 0 || !this.#isReady()) return undefined;
    const search = this.#search({ ...live.query, mayScan: true });
    const found = search.findWithin(this.#readsLeft);
    live.exceedsBudget = found === undefined && this.#readsLeft === READS_PER_STEP;
    this.#readsLeft = search.readsLeft;
    return found;
  }

  /** Records that a document has entered the result of a query, or has changed within it. */
  #enter(live: LiveQuery, document: number): void {
    live.changed.add(document);
    if (live.documents.has(document)) return;
    live.documents.set(document, this.#documents.keyOf(document).slice(this.#prefix.length));
    const reported = this.#byDocument.get(document);
    if (reported !== undefined) reported.queries.add(live);
    else this.#byDocument.set(document, { queries: new Set([live]), stamp: this.#documents.stampOf(document) });
  }

  #leave(live: LiveQuery, document: number): void {
    live.changed.delete(document);
    live.left.push(live.documents.get(document) as string);
    live.documents.delete(document);
    this.#unlinkDocument(live, document);
  }

  #unlinkDocument(live: LiveQuery, document: number): void {
    const reported = this.#byDocument.get(document);
    reported?.queries.delete(live);
    if (reported?.queries.size === 0) this.#byDocument.delete(document);
  }

  /** Adds the queries whose condition on this field the document fulfils. */
  #addQueriesOf({ field, byValue, byRange }: Anchor, document: number, queries: Set<LiveQuery>): void {
    const value = this.#documents.valueOf(document, field);
    const values = !field.isList ? [value] : Array.isArray(value) ? (value as readonly Value[]) : [];
    for (const each of values) {
      for (const live of byValue.get(each) ?? []) queries.add(live);
      byRange.visit(each, (live) => queries.add(live));
    }
  }

  /** Indexes a query by its anchor. Returns a function that removes the query from that index. */
  #attach(live: LiveQuery): () => void {
    const { filters } = live.query;
    const filter = filters.find(({ values }) => values !== undefined) ?? filters[0];
    if (filter === undefined) {
      this.#unconditional.add(live);
      return () => this.#unconditional.delete(live);
    }
    const { field, values = [], range } = filter;
    const anchor = this.#anchors.get(field.name) ?? { field, byValue: new Map(), byRange: new RangeSet() };
    this.#anchors.set(field.name, anchor);
    const { byValue, byRange } = anchor;
    for (const value of values) byValue.set(value, (byValue.get(value) ?? new Set()).add(live));
    if (range !== undefined) byRange.add(range, live);
    return () => {
      for (const value of values) {
        const queries = byValue.get(value);
        queries?.delete(live);
        if (queries?.size === 0) byValue.delete(value);
      }
      if (range !== undefined) byRange.delete(live);
      const isUnused = byValue.size === 0 && byRange.size === 0;
      if (isUnused && this.#anchors.get(field.name) === anchor) this.#anchors.delete(field.name);
    };
  }
}
