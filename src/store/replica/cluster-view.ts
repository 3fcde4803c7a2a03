/**
 * The store's view of the other nodes. Its background work depends on them: bounded counters (escrow/rights.ts), and
 * the removal of ended presences and expired keys. sync/replication/cluster-view.ts implements the interface.
 *
 *   incarnation   one run of a node, from its start to its end
 *   actor         the identity under which a node numbers its writes; a restarted node may continue its previous actor
 *   rights        a node's quota of a bounded counter, which it can spend without coordination
 *   temporary     a node with a generated name, which never returns after it has stopped; other nodes are *permanent*
 */
import { absenceRemedy } from '../../base/advice.js';
import type { Actor } from '../../base/actor.js';
import type { VersionVector } from '../../crdt/version-vector.js';

export interface EvictedNode extends Actor {
  readonly temporary: boolean;
}

/** A watermark: this replica has received all writes that the other members made up to this time. */
export interface Horizon {
  /** By the clocks of the members, in milliseconds since 1970. */
  readonly wall: number;
  /** By this node's monotonic clock. */
  readonly monotonic: number;
  /** Set if no member reports its clock. `wall` is then only an estimate from earlier reports. */
  readonly isAlone?: true;
  /** With the scope `present`: no absent node knows the keys from this period on (indexes/key-births.ts). */
  readonly firstPeriod?: number;
  /** The same as a version vector: of the writes that have arrived here, no absent node has one beyond it. */
  readonly exposed?: VersionVector;
  /** `firstPeriod` holds only for these writes. Of later ones, a peer may still report that an absent node has them. */
  readonly reported?: VersionVector;
  /** The cells of keys for which the horizon does not hold, because a postponed frame changes them. */
  readonly renewed?: readonly { has(cell: number): boolean }[];
}

/** The members that a horizon considers: all, those that are not down, or those with a link to this node. */
export type HorizonScope = 'all' | 'present' | 'linked';

