/**
 * Keeps a node within its memory. While memory is short, it does the following, in this order:
 *
 *   1. moves values of registers to the data folder, if there is one (spill.ts)
 *   2. evicts values of caches (cache-eviction.ts)
 *   3. refuses writes, and closes snapshots that keep much memory (memory-limit.ts)
 *
 * Two events start this work: a write of this node that needs memory (`#admit`), and each step of the driver (`check`).
 *
 * Connections have a separate budget (connection-memory.ts). Snapshots copy the keys that they read, and these copies
 * only borrow free memory: they do not count as used, and are released when data needs the room
 * (store/features/snapshots/snapshot-copies.ts).
 *
 * Each copy of a partition has a control of its own, which shares the measurements and all budgets of its node's.
 */
import { MerganserError } from '../../base/error.js';
import { type HasTime, NO_TIME } from '../../base/steps.js';
import { background, type BackgroundTask } from '../runtime/background.js';
import { timeFor } from '../runtime/work-clock.js';
import type { Engine } from '../../store/engine.js';
import type { NodeLog } from '../runtime/log.js';
import { type SpillKind, spillStoreIn } from './spill-store.js';
import { documentCacheBudget, leastSnapshotBudget, snapshotBudget, sumOver, idBudget } from './budgets.js';
import { CacheEviction } from './cache-eviction.js';
import { describeHeldMemory } from './held-memory.js';
import { type FullMember, MemoryLimit } from './memory-limit.js';
import { ProcessMemory } from './process-memory.js';
import { Spill } from './spill.js';
import { reservedBytes, WorkingSet } from './working-set.js';
import { Spools } from './spools.js';
import { TotalsRoom } from './totals-room.js';
import { IdRoom } from './id-room.js';
import type { MemoryChecks } from '../../store/replica/host.js';

/** `#releaseCopiesIfDue` can force a garbage collection, so it then pauses this many times as long. */
const COPIES_PAUSE_FACTOR = 20;
/** `MemoryLimit.admit` reserves this many times the largest value for each write, which covers as many stores. */
const STORES_PER_ALLOWANCE = 16;
/** Time for releasing memory after each record that is loaded. */
const LOADING_MS = 4;

export interface MemoryControlOptions {
  /** `maxMemory` of the node. */
  readonly maxBytes: number;
  /** The path of the data folder; undefined if the data is in memory only. */
  readonly folder: string | undefined;
  readonly spill?: SpillKind;
  readonly log: NodeLog;
  /** Returns another node that is short of memory, if there is one. This node then refuses writes too. */
  readonly fullMember: () => FullMember | undefined;
  /** Whether the frames of a peer are refused for lack of room. */
  readonly isPostponing?: () => boolean;
  /** For the copy of a partition: the control of its node. */
  readonly host?: MemoryControl | undefined;
}

export class MemoryControl {
  /** Measures the memory in use, and decides whether writes are refused. */
  readonly limit: MemoryLimit;
  readonly #engine: Engine;
  /** The stores that share the memory of the node: its own, and its copies of partitions. */
  readonly #engines: Set<Engine>;
  readonly #controls: Set<MemoryControl>;
  readonly #isCopy: boolean;
  /** The budget for the document caches of all stores. */
  readonly #documentCacheBytes: number;
  readonly #log: NodeLog;
  readonly #spill: Spill | undefined;
  readonly #spools: Spools;
  readonly #isPostponing: (() => boolean) | undefined;
  readonly #eviction: CacheEviction;
  readonly #workingSet: WorkingSet;
  readonly #totals: TotalsRoom;
  readonly #idRoom: IdRoom;
  /** False if the application or other processes had used up the memory before the node read any data. */
  readonly #hadRoomAtStart: boolean;
  /** The time before which `#releaseCopiesIfDue` does nothing. */
  #nextReleaseAt = 0;
  /** Whether a transfer has been staged since the node last had room. */
  #hasStaged = false;

