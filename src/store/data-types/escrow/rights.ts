/**
 * Schedules the background work that moves the rights of bounded counters among the nodes. A right is the permission to
 * change a counter by one without asking other nodes (crdt/bounded/escrow.ts). The handle of a counter (handles/bounded.ts)
 * reports here which rights are spent or lacking, and rebalancer.ts moves them. This class decides which counters are
 * rebalanced, and when.
 *
 * Requests and gifts of rights are not messages: each node writes them into its own row of the counter, and replication
 * carries the rows. rebalancer.ts shows the rows before and after a gift.
 *
 * Each step of the driver calls `run`, which works through a queue of counters (`#queue`). A
 * counter enters the queue when:
 *
 *   an operation here spends or lacks rights   `noteSpent`, `noteRefused`
 *   a write of another node changes it         `replica.onMerge`
 *   this node has gained rights                `#queueCountersWithNewRights`
 *   its next check is due                      `#queueDueCounters`
 *
 * A counter is *settled* if it needs no attention until it changes again. Any other one stays in `#unsettled`, and is
 * checked again with exponential back-off. One with ample rights is *resting*: it is checked only once more, when its
 * recent use has ended. So a debit among many balances causes no series of checks.
 *
 * Example: `us` sells the last of its seats, and the next sale is refused. `noteRefused` records the demand, and the
 * next step writes a request for rights into the counter. When `eu` merges that write, its next step gives some of its
 * rights to `us`. Until they arrive, `us` checks the counter again after 50 ms, 100 ms, 200 ms and so on.
 *
 * Each counter has two sides with separate rights: `down` for decrements towards `min`, and `up` for increments towards
 * `max`.
 *
 * The *initial rights*, with which a new counter begins, consist of 30 equal *parts*. The cluster assigns each part to
 * one node in advance, and that owner takes the part in every new counter without coordination.
 *
 * Besides scheduling, this class is the node's entry point for the ownership of parts, for handing over rights before a
 * stop, and for the status message about missing rights (`problem`).
 *
 * Cost: nothing for counters that are not in use.
 */
import { bounded, isDurableOnly, publishedLimits } from '../../../crdt/bounded/bounded.js';
import { hasFreeParts } from '../../../crdt/bounded/bounded-rights.js';
import { generationOf } from '../../../crdt/bounded/bounded-state.js';
import type { Bounds, Side } from '../../../crdt/bounded/escrow.js';
import { ALL_PARTS, hasPart, NO_PARTS, type PartSet } from '../../../crdt/bounded/escrow-parts.js';
import { startOrEvict } from '../../replica/cluster-view.js';
import type { Replica } from '../../replica/replica.js';
import { AbsentHolders } from './absent-holders.js';
import { Demand, type Demands } from './demand.js';
import { DeletedCounters } from './deleted-counters.js';
import { Handover } from './handover.js';
import { InitialRights } from './initial-rights.js';
import { OwnRights } from './own-rights.js';
import { PreviousActors } from './previous-actors.js';
import { type RebalanceOutcome, Rebalancer } from './rebalancer.js';
import { MAX_CHECK_MS } from './rights-policy.js';
import { FrozenCounters } from './frozen-counters.js';
import { FormerMembers } from './former-members.js';
import { Standby } from './standby.js';
import type { EvictedNodes } from '../../writes/forgetting/evicted-nodes.js';
import { publishCompleteLogs } from './complete-logs.js';
import { intactProcesses } from './doubt.js';
import { SplitNotices } from './split-notices.js';
import { WitnessRecord } from './witnesses.js';
import type { Access } from '../../writes/access.js';
import { type Evidence, evidenceOf } from './evidence.js';

/** Maximum number of counters per step: some milliseconds of work. */
const COUNTERS_PER_STEP = 500;
/** Maximum number of cells per step in a scan for counters (`#continueScan`). */
const CELLS_PER_STEP = 100_000;
const FIRST_CELL = 1;
/** A counter that is not settled is checked again after this time, and then after twice the previous interval. */
const MIN_CHECK_MS = 50;
/** Resting counters can be very many, and are not urgent. They are searched for due checks at this interval. */
const RESTING_SEARCH_MS = 1_000;
/** After an operation was refused because a member is still joining, `problem` reports that for at most this long. */
const JOIN_PROBLEM_MS = 60_000;
const MEMBERS_CHECK_MS = 200;
/** If a node stops sooner after its last peer, the whole cluster is being stopped. */
const OUTAGE_MS = 2_000;

