/**
 * Two facts about the body of a value that follow an edit without a pass over the rest (revision.ts). Both are sums over
 * the body, to which zeros add nothing. So an edit subtracts what its *window* had, and adds what it has now.
 *
 *   checksum   a hash of each word of four bytes with its position
 *   flaws      the bytes that belong to no character of UTF-8. A text has none
 *
 * A window extends MARGIN bytes beyond the changed ones, and on to whole words. A character that its edge cuts has
 * therefore not changed, and counts as the same flaws before and after.
 */
import { endOfCharacter } from '../../base/is-utf8.js';

export const WORD_BYTES = 4;
export const MARGIN = 3;
/** Counting ends here, because most binary strings have this many flaws in their first few words. */
export const MANY_FLAWS = 32;

/** Each is undefined until it is needed. */
export interface Summary {
  checksum: number | undefined;
  flaws: Flaws | undefined;
}

export interface Flaws {
  readonly count: number;
  /** Otherwise there may be more. */
  readonly isExact: boolean;
}

export const NO_FLAWS: Flaws = { count: 0, isExact: true };

export interface Window {
  /** A multiple of WORD_BYTES. */
  readonly at: number;
  /** Shorter than `bytes` if the string grows. */
  readonly before: Uint8Array;
  readonly bytes: Uint8Array;
}

/** Aligned memory for a piece of a body. A `DataView` would move each short window out of V8's heap, which is slow. */
const WORDS = new Int32Array(1024);
const PIECE = new Uint8Array(WORDS.buffer);

/** @param at the position of the bytes in their body */
export function checksumOf(bytes: Uint8Array, at = 0): number {
  let sum = 0;
  for (let start = 0; start < bytes.length; start += PIECE.length) {
    const piece = bytes.length <= PIECE.length ? bytes : bytes.subarray(start, start + PIECE.length);
    const count = Math.ceil(piece.length / WORD_BYTES);
    WORDS[count - 1] = 0;
    PIECE.set(piece);
    sum = (sum + sumOfHashes(count, at + start)) | 0;
  }
  return sum;
}

/**
 * Each word is scrambled, and multiplied by its position plus 1. Both can be reversed, so a change of one word always
 * changes the sum. Fletcher's running sums replace the multiplications, which are slow until TurboFan runs.
 */
function sumOfHashes(count: number, at: number): number {
  let sum = 0;
  let sumOfSums = 0;
  for (let i = 0; i < count; i++) {
    const word = WORDS[i] as number;
    const shifted = word ^ (word << 13);
    sum = (sum + (shifted ^ (shifted >>> 17))) | 0;
    sumOfSums = (sumOfSums + sum) | 0;
  }
  return (Math.imul(sum, at + 1 + WORD_BYTES * count) - Math.imul(sumOfSums, WORD_BYTES)) | 0;
}

export function checksumAfter(checksum: number, windows: readonly Window[]): number {
  return windows.reduce(
    (sum, { at, before, bytes }) => (sum - checksumOf(before, at) + checksumOf(bytes, at)) | 0,
    checksum,
  );
}

/** Stops counting at `most`. */
export function flawsOf(bytes: Uint8Array, most: number = MANY_FLAWS): Flaws {
  const { length } = bytes;
  let count = 0;
  for (let at = 0; at < length && count < most;) {
    if (at + WORD_BYTES <= length && isAsciiWord(bytes, at)) at += WORD_BYTES;
    else {
      const end = endOfCharacter(bytes, at, length);
      if (end === at) count++;
      at = Math.max(end, at + 1);
    }
  }
  return { count, isExact: count < most };
}

function isAsciiWord(bytes: Uint8Array, at: number): boolean {
  return (
    ((bytes[at] as number) | (bytes[at + 1] as number) | (bytes[at + 2] as number) | (bytes[at + 3] as number)) < 0x80
  );
}

/** The count is 0 or less if the edit has mended all flaws that were counted. */
export function flawsAfter(flaws: Flaws, windows: readonly Window[]): Flaws {
  let { count } = flaws;
  for (const { before, bytes } of windows) {
    const after = flawsOf(bytes);
    if (!after.isExact) return { count: after.count - 2 * MARGIN, isExact: false };
    count += after.count - flawsOf(before, Number.POSITIVE_INFINITY).count;
  }
  return { count, isExact: flaws.isExact };
}
