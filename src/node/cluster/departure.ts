/**
 * Delays the stop of a node until its data is safe. A node that leaves its cluster, or stops without having all data on
 * disk, waits until another member that keeps running has everything (sync/membership/handover.ts).
 *
 * Each other member is either a *receiver* (it has a link to this node, and keeps running) or *absent* (it has no link,
 * or is about to stop as well). The node waits for:
 *
 *   a receiver                       until `linkedMs` after the request to stop
 *   a receiver that is catching up   until `transferMs`, if that is later
 *   an absent member                 until `absentMs`. It may be restarting: a shell loop or `docker restart` stops the
 *                                    next node while the previous one is still starting
 *   a member that stops as well      only for RETURN_MS, because an operator is probably shutting down the cluster
 *
 * Example: `us` and `eu` keep their data in memory only, and `eu` is restarting when `us` is told to stop. `us` serves
 * until `eu` is back and has all data, or until its timeout.
 *
 * This class also has a second wait, for object storage: changed objects should reach their *backing store* (S3 or a
 * folder) before the node stops (`uploadBacklog`, `finishUploads`). The first wait does not cover that, because the
 * bytes of objects are not replicated data.
 */
import { hasDotsBeyond } from '../../crdt/merge/chain.js';
import { VersionVector } from '../../crdt/version-vector.js';
import type { Objects } from '../../objects/index.js';
import { INTERNAL } from '../../store/replica/cells/cells.js';
import type { Engine } from '../../store/engine.js';
import type { Handover } from '../../sync/membership/handover.js';
import { endsWithApplication, hasLeftOrWasEvicted, type MemberRow } from '../../sync/membership/member-table.js';
import type { Member } from '../../sync/membership/member.js';
import type { Replicator } from '../../sync/replicator.js';
import type { Driver } from './driver.js';
import { describeLacking } from './cluster.js';
import type { NodeLog } from '../runtime/log.js';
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
  /** The copy of a partition needs no minimum stay, because it is deleted only after a staying copy has confirmed. */
  readonly isCopy?: boolean;
  /** Whether a member is another thread of this process, and so cannot keep the data. */
  readonly isSibling?: (node: string) => boolean;
}

