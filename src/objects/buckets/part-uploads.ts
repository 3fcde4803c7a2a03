/**
 * Objects that are uploaded in parts (the multipart uploads of S3). The bytes of each part are stored as a blob, and a
 * replicated record describes the part. When the upload is complete, the record of the object refers to these blobs,
 * so no byte is copied. A part for which the cache has no room, or that is copied within the backing store, is
 * *staged* instead: it goes to an upload in that store, which `complete` finishes.
 *
 *   `create`     writes the upload's record
 *   `putPart`    stores a blob, and writes the part's record
 *   `complete`   replaces these records with the object's record, and releases the blobs of unused parts
 *   `abort`      deletes the records, and releases all blobs
 *
 * To *release* a blob means to allow its eviction. Other nodes can have copies of it, so every node watches the
 * records (`noteRecord`), and releases its own copies. If a node misses a record, for example during a restart, its
 * garbage collector (garbage.ts) finds the blob later.
 */
import { randomUUID } from 'node:crypto';
import { MerganserError } from '../../base/error.js';
import { compareUtf16 } from '../../base/text-order.js';
import type {
  BodyOptions,
  CompleteOptions,
  Condition,
  ObjectInfo,
  Part,
  StoredHeaders,
  Upload,
  Uploads,
} from '../object-store.js';
import {
  type ObjectRecord,
  type PartRecord,
  type Records,
  type UploadRecord,
  infoOf,
  type Staging,
} from '../records/records.js';
import { type Blob, MAX_RECORDED_CRCS, type SentBlob, newBlobId } from '../slices/slice.js';
import { etagOfParts } from '../blobs/etag.js';
import { checkKeyForParts } from '../blobs/named-blobs.js';
import { Turn } from '../../system/turn.js';
import { WorkQueue } from '../../system/work-queue.js';
import type { BackedBucket } from './backed-bucket.js';
import type { BackedPart, BackedSource } from '../backing/backing-store.js';
import { toBackingError } from '../backing/failure.js';
import { InOrder } from '../../system/in-order.js';
import { withTimestamp } from './write-order.js';

/** An upload that is not complete after this time is aborted, because its parts take room on the nodes. */
const ABANDONED_MS = 7 * 86_400_000;
/**
 * If an object has more parts than this, its record omits the checksums of each part, and which node received it.
 * Otherwise the record could exceed the size limit of a value. The receiving node is then no longer preferred as an
 * owner of the blob: a hash alone chooses the nodes that keep it (copies.ts).
 */
const MAX_DETAILED_PARTS = 3500;
/** The id of an upload begins with its time in milliseconds, in this many hexadecimal digits. */
const TIME_DIGITS = 12;

/** Both the weight of a listing and the capacity of the queue `#listings`. */
const ONE_LISTING = 1;

/** A part as a client names it. */
type NamedPart = Pick<Part, 'number' | 'etag'>;

/** Sends a body to the backing store if the cache has no room. `arrived` describes it once `part` is read. */
export type Bypass<T> = (part: BackedPart, arrived: () => SentBlob) => Promise<T>;

/** How the record of an object is written. */
export interface WriteOptions {
  /** The hybrid timestamp at which the request began; by default now. */
  readonly began?: number;
  /** The precondition for the existing object, as in `If-Match`. */
  readonly condition: Condition;
  /** Whether some of the bytes are only in the memory of one node. */
  readonly areBytesUnsaved: boolean;
  /** Whether the object is the saved form of a document. */
  readonly isDocument?: boolean;
  /** Runs in the same transaction as the write of the record, or after a direct write to the backing store. */
  readonly otherChanges?: (() => void) | undefined;
}

