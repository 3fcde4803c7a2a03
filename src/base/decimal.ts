/** Decimals as integers in units of 10^-scale. Sums of integers are exact; sums of binary fractions are not. */
import { wrongArgument } from './argument.js';

/**
 * Scaling a float is inexact: 19.99 * 100 is 1998.9999999999998. The product counts as an integer if it is off by no
 * more than the sum of these two tolerances, one absolute and one relative to the product.
 */
const MAX_ERROR = 1e-6;
const MAX_RELATIVE_ERROR: number = 2 ** -51;

/**
 * Converts a number to units: 19.99 with the scale 2 is 1999. Errors: BAD_ARGUMENT if the number has more than `scale`
 * decimal places or too many digits.
 */
export function unitsOf(n: number, scale: number): number {
  const scaled = typeof n === 'number' ? n * 10 ** scale : Number.NaN;
  const units = Math.round(scaled);
  const tolerance = MAX_ERROR + Math.abs(scaled) * MAX_RELATIVE_ERROR;
  if (Number.isSafeInteger(units) && Math.abs(scaled - units) <= tolerance) return units;
  throw wrongArgument(`a number with at most ${scale} digits after the point is expected`, n);
}
