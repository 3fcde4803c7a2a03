/**
 * Saves the documents of collections in backing stores, and loads them from there. The policy of a collection names the
 * bucket. Each document becomes an object (document-objects.ts), which the bucket then uploads like every other one.
 *
 * Each saved document has a replicated "saved record" (records.ts) with the checksum of the version that the bucket has
 * received. That record is written in one transaction with the record of the object. If nodes write a saved record
 * concurrently, it has several versions. A document is unsaved unless all versions have its present checksum. So every
 * node can find the unsaved documents, also after a crash of any other node. A hash of the key chooses the one node
 * that saves a document: its owner.
 *
 * Example: two regions change different fields of a document while they cannot reach each other, and each saves its
 * version. When they meet again, the merged document has the checksum of neither, and is saved once more.
 *
 * A deletion writes a saved record too, a *deletion marker*, because it can delete the object of a version that another
 * region has saved concurrently. That version survives as a document, and the marker beside its saved record makes it
 * unsaved. The owner removes a marker once no concurrent record can arrive any more (`forgetDeletions`).
 *
 * Invariants: loading never replaces an unsaved change, and the expiry of a document never deletes its object.
 * Cost: some microseconds for each changed document, and for each of all documents after a node has come or gone.
 */
import { unescape } from 'node:querystring';
import { isDeepStrictEqual } from 'node:util';
import {
  type BackingRequest,
  checkCollectionName,
  documentKey,
  documentPrefix,
  readDocumentKey,
} from '../base/collection-name.js';
import { MerganserError } from '../base/error.js';
import { checkKey } from '../base/key.js';
import { LATER, type Steps } from '../base/steps.js';
import type { VersionVector } from '../crdt/version-vector.js';
import { ChangedKeys } from '../store/changed-keys.js';
import { POLICY_PREFIX } from '../store/collections/policy.js';
import type { Engine } from '../store/engine.js';
import type { BackedBucket } from './backed-bucket.js';
import type { StoredObject } from './backing/whole-object.js';
import { type Cluster, chooseNode, describeUploaders, otherUploaders } from './copies.js';
import { Deliveries, type Replication } from './deliveries.js';
import {
  documentKeyOf,
  type DocumentObject,
  folderOf,
  isLarge,
  MAX_DOCUMENT_BYTES,
  objectAt,
  objectAtInSteps,
  objectKeyOf,
  valueAt,
  valueInSteps,
  writeFrom,
} from './document-objects.js';
import { OldDocuments } from './old-documents.js';
import type { Records, SavedOrigin, SavedRecord } from './records.js';
import { StorePlaces, versionOf } from './store-places.js';
import { Turn } from './turn.js';
import { type QueueState, UploadQueue } from './upload-queue.js';

/** The policies of collections are reserved keys. Their names begin with this, after the character that marks them. */
const POLICIES = POLICY_PREFIX.slice(1);
/** `watchReservedNames` selects names by this many characters. */
const WATCHED_CHARACTERS = 3;
/** The number of keys or objects that are listed at once. */
const PAGE = 1000;
/** The number of documents that `save` and `load` transfer at the same time. */
const AT_ONCE = 16;
/** While a bucket has more waiting uploads, documents wait before they become objects, which would take memory. */
const MAX_UPLOADS = 1000;
/** A checksum that no document has. */
const NO_MD5 = '';

/** Accompanies the change of a document's object. Both functions are called when its record is written. */
export interface DocumentSave {
  /** The timestamp of the change; undefined for a new one. */
  readonly madeAt: () => number | undefined;
  /** Runs in the same transaction as the write of the record. */
  readonly otherChanges: () => void;
}

/** The parts of the object storage that collections use. */
interface Storage extends Replication {
  readonly store: Engine;
  readonly records: Records;
  readonly cluster: Cluster;
  readonly backed: ReadonlyMap<string, BackedBucket>;
  readonly hasMembers: () => boolean;
  uploadFailed(bucket: string, key: string, error: MerganserError): void;
  /** Writes an object, or deletes it if `object` is undefined. */
  change(bucket: string, key: string, object: StoredObject | undefined, save: DocumentSave): Promise<void>;
}

