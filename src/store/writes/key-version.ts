/**
 * Versions of keys, for conditional writes (optimistic locking). A version is a digest of the key's state, including
 * the IDs (*dots*) of its writes. So it changes with every visible change, and is equal at all nodes that show the same
 * writes.
 *
 * Example: client A reads a key with its version, and then client B changes the key. A write of A on the condition of
 * the old version is now refused.
 *
 * The version of an element covers only that element, and whether its key exists. So a key of any size has it.
 *
 * Nothing is stored per key. Cost: about 4 µs per element of the key and 6 ms per megabyte, so both are limited.
 */
import { MerganserError } from '../../base/error.js';
import { MAX_VERSIONED_BYTES, MAX_VERSIONED_ELEMENTS } from '../../base/limits.js';
import { differenceOf, elementIn, MISSING, type VersionCondition } from '../../base/transaction-conditions.js';
import { checkElement } from '../../base/element.js';
import { list } from '../../crdt/containers/list.js';
import { map } from '../../crdt/containers/map.js';
import { set } from '../../crdt/containers/set.js';
import { sorted } from '../../crdt/containers/sorted.js';
import { sortKeyOf } from '../../crdt/containers/stream-id.js';
import { stream } from '../../crdt/containers/stream.js';
import { expiry } from '../../crdt/scalars/expiry.js';
import { EXPIRES, LIVE } from '../replica/cells/cells.js';
import { type Digest, fieldDigests, hex, shownDigest } from '../replica/digests/digest.js';
import type { Replica } from '../replica/replica.js';

/** For a key of another type, the version of an element covers the whole key. */
const WITH_NAMED_ELEMENTS: ReadonlySet<number> = new Set([list, map, set, sorted, stream].map(({ tag }) => tag));

/** The version of one key, which the caller has validated. Errors: BAD_ARGUMENT if the key is too large. */
export function versionOf(replica: Replica, key: string, element?: string): string {
  return new VersionReader(replica).read(key, element);
}

/** The top-level cells that the version of a key covers, with all their pending changes. */
export function versionedCells(replica: Replica, key: string): number[] {
  const { cells } = replica;
  // A key has one top-level cell per type: regions may have created different types, and the expiry is a cell too.
  return cells.cellsOfKey(key).filter((cell) => {
    // Large batches of replicated changes are merged lazily. Finish that merge for this cell and its elements.
    replica.resolveTree(cell);
    const hasExpired = cells.hasFlag(cell, EXPIRES) && replica.expiryIndex.expireIfDue(cell);
    return !hasExpired && cells.tag(cell) !== expiry.tag;
  });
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
  read(key: string, element?: string): string {
    const earlierResult = element === undefined ? this.#versions.get(key) : undefined;
    if (earlierResult !== undefined) return earlierResult;
    if (this.#elementsLeft <= 0) throw this.#tooLarge(key);
    const version = this.#compute(key, element === undefined ? undefined : checkElement(element));
    if (version === MISSING) this.#replica.scope?.check(key);
    this.#elementsLeft -= 1;
    if (element !== undefined) return `${version}/${element}`;
    this.#versions.set(key, version);
    return version;
  }

  /** The XOR of the digests of all cells of the key, without the cell of its expiry. */
  #compute(key: string, only: string | undefined): string {
    const replica = this.#replica;
    const { cells, containers } = replica;
    const sum: Digest = { high: 0, low: 0 };
    const add = ({ high, low, bytes }: Digest & { readonly bytes: number }): void => {
      sum.high ^= high;
      sum.low ^= low;
      this.#bytesLeft -= bytes;
    };
    const addWithElements = (cell: number): void => {
      // Hash the name and state of this one cell, as readers see it.
      add(shownDigest(replica, cell));
      // Charge for all live elements before hashing them, so that a huge key fails early.
      this.#elementsLeft -= containers.live(cell);
      if (this.#elementsLeft < 0 || this.#bytesLeft < 0) throw this.#tooLarge(key);
      if (replica.rows.isFolded(cell)) return;
      // `candidates` lists the cells of the elements, and can include tombstones.
      for (const element of containers.candidates(cell)) if (cells.hasFlag(element, LIVE)) addWithElements(element);
    };
    const addOnly = (cell: number, element: string): void => {
      if (!cells.hasFlag(cell, LIVE)) return;
      // Tells a key without the element from a missing key.
      add({ high: 0, low: 1 + cells.tag(cell), bytes: 0 });
      if (replica.rows.isFolded(cell)) {
        const fields = replica.rows.fieldsOf(cell);
        for (const [i, digest] of fieldDigests(replica, cell).entries())
          if (fields[i]?.name.text === element) add(digest);
        return;
      }
      const name = cells.tag(cell) === stream.tag ? sortKeyOf(element) : element;
      for (const one of cells.cellsNamed(cells.encode(name, cell), cell))
        if (cells.hasFlag(one, LIVE)) addWithElements(one);
    };
    for (const cell of versionedCells(replica, key)) {
      if (only !== undefined && WITH_NAMED_ELEMENTS.has(cells.tag(cell))) addOnly(cell, only);
      else addWithElements(cell);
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
    const change = differenceOf(versions.read(key, elementIn(expected)), expected);
    if (change !== undefined) throw new MerganserError('VERSION_CHANGED', `"${key}" ${change}; nothing was done`);
  }
}
