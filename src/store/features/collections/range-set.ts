/**
 * Finds the ranges that contain a value. Each range carries an *item*, which the search reports. live-queries.ts uses
 * this to find the queries whose range condition, such as `age > 30`, a changed document may match.
 *
 * The ranges are sorted by their lower limit and divided into blocks. Each block knows its highest upper limit. So a
 * search ends at the first range that begins after the value, and skips the blocks whose ranges all end before it.
 *
 * Example: the ranges are 1 to 3, 2 to 9 and 5 to 7. The search for 4 examines the first two, and finds 2 to 9.
 *
 * Cost: a comparison per 64 ranges that begin before the value, and up to 64 in each block that is not skipped. The
 * first search after a change reads all ranges.
 */
import type { Value } from '../../../base/value.js';
import type { Range } from './value-index.js';
import { compareValues, NUMBER } from './value-order.js';

const BLOCK_SIZE = 64;
/** A lone surrogate, which `compareValues` sorts after every character. Stored strings never contain one. */
const AFTER_ALL_CHARACTERS = '\udfff';

interface Entry<T> {
  readonly low: number | string;
  readonly high: number | string;
  readonly item: T;
}

export class RangeSet<T> {
  readonly #entries: Entry<T>[] = [];
  /** The highest upper limit of each block. A change resets it to undefined, and the next search recomputes it. */
  #blockMaxima: readonly (number | string)[] | undefined;

  get size(): number {
    return this.#entries.length;
  }

  add(range: Range, item: T): void {
    const entry = { ...limitsOf(range), item };
    this.#entries.splice(this.#countStartingUpTo(entry.low), 0, entry);
    this.#blockMaxima = undefined;
  }

  delete(item: T): void {
    const at = this.#entries.findIndex((entry) => entry.item === item);
    if (at < 0) return;
    this.#entries.splice(at, 1);
    this.#blockMaxima = undefined;
  }

  /**
   * Visits the item of each range that contains the value. All limits are treated as inclusive, so the caller must
   * expect false positives, and test the exact condition itself.
   */
  visit(value: Value | undefined, visit: (item: T) => void): void {
    this.visitBetween(value, value, visit);
  }

  /** Like `visit`, for the ranges that contain any value from `first` to `last`. */
  visitBetween(first: Value | undefined, last: Value | undefined, visit: (item: T) => void): void {
    const end = this.#countStartingUpTo(last);
    const highest = (this.#blockMaxima ??= this.#computeBlockMaxima());
    for (let from = 0; from < end; from += BLOCK_SIZE) {
      if (compareValues(highest[from / BLOCK_SIZE], first) < 0) continue;
      for (let i = from; i < Math.min(from + BLOCK_SIZE, end); i++) {
        const { high, item } = this.#entries[i] as Entry<T>;
        if (compareValues(high, first) >= 0) visit(item);
      }
    }
  }

  /** Counts the ranges with a lower limit of at most `value`, by binary search. */
  #countStartingUpTo(value: Value | undefined): number {
    let low = 0;
    for (let high = this.#entries.length; low < high;) {
      const middle = (low + high) >>> 1;
      if (compareValues((this.#entries[middle] as Entry<T>).low, value) <= 0) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  #computeBlockMaxima(): (number | string)[] {
    const highest: (number | string)[] = [];
    for (const [i, { high }] of this.#entries.entries()) {
      const block = Math.floor(i / BLOCK_SIZE);
      const before = highest[block];
      if (before === undefined || compareValues(high, before) > 0) highest[block] = high;
    }
    return highest;
  }
}

/**
 * The limits of a range, both inclusive. A range holds either numbers or strings (`kind`), and an open end becomes the
 * lowest or highest value of that kind. A range with a `prefix` holds all strings that begin with it.
 */
function limitsOf({ kind, low, high, prefix }: Range): {
  readonly low: number | string;
  readonly high: number | string;
} {
  if (prefix !== undefined) return { low: prefix, high: prefix + AFTER_ALL_CHARACTERS };
  if (kind === NUMBER)
    return { low: low?.value ?? Number.NEGATIVE_INFINITY, high: high?.value ?? Number.POSITIVE_INFINITY };
  return { low: low?.value ?? '', high: high?.value ?? AFTER_ALL_CHARACTERS };
}
