/**
 * Tells cleanup which writes of a member can no longer arrive, from the member's own messages and from those that
 * peers relay (inquiries.ts).
 */
import type { VersionVector } from '../../crdt/version-vector.js';
import type { Replica } from '../../store/replica/replica.js';
import type { Member } from '../membership/member.js';
import { receivedThrough } from './progress.js';
import type { Reading } from './timeline.js';

/** Updates and returns `member.settled`. */
export function settle({ actors, vv }: Replica, member: Member): VersionVector {
  const actor = actors.actorOfIncarnation(member.node, member.incarnation);
  const hasArrived = (reported: VersionVector): boolean => actor === undefined || reported.get(actor) <= vv.get(actor);
  if (member.unsettled !== undefined && hasArrived(member.unsettled)) {
    member.settled.join(member.unsettled);
    member.unsettled = undefined;
  }
  if (hasArrived(member.acknowledged)) member.settled.join(member.acknowledged);
  else member.unsettled ??= member.acknowledged.clone();
  return member.settled;
}

/** The time up to which all writes of the member's node have arrived; undefined if it is unknown. */
export function completeThrough(replica: Replica, member: Member): Pick<Reading, 'wall' | 'at'> | undefined {
  // Heartbeats count only the writes of the present process, not those that it has read from its disk.
  const direct = replica.vv.covers(member.brought) ? receivedThrough(replica, member) : undefined;
  const relayed = member.relayedThrough;
  return relayed === undefined || (direct !== undefined && direct.at >= relayed.at) ? direct : relayed;
}