/** The functions of `Objects` (objects.ts) that uploads use. */
interface Storage {
  readonly now: () => number;
  readonly backed: (bucket: string) => BackedBucket | undefined;
  /** Resolves once the records written so far would survive a crash of this process. */
  readonly saved: () => Promise<unknown>;
  /** Resolves once this node has the records that the reachable nodes have now, or after a timeout. */
  readonly caughtUp: () => Promise<unknown>;
  /** Resolves once the present version of an object may be acknowledged. */
  finishChange(bucket: string, key: string): Promise<void>;
  /** Errors: NOT_FOUND if there is no such bucket; BAD_KEY if its backing store refuses the key. */
  checkTarget(bucket: string, key?: string): void;
  /** Allows the eviction of blobs, unless the object uses them: a concurrent request may have completed the upload. */
  releaseUnused(bucket: string, key: string, blobs: readonly Blob[]): void;
  /** Stores a body as a new blob. @param writeRecord writes a record that refers to the blob */
  storeBody<T>(
    bucket: string,
    body: AsyncIterable<Uint8Array>,
    options: BodyOptions & { readonly bypass?: Bypass<T> | undefined },
    writeRecord: (blob: SentBlob, areBytesUnsaved: boolean) => Promise<T>,
  ): Promise<T>;
  /** Writes the record of an object. */
  writeObject(bucket: string, key: string, record: ObjectRecord, options: WriteOptions): Promise<ObjectInfo>;
  /** Allows all nodes to evict a blob whose record was not written. */
  abandon(blob: Blob): void;
}

export class PartUploads implements Uploads {
  /** The replicated metadata. `upload`, `part` and `object` each return the register that holds one record. */
  readonly #records: Records;
  readonly #storage: Storage;
  /**
   * By `BUCKET/ID`: the key of each unfinished upload, and its blobs by part number. Once the records are deleted, only
   * this map tells `noteRecord` which blobs to release.
   */
  readonly #tracked = new Map<string, { readonly key: string; readonly blobs: Map<number, Blob> }>();
  /** One listing runs at a time, because each holds all uploads of its bucket in memory. */
  readonly #listings = new WorkQueue(ONE_LISTING);

  readonly #stagings = new InOrder();

  constructor(records: Records, storage: Storage) {
    this.#records = records;
    this.#storage = storage;
  }

