/**
 * Implements `math.random` and `math.randomseed` with the 48-bit generator of POSIX, so that a seed gives the same
 * numbers as in Redis. As there, only the lowest 32 bits of an argument count.
 */
import { randomInt } from 'node:crypto';
import { RedisError } from '../resp/redis-error.js';
import type { LuaFunction, LuaStack } from './lua-stack.js';

const HALF = 2 ** 24;
/** The state and the factor 0x5deece66d have 48 bits, and are kept in halves, whose products are exact. */
const [FACTOR_HIGH, FACTOR_LOW, INCREMENT] = [0x5de, 0xece66d, 0xb];
const SEED_SUFFIX = 0x330e;
const MAX_DRAWN = 2 ** 31 - 1;

/** The first seed is random, because the scripts of all regions would otherwise draw the same numbers. */
export function randomFunctions(): Readonly<Record<'random' | 'randomseed', LuaFunction>> {
  let high = randomInt(HALF);
  let low = randomInt(HALF);
  return {
    random(stack) {
      const product = low * FACTOR_LOW + INCREMENT;
      high = (high * FACTOR_LOW + low * FACTOR_HIGH + Math.floor(product / HALF)) % HALF;
      low = product % HALF;
      // The highest 31 bits of the state.
      const fraction = (((high << 7) | (low >> 17)) % MAX_DRAWN) / MAX_DRAWN;
      stack.pushNumber(stack.size === 0 ? fraction : withinInterval(stack, fraction));
      return 1;
    },
    randomseed(stack) {
      const seed = int32At(stack, 1);
      high = seed >>> 8;
      low = ((seed & 0xff) << 16) | SEED_SUFFIX;
      return 0;
    },
  };
}

function withinInterval(stack: LuaStack, fraction: number): number {
  const { size } = stack;
  if (size > 2) throw new RedisError('wrong number of arguments');
  const first = size === 1 ? 1 : int32At(stack, 1);
  const last = int32At(stack, size);
  if (first > last) throw new RedisError(`bad argument #${size} to 'random' (interval is empty)`);
  return Math.floor(fraction * (last - first + 1)) + first;
}

function int32At(stack: LuaStack, index: number): number {
  const n = stack.checkedNumber(index);
  return Math.abs(n) < 2 ** 63 ? n | 0 : 0;
}
