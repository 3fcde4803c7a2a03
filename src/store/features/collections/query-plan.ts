/**
 * Chooses the index for a query (search.ts runs it). An index fits if its first fields have equality conditions. The
 * following field can provide a range or the order. Of several indexes, the choice prefers, in this order: more
 * equalities, the order of a query with a limit, a range, fewer documents (by the index's estimate). Of indexes that
 * cover the same conditions, the one with the fewest fields wins.
 *
 * An index that provides only the order is not used for a query without a limit. Such a query reads all documents in
 * any case, and sorts those that match.
 *
 * Example: the index has the fields `region`, `status` and `at`. The query has the conditions `region` in ('eu', 'us'),
 * `status` = 'open', `at` > 5 and `agent` = 'ann'. Its plan has the look-ups ('eu', 'open') and ('us', 'open'), the
 * range `at` > 5, and the condition on `agent` as the rest.
 */
import type { Value } from '../../../base/value.js';
import type { CheckedQuery, Filter } from './query.js';
import type { Range, ValueIndex } from './value-index.js';

/** One combination of values for the first fields of an index. `undefined` stands for a missing field. */
export type Lookup = readonly (Value | undefined)[];

export interface Plan {
  /** Undefined if the query reads the whole collection. */
  readonly index: ValueIndex | undefined;
  readonly lookups: readonly Lookup[];
  /** A range on the first index field for which the look-ups have no value. */
  readonly range: Range | undefined;
  /** The conditions that the look-ups and the range do not cover. */
  readonly rest: readonly Filter[];
  /** Whether the index lists the documents of each look-up in the order of the query. */
  readonly isOrdered: boolean;
  /** How much the index helps: the sum of the weights below. */
  readonly benefit: number;
}

// Each weight exceeds the sum of the following ones, so a later criterion only breaks ties of the earlier ones.
const EQUALITY_WEIGHT = 4;
const ORDER_WITH_LIMIT_WEIGHT = 2;
const RANGE_WEIGHT = 1;

/** The maximum number of look-ups that may result from combining several `in` conditions. */
const MAX_COMBINATIONS = 1000;
/** How many values of an index are sampled to estimate the documents of a plan. That takes a microsecond or two. */
const SAMPLES = 64;
/** One look-up that restricts nothing. */
const EVERYTHING: readonly Lookup[] = [[]];

/** Returns the best plan that one of `indexes` offers, or a full scan if no index helps. */
export function choosePlan(indexes: readonly ValueIndex[], query: CheckedQuery): Plan {
  let best = fullScan(query);
  if (query.filters.length === 0 && query.order === undefined) return best;
  for (const index of indexes) {
    const plan = planWith(index, query);
    if (plan !== undefined && isBetter(plan, best)) best = plan;
  }
  return best;
}

function fullScan({ filters, order }: CheckedQuery): Plan {
  const isOrdered = order === undefined;
  return { index: undefined, lookups: EVERYTHING, range: undefined, rest: filters, isOrdered, benefit: 0 };
}

function isBetter(plan: Plan, other: Plan): boolean {
  if (plan.benefit !== other.benefit) return plan.benefit > other.benefit;
  // A tie with the full scan means that the index does not help, so the full scan stays.
  if (plan.index === undefined || other.index === undefined) return false;
  const coverTheSame = plan.rest.length === other.rest.length && plan.rest.every((each) => other.rest.includes(each));
  if (coverTheSame) return plan.index.fields.length < other.index.fields.length;
  return estimateDocuments(plan.index, plan) < estimateDocuments(other.index, other);
}

/** How the query would use an index; undefined if it cannot. */
function planWith(index: ValueIndex, { filters, order, limit }: CheckedQuery): Plan | undefined {
  const { equalities, lookups } = lookupsIn(index, filters);
  const nextField = index.fields[equalities.length]?.name;
  const rangeFilter = filters.find(({ field, range }) => range !== undefined && field.name === nextField);
  // An index of a list field lacks the documents whose list is empty, so it needs a condition on that field.
  const fieldsWithCondition = equalities.length + (rangeFilter === undefined ? 0 : 1);
  if (index.hasList && index.fields.slice(fieldsWithCondition).some(({ isList }) => isList)) return undefined;
  // Within one look-up, a field with an equality has a single value, so it is in order too.
  const providesOrder =
    order !== undefined &&
    (order.field.name === nextField || equalities.some(({ field }) => field.name === order.field.name));
  let benefit = equalities.length * EQUALITY_WEIGHT;
  if (providesOrder && limit !== Number.POSITIVE_INFINITY) benefit += ORDER_WITH_LIMIT_WEIGHT;
  if (rangeFilter !== undefined) benefit += RANGE_WEIGHT;
  return {
    index,
    lookups,
    range: rangeFilter?.range,
    rest: filters.filter((filter) => !equalities.includes(filter) && filter !== rangeFilter),
    isOrdered: order === undefined || providesOrder,
    benefit,
  };
}

/** The equality conditions on the first fields of an index, and all combinations of their values. */
function lookupsIn(index: ValueIndex, filters: readonly Filter[]): { equalities: Filter[]; lookups: Lookup[] } {
  const equalities: Filter[] = [];
  let lookups: (Value | undefined)[][] = [[]];
  for (const { name } of index.fields) {
    const filter = filters.find(({ field, values }) => values !== undefined && field.name === name);
    const values = filter?.values ?? [];
    // With too many combinations, the conditions on this field and on later ones go to `rest`.
    const hasTooManyCombinations =
      lookups.length > 1 && values.length > 1 && lookups.length * values.length > MAX_COMBINATIONS;
    if (filter === undefined || hasTooManyCombinations) break;
    // Both branches extend each look-up by each value. The first one, the usual case, allocates no arrays.
    if (values.length === 1) for (const lookup of lookups) lookup.push(values[0]);
    else lookups = lookups.flatMap((start) => values.map((value) => [...start, value]));
    equalities.push(filter);
  }
  return { equalities, lookups };
}

/** The estimated number of documents that the look-ups and the range of a plan list. */
export function estimateDocuments(index: ValueIndex, { lookups, range }: Plan): number {
  const samples = Math.ceil(SAMPLES / lookups.length);
  return lookups.reduce((sum, values) => sum + index.estimate(values, range, samples), 0);
}
