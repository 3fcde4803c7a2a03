/** Operations on the bits of a 32-bit word. */

/** The position of the lowest set bit: 2 for 0b1100. */
export function lowestBit(word: number): number {
  return 31 - Math.clz32(word & -word);
}

export function withoutLowestBit(word: number): number {
  return word & (word - 1);
}

/** The number of set bits. Adds neighbouring bits, then pairs, then groups of four, then all bytes. */
export function countBits(word: number): number {
  const pairs = word - ((word >>> 1) & 0x55555555);
  const fours = (pairs & 0x33333333) + ((pairs >>> 2) & 0x33333333);
  return Math.imul((fours + (fours >>> 4)) & 0x0f0f0f0f, 0x01010101) >>> 24;
}

/** Which of the four bytes are 0, as four bits, the lowest byte first: 0b0101 for 0x12003400. */
export function zeroBytes(word: number): number {
  // The sum carries into the highest bit of each byte whose other bits are not all 0.
  const highBits = ~(((word & 0x7f7f7f7f) + 0x7f7f7f7f) | 0 | word) & 0x80808080;
  // The product has these four bits next to each other, from bit 24 on.
  return Math.imul(highBits >>> 7, 0x01020408) >>> 24;
}
