/**
 * The name of a field, encoded once for many look-ups. All documents of a collection usually have the same fields, and
 * comparing a cell with the encoded words is several times faster than reading the characters of the name again.
 *
 * Example: the name `state` has the words `stat` and `e`, and the length 9 with the number of a parent.
 * Cost: at most 1,000 names of up to 64 characters are kept.
 */
import { MAX_ELEMENT_BYTES } from '../base/limits.js';
import { NameBuffer, PARENT_BYTES } from './name-buffer.js';

export interface ChildName {
  readonly text: string;
  /** In bytes, with the number of the parent. No cell has this length if the name is invalid. */
  readonly length: number;
  /** The words of a cell's key that follow the number of the parent (name-buffer.ts). */
  readonly words: readonly number[];
}

const KEPT = new Map<string, ChildName>();
const MAX_KEPT = 1000;
const MAX_KEPT_CHARACTERS = 64;
/** The words of a name are the same below every parent. */
const ANY_PARENT = 1;
const buffer = new NameBuffer();

export function childName(text: string): ChildName {
  const known = KEPT.get(text);
  if (known !== undefined) return known;
  const length = buffer.encode(text, ANY_PARENT);
  const end = length > MAX_ELEMENT_BYTES + PARENT_BYTES ? 0 : Math.ceil(length / 4);
  const words: number[] = [];
  for (let i = 1; i < end; i++) words.push(buffer.words[i] as number);
  const name = { text, length, words };
  if (text.length > MAX_KEPT_CHARACTERS) return name;
  if (KEPT.size === MAX_KEPT) KEPT.clear();
  KEPT.set(text, name);
  return name;
}
