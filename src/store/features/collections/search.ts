/**
 * Answers a query: chooses an index, reads the documents that it lists, and tests the remaining conditions.
 *
 * query-plan.ts chooses the index, and divides the query into *look-ups*: one for each combination of values for the
 * index's first fields. A remaining equality is tested in a single-field index if its field has one. All other
 * conditions are tested by reading the document.
 *
 * Example: the conditions are `region` = 'eu', `status` = 'open' and `agent` = 'ann', and there are two indexes: one of
 * `region` and `status`, one of `agent`. The first one has two equalities, so it lists the documents. Each of them is
 * then looked up in the second one.
 *
 * A query is refused if it reads too many documents that it does not return (skipped-documents.ts).
 *
 * Throughout this file, a `document` is the number of the document's cell (storage record). `query.after` is the cursor
 * for pagination:
 *
 *   undefined    the query has no pages
 *   null         the first page
 *   a sort key   a later page: the sort value and the id of the last document of the previous page
 *
 * A `Search` runs one query once. `find` runs synchronously. `findInSteps` is a generator; each `yield` is a *pause*,
 * in which other clients can change documents. It first tries `find` with a small budget. If the budget runs out,
 * `#findWithPauses` starts over in four phases:
 *
 *   1. `#listCandidates` copies *candidates* from the index, without a pause.
 *   2. `#readCandidates` tests the candidates. If too few match, phase 1 is repeated with more candidates.
 *   3. `#sortInSteps` sorts the matches.
 *   4. `#confirm` tests the matches again. If some no longer match, phase 2 continues, to find replacements.
 */
import { documentKey, documentPrefix } from '../../../base/collection-name.js';
import { forEachInSteps, ITEMS_PER_STEP, sortInSteps, type Steps } from '../../../base/steps.js';
import type { CellSet } from '../../replica/indexes/cell-set.js';
import type { Documents } from './documents.js';
import type { CheckedQuery, Filter } from './query.js';
import { compareSortKeys, type Order, type SortKey } from './sort-order.js';
import { canCount, IndexCount } from './index-count.js';
import { choosePlan, estimateDocuments, type Lookup, type Plan } from './query-plan.js';
import { type IndexedCollection, MAX_SKIPPED, SkippedDocuments } from './skipped-documents.js';
import type { ValueIndex, Visit } from './value-index.js';
import { compareValues } from './value-order.js';

/** How many documents `findInSteps` and `countInSteps` may read synchronously, before they start over with pauses. */
const FIRST_ATTEMPT_READS = 512;
/** A query with pauses first lists this many candidates in addition to twice its limit. */
const SPARE_CANDIDATES = 2048;
/** If the candidates do not suffice, the query starts again with this many times more. */
const LISTING_GROWTH = 4;
/** The most distinct values that a count visits in an index, without a pause: some milliseconds of work. */
const MAX_COUNTED_VALUES = 100_000;

export interface Searched extends IndexedCollection {
  readonly documents: CellSet;
  readonly size: number;
}

/** Maintains the indexes (catalog.ts). */
interface Indexer {
  /** Applies pending changes to the indexes of a collection. The indexes then stay up to date until the next pause. */
  catchUp(name: string): Steps<void>;
  /** Takes all that has expired out of the indexes. Returns false, instead, if more than `maxKeys` keys may be due. */
  removeExpired(maxKeys: number): boolean;
  readonly mayListExpired: boolean;
}

/** Indexes are *stale* while they may list documents under fields that have expired. Every condition is then tested. */
type IndexUse = 'current' | 'stale' | 'none';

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

/**
 * A matching document with its sort key: `value` is the value of the sort field, and `id` breaks ties. In a query with
 * pages, `id` holds the document's whole key (`COLLECTION:ID`); otherwise it is empty.
 */
export interface Item extends SortKey {
  readonly document: number;
  /** The result of the second test in `#confirm`; undefined until that test has run. */
  stillMatches?: boolean | undefined;
}

