/**
 * An index of live keys, sorted by their bytes, so that the cost of a listing depends on its result only. It is created
 * by the first listing. Between listings, writes only record which keys were created or deleted. Reserved keys have an
 * index of their own.
 *
 * The index is an order-statistic tree, as sorted sets use (order-tree.ts): it finds the *rank* (position) of a name,
 * and the cells at given ranks. Listings are generators, which may pause at each `yield` while writes continue.
 *
 * Invariants: after `#update`, the index contains exactly the live keys of its kind; released cells are never in it.
 * Cost: 20 bytes per key (order-tree.ts), and a few microseconds per key that was created or deleted since the last
 * listing.
 */
import { DATABASES, markOf } from '../../../base/databases.js';
import { utf8, isWellFormed } from '../../../base/text.js';
import type { Steps } from '../../../base/steps.js';
import { type Cells, CHILD, INTERNAL, LIVE } from '../cells/cells.js';
import type { OrderTrees } from './order-trees.js';

/** Number of keys to index before the caller may pause. */
const KEYS_PER_STEP = 16;
const FIRST_CELL = 1;
/** `page` loads this many cells into the CPU cache together, so that the cache misses overlap. */
const KEYS_PER_PREFETCH = 256;
/** Number of cells that `#update` scans in one batch. */
const CELLS_PER_SCAN = 1024;
/** Scores for `OrderTrees.update`. All keys get the same score, so they sort by name. REMOVE deletes the key. */
const SAME_SCORE = 0;
const REMOVE = undefined;
/** For `countNamesBefore`: whether the given name itself is counted too. */
const INCLUSIVE = true;
const EXCLUSIVE = false;

/** The keys that an index contains. */
interface Kind {
  /** The flags that the cells of these keys have: LIVE if the key has a value, INTERNAL if it is reserved. */
  readonly flags: number;
  /** The id of the tree in `OrderTrees`. Positive ids are taken: they are the cell numbers of containers. */
  readonly tree: number;
}

const USER_KEYS: Kind = { flags: LIVE, tree: 0 };
export const RESERVED_KEYS: Kind = { flags: LIVE | INTERNAL, tree: -1 };

export class KeyOrder {
  readonly #kind: Kind;
  readonly #cells: Cells;
  readonly #trees: OrderTrees;
  /**
   * The queue of cells that `#drainQueue` must add to the tree or remove from it. Undefined before the first
   * listing, when no index exists.
   */
  #queue: number[] | undefined;
  /** The next listing scans the cells from this one on, so their changes need not be recorded. */
  #firstUnscanned = FIRST_CELL;

  constructor(cells: Cells, trees: OrderTrees, kind: Kind = USER_KEYS) {
    this.#kind = kind;
    this.#cells = cells;
    this.#trees = trees;
  }

  /** Records that a key was created or deleted. */
  noteChange(cell: number): void {
    if (this.#queue === undefined || cell >= this.#firstUnscanned) return;
    this.#queue.push(cell);
    if (this.#queue.length <= 2 * this.#cells.end) return;
    // The queue has grown to twice the number of cells, because a key is queued for each change. Discard the queue, and
    // let the next listing scan all cells instead, which is less work.
    this.#queue = [];
    this.#firstUnscanned = FIRST_CELL;
  }

  /** Removes a key whose cell is about to be released. */
  forget(cell: number): void {
    if (this.#queue !== undefined) this.#trees.update(this.#kind.tree, cell, REMOVE);
  }

  /**
   * Up to `limit` keys that begin with `prefix` and come after `after`.
   * @param accept selects the cells whose keys are listed; by default, all
   */
  *page(prefix: string, after: string, limit: number, accept?: (cell: number) => boolean): Steps<string[]> {
    yield* this.#update();
    const found: string[] = [];
    const tree = this.#trees.treeOf(this.#kind.tree);
    if (tree === undefined || !isWellFormed(prefix)) return found;
    const [first, end] = tree.ranksWithPrefix(utf8(prefix));
    // Start at the first name that is ≥ `prefix` and > `after`.
    let from = Math.max(first, after === '' ? 0 : tree.countNamesBefore(utf8(after), INCLUSIVE));
    while (from < end && found.length < limit) {
      const to = Math.min(end, from + Math.min(limit - found.length, KEYS_PER_PREFETCH));
      const cells: number[] = [];
      tree.range(from, to, (cell) => void cells.push(cell));
      this.#cells.prefetchCells(cells);
      for (const cell of cells) {
        if (accept?.(cell) === false) continue;
        const name = this.#cells.name(cell);
        // A name that is live as two types is in the index twice.
        if (name !== found.at(-1)) found.push(name);
      }
      from = to;
    }
    return found;
  }

  /**
   * Picks a key of a Redis database by its relative position; undefined if the database is empty.
   * @param fraction in [0, 1), where 0 selects the first key
   */
  *keyAt(database: number, fraction: number): Steps<string | undefined> {
    yield* this.#update();
    const tree = this.#trees.treeOf(this.#kind.tree);
    if (tree === undefined) return undefined;
    // The keys of each database except 0 begin with a prefix, its *mark*, so they have consecutive ranks.
    const startOf = (other: number): number => tree.countNamesBefore(utf8(markOf(other)), EXCLUSIVE);
    let rank: number;
    if (database === 0) {
      // The keys of database 0 have no mark, so they lie on both sides of the block of all other databases.
      const othersStart = startOf(1);
      const othersCount = startOf(DATABASES) - othersStart;
      if (tree.size === othersCount) return undefined;
      rank = Math.floor(fraction * (tree.size - othersCount));
      if (rank >= othersStart) rank += othersCount;
    } else {
      const start = startOf(database);
      const count = startOf(database + 1) - start;
      if (count === 0) return undefined;
      rank = start + Math.floor(fraction * count);
    }
    return this.#cells.name(tree.copy(rank, rank + 1).cells[0] as number);
  }

  /**
   * Brings the index up to date: scans the cells that are new since the last listing, and applies the recorded changes.
   */
  *#update(): Steps<void> {
    this.#queue ??= [];
    yield* this.#drainQueue();
    while (this.#firstUnscanned < this.#cells.end) {
      const from = this.#firstUnscanned;
      this.#firstUnscanned += CELLS_PER_SCAN;
      this.#cells.forEach((cell) => this.#queue?.push(cell), from, this.#firstUnscanned);
      yield* this.#drainQueue();
      // Pause here too, because `#drainQueue` never pauses if it skips all cells, as in a batch of map fields.
      if (this.#firstUnscanned < this.#cells.end) yield;
      // During the pause, a concurrent listing may have queued the last cells without indexing them. Drain the queue.
      yield* this.#drainQueue();
    }
  }

  /** Drains `#queue`: adds the live keys to the tree, and removes the deleted keys. */
  *#drainQueue(): Steps<void> {
    const { flags, tree } = this.#kind;
    for (let n = 1; ; n++) {
      const cell = this.#queue?.pop();
      if (cell === undefined) return;
      if (!this.#cells.exists(cell) || this.#cells.isChild(cell)) continue;
      const cellFlags = this.#cells.flags(cell) & (LIVE | CHILD | INTERNAL);
      // The cell number may have been reused for a key of the other kind (reserved or not).
      if ((cellFlags & INTERNAL) !== (flags & INTERNAL)) continue;
      this.#cells.records.packIfDue();
      const isLive = cellFlags === flags;
      if (isLive !== this.#trees.has(cell)) this.#trees.update(tree, cell, isLive ? SAME_SCORE : REMOVE);
      if (n % KEYS_PER_STEP === 0) yield;
    }
  }
}
