/**
 * The types of collection queries, and their validation. A query has conditions on fields, an order and a limit.
 * `checkQuery` converts each condition into a *filter*, which holds either the allowed values or a range.
 *
 * Example: `{ state: 'queued', at: { gte: 5 } }` becomes two filters, one with the value `queued`, and one with the
 * range from 5 on.
 */
import {
  checkArray,
  checkOptions,
  checkWhole,
  describeValue,
  isPlainObject,
  wrongArgument,
} from '../../../base/argument.js';
import { isWellFormed } from '../../../base/text.js';
import { MerganserError } from '../../../base/error.js';
import { checkKnown, NO_OPTIONS } from '../../../base/known-options.js';
import { checkDefined, QUERY_OPTIONS } from '../../../base/query-options.js';
import type { Value } from '../../../base/value.js';
import { type Field, parseField } from './field.js';
import { checkOrder, type Order, type SortKey, sortKeyOf } from './sort-order.js';
import type { Range } from './value-index.js';
import { compareValues, kindOf, MAX_COMPARED_CHARACTERS, NUMBER, STRING } from './value-order.js';

/** A value that a condition can name. */
export type Scalar = string | number | boolean | null;

/** A condition on a field, if it is not a single value. The limits of a range combine, as in `{ gte: 1, lt: 5 }`. */
export interface Comparison<V> {
  readonly gt?: V;
  readonly gte?: V;
  readonly lt?: V;
  readonly lte?: V;
  /** Not this value, or none of these. A missing field differs from every value but `null`. */
  readonly ne?: V | readonly V[];
  /** One of these values. */
  readonly in?: readonly V[];
  /** The first characters of a string. */
  readonly startsWith?: V extends string ? string : never;
}

/** The value of a field, or a comparison. `null` also matches documents without the field. */
export type Condition<V> = V | Comparison<V>;

type ScalarOf<V> = Extract<V, Scalar> | null;

/**
 * Conditions by field. `skills[]` finds documents whose array or set `skills` contains a value, `customer.city` looks
 * into an object.
 */
export type Conditions<T> = {
  readonly [F in keyof T & string as NonNullable<T[F]> extends readonly unknown[] ? `${F}[]` : F]?: Condition<
    NonNullable<T[F]> extends readonly (infer E)[] ? ScalarOf<E> : ScalarOf<T[F]>
  >;
} & { readonly [path: `${string}.${string}`]: Condition<Scalar> };

type OrderName<T> = (keyof T & string) | `-${keyof T & string}` | `${string}.${string}`;

export interface QueryOptions<T> {
  /** Further conditions. Needed for a field that has the name of an option, such as `limit`. */
  readonly where?: Conditions<T>;
  /** The field or fields by which the documents are sorted; with a minus sign, in descending order. */
  readonly order?: OrderName<T> | readonly OrderName<T>[];
  /** Maximum number of documents; all by default. */
  readonly limit?: number;
  /**
   * Returns the documents after this one, usually the last one of the previous page; null or undefined for the first
   * page. Documents with equal values are then ordered by their ids, so each one is on exactly one page.
   */
  readonly after?: Previous | null | undefined;
  /** Allows a query to read many documents that it does not return, because it has no suitable index. */
  readonly scan?: boolean;
}

/** The last document of a page. Only its id and the fields of the order are used. */
export interface Previous {
  readonly id: string;
  readonly doc: object;
}

/** A query of documents whose fields are not declared. */
interface OpenQuery {
  readonly where?: Readonly<Record<string, Condition<Scalar>>>;
  readonly order?: string | readonly string[];
  readonly limit?: number;
  readonly after?: Previous | null | undefined;
  readonly scan?: boolean;
  readonly [condition: string]: unknown;
}

/** Conditions and options together: `{ state: 'queued', order: 'at', limit: 10 }`. */
export type Query<T> = string extends keyof T
  ? OpenQuery
  : QueryOptions<T> & Omit<Conditions<T>, keyof QueryOptions<T>>;

/** A checked condition: the values that the field may have, a range, or a negation. */
export interface Filter {
  readonly field: Field;
  /** The allowed values of an equality or of `in`. The value `undefined` matches a missing field. */
  readonly values?: readonly (Value | undefined)[];
  /** For `in`: `values` as a set, so that a document is tested in constant time. */
  readonly distinct?: ReadonlySet<Value | undefined>;
  readonly range?: Range;
  /** For `ne`: the condition that must not hold. No index serves it. */
  readonly not?: Filter;
}

