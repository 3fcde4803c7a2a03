/**
 * The order of the values of a field, for indexes, ranges and sorted results: missing, null, false, true, numbers,
 * strings by their bytes in UTF-8, and last everything that has no order, such as objects.
 */
import { compareUtf8 } from '../../../base/text-order.js';
import type { Value } from '../../../base/value.js';

/** Missing values, null, false and true. */
export const CONSTANT = 0;
export const NUMBER = 1;
export const STRING = 2;
/** Objects, arrays and bytes. All of them are equal in the order. */
export const UNORDERED = 3;

/** The kinds of values, numbered in their sort order. */
export type Kind = typeof CONSTANT | typeof NUMBER | typeof STRING | typeof UNORDERED;

/** The maximum length of a string in a query condition. */
export const MAX_COMPARED_CHARACTERS = 1024;

/**
 * Truncates a long string to the prefix by which it is sorted and indexed. The prefix is one character longer than any
 * string in a condition, so it fulfils exactly the same conditions as the whole string.
 */
export function orderedPart(text: string): string {
  if (text.length <= MAX_COMPARED_CHARACTERS) return text;
  // Do not cut a surrogate pair in half.
  const endsWithPair = (text.codePointAt(MAX_COMPARED_CHARACTERS) as number) > 0xffff;
  return text.slice(0, MAX_COMPARED_CHARACTERS + (endsWithPair ? 2 : 1));
}

export function kindOf(value: Value | undefined): Kind {
  switch (typeof value) {
    case 'number':
      return NUMBER;
    case 'string':
      return STRING;
    case 'object':
      return value === null ? CONSTANT : UNORDERED;
    default:
      return CONSTANT;
  }
}

/** The sort order within the kind CONSTANT: missing < null < false < true. */
export function rankOfConstant(value: Value | undefined): number {
  if (value === undefined) return 0;
  if (value === null) return 1;
  return value === false ? 2 : 3;
}

export function compareValues(a: Value | undefined, b: Value | undefined): number {
  if (a === b) return 0;
  const kind = kindOf(a);
  const difference = kind - kindOf(b);
  if (difference !== 0) return difference;
  if (kind === NUMBER) return (a as number) - (b as number);
  if (kind === STRING) return compareUtf8(orderedPart(a as string), orderedPart(b as string));
  return kind === CONSTANT ? rankOfConstant(a) - rankOfConstant(b) : 0;
}
