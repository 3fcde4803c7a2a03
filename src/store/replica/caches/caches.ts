/**
 * Evicts the values of caches when memory is short. An operator declares caches by the prefixes of their keys. After an
 * eviction, readers find nothing, as for a key that does not exist, and the application fills the cache again.
 *
 * Example: the keys that begin with `page:` are a cache. When memory is short in `us`, `page:home` is evicted there.
 * Readers in `eu` still find it.
 *
 * Eviction is local. It writes nothing, so that a small region cannot empty the cache of a large one. The record of the
 * write remains without its value (crdt/memory/evicted.ts) until every member has the write. Then the cell is dropped as if
 * the key had been removed, so evicted keys take no memory in the end. Digests leave out cached values, because
 * replicas may differ in them.
 *
 * Only registers are evicted in this way, and keys with watchers stay. Under `maxmemory-policy`, the order also has keys
 * of other types, which key-eviction.ts deletes.
 *
 * Invariant: a replica shows either no value of a cached key, or a value that no visible write has replaced.
 * Cost: about 9 bytes per cell for the eviction order (S3-FIFO, eviction-order.ts).
 */
import { MerganserError } from '../../../base/error.js';
import { NEVER } from '../../../base/expiry-time.js';
import { hasDotsBeyond } from '../../../crdt/merge/chain.js';
import type { Crdt } from '../../../crdt/crdt.js';
import type { Slots } from '../../../crdt/memory/slots.js';
import { VersionVector } from '../../../crdt/version-vector.js';
import type { BeforeImages } from '../before-images/before-images.js';
import { EXPIRES, isReservedName, LIVE, NO_CELL, WATCHED } from '../cells/cells.js';
import { EvictionOrder } from './eviction-order.js';
import { hashBytes } from '../indexes/key-index.js';
import type { Overlay } from '../frames/overlay.js';
import { isUserKey, KeyCursor } from '../cells/key-cursor.js';
import { headIn } from '../../../crdt/memory/slot-layout.js';
import type { ReplicaCore } from '../replica-core.js';

/** The parts of the replica that this file uses. */
interface ReplicaParts extends ReplicaCore {
  readonly beforeImages: BeforeImages;
  readonly overlay: Overlay | undefined;
  readonly expiryIndex: { expiryCellOf(cell: number): number; timeOf(expiryCell: number): number };
}

/** Seed for hashing key names. The eviction order uses the hash to recognise a key that returns after its eviction. */
const SEED = 0x65766963;
/** Number of cells that `bytes` examines. */
const SAMPLE_CELLS = 1000;
/** Estimated memory of an entry besides its key and value: the cell's record, its index entries, and overhead. */
const ENTRY_BYTES = 90;

/** The types that Redis has. The others belong to connected clients, or are never a cache. */
const REDIS_TYPES: ReadonlySet<string> = new Set('register counter map set sorted list stream unique'.split(' '));
/** Keys from before the scope are listed in portions of about this size. */
const OLD_KEYS_AT_ONCE = 64;

/** The keys that may be evicted besides those with a declared prefix. */
export type EvictionScope = 'none' | 'expiring' | 'all';

export class Caches {
  #scope: EvictionScope = 'none';
  /** Finds the keys from before the scope. Those that no command has used since are evicted first. */
  #oldKeys: { readonly cursor: KeyCursor; readonly found: number[] } | undefined;
  /** Number of values evicted so far. */
  evicted = 0;
  /** Number of reads that found a value, and that found none. */
  hits = 0;
  misses = 0;
  readonly #replica: ReplicaParts;
  readonly #prefixes: readonly string[];
  /**
   * Chooses the next key to evict (`take`). If that key cannot be evicted now, `keep` puts it into a retry queue.
   * `hasOnlyKept` is true when all remaining keys are in the retry queue.
   */
  readonly #order: EvictionOrder;
  /**
   * Covers the writes that all connected members have; refreshed by each `evict`. A value beyond this vector is evicted
   * late, because it can no longer be replicated once it is evicted.
   */
  #acknowledged = new VersionVector();
  /**
   * The number of consecutive failed evictions while all keys were in the retry queue. Once it reaches `size`, every
   * key has been retried, and `evict` reports that nothing can be evicted.
   */
  #failedRetries = 0;

