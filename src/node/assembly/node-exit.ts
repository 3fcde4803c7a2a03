/**
 * The three ways in which a node ends its service:
 *
 *   close   the process stops. The node may return later, as a new incarnation
 *   drain   the node serves no clients until it is restarted. It stays a member and receives the writes of others
 *   leave   the node is removed from its cluster for good
 *
 * In each case, the node first tries to hand all data to another member; departure.ts says how long it waits. It then
 * disconnects its clients, which move to other nodes. Before the process ends, it finishes the uploads of objects to
 * their backing stores, unless its disk keeps them for the next start.
 *
 * `#close` has four phases:
 *
 *   1. `#secureDataWhileServing` announces the stop, saves the data, and sends the clients to other nodes
 *   2. `#endWritesForClose` makes the last writes, and *fences* the store: it refuses all further writes
 *   3. the objects are handed over, the data is saved again, and the node closes its links with a goodbye message
 *   4. `#releaseResources` closes the data folder and the sockets
 *
 * `leave` ends with `close`. A *temporary* node, one with a new name at each start, also leaves when it is closed.
 *
 * Four things must outlive the node:
 *
 *   data      the replicated keys. `departure.handOver` waits until a member that stays has them all. It waits
 *             `linkedMs` for a connected member, and `absentMs` for a member to return
 *   rights    the node's quota for changing bounded counters. `engine.rights.handOver` gives it away, by a write
 *   objects   the bytes of stored files, which only some nodes have. `objects` copies them to other nodes
 *   uploads   changes of objects that have not reached their *backing store*, such as S3, yet
 *
 * `driver` is the node's main loop, and `endpoints` holds its sockets. The option `stopMs` is the timeout of `close`.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { MerganserError } from '../../base/error.js';
import type { HandoverOptions } from '../../objects/index.js';
import { within } from '../../system/within.js';
import {
  endsWithApplication,
  hasLeftOrWasEvicted,
  isEnding,
  type MemberRow,
} from '../../sync/membership/member-table.js';
import { describeLacking, type MemberStatus } from '../cluster/cluster.js';
import { countUploads } from '../cluster/departure.js';
import type { ResolvedOptions } from './node-options.js';
import type { NodeParts } from './node-parts.js';
import { awaitMovedShares, awaitShares, prepareHandover } from './client-handover.js';
import { DRAINED } from '../cluster/status.js';
import { keepAlive, realTimers } from '../runtime/timers.js';
import type { Meet } from '../runtime/this-thread.js';
import { CarriedData } from '../storage/carried-data.js';

/** Linked members and backing stores get at least this long to receive the last writes, even if `stopMs` is lower. */
export const LAST_WRITES_MS = 2_000;
/** The timeout for transferring data of which this node has the only copy. It extends `stopMs`, unless that is 0. */
export const ONLY_COPY_MS = 600_000;
/** The disk gets at least this long for any progress in closing its files, even if `stopMs` is lower. */
const CLOSE_DISK_MS = 30_000;
/** The pause before a stopping node retries a failed handover of objects. */
const RETRY_PAUSE_MS = 500;
/** How long a failed handover of objects is retried. */
const RETRY_WINDOW_MS = 5_000;
/** Time for the announcement that a node is drained to reach all others, in milliseconds. */
const DRAIN_NOTICE_MS = 500;
/** The timeout for each wait for a takeover of rights, or for their receiver. */
const TAKE_OVER_MS = 5_000;

const DRAINED_AND_ALONE = 'drained, but no other node serves: start one before you restart this node';

/**
 * The method of `Objects` that copies the *slices* of objects (pieces of up to 4 MB) to other nodes. `handOver` also
 * makes this node refuse further slices from other nodes.
 */
type CopyMethod = 'copyToOthers' | 'handOver';

export class NodeExit {
  readonly #name: string;
  readonly #options: ResolvedOptions;
  readonly #parts: NodeParts;
  readonly #isTemporary: boolean;
  /** The result of `close`, shared by all its callers. Never cleared. */
  #closing: Promise<void> | undefined;
  /**
   * The result of `drain`. Cleared if the drain fails, so that it can be repeated; `#isDrained` is set if it succeeds.
   */
  #draining: Promise<void> | undefined;
  /** Aborted by `close`, which takes over the handover of objects from a running drain or leave. */
  readonly #closeRequest = new AbortController();
  /** A text for `waitReason` while a drain or leave copies objects. */
  #objectProgress: string | undefined;
  #isDrained = false;
  /** Whether the node has stopped executing the requests of clients. */
  #refusesClients = false;
  /** Set by `#finishUploads` for its second phase, in which the node must not create further uploads. */
  #hasBegunLastUploads = false;
  /** The number of calls of `leave` that have not failed. */
  #activeLeaves = 0;
  /** Why a `leave` has failed after the node had sent its clients away. */
  #lateLeaveFailure: string | undefined;
  /** Set by `close` if writes or objects may have been lost. */
  closeFailure: Error | undefined;
  /** Whether `close` must put the data into `carried`, unless the data folder has all of it. */
  mustCarryData = false;
  carried: CarriedData | undefined;
  #isInFolder = false;
  /** Ends the background work of the object storage. The node sets it when that work starts. */
  stopObjects: () => void = () => undefined;

