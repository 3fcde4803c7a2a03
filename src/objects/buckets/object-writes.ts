/**
 * Writes and deletes objects. objects.ts explains records, blobs and slices.
 *
 * A write first stores the bytes and then the record, so a record never refers to bytes that do not exist. Bytes
 * without a record remain after a crash, and when an object is replaced or deleted; garbage.ts removes them.
 *
 * A write is answered when it would survive the end of this process: on the disk, on another node, or else in the
 * backing store. It does not wait for other regions. Instead, a reader that finds no object waits for their records.
 *
 * Example: a `put` into a bucket with a backing store.
 *
 *   1. `storeBody` stores the slices here and on other nodes.
 *   2. `writeObject` writes the 'object' record.
 *   3. `finishChange` waits until the record is safe, and queues the upload. The client gets its answer.
 *   4. After the upload, a 'backed' record replaces the 'object' record, and the slices are released.
 */
import type { BackedBucket, DirectWrite } from './backed-bucket.js';
import type { DocumentSave } from '../documents/backed-collections.js';
import type { BlobKeeper } from '../blobs/blob-keeper.js';
import { storeBody } from '../blobs/body.js';
import { withSpooled } from './spooled-upload.js';
import type { BucketDirectory } from './bucket-directory.js';
import type { Cluster, Copies } from '../blobs/copies.js';
import { checkCondition } from './condition.js';
import type { Garbage } from '../blobs/garbage.js';
import { verifyBodyAgainstKey } from '../blobs/named-blobs.js';
import type { BodyOptions, Condition, ObjectInfo, PutOptions } from '../object-store.js';
import type { ObjectsOptions } from '../objects-options.js';
import type { WriteOptions, Bypass } from './part-uploads.js';
import { type ChangeRecord, infoOf, isDeletion, type ObjectRecord, type Records, blobsOf } from '../records/records.js';
import {
  type Blob,
  crcOf,
  MAX_RECORDED_CRCS,
  newBlobId,
  type SentBlob,
  SLICE_BYTES,
  sliceNamesOf,
} from '../slices/slice.js';
import type { Slices } from '../slices/slices.js';
import type { IncomingBody } from '../blobs/slow-uploads.js';
import { PassingBlob } from './passing-blob.js';
import type { BackedPart } from '../backing/backing-store.js';
import { MerganserError } from '../../base/error.js';

interface NodeServices {
  readonly options: ObjectsOptions;
  readonly records: Records;
  readonly slices: Slices;
  readonly garbage: Garbage;
  readonly copies: Copies;
  readonly backed: ReadonlyMap<string, BackedBucket>;
  readonly cluster: Cluster;
  readonly directory: BucketDirectory;
  readonly keeper: BlobKeeper;
}

export class ObjectWrites {
  readonly #node: NodeServices;
  /** The bodies that clients send now. */
  readonly incomingBodies: Set<IncomingBody> = new Set();

  /** The direct writes in flight, whose bytes become evictable when they end. */
  readonly #directWrites = new Set<Promise<void>>();

