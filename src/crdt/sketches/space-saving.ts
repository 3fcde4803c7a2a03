/**
 * SpaceSaving: finds the most frequent items without counting all of them. A fixed number of items is tracked. A new
 * item replaces the one with the lowest count and inherits that count as its possible error. A count is therefore never
 * too low, and too high by at most its error, which is at most (total count) ÷ (tracked items).
 *
 * Example: a table of two items contains `a` with count 5 and `b` with count 3. When `c` is counted, it replaces `b`
 * and has count 4, with a possible error of 3.
 *
 * Each table has one writer, which numbers its writes with *dots*. Items are ordered by the pair (count, item), and the
 * lowest item is replaced. The pair of the last replaced item is the *floor*: (3, `b`) in the example. The floor only
 * rises, and all tracked items lie above it.
 *
 * Two versions of a table merge by taking the maximum of each count and of the floors, and dropping items that are not
 * above the floor. The result does not depend on the order of merges, so it is enough to send a peer the changed items.
 *
 * Source: Metwally, Agrawal, El Abbadi (ICDT 2005).
 * Cost: about 100 bytes per item; counting is a lookup and a few moves in a heap, which only the writer has.
 */
import { ownText, utf8Length } from '../../base/text.js';
import { compareUtf16 } from '../../base/text-order.js';

/** The memory of a tracked item without its text. */
export const TRACKED_BYTES: number = 100;

export interface TrackedItem {
  readonly item: string;
  /** Upper limit of the item's count. */
  count: number;
  /** How much of `count` may be wrong. */
  error: number;
  /** The dot of the item's last change. A received item has the last dot of its table instead, which may be later. */
  dot: number;
  /** Position in the heap of its table, if the table has a heap. */
  heapIndex: number;
}

/** Orders items by count, then by name. Negative if (`count`, `item`) comes before `other`. */
function compare(count: number, item: string, other: TrackedItem): number {
  return count - other.count || compareUtf16(item, other.item);
}

/** The approximate memory of a tracked item, in bytes. */
export function itemBytes(item: string): number {
  return TRACKED_BYTES + utf8Length(item);
}

export class Table {
  /** The dot of the last change. */
  dot = 0;
  /** Total of all counts. */
  total = 0;
  /** Count and name of the last replaced item. No untracked item has a higher count. */
  floorCount = 0;
  floorItem = '';
  /** The sum of `itemBytes` of all items. */
  bytes = 0;
  /** The counts that the writer has taken back, from its own table or from that of another. */
  undone: Table | undefined;
  readonly #items = new Map<string, TrackedItem>();
  /** A min-heap of the items, to find the next one to replace. Built on demand, and discarded by merges. */
  #heap: TrackedItem[] | undefined;

  get size(): number {
    return this.#items.size;
  }

  get(item: string): TrackedItem | undefined {
    return this.#items.get(item);
  }

  values(): IterableIterator<TrackedItem> {
    return this.#items.values();
  }

