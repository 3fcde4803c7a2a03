/**
 * What a restore (document-restore.ts) and a start from a data folder (folder-check.ts) have in common: both compare a
 * document with its object before a client can use it, so no write is made on outdated content.
 */
import { MerganserError } from '../../base/error.js';
import type { Engine } from '../../store/engine.js';
import type { BackedBucket } from '../buckets/backed-bucket.js';
import type { StoredObject } from '../backing/whole-object.js';
import type { Cluster } from '../blobs/copies.js';
import { objectKeyOf } from './document-objects.js';
import { checkObjectKey, type Records, type SavedRecord } from '../records/records.js';
import type { SavedRecords } from './saved-records.js';
import { versionOf } from './store-places.js';
import { collectionsOf, storedPages } from './document-keys.js';

/** The running node. */
export interface Documents {
  readonly store: Engine;
  readonly records: Records;
  readonly saved: SavedRecords;
  readonly backed: ReadonlyMap<string, BackedBucket>;
  readonly cluster: Cluster;
  /** Reports a document of the data folder whose unsaved change has given way to a newer object. */
  dropped(this: void, key: string): void;
  /** Waits for the writes of all members. Returns false if one does not answer. */
  catchUp(this: void): Promise<boolean>;
  /** Loads an object into its document. Call it in a transaction. */
  replace(this: void, bucket: string, key: string, found: StoredObject | undefined): void;
}

/** A collection whose backing store this node has. */
export interface BackedCollection {
  readonly name: string;
  readonly bucket: string;
  readonly backed: BackedBucket;
  /** The result of `isEmptied`, once it is known. */
  isEmptied?: boolean;
}

export function backedCollectionsOf({ store, backed: buckets }: Documents): BackedCollection[] {
  return collectionsOf(store).flatMap((name) => {
    const { backing: bucket = '' } = store.collection(name).policy();
    const backed = buckets.get(bucket);
    return backed === undefined ? [] : [{ name, bucket, backed }];
  });
}

/** Errors that concern one document or its object, and that no retry mends. */
export function isUnfit(error: unknown): boolean {
  return (
    error instanceof MerganserError && ['BAD_KEY', 'KEY_TOO_LONG', 'BAD_VALUE', 'VALUE_TOO_LARGE'].includes(error.code)
  );
}

export function hasValidKey(backed: BackedBucket, key: string): boolean {
  try {
    backed.checkKey(checkObjectKey(objectKeyOf(key)));
    return true;
  } catch (error) {
    if (isUnfit(error)) return false;
    throw error;
  }
}

/** Whether an object was written after the timestamp `since`, and is not the version that `record` names. */
export async function isNewer(
  backed: BackedBucket,
  key: string,
  found: StoredObject,
  record: SavedRecord | undefined,
  since: number,
): Promise<boolean> {
  if (record?.crc !== undefined && record.crc === versionOf(found).crc) return false;
  return backed.isLaterThan(objectKeyOf(key), found, Math.max(since, record?.timestamp ?? 0));
}

/**
 * Whether the bucket has lost a whole collection, so that a missing object shows no deletion. Objects that running
 * nodes may have added since do not count.
 */
export async function isEmptied(
  { store }: Documents,
  { backed, name }: BackedCollection,
  wasStored: (key: string) => boolean,
): Promise<boolean> {
  // An incarnation is the time of a start. Some stores list whole seconds.
  const start = Math.floor(store.replica.incarnation / 1000) * 1000;
  for await (const page of storedPages(backed, name))
    for (const [key, { modified }] of page) if (modified < start || wasStored(key)) return false;
  return true;
}

/** Whether a record names a version of an object. */
export function namesObject(record: SavedRecord | undefined): boolean {
  return (record?.timestamp ?? record?.crc) !== undefined;
}
