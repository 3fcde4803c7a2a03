/**
 * Answers a query: chooses an index, reads the documents that it lists, and tests the remaining conditions.
 *
 * query-plan.ts chooses the index, and divides the query into *look-ups*: one for each combination of values for the
 * index's first fields. Other equalities on fields with an index of their own are tested in that index, and all other
 * conditions in the documents.
 *
 * Example: the conditions are `region` = 'eu', `status` = 'open' and `agent` = 'ann', and there are two indexes: one of
 * `region` and `status`, one of `agent`. The first one has two equalities, so it lists the documents. Each of them is
 * then looked up in the second one.
 *
 * A query is refused once it has read `MAX_SKIPPED` documents that it does not return. So every query is fast without
 * indexes while a collection is small, and a missing index is an error instead of a slow node.
 */
import { documentKey, documentPrefix } from '../../base/collection-name.js';
import { MerganserError } from '../../base/error.js';
import { ITEMS_PER_STEP, sortInSteps, type Steps } from '../../base/steps.js';
import type { CellSet } from '../indexes/cell-set.js';
import type { Documents } from './documents.js';
import { type CheckedQuery, comparePlaces, type Filter, isMatch, type Order, type Place } from './query.js';
import { choosePlan, type Lookup, type Plan } from './query-plan.js';
import type { ValueIndex } from './value-index.js';
import { compareValues } from './value-order.js';

/** Reading this many documents takes a few milliseconds. */
export const MAX_SKIPPED = 10_000;
/** A query of a client that reads more documents pauses in between. */
const READS_AT_ONCE = 512;

/** The remedy for a query that comes before the indexes are complete. */
export const WAIT_OR_BUILD =
  'try again in a moment, call buildIndexes() of the embedded collection first, or allow the query with scan: true';

/** A collection and its indexes. */
export interface Searched {
  readonly name: string;
  readonly documents: CellSet;
  /** The complete indexes. */
  readonly indexes: readonly ValueIndex[];
  /** Also those that are still being built. */
  readonly allIndexes: readonly ValueIndex[];
}

/** How a query uses the indexes. */
export interface Explanation {
  /** The fields of the index that lists the documents; undefined if the query reads the whole collection. */
  readonly index: readonly string[] | undefined;
  /** Fields whose conditions are tested document by document. */
  readonly tested: readonly string[];
  /** Whether all matching documents are read and then sorted, because no index has them in order. */
  readonly sortsResult: boolean;
  /** Documents that the query read and did not return. */
  readonly skipped: number;
  readonly returned: number;
}

/** A document with its place in the order. */
interface Item extends Place {
  readonly document: number;
  /** The result of its second test; undefined before that. */
  stillMatches?: boolean | undefined;
}

/** Whether the items contain a whole page, so that the candidates from a position on need not be read. */
type PageEndTest = (position: number, items: readonly Item[]) => boolean;

export class Search {
  readonly #documents: Documents;
  readonly #collection: Searched;
  readonly #query: CheckedQuery;
  readonly #plan: Plan;
  /** One test for each condition that the look-ups do not cover. */
  readonly #tests: ((document: number) => boolean)[];
  /** Documents of earlier look-ups. An index of a list field, such as `skills[]`, has a document once per element. */
  readonly #seen = new Set<number>();
  /** Number of documents that were read and are not returned. */
  #skipped = 0;
  /** Documents that `find` may still read. */
  #readsLeft: number = Number.POSITIVE_INFINITY;
  #extraReadsAtPause = 0;
  /** Whether `findInSteps` has reached the limit, so that it may have left out documents that match. */
  hasReachedLimit = false;

  constructor(documents: Documents, collection: Searched, query: CheckedQuery) {
    this.#documents = documents;
    this.#collection = collection;
    this.#query = query;
    this.#plan = choosePlan(collection.indexes, query);
    this.#tests = this.#plan.rest.map((filter) => this.#testOf(filter));
  }

