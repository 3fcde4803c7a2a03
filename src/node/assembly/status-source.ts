/** The input from which status-report.ts builds the status of a node. */
import type { MemoryUse } from '../memory/process-memory.js';
import type { NodeStatus } from '../cluster/status.js';
import type { ConnectionMemoryStatus, Purpose } from '../memory/connection-status.js';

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
  | 'progress'
  | 'uptimeSeconds'
  | 'maxBandwidth'
  | 'storage'
  | 'redis'
  | 'decisions'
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
