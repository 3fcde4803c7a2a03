/**
 * What differs between a node (node-role.ts) and its copy of a partition (assembly/copy-role.ts). node-parts.ts
 * assembles both from the same parts, and asks the role for the options that differ.
 *
 * A role is created when only the engine and the memory control exist. Each `…Options` method runs just before its
 * part is created, so only callbacks may read the later parts.
 */
import type { Objects } from '../../objects/index.js';
import type { Engine } from '../../store/engine.js';
import type { ReplicatorOptions } from '../../sync/options.js';
import type { Replicator } from '../../sync/replicator.js';
import type { Driver, DriverOptions } from '../cluster/driver.js';
import type { Endpoints } from './endpoints.js';
import type { MemoryControl } from '../memory/memory-control.js';
import type { PartitionsPort } from './partition-ports.js';
import type { Readiness, ReadinessOptions } from '../cluster/readiness.js';
import type { SharedParts } from './shared-parts.js';
import type { DialledPeer } from '../cluster/status.js';
import type { StoredData, StoredDataOptions } from '../storage/stored-data.js';
import type { Waits } from '../cluster/waits.js';
import type { Primaries } from '../primary/primaries.js';

/** What roles use of `NodeParts`. */
export interface RoleParts {
  readonly engine: Engine;
  readonly memory: MemoryControl;
  readonly dataFolder: StoredData | undefined;
  readonly replicator: Replicator;
  readonly driver: Driver;
  readonly objects: Objects;
  readonly endpoints: Endpoints;
  readonly waits: Waits;
  readonly decisions: { readonly isBusy: boolean };
  readonly primaries: Primaries;
  readonly readiness: Readiness;
  readonly partitions: PartitionsPort | undefined;
  readonly isAlone: boolean;
  readonly isBootstrapped: boolean;
  readonly hasOwnData: boolean;
  peers(): DialledPeer[];
  reachabilityProblems(): string[];
}

export type RoleStorageOptions = Pick<StoredDataOptions, 'hasSeeds' | 'checkpointBytes'>;
export type RoleDriverOptions = Pick<DriverOptions, 'transport' | 'relayEviction' | 'fetchEvictions'> &
  Partial<DriverOptions>;
export type RoleReadinessOptions = Pick<
  ReadinessOptions,
  | 'seeds'
  | 'hasOwnData'
  | 'copyBlocker'
  | 'searching'
  | 'announceSearch'
  | 'refusal'
  | 'diallingMember'
  | 'untriedMembers'
  | 'membersAhead'
  | 'soleMemoryShortage'
>;

export interface Role {
  readonly shared: SharedParts;
  /** The object storage that clients use. */
  readonly objects: Objects;
  /** Whether `NodeParts.objects` has background work. */
  readonly hasObjectWork: boolean;
  /** Whether a member ends together with this one. */
  isSibling(this: void, node: string): boolean;

  storageOptions(): RoleStorageOptions;
  replicatorOptions(): Partial<ReplicatorOptions>;
  driverOptions(): RoleDriverOptions;
  readinessOptions(): RoleReadinessOptions;

  problems?(): string[];
  /** Starts the background work of the shared parts. */
  start?(): void;
  /** Called once, when the store becomes ready. */
  beginServing?(): void;
  /** Called at the end of each step of the driver. */
  finishStep?(now: number): void;
  /** Called when the stop is announced. Clients are still served. */
  beginStop?(): void;
  /** Called just before the last connections are closed. */
  stop?(): void;
}
