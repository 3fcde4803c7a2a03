/**
 * Yields the result of a query to a caller that pauses while it reads the documents. Documents can change after the
 * search has found them, so each one is tested again in the step in which it is yielded.
 *
 * The next page of a query begins at the value that the last document shows, and a short page looks like the last one.
 * So a page omits the documents whose value of the order has changed, and later documents fill it up.
 *
 * Example: a page has the documents with `at` from 0 to 99. During a pause, the last one gets the value 5,000. The page
 * then ends with 100 instead; otherwise the next page would skip all documents up to 5,000.
 */
import type { LATER, Steps } from '../../base/steps.js';
import type { Documents } from './documents.js';
import type { CheckedQuery } from './query.js';
import type { Item } from './search.js';
import { compareValues } from './value-order.js';

/**
 * Yields documents, and the pauses of the search.
 * @param prefix the part of a document's key before its id
 * @param found receives all documents that the searches find, also those that are not yielded
 */
export function* resultInSteps(
  documents: Documents,
  prefix: string,
  query: CheckedQuery,
  search: (query: CheckedQuery) => Steps<Item[]>,
  found?: number[],
): Generator<number | typeof LATER | undefined, void, undefined> {
  const pageOrder = query.after === undefined ? undefined : query.order;
  /** The keys from earlier searches. The next search finds those documents again that have moved behind the page. */
  const earlier = new Set<string>();
  let missing = query.limit;
  for (let rest = query; ;) {
    const items = yield* search(rest);
    const dropped = documents.watchDrops();
    try {
      for (const { document, value, id } of items) {
        found?.push(document);
        if (earlier.has(id) || dropped.cells.has(document) || !documents.matches(document, query.filters)) continue;
        const hasMoved =
          pageOrder !== undefined && compareValues(value, documents.valueOf(document, pageOrder.field)) !== 0;
        if (hasMoved) continue;
        yield document;
        if (--missing === 0) return;
      }
    } finally {
      dropped.end();
    }
    const last = items.at(-1);
    if (pageOrder === undefined || last === undefined || items.length < rest.limit) return;
    for (const { id } of items) earlier.add(id);
    rest = { ...query, limit: missing + earlier.size, after: { id: last.id.slice(prefix.length), value: last.value } };
  }
}
