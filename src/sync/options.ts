/**
 * The options of the replicator, and their defaults. The *ports* are the interfaces through which the replicator, which
 * does no I/O, asks the node about its memory and its disk.
 */
import { MAX_CHECKPOINTS } from './replication/feed-checkpoints.js';
import { registeredTags } from '../crdt/registry.js';
import { DEFAULT_MAX_SKEW_MS, MAX_MEMBERS, MAX_STAGED_BULK_BYTES } from '../base/limits.js';
import { PROTOCOL } from '../base/protocol-version.js';
import type { Member } from './membership/member.js';
import type { Compression } from './wire/compressed-message.js';
import type { Identity } from './wire/identity.js';
import type { MemoryReport } from './wire/heartbeat-message.js';
import { FRAGMENT_BYTES } from './wire/fragment-message.js';

/** The memory of this node. */
export interface MemoryPort extends MemoryReport {
  /** Whether it holds more than it was sized for. */
  readonly isShort?: boolean;
  /** Whether there is memory for a frame of this many bytes. */
  hasRoomFor(bytes: number): boolean;
}

/** The disk of this node. */
export interface DiskPort {
  /** Whether the local write `dot` still waits to be saved. False if there is no disk, or if the disk has failed. */
  isPending(dot: number): boolean;
  /** Saves all writes so far as soon as possible. */
  requestSync(): void;
}

const NO_DISK: DiskPort = { isPending: () => false, requestSync: () => undefined };

const UNLIMITED_MEMORY: MemoryPort = { share: 0, isFull: false, hasRoomFor: () => true };

export interface ReplicatorOptions {
  // This node.

  /** The key pair of this process. */
  readonly identity: Identity;
  readonly cluster: string;
  readonly region: string;
  /** Wall clock, milliseconds since 1970. */
  readonly wall: () => number;
  /** The newest protocol version that this node announces. */
  readonly protocol?: number;
  /** URLs at which other nodes can dial this one. */
  readonly addresses?: readonly string[];
  /** Whether the node starts without serving clients, until `Membership.announceServing` is called. */
  readonly joining?: boolean;
  /** Whether the node is *temporary*: its name was generated for this process, so no later process will use it. */
  readonly temporary?: boolean;
  /** A hash of where this process runs, which a restart does not change (wire/handshake.ts). */
  readonly home?: string | undefined;
  /** The shortest and the longest time for which an absent member keeps its name against a duplicate (rivals.ts). */
  readonly reservedMs?: number;
  readonly maxReservedMs?: number;
  /**
   * Hashes of the object-storage buckets that this node can upload to a backing store. The replicator only passes them
   * on to the other members.
   */
  readonly buckets?: readonly number[];
  /** The tags of the data types that the application has registered. */
  readonly types?: readonly number[];
  /**
   * Whether this node is the first of a new cluster. Such a node may assume that it knows all members, without
   * confirmation by a peer (membership/completeness.ts).
   */
  readonly isFirst?: () => boolean;
  /** Whether no other node can connect to this one. Such a node may also assume that it knows all members. */
  readonly isAlone?: () => boolean;
  /** False while a node that is no known member may have writes of an earlier run (replication/actor-reuse.ts). */
  readonly mayReuseActor?: () => boolean;
  /** True while an unknown replica may accept writes, so that no write is causally stable. */
  readonly mayLackMembers?: () => boolean;
  /** Selects the earlier actors of this node that it may continue. */
  readonly isReusable?: (actor: number) => boolean;
  /** Whether every peer has proved the secret of the cluster before its link opens. */
  readonly hasSecret?: boolean;
  /** Whether the links also carry the channels of partitions (partitions/channels.ts). */
  readonly hasChannels?: boolean;
  readonly memory?: MemoryPort;
  readonly disk?: DiskPort;
  /** Without it, messages are neither sent nor accepted in compressed form. */
  readonly compression?: Compression | undefined;

  // Members, and the detection of failures.

  /** The largest accepted difference between the clocks of two nodes. */
  readonly maxSkewMs?: number;
  /** Interval between heartbeats. */
  readonly heartbeatMs?: number;
  /** Two serving members pass the rows of third nodes on to each other at most at this interval. */
  readonly gossipMs?: number;
  /** A link without any message for this long is closed. */
  readonly silenceMs?: number;
  /** A member without a link counts as down after this time. */
  readonly downAfterMs?: number;
  /**
   * Whether a silent member is known to run, and so need not be suspected. The copies of partitions leave that to their
   * node. One broken link would otherwise cause a suspicion and a signed refutation in every partition.
   */
  readonly isKnownAlive?: (member: Member) => boolean;
  /** Temporary members that are down for this long are evicted. */
  readonly temporaryMs?: number;
  /** Once the member table has over twice this many departed or evicted nodes, it is trimmed to this many. */
  readonly keptMembers?: number;
  /** The room in the member table for running and evicted nodes. */
  readonly maxMembers?: number;
  /** A cluster with more members than this is *large* (cluster-size.ts). */
  readonly largeAbove?: number;

