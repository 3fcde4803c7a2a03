/**
 * The object storage of a node. An object consists of a record and its bytes. The record describes the object, and
 * replicates to all nodes (records.ts). The bytes are one or more blobs, which are cut into slices of 4 MB
 * (slices/slices.ts), and which only a few nodes keep: the owners (copies.ts). A bucket can have a backing store such
 * as S3 (backed-bucket.ts).
 *
 * A slice on a node is either *kept*, and never evicted, or *released*, and evicted when room is short. A collection
 * with a backing store saves each of its *documents* as an object (backed-collections.ts).
 *
 * Each record is a *register*, a replicated single value. Besides the record of each bucket, there are these kinds:
 *
 *   'object'           an object that was written to the cluster. With a backing store, it is a *change*: a write or a
 *                      deletion that still waits for its upload to the backing store
 *   'backed'           cached metadata of an object that the backing store has (`BackedRecord`)
 *   'tombstone'        a write that was deleted from the backing store, and must not reappear there
 *   'upload', 'part'   a client's multipart upload, and its parts
 *   'saved'            the version of a document that its bucket has received
 *
 * A reader looks for each slice on this node, then on other nodes, and then in the backing store.
 *
 * A write first stores the bytes and then the record, so a record never refers to bytes that do not exist. Bytes
 * without a record remain after a crash, and when an object is replaced or deleted; garbage.ts removes them.
 *
 * A write is answered when it would survive the end of this process: on the disk, on another node, or else in the
 * backing store. It does not wait for other regions. Instead, a reader that finds no object waits for their records.
 *
 * Example: a `put` into a bucket with a backing store.
 *
 *   1. `#storeBody` stores the slices here and on other nodes.
 *   2. `#writeObject` writes the 'object' record.
 *   3. `#finishChange` waits until the record is safe, and queues the upload. The client gets its answer.
 *   4. After the upload, a 'backed' record replaces the 'object' record, and the slices are released.
 *
 * The node calls `start` after reading its disk, `resume` once it is ready, `tick` every second and `maintain` every
 * minute. At its end it calls `handOver`, `stop` and `closeDisk`.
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
import { verifyBodyAgainstKey } from './named-blobs.js';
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
import { endSlowUploads, type IncomingBody } from './slow-uploads.js';
import { type FailedUpload, joinQueues, type ObjectsStatus } from './status.js';
import type { QueueState } from './upload-queue.js';
import { WorkQueue } from './work-queue.js';

/** The most failed uploads that are listed, because all uploads fail while a store is down. */
const MAX_LISTED_FAILURES = 1000;
/** The most listings that read records at a time. A page and the answer that follows can take several megabytes. */
const MAX_LISTINGS = 4;
/** Each listing takes one of the MAX_LISTINGS places. */
const LISTING_WEIGHT = 1;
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
   * Resolves with true once the disk or another node has the records written so far, or with false if there is neither.
   * Pass 'background' if no client waits, so that the node need not save earlier than usual.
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
  /** Receives errors from handling a changed record in the background, such as a malformed record from a backup. */
  readonly recordFailed: (error: unknown) => void;
  /** Receives the changes that could not be written to a backing store. Called at most once a second per queue. */
  readonly uploadFailed?: (bucket: string, key: string, error: MerganserError) => void;
  /**
   * Warns that a change goes to a backing store unconditionally, and so could overwrite a later change. The same
   * warning is repeated at most every ten minutes (write-order.ts).
   */
  readonly orderUnprotected?: (bucket: string, key: string, cause: string) => void;
}

/** Limits the memory of `#lastKnownBlobs` to about 25 MB. */
const MAX_TRACKED_OBJECTS = 100_000;

