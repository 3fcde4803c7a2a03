/**
 * A *live query* keeps its result up to date while documents change. This index finds the live queries that a document
 * can match, without testing all of them. Each query is indexed by one of its conditions (filters), its *anchor*: an
 * equality if the query has one. Among several equalities, the anchor is the one that the fewest other queries use.
 *
 * Example: 10,000 queries have the conditions `state` = "queued" and `agent` = a name. The first one gets `state` as
 * its anchor, all others `agent`. So a queued document is tested against at most two of them.
 */
import type { Steps } from '../../../base/steps.js';
import type { Value } from '../../../base/value.js';
import type { Documents } from './documents.js';
import type { Field } from './field.js';
import type { Filter } from './query.js';
import { RangeSet } from './range-set.js';
import { compareValues } from './value-order.js';

/** Collecting this many queries counts as one work unit, because it takes as long as reading a small document. */
export const QUERIES_PER_READ = 16;
/** For an array up to this length, each element is looked up separately among the range conditions. */
const MAX_SHORT_ARRAY = 64;

/** The queries whose anchor is a condition on one field. */
interface Anchored<Q> {
  readonly field: Field;
  /** Queries with an equality as their anchor, under each value that the condition accepts. */
  readonly byValue: Map<Value | undefined, Set<Q>>;
  /** Queries with a range as their anchor. */
  readonly byRange: RangeSet<Q>;
}

export class Anchors<Q> {
  readonly #documents: Documents;
  readonly #byField = new Map<string, Anchored<Q>>();
  /** Queries without conditions, or with only negations. */
  readonly #unconditional = new Set<Q>();

  constructor(documents: Documents) {
    this.#documents = documents;
  }

  get isEmpty(): boolean {
    return this.#byField.size === 0 && this.#unconditional.size === 0;
  }

  /** Adds a query with its conditions. Returns a function that removes it. */
  add(query: Q, filters: readonly Filter[]): () => void {
    const anchor = this.#chooseAnchor(filters.filter(({ not }) => not === undefined));
    if (anchor === undefined) {
      this.#unconditional.add(query);
      return () => this.#unconditional.delete(query);
    }
    const { field, values = [], range } = anchor;
    const anchored = this.#byField.get(field.name) ?? { field, byValue: new Map(), byRange: new RangeSet() };
    this.#byField.set(field.name, anchored);
    const { byValue, byRange } = anchored;
    for (const value of values) byValue.set(value, (byValue.get(value) ?? new Set()).add(query));
    if (range !== undefined) byRange.add(range, query);
    return () => {
      for (const value of values) {
        const queries = byValue.get(value);
        queries?.delete(query);
        if (queries?.size === 0) byValue.delete(value);
      }
      if (range !== undefined) byRange.delete(query);
      const isUnused = byValue.size === 0 && byRange.size === 0;
      if (isUnused && this.#byField.get(field.name) === anchored) this.#byField.delete(field.name);
    };
  }

  /**
   * Adds the candidate queries for a visible document to `queries`: all whose anchor the document fulfils, and possibly
   * some more. Charges its work to `Documents.workUnits`, by which callers decide when to pause.
   *
   * Yields after each field. Queries that are added during a pause may be missed. If the document disappears during a
   * pause, the caller must not resume the generator.
   */
  *collect(document: number, queries: Set<Q>): Steps<void> {
    const documents = this.#documents;
    let added = 0;
    const add = (query: Q): void => {
      queries.add(query);
      if (++added % QUERIES_PER_READ === 0) documents.workUnits++;
    };
    // A Map iterator also visits fields that are added during a pause. Limit the count, so that the loop always ends.
    let fieldsLeft = this.#byField.size;
    for (const anchored of this.#byField.values()) {
      if (fieldsLeft-- === 0) break;
      this.#forEachCandidate(document, anchored, add);
      documents.workUnits++;
      yield;
    }
    this.#unconditional.forEach(add);
  }

  /**
   * Calls `visit` with the candidate queries that are anchored on one field. It never pauses: a paused call would hold
   * on to the decoded array, and one such array per collection could fill the memory.
   */
  #forEachCandidate(document: number, { field, byValue, byRange }: Anchored<Q>, visit: (query: Q) => void): void {
    const value = this.#documents.valueOf(document, field);
    // A list field, such as `skills[]`, matches by any of its elements, and never matches if its value is not an array.
    const values = !field.isList ? [value] : Array.isArray(value) ? (value as readonly Value[]) : [];
    if (values.length <= MAX_SHORT_ARRAY) {
      for (const each of values) {
        byValue.get(each)?.forEach(visit);
        byRange.visit(each, visit);
      }
      return;
    }
    // A long array: avoid visiting the same query for each element. Deduplicate the equality matches, and visit all
    // ranges that overlap the span from the lowest to the highest element, even if they contain no element.
    const equalityMatches = new Set<Set<Q> | undefined>();
    let [lowest] = values;
    let highest = lowest;
    for (const each of values) {
      equalityMatches.add(byValue.get(each));
      if (compareValues(each, lowest) < 0) lowest = each;
      else if (compareValues(each, highest) > 0) highest = each;
    }
    for (const queries of equalityMatches) queries?.forEach(visit);
    byRange.visitBetween(lowest, highest, visit);
  }

  /**
   * Chooses the anchor: the equality (a filter with `values`) that the fewest queries use, or else the first filter.
   */
  #chooseAnchor(filters: readonly Filter[]): Filter | undefined {
    let [best] = filters;
    let fewest = Number.POSITIVE_INFINITY;
    for (const filter of filters) {
      const byValue = this.#byField.get(filter.field.name)?.byValue;
      const queriesSharingIt = filter.values?.reduce<number>((sum, value) => sum + (byValue?.get(value)?.size ?? 0), 0);
      if (queriesSharingIt !== undefined && queriesSharingIt < fewest) [best, fewest] = [filter, queriesSharingIt];
    }
    return best;
  }
}
