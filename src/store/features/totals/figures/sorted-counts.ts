/**
 * A sorted multiset of numbers, in blocks. It finds the next maximum after a removal, and the value at any rank.
 * Cost: about 20 bytes per distinct value; two binary searches for a change.
 */
import { assert } from '../../../../base/assert.js';

const MAX_BLOCK = 128;

interface Block {
  values: number[];
  counts: number[];
  total: number;
}

export class SortedCounts {
  /** The number of values, and of distinct ones. */
  total = 0;
  size = 0;
  readonly #blocks: Block[] = [];
  /** For each block but the last, an upper bound that is below all values of the next one. */
  readonly #bounds: number[] = [];

  /** A negative `n` removes. */
  add(value: number, n: number): void {
    const at = countBelow(this.#bounds, value);
    const block = (this.#blocks[at] ??= { values: [], counts: [], total: 0 });
    const { values, counts } = block;
    const i = countBelow(values, value);
    if (values[i] !== value) {
      assert(n > 0, 'only present values are removed');
      values.splice(i, 0, value);
      counts.splice(i, 0, n);
      this.size++;
    } else if ((counts[i] = (counts[i] as number) + n) === 0) {
      values.splice(i, 1);
      counts.splice(i, 1);
      this.size--;
    }
    block.total += n;
    this.total += n;
    if (values.length > MAX_BLOCK) this.#split(at, block);
    if (values.length > 0) return;
    this.#blocks.splice(at, 1);
    this.#bounds.splice(Math.min(at, this.#bounds.length - 1), 1);
  }

  /** Null if there is no such rank. @param rank 0 for the minimum */
  at(rank: number): number | null {
    if (rank === this.total - 1) return this.#blocks.at(-1)?.values.at(-1) ?? null;
    let left = rank;
    for (const { values, counts, total } of this.#blocks) {
      if (left >= total) left -= total;
      else for (let i = 0; ; i++) if ((left -= counts[i] as number) < 0) return values[i] as number;
    }
    return null;
  }

  /** The distinct values, and their counts. */
  toLists(): [values: number[], counts: number[]] {
    return [this.#blocks.flatMap(({ values }) => values), this.#blocks.flatMap(({ counts }) => counts)];
  }

  #split(at: number, { values, counts }: Block): void {
    const part = (from: number, to?: number): Block => {
      const own = counts.slice(from, to);
      return { values: values.slice(from, to), counts: own, total: own.reduce((a, b) => a + b) };
    };
    const half = MAX_BLOCK / 2;
    this.#blocks.splice(at, 1, part(0, half), part(half));
    this.#bounds.splice(at, 0, values[half - 1] as number);
  }
}

function countBelow(sorted: readonly number[], value: number): number {
  let low = 0;
  for (let high = sorted.length; low < high;) {
    const middle = (low + high) >>> 1;
    if ((sorted[middle] as number) < value) low = middle + 1;
    else high = middle;
  }
  return low;
}
