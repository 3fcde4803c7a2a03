/**
 * Implements the library `bit` (Lua BitOp), which Redis offers to Lua scripts. Its functions convert their operands to
 * signed 32-bit integers.
 */

import type { LuaFunction, LuaStack } from './lua-stack.js';

/** Adding this rounds a number to an integer, and leaves that in the lowest bits of the sum. */
const ROUNDING = 2 ** 52 + 2 ** 51;
const SCRATCH = new DataView(new ArrayBuffer(8));

export const BIT_FUNCTIONS: Readonly<Record<string, LuaFunction>> = {
  tobit: unary((n) => n),
  bnot: unary((n) => ~n),
  bswap: unary((n) => (rotate(n, 8) & 0x00ff00ff) | (rotate(n, 24) & 0xff00ff00)),
  band: folded((a, b) => a & b),
  bor: folded((a, b) => a | b),
  bxor: folded((a, b) => a ^ b),
  lshift: folded((n, count) => n << count, 2),
  rshift: folded((n, count) => (n >>> count) | 0, 2),
  arshift: folded((n, count) => n >> count, 2),
  rol: folded(rotate, 2),
  ror: folded((n, count) => rotate(n, -count), 2),
  // Returns the last `digits` hexadecimal digits, in upper case if `digits` is negative.
  tohex(stack) {
    const allDigits = (bitsAt(stack, 1) >>> 0).toString(16).padStart(8, '0');
    const digits = stack.size > 1 ? bitsAt(stack, 2) : 8;
    const text = allDigits.slice(8 - Math.min(8, Math.abs(digits)));
    stack.pushName(digits < 0 ? text.toUpperCase() : text);
    return 1;
  },
};

function unary(work: (n: number) => number): LuaFunction {
  return (stack) => {
    stack.pushNumber(work(bitsAt(stack, 1)));
    return 1;
  };
}

/** Combines the first `count` arguments, by default all, from left to right. */
function folded(work: (a: number, b: number) => number, count?: number): LuaFunction {
  return (stack) => {
    let result = bitsAt(stack, 1);
    for (let i = 2, last = count ?? stack.size; i <= last; i++) result = work(result, bitsAt(stack, i));
    stack.pushNumber(result);
    return 1;
  };
}

function bitsAt(stack: LuaStack, index: number): number {
  SCRATCH.setFloat64(0, stack.checkedNumber(index) + ROUNDING, true);
  return SCRATCH.getInt32(0, true);
}

/** Rotates the bits to the left. JavaScript shifts modulo 32, so `>>> -count` shifts by 32 - `count`. */
function rotate(n: number, count: number): number {
  return (n << count) | (n >>> -count);
}
