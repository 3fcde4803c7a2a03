/**
 * Verifies the checksums that an S3 client sends with a body, and formats checksums for answers. There are three
 * headers:
 *
 *   `Content-MD5`            verified by `md5Check`
 *   `x-amz-content-sha256`   verified by `withChecksums`
 *   `x-amz-checksum-NAME`    verified by `withChecksums`, stored with the object, and returned with it. NAME is an
 *                            algorithm, such as `crc32`. This header can also follow the body, as a trailer
 */
import { createHash } from 'node:crypto';
import type { IncomingHttpHeaders } from 'node:http';
import { ALGORITHMS, type Checksum } from '../../../objects/blobs/checksums.js';
import type { Xml } from './xml.js';
import { S3Error, type S3Code } from './s3-error.js';

export const CHECKSUM_PREFIX = 'x-amz-checksum-';
export const ALGORITHM_HEADER = 'x-amz-checksum-algorithm';
export const TYPE_HEADER = 'x-amz-checksum-type';
/** These headers have the prefix, but contain no checksum. */
const SETTINGS: ReadonlySet<string> = new Set([ALGORITHM_HEADER, TYPE_HEADER, 'x-amz-checksum-mode']);
const MD5_BYTES = 16;

/** A checksum that the headers of a request announce. */
interface Announced {
  /** The running computation over the body. */
  readonly checksum: Checksum;
  readonly header: string;
  /** The expected value, in `encoding`; undefined if it follows after the body. */
  readonly value: string | undefined;
  readonly encoding: 'hex' | 'base64';
  /** The error to report if the body does not match the expected value. */
  readonly code: S3Code;
}

/**
 * Starts a checksum computation. Errors: InvalidRequest for an unknown algorithm.
 * @param algorithm in lower case, such as `crc32`
 */
export function newChecksum(algorithm: string): Checksum {
  const create = Object.hasOwn(ALGORITHMS, algorithm) ? ALGORITHMS[algorithm] : undefined;
  if (create !== undefined) return create();
  const known = Object.keys(ALGORITHMS).join(', ');
  throw new S3Error('InvalidRequest', `${CHECKSUM_PREFIX}${algorithm} is not supported; use ${known}`);
}

/** The headers `x-amz-checksum-NAME` among those of a request, an object or a part. */
export function checksumsIn(headers: IncomingHttpHeaders): Record<string, string> {
  const found: Record<string, string> = {};
  for (const [name, value] of Object.entries(headers))
    if (name.startsWith(CHECKSUM_PREFIX) && !SETTINGS.has(name)) found[name] = String(value);
  return found;
}

/**
 * Tells from an object's headers whether its checksum covers its bytes (FULL_OBJECT) or the checksums of its parts
 * (COMPOSITE, with a suffix such as `-12` for the part count). Undefined if the object has no checksum.
 */
export function checksumType(headers: IncomingHttpHeaders): 'COMPOSITE' | 'FULL_OBJECT' | undefined {
  const [value] = Object.values(checksumsIn(headers));
  if (value === undefined) return undefined;
  return value.includes('-') ? 'COMPOSITE' : 'FULL_OBJECT';
}

/** Converts checksum headers to XML elements: `x-amz-checksum-sha256` becomes `ChecksumSHA256`. */
export function checksumElements(headers: IncomingHttpHeaders): Xml {
  const nameOf = (header: string): string => `Checksum${header.slice(CHECKSUM_PREFIX.length).toUpperCase()}`;
  return Object.fromEntries(Object.entries(checksumsIn(headers)).map(([header, value]) => [nameOf(header), value]));
}

/**
 * Yields `body` unchanged while computing its checksum.
 * @param algorithm in lower case
 * @param stored the headers to store with the bytes. The checksum header is added once the body has ended
 */