export class Objects implements ObjectStore {
  readonly buckets: Buckets;
  /** The multipart uploads of clients. Uploads to backing stores are queued by the buckets in `#backed`. */
  readonly uploads: PartUploads;
  readonly collections: BackedCollections;
  readonly #options: ObjectsOptions;
  readonly #records: Records;
  readonly #slices: Slices;
  readonly #garbage: Garbage;
  /** Reads slices from backing stores. */
  readonly #fetches: Fetches;
  /** Verifies bytes from backing stores against their checksums. */
  readonly #checks = new BlobChecks();
  /** Chooses the owners of blobs, and exchanges slices with other nodes. */
  readonly #copies: Copies;
  /** The buckets for which this node has a backing store, by name. The `cache` of each manages its 'backed' records. */
  readonly #backed: ReadonlyMap<string, BackedBucket>;
  /** The blobs that this node owns and must still copy from other nodes. */
  readonly #copyQueue = new CopyQueue((blob) => this.#copyMissingSlices(blob));
  /** Detects objects without bytes, and changes that no member can upload, for the status. */
  readonly #problems = new RecordProblems((bucket) => this.#isBackedAnywhere(bucket));
  readonly #listings = new WorkQueue(MAX_LISTINGS);
  readonly #stopped = new AbortController();
  /** Describes the other nodes that were up at the last `tick`, so that the next `tick` can detect a change. */
  #clusterFingerprint = '';
  /** Accounts for the memory of the slices that readers hold. */
  readonly #readers = new SliceReaders((name, bytes) => this.#slices.isInMemory(name, bytes));
  /** Set by `handOver`. From then on, this node refuses slices from other nodes. */
  #isHandingOver = false;
  /** The unfinished writes of `keepSlice`. */
  readonly #peerSliceWrites = new Set<Promise<void>>();
  /** The bodies that clients send now. */
  readonly #incomingBodies = new Set<IncomingBody>();
  /**
   * By `BUCKET/KEY`: the blobs of each object that has changed since startup. When a record is replaced or deleted, its
   * old value is gone, so only this map tells which blobs to release.
   */
  readonly #lastKnownBlobs = new Map<string, readonly Blob[]>();
  /** Clients' reads of slices that this node had, and that it lacked. */
  #hits = 0;
  #misses = 0;

  constructor(options: ObjectsOptions) {
    this.#options = options;
    this.#slices = options.slices;
    this.#records = new Records(options.store);
    this.#garbage = new Garbage(this.#slices);
    const receive = (name: string, bytes: Buffer): Promise<void> => this.#cacheSlice(name, bytes);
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
    // The services that backed buckets and collections use. The two limits are divided among the backed buckets.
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

  /** Begins to watch the records for changes. Call it once the node has read its disk. */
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
    await this.#takeOverUploads();
    // Blobs that an earlier process left on disk start as kept. Release those to which no record refers.
    if (areAllMembersUp) await this.#garbage.releaseInherited((note) => this.#records.eachBlobThenAwaitWatcher(note));
  }

  /** Queues all changes that this node must upload to backing stores, including the changes of lost nodes. */
  async #takeOverUploads(): Promise<void> {
    for (const backed of this.#backed.values()) await backed.takeOver();
  }

