/**
 * The figures that each node publishes about its copies, so that any node can show the whole region. They are reserved
 * keys of the cluster store, apart from the reports (../reports.ts), because a change must not rebuild the map. A node
 * writes only figures that have changed, so an idle link carries none.
 */
import { isDeepStrictEqual } from 'node:util';
import { isPlainObject } from '../../../base/argument.js';
import { RESERVED } from '../../../store/replica/reserved-names.js';
import { hasLeftOrWasEvicted } from '../../../sync/membership/member-table.js';
import type { Copy } from '../copy.js';
import type { Partitions } from '../partitions.js';

const PREFIX = RESERVED.figures.prefix;

export interface Figures {
  readonly incarnation: number;
  /** The node's option `copies`. */
  readonly copies: number;
  readonly bytes: number;
  /** By partition: the number of keys. */
  readonly keys: Readonly<Record<number, number>>;
  /** By partition that the node still fetches or merges: how much it has received, in thousandths. */
  readonly received: Readonly<Record<number, number>>;
}

export function ownFigures({ host, held, options }: Partitions): Figures {
  const keys: Record<number, number> = {};
  const received: Record<number, number> = {};
  let bytes = 0;
  for (const { partition, state, copy } of held.values()) {
    if (copy === undefined) continue;
    bytes += copy.parts.engine.bytes;
    keys[partition] = copy.parts.engine.replica.keyCounts.total;
    // A copy can serve before it has merged, and so counted, all cells that it has received.
    if (state === 'copying' || copy.parts.engine.replica.unmergedCells > 0)
      received[partition] = Math.min(999, Math.floor(1000 * receivedShare(copy)));
  }
  return { incarnation: host.engine.replica.incarnation, copies: options.copies, bytes, keys, received };
}

function receivedShare({ parts }: Copy): number {
  if (parts.readiness.isReady || parts.engine.replica.unmergedCells > 0) return 1;
  return Math.max(
    0,
    ...parts.peers().map(({ arriving }) => (arriving ? arriving.cells / Math.max(1, arriving.expected) : 0)),
  );
}

/** The newest valid figures that a node has published. */
export function figuresOf({ host }: Partitions, node: string): Figures | undefined {
  const values: unknown[] = host.engine.reservedRegister(PREFIX + node).values();
  return values.filter(isFigures).sort((a, b) => b.incarnation - a.incarnation)[0];
}

/** Writes the figures of this node if they have changed, and removes those of nodes that have ended. */
export function publishFigures(partitions: Partitions): void {
  const { engine, replicator } = partitions.host;
  const figures = ownFigures(partitions);
  if (!isDeepStrictEqual(figures, figuresOf(partitions, partitions.self)))
    engine.withoutMemoryCheck(() => engine.reservedRegister(PREFIX + partitions.self).set(figures));
  for (const row of replicator.membership.table.all()) {
    const stored = hasLeftOrWasEvicted(row) ? figuresOf(partitions, row.node) : undefined;
    if (stored !== undefined && stored.incarnation <= row.incarnation)
      engine.reservedRegister(PREFIX + row.node).delete();
  }
}

function isFigures(value: unknown): value is Figures {
  if (!isPlainObject(value)) return false;
  const { incarnation, copies, bytes, keys, received } = value;
  if (!isPlainObject(keys) || !isPlainObject(received)) return false;
  return [incarnation, copies, bytes, ...Object.values(keys), ...Object.values(received)].every(Number.isFinite);
}
