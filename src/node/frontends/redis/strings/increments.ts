/** The arithmetic of INCR and INCRBYFLOAT, for strings and for the fields of hashes. */
import { NOT_FLOAT, NOT_INTEGER, RedisError } from '../resp/redis-error.js';
import { floatIn, integerIn, MAX_INT64, MIN_INT64 } from '../resp/request.js';
import { bytesOf, type Text } from './stored-text.js';

const LARGEST_SAFE = BigInt(Number.MAX_SAFE_INTEGER);

/** The decimals in a sum of INCRBYFLOAT, as in Redis. */
const DECIMALS = 17;

/** Text for docs/build/redis.md (`mergeNote`): the outcome if two regions increment the same number concurrently. */
export const BOTH_COUNT = 'both count; a write that replaces the number wins over increments';

/** The two ways to change a stored number, which is a key or a field of a hash. */
interface NumberChange {
  increment(n: number): void;
  /** Overwrites the number with the text of the sum. Used beyond ±2^53, where increments would not be exact. */
  replace(sum: Buffer): void;
}

/**
 * Adds to a number that is kept as a counter or as a text, and returns the sum. Errors: ERR.
 * @param value undefined if there is none yet
 */
export function addTo(n: bigint, value: Text | undefined, change: NumberChange, error: string = NOT_INTEGER): bigint {
  const sum = integerOf(value ?? '0', error) + n;
  if (sum > MAX_INT64 || sum < MIN_INT64) throw new RedisError('ERR increment or decrement would overflow');
  if (isSafe(n) && isSafe(sum)) change.increment(Number(n));
  else change.replace(Buffer.from(`${sum}`));
  return sum;
}

/**
 * Adds to a number that is stored as a text, and returns the text of the sum. Errors: ERR.
 *
 * Redis adds with more precision than a double has: 12.3 − 13.1 gives `-0.8`, not `-0.7999999999999989`. To match that,
 * both operands are scaled to integers, added exactly, and scaled back.
 */
export function addFloat(value: Text | undefined, n: number, error: string = NOT_FLOAT): string {
  const before = value === undefined ? 0 : floatIn(bytesOf(value).toString());
  if (before === undefined) throw new RedisError(error);
  const sum = Number.isFinite(before + n) ? Number(`${fixedPointOf(before) + fixedPointOf(n)}e-${DECIMALS}`) : NaN;
  if (!Number.isFinite(sum)) throw new RedisError('ERR increment would produce NaN or Infinity');
  return formatDecimal(sum);
}

/** Formats a number with up to DECIMALS decimals, without an exponent or trailing zeros. */
function formatDecimal(n: number): string {
  const digits = `${fixedPointOf(Math.abs(n))}`.padStart(DECIMALS + 1, '0');
  const text = `${digits.slice(0, -DECIMALS)}.${digits.slice(-DECIMALS)}`.replace(/\.?0*$/, '');
  return n < 0 ? `-${text}` : text;
}

/** The shortest decimal form of a number, times 10^DECIMALS and rounded. */
function fixedPointOf(n: number): bigint {
  if (n < 0) return -fixedPointOf(-n);
  // Example: 12.3 is '1.23e+1'. Its digits 123 are shifted left by 17 + 1 − 2 = 16 places.
  const [mantissa = '', exponent] = n.toExponential().split('e');
  const digits = mantissa.replace('.', '');
  const shift = DECIMALS + Number(exponent) - (digits.length - 1);
  const factor = 10n ** BigInt(Math.abs(shift));
  return shift >= 0 ? BigInt(digits) * factor : (BigInt(digits) + factor / 2n) / factor;
}

function isSafe(n: bigint): boolean {
  return n <= LARGEST_SAFE && n >= -LARGEST_SAFE;
}

function integerOf(text: Text, error: string): bigint {
  const n = typeof text === 'string' ? integerIn(text) : undefined;
  if (n === undefined) throw new RedisError(error);
  return n;
}
