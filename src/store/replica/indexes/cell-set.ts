/**
 * A large set of cell numbers, such as the elements of a set. Cells created one after another have consecutive numbers,
 * so the set is a list of leaves in ascending order. A leaf is a sorted list of numbers or, where they are dense, a
 * bitmap.
 *
 * Example: the numbers 1 to 10,000 are a bitmap. The numbers 5, 70,000 and 900,000 are a sorted list.
 *
 * Invariants: a leaf holds the numbers from its `first` up to the next leaf's `first`; a bitmap spans at most
 * BITMAP_RANGE numbers; no leaf is empty.
 * Cost: an eighth of a byte per number in a full range, four bytes for scattered numbers added in order, six to eight
 * otherwise. Adding and deleting cost two binary searches and move at most 2 KiB.
 * Source: a two-level B-tree with the leaves of Roaring bitmaps (Chambi et al. 2016).
 */
import { countBits, lowestBit, withoutLowestBit } from '../../../base/bits.js';

/** Maximum length of a sorted list; it then takes as much memory as a bitmap. */
const MAX_LIST = 512;
const WORD_BITS = 32;
/** How many consecutive numbers a bitmap covers. */
const BITMAP_RANGE = MAX_LIST * WORD_BITS;
/** A leaf with fewer numbers is sparse: a bitmap becomes a list again, and a list tries to merge with a neighbour. */
const MIN_LEAF_SIZE = MAX_LIST / 8;
/** Minimum capacity of a list that has grown. */
const MIN_CAPACITY = 16;
/** Above all cells. Infinity would make V8 keep the bounds of leaves as boxed numbers. */
const NO_END = 0x3fffffff;

interface Leaf {
  /** The start of the leaf's range. This number itself need not be in the set. */
  first: number;
  /** The end of a bitmap's range; infinite for a sorted list. */
  end: number;
  /** Sorted numbers, or bits starting at `first`. */
  words: Int32Array;
  isBitmap: boolean;
  /** How many numbers the leaf contains. */
  size: number;
}

export class CellSet {
  readonly #leaves: Leaf[] = [];

  /** Adds a number that is not in the set. */
  add(cell: number): void {
    const at = this.#leafIndexOf(cell);
    const leaf = this.#leaves[at];
    // If the number lies before the first leaf or beyond the range of a bitmap, start a new list for that gap.
    if (leaf === undefined || cell >= leaf.end)
      this.#leaves.splice(at + 1, 0, newListLeaf(leaf?.end ?? 0, Int32Array.of(cell)));
    else if (leaf.isBitmap) {
      setBit(leaf, cell);
      leaf.size++;
    } else if (leaf.size < MAX_LIST) insertIntoList(leaf, cell);
    else {
      this.#makeRoom(at, cell);
      this.add(cell);
    }
  }

  /** Deletes a number that is in the set. */
  delete(cell: number): void {
    const at = this.#leafIndexOf(cell);
    const leaf = this.#leaves[at] as Leaf;
    leaf.size--;
    if (leaf.size === 0) this.#leaves.splice(at, 1);
    else if (leaf.isBitmap) {
      clearBit(leaf, cell);
      if (leaf.size < MIN_LEAF_SIZE) Object.assign(leaf, newListLeaf(leaf.first, numbersOf([leaf])));
    } else {
      const where = indexInList(leaf, cell);
      // Close the gap. `size` is already decremented, so the list still ends at `size + 1`.
      leaf.words.copyWithin(where, where + 1, leaf.size + 1);
      if (leaf.size < MIN_LEAF_SIZE) this.#mergeWithNeighbour(at);
    }
  }

