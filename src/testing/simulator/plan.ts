/**
 * Draws the plan of a simulated cluster (a *world*) from a seed: its nodes, links, keys, operations and faults. A seed
 * omits some operations and faults (swarm testing: a fault that always occurs hides bugs that need its absence). Half
 * of the worlds are small: three nodes, two keys, constant garbage collection. One in ten has no faults.
 */
import type { TypeName } from '../../crdt/crdt.js';
import type { Random } from '../random.js';
import { onStoreOf } from '../subjects.js';

/** The faults from which a plan draws at random. `applyFault` in faults.ts injects them. */
export const FAULTS = [
  // One message is lost, arrives twice, arrives again much later, or changes its place.
  'drop',
  'duplicate',
  'replay',
  'reorder',
  // A connection ends, delivers nothing for a while, or accepts no frames for a while.
  'break',
  'cut',
  'one-way cut',
  'slow link',
  // A process pauses or ends. After a half-open crash, its peers do not notice that the connections have ended.
  'pause',
  'crash',
  'half-open crash',
  'crash in a transfer',
  'stop',
  // A node is started a second time while it runs.
  'twin',
  // A node restarts with an old copy of its data (stale-snapshots.ts).
  'stale snapshot',
  'crash after snapshot',
  // Each link to a node loses a frame at the same time.
  'nack storm',
  // A clock is wrong by an hour. Peers tolerate the skew (`clock jump`), or refuse the node (`clock refused`).
  'clock jump',
  'clock refused',
  // A transaction throws.
  'rollback',
  // A node leaves its cluster, or an operator removes it.
  'leave',
  'evict',
] as const;

/** Lets a node restart with an older state of its data folder. In worlds with this fault, every node has a folder. */
export const OLD_DISK: Fault = 'old disk';

/** Blocks a link in the middle of a bulk transfer, while other nodes bring the same changes to its receiver. */
const STALL: Fault = 'stall in a transfer';

const SNAPSHOT_FAULTS = ['stale snapshot', 'crash after snapshot'] as const;

/** Faults that lose messages on a connection, which then breaks. */
export const LOSSY = ['drop', 'nack storm'] as const;

/**
 * Faults that can bring back writes of a process that the cluster considers ended. If the restarted node has reused the
 * sequence numbers of these writes, the replicas have *diverged*. Without these faults, divergence is a bug.
 */
export const DIVERGING = ['twin', 'stale snapshot', 'crash after snapshot', 'evict', 'leave', 'old disk'] as const;

export type Fault = (typeof FAULTS)[number] | 'old disk' | 'stall in a transfer' | 'long absence';

export interface Key {
  readonly type: TypeName;
  readonly name: string;
}

export interface Plan {
  readonly nodes: number;
  /** Region of each node. Some worlds have several nodes per region. */
  readonly regions: readonly string[];
  /** The connections, as pairs of node numbers. The first node of a pair dials the second. */
  readonly edges: readonly (readonly [number, number])[];
  readonly keys: readonly Key[];
  /** Number of distinct elements per set. */
  readonly elements: number;
  readonly steps: number;
  readonly faults: ReadonlySet<Fault>;
  /** The kinds of operations that the workload omits, such as `delete`. */
  readonly without: ReadonlySet<string>;
  /** Probability of a write, per node and step. */
  readonly writePercent: number;
  /** Probability of each enabled fault, per step. */
  readonly faultPercent: number;
  /** Whether watchers of all keys are checked. */
  readonly isWatched: boolean;
  /** Whether messages between regions are compressed. */
  readonly isCompressed: boolean;
  /** Whether every node is connected to every other one. */
  readonly isMesh: boolean;
  /** Whether each direction of a connection is blocked half of the time. */
  readonly isCongested: boolean;
  readonly times: Times;
  /**
   * Probability that a starting node waits for its peers before it serves clients. Waiting lets the node reuse its
   * earlier actor (the identity under which it writes).
   */
  readonly joinPercent: number;
}

/** The timeouts and size limits of replication. Passed unchanged to each node as part of its `ReplicatorOptions`. */
export interface Times {
  readonly protocol?: number;
  readonly heartbeatMs: number;
  /** A link without messages is closed after this time. */
  readonly silenceMs: number;
  /** A member without a link counts as down after this time. */
  readonly downAfterMs: number;
  /** If a peer has not acknowledged a change after this time, other nodes send it too. */
  readonly lateAfterMs: number;
  /** How long a frame (a batch of changes) may wait for the changes on which it depends. */
  readonly parkMs: number;
  /** The maximum number of unacknowledged frames per peer. */
  readonly maxInFlight: number;
  /** The maximum number of tombstones that are kept for members without a link. */
  readonly maxGhosts: number;
  /** The interval at which replicas are compared. */
  readonly scrubMs: number;
  /** Longer messages are split into fragments. */
  readonly fragmentBytes: number;
  /** A frame with more cells is sent in chunks, as a bulk transfer. `lightCells` small cells count as one. */
  readonly sliceCells: number;
  readonly lightCells: number;
  /** How long an interrupted bulk transfer can be resumed. */
  readonly keepMs: number;
  readonly maxSkewMs: number;
}

