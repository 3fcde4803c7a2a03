/** Lets totals use only the memory that writes do not need. Views can be built again, and refused writes cannot. */
import type { Engine } from '../../store/engine.js';
import { FULL } from './memory-gauge.js';
import type { MemoryLimit } from './memory-limit.js';

const GROW_BELOW = FULL - 0.07;
const SHRINK_FROM = FULL - 0.03;
/** Releasable memory counts as free only up to this share of the limit, because releasing it takes time. */
const MAX_RELEASABLE_SHARE = 0.05;
/** The pause after a garbage collection that has made no room. */
const COLLECTION_PAUSE_MS = 5000;

export class TotalsRoom {
  readonly #limit: MemoryLimit;
  readonly #engines: ReadonlySet<Engine>;
  readonly #releasableBytes: () => number;
  #mayCollectAt = 0;

  /** @param engines all stores of the node */
  constructor(limit: MemoryLimit, engines: ReadonlySet<Engine>, releasableBytes: () => number) {
    this.#limit = limit;
    this.#engines = engines;
    this.#releasableBytes = releasableBytes;
  }

  readonly hasRoom = (bytes: number): boolean => {
    const share = GROW_BELOW + this.#releasableShare;
    if (this.#limit.staysBelow(share, bytes)) return true;
    for (const { openTotals } of this.#engines) if (openTotals.endIdleViews()) this.#mayCollectAt = 0;
    if (performance.now() < this.#mayCollectAt) return false;
    if (this.#limit.staysBelow(share, bytes, /* collects */ true)) return true;
    this.#mayCollectAt = performance.now() + COLLECTION_PAUSE_MS;
    return false;
  };

  /** Called regularly, and before a write would be refused. */
  shrinkIfShort(): void {
    const limit = this.#limit;
    while (limit.share >= SHRINK_FROM && (limit.isFull || limit.share - this.#releasableShare >= SHRINK_FROM)) {
      let hasShrunk = false;
      for (const { openTotals } of this.#engines) if (openTotals.shrink()) hasShrunk = true;
      if (!hasShrunk) return;
      limit.measureAfterRelease();
      limit.forgetPeak();
    }
  }

  get #releasableShare(): number {
    return Math.min(MAX_RELEASABLE_SHARE, this.#releasableBytes() / this.#limit.use.limitBytes);
  }
}
