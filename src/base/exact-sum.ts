/**
 * Adds integers without rounding. A floating-point sum beyond the safe integers depends on the order of its terms, and
 * each replica holds the parts of a value in another order. Example: with M = 2^53 − 1, M + 2 − M gives 1, but
 * M − M + 2 gives 2.
 *
 * Cost: one comparison per term while the sum is safe.
 */

/** A number while the sum is a safe integer, otherwise a bigint. */
export type ExactSum = number | bigint;

const MAX_SAFE = BigInt(Number.MAX_SAFE_INTEGER);

/** Both arguments must be integers. */
export function addExactly(sum: ExactSum, n: ExactSum): ExactSum {
  if (typeof sum === 'number' && typeof n === 'number' && Number.isSafeInteger(sum + n)) return sum + n;
  const exact = BigInt(sum) + BigInt(n);
  return exact > MAX_SAFE || exact < -MAX_SAFE ? exact : Number(exact);
}

/** Returns the sum, or the limit of the safe integers if it is beyond. */
export function clamp(sum: ExactSum): number {
  if (typeof sum === 'number') return sum;
  if (sum > MAX_SAFE) return Number.MAX_SAFE_INTEGER;
  return sum < -MAX_SAFE ? Number.MIN_SAFE_INTEGER : Number(sum);
}
