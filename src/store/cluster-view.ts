/**
 * The store's view of the other nodes. Its background work depends on them: bounded counters (escrow/rights.ts), and
 * the removal of ended presences and expired keys. sync/replication/cluster-view.ts implements the interface.
 */
import type { Actor } from '../base/actor.js';
import type { VersionVector } from '../crdt/version-vector.js';

/** A time up to which this replica has received all writes of the other members, measured in two ways. */
export interface Horizon {
  /** By the clocks of the members, in milliseconds since 1970. */
  readonly wall: number;
  /** By this node's monotonic clock. */
  readonly monotonic: number;
}

export interface ClusterView {
  /**
   * Returns whether this node's write `dot` (its sequence number) is backed up: another node has the write, or there is
   * no other node. If the write must reach the disk first, the call also requests a flush.
   */
  ensureBackedUp(dot: number): boolean;
  /**
   * Whether this node's write `dot` is causally stable: every node that can write has received it, and all writes that
   * those nodes had at that moment have arrived here.
   */
  isKnownToAll(dot: number): boolean;
  /** The part of this replica's version vector that all connected members have acknowledged, except late joiners. */
  acknowledged(vv: VersionVector): VersionVector;
  /** Whether this node is connected to every member. Otherwise `isKnownToAll` cannot become true here. */
  isLinkedToAll(): boolean;
  /** The members that are connected to no node. While there are any, `isKnownToAll` cannot become true anywhere. */
  unreachable(): readonly string[];
  /** The other members that have not finished joining. */
  joining(): readonly string[];
  /**
   * The actors that may inherit this node's rights (its quotas of bounded counters) when it leaves. They belong to the
   * members that are most likely to stay. A member that has never written is left out.
   * @param only with `lasting`, a permanent node also leaves out temporary members that have ended or can end at any
   *   time
   */
  receiversOfRights(only?: 'lasting'): readonly number[];
  /** Whether another member may be about to leave, and this node could receive its rights. */
  mayInheritRights(): boolean;
  /** The name of a node, possibly this one, that lacks the application-defined type `tag`; undefined if all have it. */
  memberWithoutType(tag: number): string | undefined;
  /**
   * Whether this node has joined its cluster. Background work should not write earlier, because a process that has
   * written can no longer continue with the actor of its previous run.
   */
  isServing(): boolean;
  /**
   * Whether this node was serving, and is now stopping, draining or leaving. This can take hours, and can be cancelled.
   */
  isEnding(): boolean;
  /**
   * The actors under which the other running members write, or will write. Temporary members are included only if
   * this node is temporary too.
   * @param also `ending`: includes the members that are about to stop or leave
   */
  servers(also?: 'ending'): readonly Actor[];
  /**
   * Whether this node must remove the expired keys and ended presences of `node`. True if `node` is this node, or if
   * `node` is not running and this node is its heir, the member that takes over its work.
   */
  isSelfOrHeirOf(node: string): boolean;
  /**
   * Whether the clock of at least one other node roughly agrees with `wall`.
   * @param wall milliseconds since 1970
   * @param since reports of other nodes before this time are ignored; in milliseconds of a monotonic clock
   */
  confirmsTime(wall: number, since?: number): boolean;
  /**
   * The time up to which this replica has everything that the other members wrote; undefined if it is unknown.
   * @param members whether to consider all members, or only those with a connection
   */
  horizon(members: 'all' | 'linked'): Horizon | undefined;
  /**
   * Whether this node knows all nodes that have ever written: an operator has declared the cluster new, or this node
   * has met one that knows them.
   */
  knowsAllNodes(): boolean;
  /**
   * Whether this replica has all writes of this node's earlier incarnations, and no other replica can have or receive
   * more. If that is unknown, asks the other nodes.
   */
  confirmEarlierWrites(): boolean;
  /** Whether an incarnation has ended and no other replica has writes of it that this one lacks. */
  isFinal(node: string, incarnation: number): boolean;
  /** Asks the other nodes which writes they have, so that a later call of `isFinal` can return true. */
  requestFinality(): void;
}

/** Whether this node is certainly the only one of its cluster. */
export function isOnlyNode(cluster: ClusterView): boolean {
  // No write ever has such a high dot, so no other node has it. It counts as backed up only if there is no other node.
  return cluster.ensureBackedUp(Number.MAX_SAFE_INTEGER);
}

/** The remedy if this node does not know whether its cluster is new. */
export const MEET_OR_BOOTSTRAP =
  'This node does not know whether its cluster is new. If it is, confirm that with merganser bootstrap; otherwise connect the node to an earlier member';

/** Describes unreachable members with the remedy, for an error message. */
export function startOrEvict(nodes: readonly string[]): string {
  const [verb, pronoun] = nodes.length === 1 ? ['does', 'it'] : ['do', 'them'];
  return `${nodes.join(', ')} ${verb} not answer; restart ${pronoun}, or evict ${pronoun} (merganser evict NODE)`;
}

/** The view of a node without a cluster. */
export const NO_CLUSTER: ClusterView = {
  ensureBackedUp: () => true,
  isKnownToAll: () => true,
  acknowledged: (vv) => vv,
  isLinkedToAll: () => true,
  unreachable: () => [],
  joining: () => [],
  receiversOfRights: () => [],
  mayInheritRights: () => false,
  memberWithoutType: () => undefined,
  isServing: () => true,
  isEnding: () => false,
  servers: () => [],
  isSelfOrHeirOf: () => true,
  confirmsTime: () => false,
  horizon: () => ({ wall: Number.POSITIVE_INFINITY, monotonic: Number.POSITIVE_INFINITY }),
  knowsAllNodes: () => true,
  confirmEarlierWrites: () => true,
  isFinal: () => false,
  requestFinality: () => undefined,
};
