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
import type { Value } from '../../../base/value.js';
import type { AnyDocument, Entry } from '../../../store/features/collections/collection.js';
import { checkOrder, sortKeyOf } from '../../../store/features/collections/sort-order.js';
import { kindOf, orderedPart, UNORDERED } from '../../../store/features/collections/value-order.js';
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
  // Replaces `after=PLACE`, or the bare `after` of the first page.
  const next = url.replace(/([?&]after)(?:=[^&]*)?(?=&|$)/, `$1=${placeOf(last, order)}`);
  headers.push('link', `<${next}>; rel="next"`);
}

/** Encodes the place of a document for the parameter `after`: its id, its sort value, and the order. */
function placeOf({ id, doc }: Entry<AnyDocument>, order: string): string {
  const checked = checkOrder(order);
  const { value: first, further = [] } = sortKeyOf(checked, id, doc);
  // A document with only these fields: for `order=user.age` it is { user: { age: 30 } }.
  const fields = Object.create(null) as Record<string, unknown>;
  for (const [i, { field }] of [checked, ...(checked.further ?? [])].entries()) {
    const value = i === 0 ? first : further[i - 1];
    if (value === undefined) continue;
    let parent = fields;
    for (const name of field.path.slice(0, -1)) parent = (parent[name] ??= Object.create(null)) as typeof fields;
    parent[field.path.at(-1) as string] ??= shortened(value);
  }
  return toBase64url(utf8(JSON.stringify({ id, doc: fields, order })));
}

/** Keeps the URL short: a string is cut to the prefix that determines its order, and all objects sort alike. */
function shortened(value: Value): unknown {
  if (kindOf(value) === UNORDERED) return Object.create(null);
  return typeof value === 'string' ? orderedPart(value) : value;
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
