/**
 * Promises that wait for replication: until the writes of a session are visible here, until other regions have this
 * node's writes, or until everything acknowledged elsewhere has arrived. The driver checks all conditions once per
 * step. Each wait has a timeout, and keeps the process alive until then. The error of the timeout names the missing
 * writes.
 */
import { clearTimeout, performance, setTimeout } from '../runtime/real-time.js';
import { onAbort } from '../../base/abort.js';
import { checkBoolean, checkDuration } from '../../base/argument.js';
import { MerganserError } from '../../base/error.js';
import { MAX_TIMER_MS } from '../../base/limits.js';
import { type Copies, DurabilityQueue, isDurable } from './durability.js';
import { awaitsAnotherNode, type Durability, levelOf } from '../../protocol/request.js';
import type { Engine } from '../../store/engine.js';
import type { TokenDot } from '../../store/replica/tokens/dot-codec.js';
import type { Barrier } from '../../sync/replication/barrier.js';
import { readableNameOf, type ReadableName } from '../../store/replica/cells/cell-path.js';
import type { ComparisonResult } from '../../sync/scrub/comparison.js';
import { type RequestedComparison, readable } from '../../sync/scrub/scrub.js';
import { RIGHTS_MS, RightsRetry } from './rights-retry.js';

export interface WaitOptions {
  /** Timeout in milliseconds; 10,000 by default. */
  readonly timeoutMs?: number;
  /** Aborts the wait; it rejects with the signal's reason. */
  readonly signal?: AbortSignal;
}

/** The keys of `WaitOptions`, with which `checkKnown` rejects unknown options. */
export const WAIT_OPTION_KEYS: Readonly<Record<keyof WaitOptions, true>> = { timeoutMs: true, signal: true };

export interface KeyedWaitOptions extends WaitOptions {
  /** With partitions: selects the store, as in `node.storeOf(key)`. */
  readonly key?: string;
}

export interface AcquireOptions extends KeyedWaitOptions {
  /** Refuses as soon as the reachable members confirm that a bounded counter has no room, instead of waiting for some. */
  readonly failFast?: boolean;
  /** Also waits for these copies of the write, as a `durableOnly` counter requires. After TIMEOUT, the write is done. */
  readonly durable?: Durability;
}

export interface VerifyOptions extends WaitOptions {
  /** Also repairs differences whose cause can only be guessed. */
  readonly repair?: boolean;
}

export interface Fresh {
  /** Sorted names of the regions in which a node could not be reached, or did not deliver all its writes in time. */
  readonly unreachable: readonly string[];
}

export interface CatchUp extends Fresh {
  /** The number of other regions in which a node has answered, and delivered its writes. */
  readonly reached: number;
  /** Whether a linked member did not deliver its writes in time. */
  readonly hasTimedOut: boolean;
}

/** The parts of the replicator that waits need. */
export interface Replication extends Copies {
  /** Asks all members for their version vectors. The barrier is over once this node has all writes that they name. */
  beginBarrier(): Barrier;
  endBarrier(barrier: Barrier): void;
  /** Requests a comparison of replicas with every member. Each gets its `outcome` when it ends. */
  compareAll(repair: boolean): readonly RequestedComparison[];
  withdrawComparisons(comparisons: readonly RequestedComparison[]): void;
  /** Whether every linked peer has acknowledged everything. */
  readonly isQuiet: boolean;
}

/** The result of a comparison with one peer. */
export interface Verification {
  readonly node: string;
  readonly region: string;
  readonly state: 'equal' | 'DIFFERENT' | 'not comparable yet';
  /** The reason why the data is not comparable yet. */
  readonly reason: string;
  /** The compared share of the data, from 0 to 1. Data that is being written is left out. */
  readonly share: number;
  /** The first hundred cells that differ, or did before the repair, as far as their names are known. */
  readonly differing: readonly ReadableName[];
  /** The number of differing cells, including those that `differing` omits. A low estimate if many cells differ. */
  readonly count: number;
  /** Number of cells that the repair changed here. */
  readonly repaired: number;
}

