/**
 * Positions of list elements: texts whose order is the order of the list. Between any two of them there is room for
 * another one, so an insertion changes no other element.
 *
 *   position   one or more levels
 *   level      a number and a *mark*, which is unique to the insertion; 8 digits of base 64 each
 *
 * Example, with short numbers and marks: `5a` and `6b` are neighbours. An element between them gets the position
 * `5a8c`, on a level of its own. If two regions append at the same time, both choose the number 7, and their marks
 * decide the order: `7a` precedes `7b`.
 *
 * Invariant: the caller provides a mark that no other element of the list has.
 * Cost: 16 bytes at the ends of a list. An element between two others takes up to 16 bytes more than the longer of
 * their positions, but most of the time a number on the same level is free.
 * Source: Logoot (Weiss, Urso, Molli, ICDCS 2009).
 */

/** The 64 digits, in the order of their bytes. All of them can stand in a URL without escapes. */
const DIGITS = '-0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ_abcdefghijklmnopqrstuvwxyz';
/** Digits of a number, and of a mark. */
const WIDTH = 8;
const LEVEL_WIDTH = 2 * WIDTH;
/** Numbers and marks are below this limit. */
const LIMIT: number = DIGITS.length ** WIDTH;
/** The first number on a new level. It leaves equal room on both sides. */
const MIDDLE: string = digitsOf(LIMIT / 2);
/** The preferred distance from a neighbour on the same level. It can be halved 16 times for further insertions. */
const STEP = 2 ** 16;

/**
 * The position of a new element between two neighbours.
 * @param before undefined at the start of the list
 * @param after undefined at its end
 * @param mark a whole number below 2^48
 */
export function positionBetween(before: string | undefined, after: string | undefined, mark: number): string {
  return `${prefixBetween(before, after)}${digitsOf(mark)}`;
}

/** Chooses the new position except for its final mark. It lies between the neighbours whichever mark is appended. */
function prefixBetween(before: string | undefined, after: string | undefined): string {
  // At either end of the list, take only the neighbour's first level, and add or subtract 1. This keeps the positions
  // of a queue short.
  if (after === undefined) return before === undefined ? MIDDLE : shifted(before.slice(0, LEVEL_WIDTH), 1);
  if (before === undefined) return shifted(after.slice(0, LEVEL_WIDTH), -1);
  // Search for a free number on the last level of either neighbour, halving the distance after each miss.
  for (let step = STEP; step >= 1; step /= 2) {
    const next = shifted(before, step);
    // If `after` begins with `next`, the order would depend on the mark, so this number is not free.
    if (next < after && !after.startsWith(next)) return next;
    const previous = shifted(after, -step);
    if (previous > before) return previous;
  }
  // No number is free, so the position gets a further level.
  return `${before}${MIDDLE}`;
}

/** Adds `by` to the number on the last level, clamped to the valid range, and cuts off the mark of that level. */
function shifted(position: string, by: number): string {
  const start = position.length - LEVEL_WIDTH;
  let number = 0;
  for (let i = start; i < start + WIDTH; i++) number = number * DIGITS.length + DIGITS.indexOf(position[i] as string);
  return `${position.slice(0, start)}${digitsOf(Math.min(Math.max(number + by, 0), LIMIT - 1))}`;
}

function digitsOf(n: number): string {
  // Bit shifts work on only 32 bits, so split the 48-bit number into two halves.
  const high = Math.floor(n / 2 ** 24);
  const low = n - high * 2 ** 24;
  return String.fromCharCode(
    digit(high >> 18),
    digit(high >> 12),
    digit(high >> 6),
    digit(high),
    digit(low >> 18),
    digit(low >> 12),
    digit(low >> 6),
    digit(low),
  );
}

/** The character code of the digit for the lowest six bits. */
function digit(bits: number): number {
  return DIGITS.charCodeAt(bits & 63);
}
