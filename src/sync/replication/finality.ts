/**
 * Determines whether an ended incarnation (one run of a node) is *final*: this replica has all of its writes that exist
 * anywhere, and no replica can receive further ones. Two decisions need this:
 *
 * - Another process may spend the incarnation's remaining rights in bounded counters (store/writes/escrow).
 * - A write of the incarnation that is still missing counts as lost (store/replica/tokens/token-coverage.ts).
 *
 * A node that knows of the end accepts no more writes from that incarnation directly, only from other nodes that have
 * them. From then on, writes of the incarnation are only copied between members. It is therefore final once
 *
 *   1. every member has sent its version vector at a time when it knew of the end, and
 *   2. this replica covers all these version vectors.
 *
 * Example: `eu` has crashed, and `us` has seven of its writes. `ap` answers that it has seven as well, and that
 * it knows of the crash. No node can have an eighth write or still receive one, so the incarnation is final.
 *
 * A *barrier* (barrier.ts) requests each member's version vector, together with the hash of its member table. The table
 * records the end, so a hash equal to this node's proves condition 1. Each member must answer for itself: a report
 * about another member does not count (hole H9 in docs/internals/replication.md).
 */
import type { Replica } from '../../store/replica/replica.js';
import type { Member } from '../membership/member.js';
import type { Membership } from '../membership/membership.js';
import type { Barriers } from './barrier.js';

export function isFinal(
  replica: Replica,
  membership: Membership,
  barriers: Barriers,
  node: string,
  incarnation: number,
): boolean {
  const hasEnded = incarnation <= replica.actors.nodes.endedUpTo(node);
  if (!hasEnded || !knowsAllWriters(replica, membership)) return false;
  // A later incarnation of the same node knew from its start that the earlier one has ended.
  const isSuccessor = (member: Member): boolean => member.node === node && member.wasConnected;
  const knowsEnd = (member: Member): boolean => isSuccessor(member) || barriers.answeredWithCurrentTable(member);
  // Conditions 1 and 2. `acknowledged` is the version vector that the member has reported.
  return [...membership.members.others()].every((member) => knowsEnd(member) && replica.vv.covers(member.acknowledged));
}

/** Whether every node that has written anything is this one, a member, or has ended. */
export function knowsAllWriters({ node }: Replica, { members }: Membership): boolean {
  return members.knowsAllWriters(node);
}
