/** The numbers of parts in requests, lists of parts, and the parts of an object after its upload is complete. */
import type { IncomingHttpHeaders } from 'node:http';
import type { JoinedPart, ObjectReader } from '../../objects/object-store.js';
import { checksumElements, checksumsIn } from './checksums.js';
import { type Exchange, numberIn } from './exchange.js';
import { S3Error } from './s3-error.js';
import type { Query } from './signature.js';
import type { Xml } from './xml.js';

const MAX_PARTS = 10_000;
/** The most parts or uploads on a page. */
export const MAX_LISTED = 1000;

interface RequestedPart {
  /** The position of its bytes in the object. The end is excluded. */
  readonly start: number;
  readonly end: number;
  /** The number of all parts. */
  readonly count: number;
  /** Its checksum as a header, if it has one. */
  readonly checksums: Record<string, string>;
}

/** Errors: InvalidArgument. */
export function partNumberIn(query: Query): number {
  const number = Number(query['partNumber']);
  if (Number.isInteger(number) && number >= 1 && number <= MAX_PARTS) return number;
  throw new S3Error('InvalidArgument', `partNumber is a number from 1 to ${MAX_PARTS}`);
}

/** The parts that a request lists, and the elements that describe their page. Errors: InvalidArgument. */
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
 * The part that a read names; undefined for the first part of an object without known parts, which is the whole object.
 * Errors: InvalidArgument, InvalidPart, InvalidRequest.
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

/** The element `ObjectParts` of an object; undefined if it was not uploaded in parts. Errors: InvalidArgument. */
export function describeParts(reader: ObjectReader, headers: IncomingHttpHeaders): Xml | undefined {
  // The ETag of an object that was uploaded in parts ends with their number, as in `…-12`.
  const PartsCount = /-(\d+)$/.exec(reader.info.etag)?.[1];
  const parts = reader.parts?.()?.map((part, i) => ({ ...part, number: i + 1 }));
  if (parts === undefined) return PartsCount === undefined ? undefined : { PartsCount };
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

/** The checksum of a part, under the name of the header with the checksum of its object. */
function checksumsOf({ checksum }: JoinedPart, { info }: ObjectReader): Record<string, string> {
  const [header] = Object.keys(checksumsIn(info.headers));
  return header === undefined || checksum === undefined ? {} : { [header]: checksum };
}
