/**
 * Measures the time that the node works for one client. The client's *share* is a time slice of `TURN_MS`. When the
 * share is used up, the connection pauses so that other clients are served, and a new share begins.
 *
 * The connection wraps all work in `beginWork` and `endWork`. In between, it calls `beginBatch` for each message and
 * `countOperation` after each operation. If that returns true, `renewIfUsedUp` decides whether to pause.
 *
 * A pause within a batch (the operations of one message) makes a part of its writes visible before the rest. Ordinary
 * batches should stay whole, also when the system suspends the process for some milliseconds. So operations are timed
 * in small groups, and a single slow group causes no pause. The share is checked only:
 *
 *   - after two slow groups in a row
 *   - after groups that took `CHECK_MS` together
 *   - after `UNCHECKED_OPERATIONS` operations
 *   - after an operation for which `checkNext` was called
 *
 * Example: a batch has 100 increments, and the system suspends the process for 20 ms in the middle of it. Only one
 * group is slow, so the batch stays whole. In a batch of operations of 0.9 ms each, the first two groups are slow, and
 * the client pauses after 8 operations.
 */
import { performance } from 'node:perf_hooks';
import { TURN_MS, type TurnQueue } from './turn-queue.js';

/** Number of fast operations after which the time is checked. */
const UNCHECKED_OPERATIONS = 1024;
/** Milliseconds after which a group of operations counts as slow. */
const SLOW_MS = 1;
/** The time is checked after groups that took this long together. */
const CHECK_MS = 4;
/** Number of operations that are timed together. */
const GROUP_OPERATIONS = 4;

export class TurnShare {
  readonly #turns: TurnQueue;
  /** The time used of the current share, excluding the work since `#workBegan`. */
  #usedMs = 0;
  /** When `beginWork` was last called, or when the share was renewed during that work. */
  #workBegan = 0;
  /** Operations until the next check of the time. */
  #operationsUntilCheck = UNCHECKED_OPERATIONS;
  /** Operations until the end of the group. */
  #groupLeft = GROUP_OPERATIONS;
  #groupBegan = 0;
  #wasGroupSlow = false;
  /**
   * The total time of the groups since the last check. Each group counts as at most `SLOW_MS`, because a slow group may
   * only mean that the process was suspended.
   */
  #groupsMs = 0;

  /** @param turns adds up the time that all clients use in a turn */
  constructor(turns: TurnQueue) {
    this.#turns = turns;
  }

  /** Milliseconds since the last work for this client began; undefined before the first. */
  get idleMs(): number | undefined {
    return this.#workBegan === 0 ? undefined : performance.now() - this.#workBegan;
  }

  /** Starts measuring some work for this client. */
  beginWork(now: number = performance.now()): void {
    this.#workBegan = now;
  }

  /** Adds the work since `beginWork` to the used time. */
  endWork(now: number = performance.now()): void {
    const ms = now - this.#workBegan;
    this.#usedMs += ms;
    this.#turns.countTime(ms);
  }

  /** Ends the work, and begins a new share if the present one is used up. Returns whether it was used up. */
  endWorkAndRenew(): boolean {
    this.endWork();
    if (this.#usedMs < TURN_MS) return false;
    this.#usedMs = 0;
    return true;
  }

  /** Starts a batch, as a part of the current work. */
  beginBatch(): void {
    this.#operationsUntilCheck = UNCHECKED_OPERATIONS;
    this.#groupLeft = GROUP_OPERATIONS;
    this.#groupBegan = this.#workBegan;
    this.#groupsMs = 0;
    this.#wasGroupSlow = false;
  }

  /** Counts an operation of the batch. Returns whether to check the time now. */
  countOperation(): boolean {
    if (--this.#groupLeft === 0) this.#endGroup();
    return this.countQuickOperation();
  }

  /** Like `countOperation`, for an operation that is always fast. Skips reading the clock, which would add 10%. */
  countQuickOperation(): boolean {
    return --this.#operationsUntilCheck <= 0;
  }

  /** Makes `countOperation` request a check after the current operation. */
  checkNext(): void {
    this.#operationsUntilCheck = 0;
  }

  /** If the share is used up, begins a new one and returns true. The caller must then pause the client. */
  renewIfUsedUp(now: number = performance.now()): boolean {
    this.#operationsUntilCheck = UNCHECKED_OPERATIONS;
    this.#groupsMs = 0;
    const hasTimeLeft = this.#usedMs + now - this.#workBegan < TURN_MS;
    if (hasTimeLeft) return false;
    this.#turns.countTime(now - this.#workBegan);
    this.#usedMs = 0;
    this.#workBegan = now;
    return true;
  }

  /** Requests a check after two slow groups in a row, or after groups that took `CHECK_MS` together. */
  #endGroup(): void {
    const now = performance.now();
    const ms = now - this.#groupBegan;
    const isSlow = ms > SLOW_MS;
    this.#groupsMs += Math.min(ms, SLOW_MS);
    if ((isSlow && this.#wasGroupSlow) || this.#groupsMs >= CHECK_MS) this.checkNext();
    this.#wasGroupSlow = isSlow;
    this.#groupLeft = GROUP_OPERATIONS;
    this.#groupBegan = now;
  }
}
