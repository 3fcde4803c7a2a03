/**
 * Translates cell numbers between two nodes. Frames refer to cells by the sender's numbers, and define each number
 * (type, parent, key) when they first use it. The receiver remembers its local cell for each of them.
 *
 * Example: `calls` is cell 7 at the sender. Its first frame with this cell also contains "7 is the counter `calls`",
 * and the receiver notes that 7 means its own cell 4. Later frames contain only the 7.
 *
 * When the receiver drops a cell, the local number is reused for another cell. So all entries that point to the dropped
 * cell must become invalid at once. With ten million cells, searching the table for these entries would block the node
 * for a second. The table is therefore divided into pages, which are cleaned lazily:
 *
 *   1. Each *drop* (one call of `forget`) gets a sequence number, which `#drops` records for each of its cells.
 *   2. Each page remembers the last drop that it has processed. `set` first *cleans* the page: it clears the entries
 *      of all cells that were dropped since. `get` cleans nothing, and only checks its one entry against the drops.
 *   3. Each drop also cleans a few pages in turn. After a *pass* over all pages, the drops from before that pass are
 *      discarded together.
 *
 * Example: drop 5 removes the local cell 4. The page with "7 means 4" has processed drop 3. A look-up of 7 sees that
 * cell 4 was dropped later, and so finds 7 undefined.
 *
 * Invariant: an entry is valid unless its local cell was dropped after the page was last cleaned.
 * Cost: about 6 bytes per cell; a drop costs time proportional to the dropped cells. After a drop, the first definition
 * in each page cleans that page.
 */
import { assert } from '../../base/assert.js';
import { NO_CELL } from '../../store/replica/cells/cells.js';
import { CellBitSet } from './cell-bit-set.js';

/**
 * A page has 2^PAGE_BITS entries. That is small enough that scattered numbers, which only a faulty peer sends, take
 * little memory, and large enough that dense numbers take 6 bytes each.
 */
const PAGE_BITS = 7;
const PAGE_MASK = (1 << PAGE_BITS) - 1;
/** Each drop cleans CLEANED_PAGES pages, and one more per DROPPED_PER_EXTRA_PAGE dropped cells. */
const CLEANED_PAGES = 8;
const DROPPED_PER_EXTRA_PAGE = 4;
const FEW_DROPPED = 4096;

const NO_PAGE = -1;

interface Page {
  /** The local cell for each number of the sender in this page, or NO_CELL. */
  readonly cells: Int32Array;
  /** The sequence number of the last drop that this page has processed. */
  cleanedAtDrop: number;
}

/** Dropped cells, each with the number of its latest drop. */
class Drops {
  readonly #dropOf = new Map<number, number>();
  /** The keys of `#dropOf`. Cleaning tests every entry of a page, which would be slow with the map alone. */
  readonly #cells = new CellBitSet();

  add(cell: number, drop: number): void {
    this.#cells.add(cell);
    this.#dropOf.set(cell, drop);
  }

  isAfter(cell: number, drop: number): boolean {
    return this.#cells.has(cell) && (this.#dropOf.get(cell) as number) > drop;
  }

