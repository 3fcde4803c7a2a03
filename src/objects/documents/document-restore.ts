/**
 * Restores the documents of backed collections: compare first, then merge.
 *
 * The backup is read into a temporary store. Each document that it would add to the cluster is compared with its
 * object, and then deleted there, so that the merge cannot mix it into a document in use:
 *
 *   the document                                        the cluster
 *   is in a running node                                keeps its own
 *   has a newer object, or had no unsaved change        loads the object
 *   had an unsaved change                               receives it, and saves it
 *   has lost its object                                 receives nothing, unless the bucket has lost all of them
 *
 * A document is received as by a load, so it converges with concurrent loads and increments at other nodes.
 * Invariant: until the merge, a restore that has failed can be repeated.
 * Cost: one request for each such document, and the memory of the temporary store.
 */
import type { VersionVector } from '../../crdt/version-vector.js';
import { POLICY_PREFIX } from '../../store/features/collections/policy.js';
import type { Engine } from '../../store/engine.js';
import type { StoredObject } from '../backing/whole-object.js';
import { completeFrom, isLarge, MAX_DOCUMENT_BYTES, mayBePartial, objectAt, objectKeyOf } from './document-objects.js';
import { inParallel } from '../../system/in-parallel.js';
import { Records } from '../records/records.js';
import { isDeletionMarker, SavedRecords } from './saved-records.js';
import { timestampIn, withTimestamp } from '../buckets/write-order.js';
import {
  type BackedCollection,
  type Documents,
  hasValidKey,
  isEmptied,
  isNewer,
  isUnfit,
  namesObject,
} from './comparison.js';
import { hasValueWithin, hasWriteBeyond, versionIn } from './document-dots.js';
import { collectionsOf, knownKeys } from './document-keys.js';

/** An expired document with an unsaved change stays this long, so that it is saved. */
const SAVE_MS = 10_000;

export interface RestoredDocuments {
  /** The keys of the documents whose unsaved changes were left out. */
  readonly skipped: string[];
  /** The number of documents whose objects were deleted. */
  deleted: number;
  /** The collections of which the bucket has no document. */
  readonly unstored: Set<string>;
}

interface Collection extends BackedCollection {
  /** The bucket that the saved records of the backup name. */
  readonly oldBucket: string;
}

export class DocumentRestore {
  readonly result: RestoredDocuments = { skipped: [], deleted: 0, unstored: new Set() };
  readonly #node: Documents;
  readonly #backup: Engine;
  readonly #records: Records;
  readonly #saved: SavedRecords;
  readonly #timestamp: number;
  /** The writes of the cluster in the backup's numbers of actors, and the reverse. */
  #seen!: VersionVector;
  #backedUp!: VersionVector;

  /**
   * @param backup the temporary store. Its clock must let nothing expire
   * @param timestamp later than all writes in the backup
   */
  constructor(node: Documents, backup: Engine, timestamp: number) {
    this.#node = node;
    this.#backup = backup;
    this.#records = new Records(backup);
    // The node's clock decides whether a missing document has expired.
    this.#saved = new SavedRecords({ store: node.store, records: this.#records });
    this.#timestamp = timestamp;
  }

