/**
 * Decodes the body of an S3 request, and verifies its signatures and checksums.
 */
import type { IncomingHttpHeaders, IncomingMessage } from 'node:http';
import { bodyOf } from '../../http/objects/object-body.js';
import { withChecksums } from './checksums.js';
import { ChunkSignatures, readChunks } from './chunked-body.js';
import { S3Error } from './s3-error.js';
import type { Signature } from './signature.js';

/**
 * Returns the decoded body. Reading it throws if the encoding, a chunk signature or a checksum is wrong.
 * @param storedHeaders the headers to store with the object; they receive the checksum once it is verified
 */
export function readBody(
  request: IncomingMessage,
  checksumHeaders: IncomingHttpHeaders,
  signature: Signature | undefined,
  secretKey: string | undefined,
  storedHeaders: Record<string, string>,
): AsyncIterable<Uint8Array> {
  // Prefer the hash in the signature, because a presigned URL can carry it in the query instead of the header.
  const bodyHash = signature?.bodyHash ?? String(request.headers['x-amz-content-sha256']);
  const headers = { ...checksumHeaders, 'x-amz-content-sha256': bodyHash };
  // The headers that follow a chunked body. `readChunks` fills the map, and `withChecksums` reads it at the end.
  const trailers = new Map<string, string>();
  const hasSignedChunks = bodyHash.startsWith('STREAMING-AWS4') && signature !== undefined && secretKey !== undefined;
  const signatures = hasSignedChunks ? new ChunkSignatures(secretKey, signature) : undefined;
  const received = bodyOf(request);
  const decoded = isChunked(request) ? readChunks(received, signatures, trailers) : received;
  return withChecksums(decoded, headers, trailers, storedHeaders);
}

/** Whether the body has the "aws-chunked" encoding, which is separate from the chunked transfer encoding of HTTP. */
function isChunked({ headers }: IncomingMessage): boolean {
  return String(headers['x-amz-content-sha256']).startsWith('STREAMING-');
}

/** The length of the decoded body. Errors: MissingContentLength. */
export function sizeOf(request: IncomingMessage): number | undefined {
  const { headers } = request;
  const text = isChunked(request) ? headers['x-amz-decoded-content-length'] : headers['content-length'];
  if (text !== undefined && /^\d+$/.test(String(text))) return Number(text);
  if (isChunked(request)) throw new S3Error('MissingContentLength', 'x-amz-decoded-content-length is missing');
  return undefined;
}
