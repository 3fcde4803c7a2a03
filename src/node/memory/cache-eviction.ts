/**
 * Keeps the memory of a node within its limit by evicting values of caches (store/replica/caches/caches.ts), so that the node does not
 * have to refuse writes.
 *
 * Evictions begin and end at these shares of the memory limit:
 *
 *                           start   target
 *   without a data folder   65 %    60 %
 *   with a data folder      70 %    65 %     later, so that values move to disk first (spill.ts)
 *
 * At the start, the store gets an *allowance*: the bytes that it may use so that the whole process stays at the target.
 * From then on, each write evicts as much as it adds, so memory use stays constant instead of rising and falling. The
 * allowance grows when other memory becomes free.
 *
 * Example without a data folder: the limit is 1,000 MB, and 660 MB are in use, 100 MB of them outside the store. The
 * allowance is 600 − 100 = 500 MB, so values of 60 MB are evicted.
 *
 * With partitions, all stores of the node have one allowance together, and the one with the most values evicts.
 */
import type { HasTime } from '../../base/steps.js';
import type { Caches } from '../../store/replica/caches/caches.js';
import type { Engine } from '../../store/engine.js';
import { timeFor } from '../runtime/work-clock.js';
import { sumOver } from './budgets.js';
import { type MemoryLimit, NEARLY_FULL, shareOf } from './memory-limit.js';
import type { MemoryUse } from './process-memory.js';

/** The distance between the memory use at which evictions begin and their target, as a share of the limit. */
const MARGIN = 0.05;
/** `maxmemory-policy` evicts keys of all types. It begins earlier by this share, so that its order decides. */
const POLICY_LEAD = 0.01;
/** Bytes to release before the time is checked again. */
const BATCH_BYTES = 32 << 10;
/** Time that evictions may take during a write. */
const WRITE_MS = 0.25;

export class CacheEviction {
  /** The stores of the node. The set changes as partitions move. */
  readonly #engines: ReadonlySet<Engine>;
  readonly #engine: Engine;
  readonly #memory: MemoryLimit;
  /** Evictions begin when this share of the limit is in use. */
  readonly #startShare: number;
  /** The measurement that `#updateAllowance` has last seen. Each new measurement is a new object. */
  #lastMeasurement: MemoryUse | undefined;
  /** The allowance: values are evicted while the store uses more bytes than this. */
  #allowedBytes = Number.POSITIVE_INFINITY;

  constructor(engine: Engine, memory: MemoryLimit, hasDisk: boolean, engines: ReadonlySet<Engine> = new Set([engine])) {
    this.#engines = engines;
    this.#engine = engine;
    this.#memory = memory;
    this.#startShare = hasDisk ? NEARLY_FULL + MARGIN : NEARLY_FULL;
  }

  /** Must be called before a write that needs memory. */
  admit(): void {
    this.run(timeFor(WRITE_MS));
  }

  /** Evicts values until the store is within its allowance, while there is time. Returns whether more may have to go. */
  run(hasTime: HasTime): boolean {
    const hasCaches = this.#engine.replica.caches !== undefined || this.#largestCache() !== undefined;
    if (!hasCaches) return false;
    const { use } = this.#memory;
    if (use !== this.#lastMeasurement) {
      this.#updateAllowance(use);
      const spareBytes = sumOver(this.#engines, (one) => one.usedBytes - one.eviction.dataBytes);
      this.#engine.eviction.allowedBytes = this.#allowedBytes - spareBytes - POLICY_LEAD * use.limitBytes;
    }
    if (this.#allowedBytes === Number.POSITIVE_INFINITY) return false;
    const exhausted: Caches[] = [];
    for (;;) {
      const excess = sumOver(this.#engines, ({ usedBytes }) => usedBytes) - this.#allowedBytes;
      const caches = excess > 0 ? this.#largestCache(exhausted) : undefined;
      if (caches === undefined) return false;
      // The time is checked only after progress, or else an exhausted cache could keep the others from their turn.
      if (!caches.evict(Math.min(excess, BATCH_BYTES))) exhausted.push(caches);
      else if (!hasTime()) return true;
    }
  }

  #largestCache(except?: readonly Caches[]): Caches | undefined {
    let largest: Caches | undefined;
    for (const { replica } of this.#engines) {
      const { caches } = replica;
      if (caches === undefined || except?.includes(caches) === true) continue;
      if (largest === undefined || caches.size > largest.size) largest = caches;
    }
    return largest;
  }

  /**
   * Recomputes the allowance from a new measurement. The node has several limits, one of them for the JavaScript heap,
   * and `use` describes only the limit that is closest to being reached.
   */
  #updateAllowance(use: MemoryUse): void {
    this.#lastMeasurement = use;
    if (use.kind === 'heap') {
      // Cached values live outside the heap, so a full heap is no reason to change the allowance. If the heap is below
      // `#startShare`, all other limits are too, and evictions can stop.
      if (shareOf(use) < this.#startShare) this.#allowedBytes = Number.POSITIVE_INFINITY;
      return;
    }
    // The store has allocated `bytes`. Of these, `reusableBytes` were freed by deletions, and do not count as used.
    const bytesOutsideStore = use.usedBytes - sumOver(this.#engines, (one) => one.bytes - one.reusableBytes);
    const allowed = (this.#startShare - MARGIN) * use.limitBytes - bytesOutsideStore;
    // Below `#startShare`, the allowance only grows: the measurement may include garbage, so `allowed` may be too low.
    if (shareOf(use) >= this.#startShare || allowed > this.#allowedBytes) this.#allowedBytes = allowed;
  }
}
