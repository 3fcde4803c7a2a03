/**
 * Verifies signature version 4, with which S3 clients sign each request: an HMAC over the method, the path, the query,
 * some headers and the checksum of the body. It is in the header `Authorization`, or in the query of a presigned URL.
 *
 * s3-requests.ts calls `signatureOf`, `checkSignedHeaders` and `isSignedWith`, in this order. Only the last one proves
 * who has sent the request.
 *
 * A request is accepted within 15 minutes of the time at which it was signed, a presigned URL until it expires. All
 * headers that begin with `x-amz-` must be signed. Otherwise the owner of a presigned URL for an upload could add the
 * header `x-amz-copy-source`, and so copy any object that the signer may read.
 */
import type { IncomingMessage } from 'node:http';
import { getCanonicalHeaders, getCanonicalQuery } from '@smithy/signature-v4';
import { ALGORITHM, encodePathPart, sign, signedTime, UNSIGNED_PAYLOAD } from './signing.js';
import { parseHttpDate } from '../../../objects/buckets/http-date.js';
import { constantTimeEqual } from '../../access/secret.js';
import { S3Error } from './s3-error.js';

/** The greatest difference between the time of a signature and this node's clock: 15 minutes. */
const TOLERANCE_MS = 900_000;
/** The longest validity of a presigned URL: seven days. */
const MAX_EXPIRY_S = 604_800;

/** The signature of a request, which is not verified yet. */
export interface Signature {
  readonly accessKey: string;
  /** The day, region, service and purpose for which the key is derived. */
  readonly scope: string;
  /** As in the request: `20261224T173000Z`. */
  readonly time: string;
  readonly signedHeaders: readonly string[];
  /** In hexadecimal digits. */
  readonly value: string;
  /**
   * The SHA-256 that the client states for the body, or a marker such as `UNSIGNED-PAYLOAD`. This file does not compare
   * it with the body; checksums.ts does that while the body arrives.
   */
  readonly bodyHash: string;
}

/** The query of a request. */
export type Query = Readonly<Record<string, string>>;

/**
 * Reads the signature of a request and checks its time. Undefined if there is none. Errors: AccessDenied,
 * AuthorizationHeaderMalformed, AuthorizationQueryParametersError, InvalidRequest, RequestTimeTooSkewed.
 * @param now milliseconds since 1970
 */
export function signatureOf({ headers }: IncomingMessage, query: Query, now: number): Signature | undefined {
  const { authorization } = headers;
  if (isPresigned(query)) return presignedSignatureOf(query, headers, now);
  if (authorization === undefined) return undefined;
  if (!authorization.startsWith(`${ALGORITHM} `))
    throw new S3Error('InvalidRequest', `the signature has an unsupported version; use ${ALGORITHM}`);
  const field = (name: string): string => new RegExp(`[ ,]${name}=([^, ]+)`).exec(authorization)?.[1] ?? '';
  const bodyHash = headers['x-amz-content-sha256'];
  if (typeof bodyHash !== 'string') throw new S3Error('InvalidRequest', 'the header x-amz-content-sha256 is missing');
  const time = String(headers['x-amz-date'] ?? signedTimeOfDate(headers.date));
  const signature = parseSignature(field('Credential'), time, field('SignedHeaders'), field('Signature'), bodyHash);
  if (signature === undefined)
    throw new S3Error('AuthorizationHeaderMalformed', 'the header Authorization is no complete signature');
  // Negated, so that NaN is refused too.
  if (!(Math.abs(timeOf(time) - now) <= TOLERANCE_MS)) throw clockSkewError(time, now);
  return signature;
}

/** Whether the signature is part of the URL. */
export function isPresigned(query: Query): boolean {
  return query['X-Amz-Algorithm'] !== undefined;
}

