/**
 * Keeps a node within its memory. While memory is short, it does the following, in this order:
 *
 *   1. moves values of registers to the data folder, if there is one (spill.ts)
 *   2. evicts values of caches (cache-eviction.ts)
 *   3. refuses writes, and closes snapshots that keep much memory (memory-limit.ts)
 *
 * Two events start this work: a write of this node that needs memory (`#admit`), and each step of the driver (`check`).
 *
 * The memory for connections has a budget of its own (connection-memory.ts). The copies that snapshots make do not
 * count for the above while they borrow free memory. They are released when that is needed
 * (store/snapshots/snapshot-copies.ts).
 */
import { MerganserError } from '../../base/error.js';
import type { Engine } from '../../store/engine.js';
import type { NodeLog } from '../log.js';
import { DiskSpillFile } from '../storage/spill-file.js';
import { documentCacheBudget, leastSnapshotBudget, snapshotBudget } from './budgets.js';
import { CacheEviction } from './cache-eviction.js';
import { type FullMember, MemoryLimit } from './memory-limit.js';
import { ProcessMemory } from './process-memory.js';
import { Spill } from './spill.js';

/** A regular check of the copies can collect garbage. The pause after it is this many times its duration. */
const COPIES_PAUSE_FACTOR = 20;

export interface MemoryControlOptions {
  /** `maxMemory` of the node. */
  readonly maxBytes: number;
  /** The path of the data folder; undefined if the data is in memory only. */
  readonly folder: string | undefined;
  readonly log: NodeLog;
  /** Returns another node that is short of memory, if there is one. This node then refuses writes too. */
  readonly fullMember: () => FullMember | undefined;
}

export class MemoryControl {
  /** Measures the memory in use, and decides whether writes are refused. */
  readonly limit: MemoryLimit;
  readonly #engine: Engine;
  readonly #log: NodeLog;
  readonly #spill: Spill | undefined;
  readonly #eviction: CacheEviction;
  /** False if the application or other processes had used up the memory before the node read any data. */
  readonly #hadRoomAtStart: boolean;
  #nextCheckOfCopies = 0;

  constructor(engine: Engine, { maxBytes, folder, log, fullMember }: MemoryControlOptions) {
    this.#engine = engine;
    this.#log = log;
    // Corrects the statistics of V8: by freed memory that the store will reuse, and by memory that V8 does not count.
    const storeMemory = {
      reusable: () => engine.reusableBytes,
      uncounted: () => engine.replica.cells.recordBytes,
      borrowed: () => engine.replica.snapshotCopies.bytes,
    };
    this.limit = new MemoryLimit({
      source: new ProcessMemory(storeMemory, maxBytes),
      now: () => performance.now(),
      fullMember,
      onChange: (refusal) => {
        // `admitWrites` is a setter. Assigning it again cancels the writes that the last call of `#admit` has allowed
        // in advance, so the next write checks the memory.
        engine.admitWrites = this.#admit;
        if (refusal === undefined) log.info({ node: engine.replica.node }, 'writes are accepted again');
        else log.error({ code: refusal.code }, `writes are refused: ${refusal.message}`);
      },
    });
    this.#hadRoomAtStart = folder === undefined || this.limit.missingBytes(0) === 0;
    this.#eviction = new CacheEviction(engine, this.limit, folder !== undefined);
    this.#spill = folder === undefined ? undefined : new Spill(engine, this.limit, new DiskSpillFile(folder));
    engine.admitWrites = this.#admit;
    engine.replica.isMemoryFull = () => this.limit.isFullNow();
    engine.replica.isHeapExhausted = () => this.limit.isHeapExhausted();
    engine.replica.exhaustsProcess = (grownBytes) => {
      engine.replica.snapshotCopies.makeRoom();
      return this.limit.exhaustsProcess(grownBytes, this.releasableBytes);
    };
    engine.replica.makeRoomFor = (bytes) => this.#makeRoomFor(bytes);
    engine.replica.checkRoomFor = (bytes) => this.limit.checkRoomFor(bytes);
    engine.replica.checkRoomForCommand = (held, needed) => this.limit.checkRoomForCommand(held, needed);
    engine.replica.checkLastRoomForCommand = (held, needed) => this.limit.checkRoomForCommand(held, needed, true);
    engine.replica.documentCacheBytes = Math.min(engine.replica.documentCacheBytes, documentCacheBudget(maxBytes));
    this.#limitSnapshots(maxBytes);
  }

