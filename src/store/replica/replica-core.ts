/**
 * The members of `Replica` (replica.ts) on which its own parts build. These parts cannot import that class, because it
 * imports them.
 */
import type { Crdt } from '../../crdt/crdt.js';
import type { Slots } from '../../crdt/memory/slots.js';
import type { VersionVector } from '../../crdt/version-vector.js';
import type { Cells } from './cells/cells.js';
import type { Changes } from './changes/changes.js';
import type { ClusterView } from './cluster-view.js';
import type { Containers } from './indexes/containers.js';
import type { ReplicaHost } from './host.js';

export interface ReplicaCore {
  readonly cells: Cells;
  readonly slots: Slots;
  readonly vv: VersionVector;
  readonly ghostFloor: VersionVector;
  readonly changes: Changes;
  readonly containers: Containers;
  readonly self: number;
  readonly host: ReplicaHost;
  readonly cluster: ClusterView;
  type(cell: number): Crdt;
  isContainer(cell: number): boolean;
  reindex(cell: number): number;
  resolveTree(cell: number): void;
}
