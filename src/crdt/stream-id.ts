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

/** 2^64 − 1, the largest number. */
const MAX_NUMBER = 2n ** 64n - 1n;
const MAX_NUMBER_TEXT = `${MAX_NUMBER}`;
const NUMBER = /^(?:0|[1-9]\d{0,19})$/;
/** Adding a number of digits to this character code gives the length prefix in a sort key. */
const LETTER_BASE: number = 'a'.charCodeAt(0);

export const FIRST_ID = '0-0';
export const LAST_ID: string = `${MAX_NUMBER_TEXT}-${MAX_NUMBER_TEXT}`;

/** Whether a text is an identifier. */
export function isId(id: string): boolean {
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

function letterFor(digits: number): string {
  return String.fromCharCode(LETTER_BASE + digits);
}

export function isAfter(id: string, other: string): boolean {
  return sortKeyOf(id) > sortKeyOf(other);
}

/**
 * A new identifier after `last`. Returns undefined if the identifiers are exhausted.
 * @param now milliseconds since 1970
 * @param mark a pseudo-random number below 2^32
 */
export function newId(last: string, now: number, mark: number): string | undefined {
  const dash = last.indexOf('-');
  const ms = last.slice(0, dash);
  const time = `${now}`;
  // Compare as text, because `ms` may exceed the safe integers. The number with more digits is the larger one.
  const isClockAhead = time.length === ms.length ? time > ms : time.length > ms.length;
  return isClockAhead ? `${time}-${mark}` : idAfter(ms, last.slice(dash + 1), mark + 1);
}

/** The next larger identifier; undefined after the last one. */
export function nextId(id: string): string | undefined {
  const [ms, number] = id.split('-') as [string, string];
  return idAfter(ms, number, 1);
}

/** Raises the second number of an identifier. If it overflows, continues with the next millisecond. */
function idAfter(ms: string, number: string, by: number): string | undefined {
  const next = BigInt(number) + BigInt(by);
  if (next <= MAX_NUMBER) return `${ms}-${next}`;
  return ms === MAX_NUMBER_TEXT ? undefined : `${BigInt(ms) + 1n}-0`;
}
