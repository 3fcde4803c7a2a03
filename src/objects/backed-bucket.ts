/**
 * Writes the changes of a bucket to its backing store, such as S3 ("the store"). backed-cache.ts reads from there.
 *
 * The cluster holds an object as a *record*, its replicated metadata, and *blobs*, its bytes. A key can have a change
 * record (a write or deletion that the store still lacks) and a cached record (the version that the store has).
 *
 * Usually a client does not wait for the store (write-behind). A write or deletion then goes through these steps:
 *
 *   1. `Objects` writes a *change record* (records.ts), and answers the client. Readers see this record, and ignore
 *      the store. The record replicates to all nodes, and names the *uploader*: the node that takes the next steps
 *   2. `noteChange` puts the key into the upload queue (upload-queue.ts)
 *   3. the queue calls `#attemptUpload`, which sends the change unless the store has a later one (write-order.ts)
 *   4. `#finishChange` deletes the change record, and puts the object into the cache
 *
 * If the uploader is lost, another node continues with step 2 (`takeOver`). In a partition, both sides upload.
 *
 * In these cases, object-writes.ts lets the client wait for the store:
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
import { toBackingError } from './backing/failure.js';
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
const OTHER_UPLOADER_TIMEOUT_MS = 30_000;

export interface BackedBucketOptions extends BackedCacheOptions {
  /** Whether writes are acknowledged only when the store has them. */
  readonly isWriteThrough: boolean;
  /** Whether a cluster of one node acknowledges writes that are only in its memory. */
  readonly isUnsafe: boolean;
  /** The largest blob that the node reads completely to verify a range of it (blob-checks.ts). */
  readonly maxVerifiedBytes: number;
  /** The address at which this node reaches the store, if it is known. */
  readonly place?: () => string | undefined;
}

/**
 * The services of this node that a bucket uses. Inherited members include `records`, the replicated records of all
 * buckets, and `hasMembers`, which reports whether the cluster has other nodes.
 */
interface NodeServices extends CacheStorage, TombstoneStorage {
  /** Reads a blob from this node or another one. */
  read(this: void, record: ObjectRecord, blob: Blob, signal: AbortSignal): AsyncIterable<Uint8Array>;
  /** If an object holds a document of a collection, returns the document's current JSON; otherwise undefined. */
  readDocument(this: void, bucket: string, key: string): Promise<Buffer | undefined>;
  /** Whether the node has received the records of its cluster since its start. */
  readonly isReady: () => boolean;
  uploadFailed(this: void, bucket: string, key: string, error: MerganserError): void;
  /** Warns that a request goes to the store without the condition that keeps it from overwriting a later change. */
  orderUnprotected(this: void, bucket: string, key: string, cause: string): void;
}

export class BackedBucket {
  readonly isWriteThrough: boolean;
  readonly maxVerifiedBytes: number;
  readonly cache: BackedCache;
  /** Remembers deletions, to protect them against the late upload of an older write by a disconnected node. */
  readonly tombstones: Tombstones;
  readonly #options: BackedBucketOptions;
  readonly #node: NodeServices;
  /** Sends writes and deletions to the store, unless the store has a version with a later timestamp. */
  readonly #orderedWrites: WriteOrder;
  readonly #queue: UploadQueue;
  /** By key: aborts the running upload. */
  readonly #runningUploads = new Map<string, AbortController>();
  /** By key: the change whose last upload has failed. Only this change may be discarded. */
  readonly #failedChanges = new Map<string, ChangeRecord>();
  /** The calls of `writeDirectly` in flight. `isOvertaken` is set if another change of the same key finishes first. */
  readonly #directWrites = new Set<{ readonly key: string; isOvertaken: boolean }>();
  /** The callers that wait for another uploader. All are resumed when any change record is written or deleted. */
  #changeWaiters: (() => void)[] = [];
  /** Aborted by `stop`. */
  readonly #closed = new AbortController();