  /** Errors: BACKING_STORE_FAILED, and those of writes. */
  async run(signal: AbortSignal): Promise<void> {
    const { store, catchUp } = this.#node;
    await catchUp();
    this.#seen = versionIn(this.#backup.replica, store.replica);
    this.#backedUp = versionIn(store.replica, this.#backup.replica);
    for (const name of new Set([...collectionsOf(store), ...collectionsOf(this.#backup)])) {
      const collection = this.#find(name);
      if (collection === undefined) continue;
      const { bucket, oldBucket } = collection;
      const keys = await knownKeys(this.#backup, this.#records, oldBucket, name);
      if (keys.size === 0) continue;
      const wasStored = (key: string): boolean =>
        namesObject(this.#records.saved(oldBucket, key).get()) && !this.#isInUse(collection, key);
      collection.isEmptied = await isEmptied(this.#node, collection, wasStored);
      this.#declare(name, bucket);
      await inParallel(keys, (key) => this.#restore(collection, key), { signal });
    }
  }

  /** Undefined unless the collection has a backing store at this node after the merge. */
  #find(name: string): Collection | undefined {
    const { backing: oldBucket = '' } = this.#backup.collection(name).policy();
    const isNewPolicy = hasWriteBeyond(this.#backup.replica, POLICY_PREFIX + name, this.#seen);
    const { backing: bucket = isNewPolicy ? oldBucket : '' } = this.#node.store.collection(name).policy();
    const backed = this.#node.backed.get(bucket);
    return backed && { name, bucket, backed, oldBucket };
  }

  /** Lets clients load and save documents from now on. The merge adds the indexes of the backup. */
  #declare(name: string, backing: string): void {
    const { store } = this.#node;
    const own = store.collection(name).policy();
    if (own.backing !== undefined) return;
    const { ttl } = collectionsOf(store).includes(name) ? own : this.#backup.collection(name).policy();
    store.collection(name).configure({ ...own, ...(ttl !== undefined && { ttl }), backing });
  }

  async #restore(collection: Collection, key: string): Promise<void> {
    const { store, records } = this.#node;
    const record = this.#records.saved(collection.oldBucket, key);
    if (![key, record.key].some((name) => hasWriteBeyond(this.#backup.replica, name, this.#seen))) return;
    // Both continue one version of the document, so their changes merge like those of two regions.
    const ownKeys = [key, records.saved(collection.bucket, key).key];
    if (ownKeys.some((name) => hasValueWithin(store.replica, name, this.#backedUp))) return;
    // Only the merge can bring a document that cannot become an object.
    const isTooLarge =
      isLarge(this.#backup, key) && (objectAt(this.#backup, key)?.bytes.length ?? 0) > MAX_DOCUMENT_BYTES;
    if ((isTooLarge || !hasValidKey(collection.backed, key)) && !this.#isInUse(collection, key)) return;
    await this.#take(collection, key).catch((error: unknown) => {
      if (!isUnfit(error)) throw error;
      if (this.#wasUnsaved(collection, key, undefined)) this.result.skipped.push(key);
    });
    if (this.#isWaiting(collection, key) && (this.#backup.type(key) !== undefined || this.#isInUse(collection, key)))
      this.#records.object(collection.oldBucket, objectKeyOf(key)).delete();
    this.#backup.delete(key);
    record.delete();
  }

  async #take(collection: Collection, key: string): Promise<void> {
    const { store, catchUp } = this.#node;
    const { backed, oldBucket } = collection;
    const record = this.#records.saved(oldBucket, key).get();
    const hasEnded = this.#backup.type(key) === undefined || this.#expiryOf(key) <= store.replica.clock.wall;
    if (hasEnded && !this.#wasUnsaved(collection, key, undefined)) return;
    let found: StoredObject | undefined | 'changed' = 'changed';
    while (!this.#isInUse(collection, key) && found === 'changed') {
      await catchUp();
      found = await (this.#isWaiting(collection, key)
        ? backed.cache.readUncached(objectKeyOf(key), MAX_DOCUMENT_BYTES)
        : backed.readLatest(objectKeyOf(key), MAX_DOCUMENT_BYTES));
    }
    if (found === 'changed') return this.#leave(collection, key, objectAt(store, key), undefined);
    const isOutdated =
      found !== undefined &&
      (!this.#wasUnsaved(collection, key, found) || (await isNewer(backed, key, found, record, this.#timestamp)));
    if (this.#isInUse(collection, key)) return this.#leave(collection, key, objectAt(store, key), found);
    if (isOutdated) this.#leave(collection, key, found, found);
    if (found !== undefined || !namesObject(record) || this.#isWaiting(collection, key) || collection.isEmptied)
      return this.#node.records.write(() => this.#write(collection, key, found, isOutdated));
    if (this.#backup.type(key) !== undefined) this.result.deleted++;
    this.#leave(collection, key, undefined, found);
  }

  /** Reports the unsaved change of a document, unless the version that stays has it. */
  #leave(collection: Collection, key: string, kept: StoredObject | undefined, found: StoredObject | undefined): void {
    if (!this.#wasUnsaved(collection, key, found)) return;
    const bytes = objectAt(this.#backup, key)?.bytes;
    if (bytes === undefined ? kept !== undefined : kept?.bytes.equals(bytes) !== true) this.result.skipped.push(key);
  }

  #write(collection: Collection, key: string, found: StoredObject | undefined, loadsObject: boolean): void {
    const { store, saved, replace } = this.#node;
    const { bucket, oldBucket } = collection;
    const isUnsaved = !loadsObject && this.#wasUnsaved(collection, key, found);
    if (isUnsaved && found !== undefined && this.#saved.isPartial(oldBucket, key) && mayBePartial(this.#backup, key))
      completeFrom(this.#backup, key, found);
    const object = objectAt(this.#backup, key);
    if (loadsObject || object === undefined) replace(bucket, key, found);
    else {
      const timestamp = found && timestampIn(found.headers);
      const headers = timestamp === undefined ? object.headers : withTimestamp(object.headers, timestamp);
      replace(bucket, key, { ...found, bytes: object.bytes, headers });
      if (!isUnsaved) this.result.unstored.add(collection.name);
    }
    if (object === undefined) return void (isUnsaved && store.delete(key));
    if (store.type(key) === undefined || (loadsObject && objectAt(store, key)?.md5 !== object.md5)) return;
    const expireAt = Math.max(this.#expiryOf(key), isUnsaved ? store.replica.clock.wall + SAVE_MS : 0);
    if (expireAt === Infinity) store.persist(key);
    else store.expireAt(key, expireAt);
    if (isUnsaved) return saved.writeUnsaved(bucket, key, false);
    const expires = expireAt === Infinity ? undefined : expireAt;
    saved.write(bucket, key, objectAt(store, key) ?? object, expires, found === undefined ? {} : undefined);
  }

  #expiryOf(key: string): number {
    return this.#backup.expiryTime(key) ?? Infinity;
  }

  /** Whether the cluster has a document, or has just deleted it. */
  #isInUse({ bucket }: Collection, key: string): boolean {
    const { store, records, saved } = this.#node;
    return (
      store.type(key) !== undefined ||
      saved.isUnsaved(bucket, key, undefined) ||
      records.saved(bucket, key).values().some(isDeletionMarker)
    );
  }

  /** Whether the backup has a change that `found` lacks. Without `found`, a waiting upload counts as such a change. */
  #wasUnsaved(collection: Collection, key: string, found: StoredObject | undefined): boolean {
    const { oldBucket } = collection;
    if (this.#saved.isUnsaved(oldBucket, key, objectAt(this.#backup, key))) return true;
    if (this.#backup.type(key) === undefined) return false;
    const stored = found && timestampIn(found.headers);
    const record = this.#records.saved(oldBucket, key).get();
    return stored === undefined ? this.#isWaiting(collection, key) : stored < (record?.timestamp ?? 0);
  }

  /** Whether the last save of a document waited for its upload. With partitions, the node has that change already. */
  #isWaiting(collection: Collection, key: string): boolean {
    const { oldBucket, backed } = collection;
    if (!hasValidKey(backed, key)) return false;
    if (this.#records.object(oldBucket, objectKeyOf(key)).get()?.isDocument === true) return true;
    const { timestamp } = this.#records.saved(oldBucket, key).get() ?? {};
    return backed.hasChange(objectKeyOf(key)) && backed.timestampOf(objectKeyOf(key)) === timestamp;
  }
}
