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
  // Set the top bit of exactly the zero bytes. Adding 0x7f carries into a byte's top bit if any of its low seven bits
  // is set, `| word` adds the byte's own top bit, and `~` inverts the result. `| 0` wraps the sum to 32 bits.
  const highBits = ~(((word & 0x7f7f7f7f) + 0x7f7f7f7f) | 0 | word) & 0x80808080;
  // After the shift, the four flags are at bits 0, 8, 16 and 24. The multiplication gathers them in bits 24 to 27.
  return Math.imul(highBits >>> 7, 0x01020408) >>> 24;
}
