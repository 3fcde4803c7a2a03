/**
 * The object storage of a node. An object consists of a record and its bytes. The record describes the object, and
 * replicates to all nodes (records.ts). The bytes are one or more blobs, which are cut into slices of 4 MB
 * (slices/slices.ts), and which only a few nodes keep: the owners (copies.ts). A bucket can have a backing store such
 * as S3 (backed-bucket.ts).
 *
 * A reader looks for each slice on this node, then on other nodes, and then in the backing store.
 *
 * A write first stores the bytes and then the record, so a record never refers to bytes that do not exist. Bytes
 * without a record remain after a crash, and when an object is replaced or deleted; garbage.ts removes them.
 *
 * A write is answered when it would survive the end of this process: on the disk, on another node, or else in the
 * backing store. It does not wait for other regions. Instead, a reader that finds no object waits for their records.
 */
import { Readable } from 'node:stream';
import { MerganserError } from '../base/error.js';
import type { Engine } from '../store/engine.js';
import { BackedBucket, type BackedBucketOptions } from './backed-bucket.js';
import { BackedCollections, type DocumentSave } from './backed-collections.js';
import type { StoredObject } from './backing/whole-object.js';
import { BlobChecks, type BlobOrigin } from './blob-checks.js';
import { CHUNK_BYTES, joinSlices, storeBody } from './body.js';
import { ALONE, type Cluster, Copies, describeUploaders, otherUploaders } from './copies.js';
import { CopyQueue } from './copy-queue.js';
import { checkCondition } from './condition.js';
import { type BlobSource, Fetches } from './fetches.js';
import { Garbage } from './garbage.js';
import { SliceReaders } from './held-memory.js';
import { listNames, mergePages } from './listing.js';
import { matchingKey } from './named-blobs.js';
import type {
  BodyOptions,
  Bucket,
  Buckets,
  Condition,
  ListOptions,
  ObjectInfo,
  ObjectPage,
  ObjectReader,
  ObjectStore,
  Purpose,
  PutOptions,
} from './object-store.js';
import { PartUploads, type WriteOptions } from './part-uploads.js';
import { RecordProblems } from './record-problems.js';
import {
  type BackedRecord,
  type ChangeRecord,
  isDeletion,
  type ObjectRecord,
  type RecordKind,
  Records,
} from './records.js';
import type { ArrivingSlice } from './slices/arriving-slice.js';
import {
  type Blob,
  blobIdOf,
  crcOf,
  isSliceName,
  MAX_RECORDED_CRCS,
  newBlobId,
  seal,
  type Sealed,
  SLICE_BYTES,
  type SentBlob,
  sliceName,
  sliceNamesOf,
  unseal,
} from './slices/slice.js';
import type { Slices } from './slices/slices.js';
import { type HandoverOptions, type OwnSlice, SliceHandover } from './slice-handover.js';
import { endSlowUploads, type Upload } from './slow-uploads.js';
import { type FailedUpload, joinQueues, type ObjectsStatus } from './status.js';
import type { QueueState } from './upload-queue.js';
import { WorkQueue } from './work-queue.js';

/** The most failed uploads that are listed, because all uploads fail while a store is down. */
const MAX_LISTED_FAILURES = 1000;
/** The most listings that read records at a time. A page and the answer that follows can take several megabytes. */
const MAX_LISTINGS = 4;
/** Each bucket may have this many requests waiting for its backing store, however many buckets share the limit. */
const MIN_BACKING_REQUESTS = 100;

export interface ObjectsOptions {
  readonly store: Engine;
  readonly slices: Slices;
  /** The other nodes; by default there are none. */
  readonly cluster?: Cluster;
  /** The number of nodes in each region that have the bytes of an object. */
  readonly copies: number;
  /** The buckets with a backing store. They always exist. */
  readonly backed?: readonly BackedBucketOptions[];
  /** Names another member that has a backing store for a bucket, if there is one. It may be down. */
  readonly memberBacking?: (bucket: string) => string | undefined;
  /** The most objects in backing stores that have a record. */
  readonly maxCached: number;
  /** The most reads and listings that wait for backing stores; by default any number. */
  readonly maxBackingRequests?: number;
  /** Milliseconds since 1970. */
  readonly now: () => number;
  /**
   * Resolves once the disk or another node has the records written so far; with false if there is neither. With
   * 'background', no client waits, and the node does not hurry.
   */
  readonly saved: (urgency?: 'background') => Promise<boolean>;
  /** Whether the cluster has other nodes, including those that are down. */
  readonly hasMembers: () => boolean;
  /** Whether the node has received the records of its cluster since its start. */
  readonly isReady: () => boolean;
  /**
   * Resolves once this node has the records that the reachable nodes have now, or after a timeout. Returns false if a
   * member is down or has not answered.
   */
  readonly caughtUp: () => Promise<boolean>;
  /** Like `caughtUp`, but members without a link do not count. */
  readonly caughtUpWithLinked: () => Promise<boolean>;
  /** Returns a function that tells whether all members have received the records that this node has now. */
  readonly trackDelivery: () => () => boolean;
  /** Receives the errors that a changed record causes in the background. A restored backup can contain any value. */
  readonly recordFailed: (error: unknown) => void;
  /** Receives the changes that could not be written to a backing store. upload-queue.ts says how often. */
  readonly uploadFailed?: (bucket: string, key: string, error: MerganserError) => void;
  /** Receives the reasons for which changes go to a backing store without a condition. write-order.ts says how often. */
  readonly orderUnprotected?: (bucket: string, key: string, cause: string) => void;
}

/** Limits the memory of `#followed` to about 25 MB. */
const MAX_FOLLOWED = 100_000;

