/**
 * Moves the rights of a bounded counter to the nodes that use them. Requests and gifts are not messages: each node
 * writes them into its own row of the counter, and replication carries the rows. The terms, from crdt/bounded/escrow.ts:
 *
 *   right            the permission to change the counter by one, without asking other nodes
 *   side             `down` for the minimum and decrements, `up` for the maximum and increments
 *   row              the record in which one actor accounts for its rights; only that actor writes it
 *   position         how far an actor has moved the value towards the bound of a side
 *   published limit  the position that an actor promises not to pass. After its crash, the other nodes need to count
 *                    only the rights up to this limit as lost, and not all of its rights
 *   part             one thirtieth of the rights with which a counter begins. Each part has one node as its owner
 *   demand           the recent need for the rights of a side, from operations and requests. It decays (demand.ts)
 *
 * Each node calls `rebalance` for the counter, and does five things in one write of its row (row-change.ts). Usually
 * one node requests (step 5) and another gives (step 4). Steps 1 to 3 concern restarts, new counters and crashes.
 *
 *   1. It takes over the unspent rights of this node's earlier actors (previous-actors.ts), and of former members.
 *   2. It takes this node's parts of the initial rights (initial-rights.ts).
 *   3. It begins to use a higher limit that it has published, once another node has received that limit. Until then,
 *      the older limit binds it (crdt/bounded/published-limits.ts).
 *   4. It gives rights to nodes that request them (giving.ts), or else to regions with few (standby.ts).
 *   5. It publishes a new limit, and requests the rights that it will need.
 *
 * Example: each node began with 30 seats. `us` has sold all of them, and `eu` 10. No row stores the rights of a node:
 * they are computed from the gifts in all rows. So a gift changes only the row of the giver:
 *
 *                            row of `us`                 row of `eu`                   unused rights of `us`, `eu`
 *   `us` requests (step 5)   position 30, requested 10   position 10                   0, 20
 *   `eu` gives (step 4)      position 30, requested 10   position 10, given to us 10   10, 10
 *
 * When the row of `eu` has arrived, `us` can publish a higher limit (step 5).
 *
 * Invariant: no right belongs to two nodes. That depends on steps 1 and 2, in which a node takes rights without a gift
 * from their owner. Steps 4 and 5 only divide unused rights, in amounts that rights-policy.ts chooses.
 */
import { boundsOf, distanceToBound, publishedLimits, rowsOf } from '../../../crdt/bounded/bounded.js';
import {
  hasFreeParts,
  outstandingRights,
  receivedRights,
  rightsOfEnded,
  holdersOf,
} from '../../../crdt/bounded/bounded-rights.js';
import { type Bounds, hasInitialRights, type Side, SIDES } from '../../../crdt/bounded/escrow.js';
import type { CellWriter } from '../../writes/cell-writer.js';
import type { VersionGate } from '../../writes/version-gate.js';
import type { Replica } from '../../replica/replica.js';
import type { Demand, Demands } from './demand.js';
import { answerRequests, obtainableRights } from './giving.js';
import type { InitialRights } from './initial-rights.js';
import type { PreviousActors } from './previous-actors.js';
import { type AccountView, isAmple, limitToPublish, totalToAwait, totalToRequest } from './rights-policy.js';
import { RowChange } from './row-change.js';
import { ensureBackedUp, lostUsesOf } from './doubt.js';
import type { FormerMembers } from './former-members.js';
import type { Standby } from './standby.js';
import { isOnlyNode } from '../../replica/cluster-view.js';

export interface RebalanceOutcome {
  readonly hasWritten: boolean;
  /** Whether the counter needs no attention until it changes again. */
  readonly isSettled: boolean;
  /** Whether it needs none before that either, except to forget its recent use. */
  readonly isResting?: boolean;
}

