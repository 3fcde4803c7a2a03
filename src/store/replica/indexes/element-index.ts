/**
 * Hash index of the elements that their parent's directory lacks (adjacent-children.ts). Unlike key-index.ts, an entry
 * has the whole hash, so neither growth nor a removal reads other cells, which are mostly packed.
 *
 * The top bits of a hash select a table, and the others the start of a linear probe. A large table that is full hands
 * half of its hashes to a new one, which leaves no garbage.
 *
 * Cost: about 14 bytes per element. Source: extendible hashing (Fagin et al. 1979).
 */
const FIRST_DEPTH = 2;
const MAX_DEPTH = 14;
const POSITIONS = 1 << (32 - MAX_DEPTH);
const FIRST_WORDS = 32;
/** Smaller tables double instead of splitting. */
const SPLIT_WORDS = 8192;
const MAX_LOAD = 0.82;
const MIN_LOAD = 1 / 16;
/** Smaller tables never shrink, so that a queue that keeps running empty allocates nothing. */
const SHRINKING_WORDS = 2048;
const NONE = 0;

interface Table {
  /** Pairs of a cell, or NONE, and its hash. */
  words: Int32Array;
  /** That of `words`. Maglev calls a builtin for the length of a typed array. */
  length: number;
  count: number;
  /** The number of top bits in which all its hashes agree. */
  depth: number;
}

const splitWords = new Int32Array(2 * SPLIT_WORDS);

export class ElementIndex {
  bytes = 0;
  #directory: Table[];
  #depth = FIRST_DEPTH;
  /** Where `first` or `next` has stopped. */
  #foundAt = 0;

  constructor() {
    // With equal sizes, all tables would be half empty at the same time.
    const wordsOf = (i: number): number => 2 * Math.round((FIRST_WORDS / 2) * 2 ** (i / 2 ** FIRST_DEPTH));
    this.#directory = Array.from({ length: 2 ** FIRST_DEPTH }, (_, i) => this.#newTable(wordsOf(i), FIRST_DEPTH));
  }

  /** A cell with this hash, or 0. */
  first(hash: number): number {
    const { words, length } = this.#tableOf(hash);
    return this.#probe(words, length, startOf(hash, length), hash);
  }

  /** Continues the last search. */
  next(hash: number): number {
    const { words, length } = this.#tableOf(hash);
    return this.#probe(words, length, after(this.#foundAt, length), hash);
  }

  /** Loads the start of a probe into the CPU cache. The result is meaningless. */
  touch(hash: number): number {
    const { words, length } = this.#tableOf(hash);
    return words[startOf(hash, length)] as number;
  }

  insert(hash: number, cell: number): void {
    const table = this.#tableOf(hash);
    put(table, hash, cell);
    if (2 * table.count <= MAX_LOAD * table.length) return;
    if (table.length < SPLIT_WORDS || table.depth === MAX_DEPTH) this.#resize(table, 2);
    else this.#split(table, hash);
  }

  /** The cell must be in the index. Uses backward-shift deletion. */
  remove(hash: number, cell: number): void {
    const table = this.#tableOf(hash);
    const { words, length } = table;
    let hole = startOf(hash, length);
    while (words[hole] !== cell) hole = after(hole, length);
    for (let at = after(hole, length); words[at] !== NONE; at = after(at, length)) {
      const start = startOf(words[at + 1] as number, length);
      if (distance(start, at, length) < distance(hole, at, length)) continue;
      words[hole] = words[at] as number;
      words[hole + 1] = words[at + 1] as number;
      hole = at;
    }
    words[hole] = NONE;
    if (2 * --table.count < MIN_LOAD * length && length >= SHRINKING_WORDS) this.#resize(table, 1 / 2);
  }

  #tableOf(hash: number): Table {
    return this.#directory[hash >>> (32 - this.#depth)] as Table;
  }

  #probe(words: Int32Array, length: number, from: number, hash: number): number {
    let at = from;
    while (words[at] !== NONE && words[at + 1] !== hash) at = after(at, length);
    this.#foundAt = at;
    return words[at] as number;
  }

  #newTable(length: number, depth: number): Table {
    this.bytes += 4 * length;
    return { words: new Int32Array(length), length, count: 0, depth };
  }

  #resize(table: Table, factor: number): void {
    const old = table.words;
    this.bytes += (factor - 1) * old.byteLength;
    table.words = new Int32Array(factor * old.length);
    table.length = table.words.length;
    this.#refill(table, old, old.length);
  }

  #split(table: Table, hash: number): void {
    if (table.depth === this.#depth) {
      this.#directory = this.#directory.flatMap((each) => [each, each]);
      this.#depth++;
    }
    const { words, length } = table;
    const half = 1 << (this.#depth - ++table.depth);
    const upper = ((hash >>> (32 - this.#depth)) & -half) | half;
    this.#directory.fill(this.#newTable(length, table.depth), upper, upper + half);
    splitWords.set(words);
    words.fill(NONE);
    this.#refill(table, splitWords, length);
  }

  #refill(emptied: Table, old: Int32Array, length: number): void {
    emptied.count = 0;
    for (let at = 0; at < length; at += 2) {
      const hash = old[at + 1] as number;
      if (old[at] !== NONE) put(this.#tableOf(hash), hash, old[at] as number);
    }
  }
}

function put(table: Table, hash: number, cell: number): void {
  const { words, length } = table;
  let at = startOf(hash, length);
  while (words[at] !== NONE) at = after(at, length);
  words[at] = cell;
  words[at + 1] = hash;
  table.count++;
}

function startOf(hash: number, length: number): number {
  return ((hash & (POSITIONS - 1)) * (1 / POSITIONS) * length) & ~1;
}

function after(at: number, length: number): number {
  return at + 2 === length ? 0 : at + 2;
}

function distance(from: number, to: number, length: number): number {
  return to - from + (to < from ? length : 0);
}
