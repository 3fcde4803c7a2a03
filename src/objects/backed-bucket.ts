/**
 * A bucket whose objects are in a backing store, such as S3 ("the store" in this file). This node reads objects from
 * the store that the cluster does not have, and writes changes there. objects.ts chooses how:
 *
 *   the write                                         reaches the store             the client waits for the store
 *   usually                                           through upload-queue.ts       no
 *   in a write-through bucket                         through the queue, at once    yes
 *   if no other node or disk has its record           through the queue, at once    yes
 *   if no other node or disk has its bytes            directly (`writeIf`)          yes
 *   with a condition, or if the store may refuse it   directly                      yes
 *
 * A node without other members does not wait for copies.
 *
 * An object can have two replicated records (records.ts):
 *
 *   change record   a write or deletion that the store lacks. If it exists, readers see it and ignore the store
 *   backed record   describes the object in the store, so that the cluster can serve it without a request there
 *
 * Other programs may write to the store, so a backed record is compared with the store again when it gets old (see
 * `find`). Backed records are only a cache, and are deleted when there are too many (known-objects.ts).
 *
 * Invariant: a change record is deleted only when the store certainly has the change or one that has replaced it, or
 * an operator discards it.
 *
 * Uploads have no condition, so only one node at a time should write a key: the uploader of the newest change. A node
 * aborts its upload when it learns that this is no longer its task. A node that is cut off cannot learn that, and may
 * overwrite a later version (docs/objects.md, "Limits of the order of uploads").
 */
import { hash } from 'node:crypto';
import { setMaxListeners } from 'node:events';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { onAbort } from '../base/abort.js';
import { MerganserError } from '../base/error.js';
import type { BackedContent, BackedInfo, BackedPart, BackingStore } from './backing/backing-store.js';
import { describeFailure } from './backing/failure.js';
import { readWhole, type StoredObject } from './backing/whole-object.js';
import { type Cluster, chooseNode } from './copies.js';
import type { BlobSource } from './fetches.js';
import { KnownObjects } from './known-objects.js';
import type { Condition, ListOptions, ObjectPage, Purpose, StoredHeaders } from './object-store.js';
import type { BackedRecord, ChangeRecord, ObjectRecord, Records } from './records.js';
import type { Blob } from './slices/slice.js';
import { Turn } from './turn.js';
import { type QueueState, UploadQueue } from './upload-queue.js';

/** How long a reader waits for the store to confirm a version that the cluster has. */
const CONFIRMATION_MS = 1_000;
/** How long a client waits for another node to write a change to the store. */
const OTHER_NODE_MS = 30_000;
const MD5_OF_NOTHING = hash('md5', '');
/** The beginning of the headers with checksums, which the store does not receive. */
const CHECKSUM_HEADER_PREFIX = 'x-amz-checksum-';

export interface BackedBucketOptions {
  readonly bucket: string;
  readonly backing: BackingStore;
  /** Whether writes are acknowledged only when the store has them. */
  readonly isWriteThrough: boolean;
  /** How long a backed record is served without a comparison with the store, in milliseconds. */
  readonly freshMs: number;
}

/** The parts of the object storage that a bucket uses. */
interface Storage {
  readonly records: Records;
  /** Reads blobs that this node or another one has. */
  read(this: void, record: ObjectRecord, blob: Blob, signal: AbortSignal): AsyncIterable<Uint8Array>;
  /** Begins to read a blob from the store. Returns false if that has begun before. */
  fetch(this: void, blob: Blob, source: BlobSource): boolean;
  /** Allows the eviction of the bytes of blobs. */
  release(this: void, blobs: readonly Blob[]): void;
  readonly cluster: Cluster;
  /** Whether the node has received the records of its cluster since its start. */
  readonly isReady: () => boolean;
  uploadFailed(this: void, bucket: string, key: string, error: MerganserError): void;
  /** The most backed records of this bucket. */
  readonly maxKnown: number;
}

/** A comparison of a backed record with the store. */
interface Check {
  readonly result: Promise<BackedRecord | undefined>;
  /** Aborted when the cluster changes the object, because the store's answer may then describe the previous version. */
  readonly outdated: AbortController;
}

