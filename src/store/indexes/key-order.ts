/**
 * An index of live keys, sorted by their bytes, so that the cost of a listing depends on its result only. It is created
 * by the first listing. Between listings, writes only record which keys were created or deleted. Reserved keys have an
 * index of their own.
 *
 * Invariants: after `#update`, the index contains exactly the live keys of its kind; released cells are never in it.
 * Cost: 20 bytes per key (order-tree.ts), and a few microseconds per key that was created or deleted since the last
 * listing.
 */
import { DATABASES, markOf } from '../../base/databases.js';
import { utf8, isWellFormed } from '../../base/text.js';
import type { Steps } from '../../base/steps.js';
import { type Cells, CHILD, INTERNAL, LIVE } from '../cells.js';
import type { OrderTrees } from './order-tree.js';

/** Number of keys to index before the caller may pause. */
const KEYS_PER_STEP = 16;
const FIRST_CELL = 1;
/** The records of so many listed keys are loaded together. */
const KEYS_PER_PREFETCH = 256;
/** Number of cells that `#update` scans in one batch. */
const CELLS_PER_SCAN = 1024;
/** This byte never occurs in UTF-8, so it sorts after every name that starts with the prefix. */
const AFTER_ALL_BYTES = 0xff;

/** The keys that an index contains. */
interface Kind {
  /** The flags of their cells. */
  readonly flags: number;
  /** The number of their tree in `OrderTrees`. Other trees have the number of their container's cell, from 1 on. */
  readonly tree: number;
}

const USER_KEYS: Kind = { flags: LIVE, tree: 0 };
export const RESERVED_KEYS: Kind = { flags: LIVE | INTERNAL, tree: -1 };

export class KeyOrder {
  readonly #kind: Kind;
  readonly #cells: Cells;
  readonly #trees: OrderTrees;
  /**
   * The queue of cells that `#updateChanged` must add to the tree or remove from it. Undefined before the first
   * listing, when no index exists.
   */
  #changed: number[] | undefined;
  /** The next listing scans the cells from this one on, so their changes need not be recorded. */
  #firstUnscanned = FIRST_CELL;

  constructor(cells: Cells, orders: OrderTrees, kind: Kind = USER_KEYS) {
    this.#kind = kind;
    this.#cells = cells;
    this.#trees = orders;
  }

  /** Records that a key was created or deleted. */
  noteChange(cell: number): void {
    if (this.#changed === undefined || cell >= this.#firstUnscanned) return;
    this.#changed.push(cell);
    if (this.#changed.length <= 2 * this.#cells.end) return;
    // The queue has grown to twice the number of cells, because a key is queued for each change. Discard the queue, and
    // let the next listing scan all cells instead, which is less work.
    this.#changed = [];
    this.#firstUnscanned = FIRST_CELL;
  }

  /** Removes a key whose cell is about to be released. */
  forget(cell: number): void {
    if (this.#changed !== undefined) this.#trees.update(this.#kind.tree, cell, undefined);
  }

  /**
   * Up to `limit` keys that begin with `prefix` and come after `after`.
   * @param accept selects the cells whose keys are listed; by default, all
   */
  *page(prefix: string, after: string, limit: number, accept?: (cell: number) => boolean): Steps<string[]> {
    yield* this.#update();
    const found: string[] = [];
    const order = this.#trees.treeOf(this.#kind.tree);
    if (order === undefined || !isWellFormed(prefix)) return found;
    const first = utf8(prefix);
    const afterPrefix = new Uint8Array(first.length + 1);
    afterPrefix.set(first);
    afterPrefix[first.length] = AFTER_ALL_BYTES;
    const end = order.countNamesBefore(afterPrefix, false);
    // Start at the first name that is ≥ `prefix` and > `after`.
    let from = Math.max(
      order.countNamesBefore(first, false),
      after === '' ? 0 : order.countNamesBefore(utf8(after), true),
    );
    while (from < end && found.length < limit) {
      const to = Math.min(end, from + Math.min(limit - found.length, KEYS_PER_PREFETCH));
      const cells: number[] = [];
      order.range(from, to, (cell) => void cells.push(cell));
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
    const order = this.#trees.treeOf(this.#kind.tree);
    if (order === undefined) return undefined;
    const startOf = (other: number): number => order.countNamesBefore(utf8(markOf(other)), false);
    // The keys of each database except 0 begin with a prefix, its *mark*, so they have consecutive ranks [from, to).
    // Database 0 has no mark. For it, [from, to) is the block of all other databases, and its own keys lie on both
    // sides.
    const [from, to] = database === 0 ? [startOf(1), startOf(DATABASES)] : [startOf(database), startOf(database + 1)];
    const count = database === 0 ? order.size - (to - from) : to - from;
    const offset = Math.floor(fraction * count);
    const rank = database === 0 ? offset + (offset < from ? 0 : to - from) : from + offset;
    return count === 0 ? undefined : this.#cells.name(order.copy(rank, rank + 1).cells[0] as number);
  }

  /**
   * Brings the index up to date: scans the cells that are new since the last listing, and applies the recorded changes.
   */
  *#update(): Steps<void> {
    this.#changed ??= [];
    yield* this.#updateChanged();
    while (this.#firstUnscanned < this.#cells.end) {
      const from = this.#firstUnscanned;
      this.#firstUnscanned += CELLS_PER_SCAN;
      this.#cells.forEach((cell) => this.#changed?.push(cell), from, this.#firstUnscanned);
      yield* this.#updateChanged();
      // Pause here too, because `#updateChanged` never pauses if it skips all cells, as in a batch of map fields.
      if (this.#firstUnscanned < this.#cells.end) yield;
      // During the pause, a concurrent listing may have queued the last cells without indexing them. Drain the queue.
      yield* this.#updateChanged();
    }
  }

  /** Drains `#changed`: adds the live keys to the tree, and removes the deleted keys. */
  *#updateChanged(): Steps<void> {
    const { flags, tree } = this.#kind;
    for (let n = 1; ; n++) {
      const cell = this.#changed?.pop();
      if (cell === undefined) return;
      if (!this.#cells.exists(cell) || this.#cells.isChild(cell)) continue;
      const cellFlags = this.#cells.flags(cell) & (LIVE | CHILD | INTERNAL);
      // The cell number may have been reused for a key of the other kind (reserved or not).
      if ((cellFlags & INTERNAL) !== (flags & INTERNAL)) continue;
      const isShown = cellFlags === flags;
      // All keys get the score 0, so the tree orders them by name.
      if (isShown !== this.#trees.has(cell)) this.#trees.update(tree, cell, isShown ? 0 : undefined);
      if (n % KEYS_PER_STEP === 0) yield;
    }
  }
}
