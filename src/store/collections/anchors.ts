/**
 * Finds the live queries that a document can match, without testing all of them. Each query is indexed by one of its
 * conditions, its *anchor*: an equality if the query has one. Among several equalities, the anchor is the one that
 * the fewest other queries use as their anchor.
 *
 * Example: 10,000 queries have the conditions `state` = "queued" and `agent` = a name. The first one gets `state` as
 * its anchor, all others `agent`. So a queued document is tested against at most two of them.
 */
import type { Steps } from '../../base/steps.js';
import type { Value } from '../../base/value.js';
import type { Documents } from './documents.js';
import type { Field } from './field.js';
import type { Filter } from './query.js';
import { RangeSet } from './range-set.js';
import { compareValues } from './value-order.js';

/** Adding this many queries to a set takes as long as reading a small document. */
export const QUERIES_PER_READ = 16;
/** The elements of a longer array are not looked up among the ranges one by one. */
const MAX_SHORT_ARRAY = 64;

/** The queries whose anchor is a condition on one field. */
interface Anchored<Q> {
  readonly field: Field;
  readonly byValue: Map<Value | undefined, Set<Q>>;
  readonly byRange: RangeSet<Q>;
}

export class Anchors<Q> {
  readonly #documents: Documents;
  readonly #byField = new Map<string, Anchored<Q>>();
  /** Queries without conditions. */
  readonly #unconditional = new Set<Q>();

  constructor(documents: Documents) {
    this.#documents = documents;
  }

  get isEmpty(): boolean {
    return this.#byField.size === 0 && this.#unconditional.size === 0;
  }

  /** Adds a query with its conditions. Returns a function that removes it. */
  add(query: Q, filters: readonly Filter[]): () => void {
    const anchor = this.#choose(filters);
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
   * Adds the queries whose anchor a visible document fulfils to `queries`, and perhaps others. Counts the work in
   * `extraReads`. It may omit queries that are added during a pause. The caller must not continue it once the document
   * is no longer visible.
   */
  *collect(document: number, queries: Set<Q>): Steps<void> {
    const documents = this.#documents;
    let added = 0;
    const add = (query: Q): void => {
      queries.add(query);
      if (++added % QUERIES_PER_READ === 0) documents.extraReads++;
    };
    // New fields come last. They are left out, so that they cannot keep this loop from ending.
    let fieldsLeft = this.#byField.size;
    for (const anchored of this.#byField.values()) {
      if (fieldsLeft-- === 0) break;
      this.#visit(document, anchored, add);
      documents.extraReads++;
      yield;
    }
    this.#unconditional.forEach(add);
  }

  /** Has no pause, because a paused step in each collection could fill the memory with decoded arrays. */
  #visit(document: number, { field, byValue, byRange }: Anchored<Q>, visit: (query: Q) => void): void {
    const value = this.#documents.valueOf(document, field);
    const values = !field.isList ? [value] : Array.isArray(value) ? (value as readonly Value[]) : [];
    if (values.length <= MAX_SHORT_ARRAY) {
      for (const each of values) {
        byValue.get(each)?.forEach(visit);
        byRange.visit(each, visit);
      }
      return;
    }
    // Visits a query once instead of once per element. Any range between the extremes may contain an element.
    const equal = new Set<Set<Q> | undefined>();
    let [lowest] = values;
    let highest = lowest;
    for (const each of values) {
      equal.add(byValue.get(each));
      if (compareValues(each, lowest) < 0) lowest = each;
      else if (compareValues(each, highest) > 0) highest = each;
    }
    for (const queries of equal) queries?.forEach(visit);
    byRange.visitBetween(lowest, highest, visit);
  }

  #choose(filters: readonly Filter[]): Filter | undefined {
    let [best] = filters;
    let fewest = Number.POSITIVE_INFINITY;
    for (const filter of filters) {
      const byValue = this.#byField.get(filter.field.name)?.byValue;
      const others = filter.values?.reduce<number>((sum, value) => sum + (byValue?.get(value)?.size ?? 0), 0);
      if (others !== undefined && others < fewest) [best, fewest] = [filter, others];
    }
    return best;
  }
}