/** A counter that needs attention: this node has used it recently, or a request for its rights is open. */
interface UnsettledCounter {
  /** For each side, the recent spending and refusals at this node, from which the rebalancer estimates its need. */
  readonly demands: Demands;
  /** The generation of the counter to which the demand belongs. Each delete of the counter begins a new generation. */
  readonly generation: number;
  /** The `min` and `max` of the last refused operation. Needed if the counter was never written, and so stores none. */
  declaredBounds: Bounds | undefined;
  /** Whether a published limit waited for its backup at the last check. */
  isLimitPending: boolean;
  nextCheckAt: number;
  /** The interval after the next check, in milliseconds. */
  intervalMs: number;
}

export class Rights {
  /** How many rights this node can spend, and has lost. */
  readonly own: OwnRights;
  readonly deleted: DeletedCounters;
  readonly evidence: Evidence;
  readonly frozen: FrozenCounters = new FrozenCounters();
  /** The rights that former members still have, whoever their heir is. */
  readonly #leftBehind = new FrozenCounters();
  readonly #formerMembers: FormerMembers;
  readonly evicted: EvictedNodes;
  readonly splitNotices: SplitNotices;
  readonly standby: Standby;
  readonly absentHolders: AbsentHolders;
  readonly #witnessRecord: WitnessRecord;
  #areUsesDurable = false;
  /** False until the replica has seen a bounded counter. */
  #hasCounters = false;
  #membersCheckedAt = Number.NEGATIVE_INFINITY;
  #cutOffSince = Number.POSITIVE_INFINITY;
  readonly #replica: Replica;
  readonly #writer: Access;
  /**
   * Rights belong to an *actor*, the identity under which a node writes. This decides when a restarted node may take
   * over the rights of its earlier actors.
   */
  readonly #previousActors: PreviousActors;
  /** Tracks which node owns each part of the initial rights. */
  readonly #initialRights: InitialRights;
  readonly #rebalancer: Rebalancer;
  readonly #handover: Handover;
  /** The cells of the counters whose rights are rebalanced in the next step. */
  readonly #queue = new Set<number>();
  /** By cell. */
  readonly #unsettled = new Map<number, UnsettledCounter>();
  /** The cells in `#unsettled` that are not resting, and some that have left it since the last search. */
  readonly #restless = new Set<number>();
  /** The time of the last call of `run`. The store has no monotonic clock, so handles use this time too. */
  #now = 0;
  /** When `#restless`, and all of `#unsettled`, were last searched for counters whose check is due. */
  #lastSearchAt = Number.NEGATIVE_INFINITY;
  #lastRestingSearchAt = Number.NEGATIVE_INFINITY;
  /** The actor of this node at the last call of `run`. */
  #lastActor: number;
  /** The next cell in the scan that queues all counters after a restart; undefined if no scan is running. */
  #nextCellToScan: number | undefined;
  /** When an operation was last refused because of a joining member. */
  #refusedForJoinAt = Number.NEGATIVE_INFINITY;

