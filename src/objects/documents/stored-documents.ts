/** Reads the objects of collections without loading them into the cache. */
import { documentPrefix, folderOf } from '../../base/collection-name.js';
import type { BackedBucket } from '../buckets/backed-bucket.js';
import type { StoredObject } from '../backing/whole-object.js';
import { documentKeyOf, MAX_DOCUMENT_BYTES, objectKeyOf } from './document-objects.js';
import { inParallel } from '../../system/in-parallel.js';
import { backedCollectionsOf, type Documents } from './comparison.js';
import { storedPages } from './document-keys.js';

/** A batch ends with the object that exceeds this size. */
const BATCH_BYTES = 8 << 20;

/** Yields batches of objects by the keys of their documents, without deleted ones. Errors: those of `fresh`. */
export async function* readStored(
  node: Documents,
  prefix: string,
  isWanted: (key: string) => boolean,
): AsyncGenerator<ReadonlyMap<string, StoredObject>, void> {
  const { store, saved } = node;
  for (const { name, bucket, backed } of backedCollectionsOf(node)) {
    if (!documentPrefix(name).startsWith(prefix) && !prefix.startsWith(documentPrefix(name))) continue;
    const isDeleted = (key: string): boolean =>
      store.type(key) === undefined && saved.isUnsaved(bucket, key, undefined);
    for await (const keys of batchesOf(backed, name, (key) => key.startsWith(prefix) && isWanted(key))) {
      const objects = new Map<string, StoredObject>();
      await inParallel(keys, async (key) => {
        let found: StoredObject | undefined | 'changed' = 'changed';
        while (found === 'changed') found = await backed.readLatest(objectKeyOf(key), MAX_DOCUMENT_BYTES);
        if (found !== undefined && !isDeleted(key)) objects.set(key, found);
      });
      yield objects;
    }
  }
}

async function* batchesOf(
  backed: BackedBucket,
  name: string,
  isWanted: (key: string) => boolean,
): AsyncGenerator<readonly string[], void> {
  // Before the listing, during which their uploads may end.
  const waiting = new Set((await backed.changedKeys(folderOf(name))).flatMap((key) => documentKeyOf(name, key) ?? []));
  for await (const page of storedPages(backed, name)) {
    let [batch, bytes] = [[] as string[], 0];
    for (const [key, { size }] of page) {
      waiting.delete(key);
      if (!isWanted(key)) continue;
      batch.push(key);
      if ((bytes += size) < BATCH_BYTES) continue;
      yield batch;
      [batch, bytes] = [[], 0];
    }
    if (batch.length > 0) yield batch;
  }
  const rest = [...waiting].filter(isWanted);
  if (rest.length > 0) yield rest;
}