export async function* addingChecksum(
  body: AsyncIterable<Uint8Array>,
  algorithm: string,
  stored: Record<string, string>,
): AsyncGenerator<Uint8Array, void, undefined> {
  const checksum = newChecksum(algorithm);
  for await (const bytes of body) {
    checksum.update(bytes);
    yield bytes;
  }
  stored[CHECKSUM_PREFIX + algorithm] = Buffer.from(await checksum.digest()).toString('base64');
}

/**
 * Wraps `body` in a stream that throws after the last byte if an announced checksum does not match. `Content-MD5` is
 * verified separately, by `md5Check`. Errors: BadDigest, InvalidRequest, XAmzContentSHA256Mismatch.
 * @param trailers the trailing headers. The map is complete only once `body` has ended
 * @param stored the headers to store with the object. A verified `x-amz-checksum-NAME` is added to them
 */
export function withChecksums(
  body: AsyncIterable<Buffer>,
  headers: IncomingHttpHeaders,
  trailers: ReadonlyMap<string, string>,
  stored: Record<string, string>,
): AsyncIterable<Buffer> {
  const announced = announcedIn(headers);
  return announced.length === 0 ? body : verify(body, announced, trailers, stored);
}

async function* verify(
  body: AsyncIterable<Buffer>,
  announced: readonly Announced[],
  trailers: ReadonlyMap<string, string>,
  stored: Record<string, string>,
): AsyncGenerator<Buffer, void, undefined> {
  for await (const bytes of body) {
    for (const { checksum } of announced) checksum.update(bytes);
    yield bytes;
  }
  for (const { checksum, header, value, encoding, code } of announced) {
    const expected = value ?? trailers.get(header);
    const actual = Buffer.from(await checksum.digest()).toString(encoding);
    if (expected !== actual) throw new S3Error(code, `the body has not the checksum of ${header}: it is ${actual}`);
    if (header.startsWith(CHECKSUM_PREFIX)) stored[header] = actual;
  }
}

/**
 * Returns a callback that compares a body's MD5, in hexadecimal, with the header `Content-MD5`, and throws BadDigest if
 * they differ. The object store computes the MD5 of each object anyway, so the callback avoids hashing twice. Returns
 * undefined without that header. Errors: InvalidDigest.
 */
export function md5Check({ 'content-md5': announced }: IncomingHttpHeaders): ((md5: string) => void) | undefined {
  if (announced === undefined) return undefined;
  if (typeof announced !== 'string' || Buffer.from(announced, 'base64').length !== MD5_BYTES)
    throw new S3Error('InvalidDigest', 'Content-MD5 is not 16 bytes in Base64');
  return (md5) => {
    const actual = Buffer.from(md5, 'hex').toString('base64');
    if (actual !== announced)
      throw new S3Error('BadDigest', `the body has not the checksum of content-md5: it is ${actual}`);
  };
}

function announcedIn(headers: IncomingHttpHeaders): Announced[] {
  const announced: Announced[] = [];
  const { 'x-amz-content-sha256': sha256 = '', 'x-amz-trailer': trailer } = headers;
  // This header can also contain a word, such as UNSIGNED-PAYLOAD, instead of a checksum.
  if (typeof sha256 === 'string' && /^[\da-f]{64}$/.test(sha256)) {
    const header = 'x-amz-content-sha256';
    const code = 'XAmzContentSHA256Mismatch';
    announced.push({ checksum: createHash('sha256'), header, value: sha256, encoding: 'hex', code });
  }
  const candidates: [header: string, value: string | undefined][] = Object.entries(checksumsIn(headers));
  // `x-amz-trailer` names a header that follows the body, so its value is not known yet.
  if (trailer !== undefined) candidates.push([String(trailer).toLowerCase().trim(), undefined]);
  for (const [header, value] of candidates) {
    if (!header.startsWith(CHECKSUM_PREFIX)) continue;
    const checksum = newChecksum(header.slice(CHECKSUM_PREFIX.length));
    announced.push({ checksum, header, value, encoding: 'base64', code: 'BadDigest' });
  }
  return announced;
}
