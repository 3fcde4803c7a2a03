/**
 * Stores the nodes of the B+-trees that keep sorted sets and other indexes in order. order-tree.ts has the algorithms.
 * A tree sorts *members* by their scores, and identifies each member by the number of its cell (storage record).
 *
 * The nodes lie in typed arrays outside the JavaScript heap, so they need no objects. Their layout is:
 *
 *   leaf  { size, parent, index in parent, capacity | member cells: Int32 each | scores: Float64 each }
 *   inner { size, parent, index in parent, capacity | children: Int32 each | first scores: Float64 each |
 *           counts: Int32 each }
 *
 * An *item* is a member cell in a leaf, or a child in an inner node. An *entry* is an item with its score and count.
 * For each child, an inner node has the first score and the number of members in the child's subtree.
 *
 * Memory is allocated in *segments* of 256 KiB. The number of a node is its address in *units* of 16 bytes: the high
 * bits select the segment, and the low 14 bits the unit in it. Example: node 16,387 is unit 3 of segment 1, so it
 * begins at Int32 index 3 × 4, or Float64 index 3 × 2. Released nodes are reused for the same capacity.
 *
 * Cache misses dominate the cost of a change. So a leaf spans only a dozen cache lines, and its cells come first, where
 * they can be found without reading the capacity from the header.
 *
 * Invariants: a child knows its parent and its index there. The caller maintains the leaf of each cell and the counts.
 * Cost: 12 bytes per member and 16 per child, in nodes that are usually two thirds full; and 4 bytes per cell number.
 */
import type { CellValues } from './cell-table.js';

/** The parent of a root, and the leaf of a cell that is in no index. */
export const NO_NODE: number = 0;
/** Entries of a full-size leaf. */
export const LEAF_CAPACITY = 64;
/** Children of an inner node. */
export const INNER_CAPACITY = 128;
/** Entries of the smallest leaf. */
const SMALLEST_LEAF = 8;
/**
 * A segment has 2^UNITS_BITS units. A unit holds 4 Int32 or 2 Float64. The accessors write these two factors as
 * literals, because named constants make them measurably slower.
 */
const UNITS_BITS = 14;
const SEGMENT_UNITS = 1 << UNITS_BITS;
const UNIT_MASK = SEGMENT_UNITS - 1;
const UNIT_BYTES = 16;
/** Bytes per entry: item and score in a leaf; item, score and count in an inner node. */
const MEMBER_BYTES = 12;
const CHILD_BYTES = 16;
/** Offsets of the Int32 fields in a node's header. The capacity also distinguishes inner nodes from leaves. */
const SIZE = 0;
const PARENT = 1;
const INDEX_IN_PARENT = 2;
const CAPACITY = 3;
/** Number of these fields. */
const HEADER_WORDS = 4;

/** The size of the entries of a full-size leaf, in Int32 words. */
const LEAF_WORDS = (LEAF_CAPACITY * MEMBER_BYTES) / 4;
/** The size of a CPU cache line, in Int32 words. */
const WORDS_PER_LINE = 16;
/** For so few numbers, a loop is faster than `copyWithin`. */
const MAX_SHIFTED_IN_LOOP = 6;

/** The scores of every segment that stores none. Those of its last leaf would lie beyond its end. */
const ZERO_SCORES = new Float64Array(2 * SEGMENT_UNITS + LEAF_CAPACITY);

export class OrderTreeNodes {
  /** `prefetch` stores a meaningless result here, so that the compiler cannot optimize its reads away. */
  prefetched = 0;
  /** The segments. `#int32Segments[i]` and `#float64Segments[i]` are two views of the same memory. */
  #int32Segments: Int32Array[] = [];
  #float64Segments: Float64Array[] = [];
  /** The next unit to allocate. Unit 0 is skipped, because 0 means NO_NODE. */
  #nextUnit = 1;
  /** Number of nodes in use. */
  #nodeCount = 0;
  /** For each capacity, the head of the free list, which is linked through `PARENT`. */
  #freeLists = new Map<number, number>();
  /** Cell number → leaf. */
  readonly #leaves: CellValues;
  readonly hasScores: boolean;

