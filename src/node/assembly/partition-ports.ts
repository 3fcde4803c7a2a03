/**
 * The interfaces through which the parts of a node take part in partitioning (partitions.ts). A node without
 * partitions uses none.
 */
import type { LeaseSource } from '../../store/data-types/shares/lease-source.js';
import type { Objects } from '../../objects/index.js';
import type { CellGroup } from '../../store/replica/cells/cell-group.js';
import type { ExactDigest } from '../../store/replica/digests/exact-digest.js';
import type { Store } from '../../store/api/store.js';
import type { Member } from '../../sync/membership/member.js';
import type { ChannelItem } from '../../sync/partitions/channel-message.js';
import type { DriverGroup } from '../cluster/driver-group.js';
import type { CollectionBacking } from './collection-backing.js';
import type { BackupSource } from '../frontends/admin/backup.js';
import type { ListenerHandlers } from './listener.js';
import type { PartitionOrders } from '../frontends/admin/partition-routes.js';
import type { MemoryControl } from '../memory/memory-control.js';
import type { Transport } from '../cluster/peers/transport.js';
import type { SharedParts } from './shared-parts.js';
import type { DialledPeer, NodeStatus } from '../cluster/status.js';
import type { StatusSource } from './status-source.js';
import type { KeyedWaitOptions, Verification, WaitOptions, Waits } from '../cluster/waits.js';
import type { Decisions } from '../decisions/decisions.js';
import type { Redo } from '../service/decided-writes.js';
import type { CompactionResult } from '../storage/compaction.js';
import type { Engine } from '../../store/engine.js';

/** A store, with what decides its conditions. */
export interface DecidingParts {
  readonly engine: Engine;
  readonly waits: Waits;
  readonly decisions: Decisions<Redo>;
}

/** What operators see of the partitions, and do with them. */
export interface PartitionAdminPort extends PartitionOrders {
  /** The status of the node together with its copies. */
  nodeStatus(source: StatusSource): NodeStatus;
  /** The stores of the node's copies. */
  stores(): Engine[];
  decidingParts(): DecidingParts[];
  /** Adds the lag and the agreement of the copies to the node's peers. */
  peers(peers: readonly DialledPeer[]): DialledPeer[];
  /** The regions and nodes whose latest writes are missing in the copies of other nodes that this region reads. */
  missingAtHolders(): Promise<string[]>;
  /** Errors: PARTITION_UNAVAILABLE if the node has the only copy of a partition. */
  checkEviction(node: string): void;
}

/** The waits of a program that embeds the node (embedded-waits.ts). */
export interface PartitionWaits extends Pick<Waits, 'fresh' | 'waitForToken' | 'waitForCopies'> {
  acquire<T>(work: (store: Store) => T, options: KeyedWaitOptions): Promise<T>;
}

/** The operations on all data. They replace those of the node's own store. */
export interface WholeRegionPort extends Required<Pick<BackupSource, 'restore' | 'importKeys' | 'servePart'>> {
  backup(): AsyncGenerator<Uint8Array, void, undefined>;
  exportKeys(prefix: string): AsyncGenerator<Uint8Array, void, undefined>;
  exportSupplement(): AsyncGenerator<Uint8Array, void, undefined>;
  digest(): Promise<ExactDigest>;
  compact(): Promise<CompactionResult>;
  verify(repair: boolean, options: WaitOptions): Promise<Verification[]>;
  backing<T>(collection: string): CollectionBacking<T>;
}

/** What a node calls on its partitions. */
export interface PartitionsPort {
  readonly admin: PartitionAdminPort;
  readonly waits: PartitionWaits;
  readonly wholeRegion: WholeRegionPort;
  /** Why the starting node does not have its share yet; undefined from the moment that it has. */
  readonly joiningReason: string | undefined;
  /** What a stopping or leaving node waits for. */
  readonly stoppingReason: string | undefined;
  /** Resolves once `joiningReason` is undefined. Errors: SHUTTING_DOWN, and those of a copy's data folder. */
  ready(): Promise<void>;
  /** Returns handlers that send each request for data to its partition, and all others to `handlers`. */
  route(handlers: ListenerHandlers): ListenerHandlers;
  /** The store of this node's copy of the key's partition. Errors: WRONG_NODE. */
  storeOf(key: string): Store;
  endMovedShares(key: string): void;
  /** The `machine` that a node has reported. */
  machineOf(node: string): string | undefined;
  /** Called at the end of each step of the node's driver. */
  step(): void;
  /** Messages of partitions have arrived on a link. */
  received(link: number, items: readonly ChannelItem[]): void;
  /** A link has begun or ceased to accept data. */
  writableChanged(): void;
  problems(): string[];
  /** Hands over the partitions that only this node serves. Errors: TIMEOUT. */
  drain(timeoutMs: number): Promise<void>;
  /** Pauses the clients, until `redirectClients` or `stay`. Errors: TIMEOUT if the next copies lack their writes. */
  confirmDrain(timeoutMs: number): Promise<void>;
  /** Errors: BAD_ARGUMENT if there is no other server, or if moves are paused and `force` is false. */
  checkLeave(force: boolean): void;
  /** Hands over all partitions. Errors: TIMEOUT, SHUTTING_DOWN. */
  leave(timeoutMs: number, force: boolean): Promise<void>;
  /** Takes the node's share again, after a drain or leave has failed. */
  stay(isDrained: boolean): void;
  /** Sends the clients of all copies to other nodes, once these have their writes. */
  redirectClients(): Promise<void>;
  /** Makes the last write of this run to the cluster store. */
  publishLastWrite(): void;
  /** Whether the node may continue an earlier actor of its own in the cluster store. */
  isReusable(actor: number): boolean;
  /** Closes all copies once their data is safe. Returns an error if writes may be lost. */
  close(): Promise<Error | undefined>;
}

/** What the copy of a partition gets from its node. */
export interface CopyHost {
  readonly shared: SharedParts;
  readonly memory: MemoryControl;
  readonly drivers: DriverGroup;
  readonly cellGroup: CellGroup;
  readonly leases: LeaseSource;
  /** The object storage of the node, and its buckets with a backing store. The copy saves its documents there. */
  readonly objects: Objects;
  readonly backed: readonly { readonly bucket: string }[];
  /** Whether a key belongs to the partition. */
  hasKey(this: void, key: string): boolean;
  /** The channels to the other copies. */
  readonly transport: Transport;
  /** Whether other nodes hold the partition, so that they can replace a damaged data folder. */
  readonly hasOtherHolders: boolean;
  /** Whether the copy has had all data of its partition, though it may lack recent writes. */
  isComplete(this: void): boolean;
  /** Whether the node was evicted. The copy may close before its own links tell it so. */
  isEvicted(this: void): boolean;
  /** Called just before a dropped copy is fenced. The result tells whether other copies show its kept shares. */
  keepShares(): () => boolean;
  /** Why the copy must not serve yet, unless a serving copy has sent it all data. */
  blocker(this: void): string | undefined;
  /** Whether the copy's member table names all copies of the partition (sync/membership/completeness.ts). */
  knowsAllCopies(this: void): boolean;
  /** Whether the node of another copy is up, and still has that copy. */
  isKnownAlive(this: void, copy: Member): boolean;
  /** Whether the node of another copy has been down for longer than the grace period. */
  isLongDown(this: void, copy: Member): boolean;
  /** Whether no unknown copy can have writes of an earlier run of this one. Such a copy would be refused for ever. */
  mayReuseActor(this: void): boolean;
  /** Whether a node keeps a copy that this one has not met, or may keep one after a split. */
  mayLackMembers(this: void): boolean;
}
