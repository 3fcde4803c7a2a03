/**
 * Opens objects: finds the record of the present version, and creates a reader for it. The reader gets its bytes from
 * slice-finder.ts. In a bucket with a backing store, it also verifies them (blob-checks.ts).
 */
import type { BackedBucket } from './backed-bucket.js';
import type { BlobChecks, BlobOrigin } from '../blobs/blob-checks.js';
import type { BucketDirectory } from './bucket-directory.js';
import { joinSlices } from '../blobs/join-slices.js';
import type { Garbage } from '../blobs/garbage.js';
import type { SliceReaders } from '../blobs/held-memory.js';
import type { ObjectReader, Purpose } from '../object-store.js';
import type { ObjectsOptions } from '../objects-options.js';
import { type BackedRecord, infoOf, isDeletion, type ObjectRecord, type Records } from '../records/records.js';
import type { SliceFinder } from '../blobs/slice-finder.js';
import { ArrivingSlice } from '../slices/arriving-slice.js';
import { type Blob, SLICE_BYTES, sliceName, sliceCount } from '../slices/slice.js';
import type { Copies } from '../blobs/copies.js';

interface NodeServices {
  readonly options: ObjectsOptions;
  readonly records: Records;
  readonly garbage: Garbage;
  readonly checks: BlobChecks;
  readonly backed: ReadonlyMap<string, BackedBucket>;
  readonly readers: SliceReaders;
  readonly directory: BucketDirectory;
  readonly finder: SliceFinder;
  readonly copies: Copies;
}

export class ObjectReads {
  readonly #node: NodeServices;

  constructor(node: NodeServices) {
    this.#node = node;
  }

  /**
   * Opens the present version of an object; undefined if there is none.
   * @param purpose 'describe' needs only the metadata, and 'read' also the bytes. 'send' is like 'read', but the caller
   *   promises not to change the buffers, so they are not copied
   */
  async open(bucket: string, key: string, purpose: Purpose = 'read'): Promise<ObjectReader | undefined> {
    const reader = await this.#openWithCatchUp(bucket, key, purpose);
    return reader === undefined || purpose === 'send' || purpose === 'range' ? reader : copyingReader(reader);
  }

