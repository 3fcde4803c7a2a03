/**
 * Finds the live queries that a document can match, without testing all of them. Each query is indexed by one of its
 * conditions, its *anchor*: an equality if the query has one. Among several equalities, the anchor is the one that
 * the fewest other queries use as their anchor.
 *
 * Example: 10,000 queries have the conditions `state` = "queued" and `agent` = a name. The first one gets `state` as
 * its anchor, all others `agent`. So a queued document is tested against at most two of them.
 */
import type { Value } from '../../base/value.js';
import type { Documents } from './documents.js';
import type { Field } from './field.js';
import type { Filter } from './query.js';
import { RangeSet } from './range-set.js';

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

  /** Adds the queries whose anchor a visible document fulfils to `queries`. */
  collect(document: number, queries: Set<Q>): void {
    for (const { field, byValue, byRange } of this.#byField.values()) {
      const value = this.#documents.valueOf(document, field);
      const values = !field.isList ? [value] : Array.isArray(value) ? (value as readonly Value[]) : [];
      for (const each of values) {
        for (const query of byValue.get(each) ?? []) queries.add(query);
        byRange.visit(each, (query) => queries.add(query));
      }
    }
    for (const query of this.#unconditional) queries.add(query);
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
