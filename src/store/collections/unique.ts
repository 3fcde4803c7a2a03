/**
 * Unique indexes. Such an index is an ordinary one that the policy also lists under `unique` (policy.ts). A write through
 * the collection looks up its new values there first, and is refused if another document has them.
 *
 * The check sees only this replica. Merged frames and writes to a document as a map are not checked, so duplicates can
 * exist. Therefore `findUnique` chooses the smallest id, on which all regions agree, and a write is checked only for the
 * values that it adds to its document, so a duplicate can still be changed.
 *
 * Example: `eu` sets u2 and `us` sets u1, both with the same address. After the merge, `findUnique` returns u1 in both.
 * An update of the name in u2 succeeds; a new document u3 with that address is refused.
 *
 * Cost: a write that adds a value brings the indexes up to date, as a query does, and makes one look-up per value.
 */
import { describeValue } from '../../base/argument.js';
import { MerganserError } from '../../base/error.js';
import { checkKnown } from '../../base/known-options.js';
import { MAX_UNIQUE_LOOKUPS } from '../../base/limits.js';
import { isWellFormed } from '../../base/text.js';
import { toStorable, type Value } from '../../base/value.js';
import { NO_CELL } from '../cells.js';
import type { Catalog } from './catalog.js';
import { type Field, parseField, valueWithin } from './field.js';
import { asDeclared, type StoredPolicy } from './policy.js';
import { type CheckedQuery, checkQuery, type Conditions, type Filter, type Scalar } from './query.js';
import { MAX_COMPARED_CHARACTERS } from './value-order.js';

/** The argument of `findUnique`: one value for each field of a unique index. */
export type UniqueValues<T> = string extends keyof T
  ? Readonly<Record<string, Scalar>>
  : { readonly [F in keyof Conditions<T>]: Extract<Conditions<T>[F], Scalar> };

/** A write that is about to be executed. */
export interface PlannedWrite {
  readonly collection: string;
  readonly key: string;
  /** The fields that it writes. Those that are undefined are removed. */
  readonly fields: object;
  /** Whether the other fields of the document stay. */
  readonly keepsOthers: boolean;
}

/** One value for each field of an index. */
type IndexKey = readonly Value[];

/** All elements of an array are looked up in one step. */
const MAX_ELEMENTS = 1000;

/** Errors: UNIQUE_VIOLATION; BAD_VALUE for too many values, or one that `findUnique` could not look up. */
export function checkUnique(catalog: Catalog, unique: StoredPolicy['indexes'], write: PlannedWrite): void {
  const { documents } = catalog;
  const { collection, fields: written, keepsOthers } = write;
  const document = documents.find(write.key);
  const isWritten = ({ path: [name] }: Field): boolean => !keepsOthers || Object.hasOwn(written, name);
  const maxLookups = catalog.uniqueLookups + MAX_UNIQUE_LOOKUPS;
  for (const names of unique) {
    const fields = names.map(parseField);
    if (!fields.some(isWritten)) continue;
    const before = fields.map((field) => (document === NO_CELL ? undefined : documents.valueOf(document, field)));
    const after = fields.map((field, i) => (isWritten(field) ? valueIn(written, field) : before[i]));
    for (const key of addedKeys(fields, before, after)) {
      if (++catalog.uniqueLookups > maxLookups)
        throw new MerganserError('BAD_VALUE', `a write can add at most ${MAX_UNIQUE_LOOKUPS} values to unique indexes`);
      const index = catalog.completeIndex(collection, names);
      if (index?.visit(key, undefined, false, (other) => other === document || !documents.isShown(other)) !== false)
        continue;
      // The writer may have no permission to read, so the message has only values that it has sent.
      const values = fields
        .map((field, i) => (isWritten(field) ? `${field.name} ${describeValue(key[i])}` : `the same ${field.name}`))
        .join(' and ');
      throw new MerganserError('UNIQUE_VIOLATION', `another document of ${collection} has ${values}`);
    }
  }
}

/** The value as it will be stored. Errors: BAD_VALUE, VALUE_TOO_LARGE. */
function valueIn(fields: object, field: Field): Value | undefined {
  const [name] = field.path;
  const value: unknown = Object.hasOwn(fields, name) ? Reflect.get(fields, name) : undefined;
  return value === undefined ? undefined : valueWithin(field, toStorable(value, name));
}

