/**
 * The name of a map's field, which is a *child* cell, encoded once so that `Cells.findChild` can compare it quickly.
 *
 * The key of a child is the number of its parent cell, followed by its name, in words of 32 bits (name-buffer.ts):
 *
 *   `state`   [parent] [s t a t] [e 0 0 0]   length: 4 + 5 = 9 bytes
 *
 * A `ChildName` omits the parent, so it serves all documents with that field.
 * Cost: the cache has at most 1,000 names of up to 64 characters.
 */
import { SMALL_ELEMENT_BYTES } from '../../../base/limits.js';
import { NameBuffer, PARENT_BYTES } from './name-buffer.js';

export interface ChildName {
  readonly text: string;
  /** Bytes of the key, including the parent. An invalid name has a length above the limit, so it matches no cell. */
  readonly length: number;
  /** Whether a field can have this name, and it is short enough for `words`. */
  readonly isValid: boolean;
  /** The words of the key after the parent. */
  readonly words: readonly number[];
}

const CACHE = new Map<string, ChildName>();
const MAX_CACHED = 1000;
const MAX_CACHED_CHARACTERS = 64;
/** A placeholder for `encode`. Its value is irrelevant, because a `ChildName` omits the parent's word. */
const ANY_PARENT = 1;
const buffer = new NameBuffer();

/** Returns the encoded name, from a cache that is emptied when it is full. */
export function childName(text: string): ChildName {
  const known = CACHE.get(text);
  if (known !== undefined) return known;
  const length = buffer.encode(text, ANY_PARENT);
  const isEncoded = length <= SMALL_ELEMENT_BYTES + PARENT_BYTES;
  const wordCount = isEncoded ? Math.ceil(length / 4) : 0;
  const words: number[] = [];
  // Word 0 is the parent.
  for (let i = 1; i < wordCount; i++) words.push(buffer.words[i] as number);
  buffer.trim();
  const name = { text, length, isValid: isEncoded && text !== '__proto__', words };
  if (text.length > MAX_CACHED_CHARACTERS) return name;
  if (CACHE.size === MAX_CACHED) CACHE.clear();
  CACHE.set(text, name);
  return name;
}
