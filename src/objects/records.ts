/**
 * The records that describe buckets, objects and uploads. Each is a register under a reserved name, which applications
 * cannot see. Records replicate like all data; the bytes of the objects (blobs) do not.
 *
 *   obj/bucket/BUCKET              when the bucket was created
 *   obj/object/BUCKET/KEY          the present version of an object. In a bucket with a backing store: a change that
 *                                  has not been uploaded there yet
 *   obj/backed/BUCKET/KEY          an object as it is in the backing store
 *   obj/tombstone/BUCKET/KEY       the timestamp of a write that was deleted from the backing store (tombstones.ts)
 *   obj/upload/BUCKET/ID           an object that is being uploaded in parts
 *   obj/part/BUCKET/ID/NUMBER      one of its parts
 *   obj/saved/BUCKET/KEY           the version of a document that the bucket has received (backed-collections.ts)
 *
 * Names of buckets contain no slash, so names are unambiguous.
 */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { checkBucket } from '../base/bucket-name.js';
import { MerganserError } from '../base/error.js';
import { hashText } from '../base/hash.js';
import { HybridClock } from '../base/hlc.js';
import { MAX_KEY_BYTES } from '../base/limits.js';
import { fitsInBytes, isWellFormed } from '../base/text.js';
import type { Engine } from '../store/engine.js';
import type { Synchronous } from '../store/store.js';
import type { Register } from '../store/handles/register.js';
import type { ObjectInfo, Part, StoredHeaders, Upload } from './object-store.js';
import type { Blob } from './slices/slice.js';
import { SplitMap } from './slices/split-map.js';
import { Turn } from './turn.js';

/** The beginning of the names of all records. */
const ROOT = 'obj';
/** The number of names that are read from the index at once. */
const PAGE = 500;
/** The most names in one batch of `#unreported`. Rehashing a single huge `Set` would block the event loop. */
const BATCH_NAMES = 4096;
/**
 * The kinds of records that refer to blobs. A blob moves through them only in this order: from a part to the completed
 * object, and then to the object in the backing store. `eachBlob` relies on that.
 */
const KINDS_WITH_BLOBS = ['part', 'object', 'backed'] as const;
/** The numbers of parts, up to 10,000, are padded to this length, so that their names sort by number. */
const PART_DIGITS = 5;

/** The fields that a change has only in a bucket with a backing store. */
export interface UploadPlan {
  /** The node that writes the change to the backing store, as long as it is up. */
  readonly uploader?: string;
  /** Orders the changes of an object in the backing store (write-order.ts). */
  readonly timestamp?: number;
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

export function isDeletion(record: ChangeRecord): record is Deletion {
  return 'isDeleted' in record;
}

export interface BackedRecord extends ObjectRecord {
  /** The ETag in the backing store, which can differ from that of the object. */
  readonly backedEtag: string;
  /** When this record was made from an answer of the backing store, in milliseconds since 1970. */
  readonly checked: number;
}

export interface UploadRecord extends Omit<Upload, 'id'> {
  readonly headers: StoredHeaders;
}

export interface PartRecord extends Omit<Part, 'number'> {
  readonly blob: Blob;
  /** Set if the bytes are only in the memory of one node. Completing the upload then waits for the backing store. */
  readonly isAtRisk?: true;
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
  /** Set for a register, which a cache may evict. */
  readonly isRegister?: true;
  /** Set if the register was written as part of a cache, which not all nodes may have declared. */
  readonly isCached?: true;
  /** When the document expires, in milliseconds since 1970. */
  readonly expires?: number;
  /** Set if the saved change is a deletion; `md5` is then empty. A hybrid timestamp, which tells deletions apart. */
  readonly deleted?: number;
}

/** The kinds of records that can be watched. */
export type RecordKind = 'object' | 'backed' | 'tombstone' | 'upload' | 'part' | 'saved';

/** The fields of all records that a search for blobs reads. */
export type AnyRecord = Partial<Pick<ObjectRecord, 'blobs' | 'uploader'> & Pick<PartRecord, 'blob'>>;

/** @param name without the kind of the record, such as `BUCKET/KEY` */
type RecordVisitor = (name: string, record: AnyRecord) => void;

export class Records {
  readonly #store: Engine;
  readonly #steadyTimestamps = new HybridClock(() => this.steadyTime());
  /** The names of the changed records that `watchObjects` has not reported yet, in batches, oldest first. */
  readonly #unreported: Set<string>[] = [];

