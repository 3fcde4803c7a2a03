/**
 * Formats 64-bit integers for `string.format` in Lua scripts. The Lua interpreter is compiled for 32 bits, so its own
 * `%d` turns every larger number, such as a time in milliseconds, into -2147483648. prelude.ts therefore replaces
 * `string.format` with a version that calls `formatInteger` for these numbers.
 */
import type { LuaFunction } from './lua-stack.js';

/** The radix for each conversion letter. The other letters (`d`, `i`, `u`) are decimal. */
const BASES: Readonly<Record<string, number>> = { o: 8, x: 16, X: 16 };

/**
 * Formats one conversion as `printf` does. The Lua arguments are the number and the four parts of the conversion:
 * flags, width, precision and letter. For `%-20.15d`, these are `-`, `20`, `.15` and `d`.
 */
export const formatInteger: LuaFunction = (stack) => {
  const [flags = '', width, precision = '', letter = ''] = [2, 3, 4, 5].map((i) => stack.bytes(i).toString());
  const isSigned = letter === 'd' || letter === 'i';
  const whole = Math.trunc(stack.number(1));
  const isInRange = whole >= -(2 ** 63) && whole < 2 ** (isSigned ? 63 : 64);
  // Imitate the native cast to an integer, which turns a number out of range into the smallest 64-bit integer.
  const n = isInRange ? BigInt(whole) : -(2n ** 63n);
  // A signed conversion prints the sign separately. An unsigned one prints a negative number in two's complement.
  const magnitude = isSigned && n < 0n ? -n : BigInt.asUintN(64, n);
  const minDigits = Number(precision.slice(1));
  const digits = magnitude.toString(BASES[letter] ?? 10).padStart(minDigits, '0');
  const prefix = isSigned ? signOf(n, flags) : basePrefixOf(letter, flags);
  const isLeftAligned = flags.includes('-');
  const padsWithZeros = flags.includes('0') && !isLeftAligned && precision === '';
  const text = prefix + digits.padStart(padsWithZeros ? Number(width) - prefix.length : 0, '0');
  const padded = isLeftAligned ? text.padEnd(Number(width)) : text.padStart(Number(width));
  stack.pushText(letter === 'X' ? padded.toUpperCase() : padded);
  // A Lua function returns the number of results that it has pushed.
  return 1;
};

function signOf(n: bigint, flags: string): string {
  if (n < 0n) return '-';
  return ['+', ' '].find((sign) => flags.includes(sign)) ?? '';
}

/** The prefix that the flag `#` requests for octal and hexadecimal numbers. */
function basePrefixOf(letter: string, flags: string): string {
  if (!flags.includes('#') || letter === 'u') return '';
  return letter === 'o' ? '0' : '0x';
}
