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
 *   3. the queue calls `#attemptUpload`, which sends the change after those that precede it (change-order.ts), unless
 *      the store has a later one (write-order.ts)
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
 *   the store rejects this node's writes (write-permission.ts)  `writeDirectly`, `checkDeletion`
 *   the bytes bypass the cache, or are copied in the store      `sendDirectly`
 *
 * Invariant: a change record is deleted only when the store has the change or a later one, or an operator discards it.
 */
import { buffer } from 'node:stream/consumers';
import { hash } from 'node:crypto';
import { setMaxListeners } from 'node:events';
import { Readable } from 'node:stream';
import { isDeepStrictEqual } from 'node:util';
import { onAbort } from '../../base/abort.js';
import { MerganserError } from '../../base/error.js';
import { hashText } from '../../base/hash.js';
import { BackedCache, type BackedCacheOptions, type CacheStorage } from './backed-cache.js';
import type { BackedPart, BackedWrite, BackingStore } from '../backing/backing-store.js';
import { StoreRefusal, toBackingError } from '../backing/failure.js';
import type { StoredObject } from '../backing/whole-object.js';
import { chooseNode, otherUploaders } from '../blobs/copies.js';
import type { Condition, StoredHeaders } from '../object-store.js';
import {
  type BackedRecord,
  type ChangeRecord,
  isDeletion,
  type ObjectRecord,
  type UploadPlan,
} from '../records/records.js';
import type { Blob } from '../slices/slice.js';
import { Tombstones, type TombstoneStorage } from './tombstones.js';
import { Turn } from '../../system/turn.js';
import { type QueueState, UploadQueue } from './upload-queue.js';
import { within } from '../../system/within.js';
import { withoutTimestamp, withTimestamp, WriteOrder, type OrderedChange, type Stored } from './write-order.js';
import { WorkQueue } from '../../system/work-queue.js';
import { Backpressure } from './backpressure.js';
import { WritePermission } from './write-permission.js';
import { ChangeOrder } from './change-order.js';
import { ReplacedChanges } from './replaced-changes.js';
import { isNamedBlob } from '../blobs/named-blobs.js';
import type { QueueStatus } from '../status.js';

/** How long a client waits for another node to upload a change. */
const OTHER_UPLOADER_TIMEOUT_MS = 30_000;

/** While a member is missing, only documents this recent are sent on a guess, because some stores ignore conditions. */
const MAX_GUESS_AGE_MS = 5_000;
/** A larger upload is not sent on a guess, and fewer of them run at once, because each holds some slices in memory. */
const SMALL_BYTES = 1 << 20;
const MAX_LARGE_UPLOADS = 16;
const MAX_LOADED_VERSIONS = 10_000;

/** A write that bypasses the upload queue. */
export interface DirectWrite {
  readonly headers: StoredHeaders;
  readonly condition: Condition;
  readonly began: number;

  /** Returns the ETag in the store. */
  send(write: BackedWrite): Promise<string>;
  /** Called after `send`: the record to cache. */
  record(): ObjectRecord | undefined;
}

export interface BackedBucketOptions extends BackedCacheOptions {
  /** Whether writes are acknowledged only when the store has them. */
  readonly isWriteThrough: boolean;
  /** Whether a cluster of one node acknowledges writes that are only in its memory. */
  readonly isUnsafe: boolean;
  /** The largest blob that the node reads completely to verify a range of it (blob-checks.ts). */
  readonly maxVerifiedBytes: number;
  /** A shorter range is not worth that. */
  readonly minVerifiedRange?: number;
  /** How long a changed document waits for further changes, in milliseconds. */
  readonly delayMs?: number;
  /** With 'deletions', a write waits for no change of another key. */
  readonly order?: 'strict' | 'deletions';
  /** Writers are slowed while uploads are later than this, in milliseconds. */
  readonly backlogMs?: number;
  /** The address at which this node reaches the store, if it is known. */
  readonly place?: () => string | undefined;
  /** Lets the requests to the store carry a mark of this node. */
  readonly markRequests?: (mark: () => string) => void;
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
  readonly isMemberMissing: () => boolean;
  /** All buckets of this node that have a backing store. */
  readonly buckets: () => Iterable<BackedBucket>;
  releaseUnused(this: void, bucket: string, key: string, blobs: readonly Blob[]): void;
  writesRefused(this: void, bucket: string, error: MerganserError): void;
  uploadFailed(this: void, bucket: string, key: string, error: MerganserError): void;
  /** Warns that a request goes to the store without the condition that keeps it from overwriting a later change. */
  orderUnprotected(this: void, bucket: string, key: string, cause: string): void;
}

