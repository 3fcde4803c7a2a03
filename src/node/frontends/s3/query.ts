/** Decodes the URL of an S3 request, including the headers that a presigned URL carries as query parameters. */
import { S3Error } from './s3-error.js';
import type { Query } from './signature.js';

/** Headers that clients move into the query when they presign a URL. Only headers that this server uses are listed. */
const MOVED_HEADER =
  /^x-amz-(?:meta-|tagging|server-side-encryption|copy-source|checksum-|(?:acl|metadata-directive|mp-object-size|object-attributes|storage-class|(?:source-)?expected-bucket-owner)$)/;
/** Headers that describe a body in signed or checksummed chunks. They count only if the query announces such a body. */
const CHUNKED_BODY_HEADER = /^x-amz-(?:content-sha256|decoded-content-length|trailer)$/;
const HEADER_NAME = /^[\w!#$%&'*+.^`|~-]+$/;

/** Parses a query string. If a parameter is repeated, its last value wins. Errors: InvalidURI. */
export function queryIn(text: string): Query {
  // Reject escapes that are not valid UTF-8 (`decodeUri` throws). `URLSearchParams` would substitute a replacement
  // character, so that different names would collide.
  for (const escapes of text.match(/(?:%[\da-f]{2})+/gi) ?? []) decodeUri(escapes);
  const query = Object.create(null) as Record<string, string>;
  for (const [name, value] of new URLSearchParams(text)) query[name] = value;
  return query;
}

/** Extracts the headers that a presigned URL carries as query parameters. Errors: InvalidArgument. */
export function headersIn(query: Query): Record<string, string> {
  // Ignore a checksum that an SDK has added automatically. The SDK computed it over an empty body when it signed the
  // URL, so it would not match the real body.
  const ignoresChecksum = query['x-amz-sdk-checksum-algorithm'] !== undefined;
  const isChunked = Object.entries(query).some(
    ([name, text]) => name.toLowerCase() === 'x-amz-content-sha256' && text.startsWith('STREAMING-'),
  );
  const headers: Record<string, string> = {};
  for (const [parameter, text] of Object.entries(query)) {
    const name = parameter.toLowerCase();
    const isHeader = MOVED_HEADER.test(name) || (isChunked && CHUNKED_BODY_HEADER.test(name));
    if (!isHeader || (ignoresChecksum && name.startsWith('x-amz-checksum-'))) continue;
    if (!HEADER_NAME.test(name)) throw new S3Error('InvalidArgument', 'the name of a header has an invalid character');
    headers[name] = headerValue(name, text);
  }
  return headers;
}

/**
 * Converts a query parameter to a header value as Node.js represents it: one Latin-1 character for each byte of the
 * UTF-8 text. Errors: InvalidArgument.
 */
export function headerValue(name: string, text: string): string {
  if (/\p{Cc}/u.test(text)) throw new S3Error('InvalidArgument', `${name} contains a control character`);
  return Buffer.from(text).toString('latin1');
}

/** Decodes percent-encoded UTF-8. Errors: InvalidURI. */
export function decodeUri(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    throw new S3Error('InvalidURI', 'the address is not percent-encoded UTF-8');
  }
}
