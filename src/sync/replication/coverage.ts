/**
 * Tells whose latest writes a node lacks, so that boards can say whether their figures are complete and current. A
 * member counts as missing until the opposite is known: a node that has just started misses all of them.
 *
 * Cost: one look at each member.
 */
import { compareUtf16 } from '../../base/text-order.js';
import {
  endsWithApplication,
  hasLeftOrWasEvicted,
  type IncarnationId,
  type MemberRow,
} from '../membership/member-table.js';
import type { Member } from '../membership/member.js';
import type { Membership } from '../membership/membership.js';
import type { PeerStatus } from '../peer-status.js';
import type { Inquiries } from './inquiries.js';

/** What the figures of a node may lack. */
export interface Coverage {
  /** The regions whose latest writes are missing, and single nodes of the other regions. */
  readonly missing: readonly string[];
  /** The number of partitions that no reachable node serves. */
  readonly unserved: number;
  /** Whether the node has yet to reach its cluster, and so cannot tell what it lacks. */
  readonly isStarting: boolean;
}

export interface Departure extends IncarnationId {
  /** In milliseconds since 1970. */
  readonly at: number;
}

/** Heartbeats come once a second, and report writes that are then still on their way. */
const CURRENT_MS = 3000;
/** News through another member take a question and an answer longer, and more time with each node in the question. */
const RELAYED_MS = 2 * CURRENT_MS;
const RELAYED_MS_PER_NODE = 250;
/** An ended member is missed for so long, and then counts as removed on purpose. */
export const DEPARTED_MS = 3_600_000;

/**
 * Also makes the node ask its peers about the members to which it has no link.
 * @param peers with partitions, each has the worst progress of all copies at this node
 * @param evictions those of the last `DEPARTED_MS`, which this process need not have seen
 * @param now by this node's monotonic clock
 * @param wall the same moment in milliseconds since 1970
 */
export function missingWriters(
  { membership, inquiries }: { readonly membership: Membership; readonly inquiries: Inquiries },
  peers: readonly PeerStatus[],
  evictions: readonly Departure[],
  now: number,
  wall: number,
): string[] {
  const { members, own, savedMembers, size, table } = membership;
  inquiries.shownAt = now;
  const relayedMs = RELAYED_MS + RELAYED_MS_PER_NODE * peers.filter(({ link }) => link === undefined).length;
  const current = new Set(
    peers.filter((peer) => isCurrent(peer, members.get(peer.node), now - relayedMs)).map(({ node }) => node),
  );
  // A large cluster relays no progress. A peer that is current would at least report the silence of a member.
  if (size.isLarge && current.size > 0) for (const { node, state } of peers) if (state === 'remote') current.add(node);
  // A process whose end this node has not seen has ended after its start.
  const isLongGone = (row: MemberRow): boolean =>
    hasLeftOrWasEvicted(row) &&
    !evictions.some(({ node, incarnation }) => node === row.node && incarnation === row.incarnation) &&
    now - (table.endedAt(row.node) ?? now - (wall - row.incarnation)) > DEPARTED_MS;
  const rows = [...table.all(), ...savedMembers.unmet].filter((row) => row.node !== own.node && !isLongGone(row));
  const covered = new Set([own.region, ...rows.filter(({ node }) => current.has(node)).map(({ region }) => region)]);
  const missing = rows.flatMap((row) => {
    if (!covered.has(row.region)) return row.region;
    return current.has(row.node) || !mayHoldOwnWrites(row) ? [] : row.node;
  });
  return [...new Set(missing)].sort(compareUtf16);
}

/** @param since the time up to which the writes of a member without a link must have arrived */
function isCurrent(
  { state, receivedAgeMs = Infinity }: PeerStatus,
  member: Member | undefined,
  since: number,
): boolean {
  if (state === 'live') return receivedAgeMs <= CURRENT_MS;
  if ((state !== 'connecting' && state !== 'remote') || member?.relayedThrough === undefined) return false;
  const { at } = member.relayedThrough;
  return at > member.contactAt && at >= since;
}

/** A node that stops in order hands its writes over first. One that is part of an application ends with it. */
function mayHoldOwnWrites(row: MemberRow): boolean {
  return row.announced === 'alive' && !endsWithApplication(row);
}
