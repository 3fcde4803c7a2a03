/**
 * Writes the changes of a bucket to its backing store, such as S3 ("the store"). backed-cache.ts reads from there.
 *
 * Usually a client does not wait for the store (write-behind). A write or deletion then goes through these steps:
 *
 *   1. objects.ts writes a *change record* (records.ts), and answers the client. Readers see this record, and ignore
 *      the store. The record replicates to all nodes, and names the *uploader*: the node that takes the next steps
 *   2. `noteChange` puts the key into the upload queue (upload-queue.ts)
 *   3. the queue calls `#upload`, which sends the change unless the store has a later one (write-order.ts)
 *   4. `#finishChange` deletes the change record, and puts the object into the cache
 *
 * If the uploader is lost, another node continues with step 2 (`takeOver`). During a partition, both sides do that.
 *
 * In these cases, objects.ts lets the client wait for the store:
 *
 *   the bucket is write-through                                 `uploadAndWait`, after step 1
 *   no disk and no other node has the record                    `uploadAndWait`, after step 1
 *   no disk and no other node has the bytes                     `writeDirectly`, without a change record
 *   the write has a condition, or the store may refuse it       `writeDirectly`
 *
 * Invariant: a change record is deleted only when the store has the change or a later one, or an operator discards it.
 */
import { hash } from 'node:crypto';
import { setMaxListeners } from 'node:events';
import { Readable } from 'node:stream';
import { isDeepStrictEqual } from 'node:util';
import { onAbort } from '../base/abort.js';
import { MerganserError } from '../base/error.js';
import { hashText } from '../base/hash.js';
import { BackedCache, type BackedCacheOptions, type CacheStorage } from './backed-cache.js';
import type { BackedPart } from './backing/backing-store.js';
import { describeFailure } from './backing/failure.js';
import type { StoredObject } from './backing/whole-object.js';
import { chooseNode, otherUploaders } from './copies.js';
import type { Condition } from './object-store.js';
import { type BackedRecord, type ChangeRecord, isDeletion, type ObjectRecord, type UploadPlan } from './records.js';
import type { Blob } from './slices/slice.js';
import { Tombstones, type TombstoneStorage } from './tombstones.js';
import { Turn } from './turn.js';
import { type QueueState, UploadQueue } from './upload-queue.js';
import { within } from './within.js';
import { withTimestamp, WriteOrder } from './write-order.js';

/** How long a client waits for another node to upload a change. */
const OTHER_UPLOADER_MS = 30_000;

export interface BackedBucketOptions extends BackedCacheOptions {
  /** Whether writes are acknowledged only when the store has them. */
  readonly isWriteThrough: boolean;
  /** Whether a cluster of one node acknowledges writes that are only in its memory. */
  readonly isUnsafe: boolean;
  /** The largest blob that the node reads completely to verify a range of it (blob-checks.ts). */
  readonly maxVerifiedBytes: number;
  /** Where this node reaches the store, if that is known (store-places.ts). */
  readonly place?: () => string | undefined;
}

/** The parts of the object storage that a bucket uses. */
interface Storage extends CacheStorage, TombstoneStorage {
  /** Reads a blob from this node or another one. */
  read(this: void, record: ObjectRecord, blob: Blob, signal: AbortSignal): AsyncIterable<Uint8Array>;
  /** The bytes that the document of an object has now; undefined if there is no such document. */
  readDocument(this: void, bucket: string, key: string): Promise<Buffer | undefined>;
  /** Whether the node has received the records of its cluster since its start. */
  readonly isReady: () => boolean;
  uploadFailed(this: void, bucket: string, key: string, error: MerganserError): void;
  orderUnprotected(this: void, bucket: string, key: string, cause: string): void;
}

