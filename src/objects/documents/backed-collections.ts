/**
 * Saves the documents of collections in backing stores (external storage such as S3), and loads them from there. The
 * policy of a collection names a bucket. Each document becomes a JSON object in that bucket, which then uploads it like
 * any other object. In this file, a document is *saved* once the bucket has it, even if the upload is still pending.
 * `store` is always the node's own database, and `backed` is a bucket with its backing store.
 *
 * Saving is write-behind:
 *
 *   1. `queueUnsaved` runs every second, and collects the keys that have changed (`#examineChanges`).
 *   2. `#examineKeys` adds the unsaved documents among them to the queue of their bucket.
 *   3. The queue calls `#writeToBucket`, and retries after errors.
 *   4. The bucket uploads the object.
 *
 * `save` queues documents directly, and waits for step 4. `fresh` and `load` go the other way (`#loadDocument`).
 *
 * Every node can find the unsaved documents by their *saved records* (saved-records.ts), even after another node has
 * crashed. A hash of the key chooses the one node that saves a document: its *owner*.
 *
 * Long work shares the event loop through a `Turn`, a time slice of a few milliseconds: `isOver` tells when to pause,
 * `next` pauses, and `run` drives a generator with such pauses. `objectAt` serialises a document at once. A *large*
 * document needs `objectAtInSteps`.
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
  folderOf,
} from '../../base/collection-name.js';
import { MerganserError } from '../../base/error.js';
import { checkKey } from '../../base/key.js';
import { LATER, type Steps } from '../../base/steps.js';
import { KeyCollector } from '../../store/replica/changes/key-collector.js';
import type { Engine } from '../../store/engine.js';
import type { BackedBucket } from '../buckets/backed-bucket.js';
import type { StoredObject } from '../backing/whole-object.js';
import { chooseNode, describeUploaders, otherUploaders } from '../blobs/copies.js';
import { Deliveries, type Replication } from '../buckets/deliveries.js';
import {
  documentKeyOf,
  type DocumentObject,
  isLarge,
  MAX_DOCUMENT_BYTES,
  objectAt,
  objectAtInSteps,
  objectKeyOf,
  valueAt,
  valueInSteps,
  writeFrom,
  completeFrom,
  mayBePartial,
} from './document-objects.js';
import { InOrder } from '../../system/in-order.js';
import { inParallel } from '../../system/in-parallel.js';
import { Lookups } from './lookups.js';
import { backedCollectionsOf, type Documents } from './comparison.js';
import { documentKeys, POLICIES, storedPages } from './document-keys.js';
import { DocumentRestore, type RestoredDocuments } from './document-restore.js';
import { FolderCheck } from './folder-check.js';
import { readStored } from './stored-documents.js';
import type { SavedOrigin, SavedRecord } from '../records/records.js';
import { isDeletionMarker, NO_MD5, SavedRecords } from './saved-records.js';
import { StorePlaces, versionOf } from './store-places.js';
import { Turn } from '../../system/turn.js';
import { type QueueState, UploadQueue } from '../buckets/upload-queue.js';
import { UnloadedDocuments } from './unloaded-documents.js';
import { toTimestamp } from '../../base/hlc.js';

/** `watchReservedNames` selects names by this many characters. */
const WATCHED_CHARACTERS = 3;
/** Backpressure: while a bucket has more pending uploads, each save waits for its upload, to bound the memory. */
const MAX_UPLOADS = 1000;

/** A delayed document is saved at least this long before it expires. */
const EXPIRY_MARGIN_MS = 5_000;

/** Runs in the transaction that writes the record of a document's object, or after a direct write of the object. */
export type DocumentSave = () => void;

/** The parts of the object storage that collections use. */
interface Storage extends Replication, Omit<Documents, 'saved' | 'catchUp' | 'replace'> {
  /** Whether the cluster has other members than this node. */
  readonly hasMembers: () => boolean;
  /** Set if `store` has only one partition. The records of the buckets are then in another store. */
  readonly partition?: {
    hasKey(key: string): boolean;
    /** Resolves once the present records of the buckets would survive a crash. */
    awaitBucket(): Promise<void>;
  };
  /** Like `caughtUp`, for the records of the buckets. */
  catchUpBuckets(): Promise<unknown>;
  failed(this: void, error: unknown): void;
  uploadFailed(bucket: string, key: string, error: MerganserError): void;
  /** Writes an object, or deletes it if `object` is undefined. */
  change(bucket: string, key: string, object: StoredObject | undefined, save: DocumentSave): Promise<void>;
}

