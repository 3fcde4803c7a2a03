/** The nearest-rank definition of percentiles, which SQL calls discrete. */

/** The position, from 0, of the smallest of `count` values that has at least this share of them at or below it. */
export function nearestRank(share: number, count: number): number {
  // In floating point, 0.07 × 100 exceeds 7.
  return Math.max(0, Math.ceil(share * count * (1 - 2 * Number.EPSILON)) - 1);
}
