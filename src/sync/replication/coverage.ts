/**
 * Tells whose latest writes a node lacks, so that boards can say whether their figures are complete and current. A
 * member counts as missing until the opposite is known: a node that has just started misses all of them.
 *
 * Cost: one look at each member.
 */
import { compareUtf16 } from '../../base/text-order.js';
import { endsWithApplication, hasLeftOrWasEvicted, type MemberRow } from '../membership/member-table.js';
import type { Member } from '../membership/member.js';
import type { Membership } from '../membership/membership.js';
import type { PeerStatus } from '../peer-status.js';

/** What the figures of a node may lack. */
export interface Coverage {
  /** The regions whose latest writes are missing, and single nodes of the other regions. */
  readonly missing: readonly string[];
  /** The number of partitions that no reachable node serves. */
  readonly unserved: number;
  /** Whether the node has yet to reach its cluster, and so cannot tell what it lacks. */
  readonly isStarting: boolean;
}

/** Heartbeats come once a second, and report writes that are then still on their way. */
const CURRENT_MS = 3000;
/** News through another member take a question and an answer longer. */
const RELAYED_MS = 2 * CURRENT_MS;
/** An ended member is missed for so long, and then counts as removed on purpose. */
const DEPARTED_MS = 3_600_000;

/**
 * @param peers with partitions, each has the worst progress of all copies at this node
 * @param now by this node's monotonic clock
 * @param wall the same moment in milliseconds since 1970
 */
export function missingWriters(
  { members, own, savedMembers, table }: Membership,
  peers: readonly PeerStatus[],
  now: number,
  wall: number,
): string[] {
  const current = new Set(peers.filter((peer) => isCurrent(peer, members.get(peer.node), now)).map(({ node }) => node));
  // Only a peer that is current itself would report the silence of a member without a link to this node.
  if (current.size > 0) for (const { node, state } of peers) if (state === 'remote') current.add(node);
  // A process whose end this node has not seen has ended after its start.
  const isLongGone = (row: MemberRow): boolean =>
    hasLeftOrWasEvicted(row) && now - (table.endedAt(row.node) ?? now - (wall - row.incarnation)) > DEPARTED_MS;
  const rows = [...table.all(), ...savedMembers.unmet].filter((row) => row.node !== own.node && !isLongGone(row));
  const covered = new Set([own.region, ...rows.filter(({ node }) => current.has(node)).map(({ region }) => region)]);
  const missing = rows.flatMap((row) => {
    if (!covered.has(row.region)) return row.region;
    return current.has(row.node) || !mayHoldOwnWrites(row) ? [] : row.node;
  });
  return [...new Set(missing)].sort(compareUtf16);
}

function isCurrent({ state, receivedAgeMs = Infinity }: PeerStatus, member: Member | undefined, now: number): boolean {
  if (state === 'live') return receivedAgeMs <= CURRENT_MS;
  if (state !== 'connecting' || member?.relayedThrough === undefined) return false;
  const { at } = member.relayedThrough;
  return at > member.contactAt && now - at <= RELAYED_MS;
}

/** A node that stops in order hands its writes over first. One that is part of an application ends with it. */
function mayHoldOwnWrites(row: MemberRow): boolean {
  return row.announced === 'alive' && !endsWithApplication(row);
}