/** A document at one moment. A deleted one has no object. */
interface Content {
  readonly object: DocumentObject | undefined;
  readonly expires: number | undefined;
}

export class BackedCollections {
  readonly unloaded: UnloadedDocuments;
  readonly folderCheck: FolderCheck;
  readonly #storage: Storage;
  readonly #savedRecords: SavedRecords;
  /** The bucket of each collection that has one. */
  #buckets = new Map<string, string>();
  /** The unsaved documents, by bucket. */
  readonly #queues = new Map<string, UploadQueue>();
  /**
   * By bucket: detects that this node reaches another backing store than the nodes that saved the documents, for
   * example because a drive is not mounted. Saved records name their *place*, a hash of the backing store's address.
   */
  readonly #places = new Map<string, StorePlaces>();
  /** The keys passed to an explicit `save`. These documents are written even if they are unchanged. */
  readonly #forcedKeys = new Set<string>();
  /** Collects the keys of changed documents. Undefined while no collection has a bucket. */
  #changes: KeyCollector | undefined;
  /** Further documents for the next `queueUnsaved`: their saved record has changed, or their expiry is in doubt. */
  readonly #toExamine = new Set<string>();
  /** The deletion markers of this node's documents. They wait here until all members have received them. */
  readonly #markers: Deliveries<{ readonly bucket: string; readonly versions: readonly SavedRecord[] }>;
  readonly #documents: Documents;
  /** The changed documents that wait for further changes, with the time at which they are queued. */
  readonly #delayed = new Map<string, number>();
  /** The queued documents that are partial or unchecked, so that their saves must first read their objects. */
  readonly #waiting = new Map<string, string>();
  /** By bucket. */
  readonly #lookups = new Map<string, Lookups>();
  /** The running calls of `#writeToBucket` for existing documents. */
  readonly #runningSaves = new Set<Promise<void>>();
  /** Whether a policy may have changed since the last `#updateBuckets`. */
  #hasNewPolicy = true;
  /** A fingerprint of the other nodes at the last `#updateNodes`. When it changes, documents may have new owners. */
  #nodesFingerprint = '';
  /** All nodes that are up. Owners are chosen among them if a bucket has no entry in `#uploaders`. */
  #upNodes: readonly string[] = [];
  /** By bucket: the nodes that can upload to it, among which the owners of its documents are chosen. */
  readonly #uploaders = new Map<string, readonly string[]>();
  /** Runs examinations one at a time, and also the work on large documents. */
  readonly #inOrder = new InOrder();
  /** The time slice that all work on large documents shares. */
  readonly #largeTurn = new Turn();
  #isStopped = false;

  constructor(storage: Storage) {
    this.#storage = storage;
    this.#savedRecords = new SavedRecords(storage);
    this.#documents = {
      ...storage,
      saved: this.#savedRecords,
      catchUp: () => this.#catchUp(),
      replace: (bucket, key, found) => this.#replaceDocument(bucket, key, found),
    };
    this.folderCheck = new FolderCheck(this.#documents);
    this.unloaded = new UnloadedDocuments({
      ...storage,
      saved: this.#savedRecords,
      folder: this.folderCheck,
      load: (key) => this.#loadFresh(...(readDocumentKey(key) as [string, string])),
    });
    this.#markers = new Deliveries(storage);
    for (const [bucket, backed] of storage.backed)
      this.#places.set(bucket, new StorePlaces(bucket, backed, storage.records));
    storage.store.watchReservedNames(POLICIES.slice(0, WATCHED_CHARACTERS), (name) => {
      if (!name.startsWith(POLICIES)) return;
      this.#hasNewPolicy = true;
      this.unloaded.notePolicy();
    });
  }

  /** The documents that buckets have not received yet. */
  get queues(): ReadonlyMap<string, QueueState> {
    return this.#queues;
  }

