/**
 * The encoded name of a cell that is about to be looked up or created, and its hash. One buffer serves all look-ups, so
 * none of them allocates memory. Each `encode…` method overwrites the buffer and `hash`, and returns the length that
 * the caller passes to `Cells.find` or `Cells.create`.
 *
 * The name of a child cell, such as a set element, follows the number of its parent cell. Example: the element `ab` of
 * the set in cell 7 is encoded in two words: 07 00 00 00, 61 62 00 00. Its length is 6 bytes.
 * Invariant: the bytes between the end of the name and the next word are zero, so names can be compared word by word.
 * Cost: one pass over the characters, which also computes the hash.
 */
import { charCodeAt as importedCharCodeAt, utf8, isWellFormed } from '../../../base/text.js';
import { MAX_ELEMENT_BYTES } from '../../../base/limits.js';
import { beginHash, finishHash, hashWord } from '../indexes/key-index.js';
import type { Span } from '../../../base/span.js';

/** A local alias, because V8 does not inline the call through an import. That would double the time of a look-up. */
const charCodeAt = importedCharCodeAt;

/** Size of the parent number at the start of a child cell's key. */
export const PARENT_BYTES = 4;
/** The length that `encode` returns for names that are too long or contain lone surrogates. It exceeds every limit. */
const NO_NAME: number = MAX_ELEMENT_BYTES + PARENT_BYTES + 1;
/** Most names are short, so a buffer begins with room for this many bytes. */
const FIRST_BYTES = 256;
const KEPT_BYTES = 64 << 10;

export class NameBuffer {
  bytes: Uint8Array = new Uint8Array(PARENT_BYTES + FIRST_BYTES);
  /** The memory of `bytes`, viewed as 32-bit words. */
  words: Int32Array = new Int32Array(this.bytes.buffer);
  /** The hash of the name that was encoded last. */
  hash = 0;
  /** The length of the last name that was invalid or had more than FIRST_BYTES. */
  longLength = 0;

  /**
   * Encodes a name into the buffer, and sets `hash`. Returns the length in bytes, or NO_NAME.
   * @param parent the parent cell, which is encoded before the name; 0 for a key, which has no parent
   */
  encode(name: string, parent: number): number {
    const characterCount = name.length;
    if (characterCount > FIRST_BYTES) {
      // Elements may be longer than keys, so this is the limit of all names.
      if (characterCount > MAX_ELEMENT_BYTES) return (this.longLength = NO_NAME);
      this.#makeRoom(characterCount + (parent === 0 ? 0 : PARENT_BYTES));
    }
    const words = this.words;
    let length = characterCount;
    let wordIndex = 0;
    let hash = 0;
    if (parent === 0) hash = beginHash(length, 0);
    else {
      length += PARENT_BYTES;
      words[wordIndex++] = parent;
      hash = hashWord(beginHash(length, parent), parent);
    }
    // The loops assume ASCII, and pack four characters into each word. `bits` is the OR of all characters, and shows
    // afterwards whether the assumption was right.
    let bits = 0;
    let i = 0;
    for (; i + 3 < characterCount; i += 4) {
      const a = charCodeAt.call(name, i);
      const b = charCodeAt.call(name, i + 1);
      const c = charCodeAt.call(name, i + 2);
      const d = charCodeAt.call(name, i + 3);
      bits |= a | b | c | d;
      const word = a | (b << 8) | (c << 16) | (d << 24);
      words[wordIndex++] = word;
      hash = hashWord(hash, word);
    }
    if (i < characterCount) {
      let word = 0;
      for (let shift = 0; i < characterCount; i++, shift += 8) {
        const code = charCodeAt.call(name, i);
        bits |= code;
        word |= code << shift;
      }
      words[wordIndex] = word;
      hash = hashWord(hash, word);
    }
    // Not ASCII: the name must be encoded as UTF-8.
    if (bits > 127) return isWellFormed(name) ? this.encodeBytes(utf8(name), parent) : (this.longLength = NO_NAME);
    this.hash = finishHash(hash);
    return length;
  }

