/**
 * All that a replica needs from the process around it. The store is pure, so it can neither measure memory nor reach
 * other nodes or files. The replica only reads its host.
 */
import type { SpilledBytes } from '../../crdt/memory/spilled-bytes.js';
import { type ClusterView, NO_CLUSTER } from './cluster-view.js';
import type { SpoolPort } from './frames/spool.js';

/** node/memory/memory-control.ts implements these. */
export interface MemoryChecks {
  /** Whether this node has no memory for writes of its clients. Unlike the check of a write, it evicts nothing. */
  readonly isMemoryFull: () => boolean;
  /** Whether the JavaScript heap is about to run out, which would end the process. May collect garbage. */
  readonly isHeapExhausted: () => boolean;
  /** Whether a structure, such as the indexes, that has grown by `grownBytes` is about to exhaust the process. */
  readonly exhaustsProcess: (grownBytes: number) => boolean;
  /** Called while a command holds much memory. Errors: OUT_OF_MEMORY. */
  readonly checkRoomForCommand: (heldBytes: number, neededBytes?: number) => void;
  /** Like `checkRoomForCommand`, but refuses the command only when the process has exceeded its limit. */
  readonly checkLastRoomForCommand: (heldBytes: number, neededBytes?: number) => void;
  /** Frees memory if necessary. Call it before allocating `bytes` of heap in one step. Errors: OUT_OF_MEMORY. */
  readonly makeRoomFor: (bytes: number) => void;
  /** Like `makeRoomFor`, but releases nothing. */
  readonly checkRoomFor: (bytes: number) => void;
}

/** The frames on their way to and from peers. sync/replicator.ts implements these. */
export interface Transfers {
  /** Called from time to time while a frame is decoded. Errors: OUT_OF_MEMORY. */
  readonly checkMemoryForFrame: () => void;
  /** Whether an unfinished frame for a peer contains the cell, which must not be dropped meanwhile (ghosts.ts). */
  readonly isInTransfer: (cell: number) => boolean;
}

/**
 * The host as its owner sees it. The parts of a node are built around its store, so each of them replaces its whole
 * port once it exists.
 */
export interface HostPorts {
  /** The other nodes, as the replication layer knows them. */
  cluster: ClusterView;
  transfers: Transfers;
  memory: MemoryChecks;
  /** The size limit for a key that some work handles as a whole, and for which it needs as much memory again. */
  maxCellBytes: number;
  /** The size limit of the cache of decoded documents. */
  documentCacheBytes: number;
  /** Provides files for the frames that do not fit beside the data. */
  spools: SpoolPort | undefined;
  /** Takes values when memory is short. Set it with `Engine.useDisk`. */
  disk: SpilledBytes | undefined;
  /** Whether this process saves its writes to disk. Its actor is then known outside the process, and must not change. */
  isActorOnDisk: boolean;
}

export type ReplicaHost = Readonly<HostPorts>;

/** The host of a store without a node: no peers, no files, and memory without a limit. */
export function standaloneHost(): HostPorts {
  return {
    cluster: NO_CLUSTER,
    transfers: { checkMemoryForFrame: allow, isInTransfer: never },
    memory: {
      isMemoryFull: never,
      isHeapExhausted: never,
      exhaustsProcess: never,
      checkRoomForCommand: allow,
      checkLastRoomForCommand: allow,
      makeRoomFor: allow,
      checkRoomFor: allow,
    },
    maxCellBytes: Number.POSITIVE_INFINITY,
    documentCacheBytes: 32 << 20,
    spools: undefined,
    disk: undefined,
    isActorOnDisk: false,
  };
}

function allow(): void {}

function never(): boolean {
  return false;
}
