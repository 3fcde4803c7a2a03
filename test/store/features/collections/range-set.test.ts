import { expect, it } from 'vitest';
import { checkQuery, isMatch } from '../../../../src/store/features/collections/query.js';
import { RangeSet } from '../../../../src/store/features/collections/range-set.js';
import type { Range } from '../../../../src/store/features/collections/value-index.js';
import { Random } from '../../../../src/testing/random.js';

const VALUES = [undefined, null, true, -5, 0, 3, 7.5, 12, '', 'a', 'ab', 'abc', 'b', 'ü', '𝄞', '\uffee', 'a𝄞'];

function rangeOf(comparison: object): Range {
  return checkQuery({ at: comparison }).filters[0]?.range as Range;
}

it('finds every range that contains a value, while ranges come and go', () => {
  const random = Random.seeded(1);
  const ranges = new RangeSet<Range>();
  const present: Range[] = [];
  const limits = VALUES.filter((value) => typeof value === 'string' || typeof value === 'number');
  for (let i = 0; i < 2000; i++) {
    const [limit, other] = [random.pick(limits), random.pick(limits)];
    const isSameKind = typeof limit === typeof other;
    const range = rangeOf(
      random.pick([
        { gt: limit },
        { lte: limit },
        isSameKind ? { gte: limit, lt: other } : { gte: limit },
        typeof limit === 'string' ? { startsWith: limit } : { lt: limit },
      ]),
    );
    ranges.add(range, range);
    present.push(range);
    if (random.chance(40)) ranges.delete(present.splice(random.below(present.length), 1)[0] as Range);
    if (i % 20 > 0) continue;
    for (const value of VALUES) {
      const found = new Set<Range>();
      ranges.visit(value, (each) => found.add(each));
      const field = checkQuery({ at: 1 }).filters[0]!.field;
      expect(present.filter((each) => isMatch({ field, range: each }, value) && !found.has(each))).toEqual([]);
    }
  }
  expect(ranges.size).toBe(present.length);
});

it('examines few ranges that do not contain the value', () => {
  const ranges = new RangeSet<number>();
  for (let n = 0; n < 10_000; n++) ranges.add(rangeOf({ gte: n, lt: n + 0.5 }), n);
  const found: number[] = [];
  ranges.visit(5000.2, (n) => found.push(n));
  ranges.visit(5000.7, (n) => found.push(n));
  expect(found).toEqual([5000]);
});