export interface CheckedQuery {
  readonly filters: readonly Filter[];
  readonly order: Order | undefined;
  readonly limit: number;
  /** The last document of the previous page; null for the first page, undefined if the query has no pages. */
  readonly after: SortKey | null | undefined;
  /** The option `scan`: whether the query may read any number of documents that it does not return. */
  readonly mayScan: boolean;
}

/** Maximum number of values in `in`. It is limited because all values are validated without a pause. */
const MAX_VALUES = 10_000;
/** Maximum number of conditions. It is limited because hundreds of documents are tested without a pause. */
const MAX_CONDITIONS = 64;
const COMPARISONS = { gt: true, gte: true, lt: true, lte: true, ne: true, in: true, startsWith: true };

/** Validates a query, and converts its top-level conditions and those in `where` to filters. Errors: BAD_ARGUMENT. */
export function checkQuery(query: object): CheckedQuery {
  // Drop options that are undefined. An undefined condition is an error.
  const given = checkDefined(query);
  const { where, order, limit, after, scan = false } = given as OpenQuery;
  const direct = Object.entries(given).filter(([name]) => !QUERY_OPTIONS.includes(name));
  const conditions = where === undefined ? direct : direct.concat(Object.entries(checkOptions(where)));
  if (conditions.length > MAX_CONDITIONS)
    throw new MerganserError(
      'BAD_ARGUMENT',
      `a query has at most ${MAX_CONDITIONS} conditions, not ${conditions.length}`,
    );
  if (typeof scan !== 'boolean') throw wrongArgument('scan must be true or false', scan);
  const checkedOrder = order === undefined ? undefined : checkOrder(order);
  const filters: Filter[] = [];
  for (const [name, condition] of conditions) filters.push(...checkFilters(name, condition));
  // Further fields need all documents that tie in the first one, which is how a page is read.
  const start = checkedOrder?.further === undefined ? undefined : null;
  return {
    filters,
    order: checkedOrder,
    limit: limit === undefined ? Number.POSITIVE_INFINITY : checkWhole('limit', limit, 0),
    after: after === undefined ? start : checkPrevious(after, checkedOrder),
    mayScan: scan,
  };
}

/** Like `checkQuery`, for counting all documents that fulfil the conditions. Errors: BAD_ARGUMENT. */
export function checkCountQuery(query: object = NO_OPTIONS): CheckedQuery {
  const checked = checkQuery(query);
  const startsAtBeginning = checked.after === undefined || checked.after === null;
  if (checked.limit === Number.POSITIVE_INFINITY && startsAtBeginning)
    return { ...checked, order: undefined, after: undefined };
  throw new MerganserError('BAD_ARGUMENT', 'count has no limit and no pages; omit limit and after, or use find');
}

/** Whether a value fulfils the condition. For a field such as `skills[]`, one element must fulfil it. */
export function isMatch(filter: Filter, value: Value | undefined): boolean {
  if (filter.not !== undefined) return !isMatch(filter.not, value);
  if (filter.field.isList)
    return Array.isArray(value) && (value as readonly Value[]).some((item) => isAllowed(filter, item));
  return isAllowed(filter, value);
}

function isAllowed({ values, distinct, range }: Filter, value: Value | undefined): boolean {
  if (distinct !== undefined) return distinct.has(value);
  if (values !== undefined) return values.includes(value);
  if (range === undefined || kindOf(value) !== range.kind) return false;
  const { low, high, prefix } = range;
  if (low !== undefined && !isWithin(compareValues(value, low.value), low.isIncluded)) return false;
  if (high !== undefined && !isWithin(compareValues(high.value, value), high.isIncluded)) return false;
  return prefix === undefined || (value as string).startsWith(prefix);
}

/**
 * Whether a value is on the allowed side of one bound of a range.
 * @param distance positive on the allowed side, 0 exactly at the bound, negative beyond it
 */
function isWithin(distance: number, isIncluded: boolean): boolean {
  return isIncluded ? distance >= 0 : distance > 0;
}