  constructor(engine: Engine, { maxBytes, folder, spill, log, fullMember, isPostponing, host }: MemoryControlOptions) {
    this.#engine = engine;
    this.#engines = (host ? host.#engines : new Set<Engine>()).add(engine);
    this.#controls = (host ? host.#controls : new Set<MemoryControl>()).add(this);
    this.#isCopy = host !== undefined;
    this.#log = log;
    // `ProcessMemory` corrects the statistics of V8 by three amounts: free room that the store will reuse, memory that
    // V8 does not count, and memory that snapshots have only borrowed.
    const storeMemory = {
      reusable: () => sumOver(this.#engines, (one) => one.reusableBytes),
      uncounted: () => sumOver(this.#engines, (one) => one.replica.cells.recordBytes),
      borrowed: () => engine.snapshotCopies.bytes,
      mapped: () => this.#spill?.mappedBytes ?? 0,
      reserved: () => sumOver(this.#engines, reservedBytes),
      // A node that spills makes room that way. An allowance would only make it begin later.
      data: () =>
        sumOver(this.#engines, (one) => one.replica.diskBytes) > 0
          ? undefined
          : sumOver(
              this.#engines,
              ({ eviction, replica: { pager, slots } }) =>
                eviction.dataBytes - pager.unpackedBytes + slots.chunks.bytes - slots.chunks.freeBytes,
            ),
    };
    const source = new ProcessMemory(storeMemory, maxBytes);
    this.#workingSet = host ? host.#workingSet : new WorkingSet(this.#engines, source);
    this.limit = new MemoryLimit(
      {
        source,
        now: () => performance.now(),
        fullMember,
        yieldingBytes: () => this.#idBytes,
        heldMemory: () => describeHeldMemory(this.#engines),
        onChange: (refusal) => {
          // `admitWrites` is a setter. Assigning it again resets the number of writes that may skip `#admit`,
          // so the next write checks the memory.
          engine.admitWrites = this.#admit;
          if (refusal === undefined) log.info({ node: engine.replica.node }, 'writes are accepted again');
          else log.error({ code: refusal.code }, `writes are refused: ${refusal.message}`);
        },
      },
      host?.limit,
    );
    // `missingBytes(n)` is how much must be freed before `n` more bytes fit. Only `checkWhileLoading` needs this.
    this.#hadRoomAtStart = host ? host.#hadRoomAtStart : folder === undefined || this.limit.missingBytes(0) === 0;
    const hasDisk = folder !== undefined;
    this.#eviction = host ? host.#eviction : new CacheEviction(engine, this.limit, hasDisk, this.#engines);
    this.#spill =
      folder === undefined
        ? undefined
        : new Spill(engine, this.limit, spillStoreIn(folder, spill), host && host.#spill);
    this.#spools = engine.host.spools = new Spools(this.limit, folder);
    this.#isPostponing = isPostponing;
    engine.admitWrites = this.#admit;
    this.#totals = host ? host.#totals : new TotalsRoom(this.limit, this.#engines, () => this.releasableBytes);
    engine.openTotals.memory.hasRoom = this.#totals.hasRoom;
    engine.host.memory = this.#memoryChecks();
    this.#documentCacheBytes = Math.min(engine.host.documentCacheBytes, documentCacheBudget(maxBytes));
    this.#divideCaches();
    this.#idRoom = host ? host.#idRoom : this.#newIdRoom(idBudget(maxBytes));
    engine.ids.limits.budgetBytes = () => this.#idBudget();
    engine.ids.limits.isNearlyFull = () => this.#idRoom.isExceeded;
    engine.frontier.onProblem = (problem) => log.warn({}, problem);
    this.#limitSnapshots(maxBytes);
    if (host === undefined) return;
    const { snapshotCopies } = host.#engine;
    const { beforeImages } = host.#engine.replica;
    engine.snapshotCopies = snapshotCopies;
    engine.replica.beforeImages.group = beforeImages.group.add(engine.replica.beforeImages);
  }

  /**
   * Memory that the node can release when it is needed: the values that can move to disk, or the values of caches. The
   * larger amount counts, because one value can be both.
   */
  get releasableBytes(): number {
    return sumOver(this.#controls, (one) => one.#ownReleasableBytes);
  }

  /** The memory of this store that cannot be released. */
  get residentBytes(): number {
    return Math.max(0, this.#engine.usedBytes - this.#ownReleasableBytes) + reservedBytes(this.#engine);
  }

  get #ownReleasableBytes(): number {
    return Math.max(this.#spill?.movableBytes ?? 0, this.#engine.replica.caches?.bytes ?? 0);
  }

  /** Frees memory if it is short. Must be called regularly, because writes of other regions do not pass `#admit`. */
  check(mayMeasure = true): void {
    const { snapshotCopies } = this.#engine;
    const { beforeImages } = this.#engine.replica;
    if (!this.#isCopy) this.#releaseCopiesIfDue();
    this.#workingSet.step(performance.now(), this.limit.isFull);
    this.#engine.replica.orderTrees.releaseIdle();
    this.#hasStaged = this.#engine.replica.merger.stagedBytes > 0 || (this.#hasStaged && this.limit.isFull);
    if (this.#hasStaged) this.limit.forgetPeak();
    this.limit.check(mayMeasure);
    if (!this.#isCopy) this.#totals.shrinkIfShort();
    // Many copies can step in one turn of the event loop, so each takes only as much time as a write.
    if (this.#isCopy) return this.#releaseSome();
    if (this.#release(NO_TIME)) background.add(this.#releasing);
    if (!this.limit.isFull) return;
    // The node is full, so take memory back from snapshots. Limit their before-images (the earlier states of changed
    // data) to the amount that is always allowed, and give up copies of keys that may keep deleted data alive.
    beforeImages.limitKeptBytes(snapshotCopies.guaranteedBytes);
    snapshotCopies.shrink();
  }

  /**
   * Like `check`, but called between two records while the data folder is loaded. A node that was full when it stopped
   * must be able to restart, so this throws OUT_OF_MEMORY only if the process is about to crash.
   */
  checkWhileLoading(): void {
    this.check();
    this.#release(timeFor(LOADING_MS));
    const { limit } = this;
    // Room for 0 more bytes means that the node's safety reserve is still free.
    if (limit.hasRoomFor(0)) return;
    if (limit.isHeapExhausted() || this.#isProcessFilledByData())
      throw new MerganserError('OUT_OF_MEMORY', 'there is no memory for the next record');
  }

  /** Whether the loaded data takes the process beyond its limit, even if all releasable memory were freed. */
  #isProcessFilledByData(): boolean {
    // If the limit was exceeded before loading began, the data is not the cause.
    if (!this.#hadRoomAtStart) return false;
    // Passing a negative allocation counts the releasable memory as free.
    return this.limit.missingBytes(-this.releasableBytes) > 0;
  }

  /** Problems for the operator. */
  problems(): string[] {
    const held = describeHeldMemory(this.#engines);
    return [
      ...this.limit.problems(this.releasableBytes),
      ...(held === undefined ? [] : [held]),
      ...this.spillProblems(),
    ];
  }

  spillProblems(): string[] {
    const problems = this.#spill?.problems() ?? [];
    const { problem } = this.#spools;
    if (problem === undefined || this.#isPostponing?.() !== true) return problems;
    const remedy = 'free disk space there, or start the node with TMPDIR set to a folder with room';
    return [
      ...problems,
      `DISK_FAILED: a peer's data fits neither beside the old nor into a file (${problem}): ${remedy}`,
    ];
  }

  close(): void {
    background.delete(this.#releasing);
    this.#spill?.close();
    this.#spools.close();
    if (!this.#isCopy) return this.#workingSet.stop();
    const { snapshotCopies } = this.#engine;
    const { beforeImages } = this.#engine.replica;
    this.#engines.delete(this.#engine);
    this.#controls.delete(this);
    this.#divideCaches();
    beforeImages.group.delete(beforeImages);
    snapshotCopies.releaseOf((owner) => beforeImages.open.some((images) => images === owner));
  }

  #newIdRoom(maxBytes: number): IdRoom {
    return new IdRoom(
      { use: () => this.limit.use, idBytes: () => this.#idBytes, releasableBytes: () => this.releasableBytes },
      maxBytes,
    );
  }

  get #idBytes(): number {
    return sumOver(this.#engines, ({ ids }) => ids.bytes);
  }

  /** A store may exceed its equal part by what the others leave unused. */
  #idBudget(): number {
    const budget = this.#idRoom.budgetAt(performance.now());
    return Math.max(budget / this.#engines.size, budget + this.#engine.ids.bytes - this.#idBytes);
  }

  #divideCaches(): void {
    for (const { host, replica, openTotals } of this.#engines) {
      openTotals.memory.stores = this.#engines.size;
      host.documentCacheBytes = this.#documentCacheBytes / this.#engines.size;
      replica.pager.shareAmong(this.#engines.size);
      replica.slots.shareCacheAmong(this.#engines.size);
    }
  }

  /** Returns whether more is to be released. */
  #release(hasTime: HasTime): boolean {
    const mustSpill = this.#spill?.run(hasTime) === true;
    return this.#eviction.run(hasTime) || mustSpill;
  }

  /** The writes of other regions take memory without releasing any. */
  readonly #releasing: BackgroundTask = { run: (hasTime) => this.#release(hasTime), isOutrun: () => true };

  #releaseSome(): void {
    this.#spill?.admit();
    this.#eviction.admit();
  }

  /**
   * The store calls this before a write that needs memory. Returns how many more writes may follow before the next
   * call. Errors: OUT_OF_MEMORY.
   */
  readonly #admit = (): number => {
    // If memory is short, first move and evict some values. Only `limit` decides whether the write is refused.
    this.#releaseSome();
    if (this.#engine.openTotals.memory.usedBytes > 0 && this.limit.isFullNow()) this.#totals.shrinkIfShort();
    // All stores of the node write into the same free memory.
    return Math.floor(this.limit.admit() / Math.ceil(this.#engines.size / STORES_PER_ALLOWANCE));
  };

  /** The store cannot measure memory itself, so it calls these. */
  #memoryChecks(): MemoryChecks {
    // Commands that a refusal would leave half done may use the *last room*: the safety margin below the limit of the
    // process.
    const isLastRoom = true;
    return {
      isMemoryFull: () => this.limit.isFullNow(),
      isHeapExhausted: () => this.limit.isHeapExhausted(),
      exhaustsProcess: (grownBytes) => {
        this.#engine.snapshotCopies.makeRoom();
        return this.limit.exhaustsProcess(grownBytes, this.releasableBytes);
      },
      makeRoomFor: (bytes) => this.#makeRoomFor(bytes),
      checkRoomFor: (bytes) => this.limit.checkRoomFor(bytes),
      checkRoomForCommand: (held, needed) => this.limit.checkRoomForCommand(held, needed),
      checkLastRoomForCommand: (held, needed) => this.limit.checkRoomForCommand(held, needed, isLastRoom),
    };
  }

  /** Releases copies of snapshots if data needs their memory. Throttled by COPIES_PAUSE_FACTOR. */
  #releaseCopiesIfDue(): void {
    const began = performance.now();
    if (began < this.#nextReleaseAt) return;
    this.#engine.snapshotCopies.makeRoom();
    const now = performance.now();
    this.#nextReleaseAt = now + COPIES_PAUSE_FACTOR * (now - began);
  }

  /** Releases copies of snapshots until a temporary allocation of `bytes` fits. Errors: OUT_OF_MEMORY. */
  #makeRoomFor(bytes: number): void {
    const { snapshotCopies } = this.#engine;
    // This check counts the copies as free. If it throws, releasing them would not have helped.
    this.limit.checkRoomFor(bytes);
    const borrowedBytes = snapshotCopies.bytes;
    snapshotCopies.makeRoom(bytes);
    // Released copies are garbage. Check again, which collects them if their room is needed.
    if (snapshotCopies.bytes < borrowedBytes) this.limit.checkRoomFor(bytes);
  }

  /** Open snapshots use memory for the earlier states of changed data, and for copies of the keys that they read. */
  #limitSnapshots(maxBytes: number): void {
    const { snapshotCopies } = this.#engine;
    const { beforeImages } = this.#engine.replica;
    snapshotCopies.guaranteedBytes = leastSnapshotBudget(maxBytes);
    snapshotCopies.missingBytes = (bytes) => this.limit.missingBytes(bytes);
    snapshotCopies.missingBytesWithGarbage = (bytes) => this.limit.missingBytesWithGarbage(bytes);
    // Log the reason here, because an export that is already streaming cannot report it to its client.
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