/** The default timeout of most waits. */
export const DEFAULT_WAIT_MS = 10_000;
/** The interval at which `waitForToken` requests the members' version vectors while a write may be lost. */
const BARRIER_INTERVAL_MS = 500;
/** The number of different cells that a verification lists. */
export const MAX_NAMES = 100;
const UNFINISHED: ComparisonResult = {
  compared: false,
  reason: 'the comparison has not finished',
  share: 0,
  differing: [],
  differingCount: 0,
  repaired: 0,
};
/** Number of missing writes that an error names. */
const MAX_MISSING = 5;
/** The codes of the errors that waits create themselves. */
const OWN_CODES: ReadonlySet<string> = new Set(['TIMEOUT', 'LOST_WRITES', 'SHUTTING_DOWN']);

interface PendingWait {
  /** Called after each step of the driver. Returns whether the wait is over. An exception rejects the wait. */
  readonly attempt: () => boolean;
  readonly succeed: () => void;
  readonly fail: (reason: unknown) => void;
}

export class Waits {
  readonly durability: DurabilityQueue;
  /** Seeds that may have writes, and of which the member table says nothing. */
  readonly unmetSeeds: () => readonly string[];
  readonly #store: Engine;
  readonly #replication: Replication;
  readonly #pending = new Set<PendingWait>();
  #isClosed = false;

  constructor(store: Engine, replication: Replication, unmetSeeds: () => readonly string[]) {
    this.unmetSeeds = unmetSeeds;
    this.#store = store;
    this.#replication = replication;
    this.durability = new DurabilityQueue(replication);
  }

  /**
   * Resolves once this node has all writes that a session token names.
   * Errors: BAD_TOKEN, LOST_WRITES, TIMEOUT, BAD_ARGUMENT, SHUTTING_DOWN.
   */
  async waitForToken(token: string, options: WaitOptions): Promise<void> {
    const coverage = this.#store.coverageOf(token);
    let barrier: Barrier | undefined;
    let requestedAt = Number.NEGATIVE_INFINITY;
    const attempt = (): boolean => {
      const covered = coverage.check();
      if (covered === 'lost')
        throw new MerganserError('LOST_WRITES', `no node has ${describeMissing(coverage.missing)}`);
      // If the process that made a missing write has ended, the write may be lost. `coverage` can decide that only from
      // the current version vectors of all members, so request them with a barrier.
      const mayBeLost = covered === 'not yet' && coverage.lacksWriteOfEndedIncarnation;
      if (mayBeLost && performance.now() - requestedAt >= BARRIER_INTERVAL_MS) {
        requestedAt = performance.now();
        if (barrier !== undefined) this.#replication.endBarrier(barrier);
        barrier = this.#replication.beginBarrier();
      }
      return covered === 'yes';
    };
    const onTimeout = (ms: number): never => {
      throw new MerganserError('TIMEOUT', `after ${ms} ms this node still lacks ${describeMissing(coverage.missing)}`);
    };
    try {
      await this.#wait(attempt, onTimeout, options);
    } finally {
      if (barrier !== undefined) this.#replication.endBarrier(barrier);
    }
  }

  /**
   * Retries `work` while it fails with INSUFFICIENT_RIGHTS: another node must first hand over rights to a bounded
   * counter, or a document for `Collection.take`. Errors: those of `work`, SHUTTING_DOWN.
   */
  async retryWithRights<T>(work: () => T, options: AcquireOptions): Promise<T> {
    const { durable = 0 } = options;
    if (durable === 0) {
      const result = await this.#retry(work, options);
      await this.durability.written();
      return result;
    }
    const isCopied = awaitsAnotherNode(this.#reachableLevel(durable));
    const result = await this.#retry(isCopied ? () => this.#store.rights.withDurableUses(work) : work, options);
    await this.waitForCopies(durable, options);
    return result;
  }

  async #retry<T>(work: () => T, options: AcquireOptions): Promise<T> {
    const { timeoutMs = RIGHTS_MS, signal, failFast = false } = options;
    checkBoolean('failFast', failFast);
    const retry = new RightsRetry(checkDuration('timeoutMs', timeoutMs), options.timeoutMs !== undefined);
    // Lets the store recognise all attempts as coming from the same caller.
    const id = Symbol('waiter');
    for (;;) {
      signal?.throwIfAborted();
      try {
        // With `timeoutMs: 0`, `Collection.take` stops waiting for an earlier document, and may take a later one here.
        return this.#store.asWaiter({ id, timeoutMs: retry.isLast ? 0 : timeoutMs }, work);
      } catch (error) {
        const catchUpMs = failFast ? retry.catchUpAfter(error) : undefined;
        if (catchUpMs !== undefined) {
          await this.catchUp({ ...options, timeoutMs: catchUpMs });
          continue;
        }
        const pauseMs = retry.pauseAfter(error);
        if (pauseMs === undefined) throw error;
        await this.#wait(() => false, resolveAnyway, { ...options, timeoutMs: pauseMs });
      }
    }
  }

