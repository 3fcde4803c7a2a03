/** Decides how much memory the unpacked elements and fields of a node's stores may take (store/replica/paging/pager.ts). */
import { NO_TIME } from '../../base/steps.js';
import type { Engine } from '../../store/engine.js';
import { background, type BackgroundTask } from '../runtime/background.js';
import type { MemorySource } from './process-memory.js';

const INTERVAL_MS = 100;
/** Unpacked cells may fill the process up to this share of its limit, which lies below those of spill and eviction. */
const MAX_SHARE = 0.5;
/** They may take this share until the node is full, so that a node with a filled cache keeps its speed. */
const GRANTED_SHARE = 0.04;
/** A restart or a full frame needs about this much for each cell until it is merged, which packing does not reduce. */
const STAGING_BYTES = 16;

/** Memory that writes must leave free, so that the store can be loaded again. */
export function reservedBytes({ replica }: Engine): number {
  return STAGING_BYTES * replica.pager.packedCells;
}

export class WorkingSet {
  readonly #engines: ReadonlySet<Engine>;
  readonly #source: MemorySource;
  #dueAt = 0;
  readonly #packing: BackgroundTask = {
    run: (hasTime) => [...this.#engines].some(({ replica }) => replica.pager.shrink(hasTime)),
  };

  constructor(engines: ReadonlySet<Engine>, source: MemorySource) {
    this.#engines = engines;
    this.#source = source;
  }

  stop(): void {
    this.#dueAt = Number.POSITIVE_INFINITY;
    background.delete(this.#packing);
  }

  /** Must be called between commands. */
  step(now: number, isFull: boolean): void {
    if (now < this.#dueAt) return;
    this.#dueAt = now + INTERVAL_MS;
    const pagers = [...this.#engines].map(({ replica }) => replica.pager).filter(({ isActive }) => isActive);
    if (pagers.length === 0) return;
    const { usedBytes, limitBytes } = this.#source.measureProcess();
    const room = (MAX_SHARE * limitBytes - usedBytes) / pagers.length;
    const granted = isFull ? 0 : (GRANTED_SHARE * limitBytes) / pagers.length;
    for (const pager of pagers)
      if (pager.step(now, Math.max(granted, pager.unpackedBytes + room), NO_TIME)) background.add(this.#packing);
  }
}