  constructor(options: BackedBucketOptions, node: NodeServices) {
    const { bucket, backing } = options;
    const { records, caughtUp } = node;
    this.#options = options;
    this.#node = node;
    this.isWriteThrough = options.isWriteThrough;
    this.maxVerifiedBytes = options.maxVerifiedBytes;
    const warn = (key: string, cause: string): void => node.orderUnprotected(bucket, key, cause);
    this.#orderedWrites = new WriteOrder({ backing, now: () => records.nextTimestamp(), caughtUp, warn });
    this.cache = new BackedCache(options, node, this.#closed.signal);
    this.tombstones = new Tombstones(bucket, node, this.#orderedWrites);
    this.#queue = new UploadQueue(
      (key, signal) => this.#attemptUpload(key, signal),
      (key, error) => node.uploadFailed(bucket, key, error),
    );
    // Removes the limit on listeners, because each request to the store adds one.
    setMaxListeners(0, this.#closed.signal);
  }

  // Starting and stopping.

  /** Resumes the uploads and registers the cached objects that the node has recovered from its disk. */
  async start(): Promise<void> {
    await this.takeOver();
    const cachedKeys = await this.#node.records.backedKeys(this.#options.bucket);
    await this.#visitInTurns(cachedKeys, (key) => this.cache.noteRecord(key));
  }

  /** Rescans all change records and tombstones, because this node may have inherited the work of a lost node. */
  async takeOver(): Promise<void> {
    await this.#visitInTurns(await this.changedKeys(), (key) => this.noteChange(key));
    const deletedKeys = await this.#node.records.tombstoneKeys(this.#options.bucket);
    await this.#visitInTurns(deletedKeys, (key) => this.tombstones.noteRecord(key));
  }

  /** Calls `visit` for each key, and regularly yields to the event loop. Ends early after `stop`. */
  async #visitInTurns(keys: readonly string[], visit: (key: string) => void): Promise<void> {
    const turn = new Turn();
    for (const key of keys) {
      if (turn.isOver) await turn.next();
      if (this.#closed.signal.aborted) return;
      visit(key);
    }
  }

  /** Queues all of this node's changes and shortens the retry backoff, because the node is about to stop. */
  async hasten(): Promise<void> {
    await this.takeOver();
    this.#queue.hasten();
  }

  stop(): void {
    this.#closed.abort();
    this.#queue.stop();
    this.tombstones.stop();
  }

  /** A hash of the store's address. Nodes compare it to detect that they are configured with different stores. */
  get place(): number | undefined {
    const place = this.#options.place?.();
    return place === undefined ? undefined : hashText(place) >>> 0;
  }

  // Queries about changes.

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
    return this.#node.records.objectKeys(
      this.#options.bucket,
      prefix,
      /* after */ '',
      /* limit */ Number.POSITIVE_INFINITY,
    );
  }

