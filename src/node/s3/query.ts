/** Decodes the address of an S3 request. A presigned URL also has the headers of its request in the query. */
import { S3Error } from './s3-error.js';
import type { Query } from './signature.js';

/** The headers that have an effect here, and that clients move to the query. */
const MOVED_HEADER =
  /^x-amz-(?:meta-|copy-source|checksum-|(?:acl|metadata-directive|mp-object-size|object-attributes|storage-class|(?:source-)?expected-bucket-owner)$)/;
const HEADER_NAME = /^[\w!#$%&'*+.^`|~-]+$/;

/** Errors: InvalidURI. */
export function queryIn(text: string): Query {
  // `URLSearchParams` would replace bytes that are not UTF-8, so that different names would become one.
  for (const escapes of text.match(/(?:%[\da-f]{2})+/gi) ?? []) decodeUri(escapes);
  const query = Object.create(null) as Record<string, string>;
  for (const [name, value] of new URLSearchParams(text)) query[name] = value;
  return query;
}

/** The headers in a query. Errors: InvalidArgument. */
export function headersIn(query: Query): Record<string, string> {
  // An SDK that computes a checksum by itself does so when it signs the URL, for an empty body.
  const ignoresChecksum = query['x-amz-sdk-checksum-algorithm'] !== undefined;
  const headers: Record<string, string> = {};
  for (const [parameter, text] of Object.entries(query)) {
    const name = parameter.toLowerCase();
    if (!MOVED_HEADER.test(name) || (ignoresChecksum && name.startsWith('x-amz-checksum-'))) continue;
    if (!HEADER_NAME.test(name)) throw new S3Error('InvalidArgument', 'the name of a header has an invalid character');
    headers[name] = headerValue(name, text);
  }
  return headers;
}

/** The text of a parameter as the value of a header, in UTF-8. Errors: InvalidArgument. */
export function headerValue(name: string, text: string): string {
  if (/\p{Cc}/u.test(text)) throw new S3Error('InvalidArgument', `${name} contains a control character`);
  return Buffer.from(text).toString('latin1');
}

/** Errors: InvalidURI. */
export function decodeUri(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    throw new S3Error('InvalidURI', 'the address is not percent-encoded UTF-8');
  }
}