  constructor(replica: ReplicaParts, prefixes: readonly string[]) {
    this.#replica = replica;
    this.#prefixes = prefixes;
    const { cells, slots } = replica;
    const hashOf = (cell: number): number => {
      const name = cells.keyBytes(cell);
      return hashBytes(name, 0, name.length, SEED);
    };
    const isUnacknowledged = (cell: number): boolean =>
      hasDotsBeyond(slots, headIn(cells.records, cell), this.#acknowledged);
    this.#order = new EvictionOrder(hashOf, isUnacknowledged);
  }

  setScope(scope: EvictionScope): void {
    if (scope === this.#scope) return;
    if (scope === 'none') this.#oldKeys = undefined;
    else if (this.#scope === 'none') this.#oldKeys = { cursor: new KeyCursor(this.#replica.cells), found: [] };
    this.#scope = scope;
    this.#failedRetries = 0;
  }

  /** Number of values in caches. */
  get size(): number {
    return this.#order.size;
  }

  /** Approximate memory of the caches, from a sample. */
  get bytes(): number {
    const { cells } = this.#replica;
    let [entries, bytes] = [0, 0];
    for (let i = 0; i < SAMPLE_CELLS; i++) {
      // Sample evenly over all cell numbers, which begin at 1.
      const cell = 1 + Math.floor((i * (cells.end - 1)) / SAMPLE_CELLS);
      if (!this.#order.has(cell)) continue;
      entries++;
      bytes += ENTRY_BYTES + cells.keyLength(cell) + this.#valueBytes(cell);
    }
    return entries === 0 ? 0 : Math.round((bytes / entries) * this.size);
  }

  /** Whether a key belongs to a cache. Reserved keys never do. */
  isCacheKey(key: string): boolean {
    return !isReservedName(key) && (this.#scope !== 'none' || this.hasPrefix(key));
  }

  /** Whether a write makes its value evictable. Such values are left out when replicas are compared. */
  marksWrite(key: string, expires: boolean): boolean {
    return this.isCacheKey(key) && (expires || this.#scope === 'all' || this.hasPrefix(key));
  }

  hasPrefix(key: string): boolean {
    return this.#prefixes.some((prefix) => key.startsWith(prefix));
  }

  #isInScope(cell: number): boolean {
    if (this.#scope === 'all' || (this.#scope === 'expiring' && this.#hasOwnExpiry(cell))) return true;
    return this.#isRegisterWithPrefix(cell);
  }

  #hasOwnExpiry(cell: number): boolean {
    const { cells, expiryIndex } = this.#replica;
    // A map also has the flag if only its fields expire.
    const expiryCell = cells.hasFlag(cell, EXPIRES) ? expiryIndex.expiryCellOf(cell) : NO_CELL;
    return expiryCell !== NO_CELL && expiryIndex.timeOf(expiryCell) !== NEVER;
  }

  #isRegisterWithPrefix(cell: number): boolean {
    return this.#replica.type(cell).cache !== undefined && this.hasPrefix(this.#replica.cells.name(cell));
  }

  /**
   * Adds a cached key to the eviction order, or removes it. The replica calls this when any key appears or disappears.
   */
  note(cell: number, isLive: boolean): void {
    if (!isLive) this.#order.remove(cell);
    else if (this.#belongsInOrder(cell)) this.#order.add(cell);
  }

  #belongsInOrder(cell: number): boolean {
    return this.#scope === 'none' ? this.#isRegisterWithPrefix(cell) : REDIS_TYPES.has(this.#replica.type(cell).name);
  }

  /** Must be called before a Redis command with a live key. */
  noteCommand(cell: number): void {
    // A key that could not be evicted may be about to get an expiry.
    if (this.#order.isKept(cell)) this.#order.remove(cell);
    if (!this.#order.has(cell)) this.note(cell, /* isLive */ true);
    // Registers report their reads and writes themselves.
    if (this.#replica.type(cell).cache === undefined) this.#order.noteUse(cell);
  }

  /** Must be called when a user reads a key of a cache. */
  noteRead(cell: number, isHit: boolean): void {
    if (isHit) this.hits++;
    else this.misses++;
    this.#order.noteUse(cell);
  }

  /** Must be called before a user writes a key of a cache. */
  noteWrite(cell: number): void {
    // The key may be older than the scope.
    if (this.#replica.cells.hasFlag(cell, LIVE) && !this.#order.has(cell)) this.#order.add(cell);
    this.#order.noteUse(cell);
  }

  /**
   * Evicts values until this much memory was released, beginning with those that are least likely to be used again.
   * Returns false if nothing more can be evicted: the caches are empty, or each value in them was tried in vain.
   */
  evict(bytes = 1): boolean {
    this.#acknowledged = this.#replica.cluster.acknowledged(this.#replica.vv);
    for (let remaining = bytes; remaining > 0;) {
      const cell = this.#order.take();
      if (cell === NO_CELL) return false;
      // Values that cannot be evicted count as well, so that the loop ends.
      remaining -= ENTRY_BYTES + this.#valueBytes(cell);
      this.#tryEvict(cell, (one) => this.evictValue(one));
    }
    return !this.#haveAllFailed;
  }

  /**
   * Passes the next key to `evict`, which returns whether it has evicted it. Returns false if nothing more can be.
   * @param preferred the cell of a key to try instead, or NO_CELL
   */
  evictWith(evict: (cell: number) => boolean, preferred: number): boolean {
    this.#acknowledged = this.#replica.cluster.acknowledged(this.#replica.vv);
    if (preferred !== NO_CELL && this.#belongsInOrder(preferred) && this.#tryEvict(preferred, evict)) return true;
    const isOld = this.#oldKeys !== undefined;
    const cell = isOld ? this.#nextOldKey() : this.#order.take();
    if (cell === NO_CELL) return isOld;
    this.#tryEvict(cell, evict);
    if (isOld) this.#failedRetries = 0;
    return !this.#haveAllFailed;
  }

  /** NO_CELL if the present portion has no more. */
  #nextOldKey(): number {
    const { cursor, found } = this.#oldKeys as { cursor: KeyCursor; found: number[] };
    if (found.length === 0 && cursor.isDone) this.#oldKeys = undefined;
    else if (found.length === 0) found.push(...cursor.next(OLD_KEYS_AT_ONCE));
    for (let cell = found.pop(); cell !== undefined; cell = found.pop())
      // The cell may have been dropped and reused since it was found.
      if (isUserKey(this.#replica.cells, cell) && !this.#order.has(cell) && this.#belongsInOrder(cell)) return cell;
    return NO_CELL;
  }

  get #haveAllFailed(): boolean {
    return this.#failedRetries > 0 && this.#failedRetries >= this.size;
  }

  /** An estimate, so the cell need not be resolved. */
  #valueBytes(cell: number): number {
    const { cells, slots } = this.#replica;
    return this.#replica.type(cell).cache === undefined ? 0 : slots.valueBytes(headIn(cells.records, cell));
  }

  #tryEvict(cell: number, evict: (cell: number) => boolean): boolean {
    const { cells, overlay } = this.#replica;
    // Bring the cell up to date, if a large frame has changes for it that are not merged yet.
    overlay?.resolve(cell);
    const isEvicted = !cells.hasFlag(cell, WATCHED) && this.#isInScope(cell) && evict(cell);
    if (isEvicted) this.evicted++;
    // Put the key back for a later retry. Check first, because the merge may have deleted the key, or deleted and
    // recreated it, which has queued it again.
    else if (cells.hasFlag(cell, LIVE) && !this.#order.has(cell)) this.#order.keep(cell);
    this.#failedRetries = !isEvicted && this.#order.hasOnlyKept ? this.#failedRetries + 1 : 0;
    return isEvicted;
  }

  /** Evicts the value of a register at this replica. Returns false unless it was written as a cache entry. */
  evictValue(cell: number): boolean {
    const { beforeImages, cells, slots } = this.#replica;
    const { cache } = this.#replica.type(cell);
    if (!isEvictable(cache, slots, cells.head(cell))) return false;
    // Open snapshots must keep seeing the value.
    beforeImages.save(cell);
    cache?.evict(slots, cells.head(cell));
    this.#replica.reindex(cell);
    return true;
  }
}

/** Whether the state has a value to evict. False if the value was moved to disk and reading it back fails. */
function isEvictable(cache: Crdt['cache'], slots: Slots, head: number): boolean {
  try {
    return cache?.isEvictable(slots, head) === true;
  } catch (error) {
    if (error instanceof MerganserError) return false;
    throw error;
  }
}
