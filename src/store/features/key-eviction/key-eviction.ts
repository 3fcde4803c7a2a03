/**
 * Evicts keys of every type that Redis has, for `maxmemory-policy`. A part of a counter or container would be a wrong
 * value, so these are evicted by an ordinary deletion, which reaches all replicas. caches.ts keeps the order.
 */
import { readDocumentKey } from '../../../base/collection-name.js';
import { NEVER } from '../../../base/expiry-time.js';
import type { Span } from '../../../base/span.js';
import type { Access } from '../../writes/access.js';
import type { ByteKeys } from '../../data-types/strings/byte-keys.js';
import { CacheFlushes } from './cache-flushes.js';
import { Caches, type EvictionScope } from '../../replica/caches/caches.js';
import { EXPIRES, NO_CELL } from '../../replica/cells/cells.js';
import { POLICY_PREFIX } from '../collections/policy.js';
import { Register } from '../../data-types/handles/register.js';
import { KeyCursor } from '../../replica/cells/key-cursor.js';

/** `volatile-ttl` evicts the first to expire among about this many keys. */
const SAMPLED_KEYS = 32;

/** An empty store, a cell's record, a packed record at its smallest, and a cell's entries in the indexes and the feed. */
const [EMPTY_BYTES, RECORD_BYTES, PACKED_BYTES, INDEX_BYTES] = [512 << 10, 64, 8, 16];

export interface EvictionRules {
  /** Whether values that were written as cache entries are evicted only at this replica. */
  readonly isLocal: boolean;
  /** Deletes a key; undefined if keys may only be evicted locally. */
  readonly remove: ((key: string) => void) | undefined;
  readonly prefersExpiring: boolean;
}

export class KeyEviction {
  readonly flushes: CacheFlushes;
  /** The `dataBytes` that all stores of the node may have before its process runs short (node/memory/cache-eviction.ts). */
  allowedBytes: number = Number.POSITIVE_INFINITY;
  readonly #access: Access;
  readonly #byteKeys: ByteKeys;
  #sample: KeyCursor | undefined;

  constructor(access: Access, byteKeys: ByteKeys) {
    this.#access = access;
    this.#byteKeys = byteKeys;
    this.flushes = new CacheFlushes(access);
  }

  /**
   * The size of the live data, which `maxmemory` limits. It leaves out tombstones, logs, windows and the spare
   * capacity of indexes, because evictions would not reduce them.
   */
  get dataBytes(): number {
    const { cells, ghosts, pager, scope, slots } = this.#access.replica;
    const live = cells.count - ghosts.count;
    const records = cells.recordBytes - cells.reusableBytes + pager.packed.bytes - pager.packed.freeBytes;
    const liveRecords = Math.min(
      Math.max(records - RECORD_BYTES * ghosts.count, PACKED_BYTES * live),
      RECORD_BYTES * live,
    );
    const names = Math.max(0, cells.nameBytes - ghosts.nameBytes);
    const values = slots.arena.bytes - slots.arena.freeBytes;
    return (scope === undefined ? EMPTY_BYTES : 0) + liveRecords + INDEX_BYTES * live + names + values;
  }

  setScope(scope: EvictionScope): void {
    const { replica } = this.#access;
    if (scope !== 'none') replica.caches ??= new Caches(replica, []);
    replica.caches?.setScope(scope);
  }

  /** Counts a command as a use of its key. */
  noteUse(key: Span): void {
    const cell = this.#byteKeys.find(key);
    if (cell !== NO_CELL) this.#access.replica.caches?.noteCommand(cell);
  }

  /** Examines one key. Returns its name if it was evicted, and otherwise whether further calls may evict others. */
  evictNext({ isLocal, remove, prefersExpiring }: EvictionRules): string | boolean {
    const { caches, cells } = this.#access.replica;
    if (caches === undefined || this.#access.isFenced) return false;
    let evicted: string | undefined;
    const tryToEvict = (cell: number): boolean => {
      const key = cells.name(cell);
      const mayDelete = this.#mayDelete(key);
      // A cache entry that must not be deleted can still be evicted locally.
      if ((isLocal || !mayDelete) && caches.evictValue(cell)) evicted = key;
      else if (remove !== undefined && mayDelete) remove((evicted = key));
      return evicted !== undefined;
    };
    const hasMore = caches.evictWith(tryToEvict, prefersExpiring ? this.#firstToExpire() : NO_CELL);
    return evicted ?? hasMore;
  }

  /** A declared collection is no cache, and the deletion of its document could reach a backing store. */
  #mayDelete(key: string): boolean {
    if (this.#access.guard.keysInImport.has(key)) return false;
    const [collection] = readDocumentKey(key) ?? [];
    if (collection === undefined) return true;
    const type = this.#access.typeOf(key);
    if (type !== 'map' && type !== 'register') return true;
    return new Register(this.#access, POLICY_PREFIX + collection).get() === undefined;
  }

  #firstToExpire(): number {
    const { cells, expiryIndex } = this.#access.replica;
    if (this.#sample?.isDone !== false) this.#sample = new KeyCursor(cells);
    let [first, firstTime] = [NO_CELL, Number.POSITIVE_INFINITY];
    for (const cell of this.#sample.next(SAMPLED_KEYS)) {
      const time = cells.hasFlag(cell, EXPIRES) ? expiryIndex.timeOf(expiryIndex.expiryCellOf(cell)) : NEVER;
      if (time !== NEVER && time < firstTime) [first, firstTime] = [cell, time];
    }
    return first;
  }
}
