/**
 * Computes the nodes, partitions, memory and traffic that a workload needs (docs/operate/sizing.md). The costs of keys and
 * writes are fitted to measurements of real stores and replicators; test/cli/plan.test.ts repeats these measurements.
 */
import { MAX_CELLS, MAX_MEMBERS, MAX_PARTITIONED_NODES, MAX_PARTITIONS } from '../../base/limits.js';
import { MAX_ROW_BYTES, MAX_ROW_FIELDS } from '../../crdt/row/row.js';
import { VOLUME_FACTOR } from '../../node/storage/volume.js';
import { MIN_ROW_FIELDS } from '../../store/replica/rows/row-policy.js';

export interface Workload {
  readonly keys: number;
  readonly regions: number;
  /** The copies of each partition in each region. */
  readonly copies: number;
  readonly type: 'counter' | 'register' | 'log' | 'window' | 'document';
  /** The entries of a log, the buckets of a window, or the fields of a document. */
  readonly items?: number;
  /** Whether documents change after their first write. */
  readonly isUpdated?: boolean;
  /** The remembered ids of writes. */
  readonly ids?: number;
  /** The views that each have all keys. */
  readonly totals?: number;
  readonly keyBytes: number;
  /** 0 for counters and windows. */
  readonly valueBytes: number;
  /** Of all regions together. */
  readonly writesPerSecond: number;
  /** The `--max-memory` of a node. */
  readonly nodeBytes: number;
}

export interface Plan {
  readonly nodesPerRegion: number;
  readonly partitions: number;
  readonly bytesPerKey: number;
  /** The number of copies at the fullest node, its memory in use, and the bytes that it receives from peers. */
  readonly partitionsPerNode: number;
  readonly bytesPerNode: number;
  readonly nodeBytesPerSecond: number;
  /** The room for the data folder of that node. It assumes that data is no larger on disk than in memory. */
  readonly diskBytesPerNode: number;
  /** The bytes that the nodes of one region receive from peers, inside the region and outside. */
  readonly regionBytesPerSecond: number;
  /** The limits of Merganser that the plan exceeds. It cannot work unless this is empty. */
  readonly exceeded: readonly string[];
  readonly warnings: readonly string[];
}

/** A node reports a problem at 65 % of its memory, and refuses writes at 75 %. */
const USABLE_SHARE = 0.6;
const PROCESS_BYTES = 100e6;
/** The measured cost of a copy, and a reserve for the unused part of its last segment (store/replica/cells/cell-group.ts). */
const COPY_BYTES = 0.3e6 + 1e6;
/**
 * The writes that a node with partitions and a disk executes per second of CPU time (bench/cliffs.ts). That of a document
 * is a call of the guide: a transaction with an id and three more writes.
 */
export const NODE_WRITES: Readonly<Record<Workload['type'], number>> = {
  counter: 35_000,
  register: 25_000,
  window: 25_000,
  log: 14_000,
  document: 1700,
};
/** Heartbeats per second, in one direction of a link. */
const IDLE_LINK_BYTES = 22;
/** The memory for a member and its link, and for each actor of the cluster store at each link. */
const LINK_BYTES = 30e3;
const LINK_ACTOR_BYTES = 135;
/** All nodes together publish their figures at most this often per second. */
const MAX_PUBLICATIONS = 10;
/** A node receives at most this many ACKs per second for the figures of others. */
const MAX_ACKS = 400;
const FRAMES_PER_SECOND = 100;
export const USUAL_PARTITIONS = 16;
/** With fewer copies per node, one copy more or less makes the shares uneven. */
const COPIES_PER_NODE = 8;
/** Larger clusters are not tested with real processes. */
const TRIED_NODES = 9;
/** Keys up to this length lie inside their cell. */
const INLINE_KEY_BYTES = 32;
/** For the dots and times of a few updates. */
const UPDATE_BYTES = 35;
const ID_BYTES = 50;
/** For each key in a table of five figures. */
const TERM_BYTES = 100;

/** The memory for one key in one copy, if one node of every region has written the key. */
export function bytesPerKey({ type, keyBytes, valueBytes, regions, items = 0, isUpdated }: Workload): number {
  const cell = 78 + (keyBytes > INLINE_KEY_BYTES ? keyBytes - 22 : 0) + 20 * (regions - 1);
  if (type === 'document') {
    // One region writes it, and its expiry has a cell too.
    const keys = 2 * (cell - 20 * (regions - 1));
    const entry = 14 + 4 * items + valueBytes + (isUpdated === true ? UPDATE_BYTES : 0);
    const isRow = items >= MIN_ROW_FIELDS && items <= MAX_ROW_FIELDS && entry <= MAX_ROW_BYTES;
    return Math.round(isRow ? keys + 36 + 1.06 * entry : keys + 36 * items + 1.06 * valueBytes);
  }
  if (type === 'log') return Math.round(cell + 1300 + items * 1.15 * (18 + valueBytes));
  // Each writing node has its own sums.
  if (type === 'window') return cell + 300 + regions * (400 + 6 * items);
  return type === 'counter' ? cell : Math.round(cell + (regions > 1 ? 45 : 12) + 1.06 * valueBytes);
}

/** The bytes per second that a copy receives, before compression. @param writes per second, to its partition */
export function trafficOfCopy(
  { type, regions, copies, keyBytes, valueBytes, items = 0 }: Workload,
  writes: number,
): number {
  const peers = regions * copies - 1;
  const maxFrames = regions * FRAMES_PER_SECOND;
  const frames = maxFrames * (1 - Math.exp(-writes / maxFrames));
  const metadata = {
    counter: 7,
    register: 12,
    log: 30 + 16 * regions,
    window: 14 + 8 * regions,
    document: 35 + keyBytes + 3 * items,
  }[type];
  const payload = writes * (keyBytes + valueBytes + metadata);
  const changes = ((payload + 25 * frames) * peers) / (peers + 1);
  // Each peer also reports which writes it has.
  return changes + peers * (7 * Math.min(writes, 10) + payload / 52);
}