  /** Counts an item `n` times and tracks at most `capacity` items. */
  add(item: string, n: number, capacity: number, dot: number): void {
    this.total += n;
    this.dot = dot;
    const existing = this.#items.get(item);
    if (existing !== undefined) {
      existing.count += n;
      existing.dot = dot;
      if (this.#heap !== undefined) siftDown(this.#heap, existing.heapIndex);
      // The table is too large if an earlier call passed a higher `capacity`.
      if (this.#items.size > capacity) this.#shrinkTo(capacity);
      return;
    }
    if (this.#items.size >= capacity) this.#shrinkTo(capacity - 1);
    // Copy the string, because it may be a slice that would keep a much longer string in memory.
    const copy = ownText(item);
    const tracked: TrackedItem = { item: copy, count: this.floorCount + n, error: this.floorCount, dot, heapIndex: 0 };
    this.#items.set(copy, tracked);
    this.bytes += itemBytes(copy);
    if (this.#heap === undefined) return;
    this.#heap.push(tracked);
    siftUp(this.#heap, this.#heap.length - 1);
  }

  /** Merges one item of another version of the table. The higher count wins; items up to the floor are ignored. */
  mergeItem(other: TrackedItem): void {
    if (compare(this.floorCount, this.floorItem, other) >= 0) return;
    const mine = this.#items.get(other.item);
    if (mine !== undefined && other.count <= mine.count) return;
    if (mine === undefined) this.bytes += itemBytes(other.item);
    this.#items.set(other.item, { ...other });
    this.#heap = undefined;
  }

  /** Raises the floor and drops the items at or below it. */
  raiseFloor(count: number, item: string): void {
    const isHigher = count > this.floorCount || (count === this.floorCount && item > this.floorItem);
    if (!isHigher) return;
    this.floorCount = count;
    this.floorItem = item;
    for (const tracked of this.#items.values()) if (compare(count, item, tracked) >= 0) this.#drop(tracked);
    this.#heap = undefined;
  }

  /** Merges an earlier or later version of the same writer's table into this table. */
  join(other: Table): void {
    this.raiseFloor(other.floorCount, other.floorItem);
    for (const tracked of other.values()) this.mergeItem(tracked);
    if (other.undone !== undefined) (this.undone ??= new Table()).join(other.undone);
    this.total = Math.max(this.total, other.total);
    this.dot = Math.max(this.dot, other.dot);
  }

  copy(): Table {
    const copy = this.withoutItems();
    copy.bytes = this.bytes;
    copy.undone = this.undone?.copy();
    for (const tracked of this.#items.values()) copy.#items.set(tracked.item, { ...tracked });
    return copy;
  }

  /** A copy of the dot, the total and the floor, also of the undone counts. */
  withoutItems(): Table {
    const copy = new Table();
    copy.dot = this.dot;
    copy.total = this.total;
    copy.floorCount = this.floorCount;
    copy.floorItem = this.floorItem;
    copy.undone = this.undone?.withoutItems();
    return copy;
  }

  /** The bytes by which `add` would enlarge the table, at most. */
  growthBy(item: string, capacity: number): number {
    if (this.#items.has(item)) return 0;
    const replaced = this.#items.size < capacity ? undefined : this.#ensureHeap()[0];
    return itemBytes(item) - (replaced === undefined ? 0 : itemBytes(replaced.item));
  }

  #drop({ item }: TrackedItem): void {
    this.#items.delete(item);
    this.bytes -= itemBytes(item);
  }

  /** Drops the lowest items until `size` are left. The last dropped item becomes the floor. */
  #shrinkTo(size: number): void {
    const heap = this.#ensureHeap();
    while (heap.length > size) {
      const smallest = heap[0] as TrackedItem;
      const last = heap.pop() as TrackedItem;
      this.#drop(smallest);
      this.floorCount = smallest.count;
      this.floorItem = smallest.item;
      if (last === smallest) return;
      heap[0] = last;
      siftDown(heap, 0);
    }
  }

  #ensureHeap(): TrackedItem[] {
    if (this.#heap !== undefined) return this.#heap;
    // A sorted array is a valid min-heap.
    const heap = [...this.#items.values()].sort((a, b) => compare(a.count, a.item, b));
    heap.forEach((tracked, at) => {
      tracked.heapIndex = at;
    });
    this.#heap = heap;
    return heap;
  }
}

/** Places an item in the heap. */
function put(heap: TrackedItem[], tracked: TrackedItem, at: number): void {
  heap[at] = tracked;
  tracked.heapIndex = at;
}

/** Moves an item towards the top of the heap, to its place. */
function siftUp(heap: TrackedItem[], from: number): void {
  const tracked = heap[from] as TrackedItem;
  let at = from;
  while (at > 0) {
    const parentAt = (at - 1) >>> 1;
    const parent = heap[parentAt] as TrackedItem;
    if (compare(tracked.count, tracked.item, parent) > 0) break;
    put(heap, parent, at);
    at = parentAt;
  }
  put(heap, tracked, at);
}

/** Moves an item towards the bottom of the heap, to its place. */
function siftDown(heap: TrackedItem[], from: number): void {
  const tracked = heap[from] as TrackedItem;
  let at = from;
  for (;;) {
    let childAt = 2 * at + 1;
    if (childAt >= heap.length) break;
    const right = heap[childAt + 1];
    if (right !== undefined && compare(right.count, right.item, heap[childAt] as TrackedItem) < 0) childAt++;
    const child = heap[childAt] as TrackedItem;
    if (compare(tracked.count, tracked.item, child) < 0) break;
    put(heap, child, at);
    at = childAt;
  }
  put(heap, tracked, at);
}

/** An item over several tables; the true count lies between `count − error` and `count`. */
export interface Estimate {
  readonly item: string;
  readonly count: number;
  readonly error: number;
}

/**
 * The `n` most frequent items over several tables: highest count first, then lowest error, then by name. A table that
 * does not track an item may have counted it up to its floor. Errors add up.
 */
export function largestOf(tables: readonly Table[], n: number): Estimate[] {
  let best: Estimate[] = [];
  /** The last of `best` when it was cut to `n` items. */
  let cutoff: Estimate | undefined;
  const undone = tables.flatMap((table) => table.undone ?? []);
  const added = tables.length === 1 ? (tables[0] as Table).values() : estimatesOf(tables);
  for (const estimate of undone.length === 0 ? added : without(added, undone)) {
    if (cutoff !== undefined && byRank(estimate, cutoff) > 0) continue;
    if (best.push(estimate) <= 2 * n) continue;
    best = best.sort(byRank).slice(0, n);
    cutoff = best.at(-1);
  }
  return best
    .sort(byRank)
    .slice(0, n)
    .map(({ item, count, error }) => ({ item, count, error }));
}

/** Subtracts the least that was undone of each item. What else may have been undone adds to its error. */
function* without(estimates: Iterable<Estimate>, undone: readonly Table[]): Iterable<Estimate> {
  for (const estimate of estimates) {
    const { item } = estimate;
    let { count, error } = estimate;
    for (const table of undone) {
      const taken = table.get(item) ?? { count: table.floorCount, error: table.floorCount };
      count -= taken.count - taken.error;
      error += taken.error;
    }
    if (count > 0) yield { item, count, error: Math.min(error, count) };
  }
}

function estimatesOf(tables: readonly Table[]): Iterable<Estimate> {
  // Each estimate starts from the assumption that all other tables have counted the item up to their floors.
  let floors = 0;
  for (const { floorCount } of tables) floors += floorCount;
  const estimates = new Map<string, { item: string; count: number; error: number }>();
  for (const table of tables) {
    for (const { item, count, error } of table.values()) {
      const sum = estimates.get(item);
      if (sum === undefined) {
        const otherFloors = floors - table.floorCount;
        estimates.set(item, { item, count: count + otherFloors, error: error + otherFloors });
      } else {
        // The estimate had assumed this table's floor, which the real count now replaces.
        sum.count += count - table.floorCount;
        sum.error += error - table.floorCount;
      }
    }
  }
  return estimates.values();
}

function byRank(a: Estimate, b: Estimate): number {
  return b.count - a.count || a.error - b.error || compareUtf16(a.item, b.item);
}