  async create(bucket: string, key: string, headers: StoredHeaders): Promise<Upload> {
    // Refuses an invalid key before its parts arrive.
    this.#storage.checkTarget(bucket, key);
    // Refuses a content-addressed key, because the checksum of an object cannot be derived from those of its parts.
    checkKeyForParts(bucket, key);
    // Called only because it throws for an empty, malformed or overlong key.
    this.#records.object(bucket, key);
    // `now` is the wall clock, and `steadyTime` ignores a jump of that clock until the jump is confirmed. Either may
    // prove right, so take the later time. Otherwise `abortAbandoned` could end the upload too soon.
    const record = { key, created: Math.max(this.#storage.now(), this.#records.steadyTime()), headers };
    // Listings are ordered by id, and clients expect the oldest upload of a key first.
    const id = `${record.created.toString(16).padStart(TIME_DIGITS, '0')}-${randomUUID()}`;
    this.#records.write(() => this.#records.upload(bucket, id).set(record));
    await this.#storage.saved();
    return { id, key, created: record.created };
  }

  list(bucket: string, signal?: AbortSignal): Promise<readonly Upload[]> {
    return this.#listings.run(ONE_LISTING, signal, () => this.#readUploads(bucket));
  }

  async #readUploads(bucket: string): Promise<readonly Upload[]> {
    this.#storage.checkTarget(bucket);
    const ids = await this.#records.uploadIds(bucket);
    const uploads = ids.flatMap((id) => {
      const record = this.#records.upload(bucket, id).get();
      return record === undefined ? [] : { id, key: record.key, created: record.created };
    });
    return uploads.sort((a, b) => compareUtf16(a.key, b.key) || compareUtf16(a.id, b.id));
  }

  async putPart(
    bucket: string,
    id: string,
    number: number,
    body: AsyncIterable<Uint8Array>,
    options: BodyOptions,
  ): Promise<Part> {
    const { key } = await this.#awaitUpload(bucket, id);
    const uploads = this.#storage.backed(bucket)?.backing.uploads;
    const bypass: Bypass<Part> | undefined =
      uploads &&
      (async (part, arrived) => {
        const staging = await this.#stage(bucket, id, options.signal);
        const staged = { ...staging, etag: await uploads.put({ key, id: staging.id }, number, part, options.signal) };
        const blob = arrived();
        return this.#writePart(bucket, key, id, number, {
          ...this.#stagedPart(blob, blob.md5, staged),
          headers: options.headers,
        });
      });
    return this.#storage.storeBody(bucket, body, { ...options, bypass }, async (blob, areBytesUnsaved) => {
      const record = { size: blob.size, etag: blob.md5, modified: this.#storage.now(), headers: options.headers, blob };
      // `isAtRisk` makes `complete` wait for the backing store, because only one node has the bytes, in its memory.
      return this.#writePart(bucket, key, id, number, areBytesUnsaved ? { ...record, isAtRisk: true } : record);
    });
  }

  /** Copies a part within the backing store; undefined if that cannot do so. */
  async copyPart(
    bucket: string,
    id: string,
    number: number,
    source: Required<BackedSource>,
    signal: AbortSignal,
  ): Promise<Part | undefined> {
    const { key } = await this.#awaitUpload(bucket, id);
    const uploads = this.#storage.backed(bucket)?.backing.uploads;
    if (uploads?.copy === undefined) return undefined;
    const staging = await this.#stage(bucket, id, signal);
    const etag = await uploads.copy({ key, id: staging.id }, number, source, signal);
    if (etag === undefined) return undefined;
    const blob = { id: newBlobId(), size: source.range.end - source.range.start };
    return this.#writePart(bucket, key, id, number, this.#stagedPart(blob, etag, { ...staging, etag }));
  }

  #stagedPart(blob: Blob, etag: string, staged: Required<PartRecord>['staged']): PartRecord {
    // `isAtRisk` keeps an earlier release from acknowledging an object without bytes.
    return { size: blob.size, etag, modified: this.#storage.now(), headers: {}, blob, staged, isAtRisk: true };
  }

  /** Finds or begins the upload in the backing store. If several nodes begin one, they all use the earliest. */
  #stage(bucket: string, id: string, signal: AbortSignal): Promise<Staging> {
    const backed = this.#storage.backed(bucket) as BackedBucket;
    const register = this.#records.upload(bucket, id);
    const earliest = (): Staging | undefined =>
      register
        .values()
        .flatMap(({ staging }) => staging ?? [])
        .sort((a, b) => a.timestamp - b.timestamp || compareUtf16(a.id, b.id))[0];
    return this.#stagings.run(`${bucket}/${id}`, async () => {
      const { key, headers } = this.#requireUpload(bucket, id);
      let own: string | undefined;
      try {
        if (earliest() === undefined)
          own = await backed.backing.uploads?.begin(
            key,
            withTimestamp(headers, backed.nextTimestamp(key), 'direct'),
            signal,
          );
        const upload = this.#requireUpload(bucket, id);
        if (own !== undefined && earliest() === undefined)
          register.set({ ...upload, staging: { id: own, timestamp: this.#records.nextTimestamp() } });
        await this.#storage.caughtUp();
        this.#requireUpload(bucket, id);
        return earliest() as Staging;
      } finally {
        if (own !== undefined && own !== earliest()?.id) this.#abortStaging(bucket, key, own);
      }
    });
  }

  #abortStaging(bucket: string, key: string, id: string): void {
    this.#storage
      .backed(bucket)
      ?.backing.uploads?.abort({ key, id })
      .catch(() => undefined);
  }

  /** Sends the cached parts after the staged ones, and completes the upload in the backing store. */
  async #completeStaged(
    bucket: string,
    key: string,
    object: ObjectRecord,
    parts: readonly (PartRecord & { readonly number: number })[],
    { condition, otherChanges }: WriteOptions,
  ): Promise<ObjectInfo> {
    const backed = this.#storage.backed(bucket);
    const uploads = backed?.backing.uploads;
    const [id, ...others] = new Set(parts.flatMap(({ staged }) => staged?.id ?? []));
    if (backed === undefined || uploads === undefined || id === undefined || others.length > 0)
      throw toBackingError(new Error('it has the parts in different uploads; upload the object again'));
    await backed.sendDirectly(key, {
      headers: object.headers,
      condition,
      began: this.#records.nextTimestamp(),
      record: () => object,
      send: (write) => {
        const cached = backed.partsOf(object, write.signal);
        const all = parts.map(({ number, staged }, i) => ({
          ...(cached[i] as BackedPart),
          number,
          etag: staged?.etag,
        }));
        return uploads.complete({ key, id }, all, write);
      },
    });
    this.#records.write(() => otherChanges?.());
    return infoOf(key, object);
  }

  async #writePart(bucket: string, key: string, id: string, number: number, record: PartRecord): Promise<Part> {
    const register = this.#records.part(bucket, id, number);
    const previous = register.get();
    try {
      // The upload may have ended while the body arrived.
      this.#requireUpload(bucket, id);
      this.#records.write(() => register.set(record));
    } catch (error) {
      this.#storage.abandon(record.blob);
      throw error;
    }
    await this.#storage.saved();
    if (previous !== undefined) this.#storage.releaseUnused(bucket, key, [previous.blob]);
    return partOf(number, record);
  }

  async parts(bucket: string, id: string, expected?: readonly NamedPart[]): Promise<readonly Part[]> {
    return (await this.#arrivedParts(bucket, id, expected)).map(([number, record]) => partOf(number, record));
  }

  /** Creates the object from the `chosen` parts, and ends the upload. Errors: BAD_ARGUMENT, NOT_FOUND. */
  async complete(
    bucket: string,
    id: string,
    chosen: readonly NamedPart[],
    options: CompleteOptions,
  ): Promise<ObjectInfo> {
    const { key, headers: initialHeaders } = await this.#awaitUpload(bucket, id);
    const { headers = initialHeaders, partChecksums, ...condition } = options;
    const all = await this.#arrivedParts(bucket, id, chosen);
    const parts = chosen.map(({ number, etag }) => {
      const record = this.#records.part(bucket, id, number).get();
      if (record?.etag !== etag)
        throw new MerganserError('BAD_ARGUMENT', `part ${number} has not arrived, or was replaced`);
      return { ...record, number };
    });
    const object = this.#objectOf(parts, headers, partChecksums);
    const write = {
      condition,
      areBytesUnsaved: parts.some(({ isAtRisk }) => isAtRisk),
      otherChanges: () => this.#deleteRecords(bucket, id, all),
    };
    const info = await (parts.some(({ staged }) => staged)
      ? this.#completeStaged(bucket, key, object, parts, write)
      : this.#storage.writeObject(bucket, key, object, write));
    const used = new Set(chosen.map(({ number }) => number));
    this.#storage.releaseUnused(
      bucket,
      key,
      all.filter(([number]) => !used.has(number)).map(([, { blob }]) => blob),
    );
    return info;
  }

  #objectOf(
    parts: readonly PartRecord[],
    headers: StoredHeaders,
    partChecksums: CompleteOptions['partChecksums'],
  ): ObjectRecord {
    // The size of a record is limited, so a very large object omits details of its blobs.
    const isDetailed = parts.length <= MAX_DETAILED_PARTS;
    const hasRoomForCrcs = parts.reduce((sum, { blob }) => sum + (blob.crcs?.length ?? 0), 0) <= MAX_RECORDED_CRCS;
    const object = {
      size: parts.reduce((sum, { size }) => sum + size, 0),
      etag: etagOfParts(parts.map(({ etag }) => etag)),
      modified: this.#storage.now(),
      headers,
      blobs: parts.map(({ blob }) => {
        if (!isDetailed) return withoutDetails(blob);
        return hasRoomForCrcs ? blob : withoutCrcs(blob);
      }),
    };
    return isDetailed && partChecksums !== undefined ? { ...object, partChecksums } : object;
  }

  /**
   * Waits until the object is durable. `complete` can fail after it has written the object, so call this method before
   * reporting success to a client that retries.
   */
  confirm(bucket: string, key: string): Promise<void> {
    return this.#storage.finishChange(bucket, key);
  }

  async abort(bucket: string, id: string): Promise<void> {
    const { key } = await this.#awaitUpload(bucket, id);
    const all = await this.#arrivedParts(bucket, id);
    this.#deleteRecords(bucket, id, all);
    await this.#storage.saved();
    this.#storage.releaseUnused(
      bucket,
      key,
      all.map(([, { blob }]) => blob),
    );
  }

  /**
   * Releases the blobs of ended uploads and of replaced parts. Must be called when this node or another one has changed
   * the record of an upload or a part.
   * @param name the id of the upload; for a part, `ID/NUMBER`
   */
  noteRecord(bucket: string, name: string): void {
    const [id = '', number] = name.split('/');
    const upload = this.#records.upload(bucket, id).get();
    if (upload === undefined) this.#noteUploadEnded(bucket, id);
    else if (number !== undefined) this.#notePart(bucket, id, upload.key, Number(number));
  }

  #noteUploadEnded(bucket: string, id: string): void {
    const tracked = this.#tracked.get(`${bucket}/${id}`);
    this.#tracked.delete(`${bucket}/${id}`);
    if (tracked !== undefined) this.#storage.releaseUnused(bucket, tracked.key, [...tracked.blobs.values()]);
  }

  #notePart(bucket: string, id: string, key: string, number: number): void {
    const blob = this.#records.part(bucket, id, number).get()?.blob;
    if (blob === undefined) return;
    const tracked = this.#tracked.get(`${bucket}/${id}`) ?? { key, blobs: new Map<number, Blob>() };
    this.#tracked.set(`${bucket}/${id}`, tracked);
    const previous = tracked.blobs.get(number);
    tracked.blobs.set(number, blob);
    if (previous !== undefined && previous.id !== blob.id) this.#storage.releaseUnused(bucket, key, [previous]);
  }

  /** Deletes the records of parts that one node has received while another one ended their upload. */
  async deleteStrayParts(): Promise<void> {
    const turn = new Turn();
    for (const name of await this.#records.partNames()) {
      // Yield to the event loop every few milliseconds.
      if (turn.isOver) await turn.next();
      const [bucket = '', id = '', number] = name.split('/');
      if (this.#records.upload(bucket, id).get() === undefined) this.#records.forgetPart(bucket, id, Number(number));
    }
  }

  /** Aborts the uploads of a bucket that began at least a week ago. */
  async abortAbandoned(bucket: string): Promise<void> {
    try {
      for (const { id, created } of await this.list(bucket))
        if (this.#records.steadyTime() - created >= ABANDONED_MS) await this.abort(bucket, id);
    } catch (error) {
      // Ignore expected errors: another node has aborted the upload first, or this node is stopping. The next call
      // handles the remaining uploads.
      if (!(error instanceof MerganserError)) throw error;
    }
  }

  async describe(bucket: string, id: string): Promise<Pick<ObjectInfo, 'key' | 'headers'>> {
    const { key, headers } = await this.#awaitUpload(bucket, id);
    return { key, headers };
  }

  /**
   * The record of an upload. If it or an expected part is missing, first waits for the records of the other nodes,
   * because the client may have sent its earlier requests there. Errors: NOT_FOUND.
   */
  async #awaitUpload(bucket: string, id: string, expected: readonly NamedPart[] = []): Promise<UploadRecord> {
    const isHere = ({ number, etag }: NamedPart): boolean =>
      this.#records.part(bucket, id, number).get()?.etag === etag;
    if (this.#records.upload(bucket, id).get() === undefined || !expected.every(isHere)) await this.#storage.caughtUp();
    return this.#requireUpload(bucket, id);
  }

  /** Errors: NOT_FOUND. */
  #requireUpload(bucket: string, id: string): UploadRecord {
    this.#storage.checkTarget(bucket);
    const record = this.#records.upload(bucket, id).get();
    if (record === undefined) throw new MerganserError('NOT_FOUND', `there is no upload ${id} in ${bucket}`);
    return record;
  }

  /** The records of the parts that have arrived, by number. Errors: NOT_FOUND. */
  async #arrivedParts(bucket: string, id: string, expected?: readonly NamedPart[]): Promise<[number, PartRecord][]> {
    await this.#awaitUpload(bucket, id, expected);
    const numbers = await this.#records.partNumbers(bucket, id);
    return numbers.flatMap((number): [number, PartRecord][] => {
      const record = this.#records.part(bucket, id, number).get();
      return record === undefined ? [] : [[number, record]];
    });
  }

  #deleteRecords(bucket: string, id: string, parts: readonly [number, PartRecord][]): void {
    // After a completion in the backing store, the abort finds nothing.
    for (const { key, staging } of this.#records.upload(bucket, id).values())
      if (staging !== undefined) this.#abortStaging(bucket, key, staging.id);
    this.#records.upload(bucket, id).delete();
    for (const [number] of parts) this.#records.part(bucket, id, number).delete();
  }
}

function withoutCrcs(blob: Blob): Blob {
  return { ...withoutDetails(blob), ...(blob.node !== undefined && { node: blob.node }) };
}

function withoutDetails({ id, size, md5 }: Blob): Blob {
  return { id, size, ...(md5 !== undefined && { md5 }) };
}

function partOf(number: number, { size, etag, modified, headers }: PartRecord): Part {
  return { number, size, etag, modified, headers };
}
