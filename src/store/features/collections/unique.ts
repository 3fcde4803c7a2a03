/**
 * Enforces unique indexes: ordinary indexes that the collection's settings (its *policy*) also list under `unique`. A
 * write through the collection first looks up its new values there, and is refused if another document has one.
 *
 * The check sees only this replica, so in a cluster the write first claims its values (base/claims.ts). Local indexes and
 * writes to a document as a map claim nothing, so duplicates can exist. Two rules cope with them.
 * `findUnique` returns the duplicate with the smallest id, so that all regions agree.
 * And a write is checked only for the values that it adds to its document, so that a duplicate can still be updated.
 *
 * Example: `eu` sets u2 and `us` sets u1, both with the same address. After the merge, `findUnique` returns u1 in both.
 * An update of the name in u2 succeeds; a new document u3 with that address is refused.
 *
 * Cost: a write that adds a value brings the indexes up to date, as a query does, and makes one look-up per value.
 */
import { describeValue } from '../../../base/argument.js';
import { ADDS, type Claim, claimOf, WRITES } from '../../../base/claims.js';
import { MerganserError } from '../../../base/error.js';
import { hashText } from '../../../base/hash.js';
import { checkKnown } from '../../../base/known-options.js';
import { MAX_UNIQUE_LOOKUPS } from '../../../base/limits.js';
import { isWellFormed } from '../../../base/text.js';
import { toStorable, type Value } from '../../../base/value.js';
import { NO_CELL } from '../../replica/cells/cells.js';
import type { Catalog } from './catalog.js';
import { type Field, parseField, valueIn } from './field.js';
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
  /** The key of the document in the store. In the rest of this file, a "key" is an `IndexKey`. */
  readonly key: string;
  /** The fields to write. A field with the value `undefined` is removed. */
  readonly fields: object;
  /** Whether the fields that the write does not name are kept (an update) or removed (a replacement). */
  readonly keepsOthers: boolean;
}

/** One value for each field of an index. */
type IndexKey = readonly Value[];

/** The most elements that one write may add to a unique array. It is limited because the check cannot pause. */
const MAX_ELEMENTS = 1000;
/** A write with more elements claims the whole index. */
const MAX_CLAIMED = 64;
/** The arguments `range` and `isDescending` of `ValueIndex.visit`, for the look-up of one exact key. */
const NO_RANGE = undefined;
const IN_ASCENDING_ORDER = false;

/**
 * Refuses a write that would duplicate a value in one of the `unique` indexes. Must be called before the write.
 * Errors: UNIQUE_VIOLATION; BAD_VALUE for too many values, or for a value that `findUnique` could not look up.
 */
export function checkUnique(catalog: Catalog, unique: StoredPolicy['indexes'], write: PlannedWrite): void {
  const { documents } = catalog;
  const { collection, fields: written, keepsOthers } = write;
  // The number of the document's cell; NO_CELL for a new document.
  const document = documents.find(write.key);
  // A replacement writes all fields. An update writes `user.email` if it names the top-level field `user`.
  const isWritten = ({ path: [name] }: Field): boolean => !keepsOthers || Object.hasOwn(written, name);
  // `uniqueLookups` is a running total over all writes, so the limit for this write is relative to it.
  const maxLookups = catalog.uniqueLookups + MAX_UNIQUE_LOOKUPS;
  for (const names of unique) {
    const fields = names.map(parseField);
    if (!fields.some(isWritten)) continue;
    const before = fields.map((field) => (document === NO_CELL ? undefined : documents.valueOf(document, field)));
    const after = fields.map((field, i) => (isWritten(field) ? valueIn(written, field, toStorable) : before[i]));
    for (const key of addedKeys(fields, before, after)) {
      catalog.uniqueLookups++;
      if (catalog.uniqueLookups > maxLookups)
        throw new MerganserError('BAD_VALUE', `a write can add at most ${MAX_UNIQUE_LOOKUPS} values to unique indexes`);
      if (!isKeyTaken(catalog, collection, names, key, document)) continue;
      // The writer may have no permission to read, so the message has only values that it has sent.
      const values = fields
        .map((field, i) => (isWritten(field) ? `${field.name} ${describeValue(key[i])}` : `the same ${field.name}`))
        .join(' and ');
      throw new MerganserError('UNIQUE_VIOLATION', `another document of ${collection} has ${values}`);
    }
  }
}

/** A write that names only a part of an index claims all of it, because the rest of its value can still change. */
export function uniqueClaims(
  { unique = [], local = [] }: StoredPolicy,
  { collection, fields: written, keepsOthers }: Omit<PlannedWrite, 'key'>,
): Claim[] {
  const localOnes = local.map((names) => JSON.stringify(names));
  return unique.flatMap((names) => {
    if (localOnes.includes(JSON.stringify(names))) return [];
    const fields = names.map(parseField);
    const named = fields.filter(({ path: [name] }) => !keepsOthers || Object.hasOwn(written, name));
    const values = named.map((field) => valueIn(written, field, toStorable));
    if (named.length === 0 || !values.every(isPresent)) return [];
    const listAt = fields.findIndex(({ isList }) => isList);
    const elements = elementsOf(values[listAt]);
    if (named.length < fields.length || elements.length > MAX_CLAIMED) return [claimOf(WRITES, collection, names)];
    const keys = listAt < 0 ? [values] : elements.map((element) => values.with(listAt, element));
    // A hash is enough, because equal ones only make a write wait.
    const claims = keys.map((key) => claimOf(WRITES, collection, hashText(JSON.stringify([names, key]))));
    return claims.length === 0 ? [] : [claimOf(ADDS, collection, names), ...claims];
  });
}

