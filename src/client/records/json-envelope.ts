/**
 * Finds the records within the only object of a JSON file. A *list* is an array of objects, or an object whose keys are
 * ids, as Firebase exports it. A *path* names lists by their keys, as in `data.calls`: `*` stands for every key, and `.`
 * is the object itself.
 */
import { describeValue, isPlainObject } from '../../base/argument.js';
import { MerganserError } from '../../base/error.js';
import type { FileRecord, RecordOptions } from './record-format.js';
import { ID_SEPARATOR, idNamesIn, listNames } from './record-ids.js';

type Doc = FileRecord['doc'];

interface List {
  readonly path: string;
  readonly size: number;
  /** Whether it is an array directly in the file's object. */
  readonly isTopArray: boolean;
}

/** What a path has matched. `keys` have matched `*`. */
interface Found {
  readonly value: object;
  readonly keys: readonly string[];
}

/** The path that keeps the object as one record. */
export const WHOLE = 'none';
const ROOT = '.';
const MAX_DEPTH = 100;
/** Like `17`, `2026-03-29`, `-Nq7xYz` or a UUID, and unlike the name of a field. */
const ID_KEY = /^[\d-]|\d.*\d|^[a-z\d]{20,}$/i;

/** For an array in a sketch (long-envelope.ts): how many items other than null it lacks. */
export const omittedItems: WeakMap<object, number> = new WeakMap();
/** Stands for an array or object within an item of such an array. Every path that reaches it ends there. */
export const OMITTED: object = {};

/**
 * The records within the object; undefined if it is a record itself. Errors: BAD_ARGUMENT.
 * @param isInArray whether the file has the object in brackets, which makes it a record
 */
export function recordsWithin(doc: Doc, isInArray: boolean, options: RecordOptions): Doc[] | undefined {
  const path = pathWithin(doc, isInArray, options);
  if (path === undefined) return undefined;
  const { lists, keyField } = listsAt(doc, path, options);
  const records = lists.flatMap(({ value, keys }) =>
    entriesOf(value).map(([key, part]) => ({
      ...(keyField !== undefined && { [keyField]: keyOf(keys, key) }),
      ...(part as Doc),
    })),
  );
  const [only] = records.length === 1 && options.path === undefined ? records : [];
  if (only !== undefined) noteInnerLists(listsIn(only, path === ROOT ? ['*'] : [path, '*']), options);
  return records;
}

/** The path of the records, as `recordsWithin` chooses it. Errors: BAD_ARGUMENT. */
export function pathWithin(doc: Doc, isInArray: boolean, options: RecordOptions): string | undefined {
  if (options.path !== undefined) return options.path === WHOLE ? undefined : options.path;
  const lists = listsIn(doc, []);
  const isRecord = isInArray || (idNamesIn(Object.keys(doc), { id: options.id }) ?? []).length > 0;
  if (lists.length === 0 || isRecord) {
    noteInnerLists(lists, options);
    return undefined;
  }
  const list = choose(lists);
  const others = lists.filter((other) => other !== list);
  const rest = list.path === ROOT ? '' : '; the rest of the file is skipped';
  const choice = others.length === 0 ? `${WHOLE} reads the file as one record` : `chooses another: ${pathsOf(others)}`;
  options.onNote?.(`the records are those in ${describeValue(list.path)}${rest}; --path ${choice}`);
  return list.path;
}

function noteInnerLists(lists: readonly List[], { onNote }: RecordOptions): void {
  if (lists.length > 0) onNote?.(`the file has one record; --path reads a list within it instead: ${pathsOf(lists)}`);
}

function pathsOf(lists: readonly List[]): string {
  return listNames(lists.map(({ path }) => path));
}

/** The one among some lists that has the records. Errors: BAD_ARGUMENT. */
function choose(lists: readonly List[]): List {
  const arrays = lists.filter(({ isTopArray }) => isTopArray);
  const [list, second] = arrays.length > 0 ? arrays : lists;
  if (list !== undefined && second === undefined && lists.every(({ size }) => size <= list.size)) return list;
  const remedy = `choose one with --path, where * stands for every key, or pass --path ${WHOLE} for one record`;
  throw new MerganserError('BAD_ARGUMENT', `the file has several lists of objects, ${pathsOf(lists)}; ${remedy}`);
}

