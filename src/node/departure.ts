/**
 * Delays the stop of a node until its data is safe. A node that leaves its cluster, or stops without having all data on
 * disk, waits until another member that keeps running has everything (sync/membership/handover.ts).
 *
 * A member is absent if it has no link, or is about to stop as well. The node also waits for absent members, because
 * they may return: a shell loop or `docker restart` stops the next node while the previous one is still starting.
 * Members that stop at the same time probably do not return, because an operator shuts down the whole cluster, so the
 * node waits for them only briefly. To notice their stop, a server runs for at least MIN_STAY_MS after the request.
 *
 * Example: `us` and `eu` keep their data in memory only, and `eu` is restarting when `us` is told to stop. `us` serves
 * until `eu` is back and has all data, or until its timeout.
 *
 * The bytes of objects are no part of the replicated data. node-exit.ts hands them over afterwards, and writes pending
 * uploads to their backing stores (`finishUploads`).
 */
import type { VersionVector } from '../crdt/version-vector.js';
import type { Objects } from '../objects/objects.js';
import type { Engine } from '../store/engine.js';
import type { Handover } from '../sync/membership/handover.js';
import { hasLeftOrWasEvicted } from '../sync/membership/member-table.js';
import type { Member } from '../sync/membership/member.js';
import type { Replicator } from '../sync/replicator.js';
import type { Driver } from './driver.js';
import { membersLacking } from './cluster.js';
import type { NodeLog } from './log.js';
import type { Waits } from './waits.js';

/** How long to wait for a member to receive all data, in milliseconds since the request to stop. */
export interface StopTimeouts {
  /** When `close`, `drain` or `leave` was requested, by `Driver.now`. */
  readonly requestedAt: number;
  /** How long to wait for a linked member to acknowledge all data. */
  readonly linkedMs: number;
  /** How long to wait for an absent member to return. */
  readonly absentMs: number;
  /** Extends `linkedMs` up to this time while a linked member still lacks data and is able to store it. */
  readonly transferMs?: number;
}

/** How long a member that stops together with this node may take to return. */
const RETURN_MS = 3_000;
/** The minimum time between the request and the stop, so that the node notices members that stop at the same time. */
const MIN_STAY_MS = 250;
/** Interval at which the reason for the wait is logged. */
const LOG_MS = 3_000;

export interface DepartureOptions {
  readonly store: Engine;
  readonly replicator: Replicator;
  readonly driver: Driver;
  readonly waits: Waits;
  readonly log: NodeLog;
  /** Members that were silent for longer, in milliseconds, are not expected to return. */
  readonly dropAfterMs: number;
}

export class Departure {
  readonly #options: DepartureOptions;
  /** When the present wait last logged its reason. */
  #loggedAt = Number.NEGATIVE_INFINITY;
  /** When `#whyWaiting` last saw a transfer in progress that qualifies for `transferMs`. */
  #transferringAt = Number.NEGATIVE_INFINITY;
  /** The reason why the node still runs, for logs and status. */
  waitReason: string | undefined;

  constructor(options: DepartureOptions) {
    this.#options = options;
  }