/** Whether a visible document other than `document` has the key in the index of the fields `names`. */
function isKeyTaken(
  catalog: Catalog,
  collection: string,
  names: readonly string[],
  key: IndexKey,
  document: number,
): boolean {
  const index = catalog.completeIndex(collection, names);
  if (index === undefined) return false;
  const isHarmless = (other: number): boolean => other === document || !catalog.documents.isShown(other);
  const areAllHarmless = index.visit(key, NO_RANGE, IN_ASCENDING_ORDER, isHarmless);
  return !areAllHarmless;
}

/**
 * Returns the index keys that a write adds for its document. `before` and `after` have one value per field of the
 * index. Keys with a missing value or null are omitted, because many documents may have them. Errors: BAD_VALUE.
 *
 * Example: in an index of `team` and the list field `phones[]`, a change from ['a', [1]] to ['a', [1, 2]] adds the key
 * ['a', 2]. A change to ['b', [1, 2]] adds ['b', 1] and ['b', 2].
 */
function addedKeys(
  fields: readonly Field[],
  before: readonly (Value | undefined)[],
  after: readonly (Value | undefined)[],
): IndexKey[] {
  const areScalarsUnchanged = fields.every(({ isList }, i) => isList || isSameInIndex(before[i], after[i]));
  const listAt = fields.findIndex(({ isList }) => isList);
  // Without a list field, a document has one key. With a list field, it has one key per element.
  if (listAt < 0) {
    const addsKey = !areScalarsUnchanged && after.every(isPresent);
    return addsKey ? [checkKey(fields, after)] : [];
  }
  checkListValue(fields[listAt] as Field, before[listAt], after[listAt]);
  // If another field of the index changes, the keys of all elements are new.
  const known = new Set(areScalarsUnchanged ? elementsOf(before[listAt]) : []);
  const added = elementsOf(after[listAt]).filter((element) => !known.has(element));
  if (added.length > MAX_ELEMENTS)
    throw new MerganserError(
      'BAD_VALUE',
      `${fields[listAt]?.name} has a unique index, so a write can add at most ${MAX_ELEMENTS} elements, not ${added.length}`,
    );
  const keys = added.map((element) => after.with(listAt, element));
  return keys.filter((key) => key.every(isPresent)).map((key) => checkKey(fields, key));
}

/** A value that is not an array is tolerated only if the document already had it. Errors: BAD_VALUE. */
function checkListValue(field: Field, before: Value | undefined, after: Value | undefined): void {
  if (!isPresent(after) || Array.isArray(after)) return;
  if (!Array.isArray(before) && isSameInIndex(before, after)) return;
  throw new MerganserError('BAD_VALUE', `${field.name} has a unique index, so it takes an array or null`);
}

/**
 * Whether the index treats two values as equal. All objects are equal there. So a document that had an object in the
 * field before the index was declared adds no key, and can still be written.
 */
function isSameInIndex(a: Value | undefined, b: Value | undefined): boolean {
  return a === b || (typeof a === 'object' && typeof b === 'object' && a !== null && b !== null);
}

function elementsOf(value: Value | undefined): readonly Value[] {
  return Array.isArray(value) ? (value as readonly Value[]) : [];
}

function isPresent(value: Value | undefined): boolean {
  return value !== undefined && value !== null;
}

/** Refuses a key that no query could look up: with an object, or a long or malformed string. Errors: BAD_VALUE. */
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
 * Builds the query for `findUnique`. It requests a first page of one document: pages order equal values by id, so the
 * duplicate with the smallest id wins. Errors: BAD_ARGUMENT; MISSING_INDEX unless the fields form a unique index.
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
  // Remove null from the values, so that it finds nothing. Many documents may have null, so it identifies none.
  const filters = checked.filters.map(({ field, values = [] }) => ({ field, values: values.filter(isPresent) }));
  // `after: null` requests the first page.
  return { filters, order: { field: first.field, isDescending: false }, after: null, limit: 1, mayScan: false };
}

/**
 * Whether a filter allows exactly one value. URLs have no types, so the HTTP API turns `5` into `{ in: [5, '5'] }`, and
 * likewise `true`. Such a pair of a value and its text counts as one value.
 */
function hasOneValue({ values }: Filter): boolean {
  const [value, text, ...others] = values?.filter((each) => each !== undefined) ?? [];
  const isOwnText = typeof text === 'string' && (text === JSON.stringify(value) || Number(text) === value);
  return value !== undefined && others.length === 0 && (text === undefined || isOwnText);
}
