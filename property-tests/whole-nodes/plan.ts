/** The settings of a world, which its seed draws. */
import type { FsyncPolicy } from '../../src/node/runtime/fsync-policy.js';
import type { Random } from '../../src/testing/random.js';
import { DEFAULT_KNOBS, drawKnobs, type Knobs } from './knobs.js';

/**
 * The faults of a world, and so the promises that hold in it. Except with `any`, the cluster settles after each fault.
 *
 *   handovers   joins, stops, drains, leaves and failovers
 *   crashes     one node is killed at a time
 *   cuts        one region is cut off at a time
 *   any         all faults, which overlap
 */
export type Severity = 'handovers' | 'crashes' | 'cuts' | 'any';

/** See finales/index.ts. */
export type Finale = 'succession' | 'relay' | 'blackout' | 'presumed dead' | 'region lost';

export interface Plan extends Knobs {
  readonly severity: Severity;
  /** 1 means none. */
  readonly partitions: number;
  readonly regions: readonly string[];
  readonly nodes: number;
  readonly copies: number;
  readonly hasDisks: boolean;
  readonly fsync: FsyncPolicy;
  readonly repairAfterMs: number;
  /** 0 leaves the default. */
  readonly failoverAfterMs: number;
  readonly networkMs: number;
  readonly diskMs: number;
  /** Each start draws a new error of the clock, up to this one. */
  readonly skewMs: number;
  /** The stores of a node may take this much before it is full. */
  readonly roomBytes: number;
  /** So many keys need a transfer in several steps. */
  readonly hasLargePartition: boolean;
  /** Whether all machines return with their folders, and nobody runs a command afterwards. */
  readonly isUnattended?: boolean;
  /** Whether the last fault outlasts all timers of the nodes. */
  readonly hasLongOutage?: boolean;
  /** Whether each node joins through one machine, as after `invite`. Otherwise all nodes are its seeds. */
  readonly hasOneSeed?: boolean;
  /** Whether the seed draws the knobs. */
  readonly hasKnobs: boolean;
  /** So many times, all nodes restart together before the checks. It needs disks. */
  readonly restarts: number;
  /** If set, these workloads run, instead of a random choice. Knobs, restarts and splits must then be asked for. */
  readonly workloads?: readonly string[];
  /** So many times, `partitions` grows during the faults (split.ts). It needs disks, and suits the workload `calls`. */
  readonly splits?: number;
  /** If set, it follows the checks. */
  readonly finale?: Finale;
  /** If set, only these faults occur. */
  readonly faults?: readonly string[];
  /** If set, the only fault. It strikes a move, and lasts until the other nodes have reacted. */
  readonly attack?: string;
}

export const AMPLE_BYTES = 7e8;
/** With less, every transfer would fit into the last quarter of the smallest node. */
export const SCARCE_BYTES = 40e6;

/** No peer hides a loss. */
export const LONE: Partial<Plan> = {
  severity: 'any',
  nodes: 1,
  regions: ['eu'],
  hasDisks: true,
  restarts: 2,
  faults: ['stop', 'stop', 'kill', 'kill', 'killed in a start', 'disk', 'pause', 'ballast', 'clients cut'],
};
export const SPLIT: Partial<Plan> = {
  severity: 'any',
  workloads: ['calls', 'sellable'],
  hasDisks: true,
  roomBytes: AMPLE_BYTES,
  splits: 1,
};

/** For `durableOnly`. With the severity `crashes`, the faults take turns; with `any`, they overlap. */
export const CREDIT: Partial<Plan> = {
  regions: ['eu', 'us', 'ap'],
  workloads: ['credit'],
  faults: ['reboot', 'reboot', 'reboot', 'snapshot', 'snapshot', 'kill', 'stop', 'cut', 'region cut', 'join'],
  hasDisks: true,
  roomBytes: AMPLE_BYTES,
  hasLargePartition: false,
};

export const WINNERS: Partial<Plan> = { workloads: ['winners'], roomBytes: AMPLE_BYTES, hasLargePartition: false };

/** @param fixed settings that the seed does not draw */
export function drawPlan(random: Random, fixed: Partial<Plan>): Plan {
  const isFree = fixed.workloads === undefined;
  const kind =
    Object.keys(fixed).length > 0 ? fixed : { ...(random.chance(20) && LONE), ...(random.chance(5) && SPLIT) };
  const cluster = drawCluster(random, kind);
  const hasKnobs = fixed.hasKnobs ?? (isFree && random.chance(70));
  const plan = {
    hasKnobs,
    restarts: isFree && cluster.hasDisks && random.chance(20) ? 2 : 0,
    ...(hasKnobs ? drawKnobs(random, cluster.roomBytes < AMPLE_BYTES ? 500 : 1) : DEFAULT_KNOBS),
    ...cluster,
  };
  return isFree ? { ...plan, ...drawSetUp(random, plan), ...fixed } : plan;
}

/** About half of all worlds are unattended. */
function drawSetUp(random: Random, { hasDisks, hasKnobs, options, roomBytes }: Plan): Partial<Plan> {
  const isUnattended = hasDisks && random.chance(75);
  const hasLongOutage = isUnattended && hasKnobs && roomBytes === AMPLE_BYTES && random.chance(20);
  // The timers that take an hour by default.
  const shortened = { options: { dropAfterMs: 2_000, retentionMs: 3_000, ...options } };
  return { isUnattended, hasLongOutage, hasOneSeed: random.chance(50), ...(hasLongOutage && shortened) };
}

function drawCluster(random: Random, fixed: Partial<Plan>): Omit<Plan, keyof Knobs | 'hasKnobs' | 'restarts'> {
  const severity =
    fixed.severity ?? random.pick<Severity>(['handovers', 'handovers', 'crashes', 'cuts', 'any', 'any', 'any', 'any']);
  const partitions = fixed.partitions ?? random.pick([1, 1, 1, 1, 1, 1, 1, 2, 2, 4]);
  const regionCount =
    severity === 'cuts' || (severity === 'crashes' && partitions === 1)
      ? random.pick([2, 3, 3])
      : random.between(1, partitions > 1 ? 2 : 3);
  const regions = fixed.regions ?? ['eu', 'us', 'ap'].slice(0, regionCount);
  return {
    severity,
    partitions,
    regions,
    nodes: Math.max(regions.length, random.pick([2, 2, 2, 3, 3, 4])),
    copies: random.between(1, 2),
    hasDisks: random.chance(60),
    fsync: random.pick<FsyncPolicy>(['1s', '1s', 'always']),
    repairAfterMs: random.pick([0, 1_000, 60_000]),
    failoverAfterMs: regions.length > 2 && random.chance(60) ? 4_000 : 0,
    networkMs: random.pick([1, 10, 80]),
    diskMs: random.pick([1, 4, 30]),
    skewMs: random.pick([0, 0, 10_000]),
    roomBytes: severity === 'any' && partitions === 1 && random.chance(10) ? SCARCE_BYTES : AMPLE_BYTES,
    hasLargePartition: random.chance(3),
    ...fixed,
  };
}