/** Reads the signature in the query of a presigned URL, and checks that the URL is valid now. */
function presignedSignatureOf(query: Query, headers: IncomingMessage['headers'], now: number): Signature {
  const time = query['X-Amz-Date'] ?? '';
  const expiry = Number(query['X-Amz-Expires']);
  const signature = parseSignature(
    query['X-Amz-Credential'],
    time,
    query['X-Amz-SignedHeaders'],
    query['X-Amz-Signature'],
    String(headers['x-amz-content-sha256'] ?? query['X-Amz-Content-Sha256'] ?? UNSIGNED_PAYLOAD),
  );
  // Negated, so that NaN is refused too: the expiry may be missing, or no number.
  if (!(expiry >= 1 && expiry <= MAX_EXPIRY_S))
    throw new S3Error('AccessDenied', `X-Amz-Expires is a number of seconds from 1 to ${MAX_EXPIRY_S}`);
  if (signature === undefined || query['X-Amz-Algorithm'] !== ALGORITHM)
    throw new S3Error('AuthorizationQueryParametersError', 'the query is no complete signature of a presigned URL');
  if (timeOf(time) - now > TOLERANCE_MS) throw clockSkewError(time, now);
  if (now > timeOf(time) + expiry * 1000) throw new S3Error('AccessDenied', 'the presigned URL has expired');
  return signature;
}

/**
 * Returns undefined unless the parts form a complete signature.
 * @param credential the access key and the scope, such as `uploader/20261224/us-east-1/s3/aws4_request`
 */
function parseSignature(
  credential = '',
  time = '',
  signedHeaders = '',
  value = '',
  bodyHash = '',
): Signature | undefined {
  // The region is limited to 64 characters to bound memory: `sign` caches derived keys by scope, even for a
  // signature that turns out to be wrong.
  const [, accessKey, scope, day] = /^(.+)\/((\d{8})\/[^/]{1,64}\/s3\/aws4_request)$/.exec(credential) ?? [];
  if (accessKey === undefined || scope === undefined || day === undefined) return undefined;
  const isTimeValid = Number.isFinite(timeOf(time)) && time.startsWith(day);
  if (!isTimeValid || signedHeaders === '' || !/^[\da-f]{64}$/.test(value)) return undefined;
  return { accessKey, scope, time, signedHeaders: signedHeaders.toLowerCase().split(';'), value, bodyHash };
}

/** Errors: AccessDenied if a header that must be signed is not. */
export function checkSignedHeaders(request: IncomingMessage, signature: Signature): void {
  const signed = new Set(signature.signedHeaders);
  const unsigned = Object.keys(request.headers).find((name) => name.startsWith('x-amz-') && !signed.has(name));
  if (unsigned !== undefined || !signed.has('host'))
    throw new S3Error('AccessDenied', `the signature does not cover the header ${unsigned ?? 'host'}`);
}

/** Whether the request was signed with this secret key. */
export function isSignedWith(secretKey: string, request: IncomingMessage, query: Query, signature: Signature): boolean {
  const { signedHeaders, bodyHash, time, scope, value } = signature;
  const signed = new Set(signedHeaders);
  const given = Object.entries(request.headers).filter(([name]) => signed.has(name));
  // The types of both `getCanonical…` functions demand a whole request of the SDK, but they read only its headers or
  // its query. `as never` lets them accept just that field.
  const headers = getCanonicalHeaders(
    { headers: Object.fromEntries(given.map(([name, value]) => [name, String(value)])) } as never,
    /* unsignableHeaders */ undefined,
    /* signableHeaders */ signed,
  );
  const [path = ''] = (request.url as string).split('?');
  const target = {
    method: request.method as string,
    path: canonicalPath(path),
    query: getCanonicalQuery({ query } as never),
  };
  return constantTimeEqual(value, sign(secretKey, { ...target, headers, bodyHash, time, scope }));
}

/** Decodes and re-encodes the path, because clients differ in which characters they percent-encode. */
function canonicalPath(path: string): string {
  return path
    .split('/')
    .map((part) => encodePathPart(decodeURIComponent(part)))
    .join('/');
}

/** Converts a time such as `20261224T173000Z` into milliseconds since 1970; NaN if the text is no time. */
function timeOf(time: string): number {
  const [, ...parts] = /^(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(\d\d)Z$/.exec(time) ?? [];
  const [year, month, day, hour, minute, second] = parts;
  return parts.length === 0 ? Number.NaN : Date.parse(`${year}-${month}-${day}T${hour}:${minute}:${second}Z`);
}

/** Converts the header `Date` to the signed form, such as `20261224T173000Z`; empty if it is missing or invalid. */
function signedTimeOfDate(date = ''): string {
  const time = parseHttpDate(date);
  return Number.isNaN(time) ? '' : signedTime(time);
}

function clockSkewError(time: string, now: number): S3Error {
  const own = new Date(now).toISOString();
  return new S3Error('RequestTimeTooSkewed', `the request was signed at ${time}, and it is ${own}; set the clock`);
}
