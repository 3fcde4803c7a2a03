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
 * This class connects the parts, and runs their background work. Requests of clients go to object-reads.ts,
 * object-writes.ts, object-listings.ts, bucket-directory.ts and part-uploads.ts.
 *
 * The node calls `start` after reading its disk, `resume` once it is ready, `tick` every second and `maintain` every
 * minute. At its end it calls `handOver`, `stop` and `closeDisk`.
 */
import { Readable } from 'node:stream';
import { MerganserError } from '../base/error.js';
import { BackedBucket } from './buckets/backed-bucket.js';
import { BackedCollections, type DocumentSave } from './documents/backed-collections.js';
import type { StoredObject } from './backing/whole-object.js';
import { BlobChecks } from './blobs/blob-checks.js';
import { BlobKeeper } from './blobs/blob-keeper.js';
import { BucketDirectory } from './buckets/bucket-directory.js';
import { joinSlices } from './blobs/join-slices.js';
import { ALONE, type Cluster, Copies, describeUploaders, otherUploaders, FETCH_MARK } from './blobs/copies.js';
import { type BlobSource, Fetches } from './blobs/fetches.js';
import { Garbage } from './blobs/garbage.js';
import { SliceReaders } from './blobs/held-memory.js';
import { ObjectListings } from './buckets/object-listings.js';
import { ObjectReads } from './buckets/object-reads.js';
import type {
  Buckets,
  ListOptions,
  ObjectInfo,
  ObjectPage,
  ObjectReader,
  ObjectStore,
  Purpose,
  PutOptions,
} from './object-store.js';
import { ObjectWrites } from './buckets/object-writes.js';
import type { ObjectsOptions } from './objects-options.js';
import { PartUploads } from './buckets/part-uploads.js';
import { RecordProblems } from './records/record-problems.js';
import { infoOf, type ObjectRecord, type RecordKind, Records, blobsOf } from './records/records.js';
import { SliceFinder } from './blobs/slice-finder.js';
import { type Blob, blobIdOf, isSliceName, seal, type Sealed, sliceNamesOf, unseal } from './slices/slice.js';
import type { Slices } from './slices/slices.js';
import { type HandoverOptions, type OwnSlice, SliceHandover } from './blobs/slice-handover.js';
import { endSlowUploads } from './blobs/slow-uploads.js';
import { type FailedUpload, joinQueues, type ObjectsStatus } from './status.js';
import type { QueueState } from './buckets/upload-queue.js';
import { within } from '../system/within.js';
import { ObjectEdits } from './buckets/object-edits.js';
import { BackupSlices } from './blobs/backup-slices.js';

/** A handover waits at least this long for the disk to tell which slices it has. */
const MIN_DISK_WAIT_MS = 5_000;

/** The most failed uploads that are listed, because all uploads fail while a store is down. */
const MAX_LISTED_FAILURES = 1000;
/** Each bucket may have this many requests waiting for its backing store, however many buckets share the limit. */
const MIN_BACKING_REQUESTS = 100;

/** A node that has asked for a fetch gets its answer before it takes this one for silent, and then fetches itself. */
const PEER_FETCH_MS = 8_000;

export class Objects implements ObjectStore {
  readonly edits: ObjectEdits;
  readonly backups: BackupSlices;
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
  /** Chooses the owners of blobs, and exchanges slices with other nodes. */
  readonly #copies: Copies;
  /** The buckets for which this node has a backing store, by name. The `cache` of each manages its 'backed' records. */
  readonly #backed: ReadonlyMap<string, BackedBucket>;
  /** Detects objects without bytes, and changes that no member can upload, for the status. */
  readonly #problems = new RecordProblems((bucket) => this.#isBackedAnywhere(bucket));
  readonly #directory: BucketDirectory;
  readonly #keeper: BlobKeeper;
  readonly #finder: SliceFinder;
  readonly #reads: ObjectReads;
  readonly #listings: ObjectListings;
  readonly #writes: ObjectWrites;
  readonly #stopped = new AbortController();
  /** Describes the other nodes that were up at the last `tick`, so that the next `tick` can detect a change. */
  #clusterFingerprint = '';
  /** Accounts for the memory of the slices that readers hold. */
  readonly #readers = new SliceReaders((name, bytes) => this.#slices.isInMemory(name, bytes));
  /** Set by `handOver`. From then on, this node refuses slices from other nodes. */
  #isHandingOver = false;
  /** The unfinished writes of `keepSlice`. */
  readonly #peerSliceWrites = new Set<Promise<void>>();
  /** The storage whose buckets receive the documents: this one, except in the copy of a partition. */
  readonly #host: Objects;
  /** The collections that save their documents here: `collections`, and those of the node's copies of partitions. */
  readonly #allCollections = new Set<BackedCollections>();
  #hasLostNode = false;

