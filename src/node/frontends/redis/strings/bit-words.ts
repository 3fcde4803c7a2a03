/** Counts, searches and combines the bits of long strings, four bytes at a time. Strings need not be aligned. */
import { countBits } from '../../../../base/bits.js';
import { bitAt } from './bits.js';

const WORD_BYTES = 4;
const WORD_BITS = 32;
const GROUP_BYTES = 4 * WORD_BYTES;

export const BIT_OPERATIONS = ['and', 'or', 'xor', 'not'] as const;
export type BitOperation = (typeof BIT_OPERATIONS)[number];

function viewOf({ buffer, byteOffset, length }: Uint8Array): DataView {
  return new DataView(buffer, byteOffset, length);
}

/** The number of ones in a range within the string. */
export function countOnes(bytes: Uint8Array, firstBit: number, lastBit: number): number {
  const view = viewOf(bytes);
  let count = 0;
  let bit = firstBit;
  for (; bit <= lastBit && bit % 8 !== 0; bit++) count += bitAt(bytes, bit);
  const groups = Math.max(0, Math.floor((lastBit + 1 - bit) / (8 * GROUP_BYTES)));
  count += onesInGroups(view, bit >>> 3, (bit >>> 3) + groups * GROUP_BYTES);
  for (bit += 8 * GROUP_BYTES * groups; bit <= lastBit; bit++) count += bitAt(bytes, bit);
  return count;
}

/** Adds four words bit by bit, as a carry-save adder does, and counts only the carry (Harley and Seal). */
function onesInGroups(view: DataView, start: number, end: number): number {
  let ones = 0;
  let twos = 0;
  let fours = 0;
  for (let at = start; at < end; at += GROUP_BYTES) {
    const a = view.getInt32(at, true);
    const b = view.getInt32(at + 4, true);
    const c = view.getInt32(at + 8, true);
    const d = view.getInt32(at + 12, true);
    const first = carryOf(ones, a, b);
    ones ^= a ^ b;
    const second = carryOf(ones, c, d);
    ones ^= c ^ d;
    fours += countBits(carryOf(twos, first, second));
    twos ^= first ^ second;
  }
  return 4 * fours + 2 * countBits(twos) + countBits(ones);
}

function carryOf(a: number, b: number, c: number): number {
  return (a & b) | ((a ^ b) & c);
}

/** The position of the first bit with this value in a range within the string, or -1. */
export function positionOfBit(bytes: Uint8Array, value: number, firstBit: number, lastBit: number): number {
  const view = viewOf(bytes);
  const wordWithout = value === 1 ? 0 : -1;
  let bit = firstBit;
  for (; bit <= lastBit && bit % 8 !== 0; bit++) if (bitAt(bytes, bit) === value) return bit;
  while (bit + WORD_BITS <= lastBit && view.getInt32(bit >>> 3, true) === wordWithout) bit += WORD_BITS;
  for (; bit <= lastBit; bit++) if (bitAt(bytes, bit) === value) return bit;
  return -1;
}

/** Aligned memory for a piece of each operand. Writing to a `DataView` is five times slower until TurboFan runs. */
const [TARGET, OPERAND] = [new Int32Array(2048), new Int32Array(2048)];
const [TARGET_BYTES, OPERAND_BYTES] = [new Uint8Array(TARGET.buffer), new Uint8Array(OPERAND.buffer)];

/** Changes `result`, which is at least as long as `source`. A shorter source counts as padded with zeros. */
export function combineInto(result: Uint8Array, source: Uint8Array, operation: BitOperation): void {
  for (let start = 0; start < source.length; start += OPERAND_BYTES.length) {
    const piece = source.subarray(start, start + OPERAND_BYTES.length);
    OPERAND_BYTES.set(piece);
    TARGET_BYTES.set(result.subarray(start, start + piece.length));
    combineWords(Math.ceil(piece.length / WORD_BYTES), operation);
    result.set(TARGET_BYTES.subarray(0, piece.length), start);
  }
  if (operation === 'and') result.fill(0, source.length);
}

function combineWords(count: number, operation: BitOperation): void {
  // Each operation is (a & b & both) ^ ((a ^ b) & either) ^ inverts, so that the loop has no branch.
  const both = operation === 'and' || operation === 'or' ? -1 : 0;
  const either = operation === 'and' ? 0 : -1;
  const inverts = operation === 'not' ? -1 : 0;
  for (let i = 0; i < count; i++) {
    const a = TARGET[i] as number;
    const b = OPERAND[i] as number;
    TARGET[i] = (a & b & both) ^ ((a ^ b) & either) ^ inverts;
  }
}
