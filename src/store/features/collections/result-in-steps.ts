/**
 * Yields the result of a query to a caller that pauses while it reads the documents. Documents can change after the
 * search has found them, so each one is tested again in the step in which it is yielded.
 *
 * Pagination needs two precautions. The next page starts at the sort value of this page's last document, so a document
 * is omitted if its sort value has changed since the search. Callers also treat a short page as the end of the result,
 * so further searches replace the omitted documents with later ones.
 *
 * Example: a page has the documents with `at` from 0 to 99. During a pause, the last one gets the value 5,000. The page
 * then ends with 100 instead; otherwise the next page would skip all documents up to 5,000.
 */
import type { LATER, Steps } from '../../../base/steps.js';
import type { Documents } from './documents.js';
import type { CheckedQuery } from './query.js';
import type { Item } from './search.js';
import { compareValues } from './value-order.js';

/**
 * Yields the cell numbers of the resulting documents. Where the search pauses, it yields `undefined` or LATER instead.
 * @param prefix the part of a document's key before its id
 * @param search returns the matching documents, each with the sort `value` that it had during the search
 * @param found an output list: receives all documents that the searches find, even if they are not yielded
 */
export function* resultInSteps(
  documents: Documents,
  prefix: string,
  query: CheckedQuery,
  search: (query: CheckedQuery) => Steps<Item[]>,
  found?: number[],
): Generator<number | typeof LATER | undefined, void, undefined> {
  /** The order of a paginated query; undefined without pagination. On the first page, `after` is null. */
  const pageOrder = query.after === undefined ? undefined : query.order;
  /**
   * The keys that earlier searches have found. A document that has moved to a later position can be found again, and
   * must not be yielded twice. In a paginated query, `Item.id` is the whole key.
   */
  const earlier = new Set<string>();
  let missing = query.limit;
  let currentQuery = query;
  for (;;) {
    const items = yield* search(currentQuery);
    // Collect the cells that are released while the caller pauses, because other keys may reuse their numbers.
    const dropped = documents.watchDrops();
    try {
      for (const { document, value, further, id } of items) {
        found?.push(document);
        if (earlier.has(id) || dropped.cells.has(document) || !documents.matches(document, query.filters)) continue;
        const hasMoved =
          pageOrder !== undefined &&
          (compareValues(value, documents.valueOf(document, pageOrder.field)) !== 0 ||
            pageOrder.further?.some(
              ({ field }, i) => compareValues(further?.[i], documents.valueOf(document, field)) !== 0,
            ));
        if (hasMoved) continue;
        yield document;
        missing--;
        if (missing === 0) return;
      }
    } finally {
      dropped.end();
    }
    const last = items.at(-1);
    // Search for replacements only in a paginated query. If the search stayed below its limit, there are none left.
    if (pageOrder === undefined || last === undefined || items.length < currentQuery.limit) return;
    for (const { id } of items) earlier.add(id);
    // Continue after the last item. Raise the limit, because each earlier document may turn up again and be skipped.
    const after = { id: last.id.slice(prefix.length), value: last.value, further: last.further };
    currentQuery = { ...query, limit: missing + earlier.size, after };
  }
}