  /** Whether an object has a change record, or is in the cache. */
  hasRecord(key: string): boolean {
    return (this.#changeOf(key) ?? this.cache.recordOf(key)) !== undefined;
  }

  /**
   * Reads a small object from the store, bypassing the cache; undefined if there is none. Returns 'changed' if the
   * result could be stale, because a change awaits its upload or was made during the read.
   */
  async readStored(key: string, maxBytes: number): Promise<StoredObject | undefined | 'changed'> {
    if (this.#changeOf(key) !== undefined) return 'changed';
    const found = await this.cache.readUncached(key, maxBytes);
    return this.#changeOf(key) === undefined ? found : 'changed';
  }

  #changeOf(key: string): ChangeRecord | undefined {
    return this.#node.records.object(this.#options.bucket, key).get();
  }

  // Step 1: accepting a change.

  /** Errors: BAD_KEY if the store would never accept an object with this key. */
  checkKey(key: string): void {
    this.#options.backing.checkKey?.(key);
  }

  /**
   * Whether a change that exists only in this node's memory must reach the store before it is acknowledged. Only a
   * cluster of one node makes exceptions: with `isUnsafe`, and for documents.
   * @param isDocument whether the object holds a document of a collection. Such an object is queued instead, because no
   * client waits for it, and the document could expire while the store is down
   */
  mustAwaitStore(isDocument: boolean): boolean {
    const isExemptWhenAlone = this.#options.isUnsafe || isDocument;
    return !isExemptWhenAlone || this.#node.hasMembers();
  }

  /** Whether the store might reject this object for good. If so, the client must wait for the store's answer. */
  mayRefuse(key: string, { blobs, headers }: ObjectRecord): boolean {
    const partSizes = blobs.map(({ size }) => size);
    // An upload adds a timestamp header, which counts towards the store's limit for metadata. Assume the longest one.
    const sentHeaders = withTimestamp(headers, Number.MAX_SAFE_INTEGER);
    return this.#options.backing.mayRefuse?.(key, sentHeaders, partSizes) === true;
  }

  /**
   * The uploader and the timestamp for the next change record of an object. If an earlier change still waits and its
   * uploader is up, that node stays the uploader, so that the two uploads do not overlap. Otherwise it is this node.
   * @param madeAt backdates the change, as for a document from a backup. A later version in the store then wins
   */
  planUpload(key: string, madeAt?: number): Required<UploadPlan> {
    const { cluster } = this.#node;
    const previous = this.#changeOf(key)?.uploader;
    const staysUploader = previous !== undefined && otherUploaders(cluster, this.#options.bucket).includes(previous);
    return { uploader: staysUploader ? previous : cluster.self, timestamp: this.#nextTimestamp(key, madeAt) };
  }

  /** A timestamp after those of all known versions of an object, even if one came from a clock that was ahead. */
  #nextTimestamp(key: string, madeAt?: number): number {
    const known = [
      this.#changeOf(key)?.timestamp,
      // A backdated change must not overtake the version in the store, so it ignores the cached record.
      madeAt === undefined ? this.cache.recordOf(key)?.timestamp : undefined,
      this.tombstones.timestampOf(key),
    ];
    const latestKnown = Math.max(...known.map((timestamp) => timestamp ?? 0));
    return Math.max(madeAt ?? this.#node.records.nextTimestamp(), latestKnown + 1);
  }

  // Step 2: choosing the uploader.

  /**
   * Must be called when this node or another one has written or deleted the change record of an object. Queues the
   * change if this node is its uploader, and otherwise aborts this node's upload of an earlier change.
   * @param isNew whether this process has just made the change
   */
  noteChange(key: string, isNew = false): void {
    const isReady = this.#node.isReady();
    const change = this.#changeOf(key);
    // Reads from the store that are in flight may return the old version. Keep their answers out of the cache.
    this.cache.outdateRequests(key);
    if (change === undefined || !this.#isUploader(key, change)) {
      this.#runningUploads.get(key)?.abort();
    } else if (isNew || isReady) {
      // An old record is queued only once the node is ready: the cluster may have uploaded a record from disk long ago.
      this.#queue.add(key, change.modified);
    }
    const isUploaded = change === undefined && isReady;
    if (isUploaded) this.#dropCachedUnlessFromUpload(key);
    this.#resumeChangeWaiters();
  }

  /**
   * After an upload, a cached record that comes from a read or a direct write may describe the previous version, so it
   * is dropped. A record that an upload has cached stays. It is recognised by its field `uploader`.
   */
  #dropCachedUnlessFromUpload(key: string): void {
    if (this.cache.recordOf(key)?.uploader === undefined) this.cache.drop(key);
  }

  #resumeChangeWaiters(): void {
    const waiting = this.#changeWaiters;
    this.#changeWaiters = [];
    for (const resume of waiting) resume();
  }

  /** Whether this node must upload a change. If the node that the record names is down, a hash chooses another one. */
  #isUploader(key: string, { uploader }: ChangeRecord): boolean {
    const { cluster } = this.#node;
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
  async #attemptUpload(key: string, stopped: AbortSignal): Promise<void> {
    const change = this.#changeOf(key);
    if (change === undefined || !this.#isUploader(key, change)) {
      this.#failedChanges.delete(key);
      return;
    }
    // A fenced (evicted or stopping) node accepts no writes. It could not delete the change record, and would repeat
    // the upload forever.
    if (this.#node.records.isFenced)
      throw new MerganserError('SHUTTING_DOWN', 'this node accepts no writes, and uploads nothing');
    const upload = new AbortController();
    const removeAbortListener = onAbort(stopped, () => upload.abort(stopped.reason));
    this.#runningUploads.set(key, upload);
    try {
      const stored = await this.#sendChange(key, change, upload.signal);
      upload.signal.throwIfAborted();
      this.#finishChange(key, change, stored);
      this.#failedChanges.delete(key);
      return;
    } catch (error) {
      this.#failedChanges.set(key, change);
      const wasWithdrawn = upload.signal.aborted && !stopped.aborted;
      if (!wasWithdrawn) throw error;
    } finally {
      removeAbortListener();
      this.#runningUploads.delete(key);
    }
    // Reached only if `noteChange` or `discard` has aborted the upload. Drop the cached record, because the store may
    // have executed the request anyway. Then retry, because this node may have become the uploader again.
    this.cache.drop(key);
    return this.#attemptUpload(key, stopped);
  }

  /**
   * Sends a change to the store. Returns the record to cache; undefined for a deletion, or if the store has a later
   * version.
   */
  async #sendChange(key: string, change: ChangeRecord, signal: AbortSignal): Promise<BackedRecord | undefined> {
    const timestamp = change.timestamp ?? this.#nextTimestamp(key);
    if (isDeletion(change)) {
      await this.#orderedWrites.delete(key, timestamp, signal, (deleted) => this.tombstones.add(key, deleted));
      return undefined;
    }
    const backedEtag = await this.#putObject(key, change, timestamp, signal);
    return backedEtag === undefined ? undefined : { ...change, backedEtag, checked: Date.now() };
  }

