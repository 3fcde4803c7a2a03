/**
 * Remembers for each key to which collection it belongs, so that the catalog (catalog.ts) need not read the name of the
 * key after each change. A key is identified by the number of its cell. There can be millions, so its *membership* is a
 * single number:
 *
 *   UNKNOWN   the key was not examined
 *   2n + 1    it is a document of collection n, and is *listed* there, because readers see it
 *   2n        it belongs to collection n, but is not listed, for example after its deletion
 *   −n        it belongs to none of the collections 1 to n, but may belong to a collection that is added later
 *
 * The collections in use are numbered from 1, in the order in which they were added (listed-collections.ts).
 */
import { CellTable } from '../indexes/cell-table.js';
import type { ListedCollection, ListedCollections } from './listed-collections.js';

const UNKNOWN = 0;

export class Memberships {
  readonly #collections: ListedCollections;
  /** The membership of each key, by cell number. */
  readonly #table = new CellTable();

  constructor(collections: ListedCollections) {
    this.#collections = collections;
  }

  /**
   * The key's collection, whether the key is listed or not. Undefined if none is known, or if it is no longer in use.
   */
  collectionOf(key: number): ListedCollection | undefined {
    const membership = this.#table.get(key);
    return membership > 0 ? this.#collections.numbered(membership >>> 1) : undefined;
  }

  /** Like `collectionOf`, but only if the cell is listed as a document, that is, if its membership is odd. */
  listedIn(cell: number): ListedCollection | undefined {
    const membership = this.#table.get(cell);
    return membership > 0 && (membership & 1) === 1 ? this.#collections.numbered(membership >>> 1) : undefined;
  }

  /** Loads the memberships of these keys into the processor's cache. */
  prefetch(keys: readonly number[]): void {
    this.#table.prefetch(keys);
  }

  isListedIn(key: number, collection: ListedCollection): boolean {
    return this.#table.get(key) === 2 * collection.number + 1;
  }

  /** Whether the key belonged to no collection when it was last examined, and no collection was added since. */
  isOutsideAll(key: number): boolean {
    return this.#table.get(key) === -this.#collections.newestNumber;
  }

  setListed(key: number, collection: ListedCollection): void {
    this.#table.set(key, 2 * collection.number + 1);
  }

  setUnlisted(key: number, collection: ListedCollection): void {
    this.#table.set(key, 2 * collection.number);
  }

  setOutsideAll(key: number): void {
    this.#table.set(key, -this.#collections.newestNumber);
  }

  /** Must be called when the cell of a key is released, because another key can get its number. */
  forget(key: number): void {
    this.#table.set(key, UNKNOWN);
  }
}
