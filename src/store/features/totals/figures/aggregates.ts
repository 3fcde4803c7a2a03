/** The aggregate of each kind of figure. */
import { nearestRank } from '../../../../base/nearest-rank.js';
import type { Aggregate, Distribution } from './aggregate.js';
import { type Amount, AmountSum, rounded } from './amounts.js';
import { Distinct } from './distinct.js';
import { SortedCounts } from './sorted-counts.js';

export const FIGURE_KIND: RegExp = /^(?:sum|avg|min|max|distinct|share|p\d\d?(?:\.\d{1,3})?|p100)$/;
const BYTES_PER_VALUE = 24;

/** @param isLive whether inputs may be removed */
export function newAggregate(kind: string, isLive: boolean): Aggregate {
  if (kind === 'distinct') return new Distinct(isLive);
  if (kind === 'min' || kind === 'max') return new Extreme(kind === 'max', isLive);
  // A share is the average of zeros and ones.
  return kind.startsWith('p') ? new Percentile(Number(kind.slice(1)) / 100) : new Sum(kind !== 'sum');
}

class Sum implements Aggregate {
  readonly bytes = 0;
  readonly #isAverage: boolean;
  readonly #sum = new AmountSum();
  #count = 0;

  constructor(isAverage: boolean) {
    this.#isAverage = isAverage;
  }

  add(input: Amount | Distribution, sign: number): void {
    this.#sum.add(typeof input === 'object' ? input.sum : input, sign);
    this.#count += sign * (typeof input === 'object' ? input.count : 1);
  }

  get value(): number | null {
    return this.#count === 0 ? null : this.#sum.value / (this.#isAverage ? this.#count : 1);
  }

  state(): [number, string] {
    return [this.#count, this.#sum.text];
  }

  merge([count, sum]: [number, string], sign: number): void {
    this.#count += sign * count;
    this.#sum.addText(sum, sign);
  }
}

class Extreme implements Aggregate {
  readonly #isMax: boolean;
  readonly #all: SortedCounts | undefined;
  #best: number | null = null;

  constructor(isMax: boolean, isLive: boolean) {
    this.#isMax = isMax;
    this.#all = isLive ? new SortedCounts() : undefined;
  }

  add(input: Amount | Distribution, sign: number): void {
    const n = typeof input === 'object' ? (input.values.at(this.#isMax ? -1 : 0) as number) : rounded(input) + 0;
    if (this.#all !== undefined) this.#all.add(n, sign);
    else this.#best = (this.#isMax ? Math.max : Math.min)(n, this.#best ?? n);
  }

  get value(): number | null {
    return this.#all === undefined ? this.#best : this.#all.at(this.#isMax ? this.#all.total - 1 : 0);
  }

  get bytes(): number {
    return BYTES_PER_VALUE * (this.#all?.size ?? 0);
  }

  state(): number | null {
    return this.value;
  }

  merge(state: number | null, sign: number): void {
    if (state !== null) this.add(state, sign);
  }
}

/** A histogram of values with three significant digits. Whole numbers up to 9,999, such as seconds, stay exact. */
class Percentile implements Aggregate {
  readonly #share: number;
  readonly #counts = new SortedCounts();

  constructor(share: number) {
    this.#share = share;
  }

  add(input: Amount | Distribution, sign: number): void {
    if (typeof input === 'object')
      return input.values.forEach((n, i) => this.add(n, sign * (input.counts[i] as number)));
    const n = rounded(input) + 0;
    const bucket = Number.isInteger(n) && Math.abs(n) < 10_000 ? n : Number(n.toPrecision(3));
    this.#counts.add(Number.isFinite(bucket) ? bucket : n, sign);
  }

  get value(): number | null {
    return this.#counts.at(nearestRank(this.#share, this.#counts.total));
  }

  get bytes(): number {
    return BYTES_PER_VALUE * this.#counts.size;
  }

  state(): [number[], number[]] {
    return this.#counts.toLists();
  }

  merge([values, counts]: [number[], number[]], sign: number): void {
    for (const [i, n] of values.entries()) this.#counts.add(n, sign * (counts[i] as number));
  }
}