  /** Called after this node or another one has written or deleted a record. */
  #recordChanged(kind: RecordKind, bucket: string, key: string): void {
    const backed = this.#backed.get(bucket);
    if (kind === 'saved') return this.collections.noteRecord(key);
    if (kind === 'upload' || kind === 'part') return this.uploads.noteRecord(bucket, key);
    if (kind === 'backed') return backed?.cache.noteRecord(key);
    if (kind === 'tombstone') return backed?.tombstones.noteRecord(key);
    // The remaining kind is 'object'.
    backed?.noteChange(key);
    const blobs = this.#objectRecord(bucket, key)?.blobs ?? [];
    for (const blob of blobs) {
      this.#garbage.noteUse(blob.id);
      if (backed === undefined) this.#keepIfOwner(blob);
      // With a backing store, keep the slices that are here, but copy none. `keep` also marks them as having had a
      // record, so that `releaseSlice` ignores them.
      else for (const name of sliceNamesOf(blob)) this.#slices.keep(name);
    }
    this.#trackBlobs(bucket, key, blobs);
  }

  /** Remembers the blobs of an object if this node has or owns any, and releases the blobs of its previous version. */
  #trackBlobs(bucket: string, key: string, blobs: readonly Blob[]): void {
    const name = `${bucket}/${key}`;
    const previous = this.#lastKnownBlobs.get(name);
    const isHere = (blob: Blob): boolean => this.#slices.has(sliceName(blob.id, 0)) || this.#copies.isOwner(blob);
    if (blobs.some((blob) => blob.size > 0 && isHere(blob))) this.#lastKnownBlobs.set(name, blobs.map(withoutDetails));
    else this.#lastKnownBlobs.delete(name);
    // Clearing the map is safe: garbage.ts also finds replaced blobs, only some minutes later.
    if (this.#lastKnownBlobs.size > MAX_TRACKED_OBJECTS) this.#lastKnownBlobs.clear();
    if (previous !== undefined) this.#releaseUnused(bucket, key, previous);
  }

  /** Allows the eviction of those blobs to which no version of an object refers, once this node's writes are saved. */
  #releaseUnused(bucket: string, key: string, blobs: readonly Blob[]): void {
    const release = (): void => {
      // Concurrent writes leave several versions in the register.
      const versions = this.#records.object(bucket, key).values();
      const used = new Set(versions.flatMap((one) => (isDeletion(one) ? [] : one.blobs.map(({ id }) => id))));
      this.#release(blobs.filter(({ id }) => !used.has(id)));
    };
    // Wait for the save, because until then a crash could bring back the old record, which needs its blobs. If the save
    // fails, garbage.ts finds the blobs later.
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
  async tick(): Promise<void> {
    await endSlowUploads(this.#incomingBodies, this.#slices.roomBytes);
    const fingerprint = describeUploaders(this.#cluster, this.#backed.keys());
    // A hash over the running nodes assigns the uploads of a lost node, so a new node changes the assignment too.
    const haveNodesChanged = fingerprint !== this.#clusterFingerprint;
    this.#clusterFingerprint = fingerprint;
    if (haveNodesChanged) await this.#takeOverUploads();
    await this.collections.queueUnsaved();
    await this.collections.forgetDeletions();
    for (const backed of this.#backed.values()) await backed.tombstones.tick();
  }

  /** Begins to write all changes to the backing stores, also those of lost nodes. `status` shows what still waits. */
  async hastenUploads(): Promise<void> {
    await this.collections.hasten();
    for (const backed of this.#backed.values()) await backed.hasten();
  }

  /**
   * Tracks the changes that wait for backing stores now. Poll the returned function: it lists the buckets in which any
   * of these changes still waits. A document is first saved as an object and then uploaded, so the tracking of a
   * bucket's upload queue begins only once its documents are saved.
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
   * Makes sure that each slice of this node is also on another node, unless a backing store has it. This node can have
   * the only copy: it may be the only owner, or the other owners may lag. Returns the number of slices that were not
   * delivered in time.
   */
  async copyToOthers(options: HandoverOptions): Promise<number> {
    const countsIfAlone = options.countsIfAlone ?? options.isForGood ?? false;
    if (this.#cluster.others().length === 0 && !countsIfAlone) return 0;
    await Promise.allSettled(this.#peerSliceWrites);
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

  /** Flushes the unsynced slice files to disk. Call it when the node closes. Returns false if a sync has failed. */
  closeDisk(): Promise<boolean> {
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
      // No peer can read from a node without an address, so its failure to make copies is not worth reporting.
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

  /** The buckets whose waiting changes no other node could upload. Nodes that may end soon do not count. */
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
      for (const [key, cause] of problems) {
        failed.push({ bucket, key, cause });
        if (failed.length === MAX_LISTED_FAILURES) return failed;
      }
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
    // One pass over all records. It tells the garbage collector which blobs are in use (`note`), and also keeps or
    // releases each blob.
    const search = (note: (blob: Blob) => void): Promise<void> =>
      this.#records.eachBlobThenAwaitWatcher(
        (blob, isBacked) => {
          note(blob);
          // The backing store has the blob, so release it again: a late slice from another node may have been kept
          // since the first release.
          if (isBacked) this.#release([blob]);
          else this.#keepIfOwner(blob);
        },
        (name, record) => this.#problems.noteRecord(name, record),
      );
    // An operator may have removed slice files, or put them back.
    await this.#slices.forgetMissing();
    await this.#slices.findReturned();
    await this.#garbage.collect(search, now);
    await this.#takeOverUploads();
    for (const { name } of await this.#listBuckets()) await this.uploads.abortAbandoned(name);
    await this.uploads.deleteStrayParts();
    // Wait until each queued copy has succeeded or failed.
    await this.#copyQueue.attempted();
    // Clear the reported failure if no copy has failed in this round.
    if (this.#copyQueue.failure === earlierFailure) this.#copyQueue.failure = undefined;
    await this.#problems.endRound(this.#options.caughtUp);
  }

  // Requests from other nodes (node/http/slice-requests.ts), and copies between nodes.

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
    this.#peerSliceWrites.add(written);
    await written.finally(() => this.#peerSliceWrites.delete(written));
  }

  /** Keeps the named slices at the request of another node. Returns the names of the slices that this node has kept. */
  async keepOwnSlices(names: readonly string[]): Promise<string[]> {
    const found = await this.#slices.verify(names.filter(isSliceName));
    return this.#isHandingOver ? [] : found.filter((name) => this.#slices.keep(name));
  }

  /**
   * Allows the eviction of a slice whose upload has failed at another node. Does nothing if a record has ever referred
   * to the slice.
   */
  releaseSlice(name: string): void {
    if (!this.#slices.hadRecord(name)) this.#slices.release(name);
  }

  /** Syncs slices if the fsync policy requires it. Call it before confirming `keepOwnSlices`. Errors: DISK_FAILED. */
  async syncKept(names: readonly string[]): Promise<void> {
    for (const name of names) await this.#slices.syncIfDue(name);
  }

  /** If this node is an owner of a blob, keeps its slices and copies the missing ones. */
  #keepIfOwner(blob: Blob): void {
    if (!this.#copies.isOwner(blob)) return;
    // `keep` protects a slice from eviction, and returns false if this node lacks it.
    const lacking = sliceNamesOf(blob).filter((name) => !this.#slices.keep(name));
    if (lacking.length > 0) this.#copyQueue.add(blob);
  }

  /**
   * Copies the missing slices of a blob from other nodes. If a slice cannot be stored here, for example on a full disk,
   * other nodes of the region are requested to keep it and the remaining slices instead. Throws if that fails too.
   */
  async #copyMissingSlices(blob: Blob): Promise<void> {
    let failure: Error | undefined;
    for (const name of sliceNamesOf(blob)) {
      // The slice may have arrived while earlier ones were copied.
      const isHere = this.#slices.keep(name);
      if (isHere) continue;
      // Download the slice at most once, although both the local write and `keepElsewhere` may need it.
      let reading: Promise<Buffer | undefined> | undefined;
      const read = (): Promise<Buffer | undefined> => (reading ??= this.#copies.read(blob, name, 'all nodes'));
      if (failure === undefined) {
        try {
          // Memory can still have a slice whose file is gone.
          const bytes = this.#slices.inMemory(name) ?? (await read());
          if (bytes !== undefined) await this.#slices.write(name, bytes, 'kept');
          else this.#problems.noteMissing(blob);
        } catch (error) {
          failure = error as Error;
        }
      }
      if (failure === undefined) continue;
      const isKeptElsewhere = await this.#copies.keepElsewhere(blob, name, read);
      if (!isKeptElsewhere) throw failure;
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
    const refusal = await this.#findDeletionError(name);
    if (refusal !== undefined) throw refusal;
    for (const { id } of await this.uploads.list(name)) await this.uploads.abort(name, id);
    const register = this.#records.bucket(name);
    const record = register.get();
    register.delete();
    // Other nodes accept objects until the deletion reaches them. So check again, and restore the bucket if an object
    // may have been written meanwhile.
    const lateRefusal = record && (await this.#findDeletionError(name));
    if (record !== undefined && lateRefusal !== undefined) register.set(record);
    await this.#options.saved();
    if (lateRefusal !== undefined) throw lateRefusal;
  }

  /** Returns the error that forbids deleting a bucket; undefined if it is empty here and at all linked nodes. */
  async #findDeletionError(name: string): Promise<MerganserError | undefined> {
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
   * Opens the present version of an object; undefined if there is none.
   * @param purpose 'describe' needs only the metadata, and 'read' also the bytes. 'send' is like 'read', but the caller
   *   promises not to change the buffers, so they are not copied
   */
  async open(bucket: string, key: string, purpose: Purpose = 'read'): Promise<ObjectReader | undefined> {
    const reader = await this.#openWithCatchUp(bucket, key, purpose);
    return reader === undefined || purpose === 'send' ? reader : copyingReader(reader);
  }

  /**
   * Opens an object in up to two attempts. If the object is not found, another node may have just written it, with the
   * record still in flight. So this node catches up with the other nodes, and looks again. The catch-up runs
   * concurrently with the request to the backing store.
   */
  async #openWithCatchUp(bucket: string, key: string, purpose: Purpose): Promise<ObjectReader | undefined> {
    let caughtUp: Promise<unknown> | undefined;
    // If the backing store has the object, `caughtUp` is never awaited. The `catch` prevents an unhandled rejection.
    const beginCatchUp = (): void => {
      caughtUp = this.#options.caughtUp();
      void caughtUp.catch(() => undefined);
    };
    const firstAttempt = this.#openOnce(bucket, key, purpose, beginCatchUp);
    try {
      const reader = await firstAttempt;
      if (reader !== undefined) return reader;
    } catch {
      // Retry after the catch-up. It may bring the record of a missing bucket, or a record of the object that makes the
      // failed request to the backing store unnecessary.
    }
    await (caughtUp ?? this.#options.caughtUp());
    const backed = this.#backed.get(bucket);
    // The catch-up brought no record, so the first answer or error of the backing store stands.
    if (backed !== undefined && !backed.hasRecord(key)) return firstAttempt;
    return this.#openOnce(bucket, key, purpose);
  }

  /**
   * Opens an object by the records that this node has, or else from the backing store.
   * @param onUnknown called if the object has no record, so that it must be requested from the backing store
   */
  async #openOnce(
    bucket: string,
    key: string,
    purpose: Purpose,
    onUnknown?: () => void,
  ): Promise<ObjectReader | undefined> {
    this.#checkBucket(bucket);
    const register = this.#records.object(bucket, key);
    const change = register.get();
    const backed = this.#backed.get(bucket);
    // The reader's `isCurrent` compares by identity: `get` returns the same JavaScript object until the value changes.
    // An eviction from the cache of decoded values only makes a current reader seem outdated.
    if (change !== undefined)
      return isDeletion(change) ? undefined : this.#readerOf(key, change, backed, () => register.get() === change);
    const record = await backed?.cache.find(key, purpose, onUnknown);
    if (backed === undefined || record === undefined) return undefined;
    return this.#readerOf(key, record, backed, () => register.get() === undefined && backed.cache.isFresh(key, record));
  }

  /** Creates the reader of one version. A `BackedRecord` describes a version that the backing store has. */
  #readerOf(
    key: string,
    record: ObjectRecord | BackedRecord,
    backed: BackedBucket | undefined,
    isCurrent: () => boolean,
  ): ObjectReader {
    const { blobs } = record;
    // `readNow` serves only objects with a single blob.
    const onlyBlob = blobs.length === 1 ? blobs[0] : undefined;
    const firstSlice = onlyBlob && sliceName(onlyBlob.id, 0);
    const isBackedRecord = 'backedEtag' in record;
    const isCorrect = (bytes: Buffer): boolean =>
      backed === undefined || this.#checks.isCorrect(onlyBlob as Blob, bytes);
    const readSlice = (blob: Blob, index: number): Promise<Buffer | ArrivingSlice> =>
      // The source is looked up for each slice: the backing store can receive a change while a client reads it, and
      // the nodes may then evict its bytes.
      this.#readSlice(record, blob, index, () =>
        isBackedRecord ? backed?.cache.sourceOf(key, record, blob) : backed?.cache.sourceOfWritten(key, blob),
      );
    // Returns a function that creates the checksum check of a blob; undefined without a backing store. Bytes that never
    // leave the cluster need no check here, because each slice carries a CRC on disk and between nodes.
    const checksFor = (signal: AbortSignal) =>
      backed &&
      ((blob: Blob, readsAllSlices: boolean) => {
        // Lets the check read the blob itself, from the slice `index` to the end.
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
      // As in S3, the ETag of a multipart upload contains '-'. Each of its parts is one blob.
      parts: () =>
        backed === undefined && record.etag.includes('-')
          ? blobs.map((blob, i) => ({ size: blob.size, checksum: record.partChecksums?.[i] }))
          : undefined,
      read: (start, end, signal) => joinSlices(blobs, start, end, signal, readSlice, this.#readers, checksFor(signal)),
      readNow: (start, end) =>
        firstSlice === undefined ? undefined : this.#readMemory(firstSlice, start, end, isCorrect),
    };
  }

  /** The callbacks that `BlobChecks` needs to verify a blob, and to discard it if it is damaged. */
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
      // Retry if the slice was stored while the disk read was in flight.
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
    // If a download of the slice from the backing store is in flight, share it.
    const arriving = source && this.#fetches.join(blob, index);
    if (arriving !== undefined) return arriving;
    // After a failed checksum, skip the other nodes, because they may have cached the same wrong bytes.
    if (source !== undefined && this.#checks.wasDamaged(blob)) return this.#fetches.slice(blob, index, source);
    // Try other nodes. If the backing store has the slice, only the owners in this region are tried.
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
  async #cacheSlice(name: string, bytes: Buffer): Promise<void> {
    if (!this.#slices.has(name)) await this.#slices.write(name, bytes, 'cached');
  }

  async list(bucket: string, options: ListOptions, signal?: AbortSignal): Promise<ObjectPage> {
    if (!this.#hasBucket(bucket)) await this.#options.caughtUp();
    this.#checkBucket(bucket);
    const backed = this.#backed.get(bucket);
    if (backed === undefined)
      return this.#listings.run(LISTING_WEIGHT, signal, () => this.#listRecords(bucket, options));
    // Merges the backing store's listing with the changes that it lacks. Skips pages that deletions have left empty.
    for (let { after } = options; ;) {
      const rest = { ...options, after };
      // Read the records before the backing store. A record is deleted only after its upload, so a change that is
      // uploaded meanwhile appears in at least one of the two listings.
      const deleted = new Set<string>();
      const changed = await this.#listings.run(LISTING_WEIGHT, signal, () => this.#listRecords(bucket, rest, deleted));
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
      // Deletions do not count towards `limit`, so read on until there are enough existing objects.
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

  /**
   * Creates or replaces an object.
   * @param key a function is called after the body has arrived, so that the key can be the body's checksum
   * @param save given if the object is the saved form of a document
   */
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
    // In the bucket `blobs`, a key can be a checksum, which the body must match.
    const checked = typeof key === 'string' ? verifyBodyAgainstKey(bucket, key, body) : body;
    return this.#storeBody(bucket, checked, { ...bodyOptions, headers }, async (blob, areBytesUnsaved) => {
      const record = { size: blob.size, etag: blob.md5, modified: this.#options.now(), headers, blobs: [blob] };
      const name = typeof key === 'string' ? key : key();
      const isDocument = save !== undefined;
      try {
        return await this.#writeObject(bucket, name, record, { condition, areBytesUnsaved, isDocument, ...save });
      } catch (error) {
        // The error may have occurred after the record was written. In that case the record still needs the blob.
        const isRecorded = this.#objectRecord(bucket, name)?.blobs[0]?.id === blob.id;
        if (!isRecorded) this.#abandon(blob);
        throw error;
      }
    });
  }

  /**
   * Stores a body as a new blob, and returns the result of `writeRecord`.
   * @param writeRecord writes a record that refers to the blob. Until it ends, the bytes do not count as garbage. Its
   *   argument `areBytesUnsaved` is true if the bucket has a backing store, and a slice is only in this node's memory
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
        const isSaved = await this.#storeSlice(blob, name, bytes);
        if (isSaved) return;
        // The slice is only in this node's memory. Its second copy goes to the backing store, or to another region.
        if (backed !== undefined) areBytesUnsaved = true;
        else await this.#copies.sendToOtherRegion(blob, name, bytes);
      },
      discard: (received: Blob) => {
        // The client need not wait for the other nodes.
        void this.#copies.release(received);
        return this.#garbage.delete([received]);
      },
      uploads: this.#incomingBodies,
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
    // Wait for both even if one fails. After an error the caller releases the copies, and that release must not
    // overtake a write that is still in flight.
    await Promise.allSettled([sent, written]);
    const [copies] = await Promise.all([sent, written]);
    if (copies === 0 && !isAlone && this.#slices.isPersistent) await this.#slices.write(name, bytes, 'durable');
    return copies > 0 || this.#slices.isPersistent;
  }

  /**
   * Replaces an object after its bytes were stored. `otherChanges` runs in the same transaction as the write of the
   * record, and `madeAt` can backdate the change. Errors: VERSION_CHANGED; BACKING_STORE_FAILED if the backing store
   * must have the object now.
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
    // `mustAwaitStore` is false only in a cluster of one node: for documents, and if the bucket is set to be unsafe.
    const areBytesAtRisk = areBytesUnsaved && backed?.mustAwaitStore(isDocument) === true;
    const mustWriteDirectly =
      backed !== undefined && (areBytesAtRisk || Object.keys(condition).length > 0 || backed.mayRefuse(key, record));
    if (mustWriteDirectly) {
      // Bypass the upload queue in three cases. If the bytes are only in this node's memory, a crash would leave a
      // record without bytes. If the write has a condition, only the backing store can decide it for all regions. If
      // the backing store may refuse the object, the client must receive that error.
      await backed.writeDirectly(key, record, condition);
      this.#records.write(otherChanges);
    } else {
      const previous = register.get();
      if (backed === undefined) this.#checkCondition(bucket, key, condition);
      // The plan names the node that will upload the change, and the `timestamp` that orders the change.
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

  /** @param save given if the object is the saved form of a document */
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
      // The replaced write was still waiting for its upload. A disconnected node can upload it after this deletion, so
      // leave a tombstone, which has the object deleted again (tombstones.ts).
      if (record?.timestamp !== undefined && !isDeletion(record)) backed.tombstones.add(key, record.timestamp);
    }
    await this.#finishChange(bucket, key, record, save !== undefined);
  }

  /** Deletes an object if `holds` accepts its present version. Errors: VERSION_CHANGED if it does not. */
  async deleteIf(
    bucket: string,
    key: string,
    holds: (present: ObjectInfo) => boolean,
  ): Promise<'unsupported' | undefined> {
    if (this.#backed.has(bucket)) return 'unsupported';
    // `open` is called only to wait for a record in flight. Nothing is awaited between the check and the deletion.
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
    if (backed === undefined) return;
    backed.noteChange(key, /* isNew */ true);
    // Without a disk or another node, only the backing store can make the change survive a crash.
    const mustAwaitUpload = backed.isWriteThrough || (!isSaved && backed.mustAwaitStore(isDocument));
    if (mustAwaitUpload) await backed.uploadAndWait(key);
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

/** Wraps a reader so that it returns copies of the bytes, which the caller may change. */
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
