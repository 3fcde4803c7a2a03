/**
 * Counts the documents that fulfil conditions from one index alone, without reading any. The index must have the field
 * of every condition.
 *
 * The count descends the index's tree of values (value-index.ts). At each field it follows the values of an equality,
 * or else all values within the range, and subtracts those that `ne` excludes.
 *
 * Cost: logarithmic for equalities, and for numbers in the last field. Other ranges, and fields without a condition,
 * cost a step for each distinct value.
 */
import type { Value } from '../../../base/value.js';
import { type Filter, isMatch } from './query.js';
import type { ValueIndex } from './value-index.js';

/** Whether the index can tell the number. */
export function canCount({ fields }: ValueIndex, filters: readonly Filter[]): boolean {
  if (!filters.every(({ field }) => fields.some(({ name }) => name === field.name))) return false;
  return fields.every(({ name, isList }) => {
    const own = filters.filter(({ field }) => field.name === name);
    // A document is listed once for each element of its list, so only the count of one element is that of documents.
    if (isList) return own.length === 1 && own[0]?.values?.length === 1;
    // `where` can repeat a field.
    return own.filter(({ range }) => range).length <= 1 && own.filter(({ not }) => not).length <= 1;
  });
}

export class IndexCount {
  readonly #index: ValueIndex;
  /** The conditions on each field of the index. */
  readonly #filters: readonly (readonly Filter[])[];
  #stepsLeft: number;

  /** @param maxSteps the most values to visit */
  constructor(index: ValueIndex, filters: readonly Filter[], maxSteps: number) {
    this.#index = index;
    this.#filters = index.fields.map(({ name }) => filters.filter(({ field }) => field.name === name));
    this.#stepsLeft = maxSteps;
  }

  /** Undefined if it takes too many steps. */
  count(): number | undefined {
    const count = this.#countBelow(this.#index.root, 0);
    return this.#stepsLeft >= 0 ? count : undefined;
  }

  #countBelow(place: number, depth: number): number {
    const filters = this.#filters[depth];
    if (filters === undefined) return this.#index.countAt(place);
    const equality = filters.find(({ values }) => values !== undefined);
    if (equality !== undefined) return this.#countValues(place, depth, equality, filters);
    const ranged = filters.find(({ range }) => range !== undefined);
    let count = this.#index.sumOverRange(place, depth, ranged?.range, (below, siblings) => {
      // Gives up before the work, not after it.
      this.#stepsLeft = siblings > this.#stepsLeft ? -1 : this.#stepsLeft - 1;
      return this.#stepsLeft < 0 ? undefined : this.#countBelow(below, depth + 1);
    });
    const excluded = filters.find(({ not }) => not !== undefined)?.not;
    if (excluded !== undefined) count -= this.#countValues(place, depth, excluded, ranged ? [ranged] : []);
    return count;
  }

  /** The documents with those values of an equality that fulfil the other conditions on its field. */
  #countValues(place: number, depth: number, equality: Filter, conditions: readonly Filter[]): number {
    let count = 0;
    for (const value of equality.values as readonly (Value | undefined)[]) {
      if (--this.#stepsLeft < 0) break;
      if (conditions.every((other) => other === equality || isMatch(other, value)))
        count += this.#index.sumOverValue(place, depth, value, (below) => this.#countBelow(below, depth + 1));
    }
    return count;
  }
}
