/**
 * Merges the answers of several partitions. Each partition gets the caller's request unchanged, with its `after` and
 * `limit`. The first `limit` items of the whole are then among the items that the partitions return.
 */
import { compareUtf8 } from '../../base/text-order.js';
import type { Explanation } from '../../store/collections/search.js';
import { checkOrder, compareSortKeys, sortKeyOf } from '../../store/collections/sort-order.js';

/** Merges pages of keys, or of the ids of documents. */
export function mergeKeys(pages: readonly (readonly string[])[], limit?: number): string[] {
  return pages.flat().sort(compareUtf8).slice(0, limit);
}

/** Merges results of `find`. Documents with equal values are ordered by their ids, as pages require. */
export function mergeEntries<E extends { readonly id: string; readonly doc: object }>(
  results: readonly (readonly E[])[],
  { order, limit }: { readonly order?: unknown; readonly limit?: number | undefined } = {},
): E[] {
  const entries = results.flat();
  if (order === undefined) return entries.slice(0, limit);
  const checked = checkOrder(order);
  return entries
    .map((entry) => ({ entry, key: sortKeyOf(checked, entry.id, entry.doc) }))
    .sort((a, b) => compareSortKeys(checked, a.key, b.key))
    .slice(0, limit)
    .map(({ entry }) => entry);
}

export function mergeCounts(counts: readonly number[]): number {
  return counts.reduce((sum, count) => sum + count, 0);
}

/** Merges results of `explain`: the plan of the partition that skips most, with the numbers of all. */
export function mergeExplanations(all: readonly Explanation[], limit: number = Number.POSITIVE_INFINITY): Explanation {
  const worst = all.reduce((a, b) => (b.skipped > a.skipped ? b : a));
  const found = mergeCounts(all.map((one) => one.returned));
  const returned = Math.min(found, limit);
  return { ...worst, skipped: mergeCounts(all.map((one) => one.skipped)) + found - returned, returned };
}
