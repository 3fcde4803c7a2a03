/**
 * Helpers for implementing a *backing store*, the external storage behind a bucket, on a system that has no checksums
 * or S3-style listings of its own. The package exports them.
 */
import { createHash } from 'node:crypto';
import { MerganserError } from '../../base/error.js';
import { etagOfParts } from '../blobs/etag.js';
import { compareUtf8 } from '../../base/text-order.js';
import { isCommonPrefix, listedName, listNames } from '../buckets/listing.js';
import type { ListOptions, ObjectInfo, ObjectPage, StoredHeaders } from '../object-store.js';
import { Turn } from '../../system/turn.js';
import type { BackedInfo, BackedPart } from './backing-store.js';

/** The bytes of all parts. Errors: BAD_CHECKSUM at the end of a part that does not match its MD5. */
export async function* joinParts(parts: readonly BackedPart[]): AsyncGenerator<Uint8Array, void, undefined> {
  for (const part of parts) {
    const hash = createHash('md5');
    for await (const chunk of part.read()) {
      hash.update(chunk);
      yield chunk;
    }
    const { md5 } = part;
    if (hash.digest('hex') !== md5) throw new MerganserError('BAD_CHECKSUM', `the bytes do not have the MD5 ${md5}`);
  }
}

/** Describes the object that consists of these parts, with the ETag that S3 would give it. */
export function describeParts(key: string, parts: readonly BackedPart[], headers: StoredHeaders): BackedInfo {
  const size = parts.reduce((sum, part) => sum + part.size, 0);
  const md5 = parts.length === 1 ? parts[0]?.md5 : undefined;
  const etag = md5 ?? etagOfParts(parts.map((part) => part.md5));
  return { key, size, etag, modified: Date.now(), headers, ...(md5 !== undefined && { md5 }) };
}

/**
 * A page of a listing. Cost: reads all keys, while the node serves other clients.
 * @param keys all keys of the store, in any order
 */
export async function listKeys(
  keys: Iterable<string> | AsyncIterable<string>,
  options: ListOptions,
  infoOf: (key: string) => Promise<ObjectInfo | undefined>,
): Promise<ObjectPage> {
  const sorted = await keysOfPage(keys, options);
  // `listNames` pulls sorted keys through the callback, and folds them into common prefixes at the delimiter, as in S3.
  const { names, hasMore } = await listNames(options, (after, limit) => {
    const follows = sorted.filter((key) => after === '' || compareUtf8(key, after) > 0);
    return Promise.resolve(follows.slice(0, limit));
  });
  const objects = [];
  for (const { name, isPrefix } of names) {
    const info = isPrefix ? undefined : await infoOf(name);
    if (info !== undefined) objects.push(info);
  }
  const prefixes = names.filter(({ isPrefix }) => isPrefix).map(({ name }) => name);
  const next = hasMore ? names.at(-1)?.name : undefined;
  return { objects, prefixes, ...(next !== undefined && { next }) };
}

/**
 * Selects the sorted keys for one page from unsorted keys. A *name* is an entry of the listing: a key, or a common
 * prefix such as `a/` that stands for many keys. Returns one key for each of the first `limit + 1` names; the extra
 * name shows that another page follows. To limit memory, the candidates are trimmed whenever they exceed two pages.
 */
async function keysOfPage(
  keys: Iterable<string> | AsyncIterable<string>,
  { prefix, delimiter, after, limit }: ListOptions,
): Promise<string[]> {
  let keysByName = new Map<string, string>();
  const firstEntries = (): [string, string][] =>
    [...keysByName].sort(([a], [b]) => compareUtf8(a, b)).slice(0, limit + 1);
  // If the previous page ended with a common prefix, all keys with that prefix are listed already.
  const listedPrefix = isCommonPrefix(after, prefix, delimiter) ? after : undefined;
  /** The greatest name that survived the last trim. Greater names cannot be on the page. */
  let cutoff: string | undefined;
  const turn = new Turn();
  for await (const key of keys) {
    // Yield to the event loop every few milliseconds.
    if (turn.isOver) await turn.next();
    if (!key.startsWith(prefix) || compareUtf8(key, after) <= 0) continue;
    const name = listedName(key, prefix, delimiter);
    if (listedPrefix !== undefined && key.startsWith(listedPrefix)) continue;
    if (cutoff !== undefined && compareUtf8(name, cutoff) > 0) continue;
    keysByName.set(name, key);
    if (keysByName.size <= 2 * (limit + 1)) continue;
    const entries = firstEntries();
    keysByName = new Map(entries);
    cutoff = entries.at(-1)?.[0];
  }
  return firstEntries().map(([, key]) => key);
}
