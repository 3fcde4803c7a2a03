/** Collects the status of another member ("the peer") from the parts of the protocol, for `status` and the console. */
import type { Replica } from '../store/replica/replica.js';
import type { Link } from './link.js';
import type { Links } from './links.js';
import type { Heartbeats } from './membership/heartbeats.js';
import { unknownType } from './membership/known-types.js';
import { isIndirectlyConnected, type Member } from './membership/member.js';
import type { PeerProgress, Progress } from './replication/progress.js';
import type { Receiver } from './replication/receiver.js';
import type { Sender } from './replication/sender.js';
import type { Agreement } from './scrub/agreement.js';
import type { Scrub } from './scrub/scrub.js';
import { sumOf, type Traffic } from './traffic.js';
import type { MemoryReport } from './wire/heartbeat-message.js';

/** Progress of an incoming bulk transfer: a frame with so many cells that it arrives in chunks. */
export interface Arriving {
  /** Number of cells received. */
  readonly cells: number;
  /** Number of cells that the sender announced. */
  readonly expected: number;
  readonly bytes: number;
}

export interface PeerStatus extends PeerProgress, LinkStatus {
  readonly node: string;
  readonly region: string;
  readonly incarnation: number;
  /**
   * - connecting: the peer has no link at the moment.
   * - syncing: this node lacks writes that the peer had when the link opened.
   * - live: this node has those writes.
   * - remote: other members are connected to the peer, but this node never was, so its progress is unknown here.
   * - down: the peer has been silent for `downAfterMs`.
   */
  readonly state: 'connecting' | 'syncing' | 'live' | 'remote' | 'down';
  /** The id of the link to the peer, if there is one. */
  readonly link: number | undefined;
  /** Whether the peer's data equals this node's. */
  readonly agreement: Agreement;
  /**
   * The name of a data type that is in use here, but unknown to the peer. This node sends the peer no data until the
   * peer is restarted with the type.
   */
  readonly unknownType: string | undefined;
  /** The reverse case: the tags of types that only the peer knows. If one is in use there, the peer sends no data. */
  readonly foreignTypes: readonly number[];
}

/** The part of the status that depends on the link. The traffic includes that of earlier links. */
interface LinkStatus extends Readonly<Traffic> {
  /** Age of the oldest frame that the peer has not acknowledged; without a link, the time since its last message. */
  readonly lagMs: number;
  /** The round-trip time; 0 without a link. */
  readonly rttMs: number;
  /** A conservative estimate of how far the peer's clock is ahead; negative if it is behind. 0 without a link. */
  readonly clockAheadMs: number;
  /** Upper limit of the number of keys that this node lacks. Unknown without a link. */
  readonly keysToReceive: number | undefined;
  /** Undefined if no bulk transfer is arriving. */
  readonly arriving: Arriving | undefined;
  /** The peer's memory use. Unknown without a link. */
  readonly memory: MemoryReport | undefined;
  /** Whether this node has no memory for the peer's frames, and requests them again later. */
  readonly postponed: boolean;
}

/** The parts of the protocol that know something about a member. */
interface Parts {
  readonly links: Links;
  readonly heartbeats: Heartbeats;
  readonly progress: Progress;
  readonly receiver: Receiver;
  readonly scrub: Scrub;
  readonly sender: Sender;
  readonly replica: Replica;
  /** The tags of the registered data types that this node knows. */
  readonly ownTypes: readonly number[];
}

export function peerStatus(member: Member, parts: Parts, now: number): PeerStatus {
  const { node, region, incarnation, linkId } = member;
  const link = parts.links.to(member);
  return {
    node,
    region,
    incarnation,
    link: linkId,
    agreement: parts.scrub.agreement(member, now),
    state: stateOf(member, link, parts.receiver),
    unknownType: unknownType(parts.replica, member.types),
    foreignTypes: member.types.filter((tag) => !parts.ownTypes.includes(tag)),
    ...parts.progress.of(member, link, now),
    ...(link === undefined ? statusWithoutLink(member, now) : statusOfLink(link, member, parts, now)),
  };
}

/** The part of the status that a joining node polls. It compares no version vectors, and so is cheap. */
export type PeerSupply = Pick<PeerStatus, 'node' | 'state' | 'arriving' | 'postponed'>;

export function peerSupply(member: Member, link: Link | undefined, receiver: Receiver): PeerSupply {
  return {
    node: member.node,
    state: stateOf(member, link, receiver),
    arriving: link && receiver.bulkProgress(link),
    postponed: link !== undefined && receiver.isPostponing(link),
  };
}

function stateOf(member: Member, link: Link | undefined, receiver: Receiver): PeerStatus['state'] {
  if (member.down) return 'down';
  if (link !== undefined) return receiver.isSynced(link) ? 'live' : 'syncing';
  return isIndirectlyConnected(member) ? 'remote' : 'connecting';
}

function statusWithoutLink(member: Member, now: number): LinkStatus {
  const { receivedAt, traffic } = member;
  return {
    ...traffic,
    lagMs: isIndirectlyConnected(member) ? 0 : Math.max(0, now - receivedAt),
    rttMs: 0,
    clockAheadMs: 0,
    arriving: undefined,
    keysToReceive: undefined,
    memory: undefined,
    postponed: false,
  };
}

function statusOfLink(link: Link, { traffic }: Member, parts: Parts, now: number): LinkStatus {
  const { links, heartbeats, receiver, sender } = parts;
  const report = heartbeats.lastReport(link);
  return {
    lagMs: sender.lagMs(link, now),
    rttMs: heartbeats.rttMs(link),
    clockAheadMs: heartbeats.clockAheadMs(link),
    arriving: receiver.bulkProgress(link),
    keysToReceive: report?.lackedKeys,
    memory: report?.memory,
    postponed: receiver.isPostponing(link),
    // Last, because V8 adds fields slowly after a leading spread, and this runs for each copy of a partition.
    ...sumOf(traffic, links.traffic(link)),
  };
}