  /** The documents in the order of the query. Errors: MISSING_INDEX. */
  find(): number[] {
    const { order, limit, after } = this.#query;
    // `after` is undefined in a query without pages, null for the first page, and otherwise the end of the previous
    // page.
    if (order !== undefined && after !== undefined) return this.#findPage(order, after);
    const { isOrdered, lookups } = this.#plan;
    const found: number[] = [];
    const mustSort = order !== undefined && (!isOrdered || lookups.length > 1);
    for (const lookup of lookups) {
      // The length of `found` at which this look-up can stop. If the index lacks the order, all matches are needed. If
      // several ordered look-ups are sorted together, each must contribute up to `limit`.
      let end = Number.POSITIVE_INFINITY;
      if (isOrdered) end = mustSort ? found.length + limit : limit;
      if (found.length >= end) continue;
      this.#visit(lookup, (document) => {
        found.push(document);
        if (found.length > limit) this.#countSkipped();
        return found.length < end;
      });
    }
    if (mustSort) this.#sort(found);
    if (found.length > limit) found.length = limit;
    return found;
  }

  /** Like `find`, but returns undefined if that takes more than `reads` documents. */
  findWithin(reads: number): number[] | undefined {
    this.#readsLeft = reads;
    const found = this.find();
    return this.#readsLeft >= 0 ? found : undefined;
  }

  /** The part of the budget of `findWithin` that was not used; negative if the budget was exceeded. */
  get readsLeft(): number {
    return this.#readsLeft;
  }

  /**
   * Like `find`. A query that reads many documents pauses between them, and they can change meanwhile. So it tests all
   * conditions in the documents, and again before it returns them. Listing the candidates takes only nanoseconds for
   * each of them.
   */
  *findInSteps(): Steps<number[]> {
    const found = this.findWithin(READS_AT_ONCE);
    if (found === undefined) return yield* this.#findWithPauses();
    this.hasReachedLimit = found.length >= this.#query.limit;
    return found;
  }

  *#findWithPauses(): Steps<number[]> {
    this.#skipped = 0;
    const dropped = this.#documents.watchDrops();
    try {
      const { limit } = this.#query;
      const candidates = this.#candidates();
      const isPageComplete = this.#pageEndTest(candidates);
      let items: Item[] = [];
      for (let next = 0; ;) {
        next = yield* this.#readInSteps(candidates, next, items, isPageComplete, dropped.cells);
        this.hasReachedLimit = items.length >= limit;
        yield* this.#sortInSteps(items);
        const { length } = items;
        items = yield* this.#confirm(items, dropped.cells);
        // Further candidates replace the documents that have left the result during a pause.
        if (items.length === length || next === candidates.length) break;
        // Confirming many documents takes pauses itself, so the search might never end if it confirmed them again.
        if (limit < ITEMS_PER_STEP) for (const item of items) item.stillMatches = undefined;
      }
      return items.slice(0, limit).map(({ document }) => document);
    } finally {
      dropped.end();
    }
  }

  *#sortInSteps(items: Item[]): Steps<void> {
    const { order, after } = this.#query;
    if (order === undefined) return;
    const sign = order.isDescending ? -1 : 1;
    if (after === undefined) yield* sortInSteps(items, (a, b) => sign * compareValues(a.value, b.value));
    else yield* sortInSteps(items, (a, b) => comparePlaces(order, a, b));
  }

  /** The documents that the plan selects, each one once. Skips earlier pages if the index can. */
  #candidates(): ArrayLike<number> {
    const { index, lookups } = this.#plan;
    if (index === undefined) return this.#collection.documents.toArray();
    const candidates: number[] = [];
    const add = (document: number): boolean => {
      candidates.push(document);
      return true;
    };
    for (const lookup of lookups) this.#visitIndex(index, lookup, add, this.#query.after ?? undefined);
    return index.hasList ? [...new Set(candidates)] : candidates;
  }

  /**
   * Adds the candidates that fulfil all conditions to `items`, until these suffice for the result. Begins at the
   * position `from`, and returns the position of the first candidate that it has not read.
   */
  *#readInSteps(
    candidates: ArrayLike<number>,
    from: number,
    items: Item[],
    isPageComplete: PageEndTest | undefined,
    dropped: ReadonlySet<number>,
  ): Steps<number> {
    const { order, limit, after, filters } = this.#query;
    const hasPages = after !== undefined;
    // Pages are also ordered by id, which no index provides.
    const areInOrder = order === undefined || (!hasPages && this.#plan.isOrdered && this.#plan.lookups.length === 1);
    const maxItems = areInOrder ? limit : Number.POSITIVE_INFINITY;
    // Items have whole keys instead of ids, so the end of the previous page needs its key too.
    const previous =
      order === undefined || !hasPages || after === null ? undefined : { ...after, id: this.#keyOf(after.id) };
    let i = from;
    for (; i < candidates.length && items.length < maxItems; i++) {
      if (i % ITEMS_PER_STEP === 0 || this.#hasReadMuch()) yield;
      if (isPageComplete?.(i, items) === true) break;
      const document = candidates[i] as number;
      if (dropped.has(document) || !this.#documents.matches(document, filters)) {
        this.#countSkipped();
        continue;
      }
      const value = order === undefined ? undefined : this.#documents.valueOf(document, order.field);
      const item = { document, value, id: hasPages ? this.#documents.keyOf(document) : '', stillMatches: undefined };
      const isOnEarlierPage =
        previous !== undefined && order !== undefined && comparePlaces(order, item, previous) <= 0;
      if (!isOnEarlierPage) items.push(item);
      if (items.length > limit) this.#countSkipped();
    }
    return i;
  }

  /**
   * Returns a test only for a page whose candidates are in the order of the query. The page is complete if `limit` items
   * precede the value at the position.
   *
   * A document that changes during a pause no longer shows the value under which it was listed. So the test uses values
   * that are read now, at a few positions with doubling distances: for a limit of 600, at 600, 601, 603, 607 and so on.
   */
  #pageEndTest(candidates: ArrayLike<number>): PageEndTest | undefined {
    const { order, limit, after } = this.#query;
    const { isOrdered, lookups } = this.#plan;
    if (order === undefined || after === undefined || !isOrdered || lookups.length !== 1) return undefined;
    /** Each place has the empty id, so it precedes all documents with its value. */
    const places = new Map<number, Place>();
    for (let position = limit, gap = 1; position < candidates.length; position += gap, gap *= 2) {
      const document = candidates[position] as number;
      if (this.#documents.isShown(document))
        places.set(position, { value: this.#documents.valueOf(document, order.field), id: '' });
    }
    return (position, items) => {
      const place = places.get(position);
      return place !== undefined && items.filter((item) => comparePlaces(order, item, place) < 0).length >= limit;
    };
  }

  /** Tests items again until `limit` of them still fulfil all conditions. Returns all except those that do not. */
  *#confirm(items: readonly Item[], dropped: ReadonlySet<number>): Steps<Item[]> {
    const { filters, limit } = this.#query;
    for (let i = 0, confirmed = 0; i < items.length && confirmed < limit; i++) {
      const item = items[i] as Item;
      if (item.stillMatches === undefined) {
        if (i % ITEMS_PER_STEP === ITEMS_PER_STEP - 1 || this.#hasReadMuch()) yield;
        item.stillMatches = !dropped.has(item.document) && this.#documents.matches(item.document, filters);
      }
      if (item.stillMatches) confirmed++;
    }
    // The caller would take a key that got the number of a dropped document for that document.
    return items.filter(({ document, stillMatches }) => stillMatches !== false && !dropped.has(document));
  }

  /** Whether large values have taken the time of a step since the last call that returned true. */
  #hasReadMuch(): boolean {
    const { extraReads } = this.#documents;
    if (extraReads - this.#extraReadsAtPause < ITEMS_PER_STEP) return false;
    this.#extraReadsAtPause = extraReads;
    return true;
  }

  #keyOf(id: string): string {
    return documentKey(documentPrefix(this.#collection.name), id);
  }

  /**
   * The documents after a place, in the order of their values and ids. The index does not order equal values by id,
   * so a full page continues through all documents with its last value.
   * @param after null for the first page
   */
  #findPage(order: Order, after: Place | null): number[] {
    const { limit } = this.#query;
    const { isOrdered, lookups } = this.#plan;
    const compare = (a: Place, b: Place): number => comparePlaces(order, a, b);
    const start = after === null ? null : { ...after, id: this.#keyOf(after.id) };
    const found: Item[] = [];
    for (const lookup of lookups) {
      const page: Item[] = [];
      const accept = (document: number): boolean => {
        const value = this.#documents.valueOf(document, order.field);
        const item = { document, value, id: this.#documents.keyOf(document) };
        const isEarlier = start !== null && compare(item, start) <= 0;
        const isFull = isOrdered && page.length >= limit;
        if (isFull && compareValues(value, page.at(-1)?.value) !== 0) return false;
        // Without the order of an index, all matches are read and sorted, and only `limit` of them are returned.
        const isBeyondLimit = isOrdered ? isFull : found.length + page.length >= limit;
        if (isEarlier || isBeyondLimit) this.#countSkipped();
        if (!isEarlier) page.push(item);
        return true;
      };
      this.#visit(lookup, accept, start ?? undefined);
      for (const item of page) found.push(item);
    }
    return found
      .sort(compare)
      .slice(0, limit)
      .map(({ document }) => document);
  }

  /** Number of matching documents, without the limit. Errors: MISSING_INDEX. */
  count(): number {
    const { index, lookups, range, rest } = this.#plan;
    // If the query has exactly one equality for each field of the index, the index knows the number.
    const hasOnlyLookups = index !== undefined && !index.hasList && rest.length === 0 && range === undefined;
    if (hasOnlyLookups && lookups.every((values) => values.length === index.fields.length))
      return lookups.reduce((sum, values) => sum + index.countEqual(values), 0);
    let count = 0;
    for (const lookup of lookups)
      this.#visit(lookup, () => {
        count++;
        return true;
      });
    return count;
  }

  /** Like `count`, in steps. The query must have no order and no limit. */
  *countInSteps(): Steps<number> {
    this.#readsLeft = READS_AT_ONCE;
    const count = this.count();
    return this.#readsLeft >= 0 ? count : (yield* this.#findWithPauses()).length;
  }

  explain(): Explanation {
    return this.#explain(this.find().length);
  }

  /** Like `explain`, in steps. */
  *explainInSteps(): Steps<Explanation> {
    const { length } = yield* this.findInSteps();
    return this.#explain(length);
  }

  #explain(returned: number): Explanation {
    const { index, isOrdered, rest } = this.#plan;
    return {
      index: index?.fields.map(({ name }) => name),
      tested: rest.map(({ field }) => field.name),
      sortsResult: !isOrdered,
      skipped: this.#skipped,
      returned,
    };
  }

  /**
   * Passes the documents of one look-up that fulfil all conditions to `accept`, until it returns false.
   * @param start the end of the previous page
   */
  #visit(lookup: Lookup, accept: (document: number) => boolean, start?: Place): void {
    const { index, lookups } = this.#plan;
    const seen = index?.hasList === true && lookups.length > 1 ? this.#seen : undefined;
    const visit = (document: number): boolean => {
      if (--this.#readsLeft < 0) return false;
      if (seen?.has(document) === true) return true;
      seen?.add(document);
      const { extraReads } = this.#documents;
      const isFound = this.#documents.isShown(document) && this.#tests.every((test) => test(document));
      if (!isFound) this.#countSkipped();
      const mayContinue = !isFound || accept(document);
      this.#readsLeft -= this.#documents.extraReads - extraReads;
      return mayContinue;
    };
    if (index === undefined) this.#collection.documents.every(visit);
    else this.#visitIndex(index, lookup, visit, start);
  }

  /** Visits the documents that the index lists for one look-up. @param start the end of the previous page */
  #visitIndex(index: ValueIndex, lookup: Lookup, visit: (document: number) => boolean, start: Place | undefined): void {
    const { order } = this.#query;
    // The index can jump to `start` only if the field after the equalities is the field of the order.
    const isOrderedByNextField = index.fields[lookup.length]?.name === order?.field.name;
    index.visit(
      lookup,
      this.#plan.range,
      order?.isDescending === true,
      visit,
      isOrderedByNextField ? start : undefined,
    );
  }

  /** A test of one condition: in an index of this field alone if possible, otherwise in the document. */
  #testOf(filter: Filter): (document: number) => boolean {
    const { field, values } = filter;
    const index = this.#collection.indexes.find(
      ({ fields, hasList }) => !hasList && fields.length === 1 && fields[0]?.name === field.name,
    );
    if (index === undefined || values === undefined)
      return (document) => isMatch(filter, this.#documents.valueOf(document, field));
    return index.testOf(values);
  }

  /** Counts a document that was read in vain. Errors: MISSING_INDEX after too many, with an index that would help. */
  #countSkipped(): void {
    if (++this.#skipped <= MAX_SKIPPED || this.#query.mayScan) return;
    const { name: collection, indexes, allIndexes } = this.#collection;
    const { index, benefit } = choosePlan(allIndexes, this.#query);
    if (index !== undefined && benefit > 0 && !indexes.includes(index)) {
      const declared = asDeclared(index.fields.map(({ name }) => name));
      throw new MerganserError(
        'MISSING_INDEX',
        `the index ${declared} of ${collection} is still being built; ${WAIT_OR_BUILD}`,
      );
    }
    const { filters, order } = this.#query;
    const equal = filters.filter(({ values }) => values !== undefined).map(({ field }) => field.name);
    const next = order?.field.name ?? filters.find(({ range }) => range !== undefined)?.field.name;
    const wanted = asDeclared([...new Set(next === undefined ? equal : [...equal, next])]);
    throw new MerganserError(
      'MISSING_INDEX',
      `the query read ${MAX_SKIPPED} documents of ${collection} that it does not return; declare the index ${wanted}, or allow the query with scan: true`,
    );
  }

  #sort(found: number[]): void {
    const { order } = this.#query;
    if (order === undefined) return;
    const sign = order.isDescending ? -1 : 1;
    const items: { readonly document: number; readonly value: Place['value'] }[] = [];
    for (const document of found) {
      // `findWithin` discards the result.
      if (this.#readsLeft < 0) return;
      const { extraReads } = this.#documents;
      items.push({ document, value: this.#documents.valueOf(document, order.field) });
      this.#readsLeft -= this.#documents.extraReads - extraReads;
    }
    items.sort((a, b) => sign * compareValues(a.value, b.value));
    items.forEach(({ document }, i) => (found[i] = document));
  }
}

/** An index as a program declares it. */
function asDeclared(fields: readonly string[]): string {
  return fields.length === 1 ? `'${fields[0]}'` : `[${fields.map((name) => `'${name}'`).join(', ')}]`;
}
