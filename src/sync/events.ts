/**
 * The outputs of replication. The replicator has no sockets and no log of its own, so it asks its driver to send bytes,
 * to close links, and to report events. A `link` is the number of a connection to another node.
 *
 * Example: if a peer is silent for longer than `silenceMs`, the outputs are a `close` with the code PEER_SILENT, and
 * the event `lost`.
 */
import type { ErrorCode } from '../base/error.js';
import type { IncarnationId } from './membership/member-table.js';

export type Output = SendOutput | CloseOutput | EvictOutput | FetchEvictionsOutput | EventOutput;

interface SendOutput {
  readonly kind: 'send';
  readonly link: number;
  readonly bytes: Uint8Array;
}

/** Close the link after all previous messages were delivered. */
interface CloseOutput {
  readonly kind: 'close';
  readonly link: number;
  readonly code: ErrorCode;
  readonly message: string;
}

/**
 * Pass an operator's eviction order on to the administration API of a peer. The link cannot carry the order: a node
 * takes orders from operators, not from any node that connects to it (membership/evictions.ts).
 */
export interface EvictOutput {
  readonly kind: 'evict';
  /** The link to the peer that receives the order, and the known URLs of that peer. */
  readonly link: number;
  readonly addresses: readonly string[];
  /** The node to evict, and the incarnation and public key of its process. */
  readonly node: string;
  readonly incarnation: number;
  readonly key: string;
  /** This process, which passes the order on. */
  readonly by: IncarnationId;
}

/**
 * Request the eviction orders from the administration API of the link's peer, which is a seed (an operator has
 * configured its address). The driver passes the response to `Evictions.carryOutAll`.
 */
interface FetchEvictionsOutput {
  readonly kind: 'fetch-evictions';
  readonly link: number;
}

interface EventOutput {
  readonly kind: 'event';
  readonly event: PeerEvent;
  /** The node that the event concerns: another one, or this one. */
  readonly node: string;
  readonly link?: number;
  /** The error code of a refusal. */
  readonly code?: string;
  /** A sentence for the log. */
  readonly message: string;
}

export type PeerEvent = EventOfOtherNode | EventOfThisNode;

type EventOfOtherNode =
  | 'joined' // The node became a member.
  | 'up' // A link to the node was opened, and the node was admitted.
  | 'synced' // All writes that the node had when the link opened have arrived here.
  | 'lost' // The link to the node has ended.
  | 'down' // The node has been silent for too long, or has announced that it stops.
  | 'refused' // The node closed one link with an error.
  | 'restarted' // The node runs as a new incarnation.
  | 'left' // The node has left the cluster.
  | 'evicted' // An operator has evicted the node.
  | 'different' // The node has the same writes as this one, but other data: one replica is damaged.
  | 'repaired' // The damage reported by `different` was repaired here.
  | 'diverged'; // The node (possibly this one) has writes whose author lost them in a crash and reused their dots.

type EventOfThisNode =
  | 'fenced' // This node was evicted, and accepts no writes.
  | 'duplicate' // Another process runs under the name of this node.
  | 'rejected' // Every other node refuses this process, so it accepts no writes.
  | 'accepted' // After `rejected`, another node has admitted this process again.
  | 'outnumbered' // This process ends its run, because an ended one has a higher incarnation number.
  | 'renumbered'; // This process has raised its incarnation number above that of an earlier run known to a peer.