function noListAt(path: string, lists: readonly List[]): MerganserError {
  const remedy = lists.length === 0 ? 'omit --path' : `choose from ${pathsOf(lists)}`;
  return new MerganserError('BAD_ARGUMENT', `there is no list of objects at ${describeValue(path)}; ${remedy}`);
}

/** The outermost lists. */
function listsIn(value: unknown, keys: readonly string[]): List[] {
  if (typeof value !== 'object' || value === null || keys.length > MAX_DEPTH) return [];
  if (!isList(value)) return Object.entries(value).flatMap(([key, part]) => listsIn(part, [...keys, key]));
  const isTopArray = keys.length === 1 && Array.isArray(value);
  return [{ path: keys.join('.') || ROOT, size: entriesOf(value).length + (omittedItems.get(value) ?? 0), isTopArray }];
}

/** Firebase turns keys that are small integers into an array, with null for the missing ones. */
function entriesOf(value: object): [string, unknown][] {
  return Object.entries(value).filter(([, part]) => part !== null);
}

function isList(value: object): boolean {
  const entries = entriesOf(value);
  if (entries.length === 0 || !entries.every(([, part]) => isPlainObject(part))) return false;
  if (Array.isArray(value)) return true;
  // A record has a value of its own. An object with nothing but objects groups further lists, as by day or by user.
  const fields = entries.map(([, part]) =>
    Object.keys(part as Doc).filter((key) => !isPlainObject((part as Doc)[key])),
  );
  if (fields.every((names) => names.length === 0)) return false;
  if (entries.every(([key]) => ID_KEY.test(key))) return true;
  // Other keys can be names of users as well as of fields, so the entries must look alike.
  const counts = new Map<string, number>();
  for (const name of fields.flat()) counts.set(name, (counts.get(name) ?? 0) + 1);
  return [...counts.values()].some((count) => count > Math.max(1, entries.length / 2));
}

export function keyOf(keys: readonly string[], key: string | number): string {
  return [...keys, key].join(ID_SEPARATOR);
}

/** The lists at a path, and the field that gets the key of each record, if they need one. Errors: BAD_ARGUMENT. */
export function listsAt(doc: Doc, path: string, options: RecordOptions): { lists: Found[]; keyField?: string } {
  const lists = path === ROOT ? [{ value: doc, keys: [] }] : select(doc, path, []);
  const entries = lists.flatMap(({ value, keys }) => {
    // The indexes of an array are no ids, unless it has gaps.
    const hasKeys = !Array.isArray(value) || value.includes(null);
    return entriesOf(value).map(([key, part]) => ({ key: keyOf(keys, key), hasKeys, part }));
  });
  if (lists.length === 0 || !entries.every(({ part }) => isPlainObject(part))) throw noListAt(path, listsIn(doc, []));
  const docs = entries.map(({ part }) => part as Doc);
  if (!entries.some(({ hasKeys }) => hasKeys)) return { lists };
  const names = new Set(docs.flatMap((one) => Object.keys(one)));
  const [idName] = idNamesIn([...names], {}) ?? [];
  if (idName !== undefined && entries.every(({ key }, i) => String(docs[i]?.[idName]) === key)) return { lists };
  const isId = idName === undefined && (options.id ?? 'id') === 'id' && options.generateIds !== true;
  let name = isId ? 'id' : 'key';
  while (names.has(name)) name = `_${name}`;
  options.onNote?.(`the keys of the records become the field ${describeValue(name)}`);
  return { lists, keyField: name };
}

/** Compares the path with the keys instead of splitting it, because a key can have dots. */
function select(value: object, path: string, keys: readonly string[]): Found[] {
  return Object.entries(value).flatMap(([key, part]: [string, unknown]) => {
    const step = [key, '*'].find((one) => path === one || path.startsWith(`${one}.`));
    if (step === undefined || typeof part !== 'object' || part === null) return [];
    const matched = step === key || Array.isArray(value) ? keys : [...keys, key];
    return path === step || part === OMITTED
      ? [{ value: part, keys: matched }]
      : select(part, path.slice(step.length + 1), matched);
  });
}