  constructor(store: Engine) {
    this.#store = store;
  }

  /** Whether the node refuses all writes, because it is stopping or was evicted. */
  get isFenced(): boolean {
    return this.#store.isFenced;
  }

  /** Whole milliseconds since 1970, without the unconfirmed jumps of the wall clock (store/expiry/steady-clock.ts). */
  steadyTime(): number {
    return Math.floor(this.#store.replica.expiryIndex.clock.now());
  }

  /**
   * A new hybrid timestamp: later than those of all writes that this node has made or received (base/hlc.ts). It does
   * not follow an unconfirmed jump back of the wall clock, because older changes would then seem to be later.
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

  backed(bucket: string, key: string): Register<BackedRecord> {
    return this.#register(`backed/${bucket}/${checkObjectKey(key)}`);
  }

  tombstone(bucket: string, key: string): Register<number> {
    return this.#register(`tombstone/${bucket}/${checkObjectKey(key)}`);
  }

  /** @param key the key of the document in the database, not the key of its object */
  saved(bucket: string, key: string): Register<SavedRecord> {
    return this.#register(`saved/${bucket}/${key}`);
  }

  /**
   * Calls `changed` after a record has changed, here or at another node, until the signal is aborted. Many changes are
   * reported over several turns of the event loop, so that clients are served in between. `changed` must not throw.
   *
   * Reports pause while a large frame from a peer is being merged (`replica.overlay`), because the work that they cause
   * would make the merge many times longer. The merge is urgent: until it ends, the node replicates no writes, and so
   * cannot acknowledge writes of objects.
   */
  watchObjects(changed: (kind: RecordKind, bucket: string, key: string) => void, signal: AbortSignal): void {
    const batches = this.#unreported;
    // The names of all batches. Each name waits only once, however often its record changes.
    const waiting = new SplitMap<true>((name) => hashText(name) & 0xff);
    const report = (): void => {
      const turn = new Turn();
      for (let names = batches[0]; names !== undefined; names = batches[0]) {
        for (const name of names) {
          if (signal.aborted) return void batches.splice(0);
          if (turn.isOver || this.#store.replica.overlay !== undefined) return void setImmediate(report);
          const [, kind = '', bucket = '', ...keyParts] = name.split('/');
          if (kind !== 'bucket') changed(kind as RecordKind, bucket, keyParts.join('/'));
          names.delete(name);
          waiting.delete(name);
        }
        batches.shift();
      }
    };
    this.#store.watchReservedNames(ROOT, (name) => {
      if (signal.aborted || waiting.has(name)) return;
      waiting.set(name, true);
      const last = batches.at(-1);
      // The first waiting name schedules the report. Reporting is deferred, because this callback runs in the middle of
      // a change, when the database must not be used. The extra microtask queues the report behind the step that
      // replicates or acknowledges the change, so that a waiting client is served first.
      if (last === undefined) queueMicrotask(() => setImmediate(report));
      if (last === undefined || last.size >= BATCH_NAMES) batches.push(new Set([name]));
      else last.add(name);
    });
  }

  upload(bucket: string, id: string): Register<UploadRecord> {
    return this.#register(`upload/${bucket}/${id}`);
  }