export class BackedBucket {
  readonly isWriteThrough: boolean;
  readonly maxVerifiedBytes: number;
  readonly cache: BackedCache;
  readonly tombstones: Tombstones;
  readonly #options: BackedBucketOptions;
  readonly #storage: Storage;
  readonly #order: WriteOrder;
  readonly #queue: UploadQueue;
  /** By key: aborts the running upload. */
  readonly #runningUploads = new Map<string, AbortController>();
  /** By key: the change whose last upload has failed. Only this change may be discarded. */
  readonly #failedChanges = new Map<string, ChangeRecord>();
  /** The running calls of `writeDirectly`. One is overtaken if another change of its key has ended meanwhile. */
  readonly #directWrites = new Set<{ readonly key: string; isOvertaken: boolean }>();
  /** The callers that wait for another uploader. All are resumed when any change record is written or deleted. */
  #waitingForOthers: (() => void)[] = [];
  readonly #closed = new AbortController();

  constructor(options: BackedBucketOptions, storage: Storage) {
    const { bucket, backing } = options;
    const { records, caughtUp } = storage;
    this.#options = options;
    this.#storage = storage;
    this.isWriteThrough = options.isWriteThrough;
    this.maxVerifiedBytes = options.maxVerifiedBytes;
    const warn = (key: string, cause: string): void => storage.orderUnprotected(bucket, key, cause);
    this.#order = new WriteOrder({ backing, now: () => records.nextTimestamp(), caughtUp, warn });
    this.cache = new BackedCache(options, storage, this.#closed.signal);
    this.tombstones = new Tombstones(bucket, storage, this.#order);
    this.#queue = new UploadQueue(
      (key, signal) => this.#upload(key, signal),
      (key, error) => storage.uploadFailed(bucket, key, error),
    );
    // Removes the limit on listeners, because each request to the store adds one.
    setMaxListeners(0, this.#closed.signal);
  }

  // Starting and stopping.

  /** Continues with the records that the node has read from its disk. */
  async start(): Promise<void> {
    await this.takeOver();
    const cachedKeys = await this.#storage.records.backedKeys(this.#options.bucket);
    await this.#visitInTurns(cachedKeys, (key) => this.cache.noteRecord(key));
  }

  /** Looks at all change records and tombstones again, because those of a lost node may have passed to this one. */
  async takeOver(): Promise<void> {
    await this.#visitInTurns(await this.changedKeys(), (key) => this.noteChange(key));
    const deletedKeys = await this.#storage.records.tombstoneKeys(this.#options.bucket);
    await this.#visitInTurns(deletedKeys, (key) => this.tombstones.noteRecord(key));
  }

  async #visitInTurns(keys: readonly string[], visit: (key: string) => void): Promise<void> {
    const turn = new Turn();
    for (const key of keys) {
      if (turn.isOver) await turn.next();
      if (this.#closed.signal.aborted) return;
      visit(key);
    }
  }

  /** Uploads all changes without long pauses after failures, because the node is about to stop. */
  async hasten(): Promise<void> {
    await this.takeOver();
    this.#queue.hasten();
  }

  stop(): void {
    this.#closed.abort();
    this.#queue.stop();
    this.tombstones.stop();
  }

  /** A hash of the place where this node reaches the store. */
  get place(): number | undefined {
    const place = this.#options.place?.();
    return place === undefined ? undefined : hashText(place) >>> 0;
  }

  // Questions about changes.

  /** The timestamp of the last change of an object, if it has a record. */
  timestampOf(key: string): number | undefined {
    return (this.#changeOf(key) ?? this.cache.recordOf(key))?.timestamp;
  }

  /** The changes that this node must upload. */
  get queue(): QueueState {
    return this.#queue;
  }

  /** The keys of the changes that the store lacks, whichever node uploads them. */
  changedKeys(prefix = ''): Promise<string[]> {
    return this.#storage.records.objectKeys(this.#options.bucket, prefix, '', Number.POSITIVE_INFINITY);
  }

  /** Whether an object has a change record, or is in the cache. */
  hasRecord(key: string): boolean {
    return (this.#changeOf(key) ?? this.cache.recordOf(key)) !== undefined;
  }

  /** Like `BackedCache.readUncached`, but also returns 'changed' if the store lacks a change of the object. */
  async readStored(key: string, maxBytes: number): Promise<StoredObject | undefined | 'changed'> {
    if (this.#changeOf(key) !== undefined) return 'changed';
    const found = await this.cache.readUncached(key, maxBytes);
    return this.#changeOf(key) === undefined ? found : 'changed';
  }

  #changeOf(key: string): ChangeRecord | undefined {
    return this.#storage.records.object(this.#options.bucket, key).get();
  }

  // Step 1: accepting a change.

  /** Errors: BAD_KEY if the store would never accept an object with this key. */
  checkKey(key: string): void {
    this.#options.backing.checkKey?.(key);
  }

  /**
   * Whether the answer waits for the store if a change is only in the memory of this node.
   * @param isDocument a single node queues the object of a document instead. No client waits for it, and the document
   * could expire while the store is down
   */
  needsSecondCopy(isDocument: boolean): boolean {
    return !(this.#options.isUnsafe || isDocument) || this.#storage.hasMembers();
  }

  /** Whether only the store can tell if it accepts this object at all. */
  mayRefuse(key: string, { blobs, headers }: ObjectRecord): boolean {
    const partSizes = blobs.map(({ size }) => size);
    // The timestamp counts towards the store's limit for metadata.
    const sentHeaders = withTimestamp(headers, Number.MAX_SAFE_INTEGER);
    return this.#options.backing.mayRefuse?.(key, sentHeaders, partSizes) === true;
  }

  /**
   * The uploader and the timestamp for the next change record of an object. If an earlier change still waits and its
   * uploader is up, that node stays the uploader, so that the two uploads do not overlap. Otherwise it is this node.
   * @param madeAt the timestamp of a change that was made earlier. It need not follow the version in the cache
   */
  planUpload(key: string, madeAt?: number): Required<UploadPlan> {
    const { cluster } = this.#storage;
    const previous = this.#changeOf(key)?.uploader;
    const staysUploader = previous !== undefined && otherUploaders(cluster, this.#options.bucket).includes(previous);
    return { uploader: staysUploader ? previous : cluster.self, timestamp: this.#nextTimestamp(key, madeAt) };
  }

  /** A timestamp after those of all known versions of an object, even if one came from a clock that was ahead. */
  #nextTimestamp(key: string, madeAt?: number): number {
    const known = [
      this.#changeOf(key)?.timestamp,
      madeAt === undefined ? this.cache.recordOf(key)?.timestamp : undefined,
      this.tombstones.timestampOf(key),
    ];
    return Math.max(madeAt ?? this.#storage.records.nextTimestamp(), ...known.map((timestamp = 0) => timestamp + 1));
  }

  // Step 2: choosing the uploader.

  /**
   * Must be called when this node or another one has written or deleted the change record of an object. Queues the
   * change if this node is its uploader, and otherwise aborts this node's upload of an earlier change.
   * @param isNew whether this process has just made the change
   */
  noteChange(key: string, isNew = false): void {
    const isReady = this.#storage.isReady();
    const change = this.#changeOf(key);
    this.cache.outdateRequests(key);
    if (change === undefined || !this.#isUploader(key, change)) this.#runningUploads.get(key)?.abort();
    // Until the node is ready, a record from its disk may be one that the cluster has uploaded long ago.
    else if (isNew || isReady) this.#queue.add(key, change.modified);
    // An upload leaves a backed record with its uploader. One without comes from a read or a direct write, and may
    // describe the version before the upload.
    const isUploaded = change === undefined && isReady;
    if (isUploaded && this.cache.recordOf(key)?.uploader === undefined) this.cache.drop(key);
    const waiting = this.#waitingForOthers;
    this.#waitingForOthers = [];
    for (const resume of waiting) resume();
  }

  /** Whether this node must upload a change. If the node that the record names is down, a hash chooses another one. */
  #isUploader(key: string, { uploader }: ChangeRecord): boolean {
    const { cluster } = this.#storage;
    if (uploader === undefined || uploader === cluster.self) return true;
    const othersUp = otherUploaders(cluster, this.#options.bucket);
    if (othersUp.includes(uploader)) return false;
    return chooseNode(`${this.#options.bucket}/${key}`, [cluster.self, ...othersUp]) === cluster.self;
  }

  // Steps 3 and 4: uploading.

  /**
   * Makes one attempt to upload the present change of an object, if that is still the task of this node.
   * @param stopped aborted when the node stops
   */
  async #upload(key: string, stopped: AbortSignal): Promise<void> {
    const change = this.#changeOf(key);
    if (change === undefined || !this.#isUploader(key, change)) return void this.#failedChanges.delete(key);
    // A node that accepts no writes could not delete the record, and would send the same change again and again.
    if (this.#storage.records.isFenced)
      throw new MerganserError('SHUTTING_DOWN', 'this node accepts no writes, and uploads nothing');
    const upload = new AbortController();
    const removeAbortListener = onAbort(stopped, () => upload.abort(stopped.reason));
    this.#runningUploads.set(key, upload);
    try {
      const stored = await this.#send(key, change, upload.signal);
      upload.signal.throwIfAborted();
      this.#finishChange(key, change, stored);
      return void this.#failedChanges.delete(key);
    } catch (error) {
      this.#failedChanges.set(key, change);
      const wasWithdrawn = upload.signal.aborted && !stopped.aborted;
      if (!wasWithdrawn) throw error;
    } finally {
      removeAbortListener();
      this.#runningUploads.delete(key);
    }
    // The store may have performed the aborted request, and the key may have passed back to this node since then.
    this.cache.drop(key);
    return this.#upload(key, stopped);
  }

  /** Sends a change to the store. Returns the new backed record; undefined for a deletion or an overtaken write. */
  async #send(key: string, change: ChangeRecord, signal: AbortSignal): Promise<BackedRecord | undefined> {
    const { timestamp = this.#nextTimestamp(key) } = change;
    if (isDeletion(change)) {
      await this.#order.delete(key, timestamp, signal, (deleted) => this.tombstones.add(key, deleted));
      return undefined;
    }
    const backedEtag = await this.#write(key, change, timestamp, signal);
    return backedEtag === undefined ? undefined : { ...change, backedEtag, checked: Date.now() };
  }

  /** Like `WriteOrder.write`. A record can outlive its bytes, as in a backup; the store or a document may have them. */
  async #write(key: string, change: ObjectRecord, timestamp: number, signal: AbortSignal): Promise<string | undefined> {
    const { size, etag, headers } = change;
    try {
      return await this.#order.write(key, this.#partsOf(change, signal), headers, timestamp, signal);
    } catch (error) {
      if (!(error instanceof MerganserError) || error.code !== 'OBJECT_UNAVAILABLE') throw error;
      if (await this.#order.has(key, etag, timestamp, signal)) return etag;
      const bytes = await this.#storage.readDocument(this.#options.bucket, key);
      // If the document has changed, its next save replaces this record.
      if (bytes === undefined || hash('md5', bytes) !== etag) throw error;
      return this.#order.write(
        key,
        [{ size, md5: etag, read: () => Readable.from(bytes) }],
        headers,
        timestamp,
        signal,
      );
    }
  }

  #partsOf(record: ObjectRecord, signal: AbortSignal): BackedPart[] {
    const { read } = this.#storage;
    return record.blobs.map((blob) => ({
      size: blob.size,
      md5: blob.md5 ?? '',
      read: () => read(record, blob, signal),
    }));
  }

  /**
   * Ends a change that the store no longer needs. Also works while memory is full, because uploads free memory.
   * @param stored the new backed record; undefined if the next reader must ask the store
   */
  #finishChange(key: string, change: ChangeRecord, stored: BackedRecord | undefined): void {
    const register = this.#storage.records.object(this.#options.bucket, key);
    this.cache.outdateRequests(key);
    for (const write of this.#directWrites) write.isOvertaken ||= write.key === key;
    this.cache.replace(key, stored);
    // A newer change, made during the upload, keeps its record.
    if (isDeepStrictEqual(register.get(), change)) register.delete();
    if (!isDeletion(change)) this.#storage.release(change.blobs);
  }

  /**
   * Gives up a change, so that readers see the store again. Returns false, and does nothing, unless this node has
   * failed to upload this very change: a client may have replaced it since the operator saw the failure.
   */
  discard(key: string): boolean {
    const change = this.#changeOf(key);
    if (change === undefined || !isDeepStrictEqual(change, this.#failedChanges.get(key))) return false;
    // The operator chooses the version in the store, which a running attempt or a tombstone could still delete.
    this.#runningUploads.get(key)?.abort();
    this.#storage.records.tombstone(this.#options.bucket, key).delete();
    // No backed record stays, because a failed attempt may have reached the store.
    this.#finishChange(key, change, undefined);
    // The next attempt finds no change, and so removes the key from the queue.
    this.#queue.uploadAndWait(key).catch(() => undefined);
    return true;
  }

  // Writes whose client waits for the store.

  /** Resolves once the store has the present version of an object, or a later one. Errors: BACKING_STORE_FAILED. */
  async uploadAndWait(key: string): Promise<void> {
    const deadline = performance.now() + OTHER_UPLOADER_MS;
    for (let change = this.#changeOf(key); change !== undefined; change = this.#changeOf(key)) {
      if (this.#isUploader(key, change)) {
        if (!this.#queue.has(key)) this.#queue.add(key, change.modified);
        await this.#queue.uploadAndWait(key);
        // The queue also reports success for a key that has passed to another node. Then the wait continues.
        if (this.#isUploader(key, this.#changeOf(key) ?? change)) return;
      } else {
        // The other node deletes the change record after its upload.
        const anyRecordChanged = new Promise<void>((resolve) => this.#waitingForOthers.push(resolve));
        if ((await within(deadline - performance.now(), anyRecordChanged)) === 'timeout')
          throw describeFailure(new Error(`${change.uploader} has not written ${key} yet; its status says why`));
      }
    }
  }

  /**
   * Writes an object to the store without a change record, if the client's condition holds there. First waits until
   * the store has the earlier changes of the object. Errors: VERSION_CHANGED, BACKING_STORE_FAILED.
   */
  async writeDirectly(key: string, record: ObjectRecord, condition: Condition): Promise<void> {
    await this.uploadAndWait(key);
    const { signal } = this.#closed;
    const cached = this.cache.recordOf(key);
    const timestamp = this.#nextTimestamp(key);
    const headers = withTimestamp(record.headers, timestamp, 'direct');
    const write = { ...withBackedEtags(condition, cached), headers, signal };
    const running = { key, isOvertaken: false };
    this.#directWrites.add(running);
    try {
      const backedEtag = await this.#options.backing.write(key, this.#partsOf(record, signal), write);
      const stored = { ...record, timestamp, backedEtag, checked: Date.now() };
      // The answers of the store can arrive in any order, so only the store knows which of two changes was the last.
      this.#finishChange(key, record, running.isOvertaken ? undefined : stored);
    } catch (error) {
      const failure = describeFailure(error);
      // The client reads the object next, and must not receive a version that another program has replaced.
      if (failure.code === 'VERSION_CHANGED' && cached !== undefined) await this.cache.refresh(key, cached);
      throw failure;
    } finally {
      this.#directWrites.delete(running);
    }
  }
}

/** Translates the ETag that clients have received into the ETag that the store has given the same object. */
function withBackedEtags({ ifMatch, ifNoneMatch }: Condition, cached: BackedRecord | undefined): Condition {
  const translate = (etag: string): string => (etag === cached?.etag ? cached.backedEtag : etag);
  return {
    ...(ifMatch && { ifMatch: ifMatch.map(translate) }),
    ...(ifNoneMatch && { ifNoneMatch: ifNoneMatch.map(translate) }),
  };
}
