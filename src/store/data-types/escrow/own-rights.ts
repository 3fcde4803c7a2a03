/**
 * Computes how many rights of a bounded counter this node can spend, and how many it has lost in crashes. The counter's
 * API (handles/bounded.ts) uses these numbers. The terms:
 *
 *   right      the permission to change the counter by one
 *   side       `down` for the rights to decrement, `up` for the rights to increment
 *   part       one thirtieth of the rights with which a counter begins. Each part has one node as its owner
 *   actor      the identity under which a node writes (`self`). It can change when the node restarts
 *   row        the record in which one actor accounts for its rights
 *   position   the net number of rights that an actor has spent on a side
 *   head       locates the state of the counter in `replica.slots`
 *
 * In a cluster, a node cannot spend all its rights at once. It first publishes a *limit* for its position, which takes
 * effect once it is *backed up*: received by another node. Example: `us` has 30 rights, has spent 10, and has published
 * the limit 15. It can spend 5 now. If it crashes, the other nodes cannot know whether it has spent these 5, so they
 * count as *lost* until an operator recovers them.
 */
import { boundsOf, publishedLimits, rowOf, rowsOf, safeLimit, distanceToBound } from '../../../crdt/bounded/bounded.js';
import { hasFreeParts, holdersOf, rightsOf, rightsOfEnded, takenParts } from '../../../crdt/bounded/bounded-rights.js';
import * as escrow from '../../../crdt/bounded/escrow.js';
import type { Bounds, Row, Side } from '../../../crdt/bounded/escrow.js';
import { NO_PARTS } from '../../../crdt/bounded/escrow-parts.js';
import { isOnlyNode } from '../../replica/cluster-view.js';
import type { Replica } from '../../replica/replica.js';
import type { InitialRights } from './initial-rights.js';
import type { PreviousActors } from './previous-actors.js';
import { generationOf } from '../../../crdt/bounded/bounded-state.js';
import { ensureBackedUp, hashOfKey, lostUsesSince } from './doubt.js';
import type { FormerMembers } from './former-members.js';
import { unusedRightsOf } from './giving.js';
import { assert } from '../../../base/assert.js';
import { type Evidence, evidenceOf } from './evidence.js';

export class OwnRights {
  readonly #replica: Replica;
  readonly #evidence: Evidence;
  readonly #previousActors: PreviousActors;
  readonly #initialRights: InitialRights;
  readonly #formerMembers: FormerMembers;

  constructor(
    replica: Replica,
    previousActors: PreviousActors,
    initialRights: InitialRights,
    formerMembers: FormerMembers,
  ) {
    this.#formerMembers = formerMembers;
    this.#replica = replica;
    this.#evidence = evidenceOf(replica);
    this.#previousActors = previousActors;
    this.#initialRights = initialRights;
  }

