/**
 * The metadata of object storage: the *records* that describe buckets, objects and uploads. Each record is a register
 * (a single replicated value) under a reserved name, which applications cannot see. Records replicate like all data;
 * the bytes of the objects (*blobs*) do not.
 *
 * A bucket can have a *backing store*, such as S3, to which changes are uploaded. Documents of the database can also be
 * *saved* as objects in a bucket.
 *
 *   obj/bucket/BUCKET              when the bucket was created
 *   obj/object/BUCKET/KEY          the present version of an object. In a bucket with a backing store: a change that
 *                                  has not been uploaded there yet
 *   obj/replaced/BUCKET/ID         a change that was replaced before its upload (replaced-changes.ts)
 *   obj/backed/BUCKET/KEY          an object as it is in the backing store
 *   obj/tombstone/BUCKET/KEY       the timestamp of a write that was deleted from the backing store (tombstones.ts)
 *   obj/upload/BUCKET/ID           an object that is being uploaded in parts
 *   obj/part/BUCKET/ID/NUMBER      one of its parts
 *   obj/saved/BUCKET/KEY           the version of a document that the bucket has received (saved-records.ts)
 *
 * Names of buckets contain no slash, so names are unambiguous.
 *
 * `Records` has an accessor for each kind of record, a watcher for changes, and listings. The watcher and the listings
 * can take long, so they use a `Turn`: a time budget of a few milliseconds, after which they yield to the event loop.
 */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { checkBucket } from '../../base/bucket-name.js';
import { MerganserError } from '../../base/error.js';
import { HybridClock } from '../../base/hlc.js';
import { MAX_OBJECT_KEY_BYTES } from '../../base/limits.js';
import { fitsInBytes, isWellFormed } from '../../base/text.js';
import type { Engine } from '../../store/engine.js';
import { RESERVED } from '../../store/replica/reserved-names.js';
import type { Synchronous } from '../../store/api/store.js';
import type { Register } from '../../store/data-types/handles/register.js';
import type { ObjectInfo, Part, StoredHeaders, Upload } from '../object-store.js';
import { RecordChanges } from './record-changes.js';
import type { Blob } from '../slices/slice.js';
import { Turn } from '../../system/turn.js';

/** The beginning of the names of all records. */
const ROOT = RESERVED.objectRecords.prefix.slice(0, -1);
/** The number of names that are read from the index at once. */
const NAMES_PER_PAGE = 500;
/**
 * The kinds of records that refer to blobs. A blob moves through them only in this order: from a part to the completed
 * object, and then to the object in the backing store. `eachBlob` relies on that.
 */
const KINDS_WITH_BLOBS = ['part', 'object', 'replaced', 'backed'] as const;
/** The numbers of parts, up to 10,000, are padded to this length, so that their names sort by number. */
const PART_DIGITS = 5;

/** The fields that a change has only in a bucket with a backing store. */
export interface UploadPlan {
  /** The node that writes the change to the backing store, as long as it is up. */
  readonly uploader?: string;
  /** Orders the changes of an object in the backing store (write-order.ts). */
  readonly timestamp?: number;
  /** When the request began (change-order.ts); by default `timestamp`. With 0, the change waits for no other. */
  readonly began?: number;
  /** Set if the change is acknowledged only after its upload, so that no other change waits for it. */
  readonly isAwaited?: true;
  readonly isDocument?: true;
  /** The ETag that the backing store was known to have before the change. */
  readonly replaces?: string;
}

export interface ObjectRecord extends Omit<ObjectInfo, 'key'>, UploadPlan {
  /** The bytes of the object: one blob, or one for each part of an upload. */
  readonly blobs: readonly Blob[];
  /** One for each part, if the object has a checksum. */
  readonly partChecksums?: readonly string[];
}

/** Marks an object as deleted, until the backing store has deleted it too. */
export interface Deletion extends UploadPlan {
  readonly isDeleted: true;
  readonly modified: number;
}

export type ChangeRecord = ObjectRecord | Deletion;

export interface ReplacedRecord {
  readonly key: string;
  readonly change: ChangeRecord;
}

export function blobsOf(record: ChangeRecord | undefined): readonly Blob[] {
  return record === undefined || isDeletion(record) ? [] : record.blobs;
}