/** Documents that a query with pauses has listed in one step, and reads in the following ones. */
interface Listing {
  readonly candidates: ArrayLike<number>;
  /** Whether the index has further candidates. */
  readonly isPartial: boolean;
  /**
   * Positions in `candidates` at which reading a page may stop, each with the sort value that its candidate had when it
   * was listed. If `limit` items sort before that value, no later candidate can belong to the page. A checkpoint has
   * the empty id, so that items with the same value do not count as sorting before it.
   *
   * Example: the limit is 2, and the candidates have the values 5, 7, 7, 9. Reading continues at the second 7, because
   * only one item sorts before 7. It stops at 9.
   */
  readonly checkpoints: ReadonlyMap<number, SortKey>;
  /** The position of the first candidate that is not read yet. */
  next: number;
  /** The candidates before `next` that fulfil all conditions. */
  items: Item[];
}

export class Search {
  readonly #documents: Documents;
  readonly #indexer: Indexer;
  readonly #collection: Searched;
  readonly #query: CheckedQuery;
  readonly #indexUse: IndexUse;
  /**
   * The chosen `index` (undefined for a full scan), its `lookups`, and an optional `range` on the next index field.
   * `rest` has the remaining conditions. `isOrdered` means that each look-up yields its documents in the query's order.
   */
  readonly #plan: Plan;
  /** One test for each condition that the look-ups do not cover. */
  readonly #tests: ((document: number) => boolean)[];
  /** The visited documents, to skip duplicates: an index of a list such as `skills[]` has one entry per element. */
  readonly #seen = new Set<number>();
  readonly #skipped: SkippedDocuments;
  /**
   * How many more documents `find` or `count` may read. Negative once the budget has run out and aborted the search.
   */
  #readsLeft: number = Number.POSITIVE_INFINITY;
  /**
   * The value of `Documents.workUnits` at the last pause for large values. `workUnits` is a running total of the extra
   * work that large values cause. One unit is the time to read a small document.
   */
  #workUnitsAtPause = 0;
  /** Whether `findInSteps` has reached the limit, so that it may have left out documents that match. */
  hasReachedLimit = false;

  constructor(
    documents: Documents,
    indexer: Indexer,
    collection: Searched,
    query: CheckedQuery,
    indexUse: IndexUse = 'current',
  ) {
    this.#documents = documents;
    this.#indexer = indexer;
    this.#collection = collection;
    this.#query = query;
    this.#indexUse = indexUse;
    this.#plan = choosePlan(indexUse === 'none' ? [] : collection.indexes, query);
    this.#skipped = new SkippedDocuments(collection, query, this.#plan);
    this.#tests =
      indexUse === 'current'
        ? this.#plan.rest.map((filter) => this.#testOf(filter))
        : query.filters.map((filter) => (document) => documents.fulfils(document, filter));
  }