  /** How far this node may change the value now. */
  spendable(head: number, bounds: Bounds, side: Side): number {
    const { slots, self, cluster } = this.#replica;
    const row = rowsOf(slots, head).get(self);
    if (row === undefined) return 0;
    // An older, lower limit binds this node until a newer one is backed up. Drop the limits that no longer bind it.
    // `ensureBackedUp` checks the write (`dot`) that published a limit, and requests a flush to disk if one is needed.
    const limits = publishedLimits(slots, head);
    limits?.forgetSuperseded((dot) => ensureBackedUp(this.#replica, dot));
    // `safeLimit` is the lowest of the remaining limits. A node without peers may overdraw it (doubt.ts).
    const limit =
      limits !== undefined && isOnlyNode(cluster) ? limits.newest[side] : safeLimit(slots, head, self, side);
    return Math.min(limit - escrow.position(row, side), this.#distanceToBound(head, bounds, side));
  }

  /** Must be called before the write that spends `n` rights. Errors: DISK_FAILED, INSUFFICIENT_RIGHTS. */
  recordSpending(key: string, head: number, side: Side, n: number): void {
    const { slots, self, vv } = this.#replica;
    const { spendingRecord } = this.#evidence;
    const limits = publishedLimits(slots, head);
    if (spendingRecord === undefined) return;
    assert(limits !== undefined, 'rights are spent under a published limit');
    const row = rowOf(slots, head, self);
    spendingRecord.note({
      key: hashOfKey(key),
      generation: generationOf(slots, head),
      side,
      amount: n,
      dot: vv.get(self) + 1,
      limitDot: escrow.position(row, side) + n > limits.safeLimit(side) ? limits.newest.dot : 0,
      isFromReserve: limits.isFirst && row.parts !== NO_PARTS,
    });
  }

  /** Whether this node cannot get `n` rights before a member returns that is known to be down. */
  needsAbsentMember(head: number, bounds: Bounds, side: Side, n: number): boolean {
    const replica = this.#replica;
    const { actors, cluster, slots } = replica;
    if (cluster.absent().length === 0) return false;
    const servers = cluster.servers('ending');
    if (cluster.isCutOff() && servers.length === 0) return true;
    let [reachable, isAnyAbsent] = [0, hasFreeParts(slots, head, bounds)];
    // A member without a row may own the free parts.
    const rows = rowsOf(slots, head);
    if (
      isAnyAbsent &&
      [replica.self, ...servers.map((name) => actors.actorNamed(name) ?? -1)].some((actor) => !rows.has(actor))
    )
      return false;
    for (const actor of holdersOf(slots, head)) {
      const unused = unusedRightsOf(replica, head, actor, side);
      if (actors.isHidden(actor)) isAnyAbsent ||= unused > 0;
      else reachable += unused;
    }
    return isAnyAbsent && reachable < n;
  }

  /**
   * How far this node could change the value after a local rebalance (rebalancer.ts), without waiting for another node.
   * The rebalance would take this node's parts of the counter's initial rights, and publish a new limit.
   */
  spendableAfterRebalance(key: string, head: number, bounds: Bounds, side: Side): number {
    return Math.min(this.#rightsAfterRebalance(key, head, bounds, side), this.#distanceToBound(head, bounds, side));
  }

  #rightsAfterRebalance(key: string, head: number, bounds: Bounds, side: Side): number {
    const { slots, self, cluster } = this.#replica;
    const initialRights = this.#initialRights;
    const total = escrow.initialRights(bounds, side);
    const partsToTake = total === 0 ? NO_PARTS : initialRights.partsToTake(key, takenParts(slots, head));
    if (isOnlyNode(cluster)) {
      // A single node need not wait for a new limit to be backed up, so all its unused rights become spendable.
      // `lostIn` counts the rights that an earlier owner of the parts may have spent before it crashed.
      const gained =
        escrow.rightsInParts(bounds, side, partsToTake) - initialRights.lostIn(key, head, partsToTake, bounds, side);
      return rightsOf(slots, head, self, side) + gained - escrow.position(rowOf(slots, head, self), side);
    }
    // In a cluster, a higher limit must first reach another node, so a rebalance gains nothing at once. The exception
    // is the node's first write to the counter: a fraction of its parts, the *reserve*, is spendable immediately.
    const isFirstWrite = !rowsOf(slots, head).has(self);
    return isFirstWrite ? initialRights.reserveIn(key, head, partsToTake, bounds, side) : 0;
  }

  /**
   * The distance from the value to the bound. Normally the rights alone keep the value within its bounds. But if
   * disconnected regions have declared different bounds, the tightest apply, and the rights can exceed this distance.
   */
  #distanceToBound(head: number, bounds: Bounds, side: Side): number {
    return distanceToBound(this.#replica.slots, head, bounds, side);
  }

  /** The ended actors for which this node answers, each with its lost rights. */
  #lostByActor(head: number, side: Side): (readonly [actor: number, lost: number])[] {
    const former = this.#formerMembers;
    const lostOf = (actor: number): number => rightsOfEnded(this.#replica.slots, head, actor, side).lost;
    const ended = former.toTakeOver(head);
    return [
      ...this.#previousActors.inCounter(head).map((actor) => [actor, lostOf(actor)] as const),
      ...former
        .inherited(head)
        .map(
          (actor) => [actor, ended.includes(actor) ? lostOf(actor) : former.remainingOf(head, actor, side)] as const,
        ),
    ];
  }

  /** The rights that this node may have spent before crashes, and those of the former members whose heir it is. */
  lost(head: number, side: Side): number {
    const { slots, self } = this.#replica;
    const bounds = boundsOf(slots, head);
    if (bounds === undefined || !escrow.isBounded(bounds, side)) return 0;
    let sum = rowOf(slots, head, self)[side].lost;
    for (const [, lost] of this.#lostByActor(head, side)) sum += lost;
    return sum;
  }

  /** The initial rights that this node has overdrawn in a counter of which no write has survived. */
  lostInErased(key: string, head: number, bounds: Bounds, side: Side): number {
    if (lostUsesSince(this.#replica, key, head, side).overdrawn === 0) return 0;
    return this.#initialRights.lostIn(key, head, this.#initialRights.partsToTake(key, NO_PARTS), bounds, side);
  }

  /** Call it before an operator recovers rights, which must not thaw as well. */
  noteRecovery(cell: number, side: Side): void {
    const { cells, self } = this.#replica;
    const ended = this.#lostByActor(cells.head(cell), side).map(([actor]) => actor);
    for (const actor of [self, ...ended]) this.#initialRights.evictedReserves.forget(cell, actor, side);
  }

  /**
   * Returns `row`, this node's account in the counter, with `n` lost rights made usable again. The losses of the
   * present actor are recovered first, then those of earlier actors.
   */
  withRecovered(head: number, row: Row, side: Side, n: number): Row {
    const fromOwnRow = Math.min(n, row[side].lost);
    let next = escrow.withRecovered(row, side, fromOwnRow);
    let remaining = n - fromOwnRow;
    for (const [actor, lost] of this.#lostByActor(head, side)) {
      const fromActor = Math.min(remaining, lost);
      if (fromActor > 0) next = escrow.withTakeover(next, side, actor, fromActor);
      remaining -= fromActor;
    }
    return next;
  }
}