  /** All numbers in ascending order. Cost: a nanosecond per number. */
  toArray(): Int32Array {
    return numbersOf(this.#leaves);
  }

  /**
   * Calls `visit` with each number in ascending order until it returns false. Returns false if it was stopped.
   * @param from smaller numbers are skipped
   */
  every(visit: (cell: number) => boolean, from = 0): boolean {
    for (let at = Math.max(0, this.#leafIndexOf(from)); at < this.#leaves.length; at++) {
      const leaf = this.#leaves[at] as Leaf;
      const mayContinue = leaf.isBitmap ? everyInBitmap(leaf, visit, from) : everyInList(leaf, visit, from);
      if (!mayContinue) return false;
    }
    return true;
  }

  /**
   * The number at index `rank` in ascending order; 0 if the set is too small. Cost: a linear scan of the leaves, and of
   * the words of one bitmap, at about a nanosecond each.
   */
  at(rank: number): number {
    let toSkip = rank;
    for (const leaf of this.#leaves) {
      if (toSkip < leaf.size) return leaf.isBitmap ? nthInBitmap(leaf, toSkip) : (leaf.words[toSkip] as number);
      toSkip -= leaf.size;
    }
    return 0;
  }

  /** Index of the last leaf whose `first` is at or below the number, or −1. */
  #leafIndexOf(cell: number): number {
    const last = this.#leaves.length - 1;
    // Try the last leaf first, which is where ascending insertions go.
    if (last >= 0 && (this.#leaves[last] as Leaf).first <= cell) return last;
    let low = 0;
    for (let high = last; low < high;) {
      const middle = (low + high) >>> 1;
      if ((this.#leaves[middle] as Leaf).first <= cell) low = middle + 1;
      else high = middle;
    }
    return low - 1;
  }

  /** Splits a full list, or turns it into a bitmap, so that the number can be added. */
  #makeRoom(at: number, cell: number): void {
    const leaf = this.#leaves[at] as Leaf;
    const { words } = leaf;
    const [first, last] = [words[0] as number, words[MAX_LIST - 1] as number];
    if (last - first < BITMAP_RANGE) {
      // The numbers are dense enough for one bitmap.
      Object.assign(leaf, { first, end: first + BITMAP_RANGE, words: new Int32Array(MAX_LIST), isBitmap: true });
      for (const each of words) setBit(leaf, each);
    } else if (cell > last) {
      // The number is appended. Start an empty list instead of splitting, so that ascending insertions fill each list.
      this.#leaves.splice(at + 1, 0, newListLeaf(cell, new Int32Array(0)));
    } else {
      const half = MAX_LIST / 2;
      this.#leaves.splice(at + 1, 0, newListLeaf(words[half] as number, words.slice(half)));
      Object.assign(leaf, newListLeaf(leaf.first, words.slice(0, half)));
    }
  }

  /** Merges a short list with the one before or after it, if both together are short as well. */
  #mergeWithNeighbour(at: number): void {
    for (const left of [at - 1, at]) {
      const [one, other] = [this.#leaves[left], this.#leaves[left + 1]];
      if (one === undefined || other === undefined || one.isBitmap || other.isBitmap) continue;
      if (one.size + other.size > MAX_LIST / 2) continue;
      this.#leaves.splice(left, 2, newListLeaf(one.first, numbersOf([one, other])));
      return;
    }
  }
}

function newListLeaf(first: number, words: Int32Array): Leaf {
  return { first, end: NO_END, words, isBitmap: false, size: words.length };
}

function insertIntoList(leaf: Leaf, cell: number): void {
  if (leaf.size === leaf.words.length) {
    const wider = new Int32Array(Math.max(MIN_CAPACITY, Math.min(MAX_LIST, leaf.size * 2)));
    wider.set(leaf.words);
    leaf.words = wider;
  }
  const where = indexInList(leaf, cell);
  leaf.words.copyWithin(where + 1, where, leaf.size);
  leaf.words[where] = cell;
  leaf.size++;
}

function setBit(leaf: Leaf, cell: number): void {
  const i = cell - leaf.first;
  leaf.words[i >>> 5] = (leaf.words[i >>> 5] as number) | (1 << (i & 31));
}

function clearBit(leaf: Leaf, cell: number): void {
  const i = cell - leaf.first;
  leaf.words[i >>> 5] = (leaf.words[i >>> 5] as number) & ~(1 << (i & 31));
}

/** The position of a number in a sorted list, or where it would be inserted. */
function indexInList({ words, size }: Leaf, cell: number): number {
  let low = 0;
  for (let high = size; low < high;) {
    const middle = (low + high) >>> 1;
    if ((words[middle] as number) < cell) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** The numbers of consecutive leaves, in ascending order. */
function numbersOf(leaves: readonly Leaf[]): Int32Array {
  const all = new Int32Array(leaves.reduce((sum, { size }) => sum + size, 0));
  let at = 0;
  for (const leaf of leaves) {
    if (leaf.isBitmap) copyFromBitmap(leaf, all, at);
    else all.set(leaf.words.subarray(0, leaf.size), at);
    at += leaf.size;
  }
  return all;
}

function copyFromBitmap({ first, words }: Leaf, into: Int32Array, start: number): void {
  let at = start;
  for (let i = 0; i < words.length; i++)
    for (let bits = words[i] as number; bits !== 0; bits = withoutLowestBit(bits))
      into[at++] = first + i * WORD_BITS + lowestBit(bits);
}

function everyInList(leaf: Leaf, visit: (cell: number) => boolean, from: number): boolean {
  const { words, size } = leaf;
  for (let i = indexInList(leaf, from); i < size; i++) if (!visit(words[i] as number)) return false;
  return true;
}

function everyInBitmap({ first, words }: Leaf, visit: (cell: number) => boolean, from: number): boolean {
  const firstWord = Math.max(0, Math.floor((from - first) / WORD_BITS));
  for (let i = firstWord; i < words.length; i++) {
    for (let bits = words[i] as number; bits !== 0; bits = withoutLowestBit(bits)) {
      const cell = first + i * WORD_BITS + lowestBit(bits);
      if (cell >= from && !visit(cell)) return false;
    }
  }
  return true;
}

/** The number at index `rank` among the numbers of a bitmap. */
function nthInBitmap({ first, words }: Leaf, rank: number): number {
  let toSkip = rank;
  let i = 0;
  for (; toSkip >= countBits(words[i] as number); i++) toSkip -= countBits(words[i] as number);
  let bits = words[i] as number;
  for (; toSkip > 0; toSkip--) bits = withoutLowestBit(bits);
  return first + i * WORD_BITS + lowestBit(bits);
}
