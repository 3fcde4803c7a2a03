/**
 * Decides which indexes are dropped when memory runs out. A node with *full* memory refuses writes, but that does not
 * stop an index from growing, because indexes are built from writes that were already accepted. Unchecked, such an
 * index would *exhaust* the memory and crash every node, and do so again after each restart.
 *
 * The JavaScript heap and the whole process have separate limits, so the catalog (catalog.ts) has one guard for each.
 * A guard blames the indexes only if they have grown since the node began to refuse writes.
 *
 * Example: a node is full at 75 % of its limit, and its indexes take 100 MB then. A new index is being built. At 93 %,
 * all indexes take 180 MB, and the guard drops the largest ones until 90 MB are freed.
 */
import type { ListedCollections } from './listed-collections.js';
import type { ValueIndex } from './value-index.js';

/** If the indexes have grown by at most this much since memory became full, they are not to blame and are kept. */
const HARMLESS_GROWTH_BYTES = 1 << 20;
/** When indexes are dropped, at least this share of all index memory is freed, to get the node clear of its limit. */
const DROPPED_SHARE = 1 / 2;

export class IndexMemoryGuard {
  readonly #bytesOf: (index: ValueIndex) => number;
  readonly #isExhausted: (grownBytes: number) => boolean;
  /** The baseline for growth: the smallest total size of the indexes since memory became full; Infinity if not full. */
  #bytesWhenFull = Number.POSITIVE_INFINITY;

  /**
   * @param bytesOf the memory of an index that counts towards the limit
   * @param isExhausted tests whether the hard limit is near, given the growth of the indexes since memory became full.
   *   It may run the garbage collector
   */
  constructor(bytesOf: (index: ValueIndex) => number, isExhausted: (grownBytes: number) => boolean) {
    this.#bytesOf = bytesOf;
    this.#isExhausted = isExhausted;
  }

  /** Whether memory was full at the last `check`. */
  get wasFull(): boolean {
    return this.#bytesWhenFull !== Number.POSITIVE_INFINITY;
  }

  /** Drops the largest indexes if their growth is about to exhaust the memory. Returns the dropped ones. */
  check(collections: ListedCollections, isFull: boolean): ValueIndex[] {
    if (!isFull) {
      this.#bytesWhenFull = Number.POSITIVE_INFINITY;
      return [];
    }
    const bytes = collections.sumOverIndexes(this.#bytesOf);
    this.#bytesWhenFull = Math.min(this.#bytesWhenFull, bytes);
    const grownBytes = bytes - this.#bytesWhenFull;
    if (grownBytes <= HARMLESS_GROWTH_BYTES || !this.#isExhausted(grownBytes)) return [];
    return collections.dropLargestIndexes(DROPPED_SHARE * bytes, this.#bytesOf);
  }
}