  /**
   * Encodes the name of a child that is already packed into words. Returns `length`.
   * @param length the length in bytes, including PARENT_BYTES
   */
  encodeWords(nameWords: readonly number[], length: number, parent: number): number {
    if (length > FIRST_BYTES) this.#makeRoom(length);
    const words = this.words;
    words[0] = parent;
    let hash = hashWord(beginHash(length, parent), parent);
    for (let i = 0; i < nameWords.length; i++) {
      const word = nameWords[i] as number;
      words[i + 1] = word;
      hash = hashWord(hash, word);
    }
    this.hash = finishHash(hash);
    return length;
  }

  /** Encodes a name that is already UTF-8. Returns its length in bytes. */
  encodeBytes(bytes: Uint8Array, parent: number): number {
    return this.encodePart(bytes, 0, bytes.length, parent);
  }

  /** Encodes a name that is part of a message, from `start` to `end`. Returns its length in bytes. */
  encodePart(message: Uint8Array, start: number, end: number, parent: number): number {
    const length = end - start + (parent === 0 ? 0 : PARENT_BYTES);
    if (length > FIRST_BYTES) {
      if (length >= NO_NAME) return (this.longLength = NO_NAME);
      this.#makeRoom(length);
    }
    const words = this.words;
    let hash = beginHash(length, parent);
    let wordIndex = 0;
    if (parent !== 0) {
      words[wordIndex++] = parent;
      hash = hashWord(hash, parent);
    }
    for (let i = start; i < end; i += 4) {
      const word = wordAt(message, i, end);
      words[wordIndex++] = word;
      hash = hashWord(hash, word);
    }
    this.hash = finishHash(hash);
    return length;
  }

  /** Like `encodePart`, but reads whole words where it can. */
  encodeSpan({ bytes, start, end, view }: Span, parent: number): number {
    const length = end - start + (parent === 0 ? 0 : PARENT_BYTES);
    if (view === undefined || end < 4 || length > FIRST_BYTES) return this.encodePart(bytes, start, end, parent);
    const words = this.words;
    let hash = beginHash(length, parent);
    let wordIndex = 0;
    if (parent !== 0) hash = hashWord(hash, (words[wordIndex++] = parent));
    let at = start;
    for (; at <= end - 4; at += 4) hash = hashWord(hash, (words[wordIndex++] = view.getInt32(at, true)));
    if (at < end) hash = hashWord(hash, (words[wordIndex] = lastWordOf(view, at, end)));
    this.hash = finishHash(hash);
    return length;
  }

  /** Releases the memory that a long name has needed. */
  trim(): void {
    if (this.bytes.length > KEPT_BYTES) this.#allocate(FIRST_BYTES);
  }

  #makeRoom(length: number): void {
    this.longLength = length;
    if (length > this.bytes.length) this.#allocate(length);
  }

  #allocate(length: number): void {
    this.bytes = new Uint8Array(PARENT_BYTES + Math.ceil(length / FIRST_BYTES) * FIRST_BYTES);
    this.words = new Int32Array(this.bytes.buffer);
  }
}

/** Returns the hash that `encodePart` would compute, without writing to a buffer. */
export function hashPart(message: Uint8Array, start: number, end: number, parent: number): number {
  let hash = beginHash(end - start + (parent === 0 ? 0 : PARENT_BYTES), parent);
  if (parent !== 0) hash = hashWord(hash, parent);
  for (let i = start; i < end; i += 4) hash = hashWord(hash, wordAt(message, i, end));
  return finishHash(hash);
}

/** One to three bytes from `at` to `end`, padded with zeros. `end` must be at least 4. */
export function lastWordOf(view: DataView, at: number, end: number): number {
  return view.getInt32(end - 4, true) >>> (8 * (at + 4 - end));
}

/** The four bytes from `i` on, first byte lowest. Bytes from `end` on count as zero. */
function wordAt(message: Uint8Array, i: number, end: number): number {
  let word = message[i] as number;
  if (i + 1 < end) word |= (message[i + 1] as number) << 8;
  if (i + 2 < end) word |= (message[i + 2] as number) << 16;
  if (i + 3 < end) word |= (message[i + 3] as number) << 24;
  return word;
}
