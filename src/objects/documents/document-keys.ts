/** Lists collections, their documents and their objects in pages. */
import { documentPrefix, folderOf } from '../../base/collection-name.js';
import { finish } from '../../base/steps.js';
import { POLICY_PREFIX } from '../../store/features/collections/policy.js';
import type { Engine } from '../../store/engine.js';
import type { BackedBucket } from '../buckets/backed-bucket.js';
import { documentKeyOf } from './document-objects.js';
import type { ObjectInfo } from '../object-store.js';
import type { Records } from '../records/records.js';
import { Turn } from '../../system/turn.js';

/** The beginning of the reserved names of policies. */
export const POLICIES: string = POLICY_PREFIX.slice(1);
const PAGE_SIZE = 1000;

/** The names of the collections that have a policy. */
export function collectionsOf(store: Engine): string[] {
  // A start leaves the last frame of the data folder unmerged.
  store.replica.finishMerging();
  return finish(store.reservedNamesInSteps(POLICIES, '', Infinity)).map((name) => name.slice(POLICIES.length));
}

export async function* documentKeys(store: Engine, collection: string): AsyncGenerator<readonly string[], void> {
  const prefix = documentPrefix(collection);
  for (let after: string | undefined = prefix; after !== undefined;) {
    const keys: string[] = await new Turn().run(store.keysInSteps(prefix, after, PAGE_SIZE));
    yield keys;
    after = keys[PAGE_SIZE - 1];
    await new Turn().next();
  }
}

/** The documents of a collection, and the deleted ones that still have a saved record. */
export async function knownKeys(store: Engine, records: Records, bucket: string, name: string): Promise<Set<string>> {
  const keys = new Set<string>();
  for await (const page of documentKeys(store, name))
    for (const key of page) if (['map', 'register'].includes(store.type(key) ?? '')) keys.add(key);
  for await (const [, key] of records.savedKeys(`${bucket}/${documentPrefix(name)}`)) keys.add(key);
  return keys;
}

/** The objects of a collection in its backing store, by the keys of their documents. Errors: BACKING_STORE_FAILED. */
export async function* storedPages(
  backed: BackedBucket,
  collection: string,
): AsyncGenerator<ReadonlyMap<string, ObjectInfo>, void> {
  for (let after: string | undefined = ''; after !== undefined;) {
    const page = await backed.cache.list({ prefix: folderOf(collection), delimiter: '', after, limit: PAGE_SIZE });
    const entries = page.objects.map((info) => [documentKeyOf(collection, info.key), info] as const);
    yield new Map(entries.filter((entry): entry is [string, ObjectInfo] => entry[0] !== undefined));
    after = page.next;
  }
}
