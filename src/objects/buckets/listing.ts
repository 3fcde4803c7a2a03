/**
 * Makes the pages of a listing from sorted keys. As in S3, keys that are equal up to the first delimiter after the
 * prefix are joined to one "common prefix". Example: with the delimiter `/`, the keys `a/1`, `a/2` and `b` are listed
 * as the common prefix `a/` and the object `b`.
 *
 * Cost: proportional to the page, however many keys are joined, because the listing skips to the end of such keys.
 */
import { compareUtf8 } from '../../base/text-order.js';
import { setImmediate } from 'node:timers/promises';
import { MAX_OBJECT_KEY_BYTES } from '../../base/limits.js';
import type { ListOptions, ObjectInfo, ObjectPage } from '../object-store.js';

/**
 * `a/` followed by this text sorts after all keys that begin with `a/`. The text is the greatest possible key: the
 * highest Unicode character, which takes 4 bytes, repeated up to the maximum key length.
 */
const LAST_TEXT = '\u{10ffff}'.repeat(MAX_OBJECT_KEY_BYTES / 4);

/** The number of keys that are read before other clients are served. */
const KEYS_PER_TURN = 200;
/**
 * With a delimiter, a whole batch may collapse into one common prefix. So a batch has this many keys for each name that
 * the previous one has yielded: batches stay small among large folders, and grow among objects and small folders.
 */
const KEYS_PER_NAME = 4;

/** The key of an object, or a common prefix. */
export interface ListedName {
  readonly name: string;
  readonly isPrefix: boolean;
}

/** The names of one page, and whether others follow. */
export interface NamePage {
  readonly names: readonly ListedName[];
  readonly hasMore: boolean;
}

/**
 * Returns the names of one page.
 * @param keysAfter returns up to `limit` keys that begin with the prefix and follow `after`, sorted by their bytes
 */
export async function listNames(
  { prefix, delimiter, after, limit }: ListOptions,
  keysAfter: (after: string, limit: number) => Promise<readonly string[]>,
): Promise<NamePage> {
  const names: ListedName[] = [];
  // The position after which the listing continues. For a common prefix, it lies beyond all keys with that prefix.
  const endOf = (name: string): string => (isCommonPrefix(name, prefix, delimiter) ? name + LAST_TEXT : name);
  let from = endOf(after);
  for (let [batch, keysInTurn] = [delimiter === '' ? KEYS_PER_TURN : KEYS_PER_NAME, 0]; ;) {
    // One more than the page needs, to find out whether further names follow.
    const wanted = Math.min(limit + 1 - names.length, batch);
    const namesBefore = names.length;
    const keys = await keysAfter(from, wanted);
    for (const key of keys) {
      const name = listedName(key, prefix, delimiter);
      from = endOf(name);
      // Skip further keys of the common prefix that was just listed.
      if (name === names.at(-1)?.name) continue;
      if (names.length === limit) return { names, hasMore: true };
      // A key such as `a/` is its own common prefix.
      names.push({ name, isPrefix: name !== key || isCommonPrefix(key, prefix, delimiter) });
    }
    if (keys.length < wanted) return { names, hasMore: false };
    batch = Math.min(KEYS_PER_TURN, KEYS_PER_NAME * Math.max(1, names.length - namesBefore));
    keysInTurn += keys.length;
    if (keysInTurn < KEYS_PER_TURN) continue;
    keysInTurn = 0;
    await setImmediate();
  }
}

/** The name under which a key is listed: its common prefix, or else the key itself. */
export function listedName(key: string, prefix: string, delimiter: string): string {
  const at = delimiter === '' ? -1 : key.indexOf(delimiter, prefix.length);
  return at === -1 ? key : key.slice(0, at + delimiter.length);
}

/** Whether a listed name is a common prefix, and so stands for all keys that begin with it. */
export function isCommonPrefix(name: string, prefix: string, delimiter: string): boolean {
  return delimiter !== '' && name.length > prefix.length && name.endsWith(delimiter);
}

/** Merges the pages that two sources returned for the same options. If both list the same key, `first` wins. */
export function mergePages(first: ObjectPage, second: ObjectPage, limit: number): ObjectPage {
  // `next` is set if a source's page is truncated, and marks where it stopped. Its later names are unknown, so the
  // merged page must end at the smaller `next`. Example: the truncated pages [a, c] and [b, e] merge to [a, b, c],
  // because the first source may still have d.
  const [end] = [first.next, second.next].filter((next) => next !== undefined).sort(compareUtf8);
  // The value of a common prefix is undefined.
  const merged = new Map<string, ObjectInfo | undefined>();
  for (const { objects, prefixes } of [second, first]) {
    for (const name of prefixes) merged.set(name, undefined);
    for (const info of objects) merged.set(info.key, info);
  }
  const names = [...merged.keys()].filter((name) => end === undefined || compareUtf8(name, end) <= 0).sort(compareUtf8);
  const next = names.length > limit ? names[limit - 1] : end;
  const page = names.slice(0, limit);
  return {
    objects: page.flatMap((name) => merged.get(name) ?? []),
    prefixes: page.filter((name) => merged.get(name) === undefined),
    ...(next !== undefined && { next }),
  };
}