  clear(): void {
    // The bit set follows the size of the store, and the passes over a quiet peer's few pages end with every drop.
    if (this.#dropOf.size > FEW_DROPPED) this.#cells.clear();
    else for (const cell of this.#dropOf.keys()) this.#cells.delete(cell);
    this.#dropOf.clear();
  }
}

/** Maps the sender's cell numbers to local cells, in pages. */
export class CellNumbers {
  #pages = new Map<number, Page>();
  /** Caches the last result of `#page`, because consecutive calls mostly use the same page. */
  #lastIndex = NO_PAGE;
  #lastPage: Page | undefined;
  /** The sequence number of the latest drop. */
  #lastDrop = 0;
  /** The drops of the current pass, and of the one before. Those up to `#discardedDrop` are gone. */
  #drops = new Drops();
  #earlierDrops = new Drops();
  #discardedDrop = 0;
  /** An iterator over the pages that the current pass has not cleaned yet. */
  #passPages = this.#pages.values();
  #dropAtPassStart = 0;

  /** The local cell for a number of the sender; NO_CELL if the number is undefined. */
  get(remote: number): number {
    const page = this.#page(remote >>> PAGE_BITS);
    if (page === undefined) return NO_CELL;
    const cell = page.cells[remote & PAGE_MASK] as number;
    const isStale = page.cleanedAtDrop !== this.#lastDrop && this.#isDroppedAfter(cell, page.cleanedAtDrop);
    return isStale ? NO_CELL : cell;
  }

  set(remote: number, cell: number): void {
    let page = this.#page(remote >>> PAGE_BITS);
    if (page === undefined) {
      page = { cells: new Int32Array(PAGE_MASK + 1), cleanedAtDrop: this.#lastDrop };
      this.#pages.set(remote >>> PAGE_BITS, page);
      // `#page` has just cached this index as missing, so update the cache.
      this.#lastPage = page;
    } else this.#cleanIfStale(page);
    page.cells[remote & PAGE_MASK] = cell;
  }

  /** Invalidates all references to these cells, which are being dropped. */
  forget(dropped: ReadonlySet<number>): void {
    if (this.#pages.size === 0) return;
    this.#lastDrop++;
    for (const cell of dropped) this.#drops.add(cell, this.#lastDrop);
    this.#continuePass(CLEANED_PAGES + dropped.size / DROPPED_PER_EXTRA_PAGE);
  }

  /** Cleans the next `pages` pages of the current pass. */
  #continuePass(pages: number): void {
    for (let left = pages; left > 0; left--) {
      const { done, value: page } = this.#passPages.next();
      if (done === true) return this.#endPass();
      this.#clean(page);
    }
  }

  /**
   * Combines this table with the separate table of a bulk transfer (a large frame that has arrived in chunks). If both
   * define a number, the sender may have reused it, so the transfer's newer definition wins. Copies the smaller table
   * into the larger one, and returns the larger one. Cost: proportional to the smaller table.
   */
  mergeWithTransfer(transfer: CellNumbers): CellNumbers {
    if (transfer === this) return this;
    const [large, small] = this.#pages.size < transfer.#pages.size ? [transfer, this] : [this, transfer];
    const isSmallNewer = small === transfer;
    for (const [index, from] of small.#pages) {
      small.#cleanIfStale(from);
      const to = large.#pages.get(index);
      if (to === undefined) {
        large.#pages.set(index, { cells: from.cells.slice(), cleanedAtDrop: large.#lastDrop });
        continue;
      }
      large.#cleanIfStale(to);
      from.cells.forEach((cell, i) => {
        if (cell !== NO_CELL && (isSmallNewer || to.cells[i] === NO_CELL)) to.cells[i] = cell;
      });
    }
    // Invalidate the cache of `#page`, which may list a newly added page as missing.
    large.#lastIndex = NO_PAGE;
    return large;
  }

  clear(): void {
    this.#pages.clear();
    this.#lastIndex = NO_PAGE;
    this.#drops.clear();
    this.#earlierDrops.clear();
    this.#beginPass();
  }

  #page(index: number): Page | undefined {
    if (index !== this.#lastIndex) {
      this.#lastIndex = index;
      this.#lastPage = this.#pages.get(index);
    }
    return this.#lastPage;
  }

  /** Clears the entries of dropped cells in a page, unless the page has already processed all drops. */
  #cleanIfStale(page: Page): void {
    if (page.cleanedAtDrop !== this.#lastDrop) this.#clean(page);
  }

  #clean(page: Page): void {
    const { cells, cleanedAtDrop } = page;
    assert(cleanedAtDrop >= this.#discardedDrop, 'a drop is remembered until every page has processed it');
    for (let i = 0; i < cells.length; i++) {
      const cell = cells[i] as number;
      if (cell !== NO_CELL && this.#isDroppedAfter(cell, cleanedAtDrop)) cells[i] = NO_CELL;
    }
    page.cleanedAtDrop = this.#lastDrop;
  }

  #isDroppedAfter(cell: number, drop: number): boolean {
    return this.#drops.isAfter(cell, drop) || this.#earlierDrops.isAfter(cell, drop);
  }

  /** Forgets the cells that were dropped before the pass began, because no page refers to them any more. */
  #endPass(): void {
    this.#discardedDrop = this.#dropAtPassStart;
    this.#earlierDrops.clear();
    [this.#drops, this.#earlierDrops] = [this.#earlierDrops, this.#drops];
    this.#beginPass();
  }

  #beginPass(): void {
    this.#passPages = this.#pages.values();
    this.#dropAtPassStart = this.#lastDrop;
  }
}