  /**
   * Resolves once this many other regions, a replica or the disk have all writes of this node so far.
   * Errors: TOO_FEW_REGIONS, NO_SECOND_COPY, NO_DATA_FOLDER, TIMEOUT, BAD_ARGUMENT, SHUTTING_DOWN.
   */
  async waitForCopies(copies: Durability, options: WaitOptions): Promise<void> {
    const level = this.#reachableLevel(copies);
    // The number of the last write of this node.
    const { dot } = this.#store;
    const onTimeout = (ms: number): never => {
      const regions = `${this.#replication.countRegionsCovering(dot)} of ${copies} other regions have acknowledged`;
      const progress = `${typeof copies === 'string' ? `the ${copies} has not confirmed` : regions} write ${dot} of this node`;
      throw new MerganserError('TIMEOUT', `after ${ms} ms ${progress}`);
    };
    let isDone = dot === 0 || isDurable(this.#replication, level, dot);
    const waiter = { becameDurable: (): void => void (isDone = true) };
    if (!isDone) this.durability.wait(level, dot, waiter, 0, 0);
    try {
      await this.#wait(() => isDone, onTimeout, options);
    } finally {
      this.durability.forget(waiter);
    }
  }

  #reachableLevel(copies: Durability): number {
    const level = levelOf(copies);
    if (!Number.isInteger(level) || level < 0)
      throw new MerganserError('BAD_ARGUMENT', `durable takes a number of regions, 'replica' or 'disk', not ${copies}`);
    // Fail at once if the wait could never end: the cluster has too few regions, or the node uses no disk.
    const refusal = this.durability.refusal(level);
    if (refusal !== undefined) throw refusal;
    return level;
  }