  /**
   * Waits until a member that stays has all data that this node has now, and resolves with true. Resolves with
   * false once no member can be expected to take the data. Errors: SHUTTING_DOWN.
   * @param isLeaving whether the node leaves its cluster for good
   */
  async handOver(timeouts: StopTimeouts, isLeaving = false): Promise<boolean> {
    const { store, replicator, waits, log } = this.#options;
    const vv = store.replica.vv.clone();
    this.#loggedAt = Number.NEGATIVE_INFINITY;
    // A node that does not wait for absent members need not notice their stop either.
    const minStayMs = Math.min(timeouts.absentMs, MIN_STAY_MS);
    let isSafe = false;
    await waits.waitUntil(() => {
      const handover = replicator.handover(vv, isLeaving);
      const isMinStayOver = this.#now() - timeouts.requestedAt >= minStayMs;
      isSafe = this.#hasNothingToLose || (handover.isDone && isMinStayOver);
      this.waitReason = isSafe ? undefined : this.#whyWaiting(handover, vv, timeouts);
      if (this.waitReason === undefined) return true;
      if (!handover.isDone && this.#takeLogPermit())
        log.info({ lacking: membersLacking(replicator.membership, vv) }, this.waitReason);
      return false;
    });
    return isSafe;
  }

  /**
   * Waits until the object changes made before this call are uploaded to their backing stores, or until the deadline.
   * Returns the buckets in which some of these uploads are still pending.
   * @param deadline by `Driver.now`
   * @param minMs the minimum timeout, which applies even if the deadline has passed
   */
  async uploadBacklog(objects: Objects, deadline: number, minMs: number): Promise<string[]> {
    await objects.hastenUploads();
    const bucketsBehind = objects.trackUploads();
    await this.#waitForUploads(objects, deadline, minMs, () => bucketsBehind().length === 0);
    return bucketsBehind();
  }

  /** Like `uploadBacklog`, but also waits for later changes. Under constant writes, that lasts until the deadline. */
  async finishUploads(objects: Objects, deadline: number, minMs: number): Promise<void> {
    await objects.hastenUploads();
    await this.#waitForUploads(objects, deadline, minMs, () => countUploads(objects) === 0);
  }

  async #waitForUploads(objects: Objects, deadline: number, minMs: number, isDone: () => boolean): Promise<void> {
    const { waits, log } = this.#options;
    this.#loggedAt = Number.NEGATIVE_INFINITY;
    const areUploaded = (): boolean => {
      if (isDone()) return true;
      this.waitReason = `writing ${describeChanges(countUploads(objects))} to backing stores`;
      if (this.#takeLogPermit()) log.info({}, this.waitReason);
      return false;
    };
    await waits.waitUntil(areUploaded, Math.max(minMs, deadline - this.#now()));
    this.waitReason = undefined;
  }

  /** Logs the changes of objects that this node will not upload any more, because it stops. */
  logPendingUploads(objects: Objects): void {
    const left = countUploads(objects);
    if (left === 0) return;
    const message = `stopping although backing stores lack ${describeChanges(left)}; changes that no other node has are lost`;
    this.#options.log.error({ uploads: objects.status.uploads }, message);
  }

  #now(): number {
    return this.#options.driver.now();
  }

  /** Returns whether a log line is due, and if so, starts the next interval. */
  #takeLogPermit(): boolean {
    if (this.#now() - this.#loggedAt < LOG_MS) return false;
    this.#loggedAt = this.#now();
    return true;
  }

  /** Whether no data can be lost: the store is empty, or the cluster takes no more data from this process. */
  get #hasNothingToLose(): boolean {
    const { store, replicator } = this.#options;
    // `membership.rejection` (all peers refuse this process) is not checked, because the peers may accept it again.
    const { own, ownIncarnation } = replicator.membership;
    const isEmpty = store.replica.vv.dots.every((writes) => writes === 0);
    return hasLeftOrWasEvicted(own) || ownIncarnation.duplicate !== undefined || isEmpty;
  }

  /**
   * Decides whether to keep waiting. Returns the reason, or undefined to give up. `receivers` are the linked members
   * that keep running; `absent` are all other members.
   */
  #whyWaiting({ receivers, absent }: Handover, vv: VersionVector, timeouts: StopTimeouts): string | undefined {
    const { requestedAt, linkedMs, absentMs, transferMs = 0 } = timeouts;
    const waitedMs = this.#now() - requestedAt;
    const lacking = receivers.filter(({ acknowledged }) => !acknowledged.covers(vv));
    const receiving = waitedMs < transferMs ? lacking.filter((member) => this.#canTakeData(member)) : [];
    if (receiving.length > 0) this.#transferringAt = this.#now();
    if (receivers.length > 0 && waitedMs < linkedMs) return `handing over data to ${names(receivers)}`;
    if (receiving.length > 0)
      return `handing over data to ${names(receiving)} beyond the timeout, because no member has confirmed all of it`;
    // When a transfer ends, `absentMs` starts again. Either the transfer is complete and the receiver's confirmation is
    // in flight, or the link has broken and the receiver needs time to reconnect.
    const followsTransfer = waitedMs < transferMs && this.#now() - this.#transferringAt < absentMs;
    const someReceiverHasAll = receivers.length > lacking.length;
    if (followsTransfer && someReceiverHasAll) return `handing over data to ${names(receivers)}`;
    if (waitedMs >= absentMs && !followsTransfer) return undefined;
    const expected = absent.filter((member) => this.#mayReturn(member, requestedAt));
    if (expected.length === 0) return undefined;
    return `no other node has all data: waiting for ${names(expected)} to return and take it over`;
  }

  /** Whether the member has free memory, and knows all data types that this node sends. */
  #canTakeData(member: Member): boolean {
    const [status] = this.#options.replicator.statusOf([member], this.#now());
    return status?.memory?.isFull !== true && status?.unknownType === undefined;
  }

  /** Whether an absent member is still expected back. */
  #mayReturn({ receivedAt, stoppedAt, linkId }: Member, requestedAt: number): boolean {
    const now = this.#now();
    // A member that is linked but counts as absent is about to stop as well.
    if (linkId !== undefined) return now - requestedAt < RETURN_MS;
    const hasStoppedMeanwhile = stoppedAt !== undefined && stoppedAt > requestedAt;
    if (hasStoppedMeanwhile) return now - stoppedAt < RETURN_MS;
    return now - receivedAt < this.#options.dropAfterMs;
  }
}

/** The number of object changes that wait for their upload to a backing store. */
export function countUploads({ status }: Objects): number {
  return Object.values(status.uploads).reduce((sum, { waiting }) => sum + waiting, 0);
}

function describeChanges(count: number): string {
  return count === 1 ? '1 change of an object' : `${count} changes of objects`;
}

function names(members: readonly Member[]): string {
  return members.map(({ node }) => node).join(', ');
}