  /** @param hasScores false if every score is 0. Leaves then store none, and take a third of the memory */
  constructor(leaves: CellValues, hasScores: boolean) {
    this.hasScores = hasScores;
    this.#leaves = leaves;
  }

  /** Allocates a leaf with twice the capacity of `outgrown`, up to LEAF_CAPACITY; by default, the smallest leaf. */
  newLeaf(outgrown: number = NO_NODE): number {
    return this.#newNode(outgrown === NO_NODE ? SMALLEST_LEAF : Math.min(LEAF_CAPACITY, this.capacity(outgrown) * 2));
  }

  newInner(): number {
    return this.#newNode(INNER_CAPACITY);
  }

  /** Releases an empty node. */
  free(node: number): void {
    // The first segment outlives the last node, because a queue that keeps running empty would allocate it for each job.
    if (--this.#nodeCount === 0 && this.#int32Segments.length > 1) {
      this.#int32Segments.length = 1;
      this.#float64Segments.length = 1;
      this.#nextUnit = 1;
      this.#freeLists.clear();
      return;
    }
    const capacity = this.capacity(node);
    this.#setHeader(node, PARENT, this.#freeLists.get(capacity) ?? NO_NODE);
    this.#freeLists.set(capacity, node);
  }

  /** The leaf that contains the cell, or NO_NODE. */
  leafOf(cell: number): number {
    return this.#leaves.get(cell);
  }

  /**
   * Loads the leaves of these cells, and parts of their parents, into the CPU cache before the cells are changed.
   * JavaScript has no prefetch instruction, so this reads the memory and XORs the values into a dummy result.
   */
  prefetch(cells: readonly number[]): void {
    let dummy = 0;
    for (let i = 0; i < cells.length; i++) dummy ^= this.leafOf(cells[i] as number);
    // Read one word from each cache line of each leaf.
    for (let i = 0; i < cells.length; i++) {
      const leaf = this.leafOf(cells[i] as number);
      const words = this.words(leaf);
      const start = itemsAt(leaf);
      const end = Math.min(start + LEAF_WORDS, words.length);
      for (let at = start; at < end; at += WORDS_PER_LINE) dummy ^= words[at] as number;
    }
    for (let i = 0; i < cells.length; i++) {
      const parent = this.parent(this.leafOf(cells[i] as number));
      const words = this.words(parent);
      // Read the start of the parent's three arrays. `scoresAt` is a Float64 index, so double it for `words`.
      dummy ^=
        (words[itemsAt(parent)] as number) ^
        (words[2 * scoresAt(parent, INNER_CAPACITY)] as number) ^
        (words[countsAt(parent)] as number);
    }
    this.prefetched = dummy;
  }

  setLeaf(cell: number, leaf: number): void {
    this.#leaves.set(cell, leaf);
  }

  size(node: number): number {
    return this.#getHeader(node, SIZE);
  }

  capacity(node: number): number {
    return this.#getHeader(node, CAPACITY);
  }

  isInner(node: number): boolean {
    return this.#getHeader(node, CAPACITY) === INNER_CAPACITY;
  }

  /** The parent; NO_NODE for the root. */
  parent(node: number): number {
    return this.#getHeader(node, PARENT);
  }

  /** The node's index in its parent. */
  indexInParent(node: number): number {
    return this.#getHeader(node, INDEX_IN_PARENT);
  }

  /** Makes the node a root. */
  makeRoot(node: number): void {
    this.#setHeader(node, PARENT, NO_NODE);
  }

  /** A member's cell, or a child. */
  item(node: number, i: number): number {
    return this.words(node)[itemsAt(node) + i] as number;
  }

  /** A member's score, or the first score below a child. */
  score(node: number, i: number): number {
    return this.numbers(node)[scoresAt(node, this.capacity(node)) + i] as number;
  }

  setScore(node: number, i: number, score: number): void {
    this.numbers(node)[scoresAt(node, this.capacity(node)) + i] = score;
  }

  /** Number of members in the subtree of the i-th child. */
  count(inner: number, i: number): number {
    return this.words(inner)[countsAt(inner) + i] as number;
  }

  addCount(inner: number, i: number, n: number): void {
    const words = this.words(inner);
    const at = countsAt(inner) + i;
    words[at] = (words[at] as number) + n;
  }

