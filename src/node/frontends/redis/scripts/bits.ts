/**
 * Implements the library `bit` (Lua BitOp), which Redis offers to Lua scripts. Its functions convert their operands to
 * signed 32-bit integers.
 */

type Operation = (...values: number[]) => number | string;

export const BIT_OPERATIONS: Readonly<Record<string, Operation>> = {
  tobit: (n = 0) => toBits(n),
  bnot: (n = 0) => ~toBits(n),
  band: (...values) => values.map(toBits).reduce((a, b) => a & b, -1),
  bor: (...values) => values.map(toBits).reduce((a, b) => a | b, 0),
  bxor: (...values) => values.map(toBits).reduce((a, b) => a ^ b, 0),
  lshift: (n = 0, count = 0) => toBits(n) << count,
  rshift: (n = 0, count = 0) => (toBits(n) >>> count) | 0,
  arshift: (n = 0, count = 0) => toBits(n) >> count,
  rol: (n = 0, count = 0) => rotate(toBits(n), count),
  ror: (n = 0, count = 0) => rotate(toBits(n), -count),
  bswap: (n = 0) => {
    const bytes = Buffer.alloc(4);
    bytes.writeInt32LE(toBits(n));
    return bytes.readInt32BE();
  },
  // Returns the last `digits` hexadecimal digits, in upper case if `digits` is negative.
  tohex: (n = 0, digits = 8) => {
    const allDigits = (toBits(n) >>> 0).toString(16).padStart(8, '0');
    const text = allDigits.slice(8 - Math.min(8, Math.abs(toBits(digits))));
    return digits < 0 ? text.toUpperCase() : text;
  },
};

/** Rounds a number and wraps it to a signed 32-bit integer. NaN and the infinities become 0. */
function toBits(n: number): number {
  return Number(BigInt.asIntN(32, BigInt(Number.isFinite(n) ? Math.round(n) : 0)));
}

/** Rotates the bits to the left. JavaScript shifts modulo 32, so `>>> -count` shifts by 32 - `count`. */
function rotate(n: number, count: number): number {
  return (n << count) | (n >>> -count);
}