/** The outcome if this node has no reason to write a row (`#isInvolved`). */
const NOT_INVOLVED: RebalanceOutcome = { hasWritten: false, isSettled: true };
/**
 * The outcome for a counter that was never written and begins without rights, such as an empty stock. It stays
 * unsettled, so that the demand is still known when an operation creates rights.
 */
const NO_RIGHTS_YET: RebalanceOutcome = { hasWritten: false, isSettled: false };

export class Rebalancer {
  /** False once this node is about to leave. */
  mayRequest = true;
  readonly #replica: Replica;
  readonly #writer: CellWriter & { readonly gate: VersionGate };
  readonly #previousActors: PreviousActors;
  readonly #initialRights: InitialRights;
  readonly #formerMembers: FormerMembers;
  readonly #standby: Standby;

  constructor(
    replica: Replica,
    writer: CellWriter & { readonly gate: VersionGate },
    previousActors: PreviousActors,
    initialRights: InitialRights,
    formerMembers: FormerMembers,
    standby: Standby,
  ) {
    this.#formerMembers = formerMembers;
    this.#standby = standby;
    this.#replica = replica;
    this.#writer = writer;
    this.#previousActors = previousActors;
    this.#initialRights = initialRights;
  }

  /**
   * Runs the five steps for a counter.
   * @param declared the bounds that a refused operation declared; they apply if the counter was never written
   * @param now milliseconds of a monotonic clock
   */
  rebalance(cell: number, demands: Demands, declared: Bounds | undefined, now: number): RebalanceOutcome {
    const { cells, slots, overlay } = this.#replica;
    // If a large frame is still being merged, merge its writes to this counter first.
    overlay?.resolve(cell);
    for (const side of SIDES) demands[side].update(now);
    const head = cells.head(cell);
    const stored = boundsOf(slots, head);
    const bounds = stored ?? declared;
    if (bounds === undefined || !this.#isInvolved(cell, head, bounds, demands)) return NOT_INVOLVED;
    if (stored === undefined && !hasInitialRights(bounds)) return NO_RIGHTS_YET;
    const change = new RowChange(this.#replica, cell, bounds);
    // Step 1: take over the rights of ended actors.
    const [ended, recovered] = [this.#endedActors(head), this.#formerMembers.toRecover(head)];
    change.takeOver(ended, this.#previousActors.notices, recovered);
    change.thawReserves(
      this.#initialRights.evictedReserves,
      ended.filter((actor) => !recovered.includes(actor)),
    );
    change.settleParts(ended);
    change.carryLimit(this.#previousActors);
    return this.#runSteps(change, bounds, demands, now);
  }

  /** @param change collects the edits of this node's row until `commit`. Its `head` refers to the counter's state */
  #runSteps(change: RowChange, bounds: Bounds, demands: Demands, now: number): RebalanceOutcome {
    // Step 2: take this node's parts. `requireOwners` makes the node apply for parts that have no owner yet.
    if (hasInitialRights(bounds)) {
      this.#initialRights.requireOwners();
      change.takeParts(this.#initialRights);
    }
    // Step 3: begin to use a higher limit.
    this.#releaseOldLimits(change.head);
    let [hasOpenWork, isInUse] = [false, false];
    for (const side of change.sides) {
      // Step 4: give rights to other nodes.
      change.settleDeficits(side);
      if (demands[side].hasRefused) demands[side].weighRefusals(obtainableRights(this.#replica, change, bounds, side));
      const areRequestsAnswered = answerRequests(this.#replica, change, side, demands[side], now);
      if (!this.#hasOpenRequest(change.head, /* ofRunning */ true))
        this.#standby.supply(change, bounds, side, demands[side]);
      // Step 5: publish a limit, and request rights.
      const account = this.#accountView(change, bounds, side, demands[side]);
      const limit = limitToPublish(account);
      // A node that is cut off could not raise its limit again.
      if (limit >= account.publishedLimit || !this.#replica.cluster.isCutOff()) change.publishLimit(side, limit);
      if (this.mayRequest) change.request(side, totalToRequest(account), totalToAwait(account));
      // Stay unsettled while there is demand: once it ends, a later call must lower the limit and withdraw the request.
      const { hasRefused, isActive } = demands[side];
      hasOpenWork ||= !areRequestsAnswered || hasRefused || (isActive && !isAmple(account));
      isInUse ||= isActive;
    }
    const hasWritten = change.commit(this.#writer);
    hasOpenWork ||= this.#isLimitPending(change.head);
    return { hasWritten, isSettled: !hasOpenWork && !isInUse, isResting: !hasOpenWork && !hasWritten };
  }

  /**
   * Forgets the published limits that no longer bind this node, because a newer one would survive its crash.
   * `ensureBackedUp` returns whether other nodes, and the disk if there is one, have the write with the newer limit. If
   * only the disk lacks the write, it also requests a sync, so that a later call succeeds.
   */
  #releaseOldLimits(head: number): void {
    publishedLimits(this.#replica.slots, head)?.forgetSuperseded((dot) => ensureBackedUp(this.#replica, dot));
  }

  /** The numbers from which rights-policy.ts chooses the limit and the request. */
  #accountView(change: RowChange, bounds: Bounds, side: Side, { recentUse, refusedAmount }: Demand): AccountView {
    const { slots, self } = this.#replica;
    const { publishedLimit, requested } = change.row[side];
    return {
      position: change.position(side),
      totalRights: change.rights(side),
      publishedLimit,
      requestedTotal: requested,
      received: receivedRights(slots, change.head, self, side),
      isLimitPending: this.#isLimitPending(change.head) && !isOnlyNode(this.#replica.cluster),
      standbyTotal: this.#standby.isAloneInRegion ? distanceToBound(slots, change.head, bounds, side) : 0,
      standsByForHalf: this.#standby.isEvenPair,
      recentUse,
      refusedAmount,
    };
  }

  /** Whether this node has published a limit that no other node is known to have yet. */
  #isLimitPending(head: number): boolean {
    const limits = publishedLimits(this.#replica.slots, head);
    return limits !== undefined && !limits.areBackedUp;
  }

  /**
   * Whether this node has a reason to write a row. Without a reason it writes none, so that the counter stays small.
   */
  #isInvolved(cell: number, head: number, bounds: Bounds, demands: Demands): boolean {
    const { slots, self } = this.#replica;
    if (rowsOf(slots, head).has(self)) return true;
    const lacksRights = SIDES.some((side) => demands[side].hasRefused);
    const hasReceived = SIDES.some((side) => receivedRights(slots, head, self, side) > 0);
    // Another node needs rights, and some initial rights are not taken yet. This node may own them, and give them.
    const mayProvideParts = hasFreeParts(slots, head, bounds) && this.#hasOpenRequest(head);
    return lacksRights || hasReceived || mayProvideParts || this.#hasRightsToTakeOver(cell, head);
  }

  /** Whether any actor has requested rights that it has not received yet. */
  #hasOpenRequest(head: number, ofRunning = false): boolean {
    const { actors, slots } = this.#replica;
    for (const actor of holdersOf(slots, head))
      if (
        !(ofRunning && actors.isHidden(actor)) &&
        SIDES.some((side) => outstandingRights(slots, head, actor, side) > 0)
      )
        return true;
    return false;
  }

  #endedActors(head: number): number[] {
    return [...this.#previousActors.inCounter(head), ...this.#formerMembers.toTakeOver(head)];
  }

  #hasRightsToTakeOver(cell: number, head: number): boolean {
    const replica = this.#replica;
    const hasUnspent = (actor: number): boolean =>
      SIDES.some(
        (side) =>
          rightsOfEnded(replica.slots, head, actor, side, lostUsesOf(replica, cell, actor, side).total).unspent > 0,
      );
    if (this.#formerMembers.toRecover(head).length > 0) return true;
    return this.#endedActors(head).some(hasUnspent) || this.#previousActors.leaverOfLimit(cell) !== undefined;
  }
}
