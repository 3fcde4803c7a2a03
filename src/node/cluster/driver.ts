/**
 * Runs the replicator (src/sync), which has no timers and sockets of its own. The driver calls it after writes, after
 * messages and at intervals, and carries out its outputs: messages to send, links to close, events to report.
 *
 * The work is done in steps. Each step sends new changes to other regions, begins to write them to disk, and notifies
 * watchers, in this order. A write or a message from a peer requests a step.
 *
 * Steps are throttled, so that under load many writes share one frame (a message with changes). The pause between them
 * grows with the load, from half a millisecond to `flushMs` (step-pace.ts).
 *
 *   a local write              `wake`: schedules `step`
 *   a write of an object       `hurry`: schedules `step` without the pause, because the answer waits for a peer
 *   a message from a peer      `received`: passes it to the replicator, and calls `wake`. Watchers are notified in the
 *                              next turn of the event loop, regardless of `flushMs`
 *   no step for IDLE_MS        `step`, for heartbeats and timeouts
 *   work too large for a step  `#continueLargeWork`: does a few milliseconds of it in each turn, or more if the turns
 *                              are long. Example: merging a frame of a million keys
 *   many expired keys or       housekeeping.ts removes them in the background
 *   tombstones
 *
 * Invariants: a step never interrupts other code, so everything written in one turn (one callback of the event loop)
 * leaves together. Only the driver passes messages and the time to the replicator, and it carries out the outputs after
 * each of these calls.
 */
import {
  clearImmediate,
  clearInterval,
  clearTimeout,
  performance,
  setImmediate,
  setInterval,
  setTimeout,
} from '../runtime/real-time.js';
import { assert } from '../../base/assert.js';
import { CONFIRM_MS } from '../../sync/bulk/receive-sessions.js';
import type { Barrier } from '../../sync/replication/barrier.js';
import type { RequestedComparison } from '../../sync/scrub/scrub.js';
import type { Output } from '../../sync/events.js';
import { isAcknowledging, type Member } from '../../sync/membership/member.js';
import type { Membership } from '../../sync/membership/membership.js';
import type { ChannelItem } from '../../sync/partitions/channel-message.js';
import { IDLE_MS, pauseAfter, StepIntervals, StepPace } from './step-pace.js';
import { type DriverGroup, type GroupedDriver, SLICE_MS } from './driver-group.js';
import type { Transport, TransportEvents } from './peers/transport.js';
import type { AnswerGate } from '../storage/answer-gate.js';
import type { Journal } from '../storage/journal.js';
import type { MemberFile } from '../storage/member-file.js';
import { Housekeeping, type HousekeepingOptions } from './housekeeping.js';
import { background, type BackgroundTask } from '../runtime/background.js';
import { foregroundNow, runAsBackground, shareOfLargeFrames } from '../runtime/work-clock.js';
import { thisThread } from '../runtime/this-thread.js';
import { ACK, CHUNK, FRAME, RELAY } from '../../sync/wire/message.js';

export type ReplicatorEvent = Extract<Output, { readonly kind: 'event' }>;

/** The files of a data folder that has been read. */
interface DriverFiles {
  readonly journal: Journal;
  readonly members: MemberFile;
}

export interface DriverOptions extends HousekeepingOptions {
  /** The longest pause before a requested step, and so before a write is sent. 0 sends in the next turn. */
  readonly flushMs: number;
  readonly transport: Transport;
  /** Receives the replicator's reports to the operator. */
  readonly onEvent: (event: ReplicatorEvent) => void;
  /** Passes an operator's order to evict a member on to the peer at a link. */
  readonly relayEviction: (order: Extract<Output, { readonly kind: 'evict' }>) => void;
  /** Fetches the eviction orders from the seed (a node that this node was configured to join), and carries them out. */
  readonly fetchEvictions: (link: number) => void;
  /** Called whenever the store has notified its watchers. */
  readonly finishStep: () => void;
  /** Periodic checks for which no client waits. The steps that keep house run them, after they have sent. */
  readonly maintain?: () => void;
  /** Receives the messages for the node's partitions. */
  readonly onChannels?: (link: number, items: readonly ChannelItem[]) => void;
  /** Receives the messages for the node's Redis clients. */
  readonly onRelay?: (link: number, message: Uint8Array) => void;
  /** Called when a link has begun or ceased to accept data. */
  readonly onWritable?: () => void;
  /** Schedules the steps and the large work, if the store is the copy of a partition. */
  readonly group?: DriverGroup | undefined;
  /** Whether a client waits for copies of its writes, or for another result of the next steps. */
  readonly isAwaited?: () => boolean;
  /** Whether another part needs every idle step now. Only nodes with partitions skip any. */
  readonly needsIdleSteps?: () => boolean;
}

