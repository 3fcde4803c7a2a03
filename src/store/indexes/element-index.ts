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
    const { words } = this.#tableOf(hash);
    return this.#probe(words, startOf(hash, words), hash);
  }

  /** Continues the last search. */
  next(hash: number): number {
    const { words } = this.#tableOf(hash);
    return this.#probe(words, after(this.#foundAt, words), hash);
  }

  /** Loads the start of a probe into the CPU cache. The result is meaningless. */
  touch(hash: number): number {
    const { words } = this.#tableOf(hash);
    return words[startOf(hash, words)] as number;
  }

  insert(hash: number, cell: number): void {
    const table = this.#tableOf(hash);
    put(table, hash, cell);
    if (2 * table.count <= MAX_LOAD * table.words.length) return;
    if (table.words.length < SPLIT_WORDS || table.depth === MAX_DEPTH) this.#resize(table, 2);
    else this.#split(table, hash);
  }

  /** The cell must be in the index. Uses backward-shift deletion. */
  remove(hash: number, cell: number): void {
    const table = this.#tableOf(hash);
    const { words } = table;
    let hole = startOf(hash, words);
    while (words[hole] !== cell) hole = after(hole, words);
    for (let at = after(hole, words); words[at] !== NONE; at = after(at, words)) {
      const start = startOf(words[at + 1] as number, words);
      if (distance(start, at, words) < distance(hole, at, words)) continue;
      words[hole] = words[at] as number;
      words[hole + 1] = words[at + 1] as number;
      hole = at;
    }
    words[hole] = NONE;
    if (2 * --table.count < MIN_LOAD * words.length && words.length >= SHRINKING_WORDS) this.#resize(table, 1 / 2);
  }

  #tableOf(hash: number): Table {
    return this.#directory[hash >>> (32 - this.#depth)] as Table;
  }

  #probe(words: Int32Array, from: number, hash: number): number {
    let at = from;
    while (words[at] !== NONE && words[at + 1] !== hash) at = after(at, words);
    this.#foundAt = at;
    return words[at] as number;
  }

  #newTable(length: number, depth: number): Table {
    this.bytes += 4 * length;
    return { words: new Int32Array(length), count: 0, depth };
  }

  #resize(table: Table, factor: number): void {
    const old = table.words;
    this.bytes += (factor - 1) * old.byteLength;
    table.words = new Int32Array(factor * old.length);
    this.#refill(table, old, old.length);
  }

  #split(table: Table, hash: number): void {
    if (table.depth === this.#depth) {
      this.#directory = this.#directory.flatMap((each) => [each, each]);
      this.#depth++;
    }
    const { words } = table;
    const half = 1 << (this.#depth - ++table.depth);
    const upper = ((hash >>> (32 - this.#depth)) & -half) | half;
    this.#directory.fill(this.#newTable(words.length, table.depth), upper, upper + half);
    splitWords.set(words);
    words.fill(NONE);
    this.#refill(table, splitWords, words.length);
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
  const { words } = table;
  let at = startOf(hash, words);
  while (words[at] !== NONE) at = after(at, words);
  words[at] = cell;
  words[at + 1] = hash;
  table.count++;
}

function startOf(hash: number, { length }: Int32Array): number {
  return ((hash & (POSITIONS - 1)) * (1 / POSITIONS) * length) & ~1;
}

function after(at: number, { length }: Int32Array): number {
  return at + 2 === length ? 0 : at + 2;
}

function distance(from: number, to: number, { length }: Int32Array): number {
  return to - from + (to < from ? length : 0);
}