export class BackedBucket {
  readonly isWriteThrough: boolean;
  readonly maxVerifiedBytes: number;
  readonly minVerifiedRange: number;
  readonly delayMs: number;
  readonly backing: BackingStore;
  readonly replaced: ReplacedChanges;
  readonly cache: BackedCache;
  readonly backpressure: Backpressure;
  readonly permission: WritePermission;
  /** Remembers deletions, to protect them against the late upload of an older write by a disconnected node. */
  readonly tombstones: Tombstones;
  readonly #options: BackedBucketOptions;
  readonly #node: NodeServices;
  /** Sends writes and deletions to the store, unless the store has a version with a later timestamp. */
  readonly #orderedWrites: WriteOrder;
  readonly #queue: UploadQueue;
  readonly #order = new ChangeOrder();
  /** Resolves once `#order` has the records from the disk. */
  #indexed: Promise<void> = Promise.resolve();
  /** This node has all changes that reachable nodes have acknowledged before this timestamp. */
  #caughtUpTo = 0;
  /** Earlier changes may come from an old data folder or a backup. */
  #oldBefore = 0;
  /** By key: the version from which a document was loaded, or that a held change has read ahead. */
  readonly #loadedVersions = new Map<string, Stored | undefined>();
  /** Whether the last write of an uncached key has replaced an object, so that the next one is likely to do so too. */
  #isReplacing = false;
  readonly #largeUploads = new WorkQueue(MAX_LARGE_UPLOADS);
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
    this.minVerifiedRange = options.minVerifiedRange ?? 0;
    this.delayMs = options.delayMs ?? 0;
    this.backing = backing;
    this.replaced = new ReplacedChanges(bucket, records, (key, blobs) => node.releaseUnused(bucket, key, blobs));
    const warn = (key: string, cause: string): void => node.orderUnprotected(bucket, key, cause);
    this.#orderedWrites = new WriteOrder({ backing, now: () => records.nextTimestamp(), caughtUp, warn });
    this.cache = new BackedCache(options, node, this.#closed.signal);
    this.tombstones = new Tombstones(bucket, node, this.#orderedWrites);
    this.#queue = new UploadQueue(
      (key, signal) => this.#attemptUpload(key, signal),
      (key, error) => node.uploadFailed(bucket, key, error),
    );
    this.backpressure = new Backpressure(this.#queue, options.backlogMs ?? Infinity);
    this.permission = new WritePermission(backing, (refusal) => node.writesRefused(bucket, refusal));
    // Removes the limit on listeners, because each request to the store adds one.
    setMaxListeners(0, this.#closed.signal);
  }

  // Starting and stopping.

  /** Resumes the uploads and registers the cached objects that the node has recovered from its disk. */
  async start(): Promise<void> {
    void this.permission.test(this.#closed.signal);
    this.noteOldState(this.#node.records.nextTimestamp());
    this.#indexed = this.takeOver();
    await this.#indexed;
    const cachedKeys = await this.#node.records.backedKeys(this.#options.bucket);
    await this.#visitInTurns(cachedKeys, (key) => this.cache.noteRecord(key));
  }

  noteOldState(before: number): void {
    this.#oldBefore = Math.max(this.#oldBefore, before);
  }

  /** Rescans all change records and tombstones, because this node may have inherited the work of a lost node. */
  async takeOver(): Promise<void> {
    await this.#visitInTurns(await this.#node.records.replacedIds(this.#options.bucket), (id) => this.noteReplaced(id));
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

  get status(): QueueStatus {
    const { blocking } = this.#order;
    return { ...this.#queue.status, ...(blocking && { blocking }) };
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
    if (found === 'changed' || this.#changeOf(key) !== undefined) return 'changed';
    if (found?.etag !== undefined) this.#noteVersion(key, { etag: found.etag, headers: found.headers, modified: 0 });
    return found;
  }

  #noteVersion(key: string, version: Stored | undefined): void {
    if (this.#loadedVersions.size >= MAX_LOADED_VERSIONS) this.#loadedVersions.clear();
    this.#loadedVersions.set(key, version);
  }

  hasChange(key: string): boolean {
    return this.#changeOf(key) !== undefined;
  }

  /** Whether an object in the store was written after a state from a backup or a data folder. */
  async isLaterThan(key: string, found: Partial<Stored>, timestamp: number): Promise<boolean> {
    const stored = { etag: '', headers: {}, modified: 0, ...found };
    const change = { timestamp, isOld: true, replaces: this.#changeOf(key)?.replaces };
    return this.#orderedWrites.isOvertaken(key, stored, change, this.#closed.signal).catch((error: unknown) => {
      throw toBackingError(error);
    });
  }

  /** Like `readStored`, but returns the content of a waiting change, unless it is old and will be dropped. */
  async readLatest(key: string, maxBytes: number): Promise<StoredObject | undefined | 'changed'> {
    const change = this.#changeOf(key);
    if (change === undefined) return this.readStored(key, maxBytes);
    if (isDeletion(change)) return undefined;
    const stored = this.#isOld(change) ? await this.cache.readUncached(key, maxBytes) : undefined;
    if (stored === 'changed') return stored;
    const isOvertaken = stored !== undefined && (await this.isLaterThan(key, stored, change.timestamp ?? 0));
    if (!isDeepStrictEqual(change, this.#changeOf(key))) return 'changed';
    if (isOvertaken) return stored;
    if (change.size > maxBytes)
      throw new MerganserError('VALUE_TOO_LARGE', `the object ${key} has more than ${maxBytes} bytes`);
    const parts = await Promise.all(this.partsOf(change, this.#closed.signal).map(({ read }) => buffer(read())));
    if (!isDeepStrictEqual(change, this.#changeOf(key))) return 'changed';
    return { bytes: Buffer.concat(parts), headers: withTimestamp(change.headers, change.timestamp ?? 0) };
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
   * While the store rejects writes, a deletion is first made there, so that the client receives its refusal.
   * Errors: BACKING_STORE_FAILED.
   */
  async checkDeletion(key: string): Promise<void> {
    await this.permission.firstTest;
    const { refusal } = this.permission;
    if (refusal === undefined) return;
    // The deletion must not overtake changes that wait. But it may replace the only one, which may be the refused one.
    if (this.#queue.waiting === 1 && this.#queue.has(key)) return;
    if (this.#queue.waiting > 0) throw refusal.withNewStack();
    await this.backing.delete(key, this.#closed.signal).catch((error: unknown) => {
      throw toBackingError(error);
    });
  }

  /** For the status. */
  get problem(): string | undefined {
    const cause = this.permission.refusal?.message;
    return (
      cause &&
      `the store of the bucket ${this.#options.bucket} rejects writes, so none is confirmed ahead of it: ${cause}`
    );
  }

  /**
   * The uploader and the timestamp for the next change record of an object. If an earlier change still waits and its
   * uploader is up, that node stays the uploader, so that the two uploads do not overlap. Otherwise it is this node.
   */
  planUpload(key: string, began: number, isDocument: boolean): UploadPlan {
    const { cluster } = this.#node;
    const previous = this.#changeOf(key)?.uploader;
    const staysUploader = previous !== undefined && otherUploaders(cluster, this.#options.bucket).includes(previous);
    const timestamp = this.nextTimestamp(key);
    const replaces = this.cache.recordOf(key)?.backedEtag;
    return {
      uploader: staysUploader ? previous : cluster.self,
      timestamp,
      began: Math.min(began, timestamp),
      ...(this.isWriteThrough && { isAwaited: true }),
      ...(isDocument && { isDocument }),
      ...(replaces !== undefined && { replaces }),
    };
  }

  /** The `began` of a write. With 0, it waits for no other key. */
  beginningOfWrite(began: number): number {
    return this.#options.order === 'deletions' ? 0 : began;
  }

  /** Writes a change record in one transaction with `otherChanges`, and keeps the change that it replaces. */
  record(key: string, change: ChangeRecord, otherChanges?: () => void): void {
    const { records } = this.#node;
    const previous = this.#changeOf(key);
    // A document that waits for nothing is sent next. Two earlier versions keep its place: one may be in flight.
    const isSuperseded = change.began === 0 && change.isDocument === true && this.replaced.of(key).length >= 2;
    const isNeeded = previous?.isAwaited !== true && !isSuperseded;
    const replacedId = records.write(() => {
      const id = previous !== undefined && isNeeded ? this.replaced.write(key, previous) : undefined;
      records.object(this.#options.bucket, key).set(change);
      otherChanges?.();
      return id;
    });
    if (replacedId !== undefined) this.replaced.noteRecord(replacedId);
    this.#index(key);
  }

  /** @param isAwaited whether the client gets its answer only after the upload */
  acknowledge(key: string, timestamp: number, isAwaited: boolean): void {
    const isAlone = timestamp === this.#changeOf(key)?.timestamp;
    this.#order.acknowledge(key, timestamp, isAwaited && isAlone ? Infinity : this.#node.records.nextTimestamp());
  }

  /** A timestamp after those of all known versions of an object, even if one came from a clock that was ahead. */
  nextTimestamp(key: string): number {
    const known = [
      this.#changeOf(key)?.timestamp,
      this.cache.recordOf(key)?.timestamp,
      this.tombstones.timestampOf(key),
    ];
    const latestKnown = Math.max(...known.map((timestamp) => timestamp ?? 0));
    return Math.max(this.#node.records.nextTimestamp(), latestKnown + 1);
  }

  // The order between keys.

  #oldestOf(key: string): ChangeRecord | undefined {
    const present = this.#changeOf(key);
    return present && (this.replaced.of(key)[0] ?? present);
  }

  #index(key: string): void {
    const oldest = this.#oldestOf(key);
    this.#order.set(key, oldest?.isAwaited ? undefined : oldest?.timestamp);
  }

  /** The first key that a change waits for. A deletion may end a move to another bucket, so it waits for all buckets. */
  #blockerOf(key: string, change: ChangeRecord): readonly [BackedBucket, string] | undefined {
    for (const bucket of isDeletion(change) ? this.#node.buckets() : [this]) {
      const blocker = bucket.#order.before(beginningOf(change), bucket === this ? key : undefined);
      if (blocker !== undefined) return [bucket, blocker];
    }
    return undefined;
  }

  /** The latest version of a key that may be sent now. */
  #nextToSend(key: string): ChangeRecord | undefined {
    const present = this.#changeOf(key);
    if (present === undefined || this.#blockerOf(key, present) === undefined) return present;
    const versions = this.replaced.of(key);
    const held = versions.findIndex((version) => this.#blockerOf(key, version) !== undefined);
    return versions[(held === -1 ? versions.length : held) - 1];
  }

  /** Waits until the orders have all changes from before `began`, also those that other nodes have acknowledged. */
  async #learnChangesBefore(began: number): Promise<void> {
    const { records, hasMembers, caughtUp, buckets } = this.#node;
    for (const bucket of buckets()) await bucket.#indexed;
    if (began === 0) return;
    if (began > this.#caughtUpTo && hasMembers() && !this.isWriteThrough) {
      const now = records.nextTimestamp();
      await caughtUp();
      this.#caughtUpTo = now;
    }
    await records.reported();
  }

  // Step 2: choosing the uploader.

  /** Like `noteChange`, for the record of a replaced change. */
  noteReplaced(id: string): void {
    const key = this.replaced.noteRecord(id);
    if (key !== undefined) this.noteChange(key);
  }

  /**
   * Must be called when this node or another one has written or deleted the change record of an object. Queues the
   * change if this node is its uploader, and otherwise aborts this node's upload of an earlier change.
   * @param isNew whether this process has just made the change
   */
  noteChange(key: string, isNew = false): void {
    const isReady = this.#node.isReady();
    const change = this.#changeOf(key);
    this.#index(key);
    // Reads from the store that are in flight may return the old version. Keep their answers out of the cache.
    this.cache.outdateRequests(key);
    if (change === undefined || !this.#isUploader(key, change)) {
      this.#runningUploads.get(key)?.abort();
      this.#queue.resume(key);
    } else if (isNew || isReady) {
      // An old record is queued only once the node is ready: the cluster may have uploaded a record from disk long ago.
      this.#queue.add(key, change.modified);
    }
    const isUploaded = change === undefined && isReady;
    if (isUploaded && !this.#node.records.isFenced) this.replaced.deleteUpTo(key, Infinity);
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
   * Makes one attempt to upload the next change of an object, if that is still the task of this node.
   * @param stopped aborted when the node stops
   */
  async #attemptUpload(key: string, stopped: AbortSignal): Promise<'unfinished' | undefined> {
    const first = this.#changeOf(key);
    const known = first === undefined ? 0 : beginningOf(first);
    await this.#learnChangesBefore(known);
    const present = this.#changeOf(key);
    if (present === undefined || !this.#isUploader(key, present)) {
      this.#failedChanges.delete(key);
      return undefined;
    }
    const next = this.#nextToSend(key);
    // The predecessors of a version that has arrived during the wait may still be unknown.
    const change = next === undefined || beginningOf(next) <= known || next.isAwaited ? next : this.#oldestOf(key);
    if (change === undefined || this.#blockerOf(key, change) !== undefined) {
      await this.#readAhead(key, present, stopped);
      return this.#hold(key);
    }
    // A fenced (evicted or stopping) node accepts no writes. It could not delete the change record, and would repeat
    // the upload forever.
    if (this.#node.records.isFenced)
      throw new MerganserError('SHUTTING_DOWN', 'this node accepts no writes, and uploads nothing');
    const upload = new AbortController();
    const removeAbortListener = onAbort(stopped, () => upload.abort(stopped.reason));
    this.#runningUploads.set(key, upload);
    try {
      const send = (): Promise<BackedRecord | undefined> => this.#sendChange(key, change, upload.signal);
      const stored = await (isSmall(change) ? send() : this.#largeUploads.run(1, upload.signal, send));
      upload.signal.throwIfAborted();
      this.backpressure.noteUpload();
      if (stored !== undefined || this.#failedChanges.has(key)) this.permission.noteSuccess();
      this.#finishChange(key, change, stored);
      this.#failedChanges.delete(key);
      return change.timestamp === present.timestamp ? undefined : this.#hold(key);
    } catch (error) {
      this.#failedChanges.set(key, change);
      this.permission.noteFailure(error);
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

  /** Has the queue try a key again once its oldest version may be sent. */
  #hold(key: string): 'unfinished' {
    const oldest = this.#oldestOf(key);
    const [bucket] = (oldest && this.#blockerOf(key, oldest)) ?? [];
    const resume = (): void => this.#queue.resume(key);
    if (oldest === undefined || bucket === undefined) resume();
    else bucket.#order.hold(`${this.#options.bucket}/${key}`, beginningOf(oldest), resume);
    return 'unfinished';
  }

  #isOld({ timestamp = Infinity }: ChangeRecord): boolean {
    return timestamp < this.#oldBefore;
  }

  #mayGuess(key: string, change: ChangeRecord): boolean {
    const isRecentDocument = change.isDocument === true && Date.now() - change.modified <= MAX_GUESS_AGE_MS;
    if (this.#node.isMemberMissing() && !isRecentDocument) return false;
    return isSmall(change) && !this.#isOld(change) && !isNamedBlob(this.#options.bucket, key);
  }

  /** Reads the stored version while a change waits for others, unless it can be guessed. Its turn then takes one request. */
  async #readAhead(key: string, change: ChangeRecord, signal: AbortSignal): Promise<void> {
    const isKnown = this.#loadedVersions.has(key) || this.cache.recordOf(key) !== undefined;
    const isFutile = this.#queue.problems.size > 0 || this.#loadedVersions.size >= MAX_LOADED_VERSIONS;
    if (isKnown || isFutile || !this.#mayGuess(key, change) || !(isDeletion(change) || this.#isReplacing)) return;
    await this.backing.info(key, signal).then(
      (stored) => this.#noteVersion(key, stored),
      () => undefined,
    );
  }

  /** The version that a change is likely to replace. */
  #guessStored(key: string, change: ChangeRecord): OrderedChange['guess'] {
    const loaded = this.#loadedVersions.get(key);
    const isLoaded = this.#loadedVersions.delete(key);
    if (!this.#mayGuess(key, change)) return undefined;
    const cached = this.cache.recordOf(key);
    if (isLoaded && cached === undefined) this.#isReplacing = loaded !== undefined;
    if (isLoaded) return { stored: loaded };
    if (cached === undefined) return this.#isReplacing ? undefined : { stored: undefined };
    const headers = cached.timestamp === undefined ? {} : withTimestamp({}, cached.timestamp);
    return { stored: { etag: cached.backedEtag, headers, modified: 0 } };
  }

  /**
   * Sends a change to the store. Returns the record to cache; undefined for a deletion, or if the store has a later
   * version.
   */
  async #sendChange(key: string, change: ChangeRecord, signal: AbortSignal): Promise<BackedRecord | undefined> {
    const timestamp = change.timestamp ?? this.nextTimestamp(key);
    const order = {
      timestamp,
      isOld: this.#isOld(change),
      replaces: change.replaces,
      guess: this.#guessStored(key, change),
    };
    if (isDeletion(change)) {
      await this.#orderedWrites.delete(key, order, signal, (deleted) => this.tombstones.add(key, deleted));
      return undefined;
    }
    const backedEtag = await this.#putObject(key, change, order, signal);
    return backedEtag === undefined ? undefined : { ...change, backedEtag, checked: Date.now() };
  }

  /** Uploads an object, and returns its ETag in the store; undefined if the store has a later version. */
  async #putObject(
    key: string,
    change: ObjectRecord,
    order: OrderedChange,
    signal: AbortSignal,
  ): Promise<string | undefined> {
    const { size, etag, headers } = change;
    const send = (parts: readonly BackedPart[]): Promise<string | undefined> =>
      this.#orderedWrites.write(key, headers, order, signal, (write, stored) => {
        if (order.guess?.stored === undefined) this.#isReplacing = stored !== undefined;
        return this.#write(key, parts, write, stored);
      });
    try {
      return await send(this.partsOf(change, signal));
    } catch (error) {
      if (!(error instanceof MerganserError) || error.code !== 'OBJECT_UNAVAILABLE') throw error;
      // No node has the bytes, for example because the record comes from a backup. The upload can still succeed if the
      // store already has this write, or if the bytes can be rebuilt from the document that the object holds.
      if (await this.#orderedWrites.has(key, etag, order.timestamp, signal)) return etag;
      const bytes = await this.#node.readDocument(this.#options.bucket, key);
      // Fail if the document is gone or has changed. The next save of a changed document replaces this change record.
      if (bytes === undefined || hash('md5', bytes) !== etag) throw error;
      return send([{ size, md5: etag, read: () => Readable.from(bytes) }]);
    }
  }

  /** Sends an object, but no bytes of a blob that the store has under its checksum. */
  async #write(key: string, parts: readonly BackedPart[], write: BackedWrite, stored?: Stored): Promise<string> {
    const { backing, bucket } = this.#options;
    if (stored === undefined || stored.etag !== parts[0]?.md5 || !isNamedBlob(bucket, key))
      return backing.write(key, parts, write);
    // With other members, only a new timestamp protects the blob from an earlier deletion that arrives late.
    const isSame = Object.entries(withoutTimestamp(write.headers)).every(
      ([name, value]) => stored.headers[name] === value,
    );
    if (isSame && !this.#node.hasMembers() && this.tombstones.timestampOf(key) === 0) return stored.etag;
    const copied = await backing
      .copy?.(key, { store: backing, key, etag: stored.etag }, write, false)
      .catch(() => undefined);
    return copied ?? backing.write(key, parts, write);
  }

  partsOf(record: ObjectRecord, signal: AbortSignal): BackedPart[] {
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
  #finishChange(key: string, change: ChangeRecord | undefined, stored: BackedRecord | undefined): void {
    const register = this.#node.records.object(this.#options.bucket, key);
    this.cache.outdateRequests(key);
    for (const write of this.#directWrites) if (write.key === key) write.isOvertaken = true;
    this.cache.replace(key, stored);
    if (change === undefined) return;
    // A newer change, made during the upload, keeps its record.
    if (isDeepStrictEqual(register.get(), change)) register.delete();
    this.replaced.deleteUpTo(key, change.timestamp ?? 0);
    this.#index(key);
    if (!isDeletion(change)) this.#node.release(change.blobs);
  }

  /**
   * Gives up a change, so that readers see the store again. Returns false, and does nothing, unless this node has
   * failed to upload this very change: a client may have replaced it since the operator saw the failure.
   */
  discard(key: string): boolean {
    const change = this.#nextToSend(key);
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
    const last = this.#changeOf(key)?.timestamp ?? 0;
    for (let change = this.#oldestOf(key); change && (change.timestamp ?? 0) <= last; change = this.#oldestOf(key))
      await this.#advance(key);
  }

  /** Waits for one upload, which makes its bytes evictable. Returns false if none waits. Errors: BACKING_STORE_FAILED. */
  async uploadOne(): Promise<boolean> {
    const key = this.#order.before(Infinity) ?? this.#queue.firstKey;
    if (key === undefined) return false;
    await (this.#changeOf(key) === undefined ? this.#queue.uploadAndWait(key) : this.#advance(key));
    await this.#node.records.reported();
    return true;
  }

  /** Waits for the next upload of a key, or of the key that holds it back. */
  async #advance(key: string): Promise<void> {
    this.#index(key);
    const [present, oldest] = [this.#changeOf(key), this.#oldestOf(key)];
    if (present === undefined || oldest === undefined) return;
    const blocker = this.#nextToSend(key) === undefined ? this.#blockerOf(key, oldest) : undefined;
    if (blocker !== undefined) return blocker[0].#advanceBlocker(blocker[1]);
    if (this.#isUploader(key, present)) {
      if (!this.#queue.has(key)) this.#queue.add(key, present.modified);
      return this.#queue.uploadAndWait(key);
    }
    // The other node deletes the record after its upload.
    const deadline = performance.now() + OTHER_UPLOADER_TIMEOUT_MS;
    while (isDeepStrictEqual(this.#oldestOf(key), oldest) && !this.#isUploader(key, present)) {
      const anyRecordChanged = new Promise<void>((resolve) => this.#changeWaiters.push(resolve));
      if ((await within(deadline - performance.now(), anyRecordChanged)) === 'timeout')
        throw toBackingError(new Error(`${present.uploader} has not written ${key} yet; its status says why`));
    }
  }

  /** The error of another key must not pass for a refusal of the caller's own change, or reveal that key. */
  async #advanceBlocker(key: string): Promise<void> {
    await this.#advance(key).catch(() => {
      throw toBackingError(new Error('an earlier change must reach it first, and has not; merganser status says why'));
    });
  }

  /**
   * Writes an object to the store without a change record, if the client's condition holds there. First waits until
   * the store has the earlier changes. Errors: VERSION_CHANGED, BACKING_STORE_FAILED.
   */
  writeDirectly(key: string, record: ObjectRecord, condition: Condition, began: number): Promise<void> {
    const mayBeStored = isNamedBlob(this.#options.bucket, key) && Object.keys(condition).length === 0;
    const send = async (write: BackedWrite): Promise<string> => {
      const stored = mayBeStored ? await this.backing.info(key, write.signal).catch(() => undefined) : undefined;
      return this.#write(key, this.partsOf(record, write.signal), write, stored);
    };
    return this.sendDirectly(key, { headers: record.headers, condition, began, send, record: () => record });
  }

  #forgetCached(key: string): void {
    this.cache.outdateRequests(key);
    if (!this.#node.records.isFenced) this.cache.drop(key);
  }

  /** Like `writeDirectly`, with any request that creates the object. */
  async sendDirectly(key: string, direct: DirectWrite): Promise<void> {
    const [{ condition }, began] = [direct, this.beginningOfWrite(direct.began)];
    await this.#learnChangesBefore(began);
    await this.uploadAndWait(key);
    for (let first = this.#order.before(began); first !== undefined; first = this.#order.before(began))
      await this.#advanceBlocker(first);
    const { signal } = this.#closed;
    const cached = this.cache.recordOf(key);
    const timestamp = this.nextTimestamp(key);
    const headers = withTimestamp(direct.headers, timestamp, 'direct');
    const required = Object.keys(condition).length > 0 && { isConditionRequired: true };
    const write = { ...withBackedEtags(condition, cached), ...required, headers, signal };
    const running = { key, isOvertaken: false };
    this.#directWrites.add(running);
    try {
      const backedEtag = await direct.send(write);
      this.permission.noteSuccess();
      const record = direct.record();
      const stored = record && { ...record, timestamp, backedEtag, checked: Date.now() };
      // Cache nothing after a race with another change: answers arrive in any order, so the winner is unknown here.
      this.#finishChange(key, record, running.isOvertaken ? undefined : stored);
    } catch (error) {
      const failure = toBackingError(error);
      // The condition has failed, so the cached version may be stale. Refresh it before the client rereads the object.
      if (failure.code === 'VERSION_CHANGED' && cached !== undefined) await this.cache.refresh(key, cached);
      // The store may have executed the write nevertheless.
      if (failure.code !== 'VERSION_CHANGED' && !(failure instanceof StoreRefusal)) this.#forgetCached(key);
      throw failure;
    } finally {
      this.#directWrites.delete(running);
    }
  }
}

function isSmall(change: ChangeRecord): boolean {
  return isDeletion(change) || change.size <= SMALL_BYTES;
}

function beginningOf({ began = Infinity, timestamp = 0 }: ChangeRecord): number {
  return Math.min(began, timestamp);
}

/** Translates the ETag that clients have received into the ETag that the store has given the same object. */
function withBackedEtags({ ifMatch, ifNoneMatch }: Condition, cached: BackedRecord | undefined): Condition {
  const translate = (etag: string): string => (etag === cached?.etag ? cached.backedEtag : etag);
  return {
    ...(ifMatch && { ifMatch: ifMatch.map(translate) }),
    ...(ifNoneMatch && { ifNoneMatch: ifNoneMatch.map(translate) }),
  };
}
