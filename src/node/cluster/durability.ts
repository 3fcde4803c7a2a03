/**
 * Holds back the answers to writes that must first reach other nodes or this node's disk (the option `durable`).
 *
 * A node numbers its own writes; such a number is a dot. A client's batch of writes is answered once enough regions, or
 * the disk, have everything up to the node's last dot after that batch. Dots increase, so among writes that wait for
 * the same copies, the oldest is always answered first.
 *
 * Example: a batch with `durable: 1` ends with dot 17 of this node. It is answered as soon as one other region has
 * acknowledged dot 17 or a later one.
 *
 * A *waiter* is a client connection or a promise. An SDK client numbers its writes too, independently of the dots. Each *entry* of the
 * queue holds a range of these numbers, and the dot for which the range waits.
 *
 * Invariant: each waiter has at most MAX_PENDING_ANSWERS entries.
 */
import { MerganserError } from '../../base/error.js';
import { MAX_PENDING_ANSWERS } from '../../base/limits.js';
import { ON_DISK, ON_REPLICA } from '../../protocol/request.js';
import type { AnswerGate } from '../storage/answer-gate.js';

/** Reports how far the writes of this node have reached other regions and its own disk. */
export interface Copies {
  /** The number of other regions that have acknowledged all of this node's writes up to `dot`. */
  countRegionsCovering(dot: number): number;
  /** The other regions that have a member, whether it is up or not. */
  readonly otherRegions: readonly string[];
  /** Like `countRegionsCovering`, for the other processes in this node's region. */
  countLocalCovering(dot: number): number;
  /** The most that `countForWait` can reach with the present links. */
  readonly confirmable?: number;
  /** Whether another process in this node's region holds the same keys, whether it is up or not. */
  readonly hasLocalReplica: boolean;
  /** Whether new writes are in memory only, although the node has a data folder. */
  readonly hasDiskFailed: boolean;
  /** Whether all of this node's writes up to `dot` are on its disk. Undefined if the node has no data folder. */
  readonly isOnDisk: ((dot: number) => boolean) | undefined;
  /** Every answer to a write waits for it. Undefined if the node has no data folder. */
  readonly answerGate?: AnswerGate | undefined;
  /** Lets `answerDurable` run as soon as the gate has opened for `dot`. */
  requestWrite?(dot: number): void;
  /** Requests an fsync as soon as possible. */
  requestSync(): void;
  /** Asks the peers not to delay their acknowledgements. */
  requestAcks?(): void;
}

/** The copies that WAIT counts: other regions, or other nodes if the cluster has only one region. */
export function countForWait(copies: Copies, dot: number): number {
  return copies.otherRegions.length > 0 ? copies.countRegionsCovering(dot) : copies.countLocalCovering(dot);
}

/** The level at which `countForWait` reaches `count`. It is negative, so no message can contain it. */
export function levelOfWait(count: number): number {
  return -count;
}

/** Decides whether a write is as durable as requested. `durable` comes from `levelOf` or `levelOfWait`. */
export function isDurable(copies: Copies, durable: number, dot: number): boolean {
  if (dot > (copies.answerGate?.confirmed ?? dot)) return false;
  if (durable < 0) return countForWait(copies, dot) >= -durable;
  if (durable === ON_REPLICA) return copies.countLocalCovering(dot) > 0;
  return durable === ON_DISK ? copies.isOnDisk?.(dot) === true : copies.countRegionsCovering(dot) >= durable;
}

/**
 * The error for a write that would wait for ever, because it requires more other regions than the cluster has, or a
 * disk that the node does not use. Regions that are down count, because they receive the write when they return.
 */