/** Converts the option `after` into a sort key; null for the first page. Errors: BAD_ARGUMENT. */
function checkPrevious(after: Previous | null, order: Order | undefined): SortKey | null {
  if (order === undefined) throw new MerganserError('BAD_ARGUMENT', 'a query with after needs an order');
  if (after === null) return null;
  if (!isPlainObject(after) || typeof after.id !== 'string' || !isPlainObject(after.doc))
    throw wrongArgument('after must be the last document of a page, with its id, or null', after);
  return sortKeyOf(order, after.id, after.doc);
}

/** `ne` becomes a filter of its own, so that an index can still serve the rest of the condition. */
function checkFilters(name: string, condition: unknown): Filter[] {
  if (!isPlainObject(condition) || !('ne' in condition)) return [checkFilter(name, condition)];
  const { ne, ...rest } = condition;
  const not = checkFilter(name, { in: Array.isArray(ne) ? ne : [ne] });
  return [{ field: not.field, not }, ...(Object.keys(rest).length === 0 ? [] : [checkFilter(name, rest)])];
}

function checkFilter(name: string, condition: unknown): Filter {
  const field = parseField(name);
  if (!isPlainObject(condition)) return { field, values: valuesOf(name, condition) };
  const comparison = checkKnown(condition as Comparison<unknown>, COMPARISONS, 'comparison');
  if (comparison.in === undefined) return { field, range: rangeOf(name, comparison) };
  if (Object.keys(comparison).length > 1)
    throw new MerganserError('BAD_ARGUMENT', `the condition on ${name} has another comparison beside "in"`);
  const values = checkArray(`${name}: in takes an array`, comparison.in);
  if (values.length > MAX_VALUES)
    throw new MerganserError('BAD_ARGUMENT', `${name}: in takes at most ${MAX_VALUES} values, not ${values.length}`);
  const distinct = new Set(values.flatMap((value) => valuesOf(name, value)));
  return { field, values: [...distinct], distinct };
}

/** The values that match a value in a condition: the value itself, and for `null` also a missing field. */
function valuesOf(name: string, value: unknown): (Value | undefined)[] {
  return value === null ? [null, undefined] : [checkScalar(name, value)];
}

/** Converts a comparison to a range. It needs at least one bound, and its bounds must be all numbers or all strings. */
function rangeOf(name: string, { gt, gte, lt, lte, startsWith: prefix }: Comparison<unknown>): Range {
  const limits = [gt, gte, lt, lte, prefix]
    .filter((limit) => limit !== undefined)
    .map((limit) => checkScalar(name, limit));
  const [first] = limits;
  const kind = kindOf(first);
  const isOrderedKind = kind === NUMBER || kind === STRING;
  const hasNonStringPrefix = prefix !== undefined && kind !== STRING;
  if (!isOrderedKind || limits.some((limit) => kindOf(limit) !== kind) || hasNonStringPrefix)
    throw new MerganserError('BAD_ARGUMENT', `a range of ${name} needs limits that are all numbers or all strings`);
  if ((gt !== undefined && gte !== undefined) || (lt !== undefined && lte !== undefined))
    throw new MerganserError('BAD_ARGUMENT', `the range of ${name} has two limits on one side`);
  return { kind, low: boundOf(gt, gte), high: boundOf(lt, lte), prefix };
}

/** One bound of a range, from its exclusive (`gt`, `lt`) or inclusive (`gte`, `lte`) form; undefined if it is open. */
function boundOf(excluded: unknown, included: unknown): Range['low'] {
  if (excluded === undefined && included === undefined) return undefined;
  return { value: (excluded ?? included) as number | string, isIncluded: included !== undefined };
}

function checkScalar(name: string, value: unknown): Value {
  const isScalar = typeof value === 'string' || typeof value === 'number' || typeof value === 'boolean';
  if (!isScalar || Number.isNaN(value))
    throw wrongArgument(`a condition on ${name} takes a string, a number, true, false, null or a comparison`, value);
  if (typeof value === 'string' && !isWellFormed(value))
    throw new MerganserError(
      'BAD_ARGUMENT',
      `the condition on ${name} contains a lone surrogate: ${describeValue(value)}`,
    );
  if (typeof value === 'string' && value.length > MAX_COMPARED_CHARACTERS)
    throw new MerganserError(
      'BAD_ARGUMENT',
      `a condition on ${name} takes at most ${MAX_COMPARED_CHARACTERS} characters`,
    );
  return value;
}