/** A driver in a group rests after this many idle ticks without a change of its data. */
const TICKS_BEFORE_REST = 20;
/** The interval of the idle steps of a resting node with partitions. */
const RESTING_HOST_MS = 3 * IDLE_MS;
const FIRST_SLICE_CELLS = 1000;
/** A longer frame is worth a step of its own. */
const ROUTINE_BYTES = 4096;
/** Far fewer than a sender may have in flight. */
const FRAMES_PER_ACK = 64;
/** A chunk needs a step only for its confirmation, which a step that comes a little early would not send. */
const CHUNK_PAUSE_MS = CONFIRM_MS + 5;

export class Driver implements TransportEvents, GroupedDriver {
  /** The drivers of the node's copies of partitions. Must be set before `start`. */
  copies: DriverGroup | undefined;
  readonly #options: DriverOptions;
  /** A requested step that runs in the next turn of the event loop. */
  #immediateStep: NodeJS.Immediate | undefined;
  /** A requested step that runs after the pause. */
  #delayedStep: NodeJS.Timeout | undefined;
  #delayedUntil = 0;
  /** Runs a step after IDLE_MS without one. Each step restarts this timer. */
  #idleTimer: NodeJS.Timeout | undefined;
  /** The next notification of watchers outside a step. */
  #nextNotification: NodeJS.Immediate | undefined;
  /** The next part of work that is too large for one step. */
  #nextLargeWork: NodeJS.Immediate | undefined;
  #cellsPerSlice = FIRST_SLICE_CELLS;
  readonly #intervals = new StepIntervals();
  /** A pause counts from when the last step was due, or else one late timer would delay all further steps. */
  #pausedAt = Number.NEGATIVE_INFINITY;
  /** The least pause that the number of links demands. */
  #linkPauseMs = 0;
  readonly #stepPace: StepPace;
  /** The number of this node's last write at the last step. */
  #steppedDot = 0;
  /** Set by `hurry`: the member from which the next step requests an immediate acknowledgement. */
  #confirmer: Member | undefined;
  /** This node's last write at the last `sendAwaited`. */
  #awaitedDot = 0;
  readonly #housekeeping: Housekeeping;
  /** Also true before `start`, so that nothing is scheduled while the node loads. */
  #isStopped = true;
  #journal: Journal | undefined;
  #memberFile: MemberFile | undefined;
  /** Set while `received` applies a message, after which it requests the step itself. */
  #isMerging = false;
  #hasMerged = false;
  #framesSinceStep = 0;
  /** The number of writes at the last `pollRest`, and how many calls have seen that number. */
  #polledWrites = 0;
  #quietTicks = 0;

  constructor(options: DriverOptions) {
    this.#options = options;
    this.#stepPace = new StepPace(options.flushMs);
    this.#housekeeping = new Housekeeping(options, () => this.now());
  }

