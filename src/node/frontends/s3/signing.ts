/**
 * Computes AWS Signature Version 4, with which the node verifies the requests of S3 clients.
 *
 * Cost: one SHA-256 and one HMAC over some hundred bytes; four more HMACs for the first use of a key on each day.
 */
import { createHmac, hash } from 'node:crypto';

export const ALGORITHM = 'AWS4-HMAC-SHA256';
export const UNSIGNED_PAYLOAD = 'UNSIGNED-PAYLOAD';
const MAX_CACHED_KEYS = 1000;

/** A request in the normal form that AWS defines. */
export interface CanonicalRequest {
  readonly method: string;
  /** Each segment is encoded with `encodePathPart`. */
  readonly path: string;
  readonly query: string;
  /** The signed headers, by their names in lower case. */
  readonly headers: Readonly<Record<string, string>>;
  /** The SHA-256 of the body, or a placeholder such as UNSIGNED_PAYLOAD. */
  readonly bodyHash: string;
  /** Such as `20261224T173000Z`. */
  readonly time: string;
  /** The scope for which the signing key is derived, such as `20261224/us-east-1/s3/aws4_request`. */
  readonly scope: string;
}

/** Returns the signature in hexadecimal digits. */
export function sign(secretKey: string, request: CanonicalRequest): string {
  const { method, path, query, headers, bodyHash, time, scope } = request;
  const names = Object.keys(headers).sort();
  const lines = [
    method,
    path,
    query,
    ...names.map((name) => `${name}:${headers[name]}`),
    '',
    names.join(';'),
    bodyHash,
  ];
  // Node.js represents each byte of a header as one character. Latin-1 restores these bytes; UTF-8 would change them.
  const requestHash = hash('sha256', Buffer.from(lines.join('\n'), 'latin1'));
  return createHmac('sha256', signingKey(secretKey, scope))
    .update([ALGORITHM, time, scope, requestHash].join('\n'))
    .digest('hex');
}

/** Percent-encodes a path segment. AWS also encodes five characters that `encodeURIComponent` leaves alone. */
export function encodePathPart(text: string): string {
  return encodeURIComponent(text).replace(
    /[!'()*]/g,
    (character) => `%${character.charCodeAt(0).toString(16).toUpperCase()}`,
  );
}

/** Converts milliseconds since 1970 into the form that is signed, such as `20261224T173000Z`. */
export function signedTime(ms: number): string {
  return new Date(ms).toISOString().replace(/[-:]|\.\d+/g, '');
}

/** The derived keys, by secret key and scope. */
const signingKeys = new Map<string, Buffer>();

/** Derives the key that signs requests, and the chunks of their bodies, on the day in `scope`. */
export function signingKey(secretKey: string, scope: string): Buffer {
  const id = `${secretKey} ${scope}`;
  let key = signingKeys.get(id);
  if (key === undefined) {
    key = Buffer.from(`AWS4${secretKey}`);
    for (const part of scope.split('/')) key = createHmac('sha256', key).update(part).digest();
    if (signingKeys.size >= MAX_CACHED_KEYS) signingKeys.clear();
    signingKeys.set(id, key);
  }
  return key;
}
