/**
 * Translates between the metadata of an object and the headers of S3: stored headers, ETags and checksums. In error
 * messages, "it" is the server.
 */
import type { IncomingHttpHeaders, IncomingMessage } from 'node:http';
import { ALGORITHMS } from '../blobs/checksums.js';
import { parseHttpDate } from '../buckets/http-date.js';
import type { NamedChecksum, StoredHeaders } from '../object-store.js';
import type { BackedInfo, BackedWrite } from './backing-store.js';
import { STORAGE_HEADERS } from '../buckets/storage-headers.js';

/** Maps stored headers to the parameters with which the SDK sets them. */
const PARAMETER_BY_HEADER = {
  'cache-control': 'CacheControl',
  'content-disposition': 'ContentDisposition',
  'content-encoding': 'ContentEncoding',
  'content-language': 'ContentLanguage',
  'content-type': 'ContentType',
  expires: 'Expires',
  ...STORAGE_HEADERS,
} as const;
export const METADATA_PREFIX = 'x-amz-meta-';
const NOT_ASCII = /[^\t -~]/g;
const MD5 = /^[0-9a-f]{32}$/;
/** The ETag of an object with 2 to 10,000 parts. Some servers end an ETag with `-1` to show that it is no MD5. */
const ETAG_OF_PARTS = /^([0-9a-f]{32})-([2-9]|[1-9]\d{1,3}|10000)$/;
/** A checksum in Base64. A composite checksum (computed from those of parts) ends with `-` and the number of parts. */
const CHECKSUM = /^[\w+/]+={0,2}(?:-(?:[1-9]\d{0,3}|10000))?$/;

/** Whether an answer has exactly the bytes of an object from `start` to `end`, or to its end. */
export function hasBytesFrom(
  start: number,
  size: number,
  { statusCode, headers }: IncomingMessage,
  end: number = size,
): boolean {
  const range = headers['content-range'];
  if (range === undefined) return start === 0 && statusCode === 200;
  return range === `bytes ${start}-${end - 1}/${size}` && Number(headers['content-length']) === end - start;
}

/** Whether the server seems to have unpacked an object with `Content-Encoding: gzip`, as those of Google and R2 do. */
export function isDecompressed(headers: IncomingHttpHeaders): boolean {
  if (headers['content-encoding'] !== undefined) return false;
  return (
    headers['x-goog-stored-content-encoding'] === 'gzip' ||
    headers['content-length'] === undefined ||
    headers.etag?.startsWith('W/') === true
  );
}

/** Describes an object by the headers of an answer that has its bytes from `start` on. */
export function infoOf(key: string, answer: IncomingHttpHeaders, start: number): BackedInfo {
  const { 'content-length': length, 'last-modified': modified = '' } = answer;
  // Without a length, the end of an answer could not be told from an interruption.
  if (length === undefined) throw new Error('its answer lacks the header Content-Length');
  // A proxy that compresses an answer marks its ETag as weak.
  if (answer.etag?.startsWith('W/') === true && answer['content-encoding'] !== undefined)
    throw new Error(`a proxy has compressed ${key}; turn its compression off`);
  const headers: Record<string, string> = {};
  for (const name of Object.keys(answer))
    if (Object.hasOwn(PARAMETER_BY_HEADER, name) || name.startsWith(METADATA_PREFIX))
      headers[name] = String(answer[name]);
  const etag = etagOf({ ETag: answer.etag });
  const size = Number(/\/(\d+)$/.exec(answer['content-range'] ?? '')?.[1] ?? start + Number(length));
  return {
    key,
    size,
    etag,
    modified: parseHttpDate(modified) || 0,
    headers,
    ...checksumIn(answer, etag, start),
  };
}

/**
 * Chooses the checksum with which the cluster verifies an object, from the headers of an answer. In order of
 * preference: an ETag that is a plain MD5, an `x-amz-checksum-*` header, a multipart ETag. Empty if none is usable.
 */