  /** Adds to the counts on the path from a node to the root. */
  addToAncestors(node: number, n: number): void {
    let words = this.words(node);
    let header = itemsAt(node) - HEADER_WORDS;
    for (let parent = words[header + PARENT] as number; parent !== NO_NODE; parent = words[header + PARENT] as number) {
      const at = countsAt(parent) + (words[header + INDEX_IN_PARENT] as number);
      words = this.words(parent);
      words[at] = (words[at] as number) + n;
      header = itemsAt(parent) - HEADER_WORDS;
    }
  }

  /** Number of members in the subtree of a node. */
  total(node: number): number {
    const size = this.size(node);
    return this.isInner(node) ? this.countIn(node, 0, size) : size;
  }

  /** Number of members below the children [from, to). */
  countIn(inner: number, from: number, to: number): number {
    const words = this.words(inner);
    const counts = countsAt(inner);
    let sum = 0;
    for (let i = from; i < to; i++) sum = (sum + (words[counts + i] as number)) | 0;
    return sum;
  }

  /** Index of a member in its leaf. The leaf must contain the member, or the search does not end. */
  positionOf(leaf: number, cell: number): number {
    const words = this.words(leaf);
    const start = itemsAt(leaf);
    // Trimming removes from the last member on.
    const last = (words[start - HEADER_WORDS + SIZE] as number) - 1;
    if (words[start + last] === cell) return last;
    let at = start;
    while (words[at] !== cell) at++;
    return at - start;
  }

  /** The Int32 view that contains the node's items; see `itemsAt`. */
  words(node: number): Int32Array {
    return this.#int32Segments[node >>> UNITS_BITS] as Int32Array;
  }

  /** The Float64 view that contains the node's scores; see `scoresAt`. */
  numbers(node: number): Float64Array {
    return this.#float64Segments[node >>> UNITS_BITS] as Float64Array;
  }

  /** Inserts a member into a leaf, or a child into an inner node, at index `at`. The node must have room. */
  insert(node: number, at: number, score: number, item: number): void {
    const words = this.words(node);
    const items = itemsAt(node);
    const size = (words[items - HEADER_WORDS + SIZE] as number)++;
    const capacity = words[items - HEADER_WORDS + CAPACITY] as number;
    shift(words, items + at, items + size, 1);
    words[items + at] = item;
    if (this.hasScores) {
      const numbers = this.numbers(node);
      const scores = scoresAt(node, capacity);
      shift(numbers, scores + at, scores + size, 1);
      numbers[scores + at] = score;
    }
    if (capacity !== INNER_CAPACITY) return;
    const counts = countsAt(node);
    shift(words, counts + at, counts + size, 1);
    words[counts + at] = this.total(item);
    this.#adoptChildren(node, at);
  }

  remove(node: number, at: number): void {
    const words = this.words(node);
    const items = itemsAt(node);
    const size = (words[items - HEADER_WORDS + SIZE] as number)--;
    const capacity = words[items - HEADER_WORDS + CAPACITY] as number;
    shift(words, items + at + 1, items + size, -1);
    const scores = scoresAt(node, capacity);
    if (this.hasScores) shift(this.numbers(node), scores + at + 1, scores + size, -1);
    if (capacity !== INNER_CAPACITY) return;
    const counts = countsAt(node);
    shift(words, counts + at + 1, counts + size, -1);
    this.#adoptChildren(node, at);
  }

  /** Moves a member within its leaf and changes its score. */
  move(leaf: number, from: number, to: number, score: number): void {
    const words = this.words(leaf);
    const numbers = this.numbers(leaf);
    const items = itemsAt(leaf);
    const scores = scoresAt(leaf, this.capacity(leaf));
    const cell = words[items + from] as number;
    if (from < to) {
      shift(words, items + from + 1, items + to + 1, -1);
      shift(numbers, scores + from + 1, scores + to + 1, -1);
    } else {
      shift(words, items + to, items + from, 1);
      shift(numbers, scores + to, scores + from, 1);
    }
    words[items + to] = cell;
    numbers[scores + to] = score;
  }

