/**
 * Measures the memory of this process: the JavaScript heap against its limit (`--max-old-space-size`), and the whole
 * process against `--max-memory` and the memory of the machine or container. Only the memory that other processes
 * leave free counts as available, so that several nodes on one machine do not fill it together.
 *
 * Freed memory stays with the process as holes between used blocks. New data may not fit into them, and V8 ends the
 * process as soon as the heap has no free page left, however many holes exist. So a part of the holes counts as used:
 *
 *   in the heap    half of the holes count as used. A large allocation, such as the changes from a peer, can rely on
 *                  only a quarter of the holes (`roomBytes`)
 *   outside it     new data fits into most holes, so only a quarter of them counts as used. The holes that the
 *                  copies of snapshots have left do not count, so that a read does not leave the node full
 *
 * A snapshot copies each key that it reads. These *snapshot copies* do not count as used, because the node releases
 * them when it needs their memory.
 *
 * Example: a heap with a limit of 1,000 MB has 400 MB of objects and 200 MB of holes. 500 MB count as used, and there
 * is room for an allocation of 450 MB.
 *
 * Cost: `inUse` 1 µs, `measure` 20 µs, `collectGarbage` a millisecond for each megabyte of small objects.
 */
import { getHeapSpaceStatistics, getHeapStatistics, setFlagsFromString } from 'node:v8';
import { exposeGc, type Gc } from '../runtime/garbage-collector.js';
import { oldGenerationLimit } from './heap-limit.js';
import { residentBytes, systemMemory } from './system-memory.js';
import { publishNeed } from '../runtime/this-thread.js';
import { ReadAllowance } from './read-allowance.js';

/** Memory use, measured against one limit. */
export interface MemoryUse {
  /** The limit: the JavaScript heap, the available memory of the machine or container, or `--max-memory`. */
  readonly kind: 'heap' | 'process' | 'maxMemory';
  readonly usedBytes: number;
  readonly limitBytes: number;
  /** The number of bytes that can be allocated at once. */
  readonly roomBytes: number;
}

export interface MemorySource {
  /** Bytes in use in the heap and in external buffers, including garbage. */
  inUse(): number;
  /** Returns `measureHeap` or `measureProcess` less the allowance for reads, whichever is closer to its limit. */
  measure(): MemoryUse;
  measureHeap(): MemoryUse;
  measureProcess(): MemoryUse;
  collectGarbage(): void;
}

/** Code, stacks and native libraries. */
const PROGRAM_BYTES = 40 << 20;
/** The shares of the holes that count as used, in the heap and in the whole process. */
const HEAP_HOLES_USED = 0.5;
const PROCESS_HOLES_USED = 0.25;
/** The share of the heap's holes on which a large allocation can rely. */
const HEAP_HOLES_ALLOCATABLE = 0.25;

/**
 * Holes are attributed to released copies of snapshots only up to this share of the limit. A node that had room for
 * larger copies is far from full, even if the remaining holes count.
 */
const MAX_FOOTPRINT_SHARE = 0.25;

/** The memory of the store that V8's statistics do not show. */
interface StoreMemory {
  /** Bytes outside the heap that the store reuses for new data. */
  reusable(): number;
  /** Bytes outside the heap that V8 does not count. */
  uncounted(): number;
  /**
   * Bytes outside the heap in copies of snapshots. They are released on demand, so they count neither as used nor as
   * holes.
   */
  borrowed?(): number;
  /** Bytes of memory-mapped files. Their resident pages are page cache, which the system reclaims, and no holes. */
  mapped?(): number;
  /** Bytes that count as used, but remain room for frames. */
  reserved?(): number;
  /** Bytes of live data, which reads do not change. Without it, there is no allowance for reads. */
  data?(): number | undefined;
}

export class ProcessMemory implements MemorySource {
  readonly #store: StoreMemory;
  readonly #maxBytes: number;
  /**
   * The memory of the copies of snapshots, including the holes that released copies may have left in the process.
   * `measureProcess` raises it to the current size of the copies, and `collectGarbage` lowers it when holes have gone.
   */
  #snapshotFootprint = 0;
  readonly #readAllowance = new ReadAllowance();
  #gc: Gc | undefined;

