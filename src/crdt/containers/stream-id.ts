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
import { copyShort, decodeSpan, type Span, spanOf, viewOf } from '../../base/span.js';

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
const NEW_KEY_VIEW = viewOf(NEW_KEY);
/** A safe integer with leading zeros. */
const DIGITS = new Uint8Array(16);
const DIGITS_VIEW = viewOf(DIGITS);
const ID_VIEW = viewOf(ID_BYTES);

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
export function idBytesOf({ bytes, start, end, view }: Span): Span {
  const length = Math.min(end - start - 1, ID_BYTES.length);
  copyShort({ bytes, start: start + 1, end: start + 1 + length, view }, ID_VIEW, 0);
  ID_BYTES[(bytes[start] as number) - LETTER_BASE] = DASH;
  return { bytes: ID_BYTES, start: 0, end: length, view: ID_VIEW };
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
 * @param mark a number below 2^32 that other nodes are unlikely to choose
 */
export function newSortKey(last: Span, now: number, mark: number): Span | undefined {
  const { bytes, start, end } = last;
  const secondLetterAt = start + 1 + (bytes[start] as number) - LETTER_BASE;
  const ms = numberIn(last, start + 1, secondLetterAt);
  const number = now > ms ? mark : numberIn(last, secondLetterAt + 1, end) + mark + 1;
  if (Number.isSafeInteger(ms) && Number.isSafeInteger(number))
    return {
      bytes: NEW_KEY,
      start: 0,
      end: writeNumber(number, writeNumber(Math.max(now, ms), 0)),
      view: NEW_KEY_VIEW,
    };
  const id = idAfter(idOfSortKey(decodeSpan(last)), mark + 1);
  return id === undefined ? undefined : spanOf(sortKeyOf(id));
}

/** Rounded beyond the safe integers. */
function numberIn({ bytes, view }: Span, start: number, end: number): number {
  let n = 0;
  let i = start;
  if (view !== undefined)
    for (; i + 4 <= end; i += 4) {
      // SWAR: combines four digits into two pairs, and these into one number.
      const digits = view.getInt32(i, true) & 0x0f0f0f0f;
      const pairs = (Math.imul(digits, 10) + (digits >>> 8)) & 0x00ff00ff;
      n = n * 10_000 + ((pairs & 0xff) * 100 + (pairs >>> 16));
    }
  for (; i < end; i++) n = n * 10 + ((bytes[i] as number) - ZERO);
  return n;
}

/** Writes a safe integer with its letter into NEW_KEY. Returns the position after it. */
function writeNumber(n: number, at: number): number {
  // Two parts of eight digits allow integer division, which is several times faster.
  const high = Math.floor(n / 1e8) | 0;
  const low = (n - high * 1e8) | 0;
  writeEightDigits(high, 0);
  writeEightDigits(low, 8);
  let start = 0;
  while (start < DIGITS.length - 1 && DIGITS[start] === ZERO) start++;
  NEW_KEY[at] = LETTER_BASE + DIGITS.length - start;
  copyShort({ bytes: DIGITS, start, end: DIGITS.length, view: DIGITS_VIEW }, NEW_KEY_VIEW, at + 1);
  return at + 1 + DIGITS.length - start;
}

function writeEightDigits(n: number, at: number): void {
  const high = (n / 10_000) | 0;
  DIGITS_VIEW.setUint32(at, fourDigits(high), true);
  DIGITS_VIEW.setUint32(at + 4, fourDigits(n - high * 10_000), true);
}

/** SWAR: divides both pairs of digits by ten at once, as a multiplication by 103 / 1024. */
function fourDigits(n: number): number {
  const high = (n / 100) | 0;
  const pairs = high | ((n - high * 100) << 16);
  const tens = (Math.imul(pairs, 103) >>> 10) & 0x000f000f;
  return tens | ((pairs - tens * 10) << 8) | 0x30303030;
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
