/**
 * Converts keys, elements and fields between Redis, where they are bytes, and the store, where they are texts
 * (*names*). Different bytes always have different names.
 *
 * Valid UTF-8 stays as it is, so other clients see the same name. Any other byte is *escaped*: it becomes the private
 * character U+10FE00 plus the byte. Example: the key `a\xff` has the name `a\u{10feff}` in the SDK and over HTTP.
 *
 * These bytes are escaped although they are valid UTF-8:
 *  - a zero byte at the beginning, which marks reserved keys in the store;
 *  - the first byte of `__proto__`, which the store refuses as the name of a field;
 *  - the bytes of the private characters that have a meaning here: the escapes, U+10FF00 for the empty name, and
 *    U+10FF01 to U+10FF0F, the prefixes of databases (base/databases.ts).
 *
 * SDK and HTTP clients do not escape, so they can create a name that `nameOf` never returns, such as the key
 * `__proto__`. Redis clients can list such a name, but cannot address it.
 *
 * Cost: names in ASCII are copied; an escaped byte takes four bytes in the store.
 */
import { withoutMark } from '../../../../base/databases.js';
import { compareUnescaped, EMPTY_NAME, FIRST_ESCAPE, unescaped } from '../../../../base/escaped-bytes.js';
import { compareUtf16 } from '../../../../base/text-order.js';
import { fromUtf8, utf8 } from '../../../../base/text.js';
import { isAsciiSpan, type Span } from '../../../../base/span.js';
import { isUtf8 } from '../../../../base/is-utf8.js';

/** The first UTF-16 unit of all these private characters. A text without this unit contains none of them. */
const PRIVATE_SURROGATE = '\udbff';
const SURROGATE = /[\ud800-\udfff]/;
const PRIVATE_CHARACTER = /[\u{10fe00}-\u{10ff0f}]/u;

const UNDERSCORE = 0x5f;
/** Scratch arrays by length. For short texts they are twice as fast as the native decoder. */
const CHARACTER_CODES: readonly number[][] = Array.from({ length: 28 }, (_, length) => Array.from({ length }, () => 0));

/** The name of a key, an element or a field in the store. */
export function nameOf(bytes: Buffer, start: number, end: number): string {
  if (start === end) return EMPTY_NAME;
  let allBits = 0;
  for (let i = start; i < end; i++) allBits |= bytes[i] as number;
  const isAscii = allBits < 128;
  const text = isAscii ? latin1Of(bytes, start, end) : validText(bytes.subarray(start, end));
  if (text === undefined) return escapedName(bytes.subarray(start, end));
  const isReserved = text.charCodeAt(0) === 0 || text === '__proto__';
  return isReserved ? escapeOf(bytes[start] as number) + text.slice(1) : text;
}

/** One character for each byte. */
export function latin1Of(bytes: Buffer, start: number, end: number): string {
  if (end - start >= CHARACTER_CODES.length) return bytes.toString('latin1', start, end);
  const codes = CHARACTER_CODES[end - start] as number[];
  for (let i = 0; i < codes.length; i++) codes[i] = bytes[start + i] as number;
  return String.fromCharCode.apply(null, codes);
}

/** A quick test that these bytes need no conversion. It is conservative: false for all non-ASCII names, for example. */
export function isPlainName(name: Span): boolean {
  if (name.start === name.end) return false;
  const first = name.bytes[name.start];
  const mayBeReserved = first === 0 || first === UNDERSCORE;
  return !mayBeReserved && isAsciiSpan(name);
}

/**
 * The inverse of `nameOf`. If it returns a string, the bytes are the UTF-8 of that string. The prefix of a key's
 * database is removed (`withoutMark`).
 */
export function bytesOfName(storedName: string): string | Uint8Array {
  if (!storedName.includes(PRIVATE_SURROGATE)) return storedName;
  const name = withoutMark(storedName);
  if (name === EMPTY_NAME) return '';
  return unescaped(utf8(name));
}

/** Orders names by the bytes that Redis clients see. */
export function compareAsBytes(a: string, b: string): number {
  // Without surrogates, UTF-16 has the order of UTF-8.
  if (!SURROGATE.test(a) && !SURROGATE.test(b)) return compareUtf16(a, b);
  return compareUnescaped(Buffer.from(a), Buffer.from(b));
}

/** The text of these bytes; undefined if any of them must be escaped as invalid UTF-8 or as a private character. */
function validText(bytes: Uint8Array): string | undefined {
  if (!isUtf8(bytes)) return undefined;
  const text = fromUtf8(bytes);
  return text.includes(PRIVATE_SURROGATE) && PRIVATE_CHARACTER.test(text) ? undefined : text;
}

/** The slow path of `nameOf`: keeps each valid character, and escapes all other bytes one by one. */
function escapedName(bytes: Uint8Array): string {
  // UTF-16 has at most two units for each byte.
  const name = Buffer.allocUnsafe(4 * bytes.length);
  let end = 0;
  for (let at = 0; at < bytes.length;) {
    const first = bytes[at] as number;
    const kept = at === 0 && first === 0 ? undefined : characterAt(bytes, at);
    const character = kept ?? escapeOf(first);
    for (let i = 0; i < character.length; i++) end = name.writeUInt16LE(character.charCodeAt(i), end);
    at += kept === undefined ? 1 : lengthOfCharacter(first);
  }
  return name.toString('utf16le', 0, end);
}

/** Undefined if the byte at this position must be escaped. */
function characterAt(bytes: Uint8Array, at: number): string | undefined {
  const first = bytes[at] as number;
  if (first < 0x80) return String.fromCharCode(first);
  const end = at + lengthOfCharacter(first);
  const mayBeValid = first >= 0xc0 && end <= bytes.length && ((bytes[end - 1] as number) & 0xc0) === 0x80;
  return mayBeValid ? validText(bytes.subarray(at, end)) : undefined;
}

function escapeOf(byte: number): string {
  return String.fromCodePoint(FIRST_ESCAPE + byte);
}

/** The length of a character in UTF-8 by its first byte. */
function lengthOfCharacter(first: number): number {
  if (first < 0xc0) return 1;
  if (first < 0xe0) return 2;
  return first < 0xf0 ? 3 : 4;
}