  /** @param maxBytes the limit that the operator has set, or infinity */
  constructor(store: StoreMemory, maxBytes: number) {
    this.#store = store;
    this.#maxBytes = maxBytes;
  }

  inUse(): number {
    const { used_heap_size: heap, external_memory: external } = getHeapStatistics();
    return heap + external + this.#store.uncounted() - this.#snapshotCopyBytes;
  }

  measure(): MemoryUse {
    const heap = heapUse();
    const process = this.#withoutReads(this.measureProcess());
    return heap.usedBytes / heap.limitBytes >= process.usedBytes / process.limitBytes ? heap : process;
  }

  #withoutReads(use: MemoryUse): MemoryUse {
    const dataBytes = this.#store.data?.();
    if (dataBytes === undefined) return use;
    const heapBytes = getHeapStatistics().used_heap_size;
    const processBytes = residentBytes() - (this.#store.mapped?.() ?? 0);
    const allowance = this.#readAllowance.update({ ...use, dataBytes, heapBytes, processBytes });
    return { ...use, usedBytes: use.usedBytes - allowance };
  }

  measureHeap(): MemoryUse {
    return heapUse();
  }

  collectGarbage(): void {
    if (this.#gc === undefined) {
      this.#gc = exposeGc();
      // Otherwise V8 aborts the process after several collections that leave more than 80 % of the heap in use.
      setFlagsFromString('--no-detect-ineffective-gcs-near-heap-limit');
    }
    this.#gc();
    // V8 counts freed buffers as used until the next collection begins, so run a cheap minor collection too.
    this.#gc({ type: 'minor' });
    // Shrink the footprint if new data has filled its holes, or the system has reclaimed them. The size of the holes is
    // accurate only right after a collection.
    const holesAndCopies = residentBytes() - this.#neededBytes;
    this.#snapshotFootprint = Math.max(0, Math.min(this.#snapshotFootprint, holesAndCopies));
  }

  measureProcess(): MemoryUse {
    const needed = this.#neededBytes;
    publishNeed(needed);
    const { processBytes, availableBytes: available } = systemMemory();
    const isOperatorLimit = this.#maxBytes < available;
    const limit = isOperatorLimit ? this.#maxBytes : available;
    const earlierFootprint = Math.min(this.#snapshotFootprint, MAX_FOOTPRINT_SHARE * limit);
    this.#snapshotFootprint = Math.max(earlierFootprint, this.#snapshotCopyBytes);
    const holes = Math.max(0, processBytes - this.#snapshotFootprint - (this.#store.mapped?.() ?? 0) - needed);
    const usedBytes = needed + holes * PROCESS_HOLES_USED;
    return {
      kind: isOperatorLimit ? 'maxMemory' : 'process',
      usedBytes: usedBytes + (this.#store.reserved?.() ?? 0),
      limitBytes: limit,
      roomBytes: limit - usedBytes,
    };
  }

  /** The size that the process would have without holes and without the copies of snapshots. */
  get #neededBytes(): number {
    return this.inUse() + PROGRAM_BYTES - this.#store.reusable();
  }

  get #snapshotCopyBytes(): number {
    return this.#store.borrowed?.() ?? 0;
  }
}

function heapUse(): MemoryUse {
  const { used_heap_size: used } = getHeapStatistics();
  // The young generation (`new_…`) counts neither here nor in the limit.
  let committed = 0;
  for (const { space_name: name, space_size: size } of getHeapSpaceStatistics()) {
    if (!name.startsWith('new_')) committed += size;
  }
  const limitBytes = oldGenerationLimit();
  const holes = Math.max(0, committed - used);
  const freePages = limitBytes - used - holes;
  return {
    kind: 'heap',
    usedBytes: used + holes * HEAP_HOLES_USED,
    limitBytes,
    roomBytes: freePages + holes * HEAP_HOLES_ALLOCATABLE,
  };
}