  /** @param isTemporary whether the node's name changes with each start, so that this member never returns */
  constructor(name: string, options: ResolvedOptions, parts: NodeParts, isTemporary: boolean) {
    this.#name = name;
    this.#options = options;
    this.#parts = parts;
    this.#isTemporary = isTemporary;
  }

  /** Whether the node is being closed, or was. */
  get isClosing(): boolean {
    return this.#closing !== undefined;
  }

  /** Whether the node is being closed or drained, or was. A leave counts once the node refuses its clients. */
  get hasBegun(): boolean {
    return this.isClosing || this.#draining !== undefined || this.#refusesClients;
  }

  /** Whether the node waits for its last uploads before it ends. node.ts then pauses the background work on objects. */
  get isAboutToEnd(): boolean {
    return this.#hasBegunLastUploads && (this.isClosing || this.#activeLeaves > 0);
  }

  /** The reason why the node still waits while it closes, drains or leaves; undefined if it does none of these. */
  get waitReason(): string | undefined {
    const waitReason =
      this.#parts.partitions?.stoppingReason ?? this.#parts.departure.waitReason ?? this.#objectProgress;
    if (waitReason !== undefined) return waitReason;
    if (this.#lateLeaveFailure !== undefined) return this.#lateLeaveFailure;
    if (this.#isDrained) return this.#hasServingPeer ? DRAINED : DRAINED_AND_ALONE;
    return this.hasBegun ? 'closing connections' : undefined;
  }

  /** Errors: SHUTTING_DOWN if the node is being closed, or was. */
  checkOpen(): void {
    if (this.isClosing) throw new MerganserError('SHUTTING_DOWN', `${this.#name} was closed`);
  }

  /** Stops the node. Idempotent. `keepAlive` keeps Node.js from exiting before the work is done. */
  close(): Promise<void> {
    this.#closeRequest.abort();
    this.#closing ??= keepAlive(this.#close());
    return this.#closing;
  }

  /** Ends a node whose start has failed, so that it writes nothing once its folder is unlocked. */
  async abortStart(): Promise<void> {
    const { dataFolder, driver, gracePeriods, memory, readiness } = this.#parts;
    driver.stop();
    readiness.stop();
    gracePeriods.stop();
    this.stopObjects();
    await dataFolder?.abandon();
    memory.close();
  }

  async #close(): Promise<void> {
    const { admin, dataFolder, departure, driver, engine, waits } = this.#parts;
    const requestedAt = driver.now();
    const closedError = new MerganserError('SHUTTING_DOWN', `${this.#name} was closed`);
    const { stopMs } = this.#options;
    if (this.#parts.partitions !== undefined) this.closeFailure = await this.#parts.partitions.close();
    const areObjectsAtRisk = await this.#secureDataWhileServing(requestedAt);
    // Check before the node's own last writes, which change bounded counters but lose nothing of an application.
    const areWritesAtRisk = dataFolder === undefined && departure.wouldLoseWrites(requestedAt);
    await this.#endWritesForClose(closedError);
    // Transfer the objects only after the last writes, because a service manager may kill the process during a long
    // transfer.
    if (areObjectsAtRisk) await this.#rescueObjects();
    else await this.#keepObjectsReadable(requestedAt + stopMs);
    // Until `sayGoodbye`, a member that stops as well may hand its data to this node. So the data is saved once more.
    // Data that arrives during this wait is not handed over again; only a data folder receives it, when it is closed.
    const isSaved = await this.#saveAndReplicate(requestedAt);
    admin.logDataAtRisk(isSaved);
    // An evicted node does not wait for its members, because only a successor can pass its writes on.
    const isDiscarded = this.#parts.replicator.membership.own.state === 'evicted' && !this.mustCarryData;
    if (areWritesAtRisk && (!isSaved || isDiscarded) && departure.wouldLoseWrites(requestedAt)) {
      const message =
        'no other member has confirmed the last writes; write them again, and use --data to keep such writes';
      this.closeFailure ??= new MerganserError('LOST_WRITES', message);
    }
    if (this.#isTemporary) driver.changeMembership((membership, now) => membership.announceClosed(now));
    driver.sayGoodbye();
    driver.stop();
    waits.close();
    this.#parts.decisions.stop();
    await this.#releaseResources(isSaved);
    // With partitions, this store has no keys of the application, and the status of the closed node still reads it.
    if (this.#parts.partitions === undefined) engine.refuseReads(closedError);
  }

  /**
   * Announces the stop, waits until the data is safe, and then sends the clients to other nodes. Returns whether the
   * objects must be handed over, because no disk keeps them.
   */
  async #secureDataWhileServing(requestedAt: number): Promise<boolean> {
    const { departure, driver, objects, readiness, replicator, role } = this.#parts;
    const { stopMs } = this.#options;
    readiness.stop();
    role.beginStop?.();
    driver.changeMembership((membership, now) => membership.announceStopping(now));
    // `close` may be called inside a transaction. Let the transaction end first, so that the flush below does not send
    // or save uncommitted changes.
    await Promise.resolve();
    this.#flushChanges();
    await this.#saveAndReplicate(requestedAt);
    await this.redirectClients();
    const isMember = !hasLeftOrWasEvicted(replicator.membership.own);
    // A node whose disk has the pending uploads continues them after its next start.
    const areObjectsAtRisk = isMember && !(await this.#saveToDisk());
    if (areObjectsAtRisk) await this.#finishUploads(requestedAt + stopMs);
    // Log the uploads that will not resume: no disk keeps them, or the node has left for good (`closed`).
    if (areObjectsAtRisk || replicator.membership.own.state === 'closed') departure.logPendingUploads(objects);
    this.stopObjects();
    // This node's row in the member table lists the buckets that it can upload. Withdraw them if another node can take
    // over. Otherwise keep them listed, so that nodes without the backing stores continue to refuse requests for them.
    if (objects.hasOtherUploader) driver.changeMembership((membership, now) => membership.withdrawBuckets(now));
    return areObjectsAtRisk;
  }

  /**
   * Makes the last writes, which keep this node's rights to bounded counters usable. Then refuses further writes with
   * `error`.
   */
  async #endWritesForClose(error: MerganserError): Promise<void> {
    const { digests, engine, waits } = this.#parts;
    waits.rejectPending();
    digests.stop();
    if (this.#parts.host?.isEvicted() === true) engine.rights.prepareForEviction();
    // A temporary node never returns, so it gives all rights away. Any other node keeps its rights in existing
    // counters, and passes on only its share of the rights with which new counters begin.
    if (this.#isTemporary) engine.rights.handOver();
    else engine.rights.prepareForStop();
    engine.fenceForExit(error, () => this.#parts.partitions?.publishLastWrite());
    this.#flushChanges();
    await waits.waitForPeers(LAST_WRITES_MS);
  }

  /** Releases the data folder and the sockets. @param isSaved whether the disk or another member has all data */
  async #releaseResources(isSaved: boolean): Promise<void> {
    const { endpoints, memory, role } = this.#parts;
    // Refuse new links first, because closing the folder can take seconds. A peer that reconnected meanwhile would
    // assume that this node is running again.
    endpoints.refusePeers();
    this.closeFailure = (await this.#closeDiskInTime(isSaved)) ?? this.closeFailure;
    // Values that have moved to the disk are gone after `memory.close`.
    if (this.mustCarryData && !this.#isInFolder) this.carried = await CarriedData.of(this.#parts.engine.replica);
    memory.close();
    role.stop?.();
    await endpoints.closeAll();
    this.#parts.gracePeriods.stop();
  }

  /**
   * Like `#closeDisk`, but gives up after a whole timeout without progress: a slow disk can need minutes for thousands
   * of slices. The work continues after the timeout, so the folder stays locked while it can change.
   */
  #closeDiskInTime(isSaved: boolean): Promise<MerganserError | undefined> {
    const { dataFolder, objects } = this.#parts;
    const { log, stopMs } = this.#options;
    const timeoutMs = Math.max(stopMs, CLOSE_DISK_MS);
    return new Promise((resolve, reject) => {
      let cancel: () => void;
      const startTimeout = (): void => {
        const [bytes, syncs] = [dataFolder?.journal.status.bytes, objects.completedSyncs];
        cancel = realTimers.after(timeoutMs, () => {
          if (dataFolder?.journal.status.bytes !== bytes || objects.completedSyncs !== syncs) return startTimeout();
          const message = `the disk has saved nothing for ${timeoutMs} ms, and has not closed its files; check it before the next start`;
          log.error({ code: 'DISK_FAILED' }, message);
          resolve(new MerganserError('DISK_FAILED', message));
        });
      };
      startTimeout();
      this.#closeDisk(isSaved)
        .finally(() => cancel())
        .then(resolve, reject);
    });
  }

  /** Closes all files, and returns the error for `closeFailure` if there is one. */
  async #closeDisk(isSaved: boolean): Promise<MerganserError | undefined> {
    const { dataFolder, objects, replicator } = this.#parts;
    const isEvicted = replicator.membership.own.state === 'evicted';
    // Close the journal and the object files in parallel. If the journal had to wait for thousands of slices, a service
    // manager might kill the process before the last writes are on disk.
    const [isFolderInOrder, areSlicesSynced] = await Promise.all([dataFolder?.close(isEvicted), objects.closeDisk()]);
    const hasDiskFailed = isFolderInOrder === false;
    this.#isInFolder = isFolderInOrder === true;
    if (hasDiskFailed && !isSaved)
      return new MerganserError('DISK_FAILED', 'neither the disk nor another node has confirmed the last writes');
    if (!areSlicesSynced) return new MerganserError('DISK_FAILED', 'the disk has not confirmed the last objects');
    return undefined;
  }

  /** Drains the node. After an error, it continues to serve. Errors: BAD_ARGUMENT, TIMEOUT, SHUTTING_DOWN. */
  async drain(timeoutMs: number, meet?: Meet): Promise<void> {
    this.checkOpen();
    if (this.#draining !== undefined) return this.#draining;
    this.#requireServingPeer();
    const restoreLimit = this.#parts.endpoints.liftBandwidthLimit();
    this.#draining = this.#drain(timeoutMs, meet).finally(restoreLimit);
    return this.#draining;
  }

  async #drain(timeoutMs: number, meet?: Meet): Promise<void> {
    const { departure, driver, waits } = this.#parts;
    driver.changeMembership((membership, now) => membership.announceStopping(now));
    // Sleeps for the full time: two nodes that are drained at the same moment must learn of each other.
    await waits.waitUntil(() => false, DRAIN_NOTICE_MS);
    try {
      await this.#parts.partitions?.drain(timeoutMs);
      const requestedAt = driver.now();
      const isHandedOver = await departure.handOver({ requestedAt, linkedMs: timeoutMs, absentMs: timeoutMs });
      if (!isHandedOver) {
        const message = `no other node received all data of ${this.#name} within ${timeoutMs} ms, so it continues to serve`;
        throw new MerganserError('TIMEOUT', message);
      }
      // Objects on disk survive the restart, so copying them only keeps them readable meanwhile. A cluster that is
      // configured with one copy per object does not promise that, so the copy is skipped.
      const isOnDisk = await this.#saveToDisk();
      const maySkipCopy = isOnDisk && this.#options.copies === 1;
      const missing = maySkipCopy ? 0 : await this.#copyObjectsWithProgress('copyToOthers', { timeoutMs });
      if (missing > 0 && !isOnDisk)
        throw new MerganserError('TIMEOUT', `${this.#name} continues to serve, because ${describeMissing(missing)}`);
      // Another node may have been drained at the same time.
      this.#requireServingPeer();
      if (meet !== undefined) await meet(0);
      // This pauses the clients, so it begins only when all threads are ready for it.
      await this.#parts.partitions?.confirmDrain(timeoutMs);
      if (meet !== undefined) await meet(0);
    } catch (error) {
      this.#draining = undefined;
      this.#correctAnnouncement();
      throw error;
    }
    await this.redirectClients();
    this.#isDrained = true;
  }

  /** Whether some other member is neither down nor about to end. It need not be linked at this moment. */
  get #hasStayingPeer(): boolean {
    const { members, table } = this.#parts.replicator.membership;
    return [...members.others()].some(
      ({ node, down }) => !down && !this.#parts.isSibling(node) && !isEnding(table.get(node) as MemberRow),
    );
  }

  /** Whether a linked member can take this node's clients. A node that serves only its embedding application cannot. */
  get #hasServingPeer(): boolean {
    const { admin, replicator } = this.#parts;
    const takesClients = ({ node }: MemberStatus): boolean =>
      !this.#parts.isSibling(node) && !endsWithApplication(replicator.membership.table.get(node) as MemberRow);
    return admin.members().some((member) => member.linked && member.state === 'alive' && takesClients(member));
  }

  /** Errors: BAD_ARGUMENT if the clients of this node would find no other one. */
  #requireServingPeer(): void {
    if (this.#hasServingPeer) return;
    const others = this.#parts.admin.members().filter(({ node, linked }) => linked && !this.#parts.isSibling(node));
    // A member that is `alive` but takes no clients is an embedded node without an address.
    const names = others
      .map(({ node, state }) => `${node} ${state === 'alive' ? 'has no address' : `is ${state}`}`)
      .join(', ');
    const cause = names === '' ? 'it is connected to none' : names;
    const message = `no other node serves clients (${cause}), so ${this.#name} continues to serve; start another node, or restart a drained one`;
    throw new MerganserError('BAD_ARGUMENT', message);
  }

  /**
   * Leaves the cluster, and closes the node. Errors: BAD_ARGUMENT, SHUTTING_DOWN; TIMEOUT if no other member received
   * all data in time. The node then stays a member, and serves unless it has sent its clients away already.
   * @param force whether to leave even if no other member has all data
   * @param onLeft called once the node has handed over everything, while its listener is still open. Receives the
   * number of slices that no other node has confirmed, which is 0 without `force`
   * @param meet waits for the other threads of the server
   */
  async leave(
    timeoutMs: number,
    force: boolean,
    onLeft?: (undeliveredSlices: number) => void,
    meet?: Meet,
  ): Promise<void> {
    const { admin, driver, endpoints, objects, partitions, replicator, waits } = this.#parts;
    this.checkOpen();
    partitions?.checkLeave(force);
    // An eviction ends the waits for a handover. The copy of a partition leaves that to its node.
    const isEvicted = (): boolean => this.#parts.host === undefined && replicator.membership.own.state === 'evicted';
    const wasEvicted = isEvicted();
    const failIfEvicted = (): void => {
      if (!force && !wasEvicted && isEvicted())
        this.#failLeave('it was evicted meanwhile, and must rejoin to pass its writes on: repeat the command then');
    };
    admin.announceLeave();
    this.#activeLeaves++;
    this.#lateLeaveFailure = undefined;
    if (partitions !== undefined)
      await partitions.leave(timeoutMs, force).catch((error: Error) => this.#failLeave(error.message));
    // First pass: hand over as much as possible while still serving clients, so that a failure does not affect them.
    await this.#runLeavePass(timeoutMs, force, 'copyToOthers');
    failIfEvicted();
    // A bucket has no successor if it has pending uploads that no remaining node could take over.
    if (!force && objects.bucketsWithoutSuccessor.length > 0) {
      const behind = await this.#uploadBacklog(driver.now() + timeoutMs);
      this.#failLeaveIfBehind(objects.bucketsWithoutSuccessor.filter((bucket) => behind.includes(bucket)));
    }
    await this.#awaitReceiverOfRights(force);
    const failWithSibling = ({ message }: Error): never => this.#failLeave(message);
    if (meet !== undefined) await meet(0).catch(failWithSibling);
    // Second pass: stop serving, and hand over the writes accepted during the first pass. The node cannot send them
    // after it has left, so it sends them at full speed.
    endpoints.liftBandwidthLimit();
    await this.redirectClients(/* isMove */ this.#parts.host !== undefined);
    await this.#collectLastRights();
    await this.#finishUploads(driver.now() + timeoutMs);
    if (!force) this.#failLeaveIfBehind(objects.bucketsWithoutSuccessor);
    const areSharesKept = this.#parts.host?.keepShares();
    this.#endWritesForLeave();
    if (areSharesKept !== undefined) await awaitShares(this.#parts, areSharesKept);
    let undeliveredSlices = 0;
    if (force) undeliveredSlices = await this.#handOverObjectsOrWarn({ timeoutMs, countsIfAlone: true });
    else await this.#runLeavePass(timeoutMs, force, 'handOver');
    failIfEvicted();
    await waits.waitForPeers(timeoutMs);
    if (meet !== undefined) undeliveredSlices = await meet(undeliveredSlices).catch(failWithSibling);
    driver.changeMembership((membership, now) => membership.announceClosed(now));
    onLeft?.(undeliveredSlices);
    await this.close();
    this.#options.ended?.({ reason: 'left', unsynced: replicator.membership.unsynced });
  }

  /**
   * Receives the rights that are on their way to this node. No node could spend those that arrive after its last write.
   * Members give rights on request, and when they leave themselves.
   */
  async #collectLastRights(): Promise<void> {
    const { engine, replicator, waits } = this.#parts;
    const { actors, cluster, self, vv } = engine.replica;
    engine.rights.endRequests();
    const { dot } = engine;
    this.#flushChanges();
    await waits.waitUntil(() => cluster.acknowledged(vv).get(self) >= dot, LAST_WRITES_MS);
    await waits.fresh({ timeoutMs: LAST_WRITES_MS });
    // A receiver that leaves too may have made its last write. A serving member will soon be a better one.
    const stays = (actor: number): boolean =>
      replicator.membership.table.get(actors.get(actor).node)?.announced !== 'leaving';
    const hasBestReceiver = (): boolean => cluster.servers().length === 0 || cluster.receiversOfRights().some(stays);
    if (!hasBestReceiver() && engine.rights.hasUnused()) await waits.waitUntil(hasBestReceiver, TAKE_OVER_MS);
  }

  /** Gives up the uploads and the rights of a leaving node, and fences its store. */
  #endWritesForLeave(): void {
    const { driver, engine } = this.#parts;
    driver.changeMembership((membership, now) => membership.withdrawBuckets(now));
    engine.rights.handOver();
    engine.fenceForExit(new MerganserError('LEAVING', `${this.#name} is leaving its cluster for good`));
    this.#flushChanges();
  }

  /**
   * One pass of `leave`: waits until a remaining member has all current data, and then copies the objects. With
   * `force`, ignores a timeout and skips the objects. Errors: TIMEOUT.
   */
  async #runLeavePass(timeoutMs: number, force: boolean, method: CopyMethod): Promise<void> {
    const { departure, driver, objects } = this.#parts;
    const timeouts = { requestedAt: driver.now(), linkedMs: timeoutMs, absentMs: timeoutMs };
    const isHandedOver = await departure.handOver(timeouts, /* isLeaving */ true);
    if (force) return;
    if (!isHandedOver) this.#failLeave(this.#describeFailedHandover(timeoutMs));
    // `isForGood` excludes receivers that may soon end themselves.
    const copy = (): Promise<number> => this.#copyObjectsWithProgress(method, { timeoutMs, isForGood: true });
    let missing = await copy();
    // An object in its backing store needs no copy on another node. So finish the pending uploads, and retry.
    if (missing > 0 && countUploads(objects) > 0) {
      await this.#uploadBacklog(driver.now() + timeoutMs);
      missing = await copy();
    }
    if (missing > 0) this.#failLeave(`${describeMissing(missing)}, or give the objects up with --force`);
  }

  /** Fails the leave with TIMEOUT if `bucketsBehind`, the buckets that only this node can upload, is not empty. */
  #failLeaveIfBehind(bucketsBehind: readonly string[]): void {
    if (bucketsBehind.length === 0) return;
    const buckets = bucketsBehind.join(', ');
    const remedy = 'see merganser failed-uploads, start another node with the same --objects, or use --force';
    this.#failLeave(`no other node can upload the changes that the backing store of ${buckets} lacks: ${remedy}`);
  }

  /** Copies the objects until the transfer ends or stalls. Returns the number of slices left. Errors: SHUTTING_DOWN. */
  async #copyObjectsWithProgress(method: CopyMethod, options: HandoverOptions): Promise<number> {
    const onProgress = (done: number): void => {
      this.#objectProgress = `copying objects to other nodes: ${Math.floor(100 * done)} %`;
    };
    try {
      const missing = await this.#parts.objects[method]({ ...options, signal: this.#closeRequest.signal, onProgress });
      // If `close` has aborted the copy, report SHUTTING_DOWN rather than missing slices.
      if (missing > 0) this.checkOpen();
      return missing;
    } finally {
      this.#objectProgress = undefined;
    }
  }

  /** Waits until a member can receive the rights of bounded counters. Errors: TIMEOUT, unless with `force`. */
  async #awaitReceiverOfRights(force: boolean): Promise<void> {
    const { engine, waits } = this.#parts;
    // First finish taking over the rights of this node's crashed processes, so that these rights are passed on as well.
    await waits.waitUntil(() => !engine.rights.isTakingOver, TAKE_OVER_MS);
    const { cluster } = engine.replica;
    // 'lasting' excludes members that could vanish with the rights, such as a temporary member that is down.
    const hasReceiver = (): boolean => cluster.receiversOfRights('lasting').length > 0;
    if (hasReceiver() || !engine.rights.hasUnused()) return;
    // A new member can receive rights only after its first write, which it makes when it learns of the leave.
    await waits.waitUntil(hasReceiver, TAKE_OVER_MS);
    if (force || hasReceiver()) return;
    const remedy = 'write any key at a member that stays and repeat the command, or give the rights up with --force';
    this.#failLeave(`no member can receive its rights to bounded counters yet: ${remedy}`);
  }

