/**
 * Computes the *horizon*: the time up to which the writes of all other members have arrived here. Expired keys are
 * removed only behind the horizon, because a write that is still in transit may have extended them.
 *
 * Example: this node has the writes of `eu` up to 12:05, and those of `us` up to 12:03. The horizon is 12:03.
 */
import type { Horizon } from '../../store/cluster-view.js';
import type { Replica } from '../../store/replica.js';
import { isLinked, isRemote } from '../membership/member.js';
import type { Membership } from '../membership/membership.js';
import { knowsAllWriters } from './finality.js';
import { receivedThrough } from './progress.js';

/** The writes of a member that is connected only to other members are assumed to arrive within this time. */
const RELAY_DELAY_MS = 60_000;
/**
 * A node that has data here, but is in no member table, is no longer waited for after this time. It belongs to another
 * cluster, of which a backup was restored here.
 */
const FOREIGN_WRITER_MS = 3_600_000;

/**
 * The horizon; undefined if it is unknown.
 * @param onlyLinked leaves out the members that have lost their link
 */
export function horizonOf(
  replica: Replica,
  membership: Membership,
  onlyLinked: boolean,
  now: number,
): Horizon | undefined {
  const { members, own, savedMembers } = membership;
  const areWritersKnown = knowsAllWriters(replica, membership);
  // Without any sign that it knows the other nodes, this node cannot tell which writes it lacks.
  const mayKnowMembers = areWritersKnown || own.complete || members.isAnyLinked;
  if (own.state !== 'alive' || !mayKnowMembers) return undefined;
  // Members that only the disk names count as members without a link. Temporary ones never return.
  const hasUnmetMembers = savedMembers.unmet.some(({ temporary }) => !temporary);
  if (hasUnmetMembers && !onlyLinked) return undefined;

  let wall = Number.POSITIVE_INFINITY;
  let monotonic = areWritersKnown ? Number.POSITIVE_INFINITY : now - FOREIGN_WRITER_MS;
  let hasReadClock = false;
  for (const member of members.others()) {
    if (isRemote(member)) {
      // The member sends no heartbeats to this node, so its wall clock is unknown.
      monotonic = Math.min(monotonic, now - RELAY_DELAY_MS);
      continue;
    }
    if (onlyLinked && !isLinked(member)) continue;
    const reading = receivedThrough(replica, member);
    if (reading === undefined) return undefined;
    wall = Math.min(wall, reading.wall);
    monotonic = Math.min(monotonic, reading.at);
    hasReadClock = true;
  }
  // If there are members, at least one of their clocks is needed: the clock of this node alone may be wrong.
  return hasReadClock || (members.isEmpty && !hasUnmetMembers) ? { wall, monotonic } : undefined;
}
