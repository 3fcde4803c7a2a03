/**
 * Identifiers of stream entries, as in Redis: `1700000000000-5`, a time in milliseconds and a number that distinguishes
 * entries of the same time. Both are whole numbers below 2^64.
 *
 * Entries are sorted by the names of their cells, but as text, 12 would sort before 5. Names therefore use a *sort
 * key*, in which each number is prefixed with a letter for its length: `b` for one digit, `c` for two, and so on. The
 * sort key of 12-5 is c12b5.
 *
 * A new identifier is larger than every identifier that the node has seen in the stream. A pseudo-random *mark* is
 * added to its second number, so that two regions almost never choose the same identifier.
 *
 * Example: the last identifier is 1000-5, and the mark is 70. At the time 1001, the new identifier is 1001-70. If the
 * clock shows 1000 or less, it is 1000-76 (5 + 70 + 1).
 */
import { decodeSpan, type Span, spanOf } from '../base/span.js';

/** 2^64 − 1, the largest number. */
const MAX_NUMBER = 2n ** 64n - 1n;
const MAX_NUMBER_TEXT = `${MAX_NUMBER}`;
const NUMBER = /^(?:0|[1-9]\d{0,19})$/;
/** Adding a number of digits to this character code gives the length prefix in a sort key. */
const LETTER_BASE: number = 'a'.charCodeAt(0);
const [ZERO, DASH] = [0x30, 0x2d];
/** Such an identifier needs no check of its range. */
const SHORT_ID = /^(?:0|[1-9]\d{0,18})-(?:0|[1-9]\d{0,18})$/;
/** Scratch memory for the results of `newSortKey` and `idBytesOf`. */
const NEW_KEY = new Uint8Array(2 * (1 + MAX_NUMBER_TEXT.length));
const ID_BYTES = new Uint8Array(NEW_KEY.length);

export const FIRST_ID = '0-0';
export const LAST_ID: string = `${MAX_NUMBER_TEXT}-${MAX_NUMBER_TEXT}`;

/** Whether a text is an identifier. */
export function isId(id: string): boolean {
  if (SHORT_ID.test(id)) return true;
  const [ms = '', number = '', ...rest] = id.split('-');
  return rest.length === 0 && isNumber(ms) && isNumber(number);
}

/** Whether a text is a valid half of an identifier: a decimal number below 2^64, without leading zeros. */
export function isNumber(text: string): boolean {
  return NUMBER.test(text) && (text.length < MAX_NUMBER_TEXT.length || text <= MAX_NUMBER_TEXT);
}

export function sortKeyOf(id: string): string {
  const dash = id.indexOf('-');
  const ms = id.slice(0, dash);
  const number = id.slice(dash + 1);
  return `${letterFor(dash)}${ms}${letterFor(number.length)}${number}`;
}

export function idOfSortKey(key: string): string {
  const msDigits = key.charCodeAt(0) - LETTER_BASE;
  const secondLetterAt = 1 + msDigits;
  return `${key.slice(1, secondLetterAt)}-${key.slice(secondLetterAt + 1)}`;
}

/** `idOfSortKey` on bytes. The result is valid until the next call. */
export function idBytesOf({ bytes, start, end }: Span): Span {
  const length = Math.min(end - start - 1, ID_BYTES.length);
  for (let i = 0; i < length; i++) ID_BYTES[i] = bytes[start + 1 + i] as number;
  ID_BYTES[(bytes[start] as number) - LETTER_BASE] = DASH;
  return { bytes: ID_BYTES, start: 0, end: length };
}

function letterFor(digits: number): string {
  return String.fromCharCode(LETTER_BASE + digits);
}

export function isAfter(id: string, other: string): boolean {
  return sortKeyOf(id) > sortKeyOf(other);
}

export function laterOf(id: string, other: string): string {
  return isAfter(id, other) ? id : other;
}

/**
 * The sort key of a new identifier after the sort key `last`, valid until the next call; undefined if none is left.
 * @param now milliseconds since 1970
 * @param mark a pseudo-random number below 2^32
 */
export function newSortKey(last: Span, now: number, mark: number): Span | undefined {
  const { bytes, start, end } = last;
  const secondLetterAt = start + 1 + (bytes[start] as number) - LETTER_BASE;
  const ms = numberIn(bytes, start + 1, secondLetterAt);
  const number = now > ms ? mark : numberIn(bytes, secondLetterAt + 1, end) + mark + 1;
  if (Number.isSafeInteger(ms) && Number.isSafeInteger(number))
    return { bytes: NEW_KEY, start: 0, end: writeNumber(number, writeNumber(Math.max(now, ms), 0)) };
  const id = idAfter(idOfSortKey(decodeSpan(last)), mark + 1);
  return id === undefined ? undefined : spanOf(sortKeyOf(id));
}

/** Rounded beyond the safe integers. */
function numberIn(bytes: Uint8Array, start: number, end: number): number {
  let n = 0;
  for (let i = start; i < end; i++) n = n * 10 + ((bytes[i] as number) - ZERO);
  return n;
}

/** Writes a safe integer with its letter into NEW_KEY. Returns the position after it. */
function writeNumber(n: number, at: number): number {
  let digits = 1;
  for (let limit = 10; n >= limit; limit *= 10) digits++;
  NEW_KEY[at] = LETTER_BASE + digits;
  // Two parts of eight digits allow integer division, which is several times faster.
  const high = Math.floor(n / 1e8);
  for (let i = 0, rest = (n - high * 1e8) | 0; i < digits; i++, rest = i === 8 ? high | 0 : (rest / 10) | 0)
    NEW_KEY[at + digits - i] = ZERO + (rest % 10);
  return at + 1 + digits;
}

/** The next larger identifier; undefined after the last one. */
export function nextId(id: string): string | undefined {
  return idAfter(id, 1);
}

/** Raises the second number of an identifier. If it overflows, continues with the next millisecond. */
function idAfter(id: string, by: number): string | undefined {
  const [ms, number] = id.split('-') as [string, string];
  const next = BigInt(number) + BigInt(by);
  if (next <= MAX_NUMBER) return `${ms}-${next}`;
  return ms === MAX_NUMBER_TEXT ? undefined : `${BigInt(ms) + 1n}-0`;
}
