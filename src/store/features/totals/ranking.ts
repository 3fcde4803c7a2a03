/** The count and the sum of a total, with its largest keys or groups. */
import { MerganserError } from '../../../base/error.js';
import { formatFixed } from '../../../base/fixed-point.js';
import { MAX_MERGED_GROUPS } from '../../../base/limits.js';
import type { Input } from './figures/aggregate.js';
import { type Amount, AmountSum, rounded, toFixedPoint } from './figures/amounts.js';
import { type Group, GroupSums, precedes } from './group-sums.js';
import type { Body, PartialBody } from './tally.js';
import type { GroupKey, Totals } from './totals-request.js';

export type PartialGroup = readonly [key: GroupKey, sum: string];

/** Approximate memory of a group, without its text. */
const GROUP_BYTES = 130;
const SPARE_KEYS = 64;

export function topOf(groups: GroupSums, top: number): Totals['top'] {
  return groups.largest(top).map(({ key, sum }) => ({ key, value: rounded(sum) }));
}

/** The group of a term is null if it has none. */
export class Ranking implements Body<Group | null> {
  bytes = 0;
  readonly #sharesGroups: boolean;
  readonly #keptKeys: number;
  readonly #sum = new AmountSum();
  #count = 0;
  #groups = new GroupSums();
  /** A key that does not precede this one cannot be among the kept ones. */
  #threshold: Group | undefined;

  /**
   * @param sharesGroups false if each key is a group of its own
   * @param keptKeys if no term will be removed, the number of the largest keys that the result needs
   */
  constructor(sharesGroups: boolean, keptKeys: number = Number.POSITIVE_INFINITY) {
    this.#sharesGroups = sharesGroups;
    this.#keptKeys = keptKeys;
  }

  get groups(): number | undefined {
    return this.#sharesGroups ? this.#groups.size : undefined;
  }

  add([key]: GroupKey[], inputs: readonly Input[], former: Group | null | undefined): Group | null {
    const amount = amountIn(inputs);
    this.#count++;
    this.#sum.add(amount, 1);
    if (key === undefined || this.#keptKeys === 0) return null;
    const sum = toFixedPoint(amount);
    if (this.#threshold !== undefined && !precedes({ key, sum }, this.#threshold)) return null;
    const groups = this.#groups;
    const group = former?.key === key ? former : this.#sharesGroups ? groups.open(key) : groups.create(key);
    this.#change(group, sum, 1);
    if (!this.#sharesGroups && groups.size > 2 * this.#keptKeys + SPARE_KEYS) this.#dropSmallKeys();
    return group;
  }

  remove(group: Group | null, inputs: readonly Input[]): void {
    const amount = amountIn(inputs);
    this.#count--;
    this.#sum.add(amount, -1);
    if (group !== null) this.#change(group, -toFixedPoint(amount), -1);
  }

  result(top: number): Totals {
    return { count: this.#count, sum: this.#sum.value, top: topOf(this.#groups, top) };
  }

  partial(top: number): PartialBody {
    // A key is in one partition, but a group that is small in each can be the largest of all.
    const needsAll = this.#sharesGroups && top > 0;
    if (needsAll && this.#groups.size > MAX_MERGED_GROUPS)
      throw new MerganserError(
        'VALUE_TOO_LARGE',
        `a total has at most ${MAX_MERGED_GROUPS} groups in each partition; narrow the query, or give the collection a hash tag`,
      );
    const rowOf = ({ key, sum }: Group): PartialGroup => [key, formatFixed(sum)];
    return [
      [this.#count, this.#sum.text],
      ...Array.from(needsAll ? this.#groups.all() : this.#groups.largest(top), rowOf),
    ];
  }

  #change(group: Group, sum: bigint, terms: number): void {
    const beginsOrEnds = group.terms === 0 || group.terms + terms === 0;
    if (beginsOrEnds) this.bytes += terms * (GROUP_BYTES + (typeof group.key === 'string' ? group.key.length : 0));
    this.#groups.change(group, sum, terms);
  }

  #dropSmallKeys(): void {
    const largest = this.#groups.largest(this.#keptKeys);
    [this.#groups, this.bytes, this.#threshold] = [new GroupSums(), 0, largest.at(-1)];
    for (const { key, sum } of largest) this.#change(this.#groups.create(key), sum, 1);
  }
}

/** Without a field to add, each document counts as 1. */
function amountIn([input = 1]: readonly Input[]): Amount {
  return Number.isNaN(input) ? 0 : (input as Amount);
}
