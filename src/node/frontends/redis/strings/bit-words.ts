/** Counts, searches and combines the bits of long strings, four bytes at a time. Strings need not be aligned. */
import { countBits } from '../../../../base/bits.js';
import { bitAt } from './bits.js';

const WORD_BYTES = 4;
const WORD_BITS = 32;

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
  const words = Math.max(0, Math.floor((lastBit + 1 - bit) / WORD_BITS));
  for (let at = bit >>> 3, left = words; left > 0; left--, at += WORD_BYTES)
    count += countBits(view.getInt32(at, true));
  for (bit += words * WORD_BITS; bit <= lastBit; bit++) count += bitAt(bytes, bit);
  return count;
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

/** Changes `result`, which is at least as long as `source`. A shorter source counts as padded with zeros. */
export function combineInto(result: Uint8Array, source: Uint8Array, operation: BitOperation): void {
  const [to, from] = [viewOf(result), viewOf(source)];
  // Each operation is (a & b & both) ^ ((a ^ b) & either) ^ inverts, so that the loop has no branch.
  const both = operation === 'and' || operation === 'or' ? -1 : 0;
  const either = operation === 'and' ? 0 : -1;
  const inverts = operation === 'not' ? -1 : 0;
  const { length } = source;
  let at = 0;
  for (; at + WORD_BYTES <= length; at += WORD_BYTES) {
    const a = to.getInt32(at, true);
    const b = from.getInt32(at, true);
    to.setUint32(at, (a & b & both) ^ ((a ^ b) & either) ^ inverts, true);
  }
  for (; at < length; at++) {
    const [a, b] = [result[at] as number, source[at] as number];
    result[at] = (a & b & both) ^ ((a ^ b) & either) ^ inverts;
  }
  if (operation === 'and') result.fill(0, length);
}
