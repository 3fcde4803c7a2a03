/**
 * The interface of backing stores: places outside the cluster, such as S3, that have all objects of a bucket. The
 * cluster uploads its writes to the store, and reads from it on a cache miss. testing/contracts/backing.ts checks an
 * implementation, and kit.ts has the functions that most implementations need.
 *
 * Every method can throw an error of the network or the store. The cluster reports the error, and retries failed
 * writes. Error messages must not contain credentials.
 */
import type { Condition, ListOptions, NamedChecksum, ObjectInfo, ObjectPage, StoredHeaders } from '../object-store.js';

export interface BackedInfo extends ObjectInfo {
  /** The MD5 of the bytes in hexadecimal, if the store knows it; the cluster then checks what it reads. */
  readonly md5?: string | undefined;
  /**
   * Another checksum, which the cluster uses if there is no MD5. A composite checksum (computed from the checksums of
   * parts) can be verified only if the store implements `partSize`.
   */
  readonly checksum?: NamedChecksum;
}

export interface BackedContent {
  readonly info: BackedInfo;
  readonly body: AsyncIterable<Uint8Array>;
}

/** A part of a body. An object that clients uploaded in parts has several. */
export interface BackedPart {
  readonly size: number;
  /** In hexadecimal. */
  readonly md5: string;
  /** Returns the bytes. Can be called again for another attempt. */
  read(this: void): AsyncIterable<Uint8Array>;
  /** Set if the bytes still arrive from a client. They can be read only once, and `md5` is empty until their end. */
  readonly isStreamed?: true;
}

/** An object, or a range of it, that is copied. `end` is excluded. */
export interface BackedSource {
  readonly store: BackingStore;
  readonly key: string;
  readonly etag: string;
  readonly range?: { readonly start: number; readonly end: number };
}

export interface BackedUpload {
  readonly key: string;
  readonly id: string;
}

export interface NumberedPart extends BackedPart {
  readonly number: number;
  /** Set if the upload has the part already. It cannot be read then. */
  readonly etag?: string | undefined;
}

/** Uploads in parts. `begin` returns an id; `put`, `copy` and `complete` return ETags. */
export interface BackedUploads {
  begin(key: string, headers: StoredHeaders, signal: AbortSignal): Promise<string>;
  put(upload: BackedUpload, number: number, part: BackedPart, signal: AbortSignal): Promise<string>;
  /** Undefined if the store cannot copy from this source. */
  copy?(
    upload: BackedUpload,
    number: number,
    source: Required<BackedSource>,
    signal: AbortSignal,
  ): Promise<string | undefined>;
  /** Sends the parts without an ETag, and creates the object. Errors: VERSION_CHANGED. */
  complete(upload: BackedUpload, parts: readonly NumberedPart[], write: BackedWrite): Promise<string>;
  abort(upload: BackedUpload): Promise<void>;
}

/** The tags of objects, encoded as in the header `x-amz-tagging`. */
export interface BackedTags {
  get(key: string, signal: AbortSignal): Promise<string>;
  set(key: string, tags: string, signal: AbortSignal): Promise<void>;
}

/** The options of a write. `Condition` adds preconditions on the current ETag: `ifMatch` and `ifNoneMatch`. */
export interface BackedWrite extends Condition {
  readonly headers: StoredHeaders;
  readonly signal: AbortSignal;
  /** Set if a client relies on the condition. A store that cannot check it must then refuse the write. */
  readonly isConditionRequired?: boolean;
}

export interface BackingStore {
  /** Without this, all parts of an upload must fit into the cache. */
  readonly uploads?: BackedUploads;
  /** Without this, tags are a stored header. */
  readonly tags?: BackedTags;
  /** Whether the store obeys the headers of S3 for server-side encryption and storage classes. */
  readonly hasStorageOptions?: boolean;
  /** Copies an object, with new headers and no condition. Returns its ETag; undefined if the source is out of reach. */
  copy?(key: string, source: BackedSource, write: BackedWrite, keepsTags: boolean): Promise<string | undefined>;
  /** Throws the error with which the store would refuse a write, and changes nothing. A node calls it at its start. */
  testWrite?(signal: AbortSignal): Promise<void>;
  /** Throws BAD_KEY for a key that the store never accepts, so that the cluster does not acknowledge such a write. */
  checkKey?(key: string): void;
  /**
   * Whether the store might refuse this object permanently. Uploads usually run in the background. If this returns
   * true, the cluster uploads the object before it answers the client, so that the client receives the error.
   */
  mayRefuse?(key: string, headers: StoredHeaders, partSizes: readonly number[]): boolean;
  /**
   * The metadata of an object; undefined if it does not exist. Throw `UnreadableObjectError` (failure.ts) if only this
   * object cannot be read, so that the cluster can still overwrite it.
   */
  info(key: string, signal: AbortSignal): Promise<BackedInfo | undefined>;
  /**
   * Returns the bytes from `start` to the end, of which the caller may read only some. Undefined if the object does not
   * exist. Errors: VERSION_CHANGED if `etag` is given and the object has another ETag.
   * @param end if given, the caller reads nothing from this offset on
   */
  read(
    key: string,
    start: number,
    etag: string | undefined,
    signal: AbortSignal,
    end?: number,
  ): Promise<BackedContent | undefined>;
  /**
   * The size of a part of the object with this ETag; undefined if the store does not report it.
   * @param number the part number, counted from 1
   */
  partSize?(key: string, etag: string, number: number, signal: AbortSignal): Promise<number | undefined>;
  /** Replaces an object as a whole. Returns its new ETag. Errors: VERSION_CHANGED if a precondition fails. */
  write(key: string, parts: readonly BackedPart[], write: BackedWrite): Promise<string>;
  /**
   * Does nothing if the object does not exist. Errors: VERSION_CHANGED if it has another ETag than `etag`. A store that
   * cannot check this may ignore `etag`.
   */
  delete(key: string, signal: AbortSignal, etag?: string): Promise<void>;
  /** Returns one page of a listing. The `headers` of its objects may be empty. */
  list(options: ListOptions, signal: AbortSignal): Promise<ObjectPage>;
}

/** Functions that open backing stores, by the scheme of their URLs: `map` for `map://BUCKET`. */
export type BackingStores = Readonly<Record<string, (address: string) => BackingStore | Promise<BackingStore>>>;
