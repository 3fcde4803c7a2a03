/**
 * A pool of pairs of numbers. A slot of a CRDT state has room for only one value. A type that needs two, such as the
 * sorted set, stores them here, and keeps the index of the pair in the slot.
 *
 * The pairs are stored in segments, so growth copies nothing. Dropped pairs form a free list: the first number of each
 * is the index of the next free pair.
 *
 * Invariant: no pair has the index 0, which marks the end of the free list.
 * Cost: 16 bytes per pair.
 */
const SEGMENT_BITS = 10;
const SEGMENT_PAIRS = 1 << SEGMENT_BITS;
const SEGMENT_MASK = SEGMENT_PAIRS - 1;
const PAIR_BYTES = 16;

export class PairPool {
  #segments: Float64Array[] = [];
  /** The first index that was never used. */
  #end = 1;
  /** Head of the free list; 0 if the list is empty. */
  #free = 0;

  /** Stores a pair. Returns its index. */
  add(first: number, second: number): number {
    let index = this.#free;
    if (index === 0) {
      index = this.#end++;
      if (index >>> SEGMENT_BITS === this.#segments.length) this.#segments.push(new Float64Array(2 * SEGMENT_PAIRS));
    } else this.#free = this.first(index);
    this.set(index, first, second);
    return index;
  }

  first(index: number): number {
    return (this.#segments[index >>> SEGMENT_BITS] as Float64Array)[(index & SEGMENT_MASK) * 2] as number;
  }

  second(index: number): number {
    return (this.#segments[index >>> SEGMENT_BITS] as Float64Array)[(index & SEGMENT_MASK) * 2 + 1] as number;
  }

  /** Loads a pair into the CPU cache, if it exists. The result is meaningless. */
  touch(index: number): number {
    return index > 0 && index < this.#end ? this.first(index) | 0 : 0;
  }

  set(index: number, first: number, second: number): void {
    const segment = this.#segments[index >>> SEGMENT_BITS] as Float64Array;
    segment[(index & SEGMENT_MASK) * 2] = first;
    segment[(index & SEGMENT_MASK) * 2 + 1] = second;
  }

  drop(index: number): void {
    this.set(index, this.#free, 0);
    this.#free = index;
  }

  /** Drops all pairs. Keeps the first segment for reuse. */
  clear(): void {
    this.#segments.length = Math.min(this.#segments.length, 1);
    this.#end = 1;
    this.#free = 0;
  }

  /** Memory in use. */
  get bytes(): number {
    return this.#segments.length * SEGMENT_PAIRS * PAIR_BYTES;
  }
}