  /** Resolves once every linked peer has acknowledged everything, or after the timeout. Errors: SHUTTING_DOWN. */
  async waitForPeers(timeoutMs: number): Promise<void> {
    await this.waitUntil(() => this.#replication.isQuiet, timeoutMs);
  }

  /** Resolves once `attempt` returns true, or after the timeout. Errors: SHUTTING_DOWN, and the errors of `attempt`. */
  async waitUntil(attempt: () => boolean, timeoutMs: number = MAX_TIMER_MS): Promise<void> {
    await this.#wait(attempt, resolveAnyway, { timeoutMs });
  }

  /**
   * Like `waitUntil`, for a condition that needs this node to send or save its writes. The node does neither while it
   * merges a large frame, so that time does not count for the timeout.
   */
  async waitUntilSent(attempt: () => boolean, timeoutMs: number): Promise<void> {
    const isMerging = (): boolean => this.#store.replica.overlay !== undefined;
    let leftMs = timeoutMs;
    for (;;) {
      const began = performance.now();
      let wasMerging = false;
      await this.waitUntil(() => {
        if (attempt()) return true;
        wasMerging = isMerging();
        return wasMerging;
      }, leftMs);
      if (!wasMerging) return;
      // A merge has interrupted the wait. Save the remaining time, and wait out the merge without a timeout.
      leftMs = Math.max(1, Math.ceil(leftMs - (performance.now() - began)));
      await this.waitUntil(() => attempt() || !isMerging());
    }
  }

  /** Resolves once this node has all writes of the reachable members. Errors: BAD_ARGUMENT, SHUTTING_DOWN. */
  async fresh(options: WaitOptions): Promise<Fresh> {
    const { unreachable } = await this.catchUp(options);
    return { unreachable };
  }

  /** Like `fresh`, with more details. */
  async catchUp(options: WaitOptions): Promise<CatchUp> {
    const { vv } = this.#store.replica;
    const barrier = this.#replication.beginBarrier();
    try {
      await this.#wait(() => barrier.isOver(vv), resolveAnyway, options);
      const reached = this.#replication.otherRegions.filter((region) => barrier.hasWordFrom(region, vv)).length;
      return { unreachable: barrier.missing(vv), reached, hasTimedOut: !barrier.isOver(vv) };
    } finally {
      this.#replication.endBarrier(barrier);
    }
  }

  /** Compares the data of this node with that of every member. Errors: BAD_ARGUMENT, SHUTTING_DOWN. */
  async verify(repair: boolean, options: WaitOptions): Promise<Verification[]> {
    const comparisons = this.#replication.compareAll(repair);
    const areOver = (): boolean => comparisons.every(({ outcome }) => outcome !== undefined);
    try {
      // A comparison takes as long as the data requires, and ends by itself if the peer falls silent.
      await this.#wait(areOver, resolveAnyway, { timeoutMs: MAX_TIMER_MS, ...options });
      return comparisons.map(verificationOf);
    } finally {
      this.#replication.withdrawComparisons(comparisons);
    }
  }

  /** Checks all conditions; called after each step. */
  check(): void {
    this.durability.answerDurable();
    for (const waiting of this.#pending) settleIfOver(waiting.attempt, waiting);
  }

  get hasPending(): boolean {
    return this.#pending.size > 0;
  }

  /** Rejects the present waits because the node stops. */
  rejectPending(): void {
    for (const { fail } of this.#pending) fail(stoppingError());
  }

  /** Like `rejectPending`, but also rejects later waits, because the stopped driver no longer checks conditions. */
  close(): void {
    this.#isClosed = true;
    this.rejectPending();
  }

  /**
   * Resolves once `attempt` returns true. After the timeout, rejects if `onTimeout` throws, and resolves otherwise.
   */
  async #wait(attempt: () => boolean, onTimeout: (ms: number) => void, options: WaitOptions): Promise<void> {
    const { timeoutMs = DEFAULT_WAIT_MS, signal } = options;
    checkDuration('timeoutMs', timeoutMs);
    signal?.throwIfAborted();
    if (attempt()) return;
    if (this.#isClosed) throw stoppingError();
    this.#replication.requestAcks?.();
    await new Promise<void>((resolve, reject) => {
      const giveUp = (): boolean => {
        onTimeout(timeoutMs);
        return true;
      };
      const timer = setTimeout(() => settleIfOver(giveUp, waiting), timeoutMs);
      const cleanUp = (): void => {
        this.#pending.delete(waiting);
        clearTimeout(timer);
        removeAbortListener?.();
      };
      const waiting: PendingWait = {
        attempt,
        succeed: () => {
          cleanUp();
          resolve();
        },
        fail: (reason) => {
          cleanUp();
          reject(reason);
        },
      };
      this.#pending.add(waiting);
      const removeAbortListener = signal && onAbort(signal, () => waiting.fail(signal.reason));
    }).catch(rethrowWithCallerStack);
  }
}

/**
 * Rethrows the error of a wait with a new stack trace that leads to the application's `await`. The original trace shows
 * only the timer or driver step in which the error was created.
 */
function rethrowWithCallerStack(error: unknown): never {
  throw error instanceof MerganserError && OWN_CODES.has(error.code) ? error.withNewStack() : error;
}

function stoppingError(): MerganserError {
  return new MerganserError('SHUTTING_DOWN', 'the node is stopping');
}

/** The `onTimeout` of waits that resolve at their timeout instead of failing. */
function resolveAnyway(): void {}

function verificationOf({ member: { node, region }, outcome }: RequestedComparison): Verification {
  const { compared, reason, share, differing, differingCount, repaired } = outcome ?? UNFINISHED;
  const result = differing.length > 0 ? 'DIFFERENT' : 'equal';
  const state = compared ? result : 'not comparable yet';
  const names = differing.slice(0, MAX_NAMES).map((name) => readableNameOf(name, readable));
  return { node, region, state, reason, share, differing: names, count: differingCount, repaired };
}

/** Describes missing writes for an error, like `eu@1700000000000 up to 42`. */
function describeMissing(missing: readonly TokenDot[]): string {
  const named = missing.slice(0, MAX_MISSING).map(({ node, incarnation, n }) => `${node}@${incarnation} up to ${n}`);
  return named.join(', ') + (missing.length > MAX_MISSING ? ` and ${missing.length - MAX_MISSING} more` : '');
}

/** Ends a wait if the attempt succeeds or throws. */
function settleIfOver(attempt: () => boolean, { succeed, fail }: PendingWait): void {
  try {
    if (attempt()) succeed();
  } catch (error) {
    fail(error);
  }
}