  constructor(writer: Access) {
    const { replica } = writer;
    this.evidence = evidenceOf(replica);
    this.#replica = replica;
    this.#writer = writer;
    this.#lastActor = replica.self;
    this.evicted = writer.evicted;
    this.splitNotices = new SplitNotices(replica, writer);
    this.#previousActors = new PreviousActors(replica, this.evicted, this.splitNotices);
    this.#formerMembers = new FormerMembers(replica, this.evicted, this.splitNotices);
    this.#witnessRecord = new WitnessRecord(replica, writer);
    this.standby = new Standby(replica);
    this.absentHolders = new AbsentHolders(replica);
    this.#initialRights = new InitialRights(replica, writer, this.evicted);
    this.#rebalancer = new Rebalancer(
      replica,
      writer,
      this.#previousActors,
      this.#initialRights,
      this.#formerMembers,
      this.standby,
    );
    this.deleted = new DeletedCounters(replica, writer, this.#queue);
    this.#handover = new Handover(replica, writer, this.#previousActors);
    this.own = new OwnRights(replica, this.#previousActors, this.#initialRights, this.#formerMembers);
    replica.onMerge.add(bounded.tag, (cell, hasNewDots) => {
      if (hasNewDots) this.#queue.add(cell);
    });
    // Forget the counters whose cells are garbage-collected.
    replica.onDrop.add((dropped) => {
      for (const cell of dropped) {
        if (replica.type(cell).isRebalanced !== true) continue;
        this.#unsettled.delete(cell);
        this.frozen.set(cell, 0);
        this.#leftBehind.set(cell, 0);
        this.absentHolders.forget(cell);
        this.#queue.delete(cell);
      }
    });
  }

  /** Whether the next step has counters to rebalance. */
  get hasQueuedCounters(): boolean {
    return this.#queue.size > 0;
  }

  // For handles. A counter is identified by the number of its cell.

  /** Whether the present operation may use the rights of a `durableOnly` counter. */
  get areUsesDurable(): boolean {
    return this.#areUsesDurable;
  }

  /** The caller must report no write of `work` as done before another node has it. */
  withDurableUses<T>(work: () => T): T {
    const before = this.#areUsesDurable;
    this.#areUsesDurable = true;
    try {
      return work();
    } finally {
      this.#areUsesDurable = before;
    }
  }

  /** Records a completed operation. */
  noteSpent(cell: number, side: Side, n: number): void {
    const counter = this.#unsettled.get(cell) ?? this.#ensureUnsettled(cell);
    counter.demands[side].noteSpent(n, this.#now);
    this.rebalanceSoon(cell);
  }

  /** Records an operation that was refused for lack of rights, so that this node requests more. */
  noteRefused(cell: number, bounds: Bounds, side: Side, n: number): void {
    const counter = this.#ensureUnsettled(cell);
    counter.declaredBounds = bounds;
    counter.intervalMs = MIN_CHECK_MS;
    counter.demands[side].noteRefused(n, this.#now);
    this.rebalanceSoon(cell);
    this.#replica.changes.requestStep();
  }

  /**
   * Called for a refused operation. Initial rights get their owners only when all members agree, so a member that is
   * still joining can be the cause. If so, records that for `problem`, and returns advice for the error message.
   */
  noteWaitForJoin(): string | undefined {
    const remedy = this.#describeWaitForJoin();
    if (remedy !== undefined) this.#refusedForJoinAt = this.#now;
    return remedy;
  }

  #describeWaitForJoin(): string | undefined {
    const nodes = this.#initialRights.awaitedJoiners;
    if (nodes.length === 0) return undefined;
    return `bounded counters and take wait for ${nodes.join(', ')} to join; if a join is stuck, stop that node and evict it (merganser evict NODE)`;
  }

  /** Rebalances a counter at once. Used if an operation lacks rights that this node can get without another node. */
  rebalanceNow(cell: number): void {
    this.#rebalance(cell, this.#ensureUnsettled(cell));
  }

  /** Whether a rebalance may yield rights of the last process at once. */
  mayCarryLimit(cell: number): boolean {
    return this.#previousActors.leaverOfLimit(cell) !== undefined;
  }

  noteDeleted(cell: number): void {
    this.absentHolders.forget(cell);
    if (this.frozen.has(cell) || this.#leftBehind.has(cell)) this.rebalanceSoon(cell);
  }

  /** Rebalances a counter in the next step. */
  rebalanceSoon(cell: number): void {
    this.#queue.add(cell);
  }

  // The background work.

  /** Runs the work of one step. @param now milliseconds of a monotonic clock */
  run(now: number): void {
    this.#now = now;
    // A fenced store refuses writes, for example because the node stops.
    if (this.#writer.isFenced) return;
    this.#queueCountersWithNewRights();
    this.#checkMembers();
    this.#queueDueCounters();
    this.#rebalanceQueuedCounters();
    // The record of an earlier process must stay until it was consulted.
    if (!this.#previousActors.isPending) this.#witnessRecord.update();
    this.evicted.record(now);
  }

  /**
   * Queues the counters in which this node may have gained rights although the counter has not changed. That happens
   * when it regains its rights from before a restart, or becomes the owner of more initial rights.
   */
  #queueCountersWithNewRights(): void {
    // `replica.self` changes when a restarted node reuses an earlier actor. The node then has that actor's rights.
    const continuesAsEarlierActor = this.#lastActor !== this.#replica.self;
    if (continuesAsEarlierActor) {
      this.#lastActor = this.#replica.self;
      this.#unsettled.clear();
    }
    const mayTakeOverOldRights = this.#previousActors.update(this.#now);
    if (continuesAsEarlierActor || mayTakeOverOldRights) this.#nextCellToScan = FIRST_CELL;
    this.#continueScan();
    const wasWithholding = this.#initialRights.isWithholding;
    const { refuted } = this.#initialRights.evictedReserves;
    const hasGainedParts = this.#initialRights.update(this.#now);
    if (refuted !== this.#initialRights.evictedReserves.refuted) this.#nextCellToScan = FIRST_CELL;
    if (wasWithholding && !this.#initialRights.isWithholding) this.#nextCellToScan = FIRST_CELL;
    if (hasGainedParts) for (const cell of this.#unsettled.keys()) this.rebalanceSoon(cell);
  }

  /** Has all counters examined when regions or heirs have changed. */
  #checkMembers(): void {
    const { cluster } = this.#replica;
    this.#hasCounters ||= this.#queue.size > 0;
    if (!this.#hasCounters || this.#now - this.#membersCheckedAt < MEMBERS_CHECK_MS) return;
    this.#membersCheckedAt = this.#now;
    this.#cutOffSince = cluster.isCutOff() ? Math.min(this.#cutOffSince, this.#now) : Number.POSITIVE_INFINITY;
    const changes = [
      this.standby.update(),
      this.absentHolders.update(),
      this.#formerMembers.update(this.#leftBehind.size > 0),
    ];
    if (this.standby.isUnknown) this.#initialRights.introduce();
    if (changes.includes(true) && cluster.isServing()) this.#nextCellToScan = FIRST_CELL;
  }

  /**
   * Scans the next CELLS_PER_STEP cells, and queues each bounded counter. The scan pauses while a large frame is being
   * merged (`overlay`), as is usual after a restart.
   */
  #continueScan(): void {
    const { cells, changes, overlay } = this.#replica;
    const from = this.#nextCellToScan;
    if (from === undefined || overlay !== undefined) return;
    const to = from + CELLS_PER_STEP;
    const queueCounter = (cell: number): void => {
      if (cells.tag(cell) === bounded.tag) this.rebalanceSoon(cell);
    };
    cells.forEach(queueCounter, from, to);
    this.#nextCellToScan = to < cells.end ? to : undefined;
    if (to < cells.end) changes.requestStep();
  }

  #queueDueCounters(): void {
    if (this.#now - this.#lastSearchAt < MIN_CHECK_MS) return;
    this.#lastSearchAt = this.#now;
    const includesResting = this.#now - this.#lastRestingSearchAt >= RESTING_SEARCH_MS;
    if (includesResting) this.#lastRestingSearchAt = this.#now;
    for (const cell of includesResting ? this.#unsettled.keys() : this.#restless) {
      const counter = this.#unsettled.get(cell);
      if (counter === undefined) this.#restless.delete(cell);
      else if (counter.nextCheckAt <= this.#now) this.rebalanceSoon(cell);
    }
  }

  #rebalanceQueuedCounters(): void {
    const queue = this.#queue;
    let count = 0;
    for (const cell of queue) {
      if (++count > COUNTERS_PER_STEP) return;
      queue.delete(cell);
      const counter = this.#ensureUnsettled(cell);
      const { isSettled, isResting } = this.#rebalance(cell, counter);
      if (isSettled || isResting === true) this.#restless.delete(cell);
      else this.#restless.add(cell);
      if (isSettled) this.#unsettled.delete(cell);
      else if (isResting === true)
        counter.nextCheckAt = Math.max(counter.demands.down.idleAt, counter.demands.up.idleAt);
      else {
        counter.nextCheckAt = this.#now + counter.intervalMs;
        counter.intervalMs = Math.min(MAX_CHECK_MS, counter.intervalMs * 2);
      }
    }
  }

  #rebalance(cell: number, counter: UnsettledCounter): RebalanceOutcome {
    // A rollback may have removed the tombstone that the handle has restored.
    if (counter.declaredBounds !== undefined) this.deleted.prepare(cell);
    const outcome = this.#rebalancer.rebalance(cell, counter.demands, counter.declaredBounds, this.#now);
    // The turn of this node to give must not wait for the back-off.
    const isAwaited = counter.demands.down.isAwaited || counter.demands.up.isAwaited;
    if (outcome.hasWritten || isAwaited) counter.intervalMs = MIN_CHECK_MS;
    const head = this.#replica.cells.head(cell);
    this.#witnessRecord.isNeeded ||= isDurableOnly(this.#replica.slots, head);
    const isLimitPending = publishedLimits(this.#replica.slots, head)?.areBackedUp === false;
    // The backup of a limit raises `available`.
    if (counter.isLimitPending && !isLimitPending) this.#writer.reportToWatchers(cell);
    counter.isLimitPending = isLimitPending;
    this.frozen.set(cell, this.own.lost(head, 'down') + this.own.lost(head, 'up'));
    this.absentHolders.examine(cell);
    const former = this.#formerMembers;
    const remaining = (actor: number): number =>
      former.remainingOf(head, actor, 'down') + former.remainingOf(head, actor, 'up');
    const leftBehind = former.inCounter(head).reduce((sum, actor) => sum + remaining(actor), 0);
    this.#leftBehind.set(cell, leftBehind);
    if (leftBehind > 0 && former.inherited(head).length === 0) former.noteWaiting();
    return outcome;
  }

  /** Returns a counter's entry in `#unsettled`. Creates it if there is none, or if the counter was deleted since. */
  #ensureUnsettled(cell: number): UnsettledCounter {
    this.#replica.overlay?.resolve(cell);
    const { cells, slots } = this.#replica;
    const generation = generationOf(slots, cells.head(cell));
    const known = this.#unsettled.get(cell);
    if (known?.generation === generation) return known;
    const counter: UnsettledCounter = {
      demands: { down: new Demand(this.#now), up: new Demand(this.#now) },
      generation,
      declaredBounds: undefined,
      isLimitPending: false,
      nextCheckAt: this.#now,
      intervalMs: MIN_CHECK_MS,
    };
    // Delete first, so that a recreated counter moves to the end of the map, and is queued last like any new one.
    this.#unsettled.delete(cell);
    this.#restless.add(cell);
    this.#unsettled.set(cell, counter);
    return counter;
  }

  // For the node.

  /**
   * Starts to divide the rights of future counters among the nodes (initial-rights.ts). Should be called before the
   * first counter exists: once the rights are divided, a new counter can be used even while members are down.
   * @param checkMs replaces the usual interval at which the division is checked, until the first counter needs it
   */
  assignInitialRights(checkMs?: number): void {
    this.#initialRights.requireOwners(checkMs);
  }

  /**
   * Whether this node owns the given part of the initial rights. Collections reuse the parts: each document hashes to a
   * part, and initially only that part's owner may hand the document out through `take` (collections/homes.ts).
   */
  owns(part: number): boolean {
    // Test the cached `recentParts` first, because `ownParts` reads the list of owners.
    return hasPart(this.#initialRights.recentParts, part) && hasPart(this.#initialRights.ownParts, part);
  }

  /**
   * The parts to which the ids of new documents should hash, so that this node can hand the documents out without
   * asking another node (see `owns`). NO_PARTS means that any id will do, because this node owns all parts or none.
   */
  get partsForNewIds(): PartSet {
    const parts = this.#initialRights.recentParts;
    return parts === ALL_PARTS ? NO_PARTS : parts;
  }

  /** Returns a test of whether `frozen` reflects the members as they are now. */
  trackExamination(): () => boolean {
    this.#membersCheckedAt = Number.NEGATIVE_INFINITY;
    return () => {
      if (this.#writer.isFenced) return true;
      if (this.#queue.size > 0 || this.#nextCellToScan !== undefined) return false;
      return !this.#hasCounters || this.#membersCheckedAt > Number.NEGATIVE_INFINITY;
    };
  }

  /** Whether this node will soon take over the rights of its earlier actors, and can then hand them over. */
  get isTakingOver(): boolean {
    return this.#previousActors.isPending && this.#replica.cluster.isLinkedToAll() && !this.evicted.awaitsOwnCompany;
  }

  /**
   * Prepares a stop after which this node returns. The node passes on its parts of the initial rights, and keeps its
   * rights in existing counters unless a member is away: the next process could not take them over without that member.
   */
  prepareForStop(): void {
    if (this.#writer.isFenced) return;
    this.#initialRights.handOver();
    const { actors, cluster } = this.#replica;
    const { spendingRecord } = this.evidence;
    if (spendingRecord !== undefined && cluster.isCutOff() && this.#now - this.#cutOffSince >= OUTAGE_MS) {
      this.#handover.keepSafeLimits();
      spendingRecord.leaveLimits();
      return;
    }
    const [away, servers] = [cluster.unreachable(), cluster.servers()];
    const receivers = cluster.receiversOfRights('lasting').filter((actor) => {
      const { node } = actors.get(actor);
      return !away.includes(node) && servers.some((server) => server.node === node);
    });
    // A node that is about to be split could not ask for its rights again.
    if (away.length > 0 && receivers.length > 0 && !cluster.awaitsOwnSplit()) {
      this.endRequests();
      this.#handover.giveAllRights(receivers);
    }
    // A node publishes a limit up to which it may spend, and after a restart all rights up to that limit count as lost.
    // Lower each limit to the amount really spent, so that nothing is lost.
    this.#handover.lowerAllLimits();
    // After a split, this proves to the next process that it has all writes of this one.
    if (this.#hasCounters) spendingRecord?.leaveLimits();
  }

  /** The last write of an evicted process. It frees the reserved amounts once the node rejoins with its data. */
  prepareForEviction(): void {
    if (this.#writer.isFenced) return;
    if (this.#hasCounters) this.#handover.lowerOwnLimits();
    this.#initialRights.prepareForEviction();
  }

  /** Whether this node has rights that it could give away. Cost: visits every cell. */
  hasUnused(): boolean {
    return this.#handover.hasUnusedRights();
  }

  /** Withdraws all requests for rights, and makes no further ones, because this node leaves for good. */
  endRequests(): void {
    this.#rebalancer.mayRequest = false;
    if (!this.#writer.isFenced) this.#handover.withdrawAllRequests();
  }

  /** Undoes `endRequests`, because the node stays after all. */
  resumeRequests(): void {
    this.#rebalancer.mayRequest = true;
  }

  /** Gives all unused rights away, because this node leaves for good. */
  handOver(): void {
    if (this.#writer.isFenced) return;
    this.#initialRights.handOver();
    // After a split, a copy can begin to leave in the step in which it becomes ready, before `run` has claimed them.
    const { actors, cluster } = this.#replica;
    if (cluster.isServing() || cluster.isEnding()) this.#previousActors.claimLimits();
    // Prefer members that will stay. Temporary members can end at any time, so they are the last resort.
    // Of those, prefer the ones that can use the rights now. During a split, the nodes of the old layout cannot.
    const [lasting, away] = [cluster.receiversOfRights('lasting'), cluster.unreachable()];
    const reachable = lasting.filter((actor) => !away.includes(actors.get(actor).node));
    this.#handover.giveAllRights([reachable, lasting].find((some) => some.length > 0) ?? cluster.receiversOfRights());
    const logged = this.#hasCounters && this.#previousActors.isPending ? intactProcesses(this.#replica) : [];
    const intact = logged.filter((one) => this.splitNotices.areLoggedAfter(one));
    if (intact.length > 0 && this.splitNotices.confirmEarlier())
      publishCompleteLogs(this.#replica, this.#writer, intact);
  }

  /** Describes the rights of former members, unless this node reports them as its own frozen ones. */
  get leftBehind(): string | undefined {
    const { cluster, node } = this.#replica;
    const suspects = this.#hasCounters && this.#initialRights.isWithholding ? this.evicted.suspects : [];
    if (suspects.length > 0) {
      const names = suspects
        .map((one) => one.node)
        .sort()
        .join(', ');
      return `the rights of the evicted nodes ${names} are frozen: once these are off, run merganser rights --recover`;
    }
    if (this.#leftBehind.size === 0 || this.#formerMembers.isHeir) return undefined;
    const state = `${this.#leftBehind.total} rights of former members are frozen`;
    if (cluster.heir() === node) return `${state} until all members are connected`;
    return `${state}: once their machines are off and you have checked for lost debits, run merganser rights --recover at ${cluster.heir()}`;
  }

  /** Describes counters that lack rights because a member joins or cannot be reached; undefined if there are none. */
  get problem(): string | undefined {
    const waitForJoin = this.#now - this.#refusedForJoinAt < JOIN_PROBLEM_MS ? this.#describeWaitForJoin() : undefined;
    if (waitForJoin !== undefined) return waitForJoin;
    const { cells, slots, cluster } = this.#replica;
    const unreachable = cluster.unreachable();
    if (unreachable.length === 0 || !cluster.knowsAllNodes()) return undefined;
    let count = 0;
    for (const [cell, { declaredBounds, demands }] of this.#unsettled) {
      const lacksRights = demands.down.hasRefused || demands.up.hasRefused;
      if (!lacksRights || declaredBounds === undefined) continue;
      // Count the counter if some of its initial rights are still untaken. This node has already taken its own parts,
      // so it cannot get the remaining parts without another member.
      if (hasFreeParts(slots, cells.head(cell), declaredBounds)) count++;
    }
    if (count === 0) return undefined;
    const counters = count === 1 ? '1 bounded counter lacks' : `${count} bounded counters lack`;
    return `${counters} rights that belong to another member: ${startOrEvict(cluster, unreachable)}`;
  }
}