const HOUR = 3_600_000;
/** Maximum number of types in one world. */
const MAX_TYPES = 6;

/**
 * Properties of worlds in which a certain bug shows quickly. Example: a bug in the deletion of set elements shows in
 * worlds that have only sets, and a fault that delays messages.
 */
export interface Bias {
  readonly types: readonly TypeName[];
  readonly faults: readonly Fault[];
  readonly shape: Shape;
  /** Number of nodes; three by default. */
  readonly nodes?: number;
  /** High rates of operations, faults and garbage collection. */
  readonly isBusy?: true;
  /** Blocked connections are frequent. */
  readonly isCongested?: true;
  /** If set, `steps`, `writePercent`, `faultPercent` and `times` override the randomly drawn values of the plan. */
  readonly steps?: number;
  readonly writePercent?: number;
  readonly faultPercent?: number;
  readonly times?: Partial<Times>;
  /** The kinds of operations to omit, because they would hide the bug. */
  readonly without?: readonly string[];
}

type Shape = 'mesh' | 'ring' | 'star' | 'line';

/**
 * Draws a plan. Do not add, remove or reorder calls of `random`: every seed would then produce another world, and the
 * recorded seeds of known bugs would no longer expose them.
 * @param known the data types that every node supports
 * @param lightCells becomes `times.lightCells`: how many small cells count as one towards the size limit of a frame
 */
export function drawPlan(random: Random, known: readonly TypeName[], lightCells: number, bias?: Bias): Plan {
  const isSmall = random.chance(50) || bias !== undefined;
  const { nodes, shape } = drawCluster(random, isSmall, bias);
  const faults = drawFaults(random, bias);
  const isFaultless = faults.size === 0;
  const isBusy = bias?.isBusy === true;
  const regionCount = random.chance(75) ? nodes : random.between(2, nodes);
  const keys = drawKeys(random, isSmall, bias?.types ?? known);
  const kinds = new Set([...keys.flatMap(({ type }) => onStoreOf(type).kinds), 'delete', 'transaction']);
  // Omit each kind of operation with a probability of 20 %. A biased world omits only the kinds in `bias.without`.
  const omitted = [...kinds].filter(() => random.chance(bias === undefined ? 20 : 0));
  return {
    nodes,
    regions: Array.from({ length: nodes }, (_, i) => `r${i % regionCount}`),
    edges: drawEdges(random, nodes, shape),
    keys,
    elements: isSmall ? 2 : 4,
    steps: bias?.steps ?? (isSmall ? random.between(60, 200) : random.between(60, 160)),
    faults,
    without: new Set([...omitted, ...(bias?.without ?? [])]),
    writePercent: bias?.writePercent ?? random.pick(isBusy ? [40, 70] : [5, 15, 40]),
    faultPercent: bias?.faultPercent ?? random.pick(isBusy ? [8, 15] : [1, 3, 8]),
    isWatched: random.chance(30),
    isCompressed: bias === undefined && !isFaultless && random.chance(40),
    isMesh: shape === 'mesh',
    isCongested: bias?.isCongested === true,
    times: {
      heartbeatMs: isBusy ? 1 : random.pick(isSmall ? [1, 10, 40] : [10, 50, 200]),
      ...drawTimes(random, isFaultless),
      maxSkewMs: faults.has('clock refused') ? 30_000 : 24 * HOUR,
      lightCells,
      ...bias?.times,
    },
    joinPercent: isBusy ? 0 : random.pick([0, 90, 90]),
  };
}

function drawCluster(random: Random, isSmall: boolean, bias?: Bias): { readonly nodes: number; readonly shape: Shape } {
  if (bias !== undefined) return { nodes: bias.nodes ?? 3, shape: bias.shape };
  if (isSmall) return { nodes: 3, shape: 'mesh' };
  if (random.chance(30)) return { nodes: random.between(4, 8), shape: 'mesh' };
  return { nodes: random.between(3, 5), shape: random.pick(['mesh', 'mesh', 'ring', 'star', 'line']) };
}

function drawFaults(random: Random, bias: Bias | undefined): Set<Fault> {
  if (bias === undefined && random.chance(10)) return new Set();
  const faults = new Set<Fault>(bias?.faults ?? FAULTS.filter(() => random.chance(40)));
  if (faults.has('clock refused')) faults.delete('clock jump');
  if (bias !== undefined) return faults;
  // These faults are derived from the others. Drawing them at random would change the world of every seed.
  if (faults.has('crash in a transfer') && !faults.has('slow link')) faults.add(STALL);
  if (faults.has('cut') && faults.has('pause')) faults.add('long absence');
  // A node restores its data from either a snapshot or a data folder, so never combine the two kinds of faults.
  if (faults.has('stop') && !SNAPSHOT_FAULTS.some((fault) => faults.has(fault))) faults.add(OLD_DISK);
  return faults;
}

