/**
 * The interface of object storage: buckets of named byte sequences, as in S3. The endpoints for S3 clients and for
 * plain HTTP use only this interface.
 *
 * A bucket can have a *backing store*: external storage, such as S3 or a folder, for which the nodes act as a cache.
 *
 * Rules for every implementation:
 *
 * - An object is replaced as a whole. A reader gets the bytes of one version, also if the object is replaced meanwhile.
 * - If reading a body throws, nothing is stored, and the method throws the same error. Callers use this to refuse an
 *   object whose checksum turns out to be wrong at its end.
 * - Names are compared and sorted by their UTF-8 bytes.
 * - Methods throw NOT_FOUND if the bucket does not exist; the message names it.
 */

/** Headers that are stored with an object, by their names in lower case, for example `x-amz-meta-author`. */
export type StoredHeaders = Readonly<Record<string, string>>;

export interface ObjectInfo {
  readonly key: string;
  /** In bytes. */
  readonly size: number;
  /**
   * The ETag as in S3, without quotes: the MD5 in hexadecimal. For an object that was uploaded in N parts, it is the
   * MD5 of the parts' MD5s, followed by `-N`.
   */
  readonly etag: string;
  /** Milliseconds since 1970. */
  readonly modified: number;
  readonly headers: StoredHeaders;
}

/** One version of an object. Nothing of its bytes is fetched before `read`. */
export interface ObjectReader {
  readonly info: ObjectInfo;
  /** Returns the bytes from `start` to `end`, which is excluded. `0 <= start <= end <= size`. */
  read(start: number, end: number, signal: AbortSignal): AsyncIterable<Uint8Array>;
  /** A synchronous `read`. Returns undefined unless the bytes are in memory, and few enough to be sent at once. */
  readNow?(start: number, end: number): Uint8Array | undefined;
  /** Whether `open` would certainly return this version now, so that a caller can use the reader again. */
  isCurrent?(): boolean;
  /**
   * The parts in which the object was uploaded; undefined if it was uploaded as a whole. Also undefined in a bucket
   * with a backing store, because the cached list of parts could be evicted between two requests of a client.
   */
  parts?(): readonly JoinedPart[] | undefined;
}

/** A part of a complete object. */
export interface JoinedPart {
  readonly size: number;
  /** In Base64, with the algorithm of the object's checksum. Objects with thousands of parts lack it. */
  readonly checksum: string | undefined;
}

/** The precondition of a write. If the present version of the object fails it, the write throws VERSION_CHANGED. */
export interface Condition {
  /** Etags of the versions that may be replaced; `*`: some object must exist. */
  readonly ifMatch?: readonly string[];
  /** Etags of versions that must not be replaced; `*`: no object may exist. */
  readonly ifNoneMatch?: readonly string[];
}

export interface BodyOptions {
  /** The number of bytes, if it is known before the body has arrived. */
  readonly size?: number;
  /** The store reads the headers only after the body has ended, so the caller can still add a trailing checksum. */
  readonly headers: StoredHeaders;
  /** Receives the MD5 of the body in hexadecimal, which the store computes anyway. If it throws, nothing is stored. */
  readonly checkMd5?: ((md5: string) => void) | undefined;
  readonly signal: AbortSignal;
}

export interface PutOptions extends BodyOptions, Condition {}

export interface ListOptions {
  /** Only keys that begin with this text. */
  readonly prefix: string;
  /**
   * Keys that are equal up to the first delimiter after `prefix` are listed as one *common prefix*: with `/`, the keys
   * `a/1` and `a/2` are listed as `a/`. If empty, each key is listed.
   */
  readonly delimiter: string;
  /** Only keys after this one. If it ends with the delimiter, the keys that begin with it are left out as well. */
  readonly after: string;
  /** The most objects and common prefixes together; at least 1. */
  readonly limit: number;
}

export interface ObjectPage {
  /** Sorted by key. */
  readonly objects: readonly ObjectInfo[];
  /** The common prefixes, sorted. Each ends with the delimiter. */
  readonly prefixes: readonly string[];
  /** The value of `after` for the next page; undefined if this is the last one. */
  readonly next?: string;
}

export interface Bucket {
  readonly name: string;
  /** Milliseconds since 1970. */
  readonly created: number;
}

export interface Buckets {
  list(): Promise<readonly Bucket[]>;
  /** Undefined if there is none. */
  find(name: string): Promise<Bucket | undefined>;
  /** Does nothing if the bucket exists. */
  create(name: string): Promise<void>;
  /** Errors: BUCKET_NOT_EMPTY. */
  delete(name: string): Promise<void>;
}