export function infoOf(key: string, { size, etag, modified, headers }: ObjectRecord): ObjectInfo {
  return { key, size, etag, modified, headers };
}

export function isDeletion(record: ChangeRecord): record is Deletion {
  return 'isDeleted' in record;
}

export interface BackedRecord extends ObjectRecord {
  /** The ETag in the backing store, which can differ from that of the object. */
  readonly backedEtag: string;
  /** When this record was made from an answer of the backing store, in milliseconds since 1970. */
  readonly checked: number;
}

/** An unfinished upload in the backing store, which has the parts that bypass the cache. */
export interface Staging {
  readonly id: string;
  readonly timestamp: number;
}

export interface UploadRecord extends Omit<Upload, 'id'> {
  readonly headers: StoredHeaders;
  readonly staging?: Staging;
}

export interface PartRecord extends Omit<Part, 'number'> {
  readonly blob: Blob;
  /** Set if the bytes are only in the memory of one node. Completing the upload then waits for the backing store. */
  readonly isAtRisk?: true;
  /** Set if only the backing store has the bytes. */
  readonly staged?: Staging & { readonly etag: string };
}

/**
 * Identifies the backing store and the version of a document's object. store-places.ts uses these fields to detect
 * nodes that are configured with different stores.
 */
export interface SavedOrigin {
  /** A hash of the address of the backing store at which the object was saved or loaded. */
  readonly place?: number | undefined;
  /** The hybrid timestamp of the object; undefined if another program has written it. */
  readonly timestamp?: number | undefined;
  /** The CRC-32 of an object without a timestamp. */
  readonly crc?: number | undefined;
}

export interface SavedRecord extends SavedOrigin {
  /** The checksum of the saved version (document-objects.ts). */
  readonly md5: string;
  /** Set if the document is a register rather than a map. A cache may evict registers. */
  readonly isRegister?: true;
  /**
   * Set if the register belongs to a cache, so a missing value may have been evicted rather than deleted. The record
   * states this because not every node may have declared the cache.
   */
  readonly isCached?: true;
  /** When the document expires, in milliseconds since 1970. */
  readonly expires?: number;
  /** For a deleted document, the hybrid timestamp that identifies the deletion. `md5` is empty in that case. */
  readonly deleted?: number;
  /** Set if the document was created without loading its object, whose fields it may lack (unloaded-documents.ts). */
  readonly isPartial?: true;
}

/** The kinds of records that can be watched. */
export type RecordKind = 'object' | 'backed' | 'tombstone' | 'upload' | 'part' | 'saved' | 'replaced';

/** The fields of all records that a search for blobs reads. */
export type AnyRecord = Partial<
  Pick<ObjectRecord, 'blobs' | 'uploader'> & Pick<PartRecord, 'blob' | 'staged'> & Pick<ReplacedRecord, 'change'>
>;

/** @param name without the kind of the record, such as `BUCKET/KEY` */
type RecordVisitor = (name: string, record: AnyRecord) => void;

type NameRange = { readonly prefix?: string; readonly after?: string; readonly limit?: number };

export class Records {
  readonly #store: Engine;
  readonly #steadyTimestamps = new HybridClock(() => this.steadyTime());
  readonly #changes: RecordChanges;

  constructor(store: Engine) {
    this.#store = store;
    this.#changes = new RecordChanges(store);
  }

  /** Whether the node refuses all writes, because it is stopping or was evicted. */
  get isFenced(): boolean {
    return this.#store.isFenced;
  }