  /** @param host for the copy of a partition: the storage of its node, and the keys of the partition */
  constructor(
    options: ObjectsOptions,
    host?: { readonly objects: Objects; readonly hasKey: (key: string) => boolean },
  ) {
    this.#host = host?.objects ?? this;
    this.#options = options;
    this.#slices = options.slices;
    this.#records = new Records(options.store);
    this.#garbage = new Garbage(this.#slices);
    const receive = (name: string, bytes: Buffer): Promise<void> => this.#cacheSlice(name, bytes);
    this.#copies = new Copies(this.#cluster, options.copies, receive);
    this.#fetches = new Fetches(receive, this.#readers);
    this.uploads = this.#createPartUploads();
    const storage = this.#servicesForBacking();
    this.#backed = new Map((options.backed ?? []).map((one) => [one.bucket, new BackedBucket(one, storage)]));
    this.collections = new BackedCollections({
      ...storage,
      store: options.store,
      backed: this.#host.#backed,
      failed: options.recordFailed,
      dropped: options.changeDropped ?? (() => undefined),
      catchUpBuckets: () => this.#host.#options.caughtUp(),
      change: (bucket, key, object, save) => this.#host.#changeDocument(bucket, key, object, save),
      ...(host && { partition: { hasKey: host.hasKey, awaitBucket: () => this.#awaitHost() } }),
    });
    this.#allCollections.add(this.collections);
    const shared = {
      options,
      cluster: this.#cluster,
      records: this.#records,
      slices: this.#slices,
      garbage: this.#garbage,
      copies: this.#copies,
      backed: this.#backed,
      checks: new BlobChecks(),
    };
    const directory = new BucketDirectory({ ...shared, uploads: this.uploads });
    this.#directory = directory;
    this.#keeper = new BlobKeeper({ ...shared, problems: this.#problems });
    this.#finder = new SliceFinder({ ...shared, fetches: this.#fetches });
    this.#reads = new ObjectReads({ ...shared, directory, finder: this.#finder, readers: this.#readers });
    this.#listings = new ObjectListings({ ...shared, directory });
    this.#writes = new ObjectWrites({ ...shared, directory, keeper: this.#keeper });
    this.edits = new ObjectEdits({ ...shared, uploads: this.uploads, writes: this.#writes });
    this.backups = new BackupSlices(shared);
    this.buckets = {
      list: () => directory.list(),
      find: (name) => directory.find(name),
      create: (name) => directory.create(name),
      delete: (name) => directory.delete(name),
    };
  }

  #createPartUploads(): PartUploads {
    const options = this.#options;
    return new PartUploads(this.#records, {
      now: options.now,
      backed: (bucket) => this.#backed.get(bucket),
      saved: options.saved,
      caughtUp: options.caughtUp,
      finishChange: (bucket, key) => this.#writes.finishChange(bucket, key, undefined),
      checkTarget: (bucket, key) => this.#directory.checkTarget(bucket, key),
      releaseUnused: (bucket, key, blobs) => this.#keeper.releaseUnused(bucket, key, blobs),
      storeBody: (bucket, body, bodyOptions, writeRecord) =>
        this.#writes.storeBody(bucket, body, bodyOptions, writeRecord),
      writeObject: (bucket, key, record, writeOptions) => this.#writes.writeObject(bucket, key, record, writeOptions),
      abandon: (blob) => this.#keeper.abandon(blob),
    });
  }

  /** The services that backed buckets and collections use. The two limits are divided among the backed buckets. */
  #servicesForBacking() {
    const options = this.#options;
    const { uploadFailed = () => undefined, orderUnprotected = () => undefined } = options;
    const bucketCount = options.backed?.length ?? 1;
    return {
      records: this.#records,
      read: (record: ObjectRecord, blob: Blob, signal: AbortSignal) =>
        joinSlices([blob], 0, blob.size, signal, (_, index) => this.#finder.read(record, blob, index), this.#readers),
      readDocument: (bucket: string, key: string) => this.#readDocument(bucket, key),
      fetch: (blob: Blob, source: BlobSource) => this.#fetches.begin(blob, source),
      release: (blobs: readonly Blob[]) => this.#keeper.release(blobs),
      cluster: this.#cluster,
      isReady: options.isReady,
      buckets: () => this.#backed.values(),
      releaseUnused: (bucket: string, key: string, blobs: readonly Blob[]) =>
        this.#keeper.releaseUnused(bucket, key, blobs),
      hasMembers: options.hasMembers,
      isMemberMissing: options.isMemberMissing ?? options.hasMembers,
      caughtUp: options.caughtUp,
      trackDelivery: options.trackDelivery,
      uploadFailed,
      writesRefused: options.writesRefused ?? (() => undefined),
      orderUnprotected,
      maxRequests: Math.max(MIN_BACKING_REQUESTS, (options.maxBackingRequests ?? Infinity) / bucketCount),
      maxKnown: Math.ceil(options.maxCached / bucketCount),
    };
  }

  async #readDocument(bucket: string, key: string): Promise<Buffer | undefined> {
    const found = await Promise.all([...this.#allCollections].map((one) => one.bytesOf(bucket, key)));
    return found.find((bytes) => bytes !== undefined);
  }

  /** Waits until the records of the node are saved, or that has failed. Later timestamps here exceed theirs. */
  async #awaitHost(): Promise<void> {
    await this.#host.#options.saved('background').catch(() => undefined);
    this.#options.store.replica.clock.observe(this.#host.#records.nextTimestamp());
  }

  get #cluster(): Cluster {
    return this.#options.cluster ?? ALONE;
  }

  // Requests of clients.

  open(bucket: string, key: string, purpose?: Purpose): Promise<ObjectReader | undefined> {
    return this.#reads.open(bucket, key, purpose);
  }

  /** Makes the next `open` see the latest version of all nodes and of the backing store. */
  async revalidate(bucket: string, key: string): Promise<void> {
    await this.#options.caughtUp();
    if (this.#records.object(bucket, key).get() === undefined) await this.#backed.get(bucket)?.cache.revalidate(key);
  }

  /** Whether a bucket has server-side encryption and storage classes. */
  hasStorageOptions(bucket: string): boolean {
    return this.#backed.get(bucket)?.backing.hasStorageOptions === true;
  }

  list(bucket: string, options: ListOptions, signal?: AbortSignal): Promise<ObjectPage> {
    return this.#listings.list(bucket, options, signal);
  }

  put(
    bucket: string,
    key: string | (() => string),
    body: AsyncIterable<Uint8Array>,
    options: PutOptions,
    save?: DocumentSave,
  ): Promise<ObjectInfo> {
    return this.#writes.put(bucket, key, body, options, save);
  }

  delete(bucket: string, key: string, save?: DocumentSave): Promise<void> {
    return this.#writes.delete(bucket, key, save);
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
    const record = this.#records.writtenObject(bucket, key);
    if (record === undefined) return undefined;
    if (!holds(infoOf(key, record)))
      throw new MerganserError('VERSION_CHANGED', `${key} is not the expected version, so it was not deleted`);
    await this.delete(bucket, key);
    return undefined;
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

  /** Caches a slice that has arrived for readers. A copy that this node has already stays. */
  async #cacheSlice(name: string, bytes: Buffer): Promise<void> {
    if (!this.#slices.has(name)) await this.#slices.write(name, bytes, 'cached');
  }

  // Start, background work, status and end.

  /** Begins to watch the records for changes. Call it once the node has read its disk. */
  async start(): Promise<void> {
    this.#host.#allCollections.add(this.collections);
    this.#records.watchObjects((kind, bucket, key) => {
      try {
        this.#recordChanged(kind, bucket, key);
      } catch (error) {
        this.#options.recordFailed(error);
      }
    }, this.#stopped.signal);
    this.collections.start();
    await Promise.all([...this.#backed.values()].map((backed) => backed.start()));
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
    if (kind === 'part') {
      const [id = '', number] = key.split('/');
      const part = this.#records.part(bucket, id, Number(number)).get();
      if (part !== undefined && part.staged === undefined) this.backups.note(part.blob);
    }
    if (kind === 'upload' || kind === 'part') return this.uploads.noteRecord(bucket, key);
    if (kind === 'backed') return backed?.cache.noteRecord(key);
    if (kind === 'tombstone') return backed?.tombstones.noteRecord(key);
    const isReplaced = kind === 'replaced';
    if (isReplaced) backed?.noteReplaced(key);
    else backed?.noteChange(key);
    const blobs = blobsOf(
      isReplaced ? this.#records.replaced(bucket, key).get()?.change : this.#records.object(bucket, key).get(),
    );
    for (const blob of blobs) {
      this.backups.note(blob);
      this.#garbage.noteUse(blob.id);
      if (backed === undefined) this.#keeper.keepIfOwner(blob);
      // With a backing store, keep the slices that are here, but copy none. `keep` also marks them as having had a
      // record, so that `releaseSlice` ignores them.
      else for (const name of sliceNamesOf(blob)) this.#slices.keep(name);
    }
    if (!isReplaced) this.#keeper.trackBlobs(bucket, key, blobs);
  }

  /**
   * Ends slow uploads that take too much room, takes over uploads if nodes have come or gone since the last call,
   * saves the documents that have changed, and follows up deletions. Call it every second, while this node has all
   * records.
   */
  async tick(): Promise<void> {
    await endSlowUploads(this.#writes.incomingBodies, this.#slices.roomBytes);
    const fingerprint = describeUploaders(this.#cluster, this.#backed.keys());
    // A hash over the running nodes assigns the uploads of a lost node, so a new node changes the assignment too.
    const haveNodesChanged = this.#hasLostNode || fingerprint !== this.#clusterFingerprint;
    this.#hasLostNode = false;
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
        if (areDocumentsWritten !== undefined && !areDocumentsWritten()) return true;
        areObjectsWritten ??= this.#backed.get(bucket)?.queue.track();
        return areObjectsWritten !== undefined && !areObjectsWritten();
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
    if (this.#cluster.others().every(({ isSibling }) => isSibling) && !countsIfAlone) return 0;
    const indexed = Promise.allSettled(this.#peerSliceWrites).then(() => this.#slices.findReturned());
    const isDiskSilent = (await within(Math.max(options.timeoutMs, MIN_DISK_WAIT_MS), indexed)) === 'timeout';
    const own: OwnSlice[] = [];
    await this.#records.eachBlob((blob, isBacked) => {
      if (!isBacked) for (const name of sliceNamesOf(blob)) if (this.#slices.has(name)) own.push([blob, name]);
    });
    const handover = new SliceHandover({ cluster: this.#cluster, copies: this.#copies, slices: this.#slices }, options);
    // If the disk has not answered, `own` may lack slices, so the handover cannot count as complete.
    return Math.max(await handover.run(own), isDiskSilent ? 1 : 0);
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
    if (this.#host !== this) this.#host.#allCollections.delete(this.collections);
    this.#fetches.close();
    this.#keeper.copyQueue.clear();
    this.#copies.close();
  }

  /** Makes the next `tick` look for uploads to take over. It would miss a node that came and went between two ticks. */
  noteLostNode(): void {
    this.#hasLostNode = true;
  }

  /** Grows while `closeDisk` makes progress. */
  get completedSyncs(): number {
    return this.#slices.completedSyncs;
  }

  /** Flushes the unsynced slice files to disk. Call it when the node closes. Returns false if a sync has failed. */
  closeDisk(): Promise<boolean> {
    return this.#slices.close();
  }

  get status(): ObjectsStatus {
    const { failure } = this.#keeper.copyQueue;
    const collections = [...this.#allCollections];
    const storeProblem = [
      ...collections.map((one) => one.storeProblem),
      ...[...this.#backed.values()].map(({ cache, problem }) => cache.problem ?? problem),
    ].find(Boolean);
    const queues = [...this.#backed, ...collections.flatMap((one) => [...one.queues])];
    return {
      bytesInMemory: this.#slices.bytesInMemory,
      bytesOnDisk: this.#slices.bytesOnDisk,
      hits: this.#finder.hits,
      misses: this.#finder.misses,
      uploads: joinQueues(queues.map(([bucket, { status }]) => [bucket, status])),
      ...this.#problems.status,
      ...(storeProblem !== undefined && { storeProblem }),
      // No peer can read from a node without an address, so its failure to make copies is not worth reporting.
      ...(failure !== undefined && this.#cluster.hasAddress(this.#cluster.self) && { copyProblem: failure.message }),
    };
  }

  isOwnRequest(mark: string): boolean {
    return this.#options.isOwnRequest?.(mark) === true;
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
    const ofDocuments = [...this.#allCollections].flatMap(({ queues }) => [...queues]);
    return [...[...this.#backed].map(([bucket, { queue }]) => [bucket, queue] as const), ...ofDocuments];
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

  /** Deletes the bytes of deleted objects now, also if a download still needs them. Returns the slices that must wait. Cost: reads all records. */
  deleteGarbage(): Promise<number> {
    return this.#garbage.deleteAbandoned((note) => this.#records.eachBlobThenAwaitWatcher(note));
  }

  /**
   * Copies the blobs that this node lacks because a node or a file was lost, and deletes the bytes to which no record
   * has referred for an hour. Takes over the uploads of lost nodes, and aborts abandoned uploads in parts. Call it
   * every minute, but only while this node has all records of the cluster. Cost: reads all records.
   * @param now milliseconds of a monotonic clock
   */
  async maintain(now: number): Promise<void> {
    const earlierFailure = this.#keeper.copyQueue.failure;
    // One pass over all records. It tells the garbage collector which blobs are in use (`note`), and also keeps or
    // releases each blob.
    const search = (note: (blob: Blob) => void): Promise<void> =>
      this.#records.eachBlobThenAwaitWatcher(
        (blob, isBacked) => {
          note(blob);
          // The backing store has the blob, so release it again: a late slice from another node may have been kept
          // since the first release.
          if (isBacked) this.#keeper.release([blob]);
          else this.#keeper.keepIfOwner(blob);
        },
        (name, record) => this.#problems.noteRecord(name, record),
      );
    // An operator may have removed slice files, or put them back.
    await this.#slices.forgetMissing();
    await this.#slices.findReturned();
    await this.#garbage.collect(search, now);
    await this.#takeOverUploads();
    for (const { name } of await this.#directory.list()) await this.uploads.abortAbandoned(name);
    await this.uploads.deleteStrayParts();
    // Wait until each queued copy has succeeded or failed.
    await this.#keeper.copyQueue.attempted();
    // Clear the reported failure if no copy has failed in this round.
    if (this.#keeper.copyQueue.failure === earlierFailure) this.#keeper.copyQueue.failure = undefined;
    await this.#problems.endRound(this.#options.caughtUp);
  }

  // Requests from other nodes (node/http/slice-requests.ts).

  /** A slice with its checksum, for another node; undefined if this node lacks it. */
  async readOwnSlice(request: string): Promise<Sealed | undefined> {
    const [name = '', object] = request.split(FETCH_MARK);
    if (!isSliceName(name)) return undefined;
    const read =
      object === undefined
        ? this.#slices.read(name)
        : within(
            PEER_FETCH_MS,
            this.#reads.fetchForPeer(Buffer.from(object, 'base64url').toString(), name, new AbortController().signal),
          );
    const bytes = await read;
    if (bytes === 'timeout') return undefined;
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
}
