/**
 * Versions of keys, for conditional writes (optimistic locking). A version is a digest of the key's state, including
 * the IDs (*dots*) of its writes. So it changes with every visible change, and is equal at all nodes that show the same
 * writes.
 *
 * Example: client A reads a key with its version, and then client B changes the key. A write of A on the condition of
 * the old version is now refused.
 *
 * Nothing is stored per key. Cost: about 4 µs per element of the key and 6 ms per megabyte, so both are limited.
 */
import { MerganserError } from '../../base/error.js';
import { MAX_VERSIONED_BYTES, MAX_VERSIONED_ELEMENTS } from '../../base/limits.js';
import { differenceOf, MISSING, type VersionCondition } from '../../base/transaction-conditions.js';
import { expiry } from '../../crdt/scalars/expiry.js';
import { EXPIRES, LIVE } from '../replica/cells/cells.js';
import { type Digest, hex, shownDigest } from '../replica/digests/digest.js';
import type { Replica } from '../replica/replica.js';

/** The version of one key, which the caller has validated. Errors: BAD_ARGUMENT if the key is too large. */
export function versionOf(replica: Replica, key: string): string {
  return new VersionReader(replica).read(key);
}

/** Reads the versions of several keys in one step. The limits hold for all of them together. */
class VersionReader {
  readonly #replica: Replica;
  /** The results so far, so that a repeated key counts only once towards the limits. */
  readonly #versions = new Map<string, string>();
  /** The remaining limits. A key itself counts as one element. */
  #elementsLeft = MAX_VERSIONED_ELEMENTS;
  #bytesLeft = MAX_VERSIONED_BYTES;

  constructor(replica: Replica) {
    this.#replica = replica;
  }

  /**
   * The version of a key, which the caller has validated. Errors: BAD_ARGUMENT if the keys so far exceed the limits.
   */
  read(key: string): string {
    const earlierResult = this.#versions.get(key);
    if (earlierResult !== undefined) return earlierResult;
    if (this.#elementsLeft <= 0) throw this.#tooLarge(key);
    const version = this.#compute(key);
    if (version === MISSING) this.#replica.scope?.check(key);
    this.#elementsLeft -= 1;
    this.#versions.set(key, version);
    return version;
  }

  /** The XOR of the digests of all cells of the key, without the cell of its expiry. */
  #compute(key: string): string {
    const replica = this.#replica;
    const { cells, containers } = replica;
    const sum: Digest = { high: 0, low: 0 };
    const addWithElements = (cell: number): void => {
      // Hash the name and state of this one cell, as readers see it.
      const { high, low, bytes } = shownDigest(replica, cell);
      sum.high ^= high;
      sum.low ^= low;
      this.#bytesLeft -= bytes;
      // Charge for all live elements before hashing them, so that a huge key fails early.
      this.#elementsLeft -= containers.live(cell);
      if (this.#elementsLeft < 0 || this.#bytesLeft < 0) throw this.#tooLarge(key);
      if (replica.rows.isFolded(cell)) return;
      // `candidates` lists the cells of the elements, and can include tombstones.
      for (const element of containers.candidates(cell)) if (cells.hasFlag(element, LIVE)) addWithElements(element);
    };
    // A key has one top-level cell per type: regions may have created different types, and the expiry is a cell too.
    for (const cell of cells.cellsOfKey(key)) {
      // Large batches of replicated changes are merged lazily. Finish that merge for this cell and its elements.
      replica.resolveTree(cell);
      const hasExpired = cells.hasFlag(cell, EXPIRES) && replica.expiryIndex.expireIfDue(cell);
      if (!hasExpired && cells.tag(cell) !== expiry.tag) addWithElements(cell);
    }
    return sum.high === 0 && sum.low === 0 ? MISSING : hex(sum.high) + hex(sum.low);
  }

  #tooLarge(key: string): MerganserError {
    const hasManyBytes = this.#bytesLeft < 0;
    const limit = hasManyBytes ? `${MAX_VERSIONED_BYTES} bytes` : `${MAX_VERSIONED_ELEMENTS}`;
    let problem = `"${key}" ${hasManyBytes ? 'is too large' : 'has too many elements'} for a version`;
    if (this.#versions.size > 0)
      problem = `the conditions up to "${key}" concern ${hasManyBytes ? 'too much data' : 'too many keys and elements'}`;
    return new MerganserError('BAD_ARGUMENT', `${problem}; the limit is ${limit}`);
  }
}

/** Errors: VERSION_CHANGED if a key no longer has the expected version; BAD_ARGUMENT if the keys are too large. */
export function checkConditions(replica: Replica, conditions: readonly VersionCondition[]): void {
  const versions = new VersionReader(replica);
  for (const [key, expected] of conditions) {
    const change = differenceOf(versions.read(key), expected);
    if (change !== undefined) throw new MerganserError('VERSION_CHANGED', `"${key}" ${change}; nothing was done`);
  }
}
