/**
 * Names of Redis clients are bytes, and those of the store are texts. A byte that a text cannot contain is *escaped*: it
 * becomes the private character U+10FE00 plus the byte (node/redis/names.ts). U+10FF00 stands for no byte at all.
 *
 * The members of sorted sets are ordered by the bytes for which they stand, because Redis clients select ranges of them.
 */
import { compareBytes } from './byte-array.js';

/** The escape of the byte 0. */
export const FIRST_ESCAPE = 0x10fe00;
export const EMPTY_NAME: string = String.fromCodePoint(FIRST_ESCAPE + 256);
/** The first byte of all escapes in UTF-8, and their length. */
export const ESCAPE_LEAD = 0xf4;
const ESCAPE_BYTES = 4;

/** Orders two names in UTF-8 by the bytes for which they stand, and by their own bytes if those are the same. */
export function compareUnescaped(a: Uint8Array, b: Uint8Array): number {
  for (let i = 0, j = 0; ;) {
    const [escapedA, escapedB] = [escapedAt(a, i), escapedAt(b, j)];
    if (escapedA === NO_BYTE) i += ESCAPE_BYTES;
    else if (escapedB === NO_BYTE) j += ESCAPE_BYTES;
    else if (i === a.length && j === b.length) return compareBytes(a, b);
    else {
      // The end of a name comes before every byte.
      const order = (escapedA ?? a[i] ?? -1) - (escapedB ?? b[j] ?? -1);
      if (order !== 0) return order;
      i += escapedA === undefined ? 1 : ESCAPE_BYTES;
      j += escapedB === undefined ? 1 : ESCAPE_BYTES;
    }
  }
}

/** What `escapedAt` returns for `EMPTY_NAME`. */
const NO_BYTE = 256;

/**
 * Decodes the escape that begins at this position of a name in UTF-8. Returns its byte; undefined if none begins there.
 */
function escapedAt(name: Uint8Array, at: number): number | undefined {
  if (name[at] !== ESCAPE_LEAD) return undefined;
  let codePoint = ESCAPE_LEAD & 7;
  for (let i = 1; i < ESCAPE_BYTES; i++) codePoint = (codePoint << 6) | ((name[at + i] as number) & 0x3f);
  const byte = codePoint - FIRST_ESCAPE;
  return byte >= 0 && byte <= NO_BYTE ? byte : undefined;
}