export class Departure {
  readonly #options: DepartureOptions;
  /** When the present wait last logged its reason. */
  #loggedAt = Number.NEGATIVE_INFINITY;
  /** When `#decideWait` last saw a receiver that was catching up. */
  #catchUpSeenAt = Number.NEGATIVE_INFINITY;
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
    // The version vector of the data to hand over. Later writes do not prolong the wait.
    const vv = store.replica.vv.clone();
    this.#loggedAt = Number.NEGATIVE_INFINITY;
    // The minimum stay serves to notice members that become absent, so it need not exceed the timeout for them.
    const minStayMs = this.#options.isCopy === true ? 0 : Math.min(timeouts.absentMs, MIN_STAY_MS);
    let isSafe = false;
    await waits.waitUntil(() => {
      // Divides the members into receivers and absent ones. `isDone` means that a receiver has confirmed all of `vv`.
      const handover = replicator.handover(vv, isLeaving, this.#options.isSibling);
      const isMinStayOver = this.#now() - timeouts.requestedAt >= minStayMs;
      isSafe = this.#hasNothingToLose || (handover.isDone && isMinStayOver);
      this.waitReason = isSafe ? undefined : this.#decideWait(handover, vv, timeouts);
      if (this.waitReason === undefined) return true;
      if (!handover.isDone && this.#tryStartLogInterval())
        log.info({ lacking: describeLacking(replicator.membership, vv) }, this.waitReason);
      return false;
    });
    return isSafe;
  }

  /**
   * Whether a stop would lose writes that the cluster expects to keep: changes of keys that no member has confirmed. A
   * node without other servers, or whose members have all stopped since `requestedAt`, is meant to discard its data.
   * Cost: visits every cell, unless the members have confirmed all writes.
   */
  wouldLoseWrites(requestedAt: number): boolean {
    const { members, table } = this.#options.replicator.membership;
    const { replica } = this.#options.store;
    const { cells, slots } = replica;
    const others = [...members.others()].filter(({ node }) => this.#options.isSibling?.(node) !== true);
    const expectsData = ({ node, stoppedAt }: Member): boolean =>
      !endsWithApplication(table.get(node) as MemberRow) && (stoppedAt === undefined || stoppedAt <= requestedAt);
    const confirmed = new VersionVector();
    for (const { acknowledged } of others) confirmed.join(acknowledged);
    if (!others.some(expectsData) || confirmed.covers(replica.vv)) return false;
    replica.finishMerging();
    let isFound = false;
    cells.forEach((cell) => {
      if (isFound || !hasDotsBeyond(slots, cells.head(cell), confirmed)) return;
      // The node itself changes reserved keys, gauges and presences whenever a member or a client goes away.
      const key = replica.keyCellOf(cell);
      isFound = !cells.hasFlag(key, INTERNAL) && replica.type(key).dependsOnLiveness !== true;
    });
    return isFound;
  }

  /**
   * Waits until the object changes made before this call are uploaded to their backing stores, or until the deadline.
   * Returns the buckets in which some of these uploads are still pending.
   * @param deadline by `Driver.now`
   * @param minMs the minimum timeout, which applies even if the deadline has passed
   */
  async uploadBacklog(objects: Objects, deadline: number, minMs: number): Promise<string[]> {
    // Start all pending uploads now. `bucketsBehind` lists the buckets in which one of them is still unfinished.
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
      if (this.#tryStartLogInterval()) log.info({}, this.waitReason);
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

  /** Rate limit for the log. If LOG_MS has passed, starts a new interval and returns true: the caller may log. */
  #tryStartLogInterval(): boolean {
    if (this.#now() - this.#loggedAt < LOG_MS) return false;
    this.#loggedAt = this.#now();
    return true;
  }

  /** Whether no data can be lost: the store is empty, or the cluster takes no more data from this process. */
  get #hasNothingToLose(): boolean {
    const { store, replicator } = this.#options;
    const { own, ownIncarnation } = replicator.membership;
    const isEmpty = store.replica.vv.dots.every((writes) => writes === 0);
    const isNameUsedByOtherProcess = ownIncarnation.duplicate !== undefined;
    // A process that its peers merely refuse (`membership.rejection`) keeps waiting, because they may accept it again.
    return hasLeftOrWasEvicted(own) || isNameUsedByOtherProcess || isEmpty;
  }

  /**
   * Applies the timeouts in the header, and updates `#catchUpSeenAt`. Returns the reason to keep waiting, or undefined
   * to give up.
   */
  #decideWait({ receivers, absent }: Handover, vv: VersionVector, timeouts: StopTimeouts): string | undefined {
    const { requestedAt, linkedMs, absentMs, transferMs = 0 } = timeouts;
    const waitedMs = this.#now() - requestedAt;
    const lacking = receivers.filter(({ acknowledged }) => !acknowledged.covers(vv));
    const catchingUp = waitedMs < transferMs ? lacking.filter((member) => this.#canTakeData(member)) : [];
    if (catchingUp.length > 0) this.#catchUpSeenAt = this.#now();
    if (receivers.length > 0 && waitedMs < linkedMs) return `handing over data to ${names(receivers)}`;
    if (catchingUp.length > 0)
      return `handing over data to ${names(catchingUp)} beyond the timeout, because no member has confirmed all of it`;
    // After a transfer, grant a grace period of `absentMs`. Either the transfer is complete and the receiver's
    // confirmation is in flight, or the link has broken and the receiver needs time to reconnect.
    const isInGracePeriod = waitedMs < transferMs && this.#now() - this.#catchUpSeenAt < absentMs;
    const someReceiverHasAll = receivers.length > lacking.length;
    if (isInGracePeriod && someReceiverHasAll) return `handing over data to ${names(receivers)}`;
    // No receiver is worth waiting for, so only an absent member can still take the data.
    if (waitedMs >= absentMs && !isInGracePeriod) return undefined;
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
    // Expect any other member back, unless its last message is too old.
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
