/**
 * In the bucket `blobs`, a key that has the form of an MD5 or a SHA-256 is the checksum of its object. Readers of
 * `/v1/blobs` rely on that, although S3 clients and the users of a backing store can write there too.
 */
import { createHash } from 'node:crypto';
import { MerganserError } from '../base/error.js';
import type { BackedInfo } from './backing/backing-store.js';
import type { NamedChecksum } from './object-store.js';

export const BLOBS_BUCKET = 'blobs';
const CHECKSUM = /^(?:[0-9a-f]{32}){1,2}$/i;

function checksumIn(bucket: string, key: string): NamedChecksum | undefined {
  if (bucket !== BLOBS_BUCKET || !CHECKSUM.test(key)) return undefined;
  return { algorithm: key.length === 32 ? 'md5' : 'sha256', value: Buffer.from(key, 'hex').toString('base64') };
}

/** Passes a body on. Errors: BAD_ARGUMENT at its end, if the key is the checksum of other bytes. */
export function matchingKey(bucket: string, key: string, body: AsyncIterable<Uint8Array>): AsyncIterable<Uint8Array> {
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

/** Errors: BAD_ARGUMENT if the key is a checksum, which does not follow from those of parts. */
export function checkKeyForParts(bucket: string, key: string): void {
  if (checksumIn(bucket, key) !== undefined)
    throw new MerganserError(
      'BAD_ARGUMENT',
      'a blob cannot be uploaded in parts; send it with one PutObject, or with POST /v1/blobs',
    );
}

/** Prefers the checksum in the key, because that of the store also fits bytes that another program has put there. */
export function withChecksumOfKey(bucket: string, key: string, info: BackedInfo): BackedInfo {
  const checksum = checksumIn(bucket, key);
  return checksum === undefined ? info : { ...info, md5: undefined, checksum };
}
