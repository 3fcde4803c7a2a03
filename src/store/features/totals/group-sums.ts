/**
 * Exact sums by group, in an indexed binary max-heap. Amounts are fixed-point decimals (base/fixed-point.ts), so a sum
 * depends only on its present terms, and not on their history.
 *
 * Cost: O(log groups) for a change, and O(1) for most; the largest k groups take O(k log k) comparisons.
 */
import { assert } from '../../../base/assert.js';
import { compareUtf8 } from '../../../base/text-order.js';
import type { GroupKey } from './totals-request.js';

export interface Group {
  readonly key: GroupKey;
  sum: bigint;
  terms: number;
  /** Its position in the heap. */
  index: number;
}

export class GroupSums {
  readonly #groups = new Map<GroupKey, Group>();
  readonly #heap: Group[] = [];

  get size(): number {
    return this.#heap.length;
  }

  /** Those of `open`, in the order of their creation. */
  all(): Iterable<Group> {
    return this.#groups.values();
  }

  /** Finds or creates a group. The caller must `change` a new one next. */
  open(key: GroupKey): Group {
    let group = this.#groups.get(key);
    if (group === undefined) this.#groups.set(key, (group = this.create(key)));
    return group;
  }

  /** Like `open`, for a group that is never looked up. */
  create(key: GroupKey): Group {
    const group = { key, sum: 0n, terms: 0, index: this.#heap.length };
    this.#heap.push(group);
    return group;
  }

  /** Adds to the sum and to the number of terms. A group ends with its last term. */
  change(group: Group, amount: bigint, terms: number): void {
    assert(this.#heap[group.index] === group, 'a group knows its position');
    group.sum = group.terms === 0 ? amount : group.sum + amount;
    group.terms += terms;
    if (group.terms > 0) return this.#sift(group);
    assert(group.terms === 0 && group.sum === 0n, 'a group loses exactly what it has gained');
    this.#groups.delete(group.key);
    const last = this.#heap.pop() as Group;
    if (last === group) return;
    this.#heap[(last.index = group.index)] = last;
    this.#sift(last);
  }

  largest(count: number): Group[] {
    const found: Group[] = [];
    // The children of the groups found, the largest last.
    const frontier = this.#heap.slice(0, 1);
    while (found.length < count && frontier.length > 0) {
      const group = frontier.pop() as Group;
      found.push(group);
      for (const child of this.#heap.slice(2 * group.index + 1, 2 * group.index + 3)) {
        let [low, high] = [0, frontier.length];
        while (low < high) {
          const middle = (low + high) >>> 1;
          if (precedes(child, frontier[middle] as Group)) low = middle + 1;
          else high = middle;
        }
        frontier.splice(low, 0, child);
      }
    }
    return found;
  }

  #sift(group: Group): void {
    const heap = this.#heap;
    while (group.index > 0) {
      const parent = heap[(group.index - 1) >> 1] as Group;
      if (!precedes(group, parent)) break;
      this.#swap(group, parent);
    }
    while (2 * group.index + 1 < heap.length) {
      const left = heap[2 * group.index + 1] as Group;
      const right = heap[2 * group.index + 2];
      const child = right !== undefined && precedes(right, left) ? right : left;
      if (!precedes(child, group)) break;
      this.#swap(group, child);
    }
  }

  #swap(a: Group, b: Group): void {
    const { index } = a;
    this.#heap[(a.index = b.index)] = a;
    this.#heap[(b.index = index)] = b;
  }
}

export function precedes({ sum, key }: Pick<Group, 'sum' | 'key'>, other: Group): boolean {
  return sum === other.sum ? compareKeys(key, other.key) < 0 : sum > other.sum;
}

/** Booleans come first, then numbers, null and texts. */
export function compareKeys(a: GroupKey, b: GroupKey): number {
  if (typeof a === 'string' && typeof b === 'string') return compareUtf8(a, b);
  if (typeof a === typeof b) return Number(a) - Number(b);
  return typeof a < typeof b ? -1 : 1;
}