function unreachableDurability(durable: number, copies: Copies): MerganserError | undefined {
  if (durable === ON_DISK) {
    if (copies.isOnDisk !== undefined) return undefined;
    const message =
      "durable: 'disk' needs a data folder, and this node keeps its data in memory only: start it with --data DIR";
    return new MerganserError('NO_DATA_FOLDER', message);
  }
  if (durable === ON_REPLICA) {
    if (copies.hasLocalReplica) return undefined;
    const cause = "durable: 'replica' needs a second node with this key in the same region";
    return new MerganserError('NO_SECOND_COPY', `${cause}: start one with --join; with partitions, use --copies 2`);
  }
  const others = copies.otherRegions;
  if (durable <= others.length) return undefined;
  const available = others.length === 0 ? 'no other region' : `only ${others.join(', ')}`;
  const message = `durable: ${durable} needs ${durable} other region${durable === 1 ? '' : 's'}, and this node knows ${available}`;
  const remedy = 'start a node elsewhere with merganser start --region NAME --join URL, or use a smaller number';
  return new MerganserError('TOO_FEW_REGIONS', `${message}: ${remedy}`);
}

/** A client connection with writes that wait to become durable. */
export interface DurabilityWaiter {
  /** Called when the writes `from` to `to` have the required copies. */
  becameDurable(from: number, to: number): void;
}

/** The writes `from` to `to`, in the client's numbering. They wait until the node's `dot` has the required copies. */
interface Entry {
  readonly dot: number;
  readonly waiter: DurabilityWaiter;
  from: number;
  to: number;
}

export class DurabilityQueue {
  /** Waiting entries by the required copies (`durable`), oldest first. */
  readonly #queues = new Map<number, Entry[]>();
  /** The number of entries of each waiter. */
  readonly #counts = new Map<DurabilityWaiter, number>();
  readonly copies: Copies;

  constructor(copies: Copies) {
    this.copies = copies;
  }

  get hasWaiters(): boolean {
    return this.#counts.size > 0;
  }

  /** Resolves once the present writes may be answered without `durable`. Undefined if they may be now. */
  written(): Promise<void> | undefined {
    return this.copies.answerGate?.written();
  }

  /** The error if `durable` can never be met. */
  refusal(durable: number): MerganserError | undefined {
    return unreachableDurability(durable, this.copies);
  }

  /** Calls `waiter.becameDurable(from, to)` once `dot` is as durable as required. Errors: QUEUE_FULL. */
  wait(durable: number, dot: number, waiter: DurabilityWaiter, from: number, to: number): void {
    const queue = this.#queues.get(durable) ?? [];
    const last = queue.at(-1);
    // Example: the writes 4 to 6 extend the entry for 1 to 3 if they wait for the same dot.
    const isAdjacent = last !== undefined && from <= last.to + 1 && to >= last.from - 1;
    if (isAdjacent && last.waiter === waiter && last.dot === dot) {
      last.from = Math.min(last.from, from);
      last.to = Math.max(last.to, to);
      return;
    }
    const count = this.#counts.get(waiter) ?? 0;
    if (count >= MAX_PENDING_ANSWERS) {
      throw new MerganserError('QUEUE_FULL', `${count} answers already wait for copies`);
    }
    if (durable === ON_DISK) this.copies.requestSync();
    else if (durable !== 0) this.copies.requestAcks?.();
    if (durable !== ON_DISK) this.copies.requestWrite?.(dot);
    this.#counts.set(waiter, count + 1);
    this.#queues.set(durable, queue);
    queue.push({ dot, waiter, from, to });
  }

  /** Answers the writes that have become durable. Polled after each step of the node's main loop (driver.ts). */
  answerDurable(): void {
    for (const [durable, queue] of this.#queues) {
      const firstPending = queue.findIndex(({ dot }) => !isDurable(this.copies, durable, dot));
      const count = firstPending === -1 ? queue.length : firstPending;
      if (count === 0) continue;
      for (const { waiter, from, to } of queue.splice(0, count)) {
        const left = (this.#counts.get(waiter) ?? 0) - 1;
        if (left > 0) this.#counts.set(waiter, left);
        else this.#counts.delete(waiter);
        waiter.becameDurable(from, to);
      }
      if (queue.length === 0) this.#queues.delete(durable);
    }
  }

  /** Removes the entries of a lost connection. The client requests the answers again when it reconnects. */
  forget(waiter: DurabilityWaiter): void {
    if (!this.#counts.delete(waiter)) return;
    for (const [durable, queue] of this.#queues) {
      const others = queue.filter((entry) => entry.waiter !== waiter);
      if (others.length === 0) this.#queues.delete(durable);
      else this.#queues.set(durable, others);
    }
  }
}