/** A document at one moment. A deleted one has no object. */
interface Version {
  readonly object: DocumentObject | undefined;
  readonly expires: number | undefined;
}

export class BackedCollections {
  readonly #storage: Storage;
  /** The bucket of each collection that has one. */
  #buckets = new Map<string, string>();
  /** The unsaved documents, by bucket. */
  readonly #queues = new Map<string, UploadQueue>();
  /** By bucket with a backing store. */
  readonly #places = new Map<string, StorePlaces>();
  /** Documents that are saved even if the bucket has received them before. */
  readonly #requested = new Set<string>();
  /** Collects the keys of changed documents. Undefined while no collection has a bucket. */
  #changes: ChangedKeys | undefined;
  /** Further documents for the next `follow`: their saved record has changed, or their expiry is in doubt. */
  readonly #toExamine = new Set<string>();
  /** The saved records of this node's documents that consist of deletion markers only. */
  readonly #markers: Deliveries<{ readonly bucket: string; readonly versions: readonly SavedRecord[] }>;
  /** Set until the documents of a backup are saved. `areSaved` follows once they are queued. */
  #old: { readonly documents: OldDocuments; areSaved?: (() => boolean)[] } | undefined;
  #hasNewPolicy = true;
  /** The other nodes that were up at the last `follow`. */
  #processes = '';
  /** The nodes among which the owners of documents are chosen: all of them, and by bucket those that can upload. */
  #nodes: readonly string[] = [];
  readonly #uploaders = new Map<string, readonly string[]>();
  /** The last call of `follow`. The calls run one after the other. */
  #following: Promise<void> = Promise.resolve();
  /** The last work on a large document (`#run`), and the working time that all such work shares. */
  #lastLargeWork: Promise<unknown> = Promise.resolve();
  readonly #largeTurn = new Turn();
  #isStopped = false;

  constructor(storage: Storage) {
    this.#storage = storage;
    this.#markers = new Deliveries(storage);
    for (const [bucket, backed] of storage.backed)
      this.#places.set(bucket, new StorePlaces(bucket, backed, storage.records));
    storage.store.watchReservedNames(POLICIES.slice(0, WATCHED_CHARACTERS), (name) => {
      this.#hasNewPolicy ||= name.startsWith(POLICIES);
    });
  }

  /** The documents that buckets have not received yet. */
  get queues(): ReadonlyMap<string, QueueState> {
    return this.#queues;
  }