  /**
   * Memory that the node can release when it is needed: the values that can move to disk, or the values of caches. The
   * larger amount counts, because one value can be both.
   */
  get releasableBytes(): number {
    return Math.max(this.#spill?.movableBytes ?? 0, this.#engine.replica.caches?.bytes ?? 0);
  }

  /** Frees memory if it is short. Must be called regularly, because writes of other regions do not pass `#admit`. */
  check(): void {
    const { beforeImages, snapshotCopies } = this.#engine.replica;
    this.#checkCopies();
    this.limit.check();
    this.#spill?.step();
    this.#eviction.step();
    if (!this.limit.isFull) return;
    beforeImages.limitKeptBytes(snapshotCopies.harmlessBytes);
    snapshotCopies.shrink();
  }

  /**
   * Like `check`, between two records of the data folder. A node that was full must start again, so this fails only
   * when the process is about to end. Errors: OUT_OF_MEMORY.
   */
  checkWhileLoading(): void {
    this.check();
    const { limit } = this;
    if (limit.hasRoomFor(0)) return;
    if (limit.isHeapExhausted() || (this.#hadRoomAtStart && limit.missingBytes(-this.releasableBytes) > 0))
      throw new MerganserError('OUT_OF_MEMORY', 'there is no memory for the next record');
  }

  /** Problems for the operator. */
  problems(): string[] {
    return [...this.limit.problems(this.releasableBytes), ...(this.#spill?.problems() ?? [])];
  }

  close(): void {
    this.#spill?.close();
  }

  /**
   * The store calls this before a write that needs memory. Returns how many more writes may follow before the next
   * call. Errors: OUT_OF_MEMORY.
   */
  readonly #admit = (): number => {
    this.#spill?.admit();
    this.#eviction.admit();
    return this.limit.admit();
  };

  /** Releases copies of snapshots if data needs their memory. */
  #checkCopies(): void {
    const began = performance.now();
    if (began < this.#nextCheckOfCopies) return;
    this.#engine.replica.snapshotCopies.makeRoom();
    const now = performance.now();
    this.#nextCheckOfCopies = now + COPIES_PAUSE_FACTOR * (now - began);
  }

  /** Errors: OUT_OF_MEMORY. */
  #makeRoomFor(bytes: number): void {
    const { snapshotCopies } = this.#engine.replica;
    // First, so that no copy is released in vain.
    this.limit.checkRoomFor(bytes);
    const borrowedBytes = snapshotCopies.bytes;
    snapshotCopies.makeRoom(bytes);
    // Collects the released copies.
    if (snapshotCopies.bytes < borrowedBytes) this.limit.checkRoomFor(bytes);
  }

  /** Open snapshots use memory for the earlier states of changed data, and for copies of the keys that they read. */
  #limitSnapshots(maxBytes: number): void {
    const { beforeImages, snapshotCopies } = this.#engine.replica;
    snapshotCopies.harmlessBytes = leastSnapshotBudget(maxBytes);
    snapshotCopies.missingBytes = (bytes) => this.limit.missingBytes(bytes);
    snapshotCopies.missingBytesWithGarbage = (bytes) => this.limit.missingBytesWithGarbage(bytes);
    // An export that has begun cannot tell its reader the reason.
    snapshotCopies.onFailedRead = (bytes) => {
      const message = `memory is short: ended an export or read whose copy of a key took ${Math.round(bytes / 1e6)} MB`;
      this.#log.warn({ code: 'OUT_OF_MEMORY' }, message);
    };
    beforeImages.limitBytes = snapshotBudget(maxBytes);
    beforeImages.onForcedClose = ({ bytes }) => {
      const message = `memory is short: closed a snapshot that took ${Math.round(bytes / 1e6)} MB`;
      this.#log.warn({ code: 'SNAPSHOT_CLOSED' }, message);
    };
  }
}
