/**
 * The collections that are in use at a replica, each with its documents and indexes; catalog.ts keeps them up to date.
 * Clients can name any collection, and each takes some memory, so this is a bounded cache. At the limit, a new
 * collection replaces another one. No data is lost: the next query of the replaced collection rebuilds its list of
 * documents. Collections with *live queries* (subscriptions to the result of a query) are never replaced.
 *
 * Each collection has a number, and memberships.ts stores that number for each of its keys. A new collection does not
 * reuse the number of the one that it replaces, so a stale number finds no collection instead of the wrong one.
 */
import { documentPrefix } from '../../../base/collection-name.js';
import { MerganserError } from '../../../base/error.js';
import { utf8 } from '../../../base/text.js';
import { CellSet } from '../../replica/indexes/cell-set.js';
import type { Followers } from './followers.js';
import type { LiveQueries } from './live-queries.js';
import type { StoredPolicy } from './policy.js';
import type { ValueIndex } from './value-index.js';

const MAX_COLLECTIONS = 10_000;
/**
 * There is always room for this many collections without live queries, if necessary beyond MAX_COLLECTIONS. So live
 * queries cannot crowd out ordinary ones.
 */
const MIN_WITHOUT_LIVE_QUERIES = 1000;
/** The largest number of a collection. Twice the number must fit into an Int32 (memberships.ts). */
const MAX_NUMBER = 2 ** 30 - 1;

/** A collection for which this replica keeps a list of the documents. catalog.ts updates its fields. */
export class ListedCollection {
  readonly name: string;
  /** The beginning of the keys of its documents, in UTF-8. */
  readonly prefix: Uint8Array;
  /** The first collection in use has 1, the next one 2, and so on. */
  readonly number: number;
  /** The sequence number of its last query, counted over all collections; 0 if it was never queried. */
  lastQuery = 0;
  /** The cell numbers of the documents that readers see. `size` is their count; the catalog updates both. */
  readonly documents: CellSet = new CellSet();
  size = 0;
  /**
   * The decoded settings of the collection. Undefined while memory is too full to create the indexes that they declare:
   * the policy is not cached then, because thousands of decoded policies would not fit either.
   */
  policy: StoredPolicy | undefined;
  /** The indexes that are completely built, and that queries may use. */
  indexes: readonly ValueIndex[] = [];
  /** All indexes, including those that are still being built. */
  allIndexes: readonly ValueIndex[] = [];
  /** Whether an index of the policy was dropped, because it did not fit into the memory. */
  hasDroppedIndex = false;
  /** Whether the catalog has finished its initial scan of all cells, so that `documents` is complete. */
  isComplete = false;
  /** The live queries of the embedding program; created with the first such query. */
  live: LiveQueries | undefined;
  /** The live queries of clients; created with the first such query. */
  followers: Followers | undefined;

  constructor(name: string, number: number) {
    this.name = name;
    this.prefix = utf8(documentPrefix(name));
    this.number = number;
  }

  get hasUnbuiltIndex(): boolean {
    return this.indexes.length < this.allIndexes.length;
  }

  /** Whether the policy has indexes for which there was no memory. */
  get lacksIndexes(): boolean {
    return this.policy === undefined;
  }

  get hasLiveQueries(): boolean {
    return this.live?.isEmpty === false || this.followers?.isEmpty === false;
  }

  /** Tells the live queries that a document may have changed. */
  noteChange(document: number): void {
    this.live?.note(document);
    this.followers?.note(document);
  }

  /** Whether it has no documents and no live queries, so that another collection can take its place. */
  get isUnused(): boolean {
    return this.isComplete && this.size === 0 && !this.hasLiveQueries;
  }
}

export class ListedCollections {
  readonly #byName = new Map<string, ListedCollection>();
  readonly #byNumber = new Map<number, ListedCollection>();
  #newestNumber = 0;

  get isEmpty(): boolean {
    return this.#byName.size === 0;
  }

  get isFull(): boolean {
    return this.#byName.size >= MAX_COLLECTIONS;
  }

  /** The number of the collection that was added last. */
  get newestNumber(): number {
    return this.#newestNumber;
  }

  named(name: string): ListedCollection | undefined {
    return this.#byName.get(name);
  }

  /** Undefined if the collection was replaced. */
  numbered(number: number): ListedCollection | undefined {
    return this.#byNumber.get(number);
  }

  where(condition: (collection: ListedCollection) => boolean): ListedCollection[] {
    const found: ListedCollection[] = [];
    for (const collection of this.#byName.values()) if (condition(collection)) found.push(collection);
    return found;
  }

  sumOverIndexes(bytesOf: (index: ValueIndex) => number): number {
    let bytes = 0;
    for (const { allIndexes } of this.#byName.values()) for (const index of allIndexes) bytes += bytesOf(index);
    return bytes;
  }

  /** Drops indexes, the largest first, until at least `bytes` are freed. Returns the dropped indexes. */
  dropLargestIndexes(bytes: number, bytesOf: (index: ValueIndex) => number): ValueIndex[] {
    const all = [...this.#byName.values()].flatMap((owner) =>
      owner.allIndexes.map((index) => ({ owner, index, size: bytesOf(index) })),
    );
    const dropped: ValueIndex[] = [];
    let freed = 0;
    for (const { owner, index, size } of all.sort((a, b) => b.size - a.size)) {
      if (freed >= bytes) break;
      freed += size;
      dropped.push(index);
      owner.allIndexes = owner.allIndexes.filter((each) => each !== index);
      owner.indexes = owner.indexes.filter((each) => each !== index);
      owner.hasDroppedIndex = true;
    }
    return dropped;
  }

  /** Adds a collection without documents. Call `makeRoom` or `tryToMakeRoom` first. */
  add(name: string): ListedCollection {
    this.#newestNumber = (this.#newestNumber % MAX_NUMBER) + 1;
    const collection = new ListedCollection(name, this.#newestNumber);
    this.#byName.set(name, collection);
    this.#byNumber.set(collection.number, collection);
    return collection;
  }

  /** At the limit, removes a collection that is unused. Returns whether there is room for another. */
  tryToMakeRoom(): boolean {
    if (!this.isFull) return true;
    for (const collection of this.#byName.values()) {
      if (!collection.isUnused) continue;
      this.#remove(collection);
      return true;
    }
    return false;
  }

  /** At the limit, removes a collection that is unused, or else the one that was queried least recently. */
  makeRoom(): void {
    if (this.tryToMakeRoom()) return;
    const candidates = this.where(({ hasLiveQueries }) => !hasLiveQueries);
    // Most collections have live queries: exceed the limit instead of replacing one of the few others.
    if (candidates.length < MIN_WITHOUT_LIVE_QUERIES) return;
    this.#remove(candidates.reduce((oldest, other) => (other.lastQuery < oldest.lastQuery ? other : oldest)));
  }

  /** Errors: TOO_MANY_SUBSCRIPTIONS if too many other collections have live queries. */
  checkRoomForLiveQuery(name: string): void {
    if (!this.isFull || this.named(name)?.hasLiveQueries === true) return;
    if (this.where(({ hasLiveQueries }) => hasLiveQueries).length < MAX_COLLECTIONS) return;
    throw new MerganserError(
      'TOO_MANY_SUBSCRIPTIONS',
      `a node can have live queries in at most ${MAX_COLLECTIONS} collections; use fewer collections, and a field that tells their documents apart`,
    );
  }

  #remove({ name, number }: ListedCollection): void {
    this.#byName.delete(name);
    this.#byNumber.delete(number);
  }
}
