/**
 * Moves values from memory to the data folder while memory is short, so that the node does not have to refuse writes.
 * Only the values of registers move; keys and other types stay in memory. By the share of the memory limit in use:
 *
 *   below 65 %   nothing moves
 *   from 65 %    values move until 55 % are in use; the values in large transfers from peers go to the disk at once
 *   from 75 %    the node refuses writes (memory-limit.ts), until enough has moved or was deleted
 *
 * Each write moves at least as much as it adds, so a fast writer becomes as slow as the disk instead of being refused.
 * With partitions, each store of the node moves the same share of its values.
 */
import type { HasTime } from '../../base/steps.js';
import { SpilledBytes } from '../../crdt/memory/spilled-bytes.js';
import type { Engine } from '../../store/engine.js';
import { timeFor } from '../runtime/work-clock.js';
import type { SpillStore } from './spill-store.js';
import { sumOver } from './budgets.js';
import { type MemoryLimit, NEARLY_FULL, shareOf } from './memory-limit.js';
import type { MemoryUse } from './process-memory.js';

/** Values move to disk until this share of the limit is in use. */
const TARGET_SHARE = 0.55;
/** Time that moving may take during a write. */
const WRITE_MS = 0.25;
const PAGES_PER_COMPACTION = 16;
/** Moving less than this is not worth a garbage collection. */
const RELIEF_BYTES = 1 << 20;
/** The write buffer of a partition's copy. The usual 2 MB would add up to more than small nodes have. */
const COPY_BUFFER_BYTES = 64 << 10;

export class Spill {
  readonly #engine: Engine;
  readonly #memory: MemoryLimit;
  readonly #file: SpillStore;
  readonly #spilledBytes: SpilledBytes;
  /** The measurement that `#updateExcess` has last seen. Each new measurement is a new object. */
  #lastMeasurement: MemoryUse | undefined;

  /** The spills of all stores of the node, including this one. */
  readonly #all: Set<Spill>;

  /** @param host for the copy of a partition: the spill of its node */
  constructor(engine: Engine, memory: MemoryLimit, file: SpillStore, host?: Spill) {
    this.#all = (host ? host.#all : new Set<Spill>()).add(this);
    this.#engine = engine;
    this.#memory = memory;
    this.#file = file;
    this.#spilledBytes = new SpilledBytes(file, host && COPY_BUFFER_BYTES);
    engine.useDisk(this.#spilledBytes);
  }

  /** The bytes that moving all values to disk would free; 0 while the disk is failing. */
  get movableBytes(): number {
    return this.#file.problem === undefined ? this.#engine.replica.slots.arena.bytes : 0;
  }

  /** The size of the memory-mapped files of all stores. */
  get mappedBytes(): number {
    return sumOver(this.#all, (one) => one.#file.mappedBytes ?? 0);
  }

  /** Problems for the operator. */
  problems(): string[] {
    const { problem } = this.#file;
    if (problem === undefined) return [];
    return [`DISK_FAILED: values that exceed the memory cannot be moved to the data folder: ${problem}`];
  }

  /** Must be called before a write that needs memory. The write itself also moves values (`Slots.compact`). */
  admit(): void {
    this.run(timeFor(WRITE_MS));
    if (!this.#memory.isFullNow() || this.#moveExcess() < RELIEF_BYTES) return;
    this.#memory.measureAfterRelease();
    // Values that could still move have not filled the node.
    this.#memory.forgetPeak();
  }

  /** Moves values however long that takes, because the write would otherwise be refused. Returns their bytes. */
  #moveExcess(): number {
    const onDisk = (): number => sumOver(this.#all, (one) => one.#spilledBytes.diskBytes);
    const first = onDisk();
    this.run(() => true);
    return onDisk() - first;
  }

  /** Moves values to disk until the target is reached, while there is time. Returns whether more must move. */
  run(hasTime: HasTime): boolean {
    const { use } = this.#memory;
    if (use !== this.#lastMeasurement) {
      const valueBytes = sumOver(this.#all, (one) => one.#engine.replica.slots.arena.bytes);
      for (const one of this.#all) one.#updateExcess(use, valueBytes);
    }
    return this.#spilledBytes.isMemoryShort && [...this.#all].some((one) => one.#move(hasTime));
  }

  #move(hasTime: HasTime): boolean {
    const { slots } = this.#engine.replica;
    // The arena is the memory for values. While its `excessBytes` is positive, `compact` moves values to disk.
    while (slots.arena.excessBytes > 0 && hasTime()) {
      slots.compact();
      // Moving a value has unpacked its cell.
      this.#engine.replica.pager.packSome(PAGES_PER_COMPACTION);
    }
    return slots.arena.excessBytes > 0;
  }

  close(): void {
    this.#all.delete(this);
    this.#file.close();
  }

  /**
   * Computes from a new measurement how many bytes must move. The node has several memory limits, and `use` describes
   * the one that is closest to being reached. If that is the JavaScript heap, nothing moves, because values live
   * outside the heap.
   * @param valueBytes the memory of the values in all stores
   */
  #updateExcess(use: MemoryUse, valueBytes: number): void {
    this.#lastMeasurement = use;
    const isShort = use.kind !== 'heap' && shareOf(use) >= NEARLY_FULL;
    // While this flag is set, the arena adds the size of each new value to `excessBytes`.
    this.#spilledBytes.isMemoryShort = isShort;
    const { arena } = this.#engine.replica.slots;
    const share = valueBytes === 0 ? 1 : arena.bytes / valueBytes;
    arena.excessBytes = isShort ? share * (use.usedBytes - TARGET_SHARE * use.limitBytes) : 0;
  }
}