  /** The documents in the order of the query. Errors: MISSING_INDEX. */
  find(): number[] {
    const { order, limit, after } = this.#query;
    if (order !== undefined && after !== undefined) return this.#findPage(order);
    const { isOrdered, lookups } = this.#plan;
    const found: number[] = [];
    const mustSort = order !== undefined && (!isOrdered || lookups.length > 1);
    for (const lookup of lookups) {
      // The length of `found` at which this look-up can stop. If the index lacks the order, all matches are needed. If
      // several ordered look-ups are sorted together, each must contribute up to `limit`.
      let end = Number.POSITIVE_INFINITY;
      if (isOrdered) end = mustSort ? found.length + limit : limit;
      if (found.length >= end) continue;
      this.#forEachMatch(lookup, (document) => {
        found.push(document);
        if (found.length > limit) this.#skipped.add();
        return found.length < end;
      });
    }
    if (mustSort) this.#sortWithinBudget(found);
    if (found.length > limit) found.length = limit;
    return found;
  }

  /** Like `find`, but returns undefined if that takes more than `reads` documents. */
  findWithin(reads: number): number[] | undefined {
    this.#readsLeft = reads;
    const found = this.find();
    return this.#readsLeft >= 0 ? found : undefined;
  }

  /** Like `find`, but pauses if the query reads many documents (see the header). */
  *findInSteps(): Steps<number[]> {
    return (yield* this.findItemsInSteps()).map(({ document }) => document);
  }

  /** Like `findInSteps`, but returns items. In a query with pages, each has the sort key that decided its position. */
  *findItemsInSteps(): Steps<Item[]> {
    const found = this.findWithin(FIRST_ATTEMPT_READS);
    if (found === undefined) return yield* this.#findWithPauses();
    const { limit, order, after } = this.#query;
    this.hasReachedLimit = found.length >= limit;
    return found.map((document) => this.#itemOf(document, after === undefined ? undefined : order));
  }

  /**
   * Lists candidates, and then reads them in steps. Listing must not pause, or it could miss a document that moves
   * within the index. Listing is much faster than reading, but a whole large index would still take too long. So if the
   * index provides the order, the search lists only `max` candidates, and retries with more if they do not suffice.
   */
  *#findWithPauses(): Steps<Item[]> {
    const { isOrdered, lookups } = this.#plan;
    const firstMax = 2 * this.#query.limit + Math.ceil(SPARE_CANDIDATES / lookups.length);
    for (let max = isOrdered ? firstMax : Number.POSITIVE_INFINITY; ; max *= LISTING_GROWTH) {
      this.#skipped.reset();
      // `dropped.cells` collects the cells that are released during the pauses. They must not be read, because other
      // keys may reuse their numbers.
      const dropped = this.#documents.watchDrops();
      try {
        const items = yield* this.#findAmong(this.#listCandidates(max), dropped.cells);
        if (items !== undefined) return items;
      } finally {
        dropped.end();
      }
      // The candidates did not suffice. Bring the index up to date before listing more.
      yield* this.#indexer.catchUp(this.#collection.name);
      // If the index was dropped during a pause, it is no longer maintained, so the query needs a new plan.
      const { index } = this.#plan;
      if (index !== undefined && !this.#collection.indexes.includes(index)) return yield* this.#findWithNewPlan();
    }
  }

  *#findWithNewPlan(): Steps<Item[]> {
    const search = this.#withNewPlan();
    const items = yield* search.#findWithPauses();
    this.hasReachedLimit = search.hasReachedLimit;
    return items;
  }

  /**
   * Reads, sorts and confirms the listed candidates. Returns the result, or undefined if it needs more candidates.
   * @param dropped the cells that were released since the listing, and must not be read
   */
  *#findAmong(listings: readonly Listing[], dropped: ReadonlySet<number>): Steps<Item[] | undefined> {
    const { limit } = this.#query;
    for (;;) {
      let items: Item[] = [];
      for (const listing of listings) {
        yield* this.#readCandidates(listing, items.length, dropped);
        const needsLongerListing = listing.isPartial && isFullyRead(listing);
        if (needsLongerListing) return undefined;
        yield* forEachInSteps(listing.items, (item) => items.push(item));
      }
      this.hasReachedLimit = items.length >= limit;
      yield* this.#sortInSteps(items);
      const countBeforeConfirm = items.length;
      items = yield* this.#confirm(items, dropped);
      const hasLostNone = items.length === countBeforeConfirm;
      if (hasLostNone || listings.every(isFullyRead)) return items.slice(0, limit);
      // Some documents have stopped matching during a pause. Remove them, so that the next round reads replacements.
      for (const listing of listings) listing.items = withoutLost(listing.items, dropped);
      // The next round may pause again, so a small result is confirmed anew. A large result is not: confirming it needs
      // pauses too, in which further documents can change, so the search might never end.
      if (limit < ITEMS_PER_STEP) for (const item of items) item.stillMatches = undefined;
    }
  }

  *#sortInSteps(items: Item[]): Steps<void> {
    const { order, after } = this.#query;
    if (order === undefined) return;
    const sign = order.isDescending ? -1 : 1;
    if (after === undefined) yield* sortInSteps(items, (a, b) => sign * compareValues(a.value, b.value));
    else yield* sortInSteps(items, (a, b) => compareSortKeys(order, a, b));
  }

  /**
   * Lists the documents that the plan selects, each once. Skips earlier pages if the index can. If the index has the
   * order of the query, each look-up has a listing of its own, because any of them can contain the first documents.
   * @param max candidates per listing
   */
  #listCandidates(max: number): Listing[] {
    const { index, lookups, isOrdered } = this.#plan;
    if (index === undefined) return [this.#newListing(this.#collection.documents.toArray(), /* isPartial */ false)];
    const { order, after } = this.#query;
    const seen = index.hasList ? new Set<number>() : undefined;
    const groups = isOrdered && order !== undefined ? lookups.map((lookup) => [lookup]) : [lookups];
    return groups.map((group) => {
      const candidates: number[] = [];
      // Returns false to stop the scan of the index.
      const add = (document: number): boolean => {
        if (seen?.has(document) === true) return true;
        if (candidates.length === max) return false;
        seen?.add(document);
        candidates.push(document);
        return true;
      };
      const isWhole = group.every((lookup) => this.#visitIndex(index, lookup, add, after ?? undefined));
      return this.#newListing(candidates, !isWhole);
    });
  }

  /**
   * Creates a listing with its `checkpoints`. Their values must be read now, because after a pause a document may no
   * longer have the value under which it was listed. To keep this cheap, the gaps between the checkpoints double: for a
   * limit of 600, they are at 600, 601, 603, 607 and so on.
   */
  #newListing(candidates: ArrayLike<number>, isPartial: boolean): Listing {
    const { order, limit, after } = this.#query;
    const checkpoints = new Map<number, SortKey>();
    if (order !== undefined && after !== undefined && this.#plan.isOrdered)
      for (let position = limit, gap = 1; position < candidates.length; position += gap, gap *= 2) {
        const document = candidates[position] as number;
        if (this.#documents.isShown(document))
          checkpoints.set(position, { value: this.#documents.valueOf(document, order.field), id: '' });
      }
    return { candidates, isPartial, checkpoints, next: 0, items: [] };
  }

  /**
   * Adds the candidates that fulfil all conditions to the items of a listing, until these suffice for the result.
   * @param otherItems the number of items in earlier listings
   */
  *#readCandidates(listing: Listing, otherItems: number, dropped: ReadonlySet<number>): Steps<void> {
    const { order, limit, after, filters } = this.#query;
    const { candidates, items } = listing;
    const { isOrdered } = this.#plan;
    const hasPages = after !== undefined;
    // A page cannot stop at `limit` items, because a later candidate may have the same value and a smaller id. It stops
    // at one of `checkpoints` instead.
    const maxItems = isOrdered && !hasPages ? limit : Number.POSITIVE_INFINITY;
    const previous = this.#endOfPreviousPage();
    for (; listing.next < candidates.length && items.length < maxItems; listing.next++) {
      if (listing.next % ITEMS_PER_STEP === 0 || this.#consumePauseIfDue()) yield;
      const checkpoint = listing.checkpoints.get(listing.next);
      const isPageComplete = checkpoint !== undefined && (yield* this.#countBefore(checkpoint, items)) >= limit;
      if (isPageComplete) return;
      const document = candidates[listing.next] as number;
      if (dropped.has(document) || !this.#documents.matches(document, filters)) {
        this.#skipped.add();
        continue;
      }
      const item = this.#itemOf(document, order);
      const isOnEarlierPage =
        previous !== undefined && order !== undefined && compareSortKeys(order, item, previous) <= 0;
      if (!isOnEarlierPage) items.push(item);
      if (otherItems + items.length > limit) this.#skipped.addSurplusMatch();
    }
  }

  /** The number of items that sort before a checkpoint. */
  *#countBefore(checkpoint: SortKey, items: readonly Item[]): Steps<number> {
    const order = this.#query.order as Order;
    let count = 0;
    yield* forEachInSteps(items, (item) => (count += compareSortKeys(order, item, checkpoint) < 0 ? 1 : 0));
    return count;
  }

  /** Reads the sort key of a document. @param order undefined if the sort value is not needed */
  #itemOf(document: number, order: Order | undefined): Item {
    const value = order === undefined ? undefined : this.#documents.valueOf(document, order.field);
    const id = this.#query.after === undefined ? '' : this.#documents.keyOf(document);
    const further = order?.further?.map(({ field }) => this.#documents.valueOf(document, field));
    return { document, value, further, id, stillMatches: undefined };
  }

  /**
   * Tests the items a second time, because their documents may have changed during a pause. Stops once `limit` items
   * have passed. Returns the items that have passed or were not tested.
   */
  *#confirm(items: readonly Item[], dropped: ReadonlySet<number>): Steps<Item[]> {
    const { filters, limit } = this.#query;
    for (let i = 0, confirmed = 0; i < items.length && confirmed < limit; i++) {
      const item = items[i] as Item;
      if (item.stillMatches === undefined) {
        // Pause at the end of a batch instead of at its start, so that a small result is confirmed without a pause.
        if (i % ITEMS_PER_STEP === ITEMS_PER_STEP - 1 || this.#consumePauseIfDue()) yield;
        item.stillMatches = !dropped.has(item.document) && this.#documents.matches(item.document, filters);
      }
      if (item.stillMatches) confirmed++;
    }
    return withoutLost(items, dropped);
  }

  /** If reading large values has used up a step, restarts the count and returns true. The caller must then pause. */
  #consumePauseIfDue(): boolean {
    const { workUnits } = this.#documents;
    if (workUnits - this.#workUnitsAtPause < ITEMS_PER_STEP) return false;
    this.#workUnitsAtPause = workUnits;
    return true;
  }

  /** The cursor of the query, with a whole key as its `id`, so that it can be compared with items. */
  #endOfPreviousPage(): SortKey | undefined {
    const { after } = this.#query;
    if (after === undefined || after === null) return undefined;
    return { ...after, id: documentKey(documentPrefix(this.#collection.name), after.id) };
  }

  /**
   * Returns the page that follows `after`, sorted by value and then by id. The index does not order equal values by id,
   * so even when the page is full, reading continues until the value changes.
   */
  #findPage(order: Order): number[] {
    const { limit } = this.#query;
    const { isOrdered, lookups } = this.#plan;
    const compare = (a: SortKey, b: SortKey): number => compareSortKeys(order, a, b);
    const start = this.#endOfPreviousPage();
    const found: Item[] = [];
    for (const lookup of lookups) {
      const page: Item[] = [];
      const accept = (document: number): boolean => {
        const item = this.#itemOf(document, order);
        const isOnEarlierPage = start !== undefined && compare(item, start) <= 0;
        const isFull = isOrdered && page.length >= limit;
        if (isFull && compareValues(item.value, page.at(-1)?.value) !== 0) return false;
        // Without the order of an index, all matches are read and sorted, and only `limit` of them are returned.
        const isBeyondLimit = isOrdered ? isFull : found.length + page.length >= limit;
        if (isOnEarlierPage || isBeyondLimit) this.#skipped.addSurplusMatch();
        if (!isOnEarlierPage) page.push(item);
        return true;
      };
      this.#forEachMatch(lookup, accept, start);
      for (const item of page) found.push(item);
    }
    return found
      .sort(compare)
      .slice(0, limit)
      .map(({ document }) => document);
  }

  /** Number of matching documents, without the limit. Errors: MISSING_INDEX. */
  count(): number {
    const counter = this.#countOrSearch();
    return typeof counter === 'number' ? counter : counter.#countByReading();
  }

  /** Whether an index can count the matches, although finding them would skip too many documents. */
  get isOnlyCountable(): boolean {
    const { index, rest } = this.#plan;
    if (rest.length === 0 || !this.#collection.indexes.some((each) => canCount(each, this.#query.filters)))
      return false;
    return (index === undefined ? this.#collection.size : estimateDocuments(index, this.#plan)) > MAX_SKIPPED;
  }

  /** The number of matches if an index tells it, and otherwise the search that must read them. */
  #countOrSearch(): number | Search {
    // With a stale index, only a scan finds the documents that match because a field has expired.
    if (this.#indexUse === 'stale') return this.#withNewPlan({ ...this.#query, mayScan: true }, 'none');
    const listed = this.#countListed();
    if (listed === undefined) return this;
    if (!this.#indexer.mayListExpired) return listed;
    // Examining a key that may be due costs about as much as reading a document. With `rest`, more than `listed` are read.
    const maxKeys = this.#plan.rest.length === 0 ? listed : Number.POSITIVE_INFINITY;
    const exact = this.#indexer.removeExpired(maxKeys) ? this.#countListed() : undefined;
    // The count must not fail only while many keys are due. The plan is new, because a full memory can drop an index.
    return exact ?? this.#withNewPlan({ ...this.#query, mayScan: true });
  }

  #countByReading(): number {
    let count = 0;
    for (const lookup of this.#plan.lookups)
      this.#forEachMatch(lookup, () => {
        count++;
        return true;
      });
    return count;
  }

  /** The number of matches according to an index, which may list expired documents. Undefined if no index tells it. */
  #countListed(): number | undefined {
    const { filters } = this.#query;
    const { indexes, size } = this.#collection;
    if (filters.length === 0) return size;
    const planned = this.#plan.index;
    const able = indexes.filter((index) => canCount(index, filters));
    if (planned !== undefined && able.includes(planned))
      return new IndexCount(planned, filters, MAX_COUNTED_VALUES).count();
    for (const index of able.sort((a, b) => a.fields.length - b.fields.length)) {
      // Another index than the planned one must not cost more than reading the documents.
      const documents = planned === undefined ? size : estimateDocuments(planned, this.#plan);
      const count = new IndexCount(index, filters, Math.min(documents, MAX_COUNTED_VALUES)).count();
      if (count !== undefined) return count;
    }
    return undefined;
  }

  #withNewPlan(query: CheckedQuery = this.#query, indexUse: IndexUse = this.#indexUse): Search {
    return new Search(this.#documents, this.#indexer, this.#collection, query, indexUse);
  }

  /** Like `count`, in steps. The query must have no order and no limit. */
  *countInSteps(): Steps<number> {
    const counter = this.#countOrSearch();
    if (typeof counter === 'number') return counter;
    counter.#readsLeft = FIRST_ATTEMPT_READS;
    const count = counter.#countByReading();
    // If the budget ran out, `count` is incomplete, so count again with pauses.
    return counter.#readsLeft >= 0 ? count : (yield* counter.#findWithPauses()).length;
  }

  explain(): Explanation {
    return this.#toExplanation(this.find().length);
  }

  /** Like `explain`, in steps. */
  *explainInSteps(): Steps<Explanation> {
    const { length } = yield* this.findInSteps();
    return this.#toExplanation(length);
  }

  #toExplanation(returned: number): Explanation {
    const { index, isOrdered, rest } = this.#plan;
    return {
      index: index?.fields.map(({ name }) => name),
      tested: rest.map(({ field }) => field.name),
      sortsResult: !isOrdered,
      skipped: this.#skipped.count,
      returned,
    };
  }

  /**
   * Passes the documents of one look-up that fulfil all conditions to `accept`, until it returns false.
   * @param start the end of the previous page
   */
  #forEachMatch(lookup: Lookup, accept: (document: number) => boolean, start?: SortKey): void {
    const { index, lookups, range } = this.#plan;
    // A list index can yield a document twice, but only if the query covers several element values.
    const seen = index?.hasList === true && (lookups.length > 1 || range !== undefined) ? this.#seen : undefined;
    const visit = (document: number): boolean => {
      if (--this.#readsLeft < 0) return false;
      if (seen?.has(document) === true) return true;
      seen?.add(document);
      const { workUnits } = this.#documents;
      // The index can list documents that readers do not see, such as expired ones. `isShown` excludes them.
      const isFound = this.#documents.isShown(document) && this.#tests.every((test) => test(document));
      if (!isFound) this.#skipped.add();
      const mayContinue = !isFound || accept(document);
      // Large values cost more than the one read that was charged above.
      this.#readsLeft -= this.#documents.workUnits - workUnits;
      return mayContinue;
    };
    if (index === undefined) this.#collection.documents.every(visit);
    else this.#visitIndex(index, lookup, visit, start);
  }

  /**
   * Visits the documents that the index lists for one look-up. Returns false if `visit` has stopped the scan.
   * @param start the end of the previous page
   */
  #visitIndex(index: ValueIndex, lookup: Lookup, visit: Visit, start: SortKey | undefined): boolean {
    const { order } = this.#query;
    // The index can jump to `start` only if the field after the equalities is the field of the order.
    const isOrderedByNextField = index.fields[lookup.length]?.name === order?.field.name;
    return index.visit(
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
    if (index === undefined || values === undefined) return (document) => this.#documents.fulfils(document, filter);
    return index.testOf(values);
  }

  #sortWithinBudget(found: number[]): void {
    const { order } = this.#query;
    if (order === undefined) return;
    const sign = order.isDescending ? -1 : 1;
    const items: { readonly document: number; readonly value: SortKey['value'] }[] = [];
    for (const document of found) {
      // Once the budget has run out, sorting is pointless, because `findWithin` discards the result.
      if (this.#readsLeft < 0) return;
      const { workUnits } = this.#documents;
      items.push({ document, value: this.#documents.valueOf(document, order.field) });
      this.#readsLeft -= this.#documents.workUnits - workUnits;
    }
    items.sort((a, b) => sign * compareValues(a.value, b.value));
    items.forEach(({ document }, i) => (found[i] = document));
  }
}

function isFullyRead({ next, candidates }: Listing): boolean {
  return next === candidates.length;
}

/** Omits the items that have failed their second test, and those with a cell that was released during a pause. */
function withoutLost(items: readonly Item[], dropped: ReadonlySet<number>): Item[] {
  return items.filter(({ document, stillMatches }) => stillMatches !== false && !dropped.has(document));
}
