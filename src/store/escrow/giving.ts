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
import { rowOf, rowsOf } from '../../crdt/bounded/bounded.js';
import { outstandingRights, rightsOf, holdersOf } from '../../crdt/bounded/bounded-rights.js';
import { position, type Side } from '../../crdt/bounded/escrow.js';
import type { Replica } from '../replica.js';
import type { Demand } from './demand.js';
import { type Giver, givingDelay, rightsToGive, unusedRights } from './rights-policy.js';
import type { RowChange } from './row-change.js';
import { NO_PARTS } from '../../crdt/bounded/escrow-parts.js';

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
  let areAllAnswered = true;
  for (const actor of holdersOf(slots, head)) {
    // The rights that the actor has requested but not yet received.
    const outstanding = outstandingRights(slots, head, actor, side);
    if (outstanding <= 0 || !isOtherRunningActor(replica, actor, self)) {
      demand.forgetRequest(actor);
      continue;
    }
    // `requested` is a running total. A changed total counts as a new request, which restarts the wait.
    const firstSeenAt = demand.noteRequest(actor, rowOf(slots, head, actor)[side].requested, now);
    const isOwnTurn = now - firstSeenAt >= givingDelay(self, possibleGivers(replica, head, side, actor));
    const requester = {
      outstanding,
      unused: unusedRightsOf(replica, head, actor, side),
      // Breaks the tie if both nodes need all rights.
      precedesGiver: actors.compare(actor, self) < 0,
    };
    const gift = isOwnTurn ? rightsToGive(requester, change.unused(side), demand, isStandby) : 0;
    if (gift > 0) change.give(side, actor, gift);
    if (gift < outstanding) areAllAnswered = false;
  }
  return areAllAnswered;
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
