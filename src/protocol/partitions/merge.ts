/**
 * Merges the answers of several partitions. Each partition gets the caller's request unchanged, with its `after` and
 * `limit`. The first `limit` items of the whole are then among the items that the partitions return.
 */
import { compareUtf8 } from '../../base/text-order.js';
import type { Explanation } from '../../store/features/collections/search.js';
import { checkOrder, compareSortKeys, type SortKey, sortKeyOf } from '../../store/features/collections/sort-order.js';
import { ChangedItems } from './changed-items.js';

interface Found {
  readonly id: string;
  readonly doc: object;
}

interface Page {
  readonly order?: unknown;
  readonly limit?: number | undefined;
}

/** More new documents are sorted with the others, instead of being inserted one by one. */
const MAX_INSERTED = 64;

/** Merges pages of keys, or of the ids of documents. */
export function mergeKeys(pages: readonly (readonly string[])[], limit?: number): string[] {
  return pages.flat().sort(compareUtf8).slice(0, limit);
}

/** Merges results of `find`. Documents with equal values are ordered by their ids, as pages require. */
export function mergeEntries<E extends Found>(results: readonly (readonly E[])[], page: Page = {}): E[] {
  return entriesMerger<E>(page)(results);
}

/** Like `mergeEntries`, for successive results. Only their changed documents are sorted. */
export function entriesMerger<E extends Found>({ order, limit }: Page): (results: readonly (readonly E[])[]) => E[] {
  if (order === undefined) return (results) => ([] as E[]).concat(...results).slice(0, limit);
  const changes = new ChangedItems<E>();
  let sorted: { readonly entry: E; readonly key: SortKey }[] = [];
  return (results) => {
    const checked = checkOrder(order);
    const { added, removed } = changes.next(results);
    const gone = new Set(removed);
    if (gone.size > 0) sorted = sorted.filter(({ entry }) => !gone.has(entry));
    const keyed = added.map((entry) => ({ entry, key: sortKeyOf(checked, entry.id, entry.doc) }));
    if (keyed.length > MAX_INSERTED)
      sorted = sorted.concat(keyed).sort((a, b) => compareSortKeys(checked, a.key, b.key));
    else
      for (const item of keyed) {
        let [low, high] = [0, sorted.length];
        while (low < high) {
          const middle = (low + high) >>> 1;
          if (compareSortKeys(checked, (sorted[middle] as typeof item).key, item.key) <= 0) low = middle + 1;
          else high = middle;
        }
        sorted.splice(low, 0, item);
      }
    return sorted.slice(0, limit).map(({ entry }) => entry);
  };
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