export class Objects implements ObjectStore {
  readonly buckets: Buckets;
  readonly uploads: PartUploads;
  readonly collections: BackedCollections;
  readonly #options: ObjectsOptions;
  readonly #records: Records;
  readonly #slices: Slices;
  readonly #garbage: Garbage;
  readonly #fetches: Fetches;
  readonly #checks = new BlobChecks();
  readonly #copies: Copies;
  readonly #backed: ReadonlyMap<string, BackedBucket>;
  readonly #copyQueue = new CopyQueue((blob) => this.#copy(blob));
  readonly #problems = new RecordProblems((bucket) => this.#isBackedAnywhere(bucket));
  readonly #listings = new WorkQueue(MAX_LISTINGS);
  readonly #stopped = new AbortController();
  /** The other nodes that were up at the last call of `follow`. */
  #processes = '';
  readonly #readers = new SliceReaders((name, bytes) => this.#slices.isInMemory(name, bytes));
  /** Whether this node passes its slices on, and so takes no further ones. */
  #isHandingOver = false;
  /** The unfinished writes of `keepSlice`. */
  readonly #keeping = new Set<Promise<void>>();
  /** The bodies that clients send now. */
  readonly #arriving = new Set<Upload>();
  /** By `BUCKET/KEY`: the blobs of the objects that have changed since the start, which a later record cannot tell. */
  readonly #followed = new Map<string, readonly Blob[]>();
  #hits = 0;
  #misses = 0;

  constructor(options: ObjectsOptions) {
    this.#options = options;
    this.#slices = options.slices;
    this.#records = new Records(options.store);
    this.#garbage = new Garbage(this.#slices);
    const receive = (name: string, bytes: Buffer): Promise<void> => this.#receive(name, bytes);
    const { uploadFailed = () => undefined, orderUnprotected = () => undefined } = options;
    this.#copies = new Copies(this.#cluster, options.copies, receive);
    this.#fetches = new Fetches(receive, this.#readers);
    this.buckets = {
      list: () => this.#listBuckets(),
      find: async (name) => {
        this.#checkBacking(name);
        return this.#findBucket(name) ?? options.caughtUp().then(() => this.#findBucket(name));
      },
      create: (name) => this.#createBucket(name),
      delete: (name) => this.#deleteBucket(name),
    };
    this.uploads = new PartUploads(this.#records, {
      now: options.now,
      saved: options.saved,
      caughtUp: options.caughtUp,
      finishChange: (bucket, key) => this.#finishChange(bucket, key, undefined),
      checkTarget: (bucket, key) => this.#checkTarget(bucket, key),
      releaseUnused: (bucket, key, blobs) => this.#releaseUnused(bucket, key, blobs),
      storeBody: (bucket, body, bodyOptions, writeRecord) => this.#storeBody(bucket, body, bodyOptions, writeRecord),
      writeObject: (bucket, key, record, writeOptions) => this.#writeObject(bucket, key, record, writeOptions),
      release: (blobs) => this.#release(blobs),
      abandon: (blob) => this.#abandon(blob),
    });
    const storage = {
      records: this.#records,
      read: (record: ObjectRecord, blob: Blob, signal: AbortSignal) =>
        joinSlices([blob], 0, blob.size, signal, (_, index) => this.#readSlice(record, blob, index), this.#readers),
      readDocument: (bucket: string, key: string) => this.collections.bytesOf(bucket, key),
      fetch: (blob: Blob, source: BlobSource) => this.#fetches.begin(blob, source),
      release: (blobs: readonly Blob[]) => this.#release(blobs),
      cluster: this.#cluster,
      isReady: options.isReady,
      hasMembers: options.hasMembers,
      caughtUp: options.caughtUp,
      trackDelivery: options.trackDelivery,
      uploadFailed,
      orderUnprotected,
      maxRequests: Math.max(
        MIN_BACKING_REQUESTS,
        (options.maxBackingRequests ?? Infinity) / (options.backed?.length ?? 1),
      ),
      maxKnown: Math.ceil(options.maxCached / (options.backed?.length ?? 1)),
    };
    this.#backed = new Map((options.backed ?? []).map((one) => [one.bucket, new BackedBucket(one, storage)]));
    this.collections = new BackedCollections({
      ...storage,
      store: options.store,
      backed: this.#backed,
      change: (bucket, key, object, save) => this.#changeDocument(bucket, key, object, save),
    });
  }