/** An object that is uploaded in parts. It can be read once it is complete. */
export interface Upload {
  readonly id: string;
  readonly key: string;
  /** Milliseconds since 1970. */
  readonly created: number;
}

export interface Part {
  /** From 1 to 10,000. */
  readonly number: number;
  readonly size: number;
  /** The MD5 in hexadecimal. */
  readonly etag: string;
  readonly modified: number;
  readonly headers: StoredHeaders;
}

export interface CompleteOptions extends Condition {
  /** If given, these replace the headers with which the upload was created. */
  readonly headers?: StoredHeaders;
  /** One for each part, if the object has a checksum. */
  readonly partChecksums?: readonly string[] | undefined;
}

/**
 * Multipart uploads: `create`, then `putPart` for each part, and finally `complete` or `abort`. Methods with an `id`
 * throw NOT_FOUND if no such upload exists.
 */
export interface Uploads {
  create(bucket: string, key: string, headers: StoredHeaders): Promise<Upload>;
  /**
   * All unfinished uploads of a bucket, sorted by key.
   * @param signal cancels the listing while it is queued behind other listings
   */
  list(bucket: string, signal?: AbortSignal): Promise<readonly Upload[]>;
  /** Replaces an earlier part with this number. */
  putPart(
    bucket: string,
    id: string,
    number: number,
    body: AsyncIterable<Uint8Array>,
    options: BodyOptions,
  ): Promise<Part>;
  /** The key that an upload writes, and the headers with which it was created. */
  describe(bucket: string, id: string): Promise<Pick<ObjectInfo, 'key' | 'headers'>>;
  /**
   * The parts that have arrived, sorted by number.
   * @param expected if one of these is missing, the node first waits for the parts that other nodes have received
   */
  parts(bucket: string, id: string, expected?: readonly Pick<Part, 'number' | 'etag'>[]): Promise<readonly Part[]>;
  /**
   * Creates the object from the given parts, and deletes the unused parts. Errors: BAD_ARGUMENT if a part has not
   * arrived, or was replaced.
   *
   * @param parts by ascending numbers
   */
  complete(
    bucket: string,
    id: string,
    parts: readonly Pick<Part, 'number' | 'etag'>[],
    options: CompleteOptions,
  ): Promise<ObjectInfo>;
  /**
   * Waits until an object is as durable as after a successful `complete`. Needed because `complete` can fail after it
   * has ended the upload and written the object. A client that retries then finds the object, which may not be durable
   * yet. Call this method before reporting success to that client.
   */
  confirm(bucket: string, key: string): Promise<void>;
  abort(bucket: string, id: string): Promise<void>;
}

/**
 * Why an object is opened:
 *
 * - 'describe': only the metadata is needed.
 * - 'read': the bytes are needed too, so a backing store may begin to send them.
 * - 'send': like 'read', but the reader returns the stored buffers instead of copies. The caller must not change them.
 * - 'range': like 'send', for a part of the object. Only the slices that are read are fetched.
 */
export type Purpose = 'read' | 'send' | 'describe' | 'range';

export interface ObjectStore {
  readonly buckets: Buckets;
  readonly uploads: Uploads;
  /** Opens the present version of an object; undefined if there is none. */
  open(bucket: string, key: string, purpose?: Purpose): Promise<ObjectReader | undefined>;
  /**
   * Creates or replaces an object.
   * @param key if a function, it is called after the end of the body, so that the key can be the body's checksum
   */
  put(
    bucket: string,
    key: string | (() => string),
    body: AsyncIterable<Uint8Array>,
    options: PutOptions,
  ): Promise<ObjectInfo>;
  /** Does nothing if the object does not exist. */
  delete(bucket: string, key: string): Promise<void>;
  /**
   * Deletes an object if `holds` accepts its present version. Does nothing if the object does not exist. Returns
   * 'unsupported' for a bucket with a backing store, because only the backing store could check the condition. Errors:
   * VERSION_CHANGED.
   */
  deleteIf(bucket: string, key: string, holds: (present: ObjectInfo) => boolean): Promise<'unsupported' | undefined>;
  /** @param signal cancels the listing while it is queued behind other listings */
  list(bucket: string, options: ListOptions, signal?: AbortSignal): Promise<ObjectPage>;
}

/** A checksum as S3 names it in a header `x-amz-checksum-ALGORITHM` (checksums.ts). */
export interface NamedChecksum {
  readonly algorithm: 'crc32' | 'crc32c' | 'crc64nvme' | 'md5' | 'sha1' | 'sha256';
  /** In Base64. A composite checksum (computed from the checksums of parts) ends with `-` and the number of parts. */
  readonly value: string;
}
