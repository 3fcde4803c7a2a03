/**
 * Decides whether this node can shut down without losing data. It must first find a member to *rely on*: a connected
 * member that has all its writes, and will keep them.
 *
 * A node either *stops*, and may return, or *leaves* for good. It announces which in its row of the member table, and
 * relies only on a member that has read this announcement. Equal hashes of their two tables prove that.
 *
 * Nodes that shut down at the same time must not rely on each other:
 *
 *   this node   the member   may this node rely on the member?
 *   either      keeps going  yes
 *   stops       stops        only if the member has the higher name
 *   leaves      leaves       only if the member has the higher name
 *   leaves      stops        no, because this node can cancel its leave and stay
 *   stops       leaves       not until the member announces that it stays
 *
 * In all cases, the two nodes still send their data to each other.
 *
 * A *temporary* member has a generated name; all others are *permanent*. A temporary member without an address is
 * *embedded*: it ends with the application that contains it. A permanent node relies on an embedded member only as a
 * last resort: when it stops, and there is no other permanent member.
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
  /** Whether this node has found a member to rely on. */
  readonly isDone: boolean;
  /** The connected members that are worth waiting for: they still lack writes, or they may keep the data. */
  readonly receivers: readonly Member[];
  /** The members that cannot take the data now: they have no link, or they are shutting down too (see the table). */
  readonly absent: readonly Member[];
}

/**
 * Determines which members could keep the data, and whether one of them has all of it.
 * @param vv the writes that another member must have
 * @param isLeaving whether this node leaves for good
 * @param isSibling whether a member runs in the same process. Such a member is ignored
 */
export function planHandover(
  vv: VersionVector,
  isLeaving: boolean,
  membership: Membership,
  links: Links,
  isSibling?: (node: string) => boolean,
): Handover {
  const { members, own, table, gossip } = membership;
  const receivers: Member[] = [];
  const absent: Member[] = [];
  let isDone = false;
  const hasPermanentMember = [...members.others()].some(({ node }) => table.get(node)?.temporary === false);
  const refusesEmbedded = !own.temporary && (isLeaving || hasPermanentMember);
  for (const member of members.others()) {
    if (isSibling?.(member.node) === true) continue;
    const link = links.to(member);
    const row = table.get(member.node) as MemberRow;
    const { announced } = row;
    const bothStopOrBothLeave = announced === own.announced && (announced === 'stopping' || announced === 'leaving');
    const stopsWhileThisNodeLeaves = isLeaving && announced === 'stopping';
    const hasAllWrites = member.acknowledged.covers(vv);
    const losesTieBreak = bothStopOrBothLeave && member.node < own.node;
    // A connected member that still lacks writes always counts as a receiver, even if it is about to stop.
    const isRuledOut = hasAllWrites && (losesTieBreak || stopsWhileThisNodeLeaves);
    if (link === undefined || isRuledOut) {
      absent.push(member);
      continue;
    }
    // An embedded member is no safe place for the data. It is listed neither as a receiver nor as absent.
    if (hasAllWrites && endsWithApplication(row) && refusesEmbedded) continue;
    receivers.push(member);
    // A leaving member may still decide to stay, but a stopping node cannot rely on it until then.
    if (announced === 'leaving' && !bothStopOrBothLeave) continue;
    // Equal tables prove that the member has read this node's announcement.
    if (hasAllWrites && gossip.hasSameTable(link)) isDone = true;
  }
  return { isDone, receivers, absent };
}