/** @param isFaultless whether the world has no faults, so that every write must arrive in time */
function drawTimes(random: Random, isFaultless: boolean): Omit<Times, 'heartbeatMs' | 'maxSkewMs' | 'lightCells'> {
  return {
    silenceMs: 300,
    downAfterMs: 150,
    lateAfterMs: isFaultless ? 400 : random.pick([20, 60, 200]),
    parkMs: isFaultless ? 400 : random.pick([50, 200]),
    maxInFlight: isFaultless ? 256 : random.pick([1, 2, 256]),
    maxGhosts: random.pick([0, 2, 1000]),
    scrubMs: random.pick([40, 200, Infinity, Infinity]),
    fragmentBytes: random.pick([isFaultless ? 100 : 30, 100, 10_000]),
    sliceCells: isFaultless ? random.pick([50, 2000]) : random.pick([1, 2, 2000]),
    keepMs: random.pick([50, 500]),
  };
}

function drawKeys(random: Random, isSmall: boolean, types: readonly TypeName[]): Key[] {
  const allowed = types.filter((type) => type !== 'expiry');
  const keys = drawKeysWithoutExpiry(random, isSmall, allowed);
  // The simulator treats the expiry of a key as a second key, with the same name and the type `expiry`.
  return types.includes('expiry') ? keys.flatMap((key) => [key, { type: 'expiry', name: key.name }]) : keys;
}

function drawKeysWithoutExpiry(random: Random, isSmall: boolean, allowed: readonly TypeName[]): Key[] {
  const types = isSmall ? [random.pick(allowed), random.pick(allowed)] : drawTypes(random, allowed);
  // In a quarter of the worlds, keys of different types have the same names, and so conflict.
  const sharesNames = random.chance(25);
  const keys: Key[] = [];
  types.forEach((type, i) => {
    const name = sharesNames ? `k${i % 2}` : `${type}:${i}`;
    if (!keys.some((key) => key.type === type && key.name === name)) keys.push({ type, name });
  });
  const kept = isSmall ? keys : keys.filter(() => random.chance(70));
  return kept.length > 0 ? kept : keys;
}

/** Picks up to MAX_TYPES types, and lists each of them twice, so that a type can get two keys. */
function drawTypes(random: Random, allowed: readonly TypeName[]): TypeName[] {
  const left = [...allowed];
  while (left.length > MAX_TYPES) left.splice(random.below(left.length), 1);
  return [...left, ...left];
}

function drawEdges(random: Random, nodes: number, shape: Shape): [number, number][] {
  const edges: [number, number][] = [];
  for (let i = 0; i < nodes; i++) {
    for (let j = i + 1; j < nodes; j++) {
      if (!areLinked(shape, nodes, i, j)) continue;
      edges.push(random.chance(50) ? [i, j] : [j, i]);
      // Sometimes both nodes dial each other, so that they must resolve a duplicate connection.
      if (random.chance(20)) edges.push([j, i], [i, j]);
    }
  }
  return edges;
}

/** Whether a shape connects node `i` with a higher node `j`. */
function areLinked(shape: Shape, nodes: number, i: number, j: number): boolean {
  switch (shape) {
    case 'mesh':
      return true;
    case 'line':
      return j === i + 1;
    case 'ring':
      return j === i + 1 || (i === 0 && j === nodes - 1);
    case 'star':
      return i === 0;
  }
}

/** Formats the plan in a few lines. */
export function describePlan(plan: Plan): string[] {
  const { nodes, regions, edges, keys, elements, steps, faults, without, writePercent, faultPercent, times } = plan;
  const { isWatched, isCompressed, isCongested } = plan;
  const list = (words: Iterable<string>): string => [...words].join(', ') || 'none';
  const dialled = list(edges.map(([from, to]) => `${from}→${to}`));
  const keyNames = list(keys.map(({ type, name }) => `${type} ${name}`));
  const properties = `${isWatched ? 'watched; ' : ''}${isCompressed ? 'compressed; ' : ''}${isCongested ? 'congested; ' : ''}`;
  return [
    `${nodes} nodes in regions ${list(regions)}; dialled: ${dialled}`,
    `keys: ${keyNames}; up to ${elements} elements; operations left out: ${list(without)}`,
    `${steps} steps, each node writes in ${writePercent}% of them; faults, each in ${faultPercent}%: ${list(faults)}`,
    properties + list(Object.entries(times).map(([name, value]) => `${name} ${value}`)),
  ];
}