  /** Cuts off the entries of `node` at index `from`, and appends them to `into`, a node of the same kind with room. */
  moveEntries(node: number, from: number, into: number): void {
    const size = this.size(node);
    const isInner = this.isInner(node);
    const start = this.size(into);
    let to = start;
    for (let i = from; i < size; i++, to++) {
      const item = this.item(node, i);
      this.words(into)[itemsAt(into) + to] = item;
      this.numbers(into)[scoresAt(into, this.capacity(into)) + to] = this.score(node, i);
      if (isInner) this.words(into)[countsAt(into) + to] = this.count(node, i);
      else this.setLeaf(item, into);
    }
    this.#setHeader(node, SIZE, from);
    this.#setHeader(into, SIZE, to);
    if (isInner) this.#adoptChildren(into, start);
  }

  /** Memory outside the heap in bytes. */
  get bytes(): number {
    return this.#int32Segments.length * SEGMENT_UNITS * UNIT_BYTES;
  }

  /** Returns an empty node, from the free list if possible. */
  #newNode(capacity: number): number {
    let node = this.#freeLists.get(capacity) ?? NO_NODE;
    if (node === NO_NODE) node = this.#allocate(capacity);
    // Pop the node from the free list. Its parent field holds the next free node.
    else this.#freeLists.set(capacity, this.parent(node));
    this.#nodeCount++;
    this.#setHeader(node, SIZE, 0);
    this.#setHeader(node, PARENT, NO_NODE);
    this.#setHeader(node, CAPACITY, capacity);
    return node;
  }

  /** Allocates new memory for a node. Skips the rest of a segment if it is too small, because no node may span two. */
  #allocate(capacity: number): number {
    const memberBytes = this.hasScores ? MEMBER_BYTES : Int32Array.BYTES_PER_ELEMENT;
    // The header takes one unit.
    const units = 1 + (capacity * (capacity === INNER_CAPACITY ? CHILD_BYTES : memberBytes)) / UNIT_BYTES;
    const leftInSegment = SEGMENT_UNITS - (this.#nextUnit & UNIT_MASK);
    if (units > leftInSegment) this.#nextUnit += leftInSegment;
    const node = this.#nextUnit;
    this.#nextUnit += units;
    while (this.#int32Segments.length <= node >>> UNITS_BITS) {
      const memory = new ArrayBuffer(SEGMENT_UNITS * UNIT_BYTES);
      this.#int32Segments.push(new Int32Array(memory));
      this.#float64Segments.push(this.hasScores ? new Float64Array(memory) : ZERO_SCORES);
    }
    return node;
  }

  /** Updates the parent fields of the children from this index on. */
  #adoptChildren(inner: number, from: number): void {
    for (let i = from; i < this.size(inner); i++) {
      const child = this.item(inner, i);
      this.#setHeader(child, PARENT, inner);
      this.#setHeader(child, INDEX_IN_PARENT, i);
    }
  }

  #getHeader(node: number, field: number): number {
    return this.words(node)[(node & UNIT_MASK) * 4 + field] as number;
  }

  #setHeader(node: number, field: number, value: number): void {
    this.words(node)[(node & UNIT_MASK) * 4 + field] = value;
  }
}

/** Offset of the node's items in `words`. */
export function itemsAt(node: number): number {
  return (node & UNIT_MASK) * 4 + HEADER_WORDS;
}

/** Offset of the node's scores in `numbers`: after the header and the items. Halving converts words to Float64s. */
export function scoresAt(node: number, capacity: number): number {
  return (node & UNIT_MASK) * 2 + (HEADER_WORDS + capacity) / 2;
}

/** Offset of an inner node's counts in `words`: after a word for each child and two for each score. */
function countsAt(inner: number): number {
  return (inner & UNIT_MASK) * 4 + HEADER_WORDS + INNER_CAPACITY * 3;
}

/** Shifts the numbers in [from, to) by one. */
function shift(array: Int32Array | Float64Array, from: number, to: number, by: 1 | -1): void {
  if (to - from > MAX_SHIFTED_IN_LOOP) array.copyWithin(from + by, from, to);
  else if (by < 0) for (let i = from; i < to; i++) array[i - 1] = array[i] as number;
  else for (let i = to; i > from; i--) array[i] = array[i - 1] as number;
}
