/**
 * Limits the memory for the metadata of objects in a backing store (backed-cache.ts). The cluster creates a record for
 * each object that a client reads, and a store can hold more objects than fit into memory. So a node that exceeds the
 * limit deletes the records that its readers have used least. The next read of such an object fetches its metadata
 * from the store again.
 *
 * The deletions replicate, so the node with the lowest limit determines the number of records on all nodes.
 *
 * Cost: about 200 bytes per object, in addition to its record.
 */
import { SliceTable } from '../slices/slice-table.js';

/** The local state of an object, which is not replicated. */
interface Known {
  /** When this node last compared the record with the store, in milliseconds since 1970; 0 for never. */
  checkedAt: number;
}

export class KnownObjects {
  /** The entries by object key. A `SliceTable` provides the order of eviction; it holds no slices here. */
  readonly #table: SliceTable<Known>;
  readonly #deleteRecord: (key: string) => void;

  /** @param limit the maximum number of objects with a record */
  constructor(limit: number, deleteRecord: (key: string) => void) {
    this.#table = new SliceTable(limit);
    this.#deleteRecord = deleteRecord;
  }

  /** Counts a read of the object, and returns its entry. Creates a missing entry. */
  use(key: string): Known {
    return this.#table.use(key) ?? this.#insert(key);
  }

  has(key: string): boolean {
    return this.#table.has(key);
  }

  /** Tracks an object. Call it after a record was created. */
  add(key: string): void {
    if (!this.#table.has(key)) this.#insert(key);
  }

  /** Stops tracking an object. Call it after its record was deleted. */
  delete(key: string): void {
    this.#table.delete(key);
  }

  #insert(key: string): Known {
    // At the limit, evict the least used object first. `evict` returns its key.
    while (this.#table.isCrowded) this.#deleteRecord(this.#table.evict() as string);
    const known = { checkedAt: 0 };
    // Only the number of entries is limited, so `bytes` is 0. `isKept: false` makes the entry evictable.
    this.#table.add(key, { content: known, bytes: 0, isKept: false });
    return known;
  }
}