  /** Why the nodes seem to have different backing stores for one bucket, if they do. */
  get storeProblem(): string | undefined {
    return [...this.#places.values()].map(({ problem }) => problem).find((problem) => problem !== undefined);
  }

  stop(): void {
    this.#isStopped = true;
    for (const queue of this.#queues.values()) queue.stop();
  }

  // Requests.

  /**
   * Executes the request of a client. Errors: those of its method and of `encode`, and the reason of the signal.
   * @param encode makes the answer from the result, in which large values are still encoded
   */
  async perform<T>(request: BackingRequest, signal: AbortSignal, encode: (result: unknown) => Steps<T>): Promise<T> {
    const { store } = this.#storage;
    const { method, name, id } = request;
    if (method !== 'fresh') {
      const result = await (method === 'save' ? this.save(name, id, signal) : this.load(name, signal));
      return new Turn().run(encode(result));
    }
    const key = await this.#refresh(name, id as string, signal);
    function* answer(): Steps<T> {
      return yield* encode(yield* valueInSteps(store, key));
    }
    return this.#run(key, answer(), signal);
  }

  /**
   * Writes a document to the backing store now, or all documents. Errors: BAD_CONFIG, BAD_KEY, BACKING_STORE_FAILED,
   * and those of writing an object.
   */
  async save(collection: string, id: string | undefined, signal?: AbortSignal): Promise<void> {
    const { store } = this.#storage;
    const { bucket, backed } = this.#targetOf(collection);
    const saveOne = async (key: string): Promise<void> => {
      const queue = this.#queueOf(bucket);
      this.#requested.add(key);
      queue.add(key, Date.now());
      // After a change of members, the queue has all large documents of the bucket.
      queue.prioritise(key);
      await queue.uploadAndWait(key);
      await backed.uploadAndWait(objectKeyOf(key));
    };
    if (id !== undefined) {
      const key = keyOf(collection, id);
      backed.checkKey(objectKeyOf(key));
      return saveOne(key);
    }
    for await (const keys of this.#keysOf(collection)) await inParallel(keys, saveOne, signal);
    // A deleted document is found only by its saved record.
    for await (const [savedIn, key] of this.#savedKeys(`${bucket}/${documentPrefix(collection)}`))
      if (!isLarge(store, key) && this.#isUnsaved(savedIn, key, objectAt(store, key)))
        await inParallel([key], saveOne, signal);
    await inParallel(await backed.changedKeys(folderOf(collection)), (key) => backed.uploadAndWait(key), signal);
  }

  /**
   * Loads a document from the backing store, unless the document has an unsaved change. Returns the document. Errors:
   * BAD_CONFIG, BAD_KEY, BACKING_STORE_FAILED, BAD_VALUE, and those of writing a document.
   */
  async fresh(collection: string, id: string): Promise<unknown> {
    return valueAt(this.#storage.store, await this.#refresh(collection, id));
  }

  /** Like `fresh`, but returns the key of the document. */
  async #refresh(collection: string, id: string, signal?: AbortSignal): Promise<string> {
    const { store } = this.#storage;
    const { bucket, backed } = this.#targetOf(collection);
    const key = keyOf(collection, id);
    const places = this.#places.get(bucket);
    let arePlacesChecked = false;
    while (!this.#isUnsaved(bucket, key, await this.#run(key, objectAtInSteps(store, key), signal))) {
      const found = await backed.readStored(objectKeyOf(key), MAX_DOCUMENT_BYTES);
      if (found === 'changed') break;
      const doubt = places?.judge(key, found);
      // If neither side has the document, nothing can be lost.
      if (doubt !== undefined && (found !== undefined || store.type(key) !== undefined)) {
        if (arePlacesChecked) throw doubt;
        await places?.check();
        arePlacesChecked = true;
        continue;
      }
      if (await this.#run(key, this.#tryLoad(bucket, key, found, this.#savedChecksum(bucket, key)), signal)) break;
    }
    return key;
  }

  /**
   * Replaces a document with an object, unless a client has changed the document. Returns false if the object may be
   * outdated, because another version was saved or loaded after its arrival.
   * @param savedAtArrival the saved checksum when the object arrived
   */
  *#tryLoad(bucket: string, key: string, found: StoredObject | undefined, savedAtArrival: string): Steps<boolean> {
    const { store } = this.#storage;
    const watch = isLarge(store, key) ? store.keyWatches.add(key) : undefined;
    try {
      const present = yield* objectAtInSteps(store, key);
      // A watch notices the changes of a large frame only when they are merged.
      if (watch !== undefined) while (store.replica.overlay !== undefined) yield LATER;
      if (savedAtArrival !== this.#savedChecksum(bucket, key)) return false;
      if (watch?.hasChanged() === true || this.#isUnsaved(bucket, key, present)) return true;
      const isUnchanged = found === undefined ? present === undefined : present?.bytes.equals(found.bytes) === true;
      if (!isUnchanged) this.#replace(bucket, key, found);
      return true;
    } finally {
      watch?.end();
    }
  }

  /** Replaces a document and its saved record in one transaction. */
  #replace(bucket: string, key: string, found: StoredObject | undefined): void {
    const { store, records } = this.#storage;
    records.write(() => {
      // The loaded version gets an old timestamp, so that a concurrent change in another region wins over it.
      store.replica.clock.backdated(() => (found === undefined ? store.delete(key) : writeFrom(store, key, found)));
      const expires = store.expiryTime(key);
      const loaded = objectAt(store, key);
      // After a recent deletion, the object may be an old write that a tombstone deletes. So it counts as unsaved.
      const mayVanish = loaded !== undefined && records.saved(bucket, key).values().some(isMarker);
      const origin = { place: this.#storage.backed.get(bucket)?.place, ...(found && versionOf(found)) };
      this.#noteSaved(bucket, key, mayVanish ? { ...loaded, md5: NO_MD5 } : loaded, expires, origin);
    });
  }

  /** Like `fresh`, for all documents in the backing store. Returns their number. */
  async load(collection: string, signal?: AbortSignal): Promise<number> {
    const { backed } = this.#targetOf(collection);
    const idStart = documentPrefix(collection).length;
    let count = 0;
    for (let after: string | undefined = ''; after !== undefined;) {
      const page = await backed.cache.list({ prefix: folderOf(collection), delimiter: '', after, limit: PAGE });
      const keys = page.objects.flatMap(({ key }) => documentKeyOf(collection, key) ?? []);
      await inParallel(keys, (key) => this.#refresh(collection, key.slice(idStart)), signal);
      count += keys.length;
      after = page.next;
    }
    return count;
  }

  /** The bucket that the policy of a collection names. Errors: BAD_KEY, BAD_CONFIG. */
  #targetOf(collection: string): { readonly bucket: string; readonly backed: BackedBucket } {
    const { store } = this.#storage;
    const { backing: bucket } = store.collection(collection).policy();
    if (bucket === undefined)
      throw new MerganserError('BAD_CONFIG', `${collection} has no backing store; name a bucket in its policy`);
    const backed = this.#storage.backed.get(bucket);
    if (backed !== undefined) return { bucket, backed };
    const remedy = `start all nodes with --objects s3://${bucket}`;
    throw new MerganserError('BAD_CONFIG', `the bucket ${bucket} of ${collection} has no backing store; ${remedy}`);
  }

  // Saving in the background.

  /** Must be called when the record of a saved document has changed. */
  noteRecord(key: string): void {
    if (this.#changes !== undefined) this.#toExamine.add(key);
  }

  /**
   * Call it when a node without members has restored a backup. With members, a later object may come
   * from one that lacks these writes. The parameters are those of `OldDocuments`.
   */
  noteRestore(writes: VersionVector, timestamp: number): void {
    if (this.#storage.backed.size === 0 || !writes.dots.some((dot) => dot > 0)) return;
    this.#old?.documents.close();
    this.#old = { documents: new OldDocuments(this.#storage.store.replica, writes, timestamp) };
  }

  /** The bytes that the document of an object has now; undefined if there is no such document. */
  async bytesOf(bucket: string, objectKey: string): Promise<Buffer | undefined> {
    const key = documentKeyOf(unescape(objectKey.split('/')[0] ?? ''), objectKey);
    if (key === undefined || this.#storage.records.saved(bucket, key).get() === undefined) return undefined;
    return (await this.#run(key, objectAtInSteps(this.#storage.store, key)))?.bytes;
  }

  /** Begins to save the documents that have changed. Call it every second while this node has its cluster's data. */
  follow(): Promise<void> {
    const followed = this.#following.then(() => this.#followAndForgetOld());
    this.#following = followed.catch(() => undefined);
    return followed.catch((error: unknown) => {
      if (!this.#isStopped) throw error;
    });
  }

  /** Like `follow`, for a node that is about to stop: failed writes are repeated without long pauses. */
  async hasten(): Promise<void> {
    await this.follow();
    for (const queue of this.#queues.values()) queue.hasten();
  }

  /** Removes the deletion markers that all members have received. Call it after `follow`. */
  async forgetDeletions(): Promise<void> {
    const { records } = this.#storage;
    const delivered = await this.#markers.take();
    const turn = new Turn();
    for (const [key, { bucket, versions }] of delivered) {
      if (turn.isOver) await turn.next();
      if (this.#isStopped || records.isFenced) return;
      const register = records.saved(bucket, key);
      if (isDeepStrictEqual(register.values(), versions)) register.delete();
    }
  }

  async #followAndForgetOld(): Promise<void> {
    // Only a search that began after the arrival of old documents has queued all of them.
    const old = this.#old;
    await this.#follow();
    if (old === undefined || old !== this.#old) return;
    old.areSaved ??= [...this.#queues.values()].map((queue) => queue.track());
    if (!old.areSaved.every((isSaved) => isSaved())) return;
    old.documents.close();
    this.#old = undefined;
  }

  async #follow(): Promise<void> {
    const { store, cluster } = this.#storage;
    const hasNewBuckets = this.#hasNewPolicy && (await this.#readPolicies());
    if (this.#changes === undefined && !hasNewBuckets) return;
    if (hasNewBuckets || describeUploaders(cluster, this.#buckets.values()) !== this.#processes) {
      this.#readNodes();
      await this.#examineAll();
    }
    const turn = new Turn();
    if (this.#changes === undefined || store.isFenced) return;
    const further = [...this.#toExamine];
    this.#toExamine.clear();
    await this.#examine(new Set([...(await turn.run(this.#changes.take())), ...further]));
    // A silent store must not delay the next call.
    if (!this.#isStopped) for (const places of this.#places.values()) void places.check();
  }

  #readNodes(): void {
    const { backed, cluster } = this.#storage;
    this.#processes = describeUploaders(cluster, this.#buckets.values());
    this.#nodes = [cluster.self, ...cluster.others().map(({ name }) => name)];
    this.#uploaders.clear();
    for (const bucket of this.#buckets.values()) {
      const uploaders = [...(backed.has(bucket) ? [cluster.self] : []), ...otherUploaders(cluster, bucket)];
      if (uploaders.length > 0) this.#uploaders.set(bucket, uploaders);
    }
  }

  /** Updates `#buckets` and `#changes` from the policies. Returns whether the bucket of any collection has changed. */
  async #readPolicies(): Promise<boolean> {
    const { store } = this.#storage;
    const turn = new Turn();
    const before = JSON.stringify([...this.#buckets]);
    const buckets = new Map<string, string>();
    this.#hasNewPolicy = false;
    for (const name of await turn.run(store.reservedNamesInSteps(POLICIES, '', Number.POSITIVE_INFINITY))) {
      const collection = name.slice(POLICIES.length);
      const { backing } = store.collection(collection).policy();
      if (backing !== undefined) buckets.set(collection, backing);
      if (turn.isOver) await turn.next();
    }
    this.#buckets = buckets;
    if (buckets.size > 0) this.#changes ??= new ChangedKeys(store.replica, (key) => this.#bucketOf(key) !== undefined);
    else {
      this.#changes?.close();
      this.#changes = undefined;
    }
    return JSON.stringify([...buckets]) !== before;
  }

  #bucketOf(key: string): string | undefined {
    const [collection = '', id = ''] = readDocumentKey(key) ?? [];
    return id === '' ? undefined : this.#buckets.get(collection);
  }

  /** Examines all documents and all saved records. Deletes records in a bucket that the policy no longer names. */
  async #examineAll(): Promise<void> {
    const { records, store } = this.#storage;
    for (const collection of this.#buckets.keys())
      for await (const keys of this.#keysOf(collection)) await this.#examine(keys);
    for await (const [bucket, key] of this.#savedKeys('')) {
      if (bucket === this.#policyBucketOf(key)) await this.#examine([key]);
      else if (this.#isOwner(bucket, key) && !store.isFenced) records.saved(bucket, key).delete();
    }
  }

  /** The bucket of a document according to the present policy, which `#buckets` may not have yet. */
  #policyBucketOf(key: string): string | undefined {
    const [collection = ''] = readDocumentKey(key) ?? [];
    return this.#storage.store.collection(collection).policy().backing;
  }

  /** Queues those of the documents that this node owns and that are unsaved, and notes their deletion markers. */
  async #examine(keys: Iterable<string>): Promise<void> {
    const { store } = this.#storage;
    const turn = new Turn();
    for (const key of keys) {
      if (turn.isOver) await turn.next();
      const bucket = this.#bucketOf(key);
      if (bucket === undefined || this.#isStopped) continue;
      this.#places.get(bucket)?.note(key);
      if (!this.#isOwner(bucket, key)) continue;
      const isExpiryRecorded = this.#noteExpiry(bucket, key);
      // `#write` compares a large document. A wait for that would delay `#noteExpiry` for other keys.
      if (!isExpiryRecorded || isLarge(store, key) || this.#isUnsaved(bucket, key, objectAt(store, key)))
        this.#queueOf(bucket).add(key, Date.now());
      const versions = this.#storage.records.saved(bucket, key).values();
      if (versions.length > 0 && versions.every(isMarker)) this.#markers.add(key, { bucket, versions });
    }
  }

  /**
   * Writes the expiry of a document into its saved record at once. If this waited in a queue, the document could expire
   * first, and would then count as deleted. The same holds for a value that has become part of a cache, and could be
   * evicted. Returns whether the record has the right expiry now.
   */
  #noteExpiry(bucket: string, key: string): boolean {
    const { store, records } = this.#storage;
    // Read first, because the document can expire at any moment.
    const expires = store.expiryTime(key);
    const versions = records.saved(bucket, key).values();
    const isCached = store.isCached(key);
    const type = store.type(key);
    const isCurrent = (record: SavedRecord): boolean =>
      record.expires === expires && (type !== 'register' || isCached === (record.isCached === true));
    if (versions.every((record) => isMarker(record) || isCurrent(record))) return true;
    if (type !== 'map' && type !== 'register') return false;
    // The new record replaces all versions. If these differ, the document is unsaved, and must stay so.
    const saved = { md5: this.#savedChecksum(bucket, key), isRegister: type === 'register', isCached };
    return records.tryWrite(() => this.#noteSaved(bucket, key, saved, expires));
  }

  /** If no node has the backing store, documents still have an owner, which reports the error. */
  #isOwner(bucket: string, key: string): boolean {
    return chooseNode(key, this.#uploaders.get(bucket) ?? this.#nodes) === this.#storage.cluster.self;
  }

  #queueOf(bucket: string): UploadQueue {
    const queue =
      this.#queues.get(bucket) ??
      new UploadQueue(
        (key) => this.#write(bucket, key),
        (key, error) => this.#storage.uploadFailed(bucket, key, error),
      );
    this.#queues.set(bucket, queue);
    return queue;
  }

  /** The checksum on which all versions of a saved record agree; otherwise NO_MD5. */
  #savedChecksum(bucket: string, key: string): string {
    const [first, ...others] = this.#storage.records.saved(bucket, key).values();
    return first !== undefined && others.every(({ md5 }) => md5 === first.md5) ? first.md5 : NO_MD5;
  }

  /**
   * Whether a document was changed or deleted since the bucket has received it.
   * @param object of the present document
   */
  #isUnsaved(bucket: string, key: string, object: DocumentObject | undefined): boolean {
    if (object !== undefined) return object.md5 !== this.#savedChecksum(bucket, key);
    const { store, records } = this.#storage;
    const versions = records.saved(bucket, key).values();
    // The document is gone. Only a deletion must be saved, not an eviction from a cache or an expiry. If either clock
    // has passed the expiry time, a deletion looks like an expiry; see `#isExpiryInDoubt`.
    const now = Math.max(store.replica.clock.wall, store.replica.expiryIndex.clock.now());
    const isInOwnCache = store.replica.caches?.holds(key) === true;
    const mayBeEvicted = versions.some(({ isCached, isRegister }) => isCached ?? (isInOwnCache && isRegister));
    const mayBeExpired = versions.some(({ expires = Number.POSITIVE_INFINITY }) => expires <= now);
    return !versions.every(isMarker) && !mayBeEvicted && !mayBeExpired;
  }

  /**
   * Whether a document that is gone counts as expired only because the wall clock has jumped ahead. Its saved record
   * then stays: it counts as deleted if the clock is corrected, and as expired if the new time is adopted.
   */
  #isExpiryInDoubt(bucket: string, key: string): boolean {
    const { store, records } = this.#storage;
    const versions = records.saved(bucket, key).values();
    return versions.some(({ expires }) => expires !== undefined && store.replica.expiryIndex.isInDoubt(expires));
  }

  /** Passes the present version of a document to its bucket. */
  async #write(bucket: string, key: string): Promise<void> {
    const isRequested = this.#requested.delete(key);
    if (this.#policyBucketOf(key) !== bucket) return;
    const { backed } = this.#targetOf(readDocumentKey(key)?.[0] ?? '');
    const version = await this.#run(key, this.#versionToSend(bucket, key, isRequested));
    if (version === undefined) return;
    const { object, expires } = version;
    if (object !== undefined && object.bytes.length > MAX_DOCUMENT_BYTES)
      throw new MerganserError(
        'VALUE_TOO_LARGE',
        `${key} has more than ${MAX_DOCUMENT_BYTES} bytes as JSON; divide it`,
      );
    const origin = (): SavedOrigin => ({ place: backed.place, timestamp: backed.timestampOf(objectKeyOf(key)) });
    await this.#storage.change(bucket, objectKeyOf(key), object, {
      madeAt: () => (isRequested ? undefined : this.#restoredTimestamp(bucket, key, version)),
      otherChanges: () =>
        object === undefined ? this.#noteDeleted(bucket, key) : this.#noteSaved(bucket, key, object, expires, origin()),
    });
    if (backed.queue.waiting > MAX_UPLOADS) await backed.uploadAndWait(objectKeyOf(key));
  }

  /** The timestamp for saving a version that comes from a backup; undefined for all other versions. */
  #restoredTimestamp(bucket: string, key: string, { object }: Version): number | undefined {
    const { records, hasMembers } = this.#storage;
    const old = this.#old?.documents;
    if (old === undefined || hasMembers() || !old.has(key)) return undefined;
    const saved = records.saved(bucket, key);
    // A deleted document may have no cells. Only its saved record tells whether the node had it before the restore.
    if (object === undefined && !old.has(saved.key)) return undefined;
    return Math.max(old.timestamp, ...saved.values().map(({ timestamp = 0 }) => timestamp + 1));
  }

  /** Reads the version that a bucket must receive. If there is none, updates the saved record and returns undefined. */
  *#versionToSend(bucket: string, key: string, isRequested: boolean): Steps<Version | undefined> {
    const { store, records } = this.#storage;
    for (;;) {
      const savedBefore = this.#savedChecksum(bucket, key);
      // Each expiry is read before the document, which can expire at any moment.
      const expiresBefore = store.expiryTime(key);
      const object = yield* objectAtInSteps(store, key);
      const expiresAfter = store.expiryTime(key);
      const isGone = object !== undefined && store.type(key) === undefined;
      const expires = isGone ? expiresBefore : expiresAfter;
      // The version is sent even if the document has changed or expired since. A busy one would otherwise never be saved.
      const isDeleted = isGone && (expires ?? Number.POSITIVE_INFINITY) > store.replica.expiryIndex.clock.now();
      if (isDeleted || savedBefore !== this.#savedChecksum(bucket, key)) continue;
      if (object === undefined && this.#isExpiryInDoubt(bucket, key)) return void this.#toExamine.add(key);
      if (this.#isUnsaved(bucket, key, object) || (isRequested && object !== undefined)) return { object, expires };
      // Each write of the record queues a large document again.
      const versions = records.saved(bucket, key).values();
      if (object === undefined || versions.some((record) => record.expires !== expires))
        this.#noteSaved(bucket, key, object, expires);
      return undefined;
    }
  }

  /** Runs work that reads a document. Large documents wait for each other, because each of them takes memory. */
  #run<T>(key: string, work: Steps<T>, signal?: AbortSignal): Promise<T> {
    if (!isLarge(this.#storage.store, key)) return new Turn().run(work);
    const result = this.#lastLargeWork.then(async () => {
      if (this.#largeTurn.isOver) await this.#largeTurn.next();
      signal?.throwIfAborted();
      return this.#largeTurn.run(work);
    });
    // Keeps neither the result nor the error.
    this.#lastLargeWork = Promise.allSettled([result]).then(() => undefined);
    return result;
  }

  /**
   * Writes the saved record of a document.
   * @param object undefined if the document is gone; the record goes too, unless it has a deletion marker
   * @param origin by default that of the present record
   */
  #noteSaved(
    bucket: string,
    key: string,
    object: Pick<DocumentObject, 'md5' | 'isRegister' | 'isCached'> | undefined,
    expires: number | undefined,
    origin?: SavedOrigin,
  ): void {
    const register = this.#storage.records.saved(bucket, key);
    if (object === undefined)
      return register.values().some(isMarker) ? this.#noteDeleted(bucket, key) : register.delete();
    const { md5, isRegister, isCached } = object;
    const { place, timestamp, crc } = origin ?? register.get() ?? {};
    register.set({
      md5,
      ...(isRegister && { isRegister }),
      ...(isCached && { isCached }),
      ...(expires !== undefined && { expires }),
      ...(place !== undefined && { place }),
      ...(timestamp !== undefined && { timestamp }),
      ...(crc !== undefined && { crc }),
    });
  }

  /** Replaces the saved record of a document with a deletion marker. */
  #noteDeleted(bucket: string, key: string): void {
    const { records } = this.#storage;
    records.saved(bucket, key).set({ md5: NO_MD5, deleted: records.nextTimestamp() });
  }

  /** The keys of a collection, in pages. */
  async *#keysOf(collection: string): AsyncGenerator<readonly string[], void, undefined> {
    const prefix = documentPrefix(collection);
    for (let after: string | undefined = prefix; after !== undefined;) {
      const keys: string[] = await new Turn().run(this.#storage.store.keysInSteps(prefix, after, PAGE));
      yield keys;
      // Undefined after a page that is not full, which ends the loop.
      after = keys[PAGE - 1];
      await new Turn().next();
    }
  }

  /** The documents that have a saved record. @param prefix the beginning of `BUCKET/KEY` */
  async *#savedKeys(prefix: string): AsyncGenerator<readonly [bucket: string, key: string], void, undefined> {
    const turn = new Turn();
    for (let after: string | undefined = ''; after !== undefined;) {
      const names: string[] = await this.#storage.records.savedNames(prefix, after, PAGE);
      for (const name of names) {
        if (turn.isOver) await turn.next();
        yield [name.slice(0, name.indexOf('/')), name.slice(name.indexOf('/') + 1)];
      }
      after = names[PAGE - 1];
    }
  }
}

function isMarker(record: SavedRecord): boolean {
  return record.deleted !== undefined;
}

/** Errors: BAD_KEY, KEY_TOO_LONG. */
function keyOf(collection: string, id: string): string {
  return checkKey(documentKey(documentPrefix(checkCollectionName(collection)), id));
}

/** Calls `work` for AT_ONCE keys at a time. After an error or an abort, it rejects and begins no further keys. */
async function inParallel(
  keys: readonly string[],
  work: (key: string) => Promise<unknown>,
  signal: AbortSignal | undefined,
): Promise<void> {
  const rest = keys.toReversed();
  const run = async (): Promise<void> => {
    for (let key = rest.pop(); key !== undefined; key = rest.pop()) {
      signal?.throwIfAborted();
      await work(key);
    }
  };
  await Promise.all(Array.from({ length: AT_ONCE }, run)).finally(() => (rest.length = 0));
}