  /** Fetches a slice from the backing store for another node; undefined if the object there lacks it. */
  async fetchForPeer(object: string, name: string, signal: AbortSignal): Promise<Buffer | undefined> {
    const [bucket = '', key = ''] = object.split(/\/(.*)/s);
    const [id, number] = name.split('.');
    const cache = this.#node.backed.get(bucket)?.cache;
    const record = await cache?.find(key, 'describe');
    const [blob, index] = [record?.blobs.find((one) => one.id === id), Number(number)];
    if (record === undefined || blob === undefined || index >= sliceCount(blob)) return undefined;
    const slice = await this.#node.finder.read(record, blob, index, () => cache?.sourceOf(key, record, blob), {
      end: (index + 1) * SLICE_BYTES,
    });
    if (!(slice instanceof ArrivingSlice)) return slice;
    await slice.waitUntilComplete(signal);
    return slice.bytes;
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
      caughtUp = this.#node.options.caughtUp();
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
    await (caughtUp ?? this.#node.options.caughtUp());
    const backed = this.#node.backed.get(bucket);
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
    this.#node.directory.checkExists(bucket);
    const register = this.#node.records.object(bucket, key);
    const change = register.get();
    const backed = this.#node.backed.get(bucket);
    // The reader's `isCurrent` compares by identity: `get` returns the same JavaScript object until the value changes.
    // An eviction from the cache of decoded values only makes a current reader seem outdated.
    if (change !== undefined)
      return isDeletion(change)
        ? undefined
        : this.#readerOf(bucket, key, change, purpose, () => register.get() === change);
    const isCold = backed !== undefined && backed.cache.recordOf(key) === undefined;
    const fetchesAll = isCold && purpose !== 'range' && this.#node.copies.fetcherOf(bucket, key) === undefined;
    const record = await backed?.cache.find(key, fetchesAll ? purpose : 'describe', onUnknown);
    if (backed === undefined || record === undefined) return undefined;
    return this.#readerOf(
      bucket,
      key,
      record,
      purpose,
      () => register.get() === undefined && backed.cache.isFresh(key, record),
    );
  }

  /** Creates the reader of one version. A `BackedRecord` describes a version that the backing store has. */
  #readerOf(
    bucket: string,
    key: string,
    record: ObjectRecord | BackedRecord,
    purpose: Purpose,
    isCurrent: () => boolean,
  ): ObjectReader {
    const backed = this.#node.backed.get(bucket);
    const { blobs } = record;
    // `readNow` serves only objects with a single blob.
    const onlyBlob = blobs.length === 1 ? blobs[0] : undefined;
    const firstSlice = onlyBlob && sliceName(onlyBlob.id, 0);
    const isBackedRecord = 'backedEtag' in record;
    const isCorrect = (bytes: Buffer): boolean =>
      backed === undefined || this.#node.checks.isCorrect(onlyBlob as Blob, bytes);
    const readSlice = (blob: Blob, index: number, end?: number): Promise<Buffer | ArrivingSlice> =>
      // The source is looked up for each slice: the backing store can receive a change while a client reads it, and
      // the nodes may then evict its bytes.
      this.#node.finder.read(
        record,
        blob,
        index,
        () => (isBackedRecord ? backed?.cache.sourceOf(key, record, blob) : backed?.cache.sourceOfWritten(key, blob)),
        { end, fetcher: () => this.#node.copies.fetcherOf(bucket, key) },
      );
    // Returns a function that creates the checksum check of a blob; undefined without a backing store. Bytes that never
    // leave the cluster need no check here, because each slice carries a CRC on disk and between nodes.
    const checksFor = (signal: AbortSignal, maxVerifiedBytes: number) =>
      backed &&
      ((blob: Blob, readsAllSlices: boolean) => {
        // Lets the check read the blob itself, from the slice `index` to the end.
        const readFrom: BlobOrigin['readFrom'] = (index, check) =>
          joinSlices(
            [blob],
            index * SLICE_BYTES,
            blob.size,
            signal,
            (_, at) => readSlice(blob, at),
            this.#node.readers,
            () => check,
          );
        return this.#node.checks.checkFor(
          blob,
          readsAllSlices,
          this.#originOf(backed, key, record, blob, { signal, readFrom, maxVerifiedBytes }),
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
      read: (start, end, signal) => {
        const maxVerifiedBytes =
          backed !== undefined && end - start >= backed.minVerifiedRange ? backed.maxVerifiedBytes : 0;
        const read: typeof readSlice = (blob, index, last) =>
          readSlice(blob, index, purpose === 'range' || blobs.length > 1 ? last : undefined);
        return joinSlices(blobs, start, end, signal, read, this.#node.readers, checksFor(signal, maxVerifiedBytes));
      },
      readNow: (start, end) =>
        firstSlice === undefined ? undefined : this.#node.finder.readMemory(firstSlice, start, end, isCorrect),
    };
  }

  /** The callbacks that `BlobChecks` needs to verify a blob, and to discard it if it is damaged. */
  #originOf(
    { cache }: BackedBucket,
    key: string,
    record: ObjectRecord | BackedRecord,
    blob: Blob,
    reader: Pick<BlobOrigin, 'signal' | 'readFrom' | 'maxVerifiedBytes'>,
  ): BlobOrigin {
    const isBackedRecord = 'backedEtag' in record;
    return {
      ...reader,
      partSizes: async (first, count) => (isBackedRecord ? cache.partSizes(key, record, first, count) : undefined),
      storedSize: async () => (isBackedRecord ? cache.storedSize(key, record) : undefined),
      discard: async (mayRecordBeWrong) => {
        // A damaged blob is deleted only if the backing store has it.
        if (!isBackedRecord && cache.sourceOfWritten(key, blob) === undefined) return;
        if (mayRecordBeWrong) cache.forget(key, blob);
        await this.#node.garbage.delete([blob]);
      },
    };
  }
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