  /** An error message if the nodes seem to have different backing stores for the same bucket. */
  get storeProblem(): string | undefined {
    return [...this.#places.values()].map(({ problem }) => problem).find((problem) => problem !== undefined);
  }

  start(): void {
    this.unloaded.start();
  }

  stop(): void {
    this.#isStopped = true;
    for (const queue of this.#queues.values()) queue.stop();
  }

  // Requests.

  /**
   * Executes a client's call of `save`, `load` or `fresh`. Errors: those of that method and of `encode`, and the abort
   * reason of the signal.
   * @param encode serialises the result for the client. Large values in the result are still in their stored encoding
   */
  async perform<T>(request: BackingRequest, signal: AbortSignal, encode: (result: unknown) => Steps<T>): Promise<T> {
    const { store } = this.#storage;
    const { method, name, id } = request;
    if (method !== 'fresh') {
      const result = await (method === 'save' ? this.save(name, id, signal) : this.load(name, signal));
      return new Turn().run(encode(result));
    }
    const key = await this.#loadFresh(name, id as string, signal);
    function* answer(): Steps<T> {
      return yield* encode(yield* valueInSteps(store, key));
    }
    return this.#runInTurns(key, answer(), signal);
  }

  /**
   * Writes a document to the backing store now, or all documents. Errors: BAD_CONFIG, BAD_KEY, BACKING_STORE_FAILED,
   * and those of writing an object.
   */
  async save(collection: string, id: string | undefined, signal?: AbortSignal): Promise<void> {
    const { store, records } = this.#storage;
    const { bucket, backed } = this.#targetOf(collection);
    const began = records.nextTimestamp();
    const saveOne = async (key: string): Promise<void> => {
      const queue = this.#queueOf(bucket);
      // Outside the queue, which would not wait for a slow store.
      this.unloaded.markCreated();
      await this.#lookUp(bucket, backed, key);
      // A save in the background may have come first.
      const objectKey = objectKeyOf(key);
      if (!backed.hasChange(objectKey) && (backed.timestampOf(objectKey) ?? 0) < began) this.#forcedKeys.add(key);
      queue.add(key, Date.now());
      // Jump the queue, which can be long: after a membership change, it has all large documents of the bucket.
      queue.prioritise(key);
      // Wait for both stages: the document becomes an object, and the bucket then uploads that object.
      await queue.uploadAndWait(key);
      await backed.uploadAndWait(objectKeyOf(key));
    };
    if (id !== undefined) {
      const key = keyOf(collection, id);
      backed.checkKey(objectKeyOf(key));
      return saveOne(key);
    }
    for await (const keys of documentKeys(store, collection)) await inParallel(keys, saveOne, { signal });
    // Save the deletions too. A deleted document has no key, so it is found only by its saved record.
    for await (const [savedIn, key] of records.savedKeys(`${bucket}/${documentPrefix(collection)}`))
      if (!isLarge(store, key) && this.#savedRecords.isUnsaved(savedIn, key, objectAt(store, key)))
        await inParallel([key], saveOne, { signal });
    // Wait for the objects that the bucket has received earlier but not yet uploaded.
    await inParallel(await backed.changedKeys(folderOf(collection)), (key) => backed.uploadAndWait(key), { signal });
  }

  /**
   * Loads a document from the backing store, unless the document has an unsaved change. Returns the document. Errors:
   * BAD_CONFIG, BAD_KEY, BACKING_STORE_FAILED, BAD_VALUE, and those of writing a document.
   */
  async fresh(collection: string, id: string): Promise<unknown> {
    return valueAt(this.#storage.store, await this.#loadFresh(collection, id));
  }

  /** Other nodes may have acknowledged writes that neither this node nor the backing store has yet. */
  async #loadFresh(collection: string, id: string, signal?: AbortSignal): Promise<string> {
    if (this.#storage.hasMembers() || this.#storage.partition !== undefined) await this.#catchUp();
    return this.#loadDocument(collection, id, signal);
  }

  /** Returns false if a member does not answer, even one that only the data folder names. */
  async #catchUp(): Promise<boolean> {
    const { caughtUp, partition } = this.#storage;
    const hasAllWrites = await caughtUp();
    if (partition !== undefined) await this.#storage.catchUpBuckets();
    return hasAllWrites;
  }

  /** Adds the content of its object to a partial document. */
  async #complete(bucket: string, backed: BackedBucket, key: string): Promise<void> {
    const { store, records, hasMembers, caughtUp } = this.#storage;
    this.unloaded.markCreated();
    const isPartial = (): boolean => this.#savedRecords.isPartial(bucket, key) && mayBePartial(store, key);
    while (isPartial()) {
      const found = await backed.readLatest(objectKeyOf(key), MAX_DOCUMENT_BYTES);
      // The object may be this very document, which another node has completed and saved.
      if (found !== undefined && hasMembers()) await caughtUp();
      if (found === 'changed' || !isPartial()) continue;
      records.write(() => {
        if (found !== undefined) store.replica.clock.backdated(() => completeFrom(store, key, found));
        this.#savedRecords.writeUnsaved(bucket, key, false);
      });
    }
  }

  /** Like `fresh`, but returns the key of the document. */
  async #loadDocument(collection: string, id: string, signal?: AbortSignal): Promise<string> {
    const { store } = this.#storage;
    const { bucket, backed } = this.#targetOf(collection);
    const key = keyOf(collection, id);
    const places = this.#places.get(bucket);
    let arePlacesChecked = false;
    await this.folderCheck.check(key);
    // Each iteration is one attempt to load. Stop as soon as the document has an unsaved change, which must be kept.
    for (;;) {
      await this.#complete(bucket, backed, key);
      const present = await this.#runInTurns(key, objectAtInSteps(store, key), signal);
      if (this.#savedRecords.isUnsaved(bucket, key, present)) break;
      const found = await backed[present === undefined ? 'readLatest' : 'readStored'](
        objectKeyOf(key),
        MAX_DOCUMENT_BYTES,
      );
      // The cluster has a newer change than the backing store, so keep the document if there is one.
      if (found === 'changed' && store.type(key) === undefined) continue;
      if (found === 'changed') break;
      const doubt = places?.compareWithSaved(key, found);
      // `doubt` is an error if this node may be reading the wrong backing store, so that loading could destroy data.
      // Let `check` try once to confirm the backing store, then fail. If neither side has the document, nothing can be
      // lost.
      if (doubt !== undefined && (found !== undefined || store.type(key) !== undefined)) {
        if (arePlacesChecked) throw doubt;
        await places?.check();
        arePlacesChecked = true;
        continue;
      }
      const load = this.#tryReplace(bucket, key, found, this.#savedRecords.checksum(bucket, key));
      const isDone = await this.#runInTurns(key, load, signal);
      if (isDone) break;
    }
    await this.#complete(bucket, backed, key);
    return key;
  }

  /**
   * Replaces a document with `found`, the object from the backing store, unless a client has changed the document.
   * Returns false if the caller must read the object again, because the document was saved or loaded meanwhile.
   * @param savedAtArrival the result of `SavedRecords.checksum` when `found` arrived
   */
  *#tryReplace(bucket: string, key: string, found: StoredObject | undefined, savedAtArrival: string): Steps<boolean> {
    const { store } = this.#storage;
    // Reading a large document takes several steps, so watch for writes in between.
    const watch = isLarge(store, key) ? store.keyWatches.add(key) : undefined;
    try {
      const present = yield* objectAtInSteps(store, key);
      // Wait until a large frame from a peer (`overlay`) is fully merged, because the watch sees only merged changes.
      if (watch !== undefined) while (store.replica.overlay !== undefined) yield LATER;
      if (savedAtArrival !== this.#savedRecords.checksum(bucket, key)) return false;
      if (watch?.hasChanged() === true || this.#savedRecords.isUnsaved(bucket, key, present)) return true;
      const isUnchanged = found === undefined ? present === undefined : present?.bytes.equals(found.bytes) === true;
      if (!isUnchanged) this.#storage.records.write(() => this.#replaceDocument(bucket, key, found));
      return true;
    } finally {
      watch?.end();
    }
  }

  /** Replaces a document and its saved record. Call it in a transaction. */
  #replaceDocument(bucket: string, key: string, found: StoredObject | undefined): void {
    const { store, records } = this.#storage;
    // The loaded content gets an old timestamp, so that a concurrent change in another region wins over it.
    store.replica.clock.backdated(
      () => (found === undefined ? store.delete(key) : writeFrom(store, key, found)),
      found && timestampOf(found),
    );
    const expires = store.expiryTime(key);
    const loaded = objectAt(store, key);
    // After a recent deletion, the object may be a late upload of an older write, which the bucket will delete again.
    // Record NO_MD5 in that case, so that the loaded document counts as unsaved.
    const mayVanish = loaded !== undefined && records.saved(bucket, key).values().some(isDeletionMarker);
    const origin = { place: this.#storage.backed.get(bucket)?.place, ...(found && versionOf(found)) };
    this.#savedRecords.write(bucket, key, mayVanish ? { ...loaded, md5: NO_MD5 } : loaded, expires, origin);
  }

  /** Like `fresh`, for all documents in the backing store. Returns their number. */
  async load(collection: string, signal?: AbortSignal): Promise<number> {
    const { backed } = this.#targetOf(collection);
    const idStart = documentPrefix(collection).length;
    let count = 0;
    for await (const page of storedPages(backed, collection)) {
      const keys = [...page.keys()].filter((key) => this.#storage.partition?.hasKey(key) !== false);
      await inParallel(keys, (key) => this.#loadDocument(collection, key.slice(idStart)), { signal });
      count += keys.length;
    }
    return count;
  }

  /** The stored documents with a prefix, which stay out of the cache. Errors: those of `fresh`. */
  readStored(prefix: string, isWanted: (key: string) => boolean): ReturnType<typeof readStored> {
    return readStored(
      this.#documents,
      prefix,
      (key) => this.#storage.partition?.hasKey(key) !== false && isWanted(key),
    );
  }

  /** Pages of the keys with a prefix that have an object, or will have one. Errors: BACKING_STORE_FAILED. */
  async *storedKeys(prefix: string): AsyncGenerator<readonly string[], void> {
    const isWanted = (key: string): boolean => key.startsWith(prefix) && this.#storage.partition?.hasKey(key) !== false;
    for (const { name, backed } of backedCollectionsOf(this.#documents)) {
      if (!documentPrefix(name).startsWith(prefix) && !prefix.startsWith(documentPrefix(name))) continue;
      // Before the listing, during which their uploads may end.
      const waiting = new Set(
        (await backed.changedKeys(folderOf(name))).flatMap((key) => documentKeyOf(name, key) ?? []),
      );
      for await (const page of storedPages(backed, name)) {
        for (const key of page.keys()) waiting.delete(key);
        yield [...page.keys()].filter(isWanted);
      }
      yield [...waiting].filter(isWanted);
    }
  }

  /** Like `save`, for the documents with these keys. */
  async saveKeys(keys: readonly string[], signal: AbortSignal): Promise<void> {
    await inParallel(keys, (key) => this.save(...(readDocumentKey(key) as [string, string])), { signal });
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

  /** Must be called when the saved record of a document has changed. */
  noteRecord(key: string): void {
    if (this.#changes !== undefined) this.#toExamine.add(key);
  }

  /** Whether this node has a backing store, so that a restore must call `restore`. */
  get hasStores(): boolean {
    return this.#storage.backed.size > 0;
  }

  /**
   * Takes the documents of backed collections out of a backup, before that is merged. Errors: those of `fresh`.
   * @param timestamp later than all writes in the backup
   */
  async restore(backup: Engine, timestamp: number, signal: AbortSignal): Promise<RestoredDocuments> {
    for (const backed of this.#storage.backed.values()) backed.noteOldState(timestamp);
    const restore = new DocumentRestore(this.#documents, backup, timestamp);
    await restore.run(signal);
    return restore.result;
  }

  /** Call it when the data folder was read. @param timestamp later than all writes in the folder */
  noteFolder(timestamp: number): void {
    for (const backed of this.#storage.backed.values()) backed.noteOldState(timestamp);
    if (this.hasStores) this.folderCheck.noteFolder(timestamp);
  }

  /** The current JSON of the document that is saved as `objectKey`; undefined if there is no such document. */
  async bytesOf(bucket: string, objectKey: string): Promise<Buffer | undefined> {
    const { store, records } = this.#storage;
    // The first folder of the object's key is the URL-encoded name of the collection.
    const key = documentKeyOf(unescape(objectKey.split('/')[0] ?? ''), objectKey);
    if (key === undefined || records.saved(bucket, key).get() === undefined) return undefined;
    return (await this.#runInTurns(key, objectAtInSteps(store, key)))?.bytes;
  }

  /** Begins to save the documents that have changed. Call it every second while this node has its cluster's data. */
  queueUnsaved(): Promise<void> {
    return this.#inOrder
      .run('examination', () => this.#examine())
      .catch((error: unknown) => {
        if (!this.#isStopped) throw error;
      });
  }

  /** Like `queueUnsaved`, but also shortens the retry backoff, because the node is about to stop. */
  async hasten(): Promise<void> {
    await this.queueUnsaved();
    this.#queueDelayed(Infinity);
    for (const queue of this.#queues.values()) queue.hasten();
  }

  /** Removes the deletion markers that all members have received. Call it after `queueUnsaved`. */
  async forgetDeletions(): Promise<void> {
    const { records } = this.#storage;
    const delivered = await this.#markers.take();
    const turn = new Turn();
    for (const [key, { bucket, versions }] of delivered) {
      if (turn.isOver) await turn.next();
      // A fenced node (evicted or stopping) cannot write.
      if (this.#isStopped || records.isFenced) return;
      const register = records.saved(bucket, key);
      // Keep the record if it has changed while the markers were being delivered.
      if (isDeepStrictEqual(register.values(), versions)) register.delete();
    }
  }

  async #examine(): Promise<void> {
    // Each save reports the failure for its own document.
    this.folderCheck.checkAll().catch(() => undefined);
    // The clock dates the data folder, and increments do not advance it.
    if (this.#buckets.size > 0) this.#storage.records.nextTimestamp();
    for (const [key, bucket] of this.#waiting) this.#review(bucket, key);
    await this.#examineChanges();
    this.#queueDelayed(Date.now());
  }

  /** Whether a document cannot be saved before the backing store has answered. */
  #needsObject(bucket: string, key: string): boolean {
    const isPartial = this.#savedRecords.isPartial(bucket, key) && mayBePartial(this.#storage.store, key);
    return isPartial || this.folderCheck.has(key);
  }

  /** Resumes a save that need not wait any more, or postpones the expiry of writes that the bucket cannot take. */
  #review(bucket: string, key: string): void {
    const { store, records } = this.#storage;
    if (store.isFenced || this.#delayed.has(key)) return;
    if (!this.#queueOf(bucket).has(key)) return void this.#waiting.delete(key);
    if (!this.#needsObject(bucket, key)) return this.#queueOf(bucket).retry(key);
    const soon = records.steadyTime() + EXPIRY_MARGIN_MS;
    if ((store.expiryTime(key) ?? Infinity) < soon)
      records.tryWrite(() => store.changeExpiry(key, { expireAt: soon + EXPIRY_MARGIN_MS }));
  }

  async #lookUp(bucket: string, backed: BackedBucket, key: string): Promise<void> {
    await this.folderCheck.check(key);
    await this.#complete(bucket, backed, key);
  }

  /** A new change does not wait for the backoff of a failed lookup. */
  #enqueue(bucket: string, key: string): void {
    const queue = this.#queueOf(bucket);
    queue.add(key, Date.now());
    if (this.#waiting.has(key)) queue.retry(key);
  }

  #queueDelayed(now: number): void {
    for (const [key, due] of this.#delayed) {
      if (due > now) continue;
      this.#delayed.delete(key);
      const bucket = this.#cachedBucketOf(key);
      if (bucket !== undefined) this.#enqueue(bucket, key);
    }
  }

  /** Queues an existing document, after the delay of its bucket unless it could vanish meanwhile. */
  #queueSave(bucket: string, key: string): void {
    const { store, backed } = this.#storage;
    if (this.#needsObject(bucket, key)) this.#waiting.set(key, bucket);
    const delayMs = backed.get(bucket)?.delayMs ?? 0;
    if (delayMs === 0 || store.isCached(key)) return this.#enqueue(bucket, key);
    const due = this.#delayed.get(key) ?? Date.now() + delayMs;
    this.#delayed.set(key, Math.min(due, (store.expiryTime(key) ?? Infinity) - EXPIRY_MARGIN_MS));
  }

  /** Examines the documents that have changed, or all documents if the buckets or the nodes have changed. */
  async #examineChanges(): Promise<void> {
    const { store, cluster } = this.#storage;
    const hasNewBuckets = this.#hasNewPolicy && (await this.#updateBuckets());
    if (this.#changes === undefined && !hasNewBuckets) return;
    const mayHaveNewOwners =
      hasNewBuckets || describeUploaders(cluster, this.#buckets.values()) !== this.#nodesFingerprint;
    if (mayHaveNewOwners) {
      this.#updateNodes();
      await this.#examineAll();
    }
    const turn = new Turn();
    if (this.#changes === undefined || store.isFenced) return;
    const further = [...this.#toExamine];
    this.#toExamine.clear();
    const changed = await turn.run(this.#changes.take());
    await this.#examineKeys(new Set([...changed, ...further]));
    // Do not await the checks, because a hanging backing store must not delay the next `queueUnsaved`.
    if (!this.#isStopped) for (const places of this.#places.values()) void places.check();
  }

  #updateNodes(): void {
    const { backed, cluster } = this.#storage;
    this.#nodesFingerprint = describeUploaders(cluster, this.#buckets.values());
    this.#upNodes = [cluster.self, ...cluster.others().map(({ name }) => name)];
    this.#uploaders.clear();
    for (const bucket of this.#buckets.values()) {
      const uploaders = [...(backed.has(bucket) ? [cluster.self] : []), ...otherUploaders(cluster, bucket)];
      if (uploaders.length > 0) this.#uploaders.set(bucket, uploaders);
    }
  }

  /** Updates `#buckets` and `#changes` from the policies. Returns whether the bucket of any collection has changed. */
  async #updateBuckets(): Promise<boolean> {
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
    if (buckets.size > 0)
      this.#changes ??= new KeyCollector(store.replica, (key) => this.#cachedBucketOf(key) !== undefined);
    else {
      this.#changes?.close();
      this.#changes = undefined;
    }
    return JSON.stringify([...buckets]) !== before;
  }

  #cachedBucketOf(key: string): string | undefined {
    const [collection = '', id = ''] = readDocumentKey(key) ?? [];
    return id === '' ? undefined : this.#buckets.get(collection);
  }

  /**
   * Examines all documents, including deleted ones. Removes saved records for buckets that a policy no longer names.
   */
  async #examineAll(): Promise<void> {
    const { records, store } = this.#storage;
    for (const collection of this.#buckets.keys())
      for await (const keys of documentKeys(store, collection)) await this.#examineKeys(keys);
    for await (const [bucket, key] of records.savedKeys('')) {
      if (bucket === this.#currentBucketOf(key)) await this.#examineKeys([key]);
      else if (this.#isOwner(bucket, key) && !store.isFenced) records.saved(bucket, key).delete();
    }
  }

  /** The bucket of a document according to the present policy, which `#buckets` may not have yet. */
  #currentBucketOf(key: string): string | undefined {
    const [collection = ''] = readDocumentKey(key) ?? [];
    return this.#storage.store.collection(collection).policy().backing;
  }

  /**
   * For each of `keys` that this node owns: queues the document if it may be unsaved, and tracks its deletion markers.
   */
  async #examineKeys(keys: Iterable<string>): Promise<void> {
    const { store } = this.#storage;
    const turn = new Turn();
    const gone: [bucket: string, key: string][] = [];
    for (const key of keys) {
      if (turn.isOver) await turn.next();
      const bucket = this.#cachedBucketOf(key);
      if (bucket === undefined || this.#isStopped) continue;
      // Offer the document as a sample for the next check of the backing store.
      this.#places.get(bucket)?.note(key);
      if (!this.#isOwner(bucket, key)) continue;
      const isExpiryRecorded = this.#savedRecords.recordExpiry(bucket, key);
      // Queue a large document unchecked; `#prepareSave` compares it later. Hashing it here would delay `recordExpiry`
      // for the other keys.
      if (!isExpiryRecorded || isLarge(store, key) || this.#savedRecords.isUnsaved(bucket, key, objectAt(store, key))) {
        if (store.type(key) === undefined) gone.push([bucket, key]);
        else this.#queueSave(bucket, key);
      }
      const versions = this.#storage.records.saved(bucket, key).values();
      if (versions.length > 0 && versions.every(isDeletionMarker)) this.#markers.add(key, { bucket, versions });
    }
    // Deletions come last, because the content of a deleted document may have moved to another one.
    if (gone.some(([bucket, key]) => this.#savedRecords.isUnsaved(bucket, key, undefined)))
      this.#queueDelayed(Infinity);
    for (const [bucket, key] of gone) this.#queueOf(bucket).add(key, Date.now());
  }

  /**
   * Whether this node must save a document. Even if no node can upload, one is chosen, so that it reports the error.
   */
  #isOwner(bucket: string, key: string): boolean {
    return chooseNode(key, this.#uploaders.get(bucket) ?? this.#upNodes) === this.#storage.cluster.self;
  }

  #queueOf(bucket: string): UploadQueue {
    const queue =
      this.#queues.get(bucket) ??
      new UploadQueue(
        (key) => this.#saveInOrder(bucket, key),
        (key, error) => this.#storage.uploadFailed(bucket, key, error),
      );
    this.#queues.set(bucket, queue);
    return queue;
  }

  /** The worker of `#queues`. A deletion follows the saves that have begun before it. */
  async #saveInOrder(bucket: string, key: string): Promise<void> {
    if (this.#storage.store.type(key) === undefined) {
      await Promise.allSettled(this.#runningSaves);
      return this.#writeToBucket(bucket, key);
    }
    const saved = this.#writeToBucket(bucket, key);
    this.#runningSaves.add(saved);
    await saved.finally(() => this.#runningSaves.delete(saved));
  }

  /** Writes or deletes the object of a document, and updates its saved record. */
  async #writeToBucket(bucket: string, key: string): Promise<void> {
    const isForced = this.#forcedKeys.delete(key);
    if (this.#currentBucketOf(key) !== bucket) return;
    const { backed } = this.#targetOf(readDocumentKey(key)?.[0] ?? '');
    this.unloaded.markCreated();
    if (this.#needsObject(bucket, key)) {
      const lookups = this.#lookups.get(bucket) ?? new Lookups();
      this.#lookups.set(bucket, lookups);
      this.#waiting.set(key, bucket);
      await lookups.run(key, () => this.#lookUp(bucket, backed, key));
    }
    const wasPartial = this.#savedRecords.isPartial(bucket, key);
    const content = await this.#runInTurns(key, this.#prepareSave(bucket, key, isForced));
    this.#waiting.delete(key);
    if (content === undefined) return;
    const { object, expires } = content;
    if (object !== undefined && object.bytes.length > MAX_DOCUMENT_BYTES)
      throw new MerganserError(
        'VALUE_TOO_LARGE',
        `${key} has more than ${MAX_DOCUMENT_BYTES} bytes as JSON; divide it`,
      );
    const origin = (): SavedOrigin => ({ place: backed.place, timestamp: backed.timestampOf(objectKeyOf(key)) });
    const { partition, records } = this.#storage;
    const writeRecord = (from: SavedOrigin): void => {
      if (object === undefined) return this.#savedRecords.writeDeletionMarker(bucket, key);
      // A checksum would make a document that has left the cache meanwhile look deleted, or complete.
      const hasLeftCache = !wasPartial && this.#savedRecords.isPartial(bucket, key);
      if (!hasLeftCache) this.#savedRecords.write(bucket, key, object, expires, from);
    };
    // No transaction spans two stores. So in a partition the saved record comes last: a crash then only repeats a save.
    const postponed: SavedOrigin[] = [];
    try {
      const save = (): void => (partition === undefined ? writeRecord(origin()) : void postponed.push(origin()));
      await this.#storage.change(bucket, objectKeyOf(key), object, save);
    } finally {
      for (const from of postponed) {
        await partition?.awaitBucket();
        records.write(() => writeRecord(from));
      }
    }
    if (backed.queue.waiting > MAX_UPLOADS) await backed.uploadAndWait(objectKeyOf(key));
  }

  /**
   * Reads the content of a document to send to its bucket. Returns undefined if nothing must be sent, after updating
   * the saved record if necessary.
   * @param isForced whether to send the document even if it is already saved
   */
  *#prepareSave(bucket: string, key: string, isForced: boolean): Steps<Content | undefined> {
    const { store, records } = this.#storage;
    for (;;) {
      const savedBefore = this.#savedRecords.checksum(bucket, key);
      // Read the expiry before and after the document. If the document expires meanwhile, only the first read has it.
      const expiresBefore = store.expiryTime(key);
      const object = yield* objectAtInSteps(store, key);
      const expiresAfter = store.expiryTime(key);
      const hasVanishedDuringRead = object !== undefined && store.type(key) === undefined;
      const expires = hasVanishedDuringRead ? expiresBefore : expiresAfter;
      // Retry if the document was deleted during the read, or its saved checksum has changed. Do not retry after a mere
      // update or expiry, or a busy document would never be saved.
      const isDeleted =
        hasVanishedDuringRead && (expires ?? Number.POSITIVE_INFINITY) > store.replica.expiryIndex.clock.now();
      if (isDeleted || savedBefore !== this.#savedRecords.checksum(bucket, key)) continue;
      if (object === undefined && this.#savedRecords.isExpiryInDoubt(bucket, key)) {
        // Decide at a later `queueUnsaved` whether the document has expired or was deleted.
        this.#toExamine.add(key);
        return undefined;
      }
      if (this.#savedRecords.isUnsaved(bucket, key, object) || (isForced && object !== undefined))
        return { object, expires };
      // Nothing must be sent. Write the saved record only if it is out of date: each write of the record queues a large
      // document again, so an unconditional write would loop forever.
      const versions = records.saved(bucket, key).values();
      if (object === undefined || versions.some((record) => record.expires !== expires))
        this.#savedRecords.write(bucket, key, object, expires);
      return undefined;
    }
  }

  /** Runs work that reads the document `key`. Work on large documents runs one at a time, to bound the memory. */
  #runInTurns<T>(key: string, work: Steps<T>, signal?: AbortSignal): Promise<T> {
    if (!isLarge(this.#storage.store, key)) return new Turn().run(work);
    return this.#inOrder.run('large document', async () => {
      if (this.#largeTurn.isOver) await this.#largeTurn.next();
      signal?.throwIfAborted();
      return this.#largeTurn.run(work);
    });
  }
}

/** When an object was written. The CRC tells apart the versions that another program has written in one second. */
function timestampOf(found: StoredObject): number {
  const { timestamp, crc = 0 } = versionOf(found);
  return timestamp ?? toTimestamp(found.modified ?? 0) + (crc % 4096);
}

/** Errors: BAD_KEY, KEY_TOO_LONG. */
function keyOf(collection: string, id: string): string {
  return checkKey(documentKey(documentPrefix(checkCollectionName(collection)), id));
}
