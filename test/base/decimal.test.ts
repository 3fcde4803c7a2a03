import { describe, expect, it } from 'vitest';
import { unitsOf } from '../../src/base/decimal.js';

describe('a decimal', () => {
  it('becomes the intended number of units despite binary rounding', () => {
    expect([0.1, 1.005, 12.34, -0.07, 1_000_000_000_000.01].map((n) => unitsOf(n, 3))).toEqual([
      100, 1005, 12_340, -70, 1_000_000_000_000_010,
    ]);
    const amounts = Array.from({ length: 200_001 }, (_, i) => i - 100_000);
    expect(amounts.filter((cents) => !Object.is(unitsOf(cents / 100, 2), cents))).toEqual([]);
  });

  it('is refused with more digits than its scale allows', () => {
    for (const n of [0.001, 1e14, Number.NaN, Number.POSITIVE_INFINITY])
      expect(() => unitsOf(n, 2)).toThrow(expect.objectContaining({ code: 'BAD_ARGUMENT' }));
  });
});
