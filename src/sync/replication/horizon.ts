/**
 * Computes the *horizon*: the time up to which the writes of all other members have arrived here. Expired keys are
 * removed only behind the horizon, because a write that is still in transit may have extended them.
 *
 * Example: this node has the writes of `eu` up to 12:05, and those of `us` up to 12:03. The horizon is 12:03.
 */
import type { Horizon } from '../../store/cluster-view.js';
import type { Replica } from '../../store/replica.js';
import { isLinked, isIndirectlyConnected } from '../membership/member.js';
import type { Membership } from '../membership/membership.js';
import { knowsAllWriters } from './finality.js';
import { receivedThrough } from './progress.js';

/** The writes of a member that is connected only to other members are assumed to arrive within this time. */
const RELAY_DELAY_MS = 60_000;
/**
 * How long the horizon waits for a node that has writes in this replica but is not in the member table. Such writes
 * come from a restored backup of another cluster, so their node never connects.
 */
const FOREIGN_WRITER_MS = 3_600_000;

/**
 * Returns the horizon, or undefined if it is unknown.
 * @param onlyLinked ignores the members that have lost their link, which would otherwise hold the horizon back
 * @param now this node's monotonic clock
 */
export function horizonOf(
  replica: Replica,
  membership: Membership,
  onlyLinked: boolean,
  now: number,
): Horizon | undefined {
  const { members, own, savedMembers } = membership;
  const areWritersKnown = knowsAllWriters(replica, membership);
  // A node that may not know its members cannot tell which writes it lacks. (`own.complete` means that the member table
  // names every node that has ever written.)
  const mayKnowMembers = areWritersKnown || own.complete || members.isAnyLinked;
  if (own.state !== 'alive' || !mayKnowMembers) return undefined;
  // After a restart, the disk may name members that this node has not met again. They count as members without a link,
  // except for temporary members, which never return.
  const hasUnmetMembers = savedMembers.unmet.some(({ temporary }) => !temporary);
  if (hasUnmetMembers && !onlyLinked) return undefined;

  // Take the minimum over all members, both by their wall clocks and by this node's monotonic clock.
  let wall = Number.POSITIVE_INFINITY;
  let monotonic = areWritersKnown ? Number.POSITIVE_INFINITY : now - FOREIGN_WRITER_MS;
  let hasReadClock = false;
  for (const member of members.others()) {
    if (isIndirectlyConnected(member)) {
      // The member is connected only to other members. It sends no heartbeats here, so its wall clock is unknown.
      monotonic = Math.min(monotonic, now - RELAY_DELAY_MS);
      continue;
    }
    if (onlyLinked && !isLinked(member)) continue;
    // The latest moment up to which all of the member's writes have arrived: `wall` by the member's clock, and `at` by
    // this node's monotonic clock.
    const reading = receivedThrough(replica, member);
    if (reading === undefined) return undefined;
    wall = Math.min(wall, reading.wall);
    monotonic = Math.min(monotonic, reading.at);
    hasReadClock = true;
  }
  // If there are members, at least one of their clocks is needed: the clock of this node alone may be wrong.
  const isKnown = hasReadClock || (members.isEmpty && !hasUnmetMembers);
  return isKnown ? { wall, monotonic } : undefined;
}
