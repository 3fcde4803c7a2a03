/**
 * Reads the objects of an external backing store such as S3 ("the store"), and caches their metadata for the whole
 * cluster. A write or deletion that has not been uploaded to the store yet is described by a *change record*. This
 * class ignores change records, so callers look for one first (backed-bucket.ts).
 *
 * The cache consists of *backed records* (records.ts). Each describes one object in the store, and replicates to all
 * nodes. Other programs may write to the store, so an old record is *validated*: compared with the store again. Any
 * node may delete a record at any time; the next reader then asks the store. known-objects.ts limits their number.
 *
 *   a client opens an object               `find`, which may call `#validate`
 *   no node has the bytes                  `sourceOf`, from which fetches.ts reads them
 *   the bytes are damaged or gone          `forget`
 *   a collection loads a document          `readUncached`
 *   the cluster has changed an object      `outdateRequests`; `replace` if this node has written it to the store
 *   a backed record has changed            `noteRecord`
 *
 * Invariant: an answer of the store becomes a record only if this node has learnt of no change since the request.
 */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { onAbort } from '../../base/abort.js';
import { MerganserError } from '../../base/error.js';
import type { BackedContent, BackedInfo, BackingStore } from '../backing/backing-store.js';
import { toBackingError, StoreRefusal } from '../backing/failure.js';
import { readPartSizes, readSize } from '../backing/part-sizes.js';
import { readWhole, type StoredObject } from '../backing/whole-object.js';
import { expectChecksum } from '../blobs/expected-checksum.js';
import type { BlobSource } from '../blobs/fetches.js';
import { KnownObjects } from './known-objects.js';
import { withChecksumOfKey } from '../blobs/named-blobs.js';
import type { ListOptions, ObjectPage, Purpose, ObjectInfo } from '../object-store.js';
import type { BackedRecord, Records } from '../records/records.js';
import { type Blob, checkBlobSize } from '../slices/slice.js';
import { within } from '../../system/within.js';
import { withoutTimestamp } from './write-order.js';
import { toBackedRecord, isSameVersion } from './backed-record.js';
import { listNames } from './listing.js';
import { compareUtf8 } from '../../base/text-order.js';

/** How long a reader waits for a validation. After this time, the reader receives the stale record. */
const VALIDATION_TIMEOUT_MS = 1_000;

/** How long the status reports a refused read. */
const REFUSAL_MS = 60_000;

export interface BackedCacheOptions {
  readonly bucket: string;
  readonly backing: BackingStore;
  /** How long a backed record is served without a validation, in milliseconds. */
  readonly freshMs: number;
}

/** The parts of the object storage that the cache uses. */
export interface CacheStorage {
  readonly records: Records;
  /** Starts to download a blob (the bytes of an object). Returns false if its download is already in flight. */
  fetch(this: void, blob: Blob, source: BlobSource): boolean;
  /** Allows the eviction of the bytes of blobs. */
  release(this: void, blobs: readonly Blob[]): void;
  /** The maximum number of backed records per bucket. */
  readonly maxKnown: number;
  /** The maximum number of reads and listings in flight per bucket. A request continues even if its client leaves. */
  readonly maxRequests: number;
}

/** A request to the store for the present version of an object. */
interface Validation {
  /** Undefined if the store has no such object. */
  readonly result: Promise<BackedRecord | undefined>;
  /** Set when the cluster changes the object, because the answer may then describe the previous version. */
  isOutdated: boolean;
}

export class BackedCache {
  readonly #options: BackedCacheOptions;
  readonly #storage: CacheStorage;
  /** Ends all requests to the store. */
  readonly #closed: AbortSignal;
  /** Evicts records beyond `maxKnown`, and remembers when this node last validated each record (`checkedAt`). */
  readonly #known: KnownObjects;
  /** By key: the running validation. Concurrent readers share it. */
  readonly #validations = new Map<string, Validation>();
  /** The running calls of `readUncached`. */
  readonly #uncachedReads = new Set<{ readonly key: string; isOutdated: boolean }>();
  /** The number of requests that wait for the store. */
  #requestsInFlight = 0;
  #refusal: { readonly message: string; readonly at: number } | undefined;

  constructor(options: BackedCacheOptions, storage: CacheStorage, closed: AbortSignal) {
    this.#options = options;
    this.#storage = storage;
    this.#closed = closed;
    this.#known = new KnownObjects(storage.maxKnown, (key) => this.drop(key));
  }

