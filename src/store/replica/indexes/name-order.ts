/**
 * Compares the names of two cells with the same parent by their bytes, without copying them out of their records. A
 * record stores a name in words of four bytes, the first byte lowest, and pads the last word with zeros (cells.ts).
 *
 * Example: "abc" and "abd" are the words 0x00636261 and 0x00646261. The lowest byte that differs is the third.
 *
 * A binary name stores each byte that is not valid UTF-8 as an *escape*, a special character that begins with the byte
 * ESCAPE_LEAD (base/escaped-bytes.ts). Members of sorted sets are ordered by their original, unescaped bytes.
 */
import { compareUnescaped, ESCAPE_LEAD } from '../../../base/escaped-bytes.js';
import { sorted } from '../../../crdt/containers/sorted.js';
import type { Cells } from '../cells/cells.js';
import { PARENT_BYTES } from '../cells/name-buffer.js';
import { lowestBit } from '../../../base/bits.js';

/** Negative if the name of `a` comes first. */
export function compareNames(cells: Cells, a: number, b: number): number {
  return cells.compareInRecords(a, b) || compareWhole(cells, a, b);
}

function compareWhole(cells: Cells, a: number, b: number): number {
  const lengthA = cells.keyLength(a);
  const lengthB = cells.keyLength(b);
  const commonWords = (Math.min(lengthA, lengthB) + 3) >>> 2;
  for (let i = 0; i < commonWords; i++) {
    const wordA = cells.keyWord(a, i);
    const wordB = cells.keyWord(b, i);
    if (wordA === wordB) continue;
    // Find the first byte that differs. `& ~7` rounds down to a whole byte.
    const startOfByte = lowestBit(wordA ^ wordB) & ~7;
    const byteA = (wordA >>> startOfByte) & 0xff;
    const byteB = (wordB >>> startOfByte) & 0xff;
    // Escapes matter only for non-ASCII bytes in the members of a sorted set.
    const isAscii = (byteA | byteB) < 0x80;
    if (isAscii || !cells.isChild(a) || cells.tag(a) !== sorted.tag) return byteA - byteB;
    const at = 4 * i + startOfByte / 8;
    const mayBeEscape = leadByte(cells, a, at) === ESCAPE_LEAD || leadByte(cells, b, at) === ESCAPE_LEAD;
    return mayBeEscape ? compareUnescaped(cells.keyBytes(a), cells.keyBytes(b)) : byteA - byteB;
  }
  return lengthA - lengthB;
}

/** Negative if the name of the cell comes before these bytes. Compares the stored bytes, without unescaping. */
export function compareNameWith(cells: Cells, cell: number, bytes: Uint8Array): number {
  const skipped = cells.isChild(cell) ? PARENT_BYTES : 0;
  const length = cells.keyLength(cell) - skipped;
  const common = Math.min(length, bytes.length);
  for (let i = 0, word = 0; i < common; i++, word >>>= 8) {
    // Load a new word every four bytes. In between, the loop shifts the next byte into the lowest position.
    if ((i & 3) === 0) word = cells.keyWord(cell, (skipped + i) >>> 2);
    const difference = (word & 0xff) - (bytes[i] as number);
    if (difference !== 0) return difference;
  }
  return length - bytes.length;
}

/** The first byte of the UTF-8 character that contains the byte at `position` of a cell's name. */
function leadByte(cells: Cells, cell: number, position: number): number {
  for (let at = position; ; at--) {
    const byte = (cells.keyWord(cell, at >>> 2) >>> (8 * (at & 3))) & 0xff;
    const isContinuation = (byte & 0xc0) === 0x80;
    if (!isContinuation) return byte;
  }
}
