/** Copies and tags objects. If the backing store can do that itself, no bytes pass through the node. */
import type { BackedBucket } from './backed-bucket.js';
import type { BackedSource, BackedWrite } from '../backing/backing-store.js';
import { toBackingError, StoreRefusal } from '../backing/failure.js';
import { CHUNK_BYTES } from '../blobs/join-slices.js';
import { isNamedBlob } from '../blobs/named-blobs.js';
import type { ObjectInfo, ObjectReader, Part, StoredHeaders } from '../object-store.js';
import type { ObjectWrites } from './object-writes.js';
import type { ObjectsOptions } from '../objects-options.js';
import type { PartUploads } from './part-uploads.js';
import { infoOf, type Records } from '../records/records.js';
import { TAGS_HEADER } from './storage-headers.js';

interface NodeServices {
  readonly options: ObjectsOptions;
  readonly records: Records;
  readonly backed: ReadonlyMap<string, BackedBucket>;
  readonly uploads: PartUploads;
  readonly writes: ObjectWrites;
}

export interface OpenObject {
  readonly bucket: string;
  readonly reader: ObjectReader;
}

export class ObjectEdits {
  readonly #node: NodeServices;

  constructor(node: NodeServices) {
    this.#node = node;
  }

  /** Copies an object within a backing store. Returns undefined if the caller must copy the bytes instead. */
  async copy(
    from: OpenObject,
    bucket: string,
    key: string,
    headers: StoredHeaders,
    keepsTags: boolean,
  ): Promise<ObjectInfo | undefined> {
    const backed = this.#node.backed.get(bucket);
    if (backed?.backing.copy === undefined || isNamedBlob(bucket, key)) return undefined;
    const began = this.#node.records.nextTimestamp();
    const isCopied = await this.#withSource(from, async (source) => {
      const send = async (write: BackedWrite): Promise<string> =>
        (await backed.backing.copy?.(key, source, write, keepsTags)) ??
        Promise.reject(new Error('it cannot reach the source'));
      await backed.sendDirectly(key, { headers, condition: {}, began, send, record: () => undefined });
      return true;
    });
    const record = isCopied ? await backed.cache.find(key, 'describe') : undefined;
    return record && infoOf(key, record);
  }

  /** Like `copy`, for a part of an upload. */
  async copyPart(
    from: OpenObject,
    range: Required<BackedSource>['range'],
    { bucket, id, number }: { bucket: string; id: string; number: number },
    signal: AbortSignal,
  ): Promise<Part | undefined> {
    if (this.#node.backed.get(bucket)?.backing.uploads?.copy === undefined) return undefined;
    return this.#withSource(from, (source) =>
      this.#node.uploads.copyPart(bucket, id, number, { ...source, range }, signal),
    );
  }

  async #withSource<T>(
    { bucket, reader }: OpenObject,
    copy: (source: BackedSource) => Promise<T>,
  ): Promise<T | undefined> {
    const { key, etag, size } = reader.info;
    const backed = this.#node.backed.get(bucket);
    const isWaiting = this.#node.records.object(bucket, key).get() !== undefined;
    if (backed?.backing.copy === undefined || (isWaiting && size <= CHUNK_BYTES)) return undefined;
    try {
      await backed.uploadAndWait(key);
      const cached = backed.cache.recordOf(key);
      return await copy({ store: backed.backing, key, etag: cached?.etag === etag ? cached.backedEtag : etag });
    } catch (error) {
      // A stale source must not be copied from the cache, because a move would then delete the newer version.
      if (toBackingError(error).code === 'VERSION_CHANGED') {
        backed.cache.drop(key);
        throw toBackingError(new Error(`${key} has changed there; repeat the copy`));
      }
      // A copy of the bytes may work while the store is down, and otherwise reports the cause.
      return undefined;
    }
  }

  /** The tags of an object, encoded as in their header. Errors: BACKING_STORE_FAILED. */
  async tags({ bucket, reader }: OpenObject, signal: AbortSignal): Promise<string> {
    const { key, headers } = reader.info;
    const tags = this.#node.backed.get(bucket)?.backing.tags;
    if (tags === undefined || this.#node.records.object(bucket, key).get() !== undefined)
      return headers[TAGS_HEADER] ?? '';
    return tags.get(key, signal).catch((error: unknown) => {
      // Copies need the tags. They must work without the permission for tags, and for known tags during an outage.
      const failure = toBackingError(error);
      const areKnown = this.#node.backed.get(bucket)?.cache.recordOf(key)?.blobs[0]?.node !== undefined;
      if (failure instanceof StoreRefusal ? failure.storeCode === 'AccessDenied' : areKnown)
        return headers[TAGS_HEADER] ?? '';
      throw failure;
    });
  }

  /** Errors: BACKING_STORE_FAILED, VERSION_CHANGED. */
  async setTags({ bucket, reader }: OpenObject, tags: string, signal: AbortSignal): Promise<void> {
    const { records, options, writes } = this.#node;
    const { key, size, etag, headers } = reader.info;
    const backed = this.#node.backed.get(bucket);
    if (backed === undefined) {
      const record = records.writtenObject(bucket, key);
      if (record === undefined) return;
      const tagged = { ...record, headers: withTags(record.headers, tags) };
      // Backdated, so that a concurrent write of the object wins.
      records.write(() => options.store.replica.clock.backdated(() => records.object(bucket, key).set(tagged)));
      await options.saved();
    } else if (backed.backing.tags === undefined) {
      await writes.put(bucket, key, reader.read(0, size, signal), {
        headers: withTags(headers, tags),
        size,
        signal,
        ifMatch: [etag],
      });
    } else {
      await backed.uploadAndWait(key);
      await backed.backing.tags.set(key, tags, signal).catch((error: unknown) => Promise.reject(toBackingError(error)));
      const cached = backed.cache.recordOf(key);
      backed.cache.replace(key, cached && { ...cached, headers: withTags(cached.headers, tags) });
    }
  }
}

export function withTags(headers: StoredHeaders, tags: string): StoredHeaders {
  const { [TAGS_HEADER]: _, ...others } = headers;
  return tags === '' ? others : { ...others, [TAGS_HEADER]: tags };
}