  constructor(node: NodeServices) {
    this.#node = node;
  }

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
    // Documents are saved in no order, so their writes wait for nothing.
    const began = save === undefined ? this.#node.records.nextTimestamp() : 0;
    if (!this.#node.directory.has(bucket)) await this.#node.options.caughtUp();
    this.#node.directory.checkTarget(bucket, typeof key === 'string' ? key : undefined);
    const condition = { ...(ifMatch && { ifMatch }), ...(ifNoneMatch && { ifNoneMatch }) };
    // Refuses early, before the body arrives. `writeObject` checks the condition again.
    if (typeof key === 'string' && !this.#node.backed.has(bucket)) this.#checkCondition(bucket, key, condition);
    // In the bucket `blobs`, a key can be a checksum, which the body must match.
    const checked = typeof key === 'string' ? verifyBodyAgainstKey(bucket, key, body) : body;
    const recordOf = (blob: SentBlob): ObjectRecord => ({
      size: blob.size,
      etag: blob.md5,
      modified: this.#node.options.now(),
      headers,
      blobs: [blob],
    });
    const backed = this.#node.backed.get(bucket);
    let bypass: Bypass<ObjectInfo> | undefined;
    const sendDirectly = async (
      name: string,
      arrived: () => SentBlob,
      send: DirectWrite['send'],
    ): Promise<ObjectInfo> => {
      let record!: ObjectRecord;
      await backed?.sendDirectly(name, {
        headers,
        condition,
        began,
        send,
        record: () => (record = recordOf(arrived())),
      });
      return infoOf(name, record);
    };
    const isSpooled = typeof key !== 'string' || bodyOptions.size === undefined;
    if (backed !== undefined && save === undefined && !isSpooled)
      bypass = (part, arrived) => sendDirectly(key, arrived, (write) => backed.backing.write(key, [part], write));
    else if (backed?.backing.uploads !== undefined && save === undefined)
      bypass = (part, arrived) =>
        withSpooled(backed.backing, part.read(), bodyOptions.signal, (create) => {
          const name = typeof key === 'string' ? key : key();
          return sendDirectly(name, arrived, (write) => create(name, arrived(), write));
        });
    return this.storeBody(
      bucket,
      checked,
      { ...bodyOptions, headers, bypass, isSpooled },
      async (blob, areBytesUnsaved) => {
        const record = recordOf(blob);
        const name = typeof key === 'string' ? key : key();
        const isDocument = save !== undefined;
        try {
          return await this.writeObject(bucket, name, record, {
            condition,
            areBytesUnsaved,
            isDocument,
            began,
            ...(save && { otherChanges: save }),
          });
        } catch (error) {
          // The error may have occurred after the record was written. In that case the record still needs the blob.
          const isRecorded = this.#node.records.writtenObject(bucket, name)?.blobs[0]?.id === blob.id;
          if (!isRecorded && backed?.replaced.uses(blob) !== true) this.#node.keeper.abandon(blob);
          throw error;
        }
      },
    );
  }

  /**
   * Stores a body as a new blob, and returns the result of `writeRecord`.
   * @param writeRecord writes a record that refers to the blob. Until it ends, the bytes do not count as garbage. Its
   *   argument `areBytesUnsaved` is true if the bucket has a backing store, and a slice is only in this node's memory
   */
  async storeBody<T>(
    bucket: string,
    body: AsyncIterable<Uint8Array>,
    options: BodyOptions & { readonly bypass?: Bypass<T> | undefined; readonly isSpooled?: boolean },
    writeRecord: (blob: SentBlob, areBytesUnsaved: boolean) => Promise<T>,
  ): Promise<T> {
    const blob = { id: newBlobId(), size: 0, node: this.#node.cluster.self };
    const endWrite = this.#node.garbage.beginWrite(blob.id);
    const backed = this.#node.backed.get(bucket);
    let areBytesUnsaved = false;
    const crcs: number[] = [];
    const { size, bypass } = options;
    let passing: PassingBlob | undefined;
    let arrived: SentBlob;
    let result!: T;
    const sink = {
      store: async (name: string, bytes: Buffer) => {
        if (backed !== undefined) crcs.push(crcOf(name, bytes));
        if (passing !== undefined) return passing.add(bytes);
        const canPass = bypass !== undefined && (size !== undefined || options.isSpooled === true);
        try {
          const awaitRoom = backed && (() => this.#awaitRoom(options, canPass));
          if (await this.#storeSlice(blob, name, bytes, awaitRoom)) return;
        } catch (error) {
          if (!canPass) throw error;
          options.signal.throwIfAborted();
          const send = async (part: BackedPart): Promise<void> => void (result = await bypass(part, () => arrived));
          passing = new PassingBlob(
            size ?? 0,
            this.#takeSlices({ ...blob, size: (crcs.length - 1) * SLICE_BYTES }),
            send,
          );
          return passing.add(bytes);
        }
        // The slice is only in this node's memory. Its second copy goes to the backing store, or to another region.
        if (backed !== undefined) areBytesUnsaved = true;
        else await this.#node.copies.sendToOtherRegion(blob, name, bytes);
      },
      discard: (received: Blob) => {
        // The client need not wait for the other nodes.
        void this.#node.copies.release(received);
        return this.#node.garbage.delete([received]);
      },
      uploads: this.incomingBodies,
    };
    try {
      const stored = await storeBody(blob, body, options, sink);
      const hasCrcs = crcs.length > 0 && crcs.length <= MAX_RECORDED_CRCS;
      arrived = hasCrcs ? { ...stored, crcs } : stored;
      if (passing === undefined) return await writeRecord(arrived, areBytesUnsaved);
      try {
        if (stored.size !== (size ?? stored.size))
          throw new MerganserError('BAD_ARGUMENT', `the body has ${stored.size} bytes, not ${size}`);
        await passing.finish(stored.md5);
        return result;
      } finally {
        this.#node.keeper.abandon(stored);
      }
    } finally {
      passing?.abort();
      endWrite();
    }
  }

  /** Reads the slices of an unfinished blob, and frees their room. */
  async *#takeSlices(blob: Blob): AsyncGenerator<Buffer, void, undefined> {
    for (const name of sliceNamesOf(blob)) {
      const bytes = await this.#node.slices.read(name);
      if (bytes === undefined)
        throw new MerganserError('OBJECT_UNAVAILABLE', 'a part of the body is lost; send it again');
      this.#node.slices.release(name);
      yield bytes;
    }
  }

  /** Waits for an upload that frees room in the cache. Returns false if waiting cannot help. */
  async #awaitRoom({ size = 0, signal }: BodyOptions, canPass: boolean): Promise<boolean> {
    if (signal.aborted || size > this.#node.slices.roomBytes) return false;
    for (const backed of this.#node.backed.values()) if (await backed.uploadOne().catch(() => false)) return true;
    if (canPass || this.#directWrites.size === 0) return false;
    await Promise.race(this.#directWrites).catch(() => undefined);
    return true;
  }

  /**
   * Stores a slice here and on other nodes. If no other node has stored it, it is synced to this node's disk. Returns
   * false if it is only in the memory of this node.
   */
  async #storeSlice(blob: Blob, name: string, bytes: Buffer, awaitRoom?: () => Promise<boolean>): Promise<boolean> {
    const isAlone = this.#node.cluster.others().length === 0;
    const sent = this.#node.copies.send(blob, name, bytes);
    const write = (): Promise<void> => this.#node.slices.write(name, bytes, isAlone ? 'durable' : 'kept');
    const writeWhenRoom = (): Promise<void> =>
      write().catch(async (error: unknown) => {
        if (awaitRoom === undefined) throw error;
        // Even if nothing waits now, an upload may have ended during the attempt.
        return (await awaitRoom()) ? writeWhenRoom() : write();
      });
    const written = writeWhenRoom();
    // Wait for both even if one fails. After an error the caller releases the copies, and that release must not
    // overtake a write that is still in flight.
    await Promise.allSettled([sent, written]);
    const [copies] = await Promise.all([sent, written]);
    if (copies === 0 && !isAlone && this.#node.slices.isPersistent)
      await this.#node.slices.write(name, bytes, 'durable');
    return copies > 0 || this.#node.slices.isPersistent;
  }

  /**
   * Replaces an object after its bytes were stored. `otherChanges` runs in the same transaction as the write of the
   * record, or afterwards if the object goes directly to the backing store.
   * Errors: VERSION_CHANGED; BACKING_STORE_FAILED if the backing store must have the object now.
   */
  async writeObject(
    bucket: string,
    key: string,
    record: ObjectRecord,
    {
      condition,
      areBytesUnsaved,
      began = this.#node.records.nextTimestamp(),
      isDocument = false,
      otherChanges = () => undefined,
    }: WriteOptions,
  ): Promise<ObjectInfo> {
    const backed = this.#node.backed.get(bucket);
    const register = this.#node.records.object(bucket, key);
    if (!isDocument && backed?.backpressure.isLate === true) await backed.backpressure.wait();
    if (!isDocument && backed?.permission.firstTest !== undefined) await backed.permission.firstTest;
    this.#node.directory.checkTarget(bucket, key);
    // `mustAwaitStore` is false only in a cluster of one node: for documents, and if the bucket is set to be unsafe.
    const areBytesAtRisk = areBytesUnsaved && backed?.mustAwaitStore(isDocument) === true;
    // No client waits for a document, which could expire before the store accepts it. So it is always queued.
    const isRefused = !isDocument && backed?.permission.refusal !== undefined;
    const mustWriteDirectly =
      backed !== undefined &&
      (areBytesAtRisk || isRefused || Object.keys(condition).length > 0 || backed.mayRefuse(key, record));
    if (mustWriteDirectly) {
      // Bypass the upload queue in three cases. If the bytes are only in this node's memory, a crash would leave a
      // record without bytes. If the write has a condition, only the backing store can decide it for all regions. If
      // the backing store may refuse the object, the client must receive that error.
      const written = backed.writeDirectly(key, record, condition, began);
      this.#directWrites.add(written);
      await written.finally(() => this.#directWrites.delete(written));
      this.#node.records.write(otherChanges);
    } else {
      const previous = register.get();
      if (backed === undefined) this.#checkCondition(bucket, key, condition);
      // The plan names the node that will upload the change, and the `timestamp` that orders the change.
      if (backed !== undefined)
        backed.record(
          key,
          { ...record, ...backed.planUpload(key, backed.beginningOfWrite(began), isDocument) },
          otherChanges,
        );
      else
        this.#node.records.write(() => {
          register.set(record);
          otherChanges();
        });
      await this.finishChange(bucket, key, previous, isDocument, backed?.timestampOf(key));
    }
    return infoOf(key, record);
  }

  /** @param save given if the object is the saved form of a document */
  async delete(bucket: string, key: string, save?: DocumentSave): Promise<void> {
    this.#node.directory.checkTarget(bucket, key);
    const register = this.#node.records.object(bucket, key);
    const backed = this.#node.backed.get(bucket);
    if (save === undefined && backed?.backpressure.isLate === true) await backed.backpressure.wait();
    const isInDoubt = (backed?.permission.firstTest ?? backed?.permission.refusal) !== undefined;
    if (save === undefined && isInDoubt) await backed?.checkDeletion(key);
    const record = register.get();
    if (backed === undefined) register.delete();
    else {
      // A record marks the deletion until it is uploaded.
      const plan = backed.planUpload(key, this.#node.records.nextTimestamp(), save !== undefined);
      backed.record(key, { isDeleted: true, modified: this.#node.options.now(), ...plan }, save);
      // The replaced write was still waiting for its upload. A disconnected node can upload it after this deletion, so
      // leave a tombstone, which has the object deleted again (tombstones.ts).
      if (record?.timestamp !== undefined && !isDeletion(record)) backed.tombstones.add(key, record.timestamp);
    }
    await this.finishChange(bucket, key, record, save !== undefined, backed?.timestampOf(key));
  }

  /**
   * Waits until a change may be answered, and passes it on to the backing store, if there is one.
   * @param previous the record that the change has replaced
   * @param timestamp of the change, unless it was acknowledged before
   */
  async finishChange(
    bucket: string,
    key: string,
    previous: ChangeRecord | undefined,
    isDocument = false,
    timestamp?: number,
  ): Promise<void> {
    const isSaved = await this.#node.options.saved();
    const backed = this.#node.backed.get(bucket);
    this.#node.keeper.release(blobsOf(previous).filter((blob) => backed?.replaced.uses(blob) !== true));
    if (backed === undefined) return;
    backed.noteChange(key, /* isNew */ true);
    // Without a disk or another node, only the backing store can make the change survive a crash.
    const mustAwaitUpload = backed.isWriteThrough || (!isSaved && backed.mustAwaitStore(isDocument));
    if (timestamp !== undefined) backed.acknowledge(key, timestamp, mustAwaitUpload);
    if (mustAwaitUpload) await backed.uploadAndWait(key);
  }

  /** Errors: VERSION_CHANGED. */
  #checkCondition(bucket: string, key: string, condition: Condition): void {
    checkCondition(key, this.#node.records.writtenObject(bucket, key), condition);
  }
}