export class BackedBucket {
  readonly isWriteThrough: boolean;
  readonly #options: BackedBucketOptions;
  readonly #storage: Storage;
  readonly #queue: UploadQueue;
  /** By key: the change that the last upload has tried in vain to write. */
  readonly #failedChanges = new Map<string, ChangeRecord>();
  /** By key: aborts the upload that is under way. */
  readonly #uploads = new Map<string, AbortController>();
  readonly #known: KnownObjects;
  /** Comparisons that have not finished. Concurrent readers share them. */
  readonly #checks = new Map<string, Check>();
  /** The calls of `readStored` that have not finished. */
  readonly #reads = new Set<{ readonly key: string; isOutdated: boolean }>();
  /** Called once, when the next change record of any object is written or deleted. */
  #changeListeners: (() => void)[] = [];
  readonly #closed = new AbortController();

  constructor(options: BackedBucketOptions, storage: Storage) {
    this.#options = options;
    this.#storage = storage;
    this.isWriteThrough = options.isWriteThrough;
    this.#queue = new UploadQueue(
      (key, signal) => this.#upload(key, signal),
      (key, error) => storage.uploadFailed(options.bucket, key, error),
    );
    this.#known = new KnownObjects(storage.maxKnown, (key) => storage.records.forgetBacked(options.bucket, key));
    // Removes the limit on listeners, because each request to the store adds one.
    setMaxListeners(0, this.#closed.signal);
  }

  /** The number of changes that this node must write to the store. */
  get waiting(): number {
    return this.#queue.waiting;
  }

  get queue(): QueueState {
    return this.#queue;
  }

  /** Continues with the records that the node had before its start. */
  async start(): Promise<void> {
    await this.takeOver();
    await this.#each(await this.#storage.records.backedKeys(this.#options.bucket), (key) => this.noteBackedRecord(key));
  }

  /** Queues the changes that this node must write to the store: its own, and its part of those of lost nodes. */
  async takeOver(): Promise<void> {
    await this.#each(await this.changedKeys(), (key) => this.noteChange(key));
  }

  async #each(keys: readonly string[], visit: (key: string) => void): Promise<void> {
    const turn = new Turn();
    for (const key of keys) {
      if (turn.isOver) await turn.next();
      if (this.#closed.signal.aborted) return;
      visit(key);
    }
  }

  /** Writes all changes that the store lacks as soon as possible. */
  async hasten(): Promise<void> {
    await this.takeOver();
    this.#queue.hasten();
  }

  stop(): void {
    this.#closed.abort();
    this.#queue.stop();
  }

