/**
 * Blobs and slices. A blob is a sequence of bytes that never changes, such as the body of one request. It is stored,
 * sent and verified in slices of four megabytes; the last one can be shorter.
 *
 * Example: a blob of 9 MB has the slices ID.0 and ID.1 with 4 MB each, and ID.2 with the rest.
 *
 * In files and messages, a slice is sealed: its bytes are followed by a checksum. The checksum also covers the name, so
 * a slice that is stored under the name of another one is recognised.
 */
import { randomUUID } from 'node:crypto';
import { crc32 } from 'node:zlib';
import type { NamedChecksum } from '../object-store.js';

export const SLICE_BYTES: number = 4 << 20;
export const CHECKSUM_BYTES = 4;
export const MAX_SEALED_BYTES: number = SLICE_BYTES + CHECKSUM_BYTES;
/** 5 TB. The limit bounds the array of `sliceNamesOf`, which has more than a million names at this size. */
const MAX_BLOB_BYTES: number = 5 * 2 ** 40;

/**
 * How firmly a node stores a slice:
 *
 *   cached    it may be evicted, and is not stored at all if there is no room
 *   kept      it stays until it is released, and is synced according to the fsync policy (slice-syncs.ts)
 *   durable   it is kept, and survives a loss of power if the node has a disk
 */
export type Retention = 'cached' | 'kept' | 'durable';

export interface Blob {
  readonly id: string;
  readonly size: number;
  /** In hexadecimal; undefined if it is unknown, because another program has written the object. */
  readonly md5?: string | undefined;
  /** The checksum that a backing store has reported, if it knows no MD5. */
  readonly checksum?: NamedChecksum;
  /** The result of `crcOf` for each slice, if the blob was written to a bucket with a backing store. */
  readonly crcs?: readonly number[];
  /** The node that received the blob; undefined if another program wrote the object, or it has thousands of parts. */
  readonly node?: string;
}

/** A blob that a client has sent. */
export interface SentBlob extends Blob {
  readonly md5: string;
  readonly node: string;
}

/** The most `crcs` in the record (the metadata) of an object, which has a size limit. Enough for about 20 GB. */
export const MAX_RECORDED_CRCS = 5000;

export function newBlobId(): string {
  // Use `randomUUID`, because unlike `randomBytes` it draws from a pool of pregenerated random bytes.
  return randomUUID().replaceAll('-', '');
}

export function sliceName(blobId: string, index: number): string {
  return `${blobId}.${index}`;
}

/** The id of the blob to which a slice belongs. */
export function blobIdOf(name: string): string {
  return name.slice(0, name.indexOf('.'));
}

export function sliceCount({ size }: Blob): number {
  return Math.ceil(size / SLICE_BYTES);
}

/** The length of a slice in bytes. */
export function sliceLength({ size }: Blob, index: number): number {
  return Math.min(SLICE_BYTES, size - index * SLICE_BYTES);
}

/** Whether a text from another node is the name of a slice. */
export function isSliceName(text: string): boolean {
  return /^[0-9a-f]{32}\.\d{1,8}$/.test(text);
}

/** Validates a size from an untrusted source: a backing store, or a restored backup. */
export function checkBlobSize(size: number): void {
  if (!Number.isInteger(size) || size < 0 || size > MAX_BLOB_BYTES)
    throw new RangeError(`an object has the size ${size}, not 0 to ${MAX_BLOB_BYTES} bytes`);
}

export function sliceNamesOf(blob: Blob): string[] {
  checkBlobSize(blob.size);
  return Array.from({ length: sliceCount(blob) }, (_, index) => sliceName(blob.id, index));
}

/** Caches the CRCs of long slices by buffer, so that writing a slice and sending it to peers computes the CRC once. */
const knownCrcs = new WeakMap<Uint8Array, { readonly name: string; readonly crc: number }>();
/** The CRC of a shorter slice takes at most 20 µs, and is not worth an entry. */
const LONG_SLICE_BYTES = 64 << 10;

/** The CRC-32 of the name and the bytes of a slice. The result is cached, so `bytes` must not change afterwards. */
export function crcOf(name: string, bytes: Uint8Array): number {
  const known = knownCrcs.get(bytes);
  const crc = known?.name === name ? known.crc : crc32(bytes, crc32(name));
  if (bytes.length >= LONG_SLICE_BYTES) knownCrcs.set(bytes, { name, crc });
  return crc;
}

/** Encodes the result of `crcOf` as the four bytes that end a sealed slice. */
export function checksumOf(name: string, bytes: Uint8Array): Buffer {
  const checksum = Buffer.allocUnsafe(CHECKSUM_BYTES);
  checksum.writeUInt32LE(crcOf(name, bytes));
  return checksum;
}

/** The bytes of a slice and their checksum. They are sent one after the other, because joining would copy them. */
export type Sealed = readonly [bytes: Buffer, checksum: Buffer];

export function seal(name: string, bytes: Buffer): Sealed {
  return [bytes, checksumOf(name, bytes)];
}

/** Returns the bytes of a sealed slice; undefined if they do not match the checksum. */
export function unseal(name: string, sealed: Buffer): Buffer | undefined {
  const end = sealed.length - CHECKSUM_BYTES;
  const bytes = sealed.subarray(0, Math.max(0, end));
  return end >= 0 && checksumOf(name, bytes).equals(sealed.subarray(end)) ? bytes : undefined;
}