  // Sending frames (batches of changed cells).

  /**
   * A peer normally receives each change from only one node. If the peer has not acknowledged a change after this time,
   * the other nodes send it too.
   */
  readonly lateAfterMs?: number;
  /** Maximum number of unacknowledged frames per peer, and their maximum total size. */
  readonly maxInFlight?: number;
  readonly maxInFlightBytes?: number;
  /** A longer message is sent in fragments of this size. */
  readonly fragmentBytes?: number;
  /** The most cells that are encoded in one step. A frame with more is sent in many steps, as a *bulk transfer*. */
  readonly sliceCells?: number;
  /** Limits the cells in each chunk of a bulk transfer further. */
  readonly chunkCells?: number;
  /** The number of checkpoints of the changes feed (replication/feed-checkpoints.ts). */
  readonly feedCheckpoints?: number;
  /**
   * How many *light* cells count as one for `sliceCells`. A cell is light if its state is small and its key need not be
   * sent. With the defaults, a frame of 16,000 known counters is still encoded in one step.
   */
  readonly lightCells?: number;
  /** How long both sides keep an interrupted bulk transfer, so that it can continue over the next link. */
  readonly keepMs?: number;

  // Receiving frames.

  /** A frame that depends on changes that have not arrived yet is *parked*. After this time, it is refused. */
  readonly parkMs?: number;
  /** The first pause after a frame was refused for lack of memory. The pause doubles while memory stays short. */
  readonly postponeMs?: number;
  /** Maximum memory for the unapplied bulk transfers of one peer. */
  readonly maxStagedBytes?: number;
  /**
   * Limits the trust in forwarded writes. Example: `eu` has reported 10 writes, and a frame from `us` claims to cover
   * more than 10 + `maxAhead` writes of `eu`. This node then has `eu` confirm them first (replication/frame-claims.ts).
   */
  readonly maxAhead?: number;
  /**
   * A *full* frame has all cells of its sender, and can remove a key by omitting it. For this long after joining, a
   * member is not trusted to remove other nodes' writes in this way (replication/frame-claims.ts).
   */
  readonly newcomerMs?: number;

  // Work in the background.

  /** Maximum number of tombstones (*ghosts*) that are kept for members without a link. */
  readonly maxGhosts?: number;
  /** Interval at which the data of each pair of nodes is compared. */
  readonly scrubMs?: number;
}

/** The default of each option. */
export const DEFAULTS: Omit<Required<ReplicatorOptions>, 'identity' | 'cluster' | 'region' | 'wall'> = {
  protocol: PROTOCOL,
  addresses: [],
  joining: false,
  temporary: false,
  home: undefined,
  reservedMs: 20_000,
  maxReservedMs: 600_000,
  buckets: [],
  // A getter, because applications register their types after this module was loaded.
  get types() {
    return registeredTags();
  },
  isFirst: () => true,
  isAlone: () => false,
  mayReuseActor: () => true,
  mayLackMembers: () => false,
  isReusable: () => true,
  hasSecret: false,
  hasChannels: false,
  memory: UNLIMITED_MEMORY,
  disk: NO_DISK,
  compression: undefined,

  maxSkewMs: DEFAULT_MAX_SKEW_MS,
  heartbeatMs: 1000,
  gossipMs: 0,
  silenceMs: 5000,
  downAfterMs: 3000,
  isKnownAlive: () => false,
  temporaryMs: 86_400_000,
  keptMembers: 32,
  maxMembers: MAX_MEMBERS,
  largeAbove: Number.POSITIVE_INFINITY,

  lateAfterMs: 1000,
  maxInFlight: 256,
  maxInFlightBytes: 16 << 20,
  fragmentBytes: FRAGMENT_BYTES,
  sliceCells: 2000,
  feedCheckpoints: MAX_CHECKPOINTS,
  chunkCells: Number.POSITIVE_INFINITY,
  lightCells: 8,
  keepMs: 60_000,

  parkMs: 3000,
  postponeMs: 2000,
  maxStagedBytes: MAX_STAGED_BULK_BYTES,
  maxAhead: 65_536,
  newcomerMs: 60_000,

  maxGhosts: 500_000,
  scrubMs: 60_000,
};
