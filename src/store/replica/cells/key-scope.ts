/**
 * Restricts a store to the keys of one partition. Nobody would find a key that was created in another partition's store,
 * and a read there would report an existing key as missing.
 * Replication is not checked, nor are reserved keys, which every partition has.
 *
 * Cost: one checksum for each key that is new or missing.
 */
import { describeValue } from '../../../base/argument.js';
import { MerganserError } from '../../../base/error.js';
import { hasHashTag, partitionOfKey } from '../../../base/hash-slot.js';
import { isReservedName } from './cells.js';

export class KeyScope {
  readonly #partition: number;
  readonly count: number;
  /** The last key that has passed. A command often looks for a key several times before it creates it. */
  #accepted: string | undefined;

  constructor(partition: number, count: number) {
    this.#partition = partition;
    this.count = count;
  }

  has(key: string): boolean {
    return partitionOfKey(key, this.count) === this.#partition;
  }

  /** Errors: CROSS_PARTITION. */
  check(key: string): void {
    if (key === this.#accepted || isReservedName(key)) return;
    const partition = partitionOfKey(key, this.count);
    if (partition === this.#partition) return void (this.#accepted = key);
    throw new MerganserError(
      'CROSS_PARTITION',
      `${describeValue(key)} belongs to partition ${partition}, but this store has partition ${this.#partition}; use the store of that key, or give the keys a common hash tag`,
    );
  }

  /** A unique index sees only the documents of its partition. Errors: CROSS_PARTITION. */
  checkPolicy(collection: string, uniqueIndexes: readonly unknown[] = []): void {
    if (uniqueIndexes.length === 0 || hasHashTag(collection)) return;
    throw new MerganserError(
      'CROSS_PARTITION',
      `a unique index needs all documents in one partition; give the collection a name with a hash tag, such as ${describeValue(`{${collection}}`)}`,
    );
  }

  /** The first of the ids `candidate(0)`, `candidate(1)`… whose key is in this partition, unless the prefix decides that. */
  chooseId(prefix: string, candidate: (n: number) => string): string {
    if (hasHashTag(prefix)) return candidate(0);
    for (let n = 0; ; n++) {
      const id = candidate(n);
      if (partitionOfKey(prefix + id, this.count) === this.#partition) return id;
    }
  }
}