/**
 * The keys under which the index will list a document, and does not yet. Keys with a missing value or null are omitted,
 * because many documents may have them. Errors: BAD_VALUE.
 */
function addedKeys(
  fields: readonly Field[],
  before: readonly (Value | undefined)[],
  after: readonly (Value | undefined)[],
): IndexKey[] {
  const hasSameOthers = fields.every(({ isList }, i) => isList || isSameInIndex(before[i], after[i]));
  const list = fields.findIndex(({ isList }) => isList);
  if (list < 0) return hasSameOthers || !after.every(isPresent) ? [] : [checkKey(fields, after)];
  const value = after[list];
  if (isPresent(value) && !Array.isArray(value) && (Array.isArray(before[list]) || !isSameInIndex(before[list], value)))
    throw new MerganserError('BAD_VALUE', `${fields[list]?.name} has a unique index, so it takes an array or null`);
  const known = new Set(hasSameOthers ? elementsOf(before[list]) : []);
  const added = elementsOf(value).filter((element) => !known.has(element));
  if (added.length > MAX_ELEMENTS)
    throw new MerganserError(
      'BAD_VALUE',
      `${fields[list]?.name} has a unique index, so a write can add at most ${MAX_ELEMENTS} elements, not ${added.length}`,
    );
  const keys = added.map((element) => after.with(list, element));
  return keys.filter((key) => key.every(isPresent)).map((key) => checkKey(fields, key));
}

/** An index does not tell objects apart. So a document that has one from before the index can still be written. */
function isSameInIndex(a: Value | undefined, b: Value | undefined): boolean {
  return a === b || (typeof a === 'object' && typeof b === 'object' && a !== null && b !== null);
}

function elementsOf(value: Value | undefined): readonly Value[] {
  return Array.isArray(value) ? (value as readonly Value[]) : [];
}

function isPresent(value: Value | undefined): boolean {
  return value !== undefined && value !== null;
}

/** Errors: BAD_VALUE. */
function checkKey(fields: readonly Field[], key: readonly (Value | undefined)[]): IndexKey {
  const wrong = key.findIndex((value) =>
    typeof value === 'string'
      ? value.length > MAX_COMPARED_CHARACTERS || !isWellFormed(value)
      : typeof value === 'object',
  );
  if (wrong < 0) return key as IndexKey;
  throw new MerganserError(
    'BAD_VALUE',
    `${fields[wrong]?.name} has a unique index, so it takes a well-formed string of at most ${MAX_COMPARED_CHARACTERS} characters, a number, true, false or null`,
  );
}

/**
 * The query for `findUnique`: the first page of one document, because pages order equal values by id. Errors:
 * BAD_ARGUMENT; MISSING_INDEX unless the fields are those of a unique index.
 * @param query has the values in `where`
 */
export function checkUniqueQuery(collection: string, { unique = [] }: StoredPolicy, query: object): CheckedQuery {
  const checked = checkQuery(checkKnown(query as { readonly where?: object }, { where: true }));
  const [first] = checked.filters;
  if (first === undefined || !checked.filters.every(hasOneValue))
    throw new MerganserError('BAD_ARGUMENT', 'a unique look-up takes one value for each field of a unique index');
  const names = checked.filters.map(({ field }) => field.name);
  if (!unique.some((index) => index.length === names.length && index.every((name) => names.includes(name))))
    throw new MerganserError(
      'MISSING_INDEX',
      `${collection} has no unique index of these fields; declare unique: [${asDeclared(names)}], or use find`,
    );
  // Null identifies no document, because many may have it.
  const filters = checked.filters.map(({ field, values = [] }) => ({ field, values: values.filter(isPresent) }));
  return { filters, order: { field: first.field, isDescending: false }, after: null, limit: 1, mayScan: false };
}

/** In a URL, `5` and `true` also stand for their texts, which counts as one value. */
function hasOneValue({ values }: Filter): boolean {
  const [value, text, ...others] = values?.filter((each) => each !== undefined) ?? [];
  const isOwnText = typeof text === 'string' && (text === JSON.stringify(value) || Number(text) === value);
  return value !== undefined && others.length === 0 && (text === undefined || isOwnText);
}
