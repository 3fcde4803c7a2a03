/**
 * Keyset pagination for queries. If a query has `order`, `limit` and `after`, the `Link` header of the answer holds the
 * URL of the next page (RFC 8288). That URL contains a cursor, here called a place: the id and the sort value of the
 * last document. Unlike an offset, a place stays correct when other documents are written between two pages.
 *
 *   GET /v1/collections/calls?order=at&limit=10&after      the first ten documents, and the header
 *   Link: </v1/collections/calls?order=at&limit=10&after=PLACE>; rel="next"
 */
import { fromBase64url, toBase64url } from '../../../base/base64url.js';
import { fromUtf8, utf8 } from '../../../base/text.js';
import { MerganserError } from '../../../base/error.js';
import type { Batches } from '../../../base/steps.js';
import { placeOf } from '../../../store/api/query-place.js';
import type { AnyDocument, Entry } from '../../../store/api/requests.js';
import type { HeaderList } from '../../http/whole-answer.js';

export interface PageOptions {
  readonly order: string;
  readonly limit: number;
}

/**
 * Yields `entries` unchanged. Afterwards, if the page is full, appends the link to the next page to `headers`. So the
 * caller must send the headers only after it has consumed the entries.
 * @param url the URL of this page
 */
export function* withNextPage(
  entries: Batches<Entry<AnyDocument>>,
  { order, limit }: PageOptions,
  url: string,
  headers: HeaderList,
): Batches<Entry<AnyDocument>> {
  let count = 0;
  let last: Entry<AnyDocument> | undefined;
  for (const part of entries) {
    // A part is either a batch of entries, or a marker with which the query pauses.
    if (Array.isArray(part)) {
      count += part.length;
      last = part.at(-1) ?? last;
    }
    yield part;
  }
  if (last === undefined || count < limit) return;
  const place = toBase64url(utf8(JSON.stringify({ ...placeOf(last, order), order })));
  // Replaces `after=PLACE`, or the bare `after` of the first page.
  const next = url.replace(/([?&]after)(?:=[^&]*)?(?=&|$)/, `$1=${place}`);
  headers.push('link', `<${next}>; rel="next"`);
}

/** Reads the parameter `after`: the end of the previous page; null if it is empty. Errors: BAD_ARGUMENT. */
export function readPlace(text: string, order: string | undefined): unknown {
  if (text === '') return null;
  try {
    const place = JSON.parse(fromUtf8(fromBase64url(text) ?? new Uint8Array())) as Partial<PageOptions>;
    if (place.order === order) return place;
  } catch {
    // Refused below.
  }
  throw new MerganserError(
    'BAD_ARGUMENT',
    'after must be empty, or come from the header Link of the previous page with the same order',
  );
}
