/** What commands and connections know about Redis Cluster. A node without partitions uses none of it. */
import type { Keyspace } from '../keys/keyspace.js';

/** A node, as Redis Cluster clients see it. */
export interface Master {
  readonly id: string;
  /** Undefined if the node advertises no address. */
  readonly address: { readonly host: string; readonly port: number; readonly hasTls: boolean } | undefined;
  readonly isSelf: boolean;
  /** The first and the last hash slot of each range, in ascending order. */
  readonly ranges: readonly (readonly [number, number])[];
  /** How many of these hash slots no node serves now. */
  readonly unserved: number;
}

export interface ClusterView {
  /** The running nodes of the region, and those of other regions that stand in for one; or those of the primary region. */
  masters(isGlobal: boolean): readonly Master[];
  /** The keyspaces of all copies that this node serves. */
  served(): Keyspace[];
  /** The keyspaces of the partitions whose master is this node, by partition. */
  mastered(): Map<number, Keyspace>;
}

/** The state of one connection in the cluster. */
export interface ClientRoute {
  /** Checks a key that the running command has not declared. Errors: CROSSSLOT if it is in another partition. */
  checkKey(key: string): void;
  /**
   * Like `ClusterView.mastered`, and keeps these copies until the running command ends. Errors: CLUSTERDOWN or TRYAGAIN
   * if the masters of the region together would not cover all keys.
   */
  useMastered(): Map<number, Keyspace>;
  /** This node's keyspace with a hash slot, which is kept likewise. Errors: MOVED, TRYAGAIN, CLUSTERDOWN. */
  useHashSlot(hashSlot: number): Keyspace;
  /** The keyspaces that the client has used, and that are still at this node. */
  used(): Keyspace[];
  /**
   * The fewest regions that had all writes of a used partition when it left this node; infinite if none has left since
   * the last call.
   */
  takeRegionsOfMoved(): number;
}
