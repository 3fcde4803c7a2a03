/**
 * Identifiers of stream entries, as in Redis: `1700000000000-5`, a time in milliseconds and a number that distinguishes
 * entries of the same time. Both are whole numbers below 2^64.
 *
 * The cell of an entry needs a name whose order by bytes is that of the identifiers. In a *sort key*, each number
 * therefore follows a letter for the number of its digits: the key of 12-5 is c12b5.
 *
 * A new identifier is larger than all that its node has seen, and almost certainly different from those that other
 * regions choose at the same time, because a pseudo-random *mark* is added to its second number.
 */

/** 2^64 − 1, the largest number. */
const MAX_NUMBER = 2n ** 64n - 1n;
const MAX_NUMBER_TEXT = `${MAX_NUMBER}`;
const NUMBER = /^(?:0|[1-9]\d{0,19})$/;
/** The letter before numbers with one digit is `b`. */
const LETTER_BEFORE: number = 'a'.charCodeAt(0);

export const FIRST_ID = '0-0';
export const LAST_ID: string = `${MAX_NUMBER_TEXT}-${MAX_NUMBER_TEXT}`;

/** Whether a text is an identifier. */
export function isId(id: string): boolean {
  const [ms = '', number = '', ...rest] = id.split('-');
  return rest.length === 0 && isNumber(ms) && isNumber(number);
}

/** Whether a text is one of the numbers of an identifier. */
export function isNumber(text: string): boolean {
  return NUMBER.test(text) && (text.length < MAX_NUMBER_TEXT.length || text <= MAX_NUMBER_TEXT);
}

export function sortKeyOf(id: string): string {
  const end = id.indexOf('-');
  return `${letterFor(end)}${id.slice(0, end)}${letterFor(id.length - end - 1)}${id.slice(end + 1)}`;
}

export function idOfSortKey(key: string): string {
  const end = key.charCodeAt(0) - LETTER_BEFORE + 1;
  return `${key.slice(1, end)}-${key.slice(end + 1)}`;
}

function letterFor(digits: number): string {
  return String.fromCharCode(LETTER_BEFORE + digits);
}

export function isAfter(id: string, other: string): boolean {
  return sortKeyOf(id) > sortKeyOf(other);
}

/**
 * A new identifier after `last`. Returns undefined if there is none.
 * @param now milliseconds since 1970
 * @param mark a pseudo-random number below 2^32
 */
export function newId(last: string, now: number, mark: number): string | undefined {
  const dash = last.indexOf('-');
  const ms = last.slice(0, dash);
  const time = `${now}`;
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