  get #cluster(): Cluster {
    return this.#options.cluster ?? ALONE;
  }

  /** Begins to follow the records. Call it once the node has read its disk. */
  async start(): Promise<void> {
    this.#records.watchObjects((kind, bucket, key) => {
      try {
        this.#recordChanged(kind, bucket, key);
      } catch (error) {
        this.#options.recordFailed(error);
      }
    }, this.#stopped.signal);
    for (const backed of this.#backed.values()) await backed.start();
  }

  /**
   * Continues the uploads from before the start, and frees the room of objects that are gone. Call it when the node
   * has become ready.
   * @param areAllMembersUp if not, records may still be missing
   */
  async resume(areAllMembersUp: boolean): Promise<void> {
    await this.#takeOver();
    if (areAllMembersUp) await this.#garbage.releaseInherited((note) => this.#records.eachBlobAndReport(note));
  }

  async #takeOver(): Promise<void> {
    for (const backed of this.#backed.values()) await backed.takeOver();
  }

  /** Called after this node or another one has written or deleted a record. */
  #recordChanged(kind: RecordKind, bucket: string, key: string): void {
    const backed = this.#backed.get(bucket);
    if (kind === 'saved') return this.collections.noteRecord(key);
    if (kind === 'upload' || kind === 'part') return this.uploads.noteRecord(bucket, key);
    if (kind === 'backed') return backed?.cache.noteRecord(key);
    if (kind === 'tombstone') return backed?.tombstones.noteRecord(key);
    backed?.noteChange(key);
    const blobs = this.#objectRecord(bucket, key)?.blobs ?? [];
    for (const blob of blobs) {
      this.#garbage.noteUse(blob.id);
      if (backed === undefined) this.#keepIfOwner(blob);
      // `keep` notes that the slices had a record, so that `releaseSlice` leaves them alone.
      else for (const name of sliceNamesOf(blob)) this.#slices.keep(name);
    }
    this.#followBlobs(bucket, key, blobs);
  }

  /** Notes the blobs of an object that take room here, and allows the eviction of those of its previous version. */
  #followBlobs(bucket: string, key: string, blobs: readonly Blob[]): void {
    const name = `${bucket}/${key}`;
    const previous = this.#followed.get(name);
    const isHere = (blob: Blob): boolean => this.#slices.has(sliceName(blob.id, 0)) || this.#copies.isOwner(blob);
    if (blobs.some((blob) => blob.size > 0 && isHere(blob))) this.#followed.set(name, blobs.map(withoutDetails));
    else this.#followed.delete(name);
    // garbage.ts finds the replaced blobs of the objects that are forgotten here, some minutes later.
    if (this.#followed.size > MAX_FOLLOWED) this.#followed.clear();
    if (previous !== undefined) this.#releaseUnused(bucket, key, previous);
  }

  /** Allows the eviction of those blobs to which no version of an object refers, once this node's writes are saved. */
  #releaseUnused(bucket: string, key: string, blobs: readonly Blob[]): void {
    const release = (): void => {
      const versions = this.#records.object(bucket, key).values();
      const used = new Set(versions.flatMap((one) => (isDeletion(one) ? [] : one.blobs.map(({ id }) => id))));
      this.#release(blobs.filter(({ id }) => !used.has(id)));
    };
    // A crash could bring the records back until their change is saved. After an error, garbage.ts finds the blobs.
    this.#options
      .saved('background')
      .then(release)
      .catch(() => undefined);
  }

  /** The record of an object that was written to the cluster; undefined if there is none, or it marks a deletion. */
  #objectRecord(bucket: string, key: string): ObjectRecord | undefined {
    const record = this.#records.object(bucket, key).get();
    return record === undefined || isDeletion(record) ? undefined : record;
  }

  /**
   * Ends slow uploads that take too much room, takes over uploads if nodes have come or gone since the last call,
   * saves the documents that have changed, and follows up deletions. Call it every second, while this node has all
   * records.
   */
  async follow(): Promise<void> {
    await endSlowUploads(this.#arriving, this.#slices.roomBytes);
    const processes = describeUploaders(this.#cluster, this.#backed.keys());
    // A new node also changes who succeeds a lost one.
    const haveNodesChanged = processes !== this.#processes;
    this.#processes = processes;
    if (haveNodesChanged) await this.#takeOver();
    await this.collections.follow();
    await this.collections.forgetDeletions();
    for (const backed of this.#backed.values()) await backed.tombstones.follow();
  }

  /** Begins to write all changes to the backing stores, also those of lost nodes. `status` shows what still waits. */
  async hastenUploads(): Promise<void> {
    await this.collections.hasten();
    for (const backed of this.#backed.values()) await backed.hasten();
  }

  /**
   * Returns a function that lists the buckets whose backing store lacks one of the changes that wait now. Call it
   * repeatedly: documents first become objects, whose uploads are tracked from the next call on.
   */
  trackUploads(): () => string[] {
    const buckets = [...new Set(this.#queues.map(([bucket]) => bucket))].map((bucket) => {
      const areDocumentsWritten = this.collections.queues.get(bucket)?.track();
      let areObjectsWritten: (() => boolean) | undefined;
      const isBehind = (): boolean => {
        if (areDocumentsWritten?.() === false) return true;
        areObjectsWritten ??= this.#backed.get(bucket)?.queue.track();
        return areObjectsWritten?.() === false;
      };
      return { bucket, isBehind };
    });
    return () => buckets.filter(({ isBehind }) => isBehind()).map(({ bucket }) => bucket);
  }

  /**
   * Makes sure that another node has each slice of this one that no backing store has. The other owners may not have
   * copied the slice yet, or there are none. Returns the number of slices that were not delivered in time.
   */
  async copyToOthers(options: HandoverOptions): Promise<number> {
    if (this.#cluster.others().length === 0 && options.isForGood !== true) return 0;
    await Promise.allSettled(this.#keeping);
    await this.#slices.findReturned();
    const own: OwnSlice[] = [];
    await this.#records.eachBlob((blob, isBacked) => {
      if (!isBacked) for (const name of sliceNamesOf(blob)) if (this.#slices.has(name)) own.push([blob, name]);
    });
    return new SliceHandover({ cluster: this.#cluster, copies: this.#copies, slices: this.#slices }, options).run(own);
  }

  /** Like `copyToOthers`, for a node that ends. It takes no slices from other nodes any more. */
  handOver(options: HandoverOptions): Promise<number> {
    this.#isHandingOver = true;
    return this.copyToOthers(options);
  }

  /** Ends requests to the backing stores. */
  stop(): void {
    for (const backed of this.#backed.values()) backed.stop();
    this.#stopped.abort();
    this.collections.stop();
    this.#fetches.close();
    this.#copyQueue.clear();
    this.#copies.close();
  }

  /** Syncs the slices that still wait for it. Call it when the node closes. */
  closeDisk(): Promise<void> {
    return this.#slices.close();
  }

  get status(): ObjectsStatus {
    const { failure } = this.#copyQueue;
    const { storeProblem } = this.collections;
    return {
      bytesInMemory: this.#slices.bytesInMemory,
      bytesOnDisk: this.#slices.bytesOnDisk,
      hits: this.#hits,
      misses: this.#misses,
      uploads: joinQueues(this.#queues.map(([bucket, { status }]) => [bucket, status])),
      ...this.#problems.status,
      ...(storeProblem !== undefined && { storeProblem }),
      // The copies of a node without an address do not count.
      ...(failure !== undefined && this.#cluster.hasAddress(this.#cluster.self) && { copyProblem: failure.message }),
    };
  }

  /** Whether a bucket without a backing store has objects. */
  async hasUnbackedObjects(): Promise<boolean> {
    for (const bucket of await this.#records.bucketNames())
      if (!this.#isBackedAnywhere(bucket) && (await this.#records.hasObjects(bucket))) return true;
    return false;
  }

  #isBackedAnywhere(bucket: string): boolean {
    return this.#backed.has(bucket) || this.#options.memberBacking?.(bucket) !== undefined;
  }

  /** Whether another running node can write to one of this node's backing stores. */
  get hasOtherUploader(): boolean {
    return [...this.#backed.keys()].some((bucket) => otherUploaders(this.#cluster, bucket).length > 0);
  }

  /** The buckets with waiting changes that no node which stays could upload in place of this one. */
  get bucketsWithoutSuccessor(): string[] {
    const staying = this.#cluster.others().filter(({ mayEnd }) => mayEnd !== true);
    const hasSuccessor = (bucket: string): boolean => staying.some(({ name }) => this.#cluster.canUpload(name, bucket));
    const { uploads } = this.status;
    return [...this.#backed.keys()].filter((bucket) => uploads[bucket]?.waiting !== 0 && !hasSuccessor(bucket));
  }

  get #queues(): (readonly [bucket: string, queue: QueueState])[] {
    return [...[...this.#backed].map(([bucket, { queue }]) => [bucket, queue] as const), ...this.collections.queues];
  }

  /** The changes that this node fails to write to backing stores. In each bucket, the oldest failures come first. */
  failedUploads(): FailedUpload[] {
    const failed: FailedUpload[] = [];
    for (const [bucket, { problems }] of this.#queues)
      for (const [key, cause] of problems)
        if (failed.push({ bucket, key, cause }) === MAX_LISTED_FAILURES) return failed;
    return failed;
  }

  /** Gives up a change of an object that this node has failed to write to the backing store. Errors: NOT_FOUND. */
  discardUpload(bucket: string, key: string): void {
    if (this.#backed.get(bucket)?.discard(key) === true) return;
    throw new MerganserError('NOT_FOUND', `no upload of the present version of ${key} in ${bucket} has failed here`);
  }

  /**
   * Copies the blobs that this node lacks because a node or a file was lost, and deletes the bytes to which no record
   * has referred for an hour. Takes over the uploads of lost nodes, and aborts abandoned uploads in parts. Call it
   * every minute, but only while this node has all records of the cluster. Cost: reads all records.
   * @param now milliseconds of a monotonic clock
   */
  async maintain(now: number): Promise<void> {
    const earlierFailure = this.#copyQueue.failure;
    const search = (note: (blob: Blob) => void): Promise<void> =>
      this.#records.eachBlobAndReport(
        (blob, isBacked) => {
          note(blob);
          // A slice can arrive from another node, and be kept, after the backed record has released its blob.
          if (isBacked) this.#release([blob]);
          else this.#keepIfOwner(blob);
        },
        (name, record) => this.#problems.noteRecord(name, record),
      );
    await this.#slices.forgetMissing();
    await this.#slices.findReturned();
    await this.#garbage.collect(search, now);
    await this.#takeOver();
    for (const { name } of await this.#listBuckets()) await this.uploads.abortAbandoned(name);
    await this.uploads.deleteStrayParts();
    await this.#copyQueue.attempted();
    if (this.#copyQueue.failure === earlierFailure) this.#copyQueue.failure = undefined;
    await this.#problems.endRound(this.#options.caughtUp);
  }

  // Other nodes.

  /** A slice with its checksum, for another node; undefined if this node lacks it. */
  async readOwnSlice(name: string): Promise<Sealed | undefined> {
    const bytes = isSliceName(name) ? await this.#slices.read(name) : undefined;
    return bytes && seal(name, bytes);
  }

  /**
   * Keeps a slice that another node has sent. Errors: BAD_ARGUMENT if it is damaged; SHUTTING_DOWN once `handOver` has
   * begun; OUT_OF_MEMORY, DISK_FAILED.
   */
  async keepSlice(name: string, sealed: Buffer): Promise<void> {
    if (this.#isHandingOver)
      throw new MerganserError('SHUTTING_DOWN', 'this node is stopping; send the slice to another one');
    const bytes = isSliceName(name) ? unseal(name, sealed) : undefined;
    if (bytes === undefined)
      throw new MerganserError('BAD_ARGUMENT', 'the slice does not have its name or its checksum');
    this.#garbage.noteUse(blobIdOf(name));
    const written = this.#slices.write(name, bytes, 'kept');
    this.#keeping.add(written);
    await written.finally(() => this.#keeping.delete(written));
  }

  /** Keeps those of the slices that this node has, for another node that ends. Returns their names. */
  async keepOwnSlices(names: readonly string[]): Promise<string[]> {
    const found = await this.#slices.verify(names.filter(isSliceName));
    return this.#isHandingOver ? [] : found.filter((name) => this.#slices.keep(name));
  }

  /** Allows the eviction of a slice whose upload has failed at another node. Ignores one that has had a record. */
  releaseSlice(name: string): void {
    if (!this.#slices.hadRecord(name)) this.#slices.release(name);
  }

  /** Resolves once this node may confirm the result of `keepOwnSlices`. Errors: DISK_FAILED. */
  async syncKept(names: readonly string[]): Promise<void> {
    for (const name of names) await this.#slices.syncIfDue(name);
  }

  /** If this node is an owner of a blob, keeps its slices and copies the missing ones. */
  #keepIfOwner(blob: Blob): void {
    if (!this.#copies.isOwner(blob)) return;
    const lacking = sliceNamesOf(blob).filter((name) => !this.#slices.keep(name));
    if (lacking.length > 0) this.#copyQueue.add(blob);
  }

  /** Copies the missing slices of a blob. From the first that this node cannot store, other nodes keep them instead. */
  async #copy(blob: Blob): Promise<void> {
    let failure: Error | undefined;
    for (const name of sliceNamesOf(blob)) {
      // The slice may have arrived while earlier ones were copied.
      const isHere = this.#slices.keep(name);
      if (isHere) continue;
      let reading: Promise<Buffer | undefined> | undefined;
      const read = (): Promise<Buffer | undefined> => (reading ??= this.#copies.read(blob, name, 'all nodes'));
      try {
        // Memory can still have a slice whose file is gone.
        const bytes = failure === undefined ? (this.#slices.inMemory(name) ?? (await read())) : undefined;
        if (bytes !== undefined) await this.#slices.write(name, bytes, 'kept');
        else if (failure === undefined) this.#problems.noteMissing(blob);
      } catch (error) {
        failure = error as Error;
      }
      if (failure !== undefined && !(await this.#copies.keepElsewhere(blob, name, read))) throw failure;
    }
  }

  // Buckets.

  async #listBuckets(): Promise<readonly Bucket[]> {
    const names = new Set([...(await this.#records.bucketNames()), ...this.#backed.keys()]);
    return [...names].sort().flatMap((name) => this.#findBucket(name) ?? []);
  }

  #findBucket(name: string): Bucket | undefined {
    const record = this.#records.bucket(name).get() ?? (this.#backed.has(name) ? { created: 0 } : undefined);
    return record && { name, created: record.created };
  }

  async #createBucket(name: string): Promise<void> {
    this.#checkBacking(name);
    if (this.#hasBucket(name)) return;
    this.#records.write(() => this.#records.bucket(name).set({ created: this.#options.now() }));
    await this.#options.saved();
  }

  async #deleteBucket(name: string): Promise<void> {
    this.#checkBucket(name);
    if (this.#backed.has(name))
      throw new MerganserError('BAD_ARGUMENT', `the bucket ${name} has a backing store; remove it from --objects`);
    const refusal = await this.#whyBucketStays(name);
    if (refusal !== undefined) throw refusal;
    for (const { id } of await this.uploads.list(name)) await this.uploads.abort(name, id);
    const register = this.#records.bucket(name);
    const record = register.get();
    register.delete();
    // Each node accepts objects until it has the deletion. If one may have done so, the bucket comes back.
    const lateRefusal = record && (await this.#whyBucketStays(name));
    if (record !== undefined && lateRefusal !== undefined) register.set(record);
    await this.#options.saved();
    if (lateRefusal !== undefined) throw lateRefusal;
  }

  /** The error for the deletion of a bucket; undefined if neither this node nor a linked one has objects in it. */
  async #whyBucketStays(name: string): Promise<MerganserError | undefined> {
    const hasAllRecords = await this.#options.caughtUpWithLinked();
    if (await this.#records.hasObjects(name))
      return new MerganserError('BUCKET_NOT_EMPTY', `the bucket ${name} contains objects`);
    if (hasAllRecords) return undefined;
    const cause = 'the latest writes of another node have not arrived, and may include objects';
    return new MerganserError('TIMEOUT', `the bucket ${name} was not deleted, because ${cause}; try again`);
  }

  /**
   * Refuses a bucket whose backing store only other members have. They delete the record of each object that they have
   * uploaded, so the records do not tell which objects exist. Errors: BACKING_STORE_FAILED.
   */
  #checkBacking(name: string): void {
    const member = this.#backed.has(name) ? undefined : this.#options.memberBacking?.(name);
    if (member === undefined) return;
    const cause = `the bucket ${name} has a backing store at the node ${member}, but not at this one`;
    throw new MerganserError('BACKING_STORE_FAILED', `${cause}; use that node, or give this one the same --objects`);
  }

  /** Errors: NOT_FOUND, BACKING_STORE_FAILED. */
  #checkBucket(name: string): void {
    this.#checkBacking(name);
    if (!this.#hasBucket(name)) throw new MerganserError('NOT_FOUND', `there is no bucket ${name}`);
  }

  #hasBucket(name: string): boolean {
    return this.#backed.has(name) || this.#findBucket(name) !== undefined;
  }

  /** Refuses a change that the backing store would refuse after it was acknowledged. Errors: NOT_FOUND, BAD_KEY. */
  #checkTarget(bucket: string, key: string | undefined): void {
    this.#checkBucket(bucket);
    if (key !== undefined) this.#backed.get(bucket)?.checkKey(key);
  }

  // Reading.

  /**
   * An object that this node does not find may have been written at another one, whose record is still on its way. So
   * the node waits for the records of the others, and looks again. It asks them and the backing store concurrently.
   */
  async open(bucket: string, key: string, purpose: Purpose = 'read'): Promise<ObjectReader | undefined> {
    const reader = await this.#open(bucket, key, purpose);
    return reader === undefined || purpose === 'send' ? reader : copyingReader(reader);
  }

  async #open(bucket: string, key: string, purpose: Purpose): Promise<ObjectReader | undefined> {
    let caughtUp: Promise<unknown> | undefined;
    // The `catch` prevents an unhandled rejection if the store has the object, so that nobody waits.
    const beginCatchUp = (): void => void (caughtUp = this.#options.caughtUp()).catch(() => undefined);
    const first = this.#openNow(bucket, key, purpose, beginCatchUp);
    try {
      const reader = await first;
      if (reader !== undefined) return reader;
    } catch {
      // The record of the bucket may be on its way too, and a record makes a failed store unnecessary.
    }
    await (caughtUp ?? this.#options.caughtUp());
    const backed = this.#backed.get(bucket);
    // Without a new record, the answer or the error of the store holds.
    if (backed !== undefined && !backed.hasRecord(key)) return first;
    return this.#openNow(bucket, key, purpose);
  }

  /**
   * Opens an object by the records that this node has, or else from the backing store.
   * @param onUnknown called if the store is asked for an object without a record
   */
  async #openNow(
    bucket: string,
    key: string,
    purpose: Purpose,
    onUnknown?: () => void,
  ): Promise<ObjectReader | undefined> {
    this.#checkBucket(bucket);
    const register = this.#records.object(bucket, key);
    const change = register.get();
    const backed = this.#backed.get(bucket);
    // `get` returns the identical JavaScript object until the value changes, or leaves the cache of recent values.
    if (change !== undefined)
      return isDeletion(change) ? undefined : this.#readerOf(key, change, backed, () => register.get() === change);
    const record = await backed?.cache.find(key, purpose, onUnknown);
    if (backed === undefined || record === undefined) return undefined;
    return this.#readerOf(key, record, backed, () => register.get() === undefined && backed.cache.isFresh(key, record));
  }

  #readerOf(
    key: string,
    record: ObjectRecord | BackedRecord,
    backed: BackedBucket | undefined,
    isCurrent: () => boolean,
  ): ObjectReader {
    const { blobs } = record;
    // `readNow` serves only objects with a single blob.
    const only = blobs.length === 1 ? blobs[0] : undefined;
    const firstSlice = only && sliceName(only.id, 0);
    const isBackedRecord = 'backedEtag' in record;
    const isCorrect = (bytes: Buffer): boolean => backed === undefined || this.#checks.isCorrect(only as Blob, bytes);
    const readSlice = (blob: Blob, index: number): Promise<Buffer | ArrivingSlice> =>
      // The source is looked up for each slice: the backing store can receive a change while a client reads it, and
      // the nodes may then evict its bytes.
      this.#readSlice(record, blob, index, () =>
        isBackedRecord ? backed?.cache.sourceOf(key, record, blob) : backed?.cache.sourceOfWritten(key, blob),
      );
    // Only bytes that may come from a backing store are verified here. The others have had their seal all the way.
    const checksUntil = (signal: AbortSignal) =>
      backed &&
      ((blob: Blob, readsAllSlices: boolean) => {
        const readFrom: BlobOrigin['readFrom'] = (index, check) =>
          joinSlices([blob], index * SLICE_BYTES, blob.size, signal, readSlice, this.#readers, () => check);
        return this.#checks.checkFor(
          blob,
          readsAllSlices,
          this.#originOf(backed, key, record, blob, { signal, readFrom }),
        );
      });
    return {
      info: infoOf(key, record),
      isCurrent,
      parts: () =>
        backed === undefined && record.etag.includes('-')
          ? blobs.map((blob, i) => ({ size: blob.size, checksum: record.partChecksums?.[i] }))
          : undefined,
      read: (start, end, signal) =>
        joinSlices(blobs, start, end, signal, readSlice, this.#readers, checksUntil(signal)),
      readNow: (start, end) =>
        firstSlice === undefined ? undefined : this.#readMemory(firstSlice, start, end, isCorrect),
    };
  }

  #originOf(
    { cache, maxVerifiedBytes }: BackedBucket,
    key: string,
    record: ObjectRecord | BackedRecord,
    blob: Blob,
    reader: Pick<BlobOrigin, 'signal' | 'readFrom'>,
  ): BlobOrigin {
    const isBackedRecord = 'backedEtag' in record;
    return {
      ...reader,
      maxVerifiedBytes,
      partSizes: async (first, count) => (isBackedRecord ? cache.partSizes(key, record, first, count) : undefined),
      storedSize: async () => (isBackedRecord ? cache.storedSize(key, record) : undefined),
      discard: async (mayRecordBeWrong) => {
        // A damaged blob is deleted only if the backing store has it.
        if (!isBackedRecord && cache.sourceOfWritten(key, blob) === undefined) return;
        if (mayRecordBeWrong) cache.forget(key, blob);
        await this.#garbage.delete([blob]);
      },
    };
  }

  /** The bytes of a small object, or of a small part of the first slice, if this node has a correct copy in memory. */
  #readMemory(
    firstSlice: string,
    start: number,
    end: number,
    isCorrect: (bytes: Buffer) => boolean,
  ): Buffer | undefined {
    const bytes = end - start > CHUNK_BYTES || end > SLICE_BYTES ? undefined : this.#slices.inMemory(firstSlice);
    if (bytes === undefined || !isCorrect(bytes)) return undefined;
    this.#hits++;
    return end - start === bytes.length ? bytes : bytes.subarray(start, end);
  }

  /**
   * Reads a slice from this node, another node or the backing store. Errors: OBJECT_UNAVAILABLE, DISK_FAILED.
   * @param findSource returns the blob's source in the backing store, if that has it. Only clients' reads pass it
   */
  async #readSlice(
    record: ObjectRecord,
    blob: Blob,
    index: number,
    findSource?: () => BlobSource | undefined,
  ): Promise<Buffer | ArrivingSlice> {
    const name = sliceName(blob.id, index);
    // The reads for uploads to a backing store do not count for the hit rate.
    const isClient = findSource !== undefined;
    let diskFailure: Error | undefined;
    try {
      // Tries again if the slice has arrived while the disk was asked for it.
      do {
        const bytes = await this.#slices.read(name);
        if (bytes !== undefined) {
          if (isClient) this.#hits++;
          return bytes;
        }
      } while (this.#slices.has(name));
    } catch (error) {
      // Another node or the backing store may have the slice.
      diskFailure = error as Error;
    }
    if (isClient) this.#misses++;
    let source = findSource?.();
    const arriving = source && this.#fetches.join(blob, index);
    if (arriving !== undefined) return arriving;
    if (source !== undefined && this.#checks.wasDamaged(blob)) return this.#fetches.slice(blob, index, source);
    const bytes = await this.#copies.read(blob, name, source === undefined ? 'all nodes' : 'owners in this region');
    if (bytes !== undefined) return bytes;
    // The request of another reader may have brought the slice while this one waited for the other nodes.
    if (diskFailure === undefined && this.#slices.has(name)) return this.#readSlice(record, blob, index, findSource);
    // The backing store may have received the object meanwhile.
    source ??= findSource?.();
    if (source !== undefined) return this.#fetches.slice(blob, index, source);
    if (diskFailure !== undefined) throw diskFailure;
    const size = `${record.size} bytes and the ETag ${record.etag}`;
    throw new MerganserError('OBJECT_UNAVAILABLE', `no reachable node has all bytes of the object with ${size}`);
  }

  /** Caches a slice that has arrived for readers. A copy that this node has already stays. */
  async #receive(name: string, bytes: Buffer): Promise<void> {
    if (!this.#slices.has(name)) await this.#slices.write(name, bytes, 'cached');
  }

  async list(bucket: string, options: ListOptions, signal?: AbortSignal): Promise<ObjectPage> {
    if (!this.#hasBucket(bucket)) await this.#options.caughtUp();
    this.#checkBucket(bucket);
    const backed = this.#backed.get(bucket);
    if (backed === undefined) return this.#listings.run(1, signal, () => this.#listRecords(bucket, options));
    // Merges the backing store's listing with the changes that it lacks. Skips pages that deletions have left empty.
    for (let { after } = options; ;) {
      const rest = { ...options, after };
      // The records come first: the store then has each change whose record was gone already.
      const deleted = new Set<string>();
      const changed = await this.#listings.run(1, signal, () => this.#listRecords(bucket, rest, deleted));
      const stored = await backed.cache.list(rest);
      const remaining = stored.objects.filter(({ key }) => !deleted.has(key));
      const page = mergePages(changed, { ...stored, objects: remaining }, options.limit);
      if (page.next === undefined || page.objects.length + page.prefixes.length > 0) return page;
      after = page.next;
    }
  }

  /** Lists the objects that have a record. @param deleted receives the keys of the deletions within the page */
  async #listRecords(bucket: string, options: ListOptions, deleted?: Set<string>): Promise<ObjectPage> {
    const infos = new Map<string, ObjectInfo>();
    const { names, hasMore } = await listNames(options, async (after, limit) => {
      const found: string[] = [];
      for (let from = after; ;) {
        const wanted = limit - found.length;
        const keys = await this.#records.objectKeys(bucket, options.prefix, from, wanted);
        for (const key of keys) {
          const record = this.#records.object(bucket, key).get();
          if (record === undefined) continue;
          if (isDeletion(record)) deleted?.add(key);
          else {
            found.push(key);
            infos.set(key, infoOf(key, record));
          }
        }
        if (keys.length < wanted || found.length === limit) return found;
        from = keys.at(-1) as string;
      }
    });
    const objects = names.flatMap(({ name, isPrefix }) => (isPrefix ? [] : (infos.get(name) ?? [])));
    const prefixes = names.filter(({ isPrefix }) => isPrefix).map(({ name }) => name);
    const next = hasMore ? names.at(-1)?.name : undefined;
    return { objects, prefixes, ...(next !== undefined && { next }) };
  }

  // Writing.

  /** @param save only for the object of a document */
  async put(
    bucket: string,
    key: string | (() => string),
    body: AsyncIterable<Uint8Array>,
    { headers, ifMatch, ifNoneMatch, ...bodyOptions }: PutOptions,
    save?: DocumentSave,
  ): Promise<ObjectInfo> {
    if (!this.#hasBucket(bucket)) await this.#options.caughtUp();
    this.#checkTarget(bucket, typeof key === 'string' ? key : undefined);
    const condition = { ...(ifMatch && { ifMatch }), ...(ifNoneMatch && { ifNoneMatch }) };
    // Refuses early, before the body arrives. `#writeObject` checks the condition again.
    if (typeof key === 'string' && !this.#backed.has(bucket)) this.#checkCondition(bucket, key, condition);
    const checked = typeof key === 'string' ? matchingKey(bucket, key, body) : body;
    return this.#storeBody(bucket, checked, { ...bodyOptions, headers }, async (blob, areBytesUnsaved) => {
      const record = { size: blob.size, etag: blob.md5, modified: this.#options.now(), headers, blobs: [blob] };
      const name = typeof key === 'string' ? key : key();
      const isDocument = save !== undefined;
      try {
        return await this.#writeObject(bucket, name, record, { condition, areBytesUnsaved, isDocument, ...save });
      } catch (error) {
        // An error can also follow after the record was written. The bytes must stay then.
        const isRecorded = this.#objectRecord(bucket, name)?.blobs[0]?.id === blob.id;
        if (!isRecorded) this.#abandon(blob);
        throw error;
      }
    });
  }

  /**
   * Stores a body as a new blob, and returns the result of `writeRecord`.
   * @param writeRecord writes a record that refers to the blob. Until it ends, the bytes do not count as garbage
   */
  async #storeBody<T>(
    bucket: string,
    body: AsyncIterable<Uint8Array>,
    options: BodyOptions,
    writeRecord: (blob: SentBlob, areBytesUnsaved: boolean) => Promise<T>,
  ): Promise<T> {
    const blob = { id: newBlobId(), size: 0, node: this.#cluster.self };
    const endWrite = this.#garbage.beginWrite(blob.id);
    const backed = this.#backed.get(bucket);
    let areBytesUnsaved = false;
    const crcs: number[] = [];
    const sink = {
      store: async (name: string, bytes: Buffer) => {
        if (backed !== undefined) crcs.push(crcOf(name, bytes));
        if (await this.#storeSlice(blob, name, bytes)) return;
        if (backed !== undefined) areBytesUnsaved = true;
        else await this.#copies.sendFurther(blob, name, bytes);
      },
      discard: (received: Blob) => {
        // The client need not wait for the other nodes.
        void this.#copies.release(received);
        return this.#garbage.delete([received]);
      },
      uploads: this.#arriving,
    };
    try {
      const stored = await storeBody(blob, body, options, sink);
      const hasCrcs = crcs.length > 0 && crcs.length <= MAX_RECORDED_CRCS;
      return await writeRecord(hasCrcs ? { ...stored, crcs } : stored, areBytesUnsaved);
    } finally {
      endWrite();
    }
  }

  /**
   * Stores a slice here and on other nodes. If no other node has stored it, it is synced to this node's disk. Returns
   * false if it is only in the memory of this node.
   */
  async #storeSlice(blob: Blob, name: string, bytes: Buffer): Promise<boolean> {
    const isAlone = this.#cluster.others().length === 0;
    const sent = this.#copies.send(blob, name, bytes);
    const written = this.#slices.write(name, bytes, isAlone ? 'durable' : 'kept');
    // Waits for both also after an error, because the release of the copies must not overtake them.
    await Promise.allSettled([sent, written]);
    const [copies] = await Promise.all([sent, written]);
    if (copies === 0 && !isAlone && this.#slices.isPersistent) await this.#slices.write(name, bytes, 'durable');
    return copies > 0 || this.#slices.isPersistent;
  }

  /**
   * Replaces an object, whose bytes are stored already. Errors: VERSION_CHANGED; BACKING_STORE_FAILED if the backing
   * store must have the object now.
   */
  async #writeObject(
    bucket: string,
    key: string,
    record: ObjectRecord,
    {
      condition,
      areBytesUnsaved,
      isDocument = false,
      otherChanges = () => undefined,
      madeAt,
    }: WriteOptions & Partial<Pick<DocumentSave, 'madeAt'>>,
  ): Promise<ObjectInfo> {
    const backed = this.#backed.get(bucket);
    const register = this.#records.object(bucket, key);
    this.#checkTarget(bucket, key);
    const areBytesAtRisk = areBytesUnsaved && backed?.needsSecondCopy(isDocument) === true;
    if (
      backed !== undefined &&
      (areBytesAtRisk || Object.keys(condition).length > 0 || backed.mayRefuse(key, record))
    ) {
      // These writes go straight to the backing store. It alone can decide a condition between several regions, a change
      // record would outlive bytes that are at risk, and a refusal must reach the client.
      await backed.writeDirectly(key, record, condition);
      this.#records.write(otherChanges);
    } else {
      const previous = register.get();
      if (backed === undefined) this.#checkCondition(bucket, key, condition);
      const plan = backed?.planUpload(key, madeAt?.());
      this.#records.write(() => {
        register.set({ ...record, ...plan });
        otherChanges();
      });
      await this.#finishChange(bucket, key, previous, isDocument);
    }
    return infoOf(key, record);
  }

  /** Writes the object of a document, or deletes it if `object` is undefined. */
  async #changeDocument(
    bucket: string,
    key: string,
    object: StoredObject | undefined,
    save: DocumentSave,
  ): Promise<void> {
    if (object === undefined) return this.delete(bucket, key, save);
    const { bytes, headers } = object;
    const options = { headers, size: bytes.length, signal: this.#stopped.signal };
    await this.put(bucket, key, Readable.from(bytes), options, save);
  }

  /** @param save only for the object of a document */
  async delete(bucket: string, key: string, save?: DocumentSave): Promise<void> {
    this.#checkTarget(bucket, key);
    const register = this.#records.object(bucket, key);
    const record = register.get();
    const backed = this.#backed.get(bucket);
    if (backed === undefined) register.delete();
    else {
      // A record marks the deletion until it is uploaded.
      this.#records.write(() => {
        register.set({ isDeleted: true, modified: this.#options.now(), ...backed.planUpload(key, save?.madeAt()) });
        save?.otherChanges();
      });
      // The store may never see the replaced write, but a node that is cut off can still upload it.
      if (record?.timestamp !== undefined && !isDeletion(record)) backed.tombstones.add(key, record.timestamp);
    }
    await this.#finishChange(bucket, key, record, save !== undefined);
  }

  async deleteIf(
    bucket: string,
    key: string,
    holds: (present: ObjectInfo) => boolean,
  ): Promise<'unsupported' | undefined> {
    if (this.#backed.has(bucket)) return 'unsupported';
    // Waits for a record that is still on its way. Nothing is awaited between the check and the deletion.
    await this.open(bucket, key, 'describe');
    const record = this.#objectRecord(bucket, key);
    if (record === undefined) return undefined;
    if (!holds(infoOf(key, record)))
      throw new MerganserError('VERSION_CHANGED', `${key} is not the expected version, so it was not deleted`);
    await this.delete(bucket, key);
    return undefined;
  }

  /**
   * Waits until a change may be answered, and passes it on to the backing store, if there is one.
   * @param previous the record that the change has replaced
   */
  async #finishChange(
    bucket: string,
    key: string,
    previous: ChangeRecord | undefined,
    isDocument = false,
  ): Promise<void> {
    const isSaved = await this.#options.saved();
    if (previous !== undefined && !isDeletion(previous)) this.#release(previous.blobs);
    const backed = this.#backed.get(bucket);
    backed?.noteChange(key, true);
    if (backed !== undefined && (backed.isWriteThrough || (!isSaved && backed.needsSecondCopy(isDocument))))
      await backed.uploadAndWait(key);
  }

  /** Errors: VERSION_CHANGED. */
  #checkCondition(bucket: string, key: string, condition: Condition): void {
    checkCondition(key, this.#objectRecord(bucket, key), condition);
  }

  /** Allows all nodes to evict a blob whose record was not written. */
  #abandon(blob: Blob): void {
    this.#release([blob]);
    void this.#copies.release(blob);
  }

  /** Allows the eviction of blobs. Their bytes stay until room is short, so readers that have begun can continue. */
  #release(blobs: readonly Blob[]): void {
    for (const name of blobs.flatMap(sliceNamesOf)) this.#slices.release(name);
  }
}

/** The fields that name the slices of a blob. */
function withoutDetails({ id, size }: Blob): Blob {
  return { id, size };
}

function infoOf(key: string, { size, etag, modified, headers }: ObjectRecord): ObjectInfo {
  return { key, size, etag, modified, headers };
}

/** The same reader, whose results the caller may change without damaging the object. */
function copyingReader(reader: ObjectReader): ObjectReader {
  return {
    ...reader,
    async *read(start, end, signal) {
      for await (const chunk of reader.read(start, end, signal)) yield Buffer.from(chunk);
    },
    readNow(start, end) {
      const bytes = reader.readNow?.(start, end);
      return bytes && Buffer.from(bytes);
    },
  };
}