export interface ClusterView {
  /**
   * Returns whether this node's write `dot` (its sequence number) is backed up: another node has the write, or there is
   * no other node. If the write must reach the disk first, the call also requests a flush.
   */
  ensureBackedUp(dot: number): boolean;
  /** Whether another member has acknowledged a write of any actor. */
  isAtAnotherNode(actor: number, dot: number): boolean;
  /**
   * Whether this node's write `dot` is causally stable: every node that can write has received it, and all writes that
   * those nodes had at that moment have arrived here.
   */
  isKnownToAll(dot: number): boolean;
  /** The same for the members that this node knows of. Before a bootstrap, there may be others. */
  isKnownToMembers(dot: number): boolean;
  /** Whether the linked members of this region have acknowledged an own write. */
  hasReachedRegion(dot: number): boolean;
  /** The part of `vv` that is causally stable, whoever wrote it. */
  stable(vv: VersionVector): VersionVector;
  /** Like `stable`, but it also advances under constant writes, and with members that only a peer reaches. */
  settled(vv: VersionVector, only?: 'present'): VersionVector;
  /** The part of `vv` that all connected members have acknowledged. Ignores joining members that lag behind. */
  acknowledged(vv: VersionVector): VersionVector;
  /** Whether this node is connected to every member. Otherwise `isKnownToAll` cannot become true here. */
  isLinkedToAll(): boolean;
  /** Like `isLinkedToAll`, and no member is missing that this process has not met yet, as after a restart. */
  isLinkedToAllKnown(): boolean;
  /** The runs of the other members: all, or those that this node's writes may not reach now. 0 is any run. */
  otherRuns(only?: 'cut off'): readonly Actor[];
  /** The members that are connected to no node. While there are any, `isKnownToAll` cannot become true anywhere. */
  unreachable(): readonly string[];
  /** Whether this node has members, and a link to none of them. */
  isCutOff(): boolean;
  /** The result of `servers`, for this node's region and for each other one. */
  serversByRegion(): { readonly own: readonly Actor[]; readonly others: readonly (readonly Actor[])[] };
  /**
   * How the node of an actor ceased to be a member; undefined if it is one. `declared`: it has left, or an operator has
   * evicted it. `presumed`: a timeout may have evicted it. `forgotten`: the member table no longer tells.
   */
  departureOf(actor: number): 'declared' | 'presumed' | 'forgotten' | undefined;
  /** The nodes that the member table shows as evicted. */
  evicted(): readonly EvictedNode[];
  /** Undefined if the member table has no row of the node. */
  incarnationOf(node: string): number | undefined;
  /** The member that gets the rights of former members. It follows from the member table alone. */
  heir(): string | undefined;
  /**
   * Whether this node is the heir, and has all writes that the members had when they confirmed the present table. If
   * that is not certain yet, it may call `requestFinality`.
   */
  confirmHeir(): boolean;
  /** The members that count as down, including those that only the disk names. */
  absent(): readonly string[];
  /** The other regions whose members all count as down, sorted. */
  unreachableRegions(): readonly string[];
  /** The other members that have not finished joining. */
  joining(): readonly string[];
  /**
   * The actors to which this node may give its rights when it leaves. Prefers the members that are most likely to stay.
   * A member that has never written is left out, because its actor is not known yet.
   * @param only `lasting` excludes members that could vanish with the rights, such as a temporary member that is down.
   *   It has no effect if this node is temporary itself
   */
  receiversOfRights(only?: 'lasting'): readonly number[];
  /** Whether another member may be about to leave, and this node could receive its rights. */
  mayInheritRights(): boolean;
  /** The name of a node, possibly this one, that lacks the application-defined type `tag`; undefined if all have it. */
  memberWithoutType(tag: number): string | undefined;
  /** The members, up or down and including this node, that have not announced this protocol version. */
  membersBelow(version: number): readonly string[];
  /** During a split, how to complete it. This replaces any advice to evict, because the absent members still run. */
  splitRemedy(): string | undefined;
  /** Whether other members are split already, and this node must follow. */
  awaitsOwnSplit(): boolean;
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
   * @param since heartbeats from before this time are ignored; in milliseconds of a monotonic clock
   */
  confirmsTime(wall: number, since?: number): boolean;
  /** The time up to which this replica has everything that the other members wrote; undefined if it is unknown. */
  horizon(scope: HorizonScope): Horizon | undefined;
  /** Whether this replica has all that the members wrote before their present processes began. */
  hasWritesOfEarlierRuns(): boolean;
  /**
   * Whether this node's member table names every node that has ever written. That is certain once an operator has
   * declared the cluster new, or once this node has met a member for which it is certain.
   */
  knowsAllNodes(): boolean;
  /**
   * Returns whether all surviving writes from before this node's restart have arrived here, so that no more can turn
   * up. If that is not certain yet, it may also call `requestFinality`, so that a retry can return true.
   */
  confirmEarlierWrites(): boolean;
  /**
   * A hash of the processes of all other nodes. It changes when one starts, leaves, is evicted or is forgotten.
   * Undefined without members.
   */
  hashOfWitnesses(): number | undefined;
  /** Whether the data folder names a node that no member knows. It counts as a witness, but nobody has asked it. */
  hasStrangers(): boolean;
  /** Whether an incarnation has ended, and this replica has all of its writes that exist anywhere. */
  isFinal(node: string, incarnation: number): boolean;
  /** Requests the version vectors of all members, so that a later call of `isFinal` can return true. */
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
export function startOrEvict(cluster: ClusterView, nodes: readonly string[]): string {
  const verb = nodes.length === 1 ? 'does' : 'do';
  const remedy = cluster.splitRemedy() ?? absenceRemedy(nodes.length);
  return `${nodes.join(', ')} ${verb} not answer; ${remedy}`;
}

/** The view of a node without a cluster. */
export const NO_CLUSTER: ClusterView = {
  ensureBackedUp: () => true,
  isAtAnotherNode: () => false,
  hasReachedRegion: () => true,
  isKnownToAll: () => true,
  isKnownToMembers: () => true,
  stable: (vv) => vv,
  settled: (vv) => vv,
  acknowledged: (vv) => vv,
  isLinkedToAll: () => true,
  isLinkedToAllKnown: () => true,
  unreachable: () => [],
  unreachableRegions: () => [],
  isCutOff: () => false,
  serversByRegion: () => ({ own: [], others: [] }),
  departureOf: () => undefined,
  incarnationOf: () => undefined,
  evicted: () => [],
  heir: () => undefined,
  confirmHeir: () => false,
  absent: () => [],
  joining: () => [],
  receiversOfRights: () => [],
  mayInheritRights: () => false,
  memberWithoutType: () => undefined,
  membersBelow: () => [],
  splitRemedy: () => undefined,
  awaitsOwnSplit: () => false,
  isServing: () => true,
  isEnding: () => false,
  servers: () => [],
  otherRuns: () => [],
  isSelfOrHeirOf: () => true,
  confirmsTime: () => false,
  horizon: () => ({ wall: Number.POSITIVE_INFINITY, monotonic: Number.POSITIVE_INFINITY }),
  hasWritesOfEarlierRuns: () => true,
  knowsAllNodes: () => true,
  confirmEarlierWrites: () => true,
  hashOfWitnesses: () => undefined,
  hasStrangers: () => false,
  isFinal: () => false,
  requestFinality: () => undefined,
};
