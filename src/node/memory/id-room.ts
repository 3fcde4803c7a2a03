/**
 * The memory for the ids of writes (store/features/ids): what the data leaves free, well before the node would refuse writes.
 *
 * A shortage stops their growth at once, but takes memory from them only slowly. A forgotten id is lost in all regions,
 * and a peak such as a large read passes.
 */
import type { MemoryUse } from './process-memory.js';

/** Shares of the limit. The distance to a full node covers the steps in which memory-gauge.ts measures. */
const CEILING = 0.68;
const URGENT = 0.7;
const GUARANTEED = 0.02;
/** Ids are freed in batches, which must not drag the budget down with them. */
const SLACK = 0.005;
const YIELDED_PER_MS = 0.0025 / 1000;
const MAX_STEP_MS = 1000;

interface Source {
  /** The same object until the next measurement. */
  use(): MemoryUse;
  idBytes(): number;
  releasableBytes(): number;
}

export class IdRoom {
  readonly #source: Source;
  readonly #maxBytes: number;
  #measured: MemoryUse | undefined;
  /** What the rest of the node left for ids at that measurement. */
  #roomBytes = 0;
  #budget: number;
  #updatedAt = 0;

  constructor(source: Source, maxBytes: number) {
    this.#source = source;
    this.#budget = this.#maxBytes = maxBytes;
  }

  /** Whether the data and the ids together are well beyond the ceiling. */
  get isExceeded(): boolean {
    const { limitBytes, usedBytes } = this.#source.use();
    return usedBytes > URGENT * limitBytes;
  }

  /** @param now of a monotonic clock */
  budgetAt(now: number): number {
    const [use, idBytes] = [this.#source.use(), this.#source.idBytes()];
    const { kind, limitBytes, usedBytes } = use;
    if (use !== this.#measured) {
      this.#measured = use;
      const releasable = kind === 'heap' ? 0 : this.#source.releasableBytes();
      this.#roomBytes = Math.max(GUARANTEED * limitBytes, CEILING * limitBytes - usedBytes + idBytes + releasable);
    }
    const yielded = YIELDED_PER_MS * limitBytes * Math.min(MAX_STEP_MS, now - this.#updatedAt);
    this.#updatedAt = now;
    this.#budget = Math.min(
      this.#maxBytes,
      Math.max(this.#roomBytes, Math.min(this.#budget, idBytes + SLACK * limitBytes) - yielded),
    );
    return this.#budget;
  }
}
