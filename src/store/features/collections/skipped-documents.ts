/**
 * A query is refused once it has read `MAX_SKIPPED` documents that it does not return. So every query is fast without
 * indexes while a collection is small, and a missing index is an error instead of a slow node. *Ties* are exempt from
 * this limit. Pages order equal values by id, which no index does, so a page must read all documents that have the same
 * sort value as its first or last document.
 */
import { MerganserError } from '../../../base/error.js';
import { asDeclared } from './policy.js';
import type { CheckedQuery } from './query.js';
import { choosePlan, type Plan } from './query-plan.js';
import type { ValueIndex } from './value-index.js';

/** Reading this many documents takes a few milliseconds. */
export const MAX_SKIPPED = 10_000;
/** The remedy for a query that comes before the indexes are complete. */
export const WAIT_OR_BUILD =
  'try again in a moment, call buildIndexes() of the embedded collection first, or allow the query with scan: true';

/** A collection and its indexes. */
export interface IndexedCollection {
  readonly name: string;
  /** The complete indexes. */
  readonly indexes: readonly ValueIndex[];
  /** All indexes, including those that are still being built. */
  readonly allIndexes: readonly ValueIndex[];
}

/** Counts the documents that one query has read and does not return. */
export class SkippedDocuments {
  readonly #collection: IndexedCollection;
  readonly #query: CheckedQuery;
  readonly #readsPageInIndexOrder: boolean;
  /** Includes the ties. */
  count = 0;
  #ties = 0;

  constructor(collection: IndexedCollection, query: CheckedQuery, plan: Plan) {
    this.#collection = collection;
    this.#query = query;
    this.#readsPageInIndexOrder = plan.isOrdered && query.after !== undefined;
  }

  reset(): void {
    this.count = 0;
    this.#ties = 0;
  }

  /** Errors: MISSING_INDEX after too many. */
  add(): void {
    this.count++;
    if (this.count - this.#ties > MAX_SKIPPED && !this.#query.mayScan) this.#refuseQuery();
  }

  /** Like `add`, for a document that matches, but is beyond the limit or on an earlier page. */
  addSurplusMatch(): void {
    if (this.#readsPageInIndexOrder) this.#ties++;
    this.add();
  }

  /** Throws MISSING_INDEX, with the remedy for this query. */
  #refuseQuery(): never {
    // If a suitable index is still being built, the remedy is to wait.
    const { name: collection, indexes, allIndexes } = this.#collection;
    const { index, benefit } = choosePlan(allIndexes, this.#query);
    if (index !== undefined && benefit > 0 && !indexes.includes(index)) {
      const declared = asDeclared(index.fields.map(({ name }) => name));
      throw new MerganserError(
        'MISSING_INDEX',
        `the index ${declared} of ${collection} is still being built; ${WAIT_OR_BUILD}`,
      );
    }
    // Otherwise suggest the ideal index: the fields with equalities, followed by the field of the order or a range.
    const { filters, order } = this.#query;
    const equal = filters.filter(({ values }) => values !== undefined).map(({ field }) => field.name);
    const next = order?.field.name ?? filters.find(({ range }) => range !== undefined)?.field.name;
    const wanted = asDeclared([...new Set(next === undefined ? equal : [...equal, next])]);
    const exists = indexes.some(({ fields }) => asDeclared(fields.map(({ name }) => name)) === wanted);
    const hasOnlyNegations = next === undefined && equal.length === 0;
    const indexRemedy = exists
      ? `, despite the index ${wanted}; narrow its conditions`
      : `; declare the index ${wanted}`;
    const remedy = hasOnlyNegations ? '; no index serves ne, so add another condition' : indexRemedy;
    throw new MerganserError(
      'MISSING_INDEX',
      `the query read ${MAX_SKIPPED} documents of ${collection} that it does not return${remedy}, or allow the query with scan: true`,
    );
  }
}