  /** Uploads an object, and returns its ETag in the store; undefined if the store has a later version. */
  async #putObject(
    key: string,
    change: ObjectRecord,
    timestamp: number,
    signal: AbortSignal,
  ): Promise<string | undefined> {
    const { size, etag, headers } = change;
    try {
      return await this.#orderedWrites.write(key, this.#partsOf(change, signal), headers, timestamp, signal);
    } catch (error) {
      if (!(error instanceof MerganserError) || error.code !== 'OBJECT_UNAVAILABLE') throw error;
      // No node has the bytes, for example because the record comes from a backup. The upload can still succeed if the
      // store already has this write, or if the bytes can be rebuilt from the document that the object holds.
      if (await this.#orderedWrites.has(key, etag, timestamp, signal)) return etag;
      const bytes = await this.#node.readDocument(this.#options.bucket, key);
      // Fail if the document is gone or has changed. The next save of a changed document replaces this change record.
      if (bytes === undefined || hash('md5', bytes) !== etag) throw error;
      return this.#orderedWrites.write(
        key,
        [{ size, md5: etag, read: () => Readable.from(bytes) }],
        headers,
        timestamp,
        signal,
      );
    }
  }

  #partsOf(record: ObjectRecord, signal: AbortSignal): BackedPart[] {
    const { read } = this.#node;
    return record.blobs.map((blob) => ({
      size: blob.size,
      md5: blob.md5 ?? '',
      read: () => read(record, blob, signal),
    }));
  }

  /**
   * Cleans up after a change was uploaded, superseded or discarded: updates the cache, deletes the change record, and
   * allows the eviction of the bytes. This must work even while memory is full, because it frees memory.
   * @param stored the record to cache; undefined if the next reader must query the store
   */
  #finishChange(key: string, change: ChangeRecord, stored: BackedRecord | undefined): void {
    const register = this.#node.records.object(this.#options.bucket, key);
    this.cache.outdateRequests(key);
    for (const write of this.#directWrites) if (write.key === key) write.isOvertaken = true;
    this.cache.replace(key, stored);
    // A newer change, made during the upload, keeps its record.
    if (isDeepStrictEqual(register.get(), change)) register.delete();
    if (!isDeletion(change)) this.#node.release(change.blobs);
  }

  /**
   * Gives up a change, so that readers see the store again. Returns false, and does nothing, unless this node has
   * failed to upload this very change: a client may have replaced it since the operator saw the failure.
   */
  discard(key: string): boolean {
    const change = this.#changeOf(key);
    if (change === undefined || !isDeepStrictEqual(change, this.#failedChanges.get(key))) return false;
    // The operator wants to keep the version in the store. Abort the upload in flight and remove the tombstone, because
    // either could still destroy that version.
    this.#runningUploads.get(key)?.abort();
    this.#node.records.tombstone(this.#options.bucket, key).delete();
    // Cache nothing, because a failed attempt may have changed the store.
    this.#finishChange(key, change, undefined);
    // Trigger one more attempt. It finds no change, and so removes the key from the queue.
    this.#queue.uploadAndWait(key).catch(() => undefined);
    return true;
  }

  // Writes whose client waits for the store.

  /** Resolves once the store has the present version of an object, or a later one. Errors: BACKING_STORE_FAILED. */
  async uploadAndWait(key: string): Promise<void> {
    const deadline = performance.now() + OTHER_UPLOADER_TIMEOUT_MS;
    for (let change = this.#changeOf(key); change !== undefined; change = this.#changeOf(key)) {
      if (this.#isUploader(key, change)) {
        if (!this.#queue.has(key)) this.#queue.add(key, change.modified);
        await this.#queue.uploadAndWait(key);
        // The queue also reports success for a key that has passed to another node. Then the wait continues.
        const isStillUploader = this.#isUploader(key, this.#changeOf(key) ?? change);
        if (isStillUploader) return;
      } else {
        // The other node deletes the change record after its upload.
        const anyRecordChanged = new Promise<void>((resolve) => this.#changeWaiters.push(resolve));
        if ((await within(deadline - performance.now(), anyRecordChanged)) === 'timeout')
          throw toBackingError(new Error(`${change.uploader} has not written ${key} yet; its status says why`));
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
      // Cache nothing after a race with another change: answers arrive in any order, so the winner is unknown here.
      this.#finishChange(key, record, running.isOvertaken ? undefined : stored);
    } catch (error) {
      const failure = toBackingError(error);
      // The condition has failed, so the cached version may be stale. Refresh it before the client rereads the object.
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
