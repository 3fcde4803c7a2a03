/**
 * Enforces content addressing in the bucket `blobs`: a key that looks like an MD5 or a SHA-256 must be the checksum of
 * its object. Readers of the HTTP endpoint `/v1/blobs` rely on that. S3 clients can write to this bucket too, so their
 * writes are verified. Other programs can write to its backing store, so reads from there are verified as well.
 */
import { createHash } from 'node:crypto';
import { MerganserError } from '../../base/error.js';
import type { BackedInfo } from '../backing/backing-store.js';
import type { NamedChecksum } from '../object-store.js';

export const BLOBS_BUCKET = 'blobs';
/** 32 hexadecimal digits for an MD5, or 64 for a SHA-256. */
const CHECKSUM = /^(?:[0-9a-f]{32}){1,2}$/i;

function checksumIn(bucket: string, key: string): NamedChecksum | undefined {
  if (bucket !== BLOBS_BUCKET || !CHECKSUM.test(key)) return undefined;
  return { algorithm: key.length === 32 ? 'md5' : 'sha256', value: Buffer.from(key, 'hex').toString('base64') };
}

export function isNamedBlob(bucket: string, key: string): boolean {
  return checksumIn(bucket, key) !== undefined;
}

/** Wraps a body so that it throws BAD_ARGUMENT at its end if the key is a checksum and the bytes do not match it. */
export function verifyBodyAgainstKey(
  bucket: string,
  key: string,
  body: AsyncIterable<Uint8Array>,
): AsyncIterable<Uint8Array> {
  const checksum = checksumIn(bucket, key);
  return checksum === undefined ? body : matching(checksum, body);
}

async function* matching(
  { algorithm, value }: NamedChecksum,
  body: AsyncIterable<Uint8Array>,
): AsyncGenerator<Uint8Array, void, undefined> {
  const hash = createHash(algorithm);
  for await (const chunk of body) {
    hash.update(chunk);
    yield chunk;
  }
  if (hash.digest('base64') !== value)
    throw new MerganserError(
      'BAD_ARGUMENT',
      `in the bucket ${BLOBS_BUCKET}, such a key must be the ${algorithm} of the body; use another key or bucket`,
    );
}

/**
 * Refuses a multipart upload to a key that is a checksum, because the checksum of the whole object cannot be derived
 * from the checksums of its parts. Errors: BAD_ARGUMENT.
 */
export function checkKeyForParts(bucket: string, key: string): void {
  if (checksumIn(bucket, key) !== undefined)
    throw new MerganserError(
      'BAD_ARGUMENT',
      'a blob cannot be uploaded in parts; send it with one PutObject, or with POST /v1/blobs',
    );
}

/**
 * If the key is a checksum, puts it in place of the checksum that the backing store reports. The store's checksum would
 * also match wrong bytes that another program has written under this key.
 */
export function withChecksumOfKey(bucket: string, key: string, info: BackedInfo): BackedInfo {
  const checksum = checksumIn(bucket, key);
  return checksum === undefined ? info : { ...info, md5: undefined, checksum };
}