  /** Call it once the store is loaded. @param files undefined if the node keeps its data only in memory */
  start(files?: DriverFiles): void {
    assert(this.#isStopped, 'a driver starts once');
    this.#isStopped = false;
    this.#journal = this.#housekeeping.journal = files?.journal;
    this.#memberFile = files?.members;
    this.#options.store.onDirty = (hasWork) => {
      if (hasWork === true) this.#housekeeping.request();
      if (hasWork !== true && this.#isMerging) this.#hasMerged = true;
      else if (hasWork === true || !this.#mayIgnoreWrites()) this.wake();
    };
    if (this.#options.group !== undefined) return this.#options.group.add(this);
    if (this.copies !== undefined) return this.copies.setHost((mayRest) => this.#tickWithCopies(mayRest));
    this.#idleTimer = setInterval(() => this.step(), IDLE_MS);
    // A timer must not keep the process alive; open sockets do.
    this.#idleTimer.unref();
  }

  #tickWithCopies(mayRest: boolean): void {
    const intervalMs = this.pollRest() && mayRest ? RESTING_HOST_MS : IDLE_MS;
    if (this.now() - this.#intervals.lastBeganAt >= intervalMs - IDLE_MS / 2) this.step();
  }

  /** Whether nothing waits for the writes to the copy of a partition, so that its idle steps are enough. */
  #mayIgnoreWrites(): boolean {
    const { group, needsIdleSteps, replicator, store } = this.#options;
    const isAlone = group !== undefined && this.#journal === undefined && replicator.membership.members.isEmpty;
    return isAlone && !store.isObserved && needsIdleSteps?.() !== true;
  }

  get isStopped(): boolean {
    return this.#isStopped;
  }

  /** Ends all activity. */
  stop(): void {
    this.#isStopped = true;
    this.#options.store.onDirty = undefined;
    this.#options.store.leasedMembers.close();
    this.#cancelRequestedStep();
    clearImmediate(this.#nextNotification);
    clearImmediate(this.#nextLargeWork);
    clearInterval(this.#idleTimer);
    this.#options.group?.remove(this);
    this.copies?.setHost(undefined);
    this.#housekeeping.stop();
    background.delete(this.#scrubbing);
  }

  /**
   * Runs one step: the store's background tasks, sending, writing to disk, and notifications. Rethrows the error of a
   * watcher. Code that may run inside a transaction must call `wake` instead, because a step would send the uncommitted
   * changes.
   */
  step(): void {
    const { replicator, group } = this.#options;
    const dueAt = this.#delayedStep === undefined ? Number.POSITIVE_INFINITY : this.#delayedUntil;
    this.#cancelRequestedStep();
    if (this.#isStopped) return;
    this.#framesSinceStep = 0;
    // Sending the removals of the cleanup must not earn it longer slices.
    const keepsHouse = runAsBackground(() => (group === undefined ? this.#sendAndPace(dueAt) : this.#sendChanges()));
    if (keepsHouse) this.#options.maintain?.();
    this.#notify();
    const { scrub } = replicator;
    const scrubs = scrub.isUrgent || scrub.canStartRequest || (keepsHouse && scrub.hasWork);
    if (scrubs && !this.isStopped) background.add(this.#scrubbing);
  }

  /** The longer a comparison takes, the more cells it must leave out because they were written meanwhile. */
  readonly #scrubbing: BackgroundTask = {
    run: (hasTime) => {
      const { replicator } = this.#options;
      const hasMore = replicator.runScrub(this.now(), hasTime);
      this.#carryOutOutputs();
      // The next requested comparison starts in a step.
      if (replicator.scrub.canStartRequest) this.wake();
      return hasMore && !this.#isStopped;
    },
    isOutrun: () => this.#options.replicator.scrub.isUrgent,
  };

  /** The result is that of `#sendChanges`. */
  #sendAndPace(dueAt: number): boolean {
    const { store, replicator, isAwaited } = this.#options;
    this.#idleTimer?.refresh();
    const began = performance.now();
    const interval = this.#intervals.next(began, store.dot - this.#steppedDot);
    this.#pausedAt = Math.min(began, dueAt);
    const keepsHouse = this.#sendChanges();
    const tookMs = performance.now() - began;
    this.#stepPace.afterStep(tookMs, interval, isAwaited?.() === true, replicator.nearestRttMs);
    this.#steppedDot = store.dot;
    this.#linkPauseMs = pauseAfter(tookMs, this.#pauseForLinksMs());
    return keepsHouse;
  }

  /** Returns whether this step keeps house. */
  #sendChanges(): boolean {
    const { store, replicator, group, isAwaited } = this.#options;
    const keepsHouse = this.#housekeeping.beginStep();
    if (group === undefined) replicator.urgency.update(store.isFollowed || isAwaited?.() !== false, this.now());
    replicator.tick(this.now(), /* scrubs */ false);
    if (this.#confirmer !== undefined) replicator.barriers.requestConfirmation(this.#confirmer);
    this.#confirmer = undefined;
    this.#carryOutOutputs();
    this.#journal?.step();
    return keepsHouse;
  }

  /** The monotonic clock of the replicator, in milliseconds. */
  now(): number {
    return performance.now();
  }

  /** Schedules a step for the end of the pause, unless an earlier one is scheduled. */
  wake(pauseMs: number = this.#pauseMs): void {
    if (this.#immediateStep !== undefined || this.#isStopped) return;
    const dueAt = this.#pausedAt + Math.max(pauseMs, this.#linkPauseMs);
    if (this.#delayedStep !== undefined && this.#delayedUntil <= dueAt) return;
    if (this.#options.group !== undefined) return this.#options.group.requestStep(this);
    this.#cancelRequestedStep();
    this.#delayedUntil = dueAt;
    const wait = dueAt - performance.now();
    if (wait <= 0) this.#immediateStep = setImmediate(() => this.#stepAfterWatchers());
    else this.#delayedStep = setTimeout(() => this.step(), wait);
  }

  get #pauseMs(): number {
    const { replicator, store } = this.#options;
    // Clients that wait for rights poll, so `isAwaited` misses them.
    return this.#stepPace.pauseOfWrites(replicator.urgency, store.rights.hasQueuedCounters);
  }

  /** Subscribers get the changes of a peer before the peer gets its acknowledgement. */
  #stepAfterWatchers(): void {
    if (this.#nextNotification === undefined || !this.#options.store.isObservedByUsers) return this.step();
    try {
      this.#notify();
    } finally {
      this.#cancelRequestedStep();
      this.#immediateStep = setImmediate(() => this.step());
    }
  }

  /**
   * Like `wake`, but skips the pause. The step also requests an immediate acknowledgement from `confirmer`, which would
   * otherwise acknowledge the writes only in its own next step.
   */
  hurry(confirmer: Member): void {
    this.#confirmer = confirmer;
    if (this.#immediateStep !== undefined || this.#isStopped) return;
    this.#cancelRequestedStep();
    this.#immediateStep = setImmediate(() => this.step());
  }

  /** Notifies watchers and waiting callers in the next turn of the event loop. */
  notifySoon(): void {
    if (this.#isStopped) return;
    if (this.#options.group !== undefined) this.#options.group.requestNotification(this);
    else this.#nextNotification ??= setImmediate(() => this.#notify());
  }

  // The members of `GroupedDriver`.

  sendAwaited(): void {
    const { replicator, store } = this.#options;
    this.#awaitedDot = store.dot;
    runAsBackground(() => {
      replicator.tick(this.now(), /* scrubs */ false);
      // The other copies would acknowledge the writes only in their next steps.
      for (const member of replicator.membership.members.others()) replicator.barriers.requestConfirmation(member);
      this.#carryOutOutputs();
    });
  }

  notify(): void {
    this.#notify();
  }

  pollRest(): boolean {
    const { store, replicator, needsIdleSteps } = this.#options;
    replicator.noteRunning(this.now());
    const writes = store.replica.vv.dots.reduce((sum, dot) => sum + dot, 0);
    this.#quietTicks = writes === this.#polledWrites ? this.#quietTicks + 1 : 0;
    this.#polledWrites = writes;
    const isQuiet = this.#quietTicks > TICKS_BEFORE_REST || this.#mayIgnoreWrites();
    return isQuiet && !replicator.hasGhostBacklog && needsIdleSteps?.() !== true;
  }

  runSlice(): void {
    if (this.#hasLargeWork()) this.#continueLargeWork(foregroundNow());
    else this.wake();
  }

  get isMoving(): boolean {
    return [...this.#options.replicator.membership.table.all()].some(({ state }) => state === 'joining');
  }

  get hasUrgentTransfer(): boolean {
    return this.#options.replicator.hasUrgentTransfer;
  }

  // The callbacks of `TransportEvents`. The transport calls them with the id of the link to a peer.

  /**
   * @param dialled whether this node opened the connection
   * @param isConfigured whether an operator configured the dialled `address`
   * @param certifiedNodes the node names that the peer's certificate permits; undefined if it permits all
   */
  opened(
    link: number,
    dialled: boolean,
    isConfigured = false,
    certifiedNodes?: ReadonlySet<string>,
    address?: string,
  ): void {
    this.#options.replicator.open(link, dialled, this.now(), isConfigured, certifiedNodes, address);
    this.#carryOutOutputs();
    this.wake();
  }

  /** @param mayWait whether the next idle step is early enough to react to the message */
  received(link: number, bytes: Uint8Array, mayWait = false): void {
    const { replicator, isAwaited } = this.#options;
    const isRelaxed = !replicator.urgency.isUrgent && isAwaited?.() === false;
    let items: readonly ChannelItem[] | undefined;
    const mayDelayAck = !replicator.urgency.isPeerUrgent;
    this.#isMerging = mayDelayAck;
    this.#hasMerged = false;
    try {
      items = replicator.receive(link, bytes, this.now());
    } finally {
      this.#isMerging = false;
    }
    const kind = replicator.receivedKind;
    const isAck = kind === ACK;
    this.#carryOutOutputs();
    const isRoutine = isAck ? isRelaxed : mayDelayAck && kind === FRAME && bytes.length <= ROUTINE_BYTES;
    if (isRoutine) return this.#wakeAfterRoutine(isAck);
    if ((this.#hasMerged as boolean) && !this.#mayIgnoreWrites()) this.wake();
    if (items !== undefined) return this.#options.onChannels?.(link, items);
    if (bytes[0] === RELAY) return this.#options.onRelay?.(link, bytes);
    if (mayWait) return;
    if (kind === CHUNK) return this.wake(CHUNK_PAUSE_MS);
    this.wake(isAck ? this.#stepPace.relaxedMs : this.#stepPace.pauseMs);
    // An acknowledgement that nobody awaits is left to the next step.
    if (isAck && this.#options.isAwaited?.() === false) return;
    if (this.#pauseForLinksMs() === 0) this.notifySoon();
  }

  /** An acknowledgement that nobody awaits, or a short frame that needs one. Several share a step, as in delayed ACKs. */
  #wakeAfterRoutine(isAck: boolean): void {
    const { replicator, store } = this.#options;
    const isAckDue = !isAck && ++this.#framesSinceStep >= FRAMES_PER_ACK;
    const hasWork = isAckDue || replicator.hasDueFrame || store.rights.hasQueuedCounters;
    this.wake(Math.max(this.#pauseMs, hasWork ? 0 : this.#stepPace.ackDelayMs));
    if (isAck) return;
    // Only the first change after a seal calls `onDirty`, and a local write must not wait as long.
    store.replica.changes.seal();
    if (this.#pauseForLinksMs() === 0) this.notifySoon();
  }

  busy(link: number, isBusy: boolean): void {
    this.#options.replicator.noteBusy(link, isBusy, this.now());
  }

  closed(link: number): void {
    this.#options.replicator.closed(link, this.now());
    this.#carryOutOutputs();
    this.wake();
  }

  writable(link: number, isWritable: boolean): void {
    this.#options.replicator.writable(link, isWritable);
    this.#options.onWritable?.();
    if (isWritable) this.wake();
  }

  // Methods through which the other parts of the node use the replicator and the journal.

  /**
   * Begins a *barrier*: requests the version vector of every member, for a read that must include all their writes. The
   * caller waits until those writes have arrived, and then calls `endBarrier`.
   */
  beginBarrier(): Barrier {
    const barrier = this.#options.replicator.barriers.begin();
    this.#carryOutOutputs();
    return barrier;
  }

  endBarrier(barrier: Barrier): void {
    this.#options.replicator.barriers.end(barrier);
  }

  /**
   * Poll this to wait for the writes of the member `node`. The first call on each link requests the member's version
   * vector. Later calls return true once this node has all writes in that vector.
   */
  hasCaughtUpWith(node: string): boolean {
    const result = this.#options.replicator.barriers.pollCatchUpWith(node);
    this.#carryOutOutputs();
    return result;
  }

  /** Starts comparing this replica's data with every member. The caller must call `withdrawComparisons` afterwards. */
  compareAll(repair: boolean): RequestedComparison[] {
    const { membership, scrub } = this.#options.replicator;
    const comparisons = [...membership.members.others()].map((member) => scrub.request(member, repair));
    this.wake();
    return comparisons;
  }

  withdrawComparisons(comparisons: readonly RequestedComparison[]): void {
    for (const comparison of comparisons) this.#options.replicator.scrub.withdraw(comparison);
  }

  /** The number of other regions that have acknowledged this node's writes up to the sequence number `dot`. */
  countRegionsCovering(dot: number): number {
    return this.#options.replicator.countRegionsCovering(dot);
  }

  /** All other regions with a member, reachable or not. */
  get otherRegions(): readonly string[] {
    return this.#options.replicator.otherRegions;
  }

  countLocalCovering(dot: number): number {
    const { replicator, store } = this.#options;
    let count = 0;
    for (const member of replicator.membership.members.others())
      if (this.#isLocalReplica(member) && member.acknowledged.get(store.replica.self) >= dot) count++;
    return count;
  }

  get confirmable(): number {
    const linked = [...this.#options.replicator.membership.members.others()].filter(
      (one) => isAcknowledging(one) && !one.down,
    );
    const { otherRegions } = this;
    if (otherRegions.length === 0) return linked.filter((member) => this.#isLocalReplica(member)).length;
    return otherRegions.filter((region) => linked.some((member) => member.region === region)).length;
  }

  get hasLocalReplica(): boolean {
    const { members, savedMembers } = this.#options.replicator.membership;
    return [...members.others(), ...savedMembers.unmet].some((member) => this.#isLocalReplica(member));
  }

  /** Other threads of this process do not count, because they crash with it. */
  #isLocalReplica({ node, region }: { readonly node: string; readonly region: string }): boolean {
    return region === this.#options.replicator.membership.own.region && !thisThread.isSibling(node);
  }

  get hasDiskFailed(): boolean {
    return this.#journal?.status.problem !== undefined;
  }

  /** A function that tests whether this node's writes up to `dot` are on disk; undefined without a journal. */
  get isOnDisk(): ((dot: number) => boolean) | undefined {
    const { store } = this.#options;
    const journal = this.#journal;
    if (journal === undefined) return undefined;
    return (dot) => journal.synced.get(store.replica.self) >= dot;
  }

  get answerGate(): AnswerGate | undefined {
    return this.#journal?.answerGate;
  }

  requestWrite(dot: number): void {
    const gate = this.answerGate;
    if (gate !== undefined && dot > gate.confirmed) gate.wait(() => this.notifySoon(), dot);
  }

  /** Makes the disk sync as soon as possible. */
  requestSync(): void {
    this.#journal?.requestSync();
  }

  requestAcks(): void {
    const { group, replicator, store } = this.#options;
    if (group === undefined) {
      if (replicator.urgency.noteWait(this.now())) this.wake(0);
    } else if (store.dot !== this.#awaitedDot && !this.#isStopped) group.requestSending(this);
  }

  /** Whether every linked peer has acknowledged everything. */
  get isQuiet(): boolean {
    return this.#options.replicator.isQuiet;
  }

  /** Runs a change of the membership, and sends its messages. */
  changeMembership<T>(change: (membership: Membership, now: number) => T): T {
    const result = change(this.#options.replicator.membership, this.now());
    this.#carryOutOutputs();
    this.wake();
    return result;
  }

  /** Sends a message of the node's partitions or Redis clients. */
  sendChannels(link: number, message: Uint8Array): void {
    this.#options.replicator.sendChannels(link, message);
    this.#carryOutOutputs();
  }

  /** Announces to every peer that this node stops now. */
  sayGoodbye(): void {
    this.#options.replicator.stop(this.now());
    this.#carryOutOutputs();
  }

  /**
   * Steps and notifications visit all links. In a large cluster, where heartbeats arrive all the time, they may
   * therefore pause for this long. Otherwise 0. The copies of partitions have their own drivers, and do not wait.
   */
  #pauseForLinksMs(): number {
    const { slowdown } = this.#options.replicator.membership.size;
    return slowdown > 1 ? Math.min(IDLE_MS, 10 * slowdown) : 0;
  }

  #cancelRequestedStep(): void {
    clearImmediate(this.#immediateStep);
    clearTimeout(this.#delayedStep);
    this.#immediateStep = undefined;
    this.#delayedStep = undefined;
  }

  /** Notifies watchers, finishes the step, and drops the tombstones (ghosts) that are no longer needed. */
  #notify(): void {
    clearImmediate(this.#nextNotification);
    this.#nextNotification = undefined;
    // Copy the vector before the watchers run, because a watcher may itself remove elements. Those tombstones must stay
    // until the next notification has reported the removals.
    const notified = this.#options.store.replica.vv.clone();
    try {
      this.#options.store.notifyWatchers();
    } finally {
      // Finish the step even if a watcher of the embedding application throws. The error then reaches the application.
      this.#options.finishStep();
      this.#housekeeping.afterNotification(notified);
    }
  }

  /**
   * Does the next part of the work that is too large for one step. Runs once per turn while any of these is true:
   *
   *   `replica.hasDeferredWork`   a large frame from a peer is not merged completely
   *   `store.hasIndexWork`        indexes must be built; they wait until the merge has ended
   *   `replicator.canAdvance`     a large frame is being sent, or received frames are ready to be applied
   *
   * @param scheduledAt when this call was scheduled, by `foregroundNow`. That clock stands still inside
   *   `runAsBackground`, so it measures only foreground work, such as serving clients
   */
  #continueLargeWork(scheduledAt: number): void {
    const { store } = this.#options;
    const foregroundMs = foregroundNow() - scheduledAt;
    try {
      if (store.hasIndexWork && !store.replica.hasDeferredWork)
        this.#housekeeping.reportErrors(() => store.updateIndexes());
      this.#runFrameSlices(foregroundMs);
    } finally {
      // Clear the handle only after all slices. Each slice calls `#carryOutOutputs`, which would otherwise schedule the
      // next turn's call before it is known whether any work is left.
      this.#nextLargeWork = undefined;
    }
    this.#carryOutOutputs();
    // `#carryOutOutputs` has scheduled the work that is left. If there is none, a step sends the frames that waited.
    const isDone = this.#options.group === undefined ? this.#nextLargeWork === undefined : !this.#hasLargeWork();
    if (isDone) this.wake();
  }

  /**
   * Merges or sends slices of large frames: at least one, and more while they fit into this turn's time budget.
   * @param foregroundMs the duration of foreground work since the last call. The budget is the same time, up to a
   *   limit, and a multiple of it if a transfer must outpace the writers
   */
  #runFrameSlices(foregroundMs: number): void {
    const { replicator, store } = this.#options;
    const began = performance.now();
    for (;;) {
      if (store.replica.hasDeferredWork) this.#mergeSlice();
      else replicator.advance(this.now());
      // Send after each slice, so that the transport can signal backpressure before the next slice is encoded.
      this.#carryOutOutputs();
      if (this.#isStopped || !(store.replica.hasDeferredWork || replicator.canAdvance)) return;
      const elapsedMs = performance.now() - began;
      const budgetMs = shareOfLargeFrames(foregroundMs, replicator.hasUrgentTransfer);
      const fitsAnotherSlice = elapsedMs + SLICE_MS <= budgetMs;
      if (!fitsAnotherSlice) return;
    }
  }

  /** Merges the next slice of a large frame. The number of cells adapts to the time that the last slice took. */
  #mergeSlice(): void {
    const began = performance.now();
    const hasMore = this.#options.store.replica.runDeferredWork(this.#cellsPerSlice);
    const took = performance.now() - began;
    if (took > SLICE_MS) this.#cellsPerSlice = Math.max(1, Math.floor(this.#cellsPerSlice / 2));
    else if (took < SLICE_MS / 3 && hasMore) this.#cellsPerSlice *= 2;
    // Messages that waited for the merge are applied now.
    if (!hasMore) this.#options.replicator.advance(this.now());
  }

  #hasLargeWork(): boolean {
    const { replicator, store } = this.#options;
    return store.replica.hasDeferredWork || store.hasIndexWork || replicator.canAdvance;
  }

  #scheduleLargeWork(): void {
    if (this.#options.group !== undefined) return this.#options.group.requestSlice(this);
    this.#nextLargeWork ??= setImmediate((at) => runAsBackground(() => this.#continueLargeWork(at)), foregroundNow());
  }

  /** Carries out the replicator's outputs, and schedules `#continueLargeWork` if large work is left. */
  #carryOutOutputs(): void {
    const { replicator } = this.#options;
    const memberFile = this.#memberFile;
    if (this.#hasLargeWork() && !this.#isStopped) this.#scheduleLargeWork();
    // Hold back all outputs while a change of the member table is not on disk. Otherwise this node could give part of a
    // bounded counter's quota to a new member, crash, and restart without knowing that member. `ensureSaved` starts the
    // write, and calls this method again afterwards.
    const maySend = memberFile?.ensureSaved(replicator.membership, this.now(), () => this.#carryOutOutputs()) ?? true;
    if (!maySend) return;
    for (const output of replicator.outputs()) {
      if (output.kind === 'send') this.#options.transport.send(output.link, output.bytes);
      else if (output.kind === 'close') this.#options.transport.close(output.link, output.code, output.message);
      else if (output.kind === 'evict') this.#options.relayEviction(output);
      else if (output.kind === 'fetch-evictions') this.#options.fetchEvictions(output.link);
      else this.#options.onEvent(output);
    }
  }
}
