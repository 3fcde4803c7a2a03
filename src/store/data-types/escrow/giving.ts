/**
 * Answers the requests of other nodes for the rights of a bounded counter. A right is the permission to change the
 * counter by one (crdt/bounded/escrow.ts). Requests and gifts are not messages: each node writes them into its own row of the
 * counter, and replication carries the rows.
 *
 * Every node sees a request, but not all should answer it. So they take turns, the node with the most unused rights
 * first. Example: `us` requests 10 rights. `eu` has 40 unused ones and gives at once. `ap` has 20 and waits 300 ms. By
 * then it has usually received the gift of `eu`, and gives nothing. rights-policy.ts chooses the amounts and delays.
 *
 * A counter has separate rights for each `side`: 'up' for increments, 'down' for decrements. A node appears in the rows
 * as its *actor*, the identity under which it writes. `slots` and `head` locate the counter's state in the replica.
 */
import { rowOf, rowsOf } from '../../../crdt/bounded/bounded.js';
import {
  outstandingRights,
  rightsOf,
  holdersOf,
  receivedRights,
  takenParts,
} from '../../../crdt/bounded/bounded-rights.js';
import { type Bounds, position, rightsInParts, type Side } from '../../../crdt/bounded/escrow.js';
import type { Replica } from '../../replica/replica.js';
import type { Demand } from './demand.js';
import { type Giver, givingDelay, rightsToGive, unusedRights } from './rights-policy.js';
import type { RowChange } from './row-change.js';
import { ALL_PARTS, NO_PARTS, withoutParts } from '../../../crdt/bounded/escrow-parts.js';

/**
 * Adds gifts to `change` for the running nodes that request rights. Returns whether no request is left open.
 * @param change the pending write of this node's row, which the caller commits
 * @param demand this node's own demand, so that it keeps the rights it needs. Also remembers open requests
 * @param now milliseconds of a monotonic clock
 */
export function answerRequests(replica: Replica, change: RowChange, side: Side, demand: Demand, now: number): boolean {
  const { slots, self, actors } = replica;
  const { head } = change;
  const isStandby = !change.row.isUsed && change.row.parts === NO_PARTS && !demand.isActive;
  const requesters: number[] = [];
  for (const actor of holdersOf(slots, head))
    if (outstandingRights(slots, head, actor, side) > 0 && isOtherRunningActor(replica, actor, self))
      requesters.push(actor);
    else demand.forgetRequest(actor);
  const lackOf = (actor: number): number =>
    Math.max(0, rowOf(slots, head, actor)[side].awaited - receivedRights(slots, head, actor, side));
  // Blocked nodes come first, in the order in which they yield to each other.
  requesters.sort((a, b) => Math.sign(lackOf(b)) - Math.sign(lackOf(a)) || actors.compare(a, b));
  let areAllAnswered = true;
  for (const actor of requesters) {
    const outstanding = outstandingRights(slots, head, actor, side);
    // `requested` is a running total. A changed total counts as a new request, which restarts the wait.
    const firstSeenAt = demand.noteRequest(actor, rowOf(slots, head, actor)[side].requested, now);
    const isOwnTurn = now - firstSeenAt >= givingDelay(self, possibleGivers(replica, head, side, actor));
    const requester = {
      outstanding,
      lack: lackOf(actor),
      waitedMs: demand.noteBlocked(actor, lackOf(actor) > 0, now),
      unused: unusedRightsOf(replica, head, actor, side),
      precedesGiver: actors.compare(actor, self) < 0,
    };
    // The requester withdraws once it learns that the balance has fallen.
    const isFutile = requester.lack > 0 && lackOf(actor) + requester.unused > change.distanceToBound(side);
    const gift = isOwnTurn && !isFutile ? rightsToGive(requester, change.unused(side), demand, isStandby) : 0;
    if (gift > 0) change.give(side, actor, gift);
    if (gift < outstanding) areAllAnswered = false;
  }
  return areAllAnswered;
}

/** The most rights that this node can gather: its own, and those of the members that are not down. */
export function obtainableRights(replica: Replica, change: RowChange, bounds: Bounds, side: Side): number {
  const { actors, cluster, self, slots } = replica;
  const { head } = change;
  const away = cluster.absent();
  let rights = change.unused(side);
  for (const actor of holdersOf(slots, head))
    if (isOtherRunningActor(replica, actor, self)) rights += unusedRightsOf(replica, head, actor, side);
  // A member takes its parts with its first row, so once the reachable ones have rows, the rest belongs to those away.
  const hasRow = (node: string): boolean =>
    [...rowsOf(slots, head).keys()].some((actor) => actors.get(actor).node === node && !actors.isHidden(actor));
  if (away.length === 0 || cluster.otherRuns().some(({ node }) => !away.includes(node) && !hasRow(node)))
    rights += rightsInParts(bounds, side, withoutParts(ALL_PARTS, takenParts(slots, head) | change.row.parts));
  return Math.min(rights, change.distanceToBound(side));
}

/** The running actors of a counter except `receiver`, with their unused rights, sorted by name. */
export function possibleGivers(replica: Replica, head: number, side: Side, receiver: number): Giver[] {
  return [...rowsOf(replica.slots, head).keys()]
    .filter((actor) => isOtherRunningActor(replica, actor, receiver))
    .sort((a, b) => replica.actors.compare(a, b))
    .map((actor) => ({ actor, unused: unusedRightsOf(replica, head, actor, side) }));
}

/** Whether `actor` is running and is not `other`. An actor is *hidden* if it has ended or its node is down. */
function isOtherRunningActor({ actors }: Replica, actor: number, other: number): boolean {
  return actor !== other && !actors.isHidden(actor);
}

/** The rights that an actor has not spent, as far as this replica knows. */
export function unusedRightsOf({ slots }: Replica, head: number, actor: number, side: Side): number {
  const totalRights = rightsOf(slots, head, actor, side);
  // The position is the net amount by which the actor has moved the counter towards the bound of this side.
  return unusedRights({ totalRights, position: position(rowOf(slots, head, actor), side) });
}
