/**
 * Decides whether this node can stop without taking data with it: as long as all data is in memory, another member must
 * have everything first.
 *
 * Nodes that stop at the same time must not rely on each other. A stopping node announces its stop in the member table,
 * and relies only on a member that has read the announcement, which equal hashes of the two tables prove. Of two
 * stopping nodes, the one with the lower name relies on the other. So of any number of nodes that stop together, one
 * finds no member to rely on. (A node that has already left reads no announcements, so nodes that stop later do not
 * rely on it.)
 *
 * A node that *leaves* (for good) never relies on a node that only *stops* (and may return), because the leaving node
 * can stay instead. Nor does the stopping node rely on the leaving node, until the leaving node announces that it
 * stays. Both still send their data to each other.
 *
 * A *temporary* member has a generated name. If it also has no address, it ends with the application that embeds it. A
 * permanent node relies on such a member only when stopping, not when leaving, and only if there is no other permanent
 * member.
 *
 * Example: all three nodes `a`, `b` and `c` are stopped at the same time. `a` relies on `b`, and `b` on `c`. `c` finds
 * no member to rely on.
 */
import type { VersionVector } from '../../crdt/version-vector.js';
import type { Links } from '../links.js';
import type { Member } from './member.js';
import type { Membership } from './membership.js';
import { endsWithApplication, type MemberRow } from './member-table.js';

export interface Handover {
  /** Whether a member that stays has everything. */
  readonly isDone: boolean;
  /** Connected members that stay, or may stay. */
  readonly receivers: readonly Member[];
  /** The other members: without a link, or about to stop as well. */
  readonly absent: readonly Member[];
}

/**
 * Determines which members could keep the data, and whether one of them has all of it.
 * @param vv the writes that another member must have
 * @param isLeaving whether this node leaves for good
 */
export function planHandover(vv: VersionVector, isLeaving: boolean, membership: Membership, links: Links): Handover {
  const { members, own, table, gossip } = membership;
  const receivers: Member[] = [];
  const absent: Member[] = [];
  let isDone = false;
  const hasPermanentMember = [...members.others()].some(({ node }) => table.get(node)?.temporary === false);
  const needsPermanent = !own.temporary && (isLeaving || hasPermanentMember);
  for (const member of members.others()) {
    const link = links.to(member);
    const row = table.get(member.node) as MemberRow;
    const { announced } = row;
    const bothStopOrBothLeave = announced === own.announced && (announced === 'stopping' || announced === 'leaving');
    const stopsDuringLeave = isLeaving && announced === 'stopping';
    const hasAllWrites = member.acknowledged.covers(vv);
    // A connected member that still lacks writes always counts as a receiver, even if it is about to stop.
    const reliesOnThisNode = hasAllWrites && ((bothStopOrBothLeave && member.node < own.node) || stopsDuringLeave);
    if (link === undefined || reliesOnThisNode) {
      absent.push(member);
      continue;
    }
    // An embedded member is no safe place for the data. It is listed neither as a receiver nor as absent.
    if (hasAllWrites && endsWithApplication(row) && needsPermanent) continue;
    receivers.push(member);
    // A leaving member may still decide to stay, but a stopping node cannot rely on it until then.
    if (announced === 'leaving' && !bothStopOrBothLeave) continue;
    // Equal tables prove that the member has read this node's announcement.
    if (hasAllWrites && gossip.hasSameTable(link)) isDone = true;
  }
  return { isDone, receivers, absent };
}