  /** Aborts a `leave`: withdraws its announcement, records the cause for `status`, and throws TIMEOUT. */
  #failLeave(cause: string): never {
    let message = `${this.#name} stays in the cluster, because ${cause}`;
    if (this.#refusesClients) {
      message += '. It serves no clients; keep its process and its folder, and repeat the leave';
      this.#lateLeaveFailure = message;
    }
    this.#activeLeaves--;
    const isStillEnding = this.isClosing || this.#activeLeaves > 0;
    if (!isStillEnding) {
      this.#hasBegunLastUploads = false;
      this.#parts.engine.rights.resumeRequests();
    }
    this.#correctAnnouncement();
    this.#parts.admin.noteLeaveFailure(message);
    throw new MerganserError('TIMEOUT', message);
  }

  #describeFailedHandover(timeoutMs: number): string {
    const { engine, replicator } = this.#parts;
    const lacking = describeLacking(replicator.membership, engine.replica.vv);
    if (lacking.length > 0)
      return `no other member received all data within ${timeoutMs} ms; missing transactions: ${lacking.join(', ')}`;
    const hasTemporary = [...replicator.membership.table.all()].some(
      (row) => endsWithApplication(row) && row.state === 'alive',
    );
    return hasTemporary
      ? 'the members that keep running are embedded nodes with neither an address nor a name of their own'
      : 'all other members are leaving or stopping as well';
  }

  /**
   * Corrects this node's state in the member table after a failed drain or leave. The node stays `leaving` if another
   * `leave` is running, returns to `stopping` if it is also drained, and returns to normal if no exit has begun.
   */
  #correctAnnouncement(): void {
    if (this.#activeLeaves > 0) return;
    const { driver, partitions } = this.#parts;
    partitions?.stay(/* isDrained */ this.hasBegun);
    if (this.#draining !== undefined)
      driver.changeMembership((membership, now) => membership.announceOnlyStopping(now));
    else if (!this.hasBegun) driver.changeMembership((membership, now) => membership.announceStaying(now));
  }

  /**
   * Runs a step of the driver now, which sends the pending changes and notifies watchers. An exception of an
   * application's watcher is logged, and does not interrupt the exit.
   */
  #flushChanges(): void {
    const { driver, internalErrors } = this.#parts;
    try {
      driver.step();
    } catch (error) {
      internalErrors.reportTask(error);
    }
  }

  /**
   * Writes all data to the disk, and waits until a linked member has it. Without a working disk, also waits for
   * absent members to return. Returns whether the disk or another member has all data.
   */
  async #saveAndReplicate(requestedAt: number): Promise<boolean> {
    const { stopMs } = this.#options;
    const isOnDisk = await this.#saveToDisk();
    // Send at full speed. Writes that miss the timeout are lost without a disk. With a disk, the other nodes lack them
    // until the restart, and would execute them a second time if a redirected client repeats them.
    this.#parts.endpoints.liftBandwidthLimit();
    const timeouts = { requestedAt, linkedMs: Math.max(stopMs, LAST_WRITES_MS), absentMs: isOnDisk ? 0 : stopMs };
    // `transferMs` extends the wait while a linked member still lacks data and is able to store it.
    const transferMs = isOnDisk || stopMs === 0 ? 0 : ONLY_COPY_MS;
    const isHandedOver = await this.#parts.departure.handOver({ ...timeouts, transferMs });
    return isHandedOver || isOnDisk;
  }

  /** Writes all data to the disk, and returns whether the disk has it. A disk that does not answer counts as failed. */
  async #saveToDisk(): Promise<boolean> {
    const { dataFolder, waits } = this.#parts;
    if (dataFolder === undefined) return false;
    const { journal } = dataFolder;
    let isSaved: boolean | undefined;
    const save = async (): Promise<void> => {
      isSaved = await journal.save();
    };
    // `isSilent` means that the disk does not answer. The test of `isSaved` ends the wait once `save` has won the race.
    await Promise.race([save(), waits.waitUntil(() => isSaved !== undefined || journal.isSilent)]);
    return isSaved === true;
  }

  /**
   * Uploads the object changes made so far, and returns the buckets in which some are still pending. A fenced node
   * returns these buckets without waiting.
   * @param deadline by the clock of the driver
   */
  async #uploadBacklog(deadline: number): Promise<string[]> {
    const { departure, engine, objects } = this.#parts;
    if (!engine.isFenced) return departure.uploadBacklog(objects, deadline, LAST_WRITES_MS);
    const listBucketsBehind = objects.trackUploads();
    return listBucketsBehind();
  }

  /**
   * Uploads the pending object changes to their backing stores, in two phases:
   *
   *   1. Upload the backlog, which can take long. Meanwhile the node still creates uploads, by saving changed documents
   *      of collections as objects. No other node saves these documents, and they could expire.
   *   2. Stop creating uploads (`isAboutToEnd`), and upload the rest.
   */
  async #finishUploads(deadline: number): Promise<void> {
    const { departure, driver, engine, objects } = this.#parts;
    const beganAt = driver.now();
    await this.#uploadBacklog(deadline);
    this.#hasBegunLastUploads = true;
    // During `close`, the two phases share one LAST_WRITES_MS instead of getting one each, because a service manager
    // kills the process soon after the deadline.
    const minMs = this.isClosing ? Math.max(1, beganAt + LAST_WRITES_MS - driver.now()) : LAST_WRITES_MS;
    if (!engine.isFenced) await departure.finishUploads(objects, deadline, minMs);
  }

  /** Hands over the objects of a stopping node that has no working disk. Sets `closeFailure` if some are left. */
  async #rescueObjects(): Promise<void> {
    const { data, stopMs } = this.#options;
    // An operator who stops a whole cluster without disks means to discard its data.
    const isLossIntended = data === undefined && !this.#hasStayingPeer;
    const slices = await this.#handOverObjectsOrWarn({ timeoutMs: stopMs, longestMs: stopMs === 0 ? 0 : ONLY_COPY_MS });
    // The node may have been evicted during the transfer, which gives up its data as well.
    if (slices === 0 || isLossIntended || hasLeftOrWasEvicted(this.#parts.replicator.membership.own)) return;
    const message = `no other node has confirmed ${describeSlices(slices)} of this node's objects`;
    this.closeFailure = new MerganserError('OBJECT_UNAVAILABLE', message);
  }

  /**
   * Passes the bytes of objects on to other nodes, with retries. Returns the number of slices that are left, and logs a
   * warning if there are any.
   * @param timeoutMs how long the transfer may go without progress
   * @param longestMs the limit for the total time. A lower value than the timeout counts as the timeout
   */
  async #handOverObjectsOrWarn({ timeoutMs, longestMs = 0, ...rest }: HandoverOptions): Promise<number> {
    const { driver, objects } = this.#parts;
    const options = { ...rest, timeoutMs: Math.max(timeoutMs, LAST_WRITES_MS), longestMs };
    const deadline = driver.now() + longestMs;
    let undeliveredSlices = await objects.handOver(options);
    // The failure may be transient, such as a broken connection or a busy receiver. `retryUntil` starts as infinity, so
    // that there is at least one retry; the first iteration sets the real limit.
    let retryUntil = Number.POSITIVE_INFINITY;
    while (undeliveredSlices > 0 && this.#hasStayingPeer && driver.now() < retryUntil) {
      retryUntil = Math.min(retryUntil, driver.now() + Math.min(timeoutMs, RETRY_WINDOW_MS));
      await pause(RETRY_PAUSE_MS);
      // Keep the last count if the other members have gone meanwhile: without receivers, `handOver` would return 0.
      if (!this.#hasStayingPeer) break;
      undeliveredSlices = await objects.handOver({ ...options, longestMs: deadline - driver.now() });
    }
    if (undeliveredSlices > 0)
      this.#options.log.warn(
        { slices: undeliveredSlices },
        'stopping without having passed on all objects; those that no other node has are lost',
      );
    return undeliveredSlices;
  }

  /**
   * Copies the objects that exist only on this node's disk to other nodes, so that they stay readable during the
   * restart. In a rolling restart, the node that restarted before may not have fetched its copies yet. No data is at
   * risk, so the copy has a hard timeout, which leaves time to close the folder before the process is killed.
   * @param deadline by the clock of the driver
   */
  async #keepObjectsReadable(deadline: number): Promise<void> {
    const { driver, objects, replicator } = this.#parts;
    const { copies, log } = this.#options;
    if (copies === 1 || !this.#hasServingPeer || hasLeftOrWasEvicted(replicator.membership.own)) return;
    const timeoutMs = Math.min(Math.max(deadline - driver.now(), LAST_WRITES_MS), ONLY_COPY_MS);
    const ended = new AbortController();
    const copied = objects.copyToOthers({ timeoutMs, isForGood: true, signal: ended.signal }).catch(String);
    // The number of slices left, the text of an error, or 'timeout'.
    const missing = await within(timeoutMs, copied);
    ended.abort();
    if (missing !== 0)
      log.warn({ missing }, 'stopping without having passed on all objects; some may be unavailable until the restart');
  }

  /**
   * Waits until the linked members have all writes, and then disconnects the
   * clients, which connect to other nodes. A client repeats its unanswered writes there, so the other nodes must know
   * which of these writes were executed.
   * @param isMove whether this is the copy of a partition that is dropped. Errors: TIMEOUT; it then serves again
   */
  async redirectClients(isMove = false): Promise<void> {
    const { decisions, endpoints, engine, replicator, waits } = this.#parts;
    if (decisions.areNeeded) await decisions.finish();
    if (isMove && !this.#refusesClients) return this.#moveClients();
    this.#refusesClients = true;
    if (this.#parts.partitions !== undefined) await this.#parts.partitions.redirectClients();
    else if (this.#parts.primaries.isInUse) await this.#parts.primaries.handOver();
    endpoints.stopExecuting();
    this.#flushChanges();
    const vv = engine.replica.vv.clone();
    const { members } = replicator.membership;
    await waits.waitUntil(() => !members.membersLacking(vv).some(({ linked }) => linked), LAST_WRITES_MS);
    await waits.durability.written();
    endpoints.disconnectClients();
  }

  async #moveClients(): Promise<void> {
    const { endpoints } = this.#parts;
    if (!(await prepareHandover(this.#parts))) {
      // The node may have been drained meanwhile.
      if (!this.#refusesClients) endpoints.service?.resumeExecuting();
      this.#failLeave('another copy has not confirmed the last writes, or a client still needs this one');
    }
    this.#refusesClients = true;
    endpoints.disconnectClients();
    await awaitMovedShares(this.#parts);
  }
}

function describeMissing(slices: number): string {
  const remedy = 'repeat the command to continue; if the number stays, check the room and --advertise of the others';
  return `no other node has taken ${describeSlices(slices)} of its objects: ${remedy}`;
}

function describeSlices(count: number): string {
  return count === 1 ? '1 slice' : `${count} slices`;
}