  part(bucket: string, id: string, number: number): Register<PartRecord> {
    return this.#register(`part/${bucket}/${id}/${String(number).padStart(PART_DIGITS, '0')}`);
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

  /** Deletes a `backed` record, also without free memory. Does nothing on a fenced (stopping or evicted) node. */
  forgetBacked(bucket: string, key: string): void {
    if (!this.#store.isFenced) this.backed(bucket, key).delete();
  }

  /** Like `forgetBacked`, for the record of a part. */
  forgetPart(bucket: string, id: string, number: number): void {
    if (!this.#store.isFenced) this.part(bucket, id, number).delete();
  }

  bucketNames(): Promise<string[]> {
    return this.#names('bucket/');
  }

  async hasObjects(bucket: string): Promise<boolean> {
    return (await this.#names(`object/${bucket}/`, { limit: 1 })).length > 0;
  }

  /** Up to `limit` keys of objects, in the order of their bytes. */
  objectKeys(bucket: string, prefix: string, after: string, limit: number): Promise<string[]> {
    return this.#names(`object/${bucket}/`, { prefix, after, limit });
  }

  /** The keys of all objects in a backing store that have a record. */
  backedKeys(bucket: string): Promise<string[]> {
    return this.#names(`backed/${bucket}/`);
  }

  tombstoneKeys(bucket: string): Promise<string[]> {
    return this.#names(`tombstone/${bucket}/`);
  }

  /** The buckets and keys of up to `limit` saved documents, as `BUCKET/KEY`. */
  savedNames(prefix: string, after: string, limit: number): Promise<string[]> {
    return this.#names('saved/', { prefix, after, limit });
  }

  uploadIds(bucket: string): Promise<string[]> {
    return this.#names(`upload/${bucket}/`);
  }

  async partNumbers(bucket: string, id: string): Promise<number[]> {
    return (await this.#names(`part/${bucket}/${id}/`)).map(Number);
  }

  /** The parts of all uploads, as `BUCKET/ID/NUMBER`. */
  partNames(): Promise<string[]> {
    return this.#names('part/');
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
   * Like `eachBlob`, but then waits until `watchObjects` has reported all changes made during the scan. The scan misses
   * a record that is written behind its position, so each blob reaches either `visit` or the watcher.
   */
  async eachBlobThenAwaitWatcher(
    visit: (blob: Blob, isBacked: boolean) => void,
    visitObject?: RecordVisitor,
  ): Promise<void> {
    await this.eachBlob(visit, visitObject);
    const last = this.#unreported.at(-1);
    while (this.#unreported.some((batch) => batch === last)) await nextTurn();
  }

  async #eachBlobOf(kind: RecordKind, visit: (blob: Blob) => void, visitRecord?: RecordVisitor): Promise<void> {
    const start = `${ROOT}/${kind}/`;
    const turn = new Turn();
    for (let after = ''; ;) {
      const names = await turn.run(this.#store.reservedNamesInSteps(start, after, PAGE));
      for (const name of names) {
        const record = this.#store.reservedRegister<AnyRecord>(name).get() ?? {};
        visitRecord?.(name.slice(start.length), record);
        // The record of a part has one `blob`, and the record of an object has `blobs`.
        const { blobs = [], blob } = record;
        for (const referenced of blob === undefined ? blobs : [blob]) visit(referenced);
        if (turn.isOver) await turn.next();
      }
      if (names.length < PAGE) return;
      after = names.at(-1) as string;
    }
  }

  /** The sorted names in a folder such as `bucket/`. The results, `prefix` and `after` are relative to the folder. */
  async #names(folder: string, { prefix = '', after = '', limit = Number.POSITIVE_INFINITY } = {}): Promise<string[]> {
    const start = `${ROOT}/${folder}`;
    const turn = new Turn();
    const names: string[] = [];
    for (let from = after === '' ? '' : start + after; ;) {
      const wanted = Math.min(PAGE, limit - names.length);
      const page = await turn.run(this.#store.reservedNamesInSteps(start + prefix, from, wanted));
      for (const name of page) names.push(name.slice(start.length));
      if (page.length < wanted || names.length === limit) return names;
      from = page.at(-1) as string;
      if (turn.isOver) await turn.next();
    }
  }
}

/** Errors: BAD_KEY, KEY_TOO_LONG. */
function checkObjectKey(key: string): string {
  if (key === '') throw new MerganserError('BAD_KEY', 'the key of an object is empty');
  if (!isWellFormed(key)) throw new MerganserError('BAD_KEY', 'the key of an object contains a lone surrogate');
  if (!fitsInBytes(key, MAX_KEY_BYTES))
    throw new MerganserError('KEY_TOO_LONG', `the key of an object takes more than ${MAX_KEY_BYTES} bytes`);
  return key;
}