  /**
   * Must be called when the change record of an object was written or deleted. Until the node is ready, it queues only
   * new changes: a record from its disk may be one that the cluster has long uploaded and replaced.
   * @param isNew whether this process has just made the change
   */
  noteChange(key: string, isNew = false): void {
    const isReady = this.#storage.isReady();
    this.#outdateCheck(key);
    const change = this.#changeOf(key);
    if (change === undefined || !this.#isUploader(key, change)) this.#uploads.get(key)?.abort();
    else if (isNew || isReady) this.#queue.add(key, change.modified);
    // The change is uploaded. A backed record without an uploader comes from a read or a direct write, and may be
    // older.
    if (change === undefined && isReady && this.#backedRecordOf(key)?.uploader === undefined)
      this.#storage.records.forgetBacked(this.#options.bucket, key);
    const listeners = this.#changeListeners;
    this.#changeListeners = [];
    for (const resume of listeners) resume();
  }

  /** Must be called when the backed record of an object was written or deleted. */
  noteBackedRecord(key: string): void {
    const record = this.#backedRecordOf(key);
    if (record === undefined) return this.#known.delete(key);
    const { records, release } = this.#storage;
    this.#known.add(key);
    const concurrent = records.backed(this.#options.bucket, key).values();
    release(concurrent.flatMap(({ blobs }) => blobs));
    // Nodes have seen different versions, and the later record can describe the earlier version. Only the store knows.
    if (concurrent.some(({ backedEtag }) => backedEtag !== record.backedEtag))
      records.forgetBacked(this.#options.bucket, key);
  }

  /** Errors: BAD_KEY if the store would never accept an object with this key. */
  checkKey(key: string): void {
    this.#options.backing.checkKey?.(key);
  }

  /** Whether only the store can tell if it accepts this object at all. */
  mayRefuse(key: string, { blobs, headers }: ObjectRecord): boolean {
    const partSizes = blobs.map(({ size }) => size);
    return this.#options.backing.mayRefuse?.(key, headers, partSizes) === true;
  }

  /**
   * Deletes the change record of an object, so that readers see the store again. Returns false, and does nothing, unless
   * this node has failed to write this very change: a client may have replaced it since the operator saw the failure.
   */
  discard(key: string): boolean {
    const change = this.#changeOf(key);
    if (change === undefined || !isDeepStrictEqual(change, this.#failedChanges.get(key))) return false;
    const { records, release } = this.#storage;
    // An attempt may have reached the store although it failed.
    records.backed(this.#options.bucket, key).delete();
    records.object(this.#options.bucket, key).delete();
    if (!isDeletion(change)) release(change.blobs);
    // The next attempt finds no change, and so removes the key from the queue.
    this.#queue.uploadAndWait(key).catch(() => undefined);
    return true;
  }

  /**
   * The node that writes the next change of an object to the store. If a previous change still waits and its uploader
   * is up, it is that node, which then sends the two in order. Otherwise it is this node.
   */
  uploaderAfter(previous: ChangeRecord | undefined): string {
    const { cluster } = this.#storage;
    const uploader = previous?.uploader;
    return uploader !== undefined && cluster.others().some(({ name }) => name === uploader) ? uploader : cluster.self;
  }

  /** Whether this node must write a change to the store. If the uploader is lost, a hash chooses its successor. */
  #isUploader(key: string, { uploader }: ChangeRecord): boolean {
    const { cluster } = this.#storage;
    if (uploader === undefined || uploader === cluster.self) return true;
    const names = cluster.others().map(({ name }) => name);
    if (names.includes(uploader)) return false;
    return chooseNode(`${this.#options.bucket}/${key}`, [cluster.self, ...names]) === cluster.self;
  }

  /** Resolves once the store has the present version of an object. Errors: BACKING_STORE_FAILED. */
  async uploadAndWait(key: string): Promise<void> {
    const deadline = performance.now() + OTHER_NODE_MS;
    for (;;) {
      const change = this.#changeOf(key);
      if (change === undefined) return;
      if (this.#isUploader(key, change)) {
        if (!this.#queue.has(key)) this.#queue.add(key, change.modified);
        await this.#queue.uploadAndWait(key);
        // The queue also drops a key that has passed to another node.
        if (this.#isUploader(key, this.#changeOf(key) ?? change)) return;
        continue;
      }
      // Another node writes the change, and then deletes the change record.
      const changed = new Promise<void>((resolve) => this.#changeListeners.push(resolve));
      if ((await within(deadline - performance.now(), changed)) === 'failed')
        throw describeFailure(new Error(`${change.uploader} has not written ${key} yet; its status says why`));
    }
  }

  /** The keys of the changes that the store lacks. */
  changedKeys(prefix = ''): Promise<string[]> {
    return this.#storage.records.objectKeys(this.#options.bucket, prefix, '', Number.POSITIVE_INFINITY);
  }

  #changeOf(key: string): ChangeRecord | undefined {
    return this.#storage.records.object(this.#options.bucket, key).get();
  }

  // Reading.

  /**
   * The backed record of an object; undefined if the store has no such object. Errors: BACKING_STORE_FAILED.
   *
   * Without a record, the reader waits for the store. Otherwise the time since the last comparison decides. With a
   * `freshMs` of 60 seconds:
   *
   *   under 30 s   the record is returned
   *   30 to 60 s   the record is returned, and compared in the background, so that regular readers never wait
   *   over 60 s    the reader waits for the comparison. If the store fails or is slow, the old record is returned
   *
   * @param purpose with 'read', the first request for an unknown object fetches its bytes as well
   * @param onUnknown called if the object has no backed record
   */
  async find(key: string, purpose: Purpose, onUnknown?: () => void): Promise<BackedRecord | undefined> {
    const { freshMs } = this.#options;
    const known = this.#backedRecordOf(key);
    if (known === undefined) {
      onUnknown?.();
      return this.#check(key, known, purpose);
    }
    // A comparison that finds no difference is noted only here, and not in the replicated record.
    const local = this.#known.use(key);
    const age = ageOf(known, local.checkedAt);
    if (age < freshMs / 2) return known;
    const check = this.#check(key, known, 'describe').catch(() => 'failed' as const);
    if (age < freshMs) return known;
    const found = await within(CONFIRMATION_MS, check);
    if (found !== 'failed') return found;
    // The next readers do not wait for a store that is down.
    local.checkedAt = Date.now() - freshMs / 2;
    return known;
  }

  /** Whether the cluster has a record of an object, of either kind. */
  knows(key: string): boolean {
    return (this.#changeOf(key) ?? this.#backedRecordOf(key)) !== undefined;
  }

  /** Whether `find` would return this record without asking the store. */
  isFresh(key: string, record: BackedRecord): boolean {
    if (this.#backedRecordOf(key) !== record) return false;
    return ageOf(record, this.#known.use(key).checkedAt) < this.#options.freshMs / 2;
  }

  #backedRecordOf(key: string): BackedRecord | undefined {
    return this.#storage.records.backed(this.#options.bucket, key).get();
  }

  /** Begins a comparison with the store, or joins the one that is under way. */
  #check(key: string, known: BackedRecord | undefined, purpose: Purpose): Promise<BackedRecord | undefined> {
    const running = this.#checks.get(key);
    if (running !== undefined) return running.result;
    const outdated = new AbortController();
    const wantsBytes = purpose === 'read' && known === undefined;
    const end = (): void => {
      if (!outdated.signal.aborted) this.#checks.delete(key);
    };
    const note = (found: BackedRecord | undefined): void => {
      end();
      if (!outdated.signal.aborted) this.#updateRecord(key, known, found);
    };
    const result = this.#compare(key, known, wantsBytes).then((found) => {
      if (!wantsBytes || found === undefined) note(found);
      // The reader receives its first bytes before the record is written. Further readers join the check until then.
      // If the write fails, the next reader asks the store again.
      else
        void nextTurn(found)
          .then(note)
          .catch(() => undefined);
      return found;
    });
    result.catch(end);
    this.#checks.set(key, { result, outdated });
    return result;
  }

  /**
   * Marks the running requests for an object as outdated, after the cluster has changed the object. Later readers do
   * not join these requests, and their answers are not written to a record.
   */
  #outdateCheck(key: string): void {
    this.#cancelCheck(key);
    for (const read of this.#reads) read.isOutdated ||= read.key === key;
  }

  #cancelCheck(key: string): void {
    this.#checks.get(key)?.outdated.abort();
    this.#checks.delete(key);
  }

  /** Requests an object from the store, and returns the backed record that describes it. */
  async #compare(key: string, known: BackedRecord | undefined, wantsBytes: boolean): Promise<BackedRecord | undefined> {
    const { backing, bucket } = this.#options;
    const request = new AbortController();
    // `AbortSignal.any` would leak some memory in the bucket's long-lived signal for each request.
    const removeAbortListener = onAbort(this.#closed.signal, () => request.abort());
    let info: BackedInfo | undefined;
    let content: BackedContent | undefined;
    try {
      if (wantsBytes) content = await backing.read(key, 0, undefined, request.signal);
      else info = await backing.info(key, request.signal);
      info ??= content?.info;
      // An empty object has no bytes that blob-checks.ts could compare with its MD5.
      if (info?.size === 0 && (info.md5 ?? MD5_OF_NOTHING) !== MD5_OF_NOTHING)
        throw new Error(`it sent no bytes for ${key}, which has the MD5 ${info.md5}`);
    } catch (error) {
      request.abort();
      throw describeFailure(error);
    } finally {
      removeAbortListener();
    }
    const record = info && toBackedRecord(bucket, info, known);
    const [blob] = record?.blobs ?? [];
    if (content !== undefined && record !== undefined && blob !== undefined)
      this.#fetchFromAnswer(key, record, blob, content, request);
    return record;
  }

  /** Stores the result of a comparison. @param found undefined if the store has no such object */
  #updateRecord(key: string, known: BackedRecord | undefined, found: BackedRecord | undefined): void {
    const { records } = this.#storage;
    const { bucket } = this.#options;
    // A record that has arrived from another node meanwhile may be newer than the answer of the store.
    if (!isDeepStrictEqual(this.#backedRecordOf(key), known)) return;
    if (found === undefined) records.forgetBacked(bucket, key);
    else if (found === known) this.#known.use(key).checkedAt = Date.now();
    // Without memory for the record, each reader asks the store.
    else if (!records.tryWrite(() => records.backed(bucket, key).set(found))) records.forgetBacked(bucket, key);
  }

  /**
   * Passes the open answer of the store on to fetches.ts, so that the bytes need no second request. If the fetch is
   * interrupted, it continues with a new request.
   */
  #fetchFromAnswer(
    key: string,
    record: BackedRecord,
    blob: Blob,
    content: BackedContent,
    request: AbortController,
  ): void {
    if (blob.size === 0) return request.abort();
    const source = this.sourceOf(key, record, blob);
    let isAnswerUsed = false;
    const isNew = this.#storage.fetch(blob, (start, signal) => {
      if (isAnswerUsed || start > 0) return source(start, signal);
      isAnswerUsed = true;
      onAbort(signal, () => request.abort());
      return Promise.resolve(content.body);
    });
    if (!isNew) request.abort();
  }

  /** Returns a function that reads a blob from the store, and fails if the object there is no longer this version. */
  sourceOf(key: string, record: BackedRecord, blob: Blob): BlobSource {
    const { backing } = this.#options;
    const index = record.blobs.findIndex(({ id }) => id === blob.id);
    const blobOffset = record.blobs.slice(0, index).reduce((sum, { size }) => sum + size, 0);
    return async (start, signal) => {
      const content = await backing.read(key, blobOffset + start, record.backedEtag, signal).catch((error: unknown) => {
        if (!(error instanceof MerganserError) || error.code !== 'VERSION_CHANGED') throw error;
      });
      if (content !== undefined && content.info.etag === record.backedEtag && content.info.size === record.size)
        return content.body;
      this.forget(key, blob);
      throw new MerganserError('OBJECT_UNAVAILABLE', `${key} has changed in the backing store; read it again`);
    };
  }

  /** Like `sourceOf`, for the blob of a change record; undefined until the store has received the change. */
  sourceOfWritten(key: string, blob: Blob): BlobSource | undefined {
    const record = this.#backedRecordOf(key);
    return record?.blobs.some(({ id }) => id === blob.id) === true ? this.sourceOf(key, record, blob) : undefined;
  }

  /** Deletes the backed record if it still refers to this blob, so that the next reader asks the store. */
  forget(key: string, blob: Blob): void {
    // The record may not be written yet.
    this.#cancelCheck(key);
    if (this.#backedRecordOf(key)?.blobs.some(({ id }) => id === blob.id) === true)
      this.#storage.records.forgetBacked(this.#options.bucket, key);
  }

  /**
   * Reads a small object from the store itself, and caches nothing of it. Returns 'changed' if the cluster may have a
   * newer version than the store has sent. Errors: BACKING_STORE_FAILED, BAD_CHECKSUM, VALUE_TOO_LARGE.
   */
  async readStored(key: string, maxBytes: number): Promise<StoredObject | undefined | 'changed'> {
    if (this.#changeOf(key) !== undefined) return 'changed';
    const read = { key, isOutdated: false };
    const etag = this.#backedRecordOf(key)?.backedEtag;
    this.#reads.add(read);
    try {
      const found = await readWhole(this.#options.backing, key, maxBytes, this.#closed.signal);
      // A direct write at another node has no change record.
      read.isOutdated ||= (this.#backedRecordOf(key)?.backedEtag ?? etag) !== etag;
      return read.isOutdated || this.#changeOf(key) !== undefined ? 'changed' : found;
    } finally {
      this.#reads.delete(read);
    }
  }

  /** Objects in the store, without the changes that it lacks. Errors: BACKING_STORE_FAILED. */
  async list(options: ListOptions): Promise<ObjectPage> {
    try {
      return await this.#options.backing.list(options, this.#closed.signal);
    } catch (error) {
      throw describeFailure(error);
    }
  }

  // Writing.

  /**
   * Writes an object to the store if the condition holds there. First waits until the store has all earlier changes of
   * the object. Errors: VERSION_CHANGED, BACKING_STORE_FAILED.
   */
  async writeIf(key: string, record: ObjectRecord, { ifMatch, ifNoneMatch }: Condition): Promise<void> {
    await this.uploadAndWait(key);
    const known = this.#backedRecordOf(key);
    // Clients know the ETag of the record, and the store compares its own.
    const inStore = (etag: string): string => (etag === known?.etag ? known.backedEtag : etag);
    const condition = {
      ...(ifMatch && { ifMatch: ifMatch.map(inStore) }),
      ...(ifNoneMatch && { ifNoneMatch: ifNoneMatch.map(inStore) }),
    };
    try {
      this.#finishUpload(key, record, await this.#send(key, record, condition, this.#closed.signal));
    } catch (error) {
      // The client reads the object next, and must not receive a version that another program has replaced.
      if (known !== undefined && error instanceof MerganserError && error.code === 'VERSION_CHANGED')
        await this.#check(key, known, 'describe').catch(() => undefined);
      throw error;
    }
  }

  /** Writes an object to the store, and returns its backed record. */
  async #send(key: string, record: ObjectRecord, condition: Condition, signal: AbortSignal): Promise<BackedRecord> {
    const { backing } = this.#options;
    const { read } = this.#storage;
    const parts = record.blobs.map((blob): BackedPart => ({
      size: blob.size,
      md5: blob.md5 ?? '',
      read: () => read(record, blob, signal),
    }));
    try {
      const backedEtag = await backing.write(key, parts, { ...condition, headers: record.headers, signal });
      return { ...record, backedEtag, checked: Date.now() };
    } catch (error) {
      throw describeFailure(error);
    }
  }

  /**
   * Replaces a change record by a backed record, after the store has received the change. This must also succeed when
   * memory is full, because uploads free memory. The object then gets no backed record.
   * @param stored the new backed record; undefined after a deletion
   */
  #finishUpload(key: string, written: ChangeRecord, stored?: BackedRecord): void {
    const { records, release } = this.#storage;
    const { bucket } = this.#options;
    this.#outdateCheck(key);
    if (stored === undefined || !records.tryWrite(() => records.backed(bucket, key).set(stored)))
      records.backed(bucket, key).delete();
    const change = records.object(bucket, key);
    // A newer change, made during the upload, must still be written.
    if (isDeepStrictEqual(change.get(), written)) change.delete();
    release(stored?.blobs ?? []);
  }

  /** Writes a change that the store lacks, if that is still the task of this node. */
  async #upload(key: string, stopped: AbortSignal): Promise<void> {
    const change = this.#changeOf(key);
    if (change === undefined || !this.#isUploader(key, change)) return void this.#failedChanges.delete(key);
    const { records } = this.#storage;
    // A fenced node could not delete the record, and would send the same version again and again.
    if (records.isFenced) throw new MerganserError('SHUTTING_DOWN', 'this node accepts no writes, and uploads nothing');
    const upload = new AbortController();
    const { signal } = upload;
    const removeAbortListener = onAbort(stopped, () => upload.abort(stopped.reason));
    this.#uploads.set(key, upload);
    try {
      let stored: BackedRecord | undefined;
      if (isDeletion(change)) await this.#options.backing.delete(key, signal);
      else stored = await this.#send(key, change, {}, signal);
      signal.throwIfAborted();
      this.#finishUpload(key, change, stored);
      return void this.#failedChanges.delete(key);
    } catch (error) {
      this.#failedChanges.set(key, change);
      if (!signal.aborted || stopped.aborted) throw error;
    } finally {
      removeAbortListener();
      this.#uploads.delete(key);
    }
    // `noteChange` has aborted the request, but the store may have performed it. So the next reader asks the store.
    records.forgetBacked(this.#options.bucket, key);
    return this.#upload(key, stopped);
  }
}

/** The result of a promise, or 'failed' if it takes longer than `ms`. */
function within<T>(ms: number, result: Promise<T>): Promise<T | 'failed'> {
  return new Promise((resolve) => {
    const timer = setTimeout(resolve, ms, 'failed');
    void result.then(resolve).finally(() => clearTimeout(timer));
  });
}

export function isDeletion(record: ChangeRecord): record is Exclude<ChangeRecord, ObjectRecord> {
  return 'isDeleted' in record;
}

/** The backed record for the store's description of an object. Returns `known` itself if nothing has changed. */
function toBackedRecord(bucket: string, info: BackedInfo, known: BackedRecord | undefined): BackedRecord {
  const { key, size, etag, modified, headers, md5 } = info;
  if (etag === known?.backedEtag && size === known.size) {
    // The bytes are unchanged, but the ETag does not cover the headers. Only the cluster has the checksum headers.
    const present = { ...checksumsIn(known.headers), ...headers };
    return isDeepStrictEqual(present, { ...known.headers })
      ? known
      : { ...known, headers: present, checked: Date.now() };
  }
  // All nodes give the blob the same name, so they can read it from each other.
  const id = hash('sha256', JSON.stringify([bucket, key, etag, size])).slice(0, 32);
  return {
    size,
    etag,
    modified,
    headers,
    backedEtag: etag,
    checked: Date.now(),
    blobs: [{ id, size, ...(md5 !== undefined && { md5 }) }],
  };
}

function checksumsIn(headers: StoredHeaders): StoredHeaders {
  return Object.fromEntries(Object.entries(headers).filter(([name]) => name.startsWith(CHECKSUM_HEADER_PREFIX)));
}

/** Milliseconds since the last comparison with the backing store, by any node or, at `checkedAt`, by this one. */
function ageOf({ checked }: BackedRecord, checkedAt: number): number {
  const now = Date.now();
  // A time in the future comes from a wrong clock, and must not keep the record fresh until then.
  return Math.min(Math.abs(now - checked), Math.abs(now - checkedAt));
}
