/**
 * Caches the collection of each key. The catalog (catalog.ts), which maintains the indexes of collections, needs the
 * collection after every change of a key, and would otherwise have to parse the key's name.
 *
 * A key is identified by the number of its cell. The collections in use are numbered from 1, in the order in which they
 * were added. There can be millions of keys, so the *membership* of a key is a single number:
 *
 *   UNKNOWN   the catalog has not examined the key
 *   2n + 1    *listed*: the key is an existing document of collection n
 *   2n        *unlisted*: the name belongs to collection n, but no document is visible, for example after a deletion
 *   −n        the key belongs to none of the collections 1 to n, but may belong to a collection that is added later
 *
 * Example: a document of collection 3 has the membership 7, and 6 after its deletion.
 */
import { CellTable } from '../../replica/indexes/cell-table.js';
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
