/**
 * Builds the status of a node, which `/status` returns; status.ts documents its fields. Figures about the data come
 * from the engine (the store). The node passes everything else as a `StatusSource`.
 */
import { getHeapStatistics } from 'node:v8';
import type { Engine } from '../store/engine.js';
import type { MemoryUse } from './memory/process-memory.js';
import { systemMemory } from './memory/system-memory.js';
import { RELEASE } from './package-folder.js';
import type {
  CachesStatus,
  ConnectionMemoryStatus,
  MemoryParts,
  NodeStatus,
  SnapshotsStatus,
  Purpose,
} from './status.js';
import { diskProblems, clusterProblems, scaleProblems, typeProblems } from './status-problems.js';

/** The fields that `nodeStatus` copies unchanged from its `StatusSource`. */
type Copied =
  | 'node'
  | 'region'
  | 'cluster'
  | 'url'
  | 'credentials'
  | 'ready'
  | 'joining'
  | 'refused'
  | 'stopping'
  | 'uptimeSeconds'
  | 'maxBandwidth'
  | 'storage'
  | 'objects'
  | 'peers'
  | 'seeds'
  | 'members';

/** The part of the status that does not come from the engine. */
export interface StatusSource extends Pick<NodeStatus, Copied> {
  readonly memory: MemoryUse;
  readonly connectionMemory: ConnectionMemoryStatus;
  /** Memory for clients, shared Yjs documents and peers, in bytes. */
  readonly connectionMemoryParts: Readonly<Record<Purpose, number>>;
  /** Undefined if the node listens on no port. */
  readonly clients: NodeStatus['clients'] | undefined;
  /** All problems that do not concern peers, conflicts or the disk. */
  readonly problems: readonly string[];
}

/** The maximum number of keys listed in `typeConflicts` and in `scaleConflicts`. */
const MAX_NAMES = 100;

/** The counts of a node without a listener. */
const NO_CLIENTS: NodeStatus['clients'] = {
  connections: 0,
  sessions: 0,
  topics: 0,
  editors: 0,
  documents: 0,
  writes: 0,
  writeBytes: 0,
  faults: 0,
  slowCommands: 0,
};

export function nodeStatus(engine: Engine, source: StatusSource): NodeStatus {
  const { replica, dot } = engine;
  const { memory, connectionMemory, connectionMemoryParts, clients, ...copied } = source;
  // The names that exist with more than one type.
  const conflicts = [...replica.conflicts];
  // The counters to which nodes have concurrently given different scales (numbers of decimal places).
  const { disputed } = replica.scaleConflicts;
  const problems = [
    ...clusterProblems(source),
    ...typeProblems(conflicts),
    ...scaleProblems(disputed),
    ...diskProblems(source.storage),
    ...source.problems,
  ];
  const { processBytes } = systemMemory();
  const { kind, usedBytes, limitBytes } = memory;
  return {
    release: RELEASE,
    ...copied,
    incarnation: replica.incarnation,
    complete: replica.cluster.knowsAllNodes(),
    healthy: problems.length === 0,
    problems,
    keys: replica.keyCounts.total,
    expiringKeys: replica.expiryIndex.count,
    expiredKeys: replica.expiryIndex.expired,
    removals: replica.ghosts.count,
    keysByType: replica.keyCounts.byType(),
    memory: {
      rssBytes: processBytes,
      heapBytes: getHeapStatistics().used_heap_size,
      parts: memoryParts(processBytes, engine, connectionMemoryParts),
      diskBytes: replica.diskBytes,
      kind,
      usedBytes,
      limitBytes,
      connections: connectionMemory,
      snapshots: snapshotsOf(replica),
      caches: cachesOf(replica),
    },
    clients: clients ?? NO_CLIENTS,
    typeConflicts: conflicts.slice(0, MAX_NAMES),
    scaleConflicts: [...disputed.keys()].slice(0, MAX_NAMES),
    dot,
  };
}

/** Divides the memory of the process by purpose. @param connections the memory for clients, documents and peers */
function memoryParts(
  processBytes: number,
  { bytes, replica }: Engine,
  connections: Readonly<Record<Purpose, number>>,
): MemoryParts {
  const { clients, documents, peers } = connections;
  // The arena holds the encoded values of registers and map fields. `bytes`, the memory of the store, includes it.
  const values = replica.slots.arena.bytes;
  const other = Math.max(0, processBytes - bytes - clients - documents - peers);
  return { keys: bytes - values, values, clients, documents, peers, other };
}

function cachesOf({ caches }: Engine['replica']): CachesStatus | undefined {
  if (caches === undefined) return undefined;
  const { size, bytes, evicted, hits, misses } = caches;
  return { values: size, bytes, evicted, hits, misses };
}

function snapshotsOf({ beforeImages, snapshotCopies, clock }: Engine['replica']): SnapshotsStatus {
  // The open snapshots, oldest first. Before-images are the old states of changed cells, kept for these snapshots.
  const { open } = beforeImages;
  const bytes = beforeImages.bytes + snapshotCopies.bytes;
  const [oldest] = open;
  const ageMs = oldest === undefined ? 0 : clock.wall - oldest.time;
  return { open: open.length, bytes, oldestSeconds: Math.max(0, Math.round(ageMs / 1000)) };
}
