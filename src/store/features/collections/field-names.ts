/**
 * A cache for the names of fields as strings. Most documents of a collection have the same field names, so each name is
 * decoded once, and not for each document. Names are compared as the 32-bit words in which cells store them.
 *
 * Cost: at most 256 names of up to 16 bytes are kept.
 */
import type { Cells } from '../../replica/cells/cells.js';
import { PARENT_BYTES } from '../../replica/cells/name-buffer.js';

const CACHE_SIZE = 256;
/** Longer names are decoded each time. */
const MAX_WORDS = 4;

interface CachedName {
  readonly name: string;
  /** The length and the words of the name as a cell stores it. A cache hit must match both. */
  readonly length: number;
  readonly words: readonly number[];
}

export class FieldNames {
  readonly #cells: Cells;
  #cache: (CachedName | undefined)[] | undefined;

  constructor(cells: Cells) {
    this.#cells = cells;
  }

  /** Returns the name of the field in `cell`. On a cache miss, the name replaces the entry with the same hash. */
  of(cell: number): string {
    const cells = this.#cells;
    // A stored name begins with the number of the parent cell (PARENT_BYTES). The rest is rounded up to whole words.
    const length = cells.keyLength(cell);
    const wordCount = (length - PARENT_BYTES + 3) >>> 2;
    if (wordCount > MAX_WORDS) return cells.name(cell);
    let hash = length;
    // Word 0 is the number of the document's cell, and not part of the name.
    for (let i = 1; i <= wordCount; i++) hash = Math.imul(hash ^ cells.keyWord(cell, i), 0x5bd1e995);
    // The top 8 bits select one of the 256 entries.
    const index = hash >>> 24;
    this.#cache ??= Array.from({ length: CACHE_SIZE }, () => undefined);
    const cached = this.#cache[index];
    if (cached !== undefined && cached.length === length && this.#hasWords(cell, cached.words)) return cached.name;
    const name = cells.name(cell);
    const words = Array.from({ length: wordCount }, (_, i) => cells.keyWord(cell, i + 1));
    this.#cache[index] = { name, length, words };
    return name;
  }

  #hasWords(cell: number, words: readonly number[]): boolean {
    for (let i = 0; i < words.length; i++) if (this.#cells.keyWord(cell, i + 1) !== words[i]) return false;
    return true;
  }
}