  /** Whole milliseconds since 1970. Unlike the wall clock, this time ignores a sudden jump until it is confirmed. */
  steadyTime(): number {
    return Math.floor(this.#store.replica.expiryIndex.clock.now());
  }

  /**
   * A new timestamp of the hybrid logical clock. The replica's clock makes it later than all writes that this node has
   * made or received. `#steadyTimestamps` keeps it from following a backward jump of the wall clock, which would make a
   * new change seem older than earlier changes.
   */
  nextTimestamp(): number {
    return Math.max(this.#steadyTimestamps.next(), this.#store.replica.clock.next());
  }

  bucket(bucket: string): Register<{ readonly created: number }> {
    return this.#register(`bucket/${checkBucket(bucket)}`);
  }

  object(bucket: string, key: string): Register<ChangeRecord> {
    return this.#register(`object/${bucket}/${checkObjectKey(key)}`);
  }

  /** The record of an object that was written to the cluster; undefined if there is none, or it marks a deletion. */
  writtenObject(bucket: string, key: string): ObjectRecord | undefined {
    const record = this.object(bucket, key).get();
    return record === undefined || isDeletion(record) ? undefined : record;
  }

  backed(bucket: string, key: string): Register<BackedRecord> {
    return this.#register(`backed/${bucket}/${checkObjectKey(key)}`);
  }

  replaced(bucket: string, id: string): Register<ReplacedRecord> {
    return this.#register(`replaced/${bucket}/${id}`);
  }

  tombstone(bucket: string, key: string): Register<number> {
    return this.#register(`tombstone/${bucket}/${checkObjectKey(key)}`);
  }

  upload(bucket: string, id: string): Register<UploadRecord> {
    return this.#register(`upload/${bucket}/${id}`);
  }

  part(bucket: string, id: string, number: number): Register<PartRecord> {
    return this.#register(`part/${bucket}/${id}/${String(number).padStart(PART_DIGITS, '0')}`);
  }

  /** @param key the key of the document in the database, not the key of its object */
  saved(bucket: string, key: string): Register<SavedRecord> {
    return this.#register(`saved/${bucket}/${key}`);
  }

  /**
   * Calls `changed` after a record has changed, here or at another node, until the signal is aborted. Many changes are
   * reported over several turns of the event loop, so that clients are served in between. `changed` must not throw.
   */
  watchObjects(changed: (kind: RecordKind, bucket: string, key: string) => void, signal: AbortSignal): void {
    const report = (name: string): void => {
      const [, kind = '', bucket = '', ...keyParts] = name.split('/');
      // A stored record can have the kind `restored`.
      if (kind !== 'bucket' && kind !== 'restored') changed(kind as RecordKind, bucket, keyParts.join('/'));
    };
    this.#changes.watch(ROOT, report, signal);
  }

  #register<T>(name: string): Register<T> {
    return this.#store.reservedRegister<T>(`${ROOT}/${name}`);
  }

  /**
   * Runs changes as one transaction. Refuses them if the node is short of memory. Errors: OUT_OF_MEMORY,
   * SHUTTING_DOWN and others with which the node refuses writes.
   */
  write<T>(change: () => Synchronous<T>): T {
    this.#store.checkMemory();
    return this.#store.transaction<T>(change);
  }

  /**
   * Like `write`, for optional changes such as cache entries: returns false instead of throwing if they are refused.
   */
  tryWrite(change: () => void): boolean {
    try {
      this.write(change);
      return true;
    } catch (error) {
      if (error instanceof MerganserError) return false;
      throw error;
    }
  }

  /** Deletes a `backed` record, even if the node is short of memory. Does nothing if the node refuses all writes. */
  forgetBacked(bucket: string, key: string): void {
    if (!this.#store.isFenced) this.backed(bucket, key).delete();
  }

  /** Like `forgetBacked`, for the record of a part. */
  forgetPart(bucket: string, id: string, number: number): void {
    if (!this.#store.isFenced) this.part(bucket, id, number).delete();
  }

  bucketNames(): Promise<string[]> {
    return this.#listNames('bucket/');
  }

  async hasObjects(bucket: string): Promise<boolean> {
    return (await this.#listNames(`object/${bucket}/`, { limit: 1 })).length > 0;
  }

  /** Up to `limit` keys of objects, in the order of their bytes. */
  objectKeys(bucket: string, prefix: string, after: string, limit: number): Promise<string[]> {
    return this.#listNames(`object/${bucket}/`, { prefix, after, limit });
  }

  /** The keys of all objects in a backing store that have a record. */
  backedKeys(bucket: string, page?: NameRange): Promise<string[]> {
    return this.#listNames(`backed/${bucket}/`, page);
  }

  replacedIds(bucket: string): Promise<string[]> {
    return this.#listNames(`replaced/${bucket}/`);
  }

  tombstoneKeys(bucket: string): Promise<string[]> {
    return this.#listNames(`tombstone/${bucket}/`);
  }

  /** The documents that have a saved record. @param prefix the beginning of `BUCKET/KEY` */
  async *savedKeys(prefix: string): AsyncGenerator<readonly [bucket: string, key: string], void> {
    const turn = new Turn();
    for await (const page of this.#pages('saved/', { prefix }, turn))
      for (const name of page) {
        if (turn.isOver) await turn.next();
        yield [name.slice(0, name.indexOf('/')), name.slice(name.indexOf('/') + 1)];
      }
  }

  uploadIds(bucket: string): Promise<string[]> {
    return this.#listNames(`upload/${bucket}/`);
  }

  async partNumbers(bucket: string, id: string): Promise<number[]> {
    return (await this.#listNames(`part/${bucket}/${id}/`)).map(Number);
  }

  /** The parts of all uploads, as `BUCKET/ID/NUMBER`. */
  partNames(): Promise<string[]> {
    return this.#listNames('part/');
  }

  /**
   * Calls `visit` with each blob to which a record refers, and whether a backing store has it. Clients are served in
   * between. A blob that moves to another kind of record meanwhile is not missed, because the kinds are scanned in the
   * order in which blobs move. Cost: some microseconds per record.
   * @param visitObject receives each record of the kind `object`
   */
  async eachBlob(visit: (blob: Blob, isBacked: boolean) => void, visitObject?: RecordVisitor): Promise<void> {
    for (const kind of KINDS_WITH_BLOBS)
      await this.#eachBlobOf(
        kind,
        (blob) => visit(blob, kind === 'backed'),
        kind === 'object' ? visitObject : undefined,
      );
  }

  /**
   * Like `eachBlob`, but then waits until `watchObjects` has reported all changes made during the scan. The scan alone
   * misses a new record with a name that it has already passed. After the wait, every blob has reached either `visit`
   * or the watcher.
   */
  async eachBlobThenAwaitWatcher(
    visit: (blob: Blob, isBacked: boolean) => void,
    visitObject?: RecordVisitor,
  ): Promise<void> {
    await this.eachBlob(visit, visitObject);
    await this.reported();
  }

  /** Resolves once `watchObjects` has reported all changes so far. */
  async reported(): Promise<void> {
    const areReported = this.#changes.barrier();
    while (!areReported()) await nextTurn();
  }

  async #eachBlobOf(kind: RecordKind, visit: (blob: Blob) => void, visitRecord?: RecordVisitor): Promise<void> {
    const turn = new Turn();
    for await (const names of this.#pages(`${kind}/`, {}, turn))
      for (const name of names) {
        const record = this.#register<AnyRecord>(`${kind}/${name}`).get() ?? {};
        visitRecord?.(name, record);
        // The record of a part has one `blob`, and the record of an object has `blobs`.
        const { blobs = blobsOf(record.change) } = record;
        const blob = record.staged === undefined ? record.blob : undefined;
        for (const referenced of blob === undefined ? blobs : [blob]) visit(referenced);
        if (turn.isOver) await turn.next();
      }
  }

  async #listNames(folder: string, range: NameRange = {}): Promise<string[]> {
    const names: string[] = [];
    for await (const page of this.#pages(folder, range, new Turn())) names.push(...page);
    return names;
  }

  /** The sorted names in a folder such as `bucket/`. The results, `prefix` and `after` are relative to the folder. */
  async *#pages(folder: string, range: NameRange, turn: Turn): AsyncGenerator<string[], void> {
    const { prefix = '', after = '', limit = Infinity } = range;
    const start = `${ROOT}/${folder}`;
    for (let [from, left] = [after && start + after, limit]; left > 0; left -= NAMES_PER_PAGE) {
      const page = await turn.run(
        this.#store.reservedNamesInSteps(start + prefix, from, Math.min(NAMES_PER_PAGE, left)),
      );
      yield page.map((name) => name.slice(start.length));
      if (page.length < NAMES_PER_PAGE) return;
      from = page.at(-1) as string;
      if (turn.isOver) await turn.next();
    }
  }
}

/** Errors: BAD_KEY, KEY_TOO_LONG. */
export function checkObjectKey(key: string): string {
  if (key === '') throw new MerganserError('BAD_KEY', 'the key of an object is empty');
  if (!isWellFormed(key)) throw new MerganserError('BAD_KEY', 'the key of an object contains a lone surrogate');
  if (!fitsInBytes(key, MAX_OBJECT_KEY_BYTES))
    throw new MerganserError('KEY_TOO_LONG', `the key of an object takes more than ${MAX_OBJECT_KEY_BYTES} bytes`);
  return key;
}
