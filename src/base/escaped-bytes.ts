/**
 * Redis clients use arbitrary bytes as names (of keys, fields and members), but the store uses Unicode strings. A byte
 * that cannot appear in such a string is *escaped*: it becomes the private-use character U+10FE00 plus the byte's
 * value. Example: the byte 0xFF becomes U+10FEFF. node/frontends/redis/keys/names.ts does the escaping.
 *
 * This file compares escaped names by their original bytes. Sorted sets need that order for their members, because
 * Redis clients select lexicographic ranges of members.
 */
import { compareBytes } from './byte-array.js';

/** The escape of the byte 0. */
export const FIRST_ESCAPE = 0x10fe00;
/** U+10FF00, the escape for the empty name. */
export const EMPTY_NAME: string = String.fromCodePoint(FIRST_ESCAPE + 256);
/** In UTF-8, every escape begins with this byte and is ESCAPE_BYTES long. */
export const ESCAPE_LEAD = 0xf4;
const ESCAPE_BYTES = 4;
/** The result of `escapedAt` for `EMPTY_NAME`, the only escape that stands for no byte. */
const NO_BYTE = 256;

/** Compares two escaped names in UTF-8 by their original bytes. A tie is broken by the escaped bytes. */
export function compareUnescaped(a: Uint8Array, b: Uint8Array): number {
  for (let i = 0, j = 0; ;) {
    const [escapedA, escapedB] = [escapedAt(a, i), escapedAt(b, j)];
    // Skip `EMPTY_NAME` on either side. If both names then end, their original bytes are equal.
    if (escapedA === NO_BYTE) i += ESCAPE_BYTES;
    else if (escapedB === NO_BYTE) j += ESCAPE_BYTES;
    else if (i === a.length && j === b.length) return compareBytes(a, b);
    else {
      // Take the escaped byte, or else the plain byte, or else -1 at the end of the name, so that a prefix sorts first.
      const order = (escapedA ?? a[i] ?? -1) - (escapedB ?? b[j] ?? -1);
      if (order !== 0) return order;
      i += escapedA === undefined ? 1 : ESCAPE_BYTES;
      j += escapedB === undefined ? 1 : ESCAPE_BYTES;
    }
  }
}

/** The original bytes of an escaped name in UTF-8. */
export function unescaped(name: Uint8Array): Uint8Array {
  if (!name.includes(ESCAPE_LEAD)) return name;
  const bytes = new Uint8Array(name.length);
  let length = 0;
  for (let i = 0; i < name.length;) {
    const escaped = escapedAt(name, i);
    if (escaped !== NO_BYTE) bytes[length++] = escaped ?? (name[i] as number);
    i += escaped === undefined ? 1 : ESCAPE_BYTES;
  }
  return bytes.subarray(0, length);
}

/**
 * Decodes the escape that begins at this position of a name in UTF-8. Returns its byte; undefined if none begins there.
 */
function escapedAt(name: Uint8Array, at: number): number | undefined {
  if (name[at] !== ESCAPE_LEAD) return undefined;
  // A four-byte UTF-8 sequence has three bits of the code point in its lead byte, and six in each other byte.
  let codePoint = ESCAPE_LEAD & 7;
  for (let i = 1; i < ESCAPE_BYTES; i++) codePoint = (codePoint << 6) | ((name[at + i] as number) & 0x3f);
  const byte = codePoint - FIRST_ESCAPE;
  return byte >= 0 && byte <= NO_BYTE ? byte : undefined;
}
