/**
 * Helpers for the parts of multipart uploads: parses part numbers, paginates lists of parts, and locates a part within
 * a completed object.
 *
 * `reader.parts` lists the parts of a completed object. The list is unavailable if the object was uploaded as a whole,
 * or if its bucket is backed by an external store.
 */
import type { IncomingHttpHeaders } from 'node:http';
import type { JoinedPart, ObjectReader } from '../../../objects/object-store.js';
import { checksumElements, checksumsIn } from './checksums.js';
import { type Exchange, numberIn } from './exchange.js';
import { S3Error } from './s3-error.js';
import type { Query } from './signature.js';
import type { Xml } from './xml.js';

const MAX_PARTS = 10_000;
/** The most parts or uploads on a page. */
export const MAX_LISTED = 1000;

interface RequestedPart {
  /** The byte range of the part within the object. `end` is exclusive. */
  readonly start: number;
  readonly end: number;
  /** The number of parts that the object has. */
  readonly count: number;
  /** The checksum header of the part; empty if the part has no checksum. */
  readonly checksums: Record<string, string>;
}

/** Errors: InvalidArgument. */
export function partNumberIn(query: Query): number {
  const number = Number(query['partNumber']);
  if (Number.isInteger(number) && number >= 1 && number <= MAX_PARTS) return number;
  throw new S3Error('InvalidArgument', `partNumber is a number from 1 to ${MAX_PARTS}`);
}

/**
 * Selects the page of `parts` that `query` requests. `position` has the XML elements for pagination. Errors:
 * InvalidArgument.
 */
export function pageOfParts<Part extends { readonly number: number }>(
  parts: readonly Part[],
  query: Query,
): { page: Part[]; position: Xml } {
  const after = numberIn(query, 'part-number-marker', { max: MAX_PARTS, absent: 0 });
  const max = numberIn(query, 'max-parts', { max: MAX_LISTED });
  const rest = parts.filter(({ number }) => number > after);
  const page = rest.slice(0, max);
  const position = {
    PartNumberMarker: after,
    NextPartNumberMarker: page.at(-1)?.number,
    MaxParts: max,
    IsTruncated: page.length < rest.length,
  };
  return { page, position };
}

/**
 * Locates the part that a GET or HEAD selects with `?partNumber=`. An object without known parts counts as a single
 * part: for part 1 the result is undefined, meaning the whole object. Errors: InvalidArgument, InvalidPart,
 * InvalidRequest.
 */
export function requestedPart({ query, request }: Exchange, reader: ObjectReader): RequestedPart | undefined {
  const number = partNumberIn(query);
  if (request.headers.range !== undefined)
    throw new S3Error('InvalidRequest', 'a request names a part or a range, not both');
  const parts = reader.parts?.();
  if (parts === undefined && number === 1) return undefined;
  const part = parts?.[number - 1];
  if (parts === undefined || part === undefined)
    throw new S3Error('InvalidPart', `the last part of the object has the number ${parts?.length ?? 1}`);
  const start = parts.slice(0, number - 1).reduce((sum, { size }) => sum + size, 0);
  return { start, end: start + part.size, count: parts.length, checksums: checksumsOf(part, reader) };
}

/**
 * Builds the XML element "ObjectParts" for GetObjectAttributes; undefined if the object was not uploaded in parts.
 * Capitalised variables are named after XML elements. Errors: InvalidArgument.
 */
export function describeParts(reader: ObjectReader, headers: IncomingHttpHeaders): Xml | undefined {
  // The ETag of an object that was uploaded in parts ends with their number, as in `…-12`.
  const PartsCount = /-(\d+)$/.exec(reader.info.etag)?.[1];
  const parts = reader.parts?.()?.map((part, i) => ({ ...part, number: i + 1 }));
  if (parts === undefined) return PartsCount === undefined ? undefined : { PartsCount };
  // This operation has its pagination parameters in headers, so convert them to a query.
  const { page, position } = pageOfParts(parts, {
    'part-number-marker': String(headers['x-amz-part-number-marker'] ?? ''),
    'max-parts': String(headers['x-amz-max-parts'] ?? ''),
  });
  const Part = page.map((part) => ({
    PartNumber: part.number,
    Size: part.size,
    ...checksumElements(checksumsOf(part, reader)),
  }));
  return { PartsCount, ...position, Part };
}

/** The checksum header of a part. A part stores only the value, so the name comes from the object's checksum header. */
function checksumsOf({ checksum }: JoinedPart, { info }: ObjectReader): Record<string, string> {
  const [header] = Object.keys(checksumsIn(info.headers));
  return header === undefined || checksum === undefined ? {} : { [header]: checksum };
}
