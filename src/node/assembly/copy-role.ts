/** The role (node/assembly/role.ts) of a partition's copy. It uses the shared parts and the links of its node. */
import type { Objects } from '../../objects/index.js';
import type { ReplicatorOptions } from '../../sync/options.js';
import { hashOfBucket } from './create-objects.js';
import type { Role, RoleDriverOptions, RoleParts, RoleReadinessOptions, RoleStorageOptions } from './role.js';
import type { SharedParts } from './shared-parts.js';
import type { CopyHost } from './partition-ports.js';

/**
 * Copies of partitions are compared less often than whole nodes, so that an idle link stays quiet. They also wait longer
 * before they repeat anything, because their messages queue behind those of all other copies. The node detects a link
 * that is really silent, and ends its channels.
 */
const COPY_TIMES = { scrubMs: 600_000, silenceMs: 60_000, lateAfterMs: 3_000, parkMs: 9_000, gossipMs: 2_000 };
/** A node that receives a partition also serves clients, which wait while it decodes a chunk. */
const COPY_CHUNK_CELLS = 500;
/** A copy has only a part of its node's changes, so a scan that begins too early costs little. */
const COPY_FEED_CHECKPOINTS = 24;
/** Above this share of its memory, a node may soon need the steps of idle copies to free some. */
const RESTING_MEMORY_SHARE = 0.6;
/** A copy wakes this long before a key expires, so that the steps of a resting one do not hide it late. */
const WAKING_MS = 1_000;
/** The journals of copies are compacted earlier, or a node with little data would start by reading gigabytes. */
const COPY_CHECKPOINT_BYTES = 4 << 20;

const nothing = (): undefined => undefined;
const none = (): never[] => [];
/** A copy does not search for data, because its node knows the holders of the partition. */
const NO_SEARCH = {
  seeds: none,
  searching: none,
  untriedMembers: none,
  announceSearch: nothing,
  refusal: nothing,
  diallingMember: nothing,
};

export class CopyRole implements Role {
  readonly shared: SharedParts;
  readonly objects: Objects;
  readonly hasObjectWork: boolean;
  readonly #parts: RoleParts;
  readonly #host: CopyHost;

  constructor(parts: RoleParts, host: CopyHost) {
    this.#parts = parts;
    this.#host = host;
    this.shared = host.shared;
    this.objects = host.objects;
    // A copy has no objects, but saves its documents in the buckets of its node.
    this.hasObjectWork = host.backed.length > 0;
  }

  /** Never, because a copy can move to another thread. */
  isSibling(this: void): boolean {
    return false;
  }

  storageOptions(): RoleStorageOptions {
    return { hasSeeds: this.#host.hasOtherHolders, checkpointBytes: COPY_CHECKPOINT_BYTES };
  }

  replicatorOptions(): Partial<ReplicatorOptions> {
    const { backed, knowsAllCopies, mayReuseActor, mayLackMembers, isKnownAlive } = this.#host;
    return {
      buckets: backed.map(({ bucket }) => hashOfBucket(bucket)),
      isFirst: knowsAllCopies,
      mayReuseActor,
      mayLackMembers,
      isKnownAlive,
      chunkCells: COPY_CHUNK_CELLS,
      feedCheckpoints: COPY_FEED_CHECKPOINTS,
      ...COPY_TIMES,
    };
  }

  driverOptions(): RoleDriverOptions {
    return {
      transport: this.#host.transport,
      group: this.#host.drivers,
      // Each copy derives its evictions by itself.
      relayEviction: nothing,
      fetchEvictions: nothing,
      needsIdleSteps: () => this.#needsIdleSteps(),
    };
  }

  readinessOptions(): RoleReadinessOptions {
    const { engine, replicator } = this.#parts;
    return {
      hasOwnData: this.#host.isComplete,
      copyBlocker: this.#host.blocker,
      membersAhead: () => replicator.membership.members.membersAhead(engine.replica.vv),
      // This may be the last copy, so it serves even without free memory.
      soleMemoryShortage: nothing,
      ...NO_SEARCH,
    };
  }

  #needsIdleSteps(): boolean {
    const { engine, memory, readiness, waits } = this.#parts;
    return (
      !readiness.isReady ||
      waits.hasPending ||
      this.#parts.decisions.isBusy ||
      engine.replica.expiryIndex.isDueWithin(WAKING_MS) ||
      memory.limit.share > RESTING_MEMORY_SHARE
    );
  }
}