function checksumIn(answer: IncomingHttpHeaders, etag: string, start: number): Pick<BackedInfo, 'md5' | 'checksum'> {
  // The ETag has nothing to do with MD5 if S3 encrypts the object with a key of the user, and in S3 Express.
  const isEtagOpaque =
    String(answer['x-amz-server-side-encryption']).startsWith('aws:kms') ||
    answer['x-amz-server-side-encryption-customer-algorithm'] !== undefined ||
    answer['x-amz-storage-class'] === 'EXPRESS_ONEZONE';
  if (MD5.test(etag) && !isEtagOpaque) return { md5: etag };
  // Ignore the checksum headers of a range response, because they may cover only one part.
  if (start > 0) return {};
  for (const algorithm of Object.keys(ALGORITHMS) as NamedChecksum['algorithm'][]) {
    const value = String(answer[`x-amz-checksum-${algorithm}`] ?? '');
    // Some servers omit the suffix `-N` from a composite checksum. So for a multipart object (with `-` in its ETag), a
    // value without the suffix is usable only if it is declared to cover the full object.
    const isUnambiguous = value.includes('-') || !etag.includes('-') || answer['x-amz-checksum-type'] === 'FULL_OBJECT';
    if (CHECKSUM.test(value) && isUnambiguous) return { checksum: { algorithm, value } };
  }
  const [, md5, count] = ETAG_OF_PARTS.exec(etag) ?? [];
  // As a last resort, use a multipart ETag as a composite MD5, but only from Amazon, or MinIO without encryption. Other
  // servers compute this ETag differently, so correct objects would count as damaged.
  const isPlainMinio = answer['server'] === 'MinIO' && answer['x-amz-server-side-encryption'] === undefined;
  const hasStandardEtags = answer['server'] === 'AmazonS3' || isPlainMinio;
  if (md5 === undefined || isEtagOpaque || !hasStandardEtags) return {};
  return { checksum: { algorithm: 'md5', value: `${Buffer.from(md5, 'hex').toString('base64')}-${count}` } };
}

export function conditionOf({ ifMatch, ifNoneMatch }: BackedWrite): { IfMatch?: string; IfNoneMatch?: string } {
  return { ...(ifMatch && { IfMatch: quoted(ifMatch) }), ...(ifNoneMatch && { IfNoneMatch: quoted(ifNoneMatch) }) };
}

/**
 * Converts stored headers into parameters of the SDK. Encodes characters outside ASCII and replaces invalid dates,
 * because S3 would refuse them at every attempt.
 */
export function parametersOf(headers: StoredHeaders): object {
  const parameters: Record<string, unknown> = {};
  const metadata: Record<string, string> = {};
  for (const [name, value] of Object.entries(headers)) {
    if (name.startsWith(METADATA_PREFIX)) metadata[name.slice(METADATA_PREFIX.length)] = encodedWord(value);
    // An invalid date stands for the past (RFC 9111, section 5.3).
    else if (name === 'expires') parameters['Expires'] = new Date(parseHttpDate(value) || 0);
    else if (name in PARAMETER_BY_HEADER)
      parameters[PARAMETER_BY_HEADER[name as keyof typeof PARAMETER_BY_HEADER]] = percentEncoded(value);
  }
  return { ...parameters, Metadata: metadata };
}

/**
 * The bytes of a header's value. Node.js reads each byte of a request's header as one Latin-1 character. A value with
 * other characters comes from a program that embeds the node, and is encoded as UTF-8.
 */
function bytesOf(value: string): Buffer {
  return Buffer.from(value, /[^\t -\xff]/.test(value) ? 'utf8' : 'latin1');
}

/** The form in which S3 itself returns metadata that is not ASCII (RFC 2047). */
export function encodedWord(value: string): string {
  return value.search(NOT_ASCII) === -1 ? value : `=?UTF-8?B?${bytesOf(value).toString('base64')}?=`;
}

export function percentEncoded(value: string): string {
  return bytesOf(value)
    .toString('latin1')
    .replace(NOT_ASCII, (c) => `%${c.charCodeAt(0).toString(16).toUpperCase().padStart(2, '0')}`);
}

export function quoted(etags: readonly string[]): string {
  return etags.map((etag) => (etag === '*' ? etag : `"${etag}"`)).join(', ');
}

export function unquoted(etag = ''): string {
  return etag.replace(/^(?:W\/)?"|"$/g, '');
}

/**
 * Returns the ETag without quotes. Throws if it is missing: such an answer does not come from S3, or would not tell
 * versions apart.
 */
export function etagOf({ ETag }: { readonly ETag?: string | undefined }): string {
  const etag = unquoted(ETag);
  if (etag === '') throw new Error('its answer lacks an ETag');
  return etag;
}