  /** Why the store has refused a recent read, unless a later one has succeeded. */
  get problem(): string | undefined {
    const { message, at = -Infinity } = this.#refusal ?? {};
    return performance.now() - at < REFUSAL_MS
      ? `a read of the bucket ${this.#options.bucket} has failed: ${message}`
      : undefined;
  }

  #noteFailure(error: unknown): void {
    const failure = toBackingError(error);
    if (failure instanceof StoreRefusal) this.#refusal = { message: failure.message, at: performance.now() };
  }

  #freshMsOf({ headers }: BackedRecord): number {
    return /no-cache|no-store/i.test(headers['cache-control'] ?? '') ? 0 : this.#options.freshMs;
  }

  // Records.

  /** The backed record of an object, however old it is. */
  recordOf(key: string): BackedRecord | undefined {
    return this.#storage.records.backed(this.#options.bucket, key).get();
  }

  /** Deletes the backed record of an object, so that the next reader asks the store. */
  drop(key: string): void {
    this.#storage.records.forgetBacked(this.#options.bucket, key);
  }

  /**
   * Writes the backed record of an object. Deletes the previous one instead if `record` is undefined or memory is full.
   */
  replace(key: string, record: BackedRecord | undefined): void {
    const { records } = this.#storage;
    const isWritten =
      record !== undefined && records.tryWrite(() => records.backed(this.#options.bucket, key).set(record));
    if (!isWritten) this.drop(key);
  }

  /** Deletes the backed record if it still refers to this blob, whose bytes are damaged or gone from the store. */
  forget(key: string, blob: Blob): void {
    // Outdate a validation in flight, because it may be about to write a record with this blob.
    this.#outdateValidation(key);
    if (this.#recordWithBlob(key, blob) !== undefined) this.drop(key);
  }

  #recordWithBlob(key: string, blob: Blob): BackedRecord | undefined {
    const record = this.recordOf(key);
    return record?.blobs.some(({ id }) => id === blob.id) === true ? record : undefined;
  }

  /** Must be called when this node or another one has written or deleted a backed record. */
  noteRecord(key: string): void {
    // If several nodes have written the record concurrently, `values` returns all their versions, the winner first.
    const concurrent = this.#storage.records.backed(this.#options.bucket, key).values();
    const [winner] = concurrent;
    if (winner === undefined) return this.#known.delete(key);
    this.#known.add(key);
    // The store has these bytes, so no node needs to keep them.
    this.#storage.release(concurrent.flatMap(({ blobs }) => blobs));
    // Drop concurrent records that describe different versions. The record that was written last may describe the older
    // version, so the next reader must query the store.
    if (concurrent.some(({ backedEtag }) => backedEtag !== winner.backedEtag)) this.drop(key);
  }

  /**
   * Must be called when the cluster has changed an object. Marks the requests in flight for it as stale: later readers
   * do not join them, and their answers are not cached.
   */
  outdateRequests(key: string): void {
    this.#outdateValidation(key);
    for (const read of this.#uncachedReads) if (read.key === key) read.isOutdated = true;
  }

  #outdateValidation(key: string): void {
    const validation = this.#validations.get(key);
    if (validation !== undefined) validation.isOutdated = true;
    this.#validations.delete(key);
  }

  // Finding objects.

  /**
   * The backed record of an object; undefined if the store has no such object. Errors: BACKING_STORE_FAILED.
   *
   * Without a record, the reader waits for the store. Otherwise the time since the last validation decides. With a
   * `freshMs` of 60 seconds:
   *
   *   under 30 s   the record is returned
   *   30 to 60 s   the record is returned, and validated in the background, so that regular readers never wait
   *   over 60 s    the reader waits for the validation. If the store fails or is slow, the old record is returned
   *
   * @param purpose unless it is 'describe', a cache miss also starts to download the object's bytes
   * @param onUnknown called if the object has no record
   */
  async find(key: string, purpose: Purpose, onUnknown?: () => void): Promise<BackedRecord | undefined> {
    const cached = this.recordOf(key);
    if (cached === undefined) {
      onUnknown?.();
      const wantsBytes = purpose !== 'describe';
      return this.#validate(key, /* cached */ undefined, wantsBytes);
    }
    const freshMs = this.#freshMsOf(cached);
    const local = this.#known.use(key);
    const age = ageOf(cached, local.checkedAt);
    if (age < freshMs / 2) return cached;
    const validation = this.#validate(key, cached, /* wantsBytes */ false).catch(() => 'failed' as const);
    if (age < freshMs) return cached;
    const found = await within(VALIDATION_TIMEOUT_MS, validation);
    if (found !== 'failed' && found !== 'timeout') return found;
    // The store is down or slow. Set the age to half of `freshMs`, so that the next readers do not wait for it.
    local.checkedAt = Date.now() - freshMs / 2;
    return cached;
  }

  /** Whether `find` would return this record without asking the store. Counts as a use of the record. */
  isFresh(key: string, record: BackedRecord): boolean {
    if (this.recordOf(key) !== record) return false;
    return ageOf(record, this.#known.use(key).checkedAt) < this.#freshMsOf(record) / 2;
  }

  /** Validates a record now, whatever its age. Never rejects. */
  async refresh(key: string, cached: BackedRecord): Promise<void> {
    await this.#validate(key, cached, /* wantsBytes */ false).catch(() => undefined);
  }

  /** Like `refresh`, but joins no earlier request. Errors: BACKING_STORE_FAILED. */
  async revalidate(key: string): Promise<void> {
    await this.#validations.get(key)?.result.catch(() => undefined);
    await nextTurn();
    const cached = this.recordOf(key);
    if (cached !== undefined) await this.#validate(key, cached, /* wantsBytes */ false);
  }

  /** Asks the store for an object and updates the cache, or joins the request that is under way. */
  #validate(key: string, cached: BackedRecord | undefined, wantsBytes: boolean): Promise<BackedRecord | undefined> {
    const running = this.#validations.get(key);
    if (running !== undefined) return running.result;
    // Unregisters the validation, and caches its answer. An outdated validation is already unregistered, and a newer
    // one may have taken its place.
    const finish = (found: BackedRecord | undefined | 'failed'): void => {
      if (validation.isOutdated) return;
      this.#validations.delete(key);
      if (found !== 'failed') this.#cacheAnswer(key, cached, found);
    };
    const result = this.#withRequestLimit(() => this.#queryStore(key, cached, wantsBytes)).then((found) => {
      const isReaderWaitingForBytes = wantsBytes && found !== undefined;
      // Write the record in the next turn, so that the reader gets its first bytes sooner. A failure of that write is
      // harmless: the next reader queries the store.
      if (isReaderWaitingForBytes)
        nextTurn(found)
          .then(finish)
          .catch(() => undefined);
      else finish(found);
      return found;
    });
    result.catch(() => finish('failed'));
    const validation: Validation = { result, isOutdated: false };
    this.#validations.set(key, validation);
    return result;
  }

  /**
   * Runs `request` unless `maxRequests` are in flight. Without this limit, requests to a hanging store would fill the
   * heap. Errors: OVER_BUDGET.
   */
  async #withRequestLimit<T>(request: () => Promise<T>): Promise<T> {
    if (this.#requestsInFlight >= this.#storage.maxRequests) {
      const cause = `${this.#requestsInFlight} requests already wait for the backing store of ${this.#options.bucket}`;
      throw new MerganserError('OVER_BUDGET', `${cause}; try again, or give the node a larger heap`);
    }
    this.#requestsInFlight++;
    try {
      const answer = await request();
      if (answer !== undefined) this.#refusal = undefined;
      return answer;
    } catch (error) {
      this.#noteFailure(error);
      throw error;
    } finally {
      this.#requestsInFlight--;
    }
  }

  /** Requests the description of an object, and with `wantsBytes` its bytes too. Returns a record, but writes none. */
  async #queryStore(
    key: string,
    cached: BackedRecord | undefined,
    wantsBytes: boolean,
  ): Promise<BackedRecord | undefined> {
    const { backing, bucket } = this.#options;
    const controller = new AbortController();
    // Avoid `AbortSignal.any`, which would leak some memory in the bucket's long-lived signal for each request.
    const removeAbortListener = onAbort(this.#closed, () => controller.abort());
    let info: BackedInfo | undefined;
    let content: BackedContent | undefined;
    try {
      if (wantsBytes) content = await backing.read(key, /* start */ 0, /* etag */ undefined, controller.signal);
      info = wantsBytes ? content?.info : await backing.info(key, controller.signal);
      // If the key itself is a checksum (content addressing), verify the bytes against the key. The store's checksum
      // would also match wrong bytes that another program has written.
      if (info) info = withChecksumOfKey(bucket, key, info);
      if (info !== undefined) checkBlobSize(info.size);
      // Verify an empty object here. Other objects are verified while their bytes are read (blob-checks.ts).
      if (info?.size === 0 && !(await matchesEmptyBody(info)))
        throw new Error(`it sent no bytes for ${key}, whose checksum needs some`);
    } catch (error) {
      controller.abort();
      throw toBackingError(error);
    } finally {
      removeAbortListener();
    }
    const record = info && toBackedRecord(bucket, info, cached);
    const [blob] = record?.blobs ?? [];
    if (content !== undefined && record !== undefined && blob !== undefined)
      this.#fetchFromAnswer(key, record, blob, content, controller);
    return record;
  }

  /**
   * Updates the cache with an answer of the store.
   * @param cached the record at the time of the request
   * @param found the answer; `cached` itself if the object is unchanged
   */
  #cacheAnswer(key: string, cached: BackedRecord | undefined, found: BackedRecord | undefined): void {
    // Discard the answer if the record has changed meanwhile, because another node's record may be newer.
    if (!isDeepStrictEqual(this.recordOf(key), cached)) return;
    // If the object is unchanged, note the time only locally. Rewriting the record would cost a message to all nodes.
    if (found !== undefined && found === cached) this.#known.use(key).checkedAt = Date.now();
    else this.replace(key, found);
  }

  // Reading bytes and listings.

  /**
   * Passes the open answer of the store on to fetches.ts, so that the bytes need no second request. If the fetch is
   * interrupted, it continues with a new request.
   */
  #fetchFromAnswer(
    key: string,
    record: BackedRecord,
    blob: Blob,
    content: BackedContent,
    controller: AbortController,
  ): void {
    if (blob.size === 0) return controller.abort();
    const source = this.sourceOf(key, record, blob);
    let isAnswerUsed = false;
    const hasStarted = this.#storage.fetch(blob, (start, signal) => {
      if (isAnswerUsed || start > 0) return source(start, signal);
      isAnswerUsed = true;
      onAbort(signal, () => controller.abort());
      return Promise.resolve(content.body);
    });
    // If another download of the blob is in flight, the open answer is not needed.
    if (!hasStarted) controller.abort();
  }

  /** Returns a function that reads a blob from the store, and fails if the object there is no longer this version. */
  sourceOf(key: string, record: BackedRecord, blob: Blob): BlobSource {
    const { backing } = this.#options;
    const index = record.blobs.findIndex(({ id }) => id === blob.id);
    const blobOffset = record.blobs.slice(0, index).reduce((sum, { size }) => sum + size, 0);
    return async (start, signal, end) => {
      const content = await backing
        .read(key, blobOffset + start, record.backedEtag, signal, end && blobOffset + end)
        .catch((error: unknown) => {
          this.#noteFailure(error);
          // Treat a replaced object like a missing one: `content` is undefined in both cases.
          if (!(error instanceof MerganserError) || error.code !== 'VERSION_CHANGED') throw error;
        });
      if (content !== undefined && content.info.etag === record.backedEtag && content.info.size === record.size)
        return content.body;
      this.forget(key, blob);
      throw new MerganserError('OBJECT_UNAVAILABLE', `${key} has changed in the backing store; read it again`);
    };
  }

  /**
   * Like `sourceOf`, for a blob that a client has written to the cluster. Undefined until the blob has been uploaded to
   * the store, and a backed record refers to it.
   */
  sourceOfWritten(key: string, blob: Blob): BlobSource | undefined {
    const record = this.#recordWithBlob(key, blob);
    return record && this.sourceOf(key, record, blob);
  }

  /**
   * Requests the sizes of `count` parts of a multipart object, starting at part `first` (1-based). Undefined if the
   * store does not report them.
   */
  partSizes(key: string, { backedEtag }: BackedRecord, first: number, count: number): Promise<number[] | undefined> {
    return readPartSizes(this.#options.backing, key, backedEtag, first, count, this.#closed);
  }

  /** Requests the size of an object from the store; undefined if the object no longer has the record's ETag. */
  storedSize(key: string, { backedEtag }: BackedRecord): Promise<number | undefined> {
    return readSize(this.#options.backing, key, backedEtag, this.#closed);
  }

  /**
   * Reads a small object from the store itself, and caches nothing of it. Returns 'changed' if the cluster has changed
   * the object meanwhile. Errors: BACKING_STORE_FAILED, BAD_CHECKSUM, VALUE_TOO_LARGE.
   */
  async readUncached(key: string, maxBytes: number, mayRetry = true): Promise<StoredObject | undefined | 'changed'> {
    const read = { key, isOutdated: false };
    const etagBefore = this.recordOf(key)?.backedEtag;
    this.#uncachedReads.add(read);
    try {
      const found = await this.#withRequestLimit(() => readWhole(this.#options.backing, key, maxBytes, this.#closed));
      // Also compare the backed records. Another node may have written straight to the store (`writeDirectly`). Such a
      // write creates no change record, so it does not set `isOutdated`.
      const etagAfter = this.recordOf(key)?.backedEtag;
      const hasNewRecord = etagAfter !== undefined && etagAfter !== etagBefore;
      return read.isOutdated || hasNewRecord ? 'changed' : found;
    } catch (error) {
      if (toBackingError(error).code === 'VERSION_CHANGED' && mayRetry)
        return await this.readUncached(key, maxBytes, false);
      throw error;
    } finally {
      this.#uncachedReads.delete(read);
    }
  }

  /** Lists the objects in the store, ignoring changes that are not uploaded yet. Errors: BACKING_STORE_FAILED. */
  async list(options: ListOptions): Promise<ObjectPage> {
    try {
      const began = Date.now();
      const page = await this.#withRequestLimit(() => this.#options.backing.list(options, this.#closed));
      await this.#dropUnlisted(options, page, began);
      return { ...page, objects: page.objects.map((info) => this.#reconcile(info, began)) };
    } catch (error) {
      throw toBackingError(error);
    }
  }

  /** Returns a listed object as HEAD describes it, and ends a cached version that the store no longer has. */
  #reconcile(listed: ObjectInfo, began: number): ObjectInfo {
    const info = { ...listed, headers: withoutTimestamp(listed.headers) };
    const cached = this.#known.has(info.key) ? this.recordOf(info.key) : undefined;
    if (cached !== undefined && isSameVersion(info, cached))
      return {
        ...info,
        etag: cached.etag,
        modified: isRounded(cached.modified, info.modified) ? info.modified : cached.modified,
      };
    if (cached !== undefined) this.#dropIfOlder(info.key, began);
    return info;
  }

  /** Ends the cached objects that a page of the store should have, and lacks. */
  async #dropUnlisted(options: ListOptions, page: ObjectPage, began: number): Promise<void> {
    const { records } = this.#storage;
    const { bucket } = this.#options;
    const listed = new Set([...page.prefixes, ...page.objects.map(({ key }) => key)]);
    // A read writes its record a turn after its answer, and `#known` learns of it later still.
    await nextTurn();
    await records.reported();
    const { names } = await listNames(options, (after, limit) =>
      records.backedKeys(bucket, { prefix: options.prefix, after, limit }),
    );
    for (const { name, isPrefix } of names) {
      if (listed.has(name) || (page.next !== undefined && compareUtf8(name, page.next) > 0)) continue;
      for (const key of isPrefix ? await records.backedKeys(bucket, { prefix: name }) : [name])
        this.#dropIfOlder(key, began);
    }
  }

  /** A record from the time of the listing may be newer than the listing. */
  #dropIfOlder(key: string, began: number): void {
    const { checked = 0 } = this.recordOf(key) ?? {};
    if (checked <= began || checked > Date.now()) this.drop(key);
  }
}

/** Whether the checksum in `info` matches an empty body. Also true if there is no checksum that can be verified. */
async function matchesEmptyBody(info: BackedInfo): Promise<boolean> {
  const expected = await expectChecksum(
    info,
    // The sizes of the parts need no request, because all parts of an empty object are empty.
    async (_, count) => Array.from({ length: count }, () => 0),
    // Do not request the size of the object again.
    () => Promise.resolve(undefined),
  );
  await expected?.update(Buffer.alloc(0));
  return (await expected?.matches()) !== false;
}

/** Milliseconds since a record was written or, if that is later, since this node validated it at `checkedAt`. */
function ageOf({ checked }: BackedRecord, checkedAt: number): number {
  const now = Date.now();
  // Use absolute differences, so that a time far in the future, from a wrong clock, does not keep the record fresh.
  return Math.min(Math.abs(now - checked), Math.abs(now - checkedAt));
}

/** Whether a time is the form in whole seconds that HEAD gives of an exact one. */
function isRounded(time: number, exact: number): boolean {
  return time === exact - (exact % 1000);
}