/** The memory of a node for its links and the cluster store, if no node has restarted yet. */
export function bytesOfLinks(nodes: number): number {
  return (nodes - 1) * (LINK_BYTES + nodes * LINK_ACTOR_BYTES);
}

/** The bytes per second that a node receives besides the changes of its copies, while all nodes publish figures. */
export function trafficOfLinks(nodes: number, partitionsPerNode: number): number {
  const peers = nodes - 1;
  const publications = Math.min(peers, MAX_PUBLICATIONS);
  // A frame also lists the nodes that have published since the previous frame of its link.
  const frames = publications * (130 + 9 * partitionsPerNode + 4 * Math.min(peers / 3, 100));
  // Each peer acknowledges each publication, as an entry of a version vector.
  const acks = 10 * Math.min(4 * peers, MAX_ACKS) + 3 * peers * publications;
  return peers * IDLE_LINK_BYTES + frames + acks;
}

export function planFor(workload: Workload): Plan {
  const { regions, copies, writesPerSecond } = workload;
  const partitions = choosePartitions(workload);
  const nodesPerRegion = nodesFor(workload, partitions);
  const partitionsPerNode = Math.ceil((partitions * copies) / nodesPerRegion);
  const nodes = nodesPerRegion * regions;
  const ofCopy = trafficOfCopy(workload, writesPerSecond / partitions);
  const hasFigures = partitions > 1 && writesPerSecond > 0;
  const ofLinks = hasFigures ? trafficOfLinks(nodes, partitionsPerNode) : (nodes - 1) * IDLE_LINK_BYTES;
  const maxNodes = partitions > 1 ? MAX_PARTITIONED_NODES : MAX_MEMBERS;
  const exceeded: string[] = [];
  const warnings: string[] = [];
  if (nodes > maxNodes)
    exceeded.push(
      `the plan needs ${nodes} nodes, but a cluster has at most ${maxNodes}: use larger nodes, or several clusters`,
    );
  if (capacityOfNode(workload, partitions, nodes) < 1 || cellsOf(workload) / partitions > MAX_CELLS)
    exceeded.push(
      `one of ${partitions} partitions has too much data or too many writes for a node: use larger nodes, or several clusters`,
    );
  if (nodes > TRIED_NODES && nodes <= maxNodes)
    warnings.push(
      `each node links to all ${nodes - 1} others; a cluster of this size was only simulated, so try it first`,
    );
  if (copies === 1) warnings.push('with one copy, a region lacks the keys of a node while that node is down');
  return {
    nodesPerRegion,
    partitions,
    bytesPerKey: bytesPerKey(workload),
    partitionsPerNode,
    bytesPerNode: Math.round(
      PROCESS_BYTES + bytesOfLinks(nodes) + partitionsPerNode * bytesOfCopy(workload, partitions),
    ),
    diskBytesPerNode: Math.round(VOLUME_FACTOR * partitionsPerNode * bytesOfCopy(workload, partitions)),
    nodeBytesPerSecond: Math.round(partitionsPerNode * ofCopy + ofLinks),
    regionBytesPerSecond: Math.round(partitions * copies * ofCopy + nodesPerRegion * ofLinks),
    exceeded,
    warnings,
  };
}

function choosePartitions(workload: Workload): number {
  const hasRoomToDouble = (count: number): boolean => (2 * cellsOf(workload)) / count <= MAX_CELLS;
  if (hasRoomToDouble(1) && capacityOfNode(workload, 1) >= 2) return 1;
  for (let count = USUAL_PARTITIONS; count < MAX_PARTITIONS; count *= 2)
    if (hasRoomToDouble(count) && capacityOfNode(workload, count) >= COPIES_PER_NODE) return count;
  return MAX_PARTITIONS;
}

/** Includes a spare node, so that the others have room for the share of one that fails. */
function nodesFor(workload: Workload, partitions: number): number {
  // More nodes need more memory for their links, which can require still more nodes.
  for (let nodes = workload.copies; ;) {
    const capacity = Math.max(1, capacityOfNode(workload, partitions, nodes * workload.regions));
    const needed = capacity >= partitions ? workload.copies : Math.ceil((partitions * workload.copies) / capacity) + 1;
    if (needed <= nodes || needed * workload.regions > MAX_PARTITIONED_NODES) return needed;
    nodes = needed;
  }
}

/** The number of copies for which a node has the memory and the time. @param nodes in all regions */
function capacityOfNode(workload: Workload, partitions: number, nodes = 1): number {
  const fixed = PROCESS_BYTES + bytesOfLinks(Math.min(nodes, MAX_PARTITIONED_NODES));
  const byMemory = (USABLE_SHARE * workload.nodeBytes - fixed) / bytesOfCopy(workload, partitions);
  return Math.floor(Math.min(byMemory, (NODE_WRITES[workload.type] * partitions) / workload.writesPerSecond));
}

function bytesOfCopy(workload: Workload, partitions: number): number {
  const { keys, ids = 0, totals = 0 } = workload;
  return COPY_BYTES + (keys * (bytesPerKey(workload) + totals * TERM_BYTES) + ids * ID_BYTES) / partitions;
}

function cellsOf({ keys, type, items = 0 }: Workload): number {
  return type === 'document' ? keys * (2 + items) : keys;
}
