/** The field `partitions` of a node's status, and the part of it that follows from the partition map alone. */
import { type CopyState, type Ending, type MapNode, type PartitionMap, partitionsAt } from './partition-map.js';

/** A node with its copies. The figures of other nodes can be some seconds old. */
export interface PartitionHolder {
  readonly node: string;
  readonly region: string;
  readonly weight: number;
  readonly isUp: boolean;
  readonly ending: Ending | undefined;
  /** The numbers of its partitions, by the state of its copy. */
  readonly partitions: Readonly<Record<CopyState, readonly number[]>>;
  readonly keys: number;
  /** The memory for the keys and values of its copies. */
  readonly bytes: number;
}

/** A copy that a node fetches, or will fetch. */
export interface PartitionMove {
  readonly partition: number;
  /** The best of the nodes that serve the partition. Others may send data too. */
  readonly from: string;
  readonly to: string;
  readonly state: 'waiting' | 'copying';
  /** From 0 to 1. */
  readonly progress: number;
}

/** "The region" is that of the reporting node. */
export interface PartitionsStatus {
  readonly count: number;
  /** How many nodes of each region should hold a partition. */
  readonly copies: number;
  /** `copies`, or the number of machines in the region if that is lower. */
  readonly possibleCopies: number;
  readonly paused: boolean;
  /** Whether each partition is served by exactly the nodes of the region on which it is placed. */
  readonly isBalanced: boolean;
  /** The keys of the region. Each counts once, however many copies it has. */
  readonly keys: number;
  /** The memory for all copies in the region. */
  readonly bytes: number;
  /** The nodes of all regions. */
  readonly nodes: readonly PartitionHolder[];
  /** The moves to nodes of the region. */
  readonly moves: readonly PartitionMove[];
  /** The completed share of the present rebalance, from 0 to 1; 1 if there is none. */
  readonly progress: number;
  /** The bytes that this node has sent to new copies since its start. */
  readonly movedBytes: number;
  /** Partitions of which no member has a complete copy. */
  readonly lost: readonly number[];
  /** Partitions that have a complete copy, but that no reachable node serves. */
  readonly unavailable: readonly number[];
  /** Partitions that are served, but by fewer nodes of the region than `possibleCopies`. */
  readonly underReplicated: readonly number[];
}

export interface Overview extends Pick<
  PartitionsStatus,
  'possibleCopies' | 'isBalanced' | 'lost' | 'unavailable' | 'underReplicated'
> {
  readonly nodes: readonly Omit<PartitionHolder, 'keys' | 'bytes'>[];
  readonly moves: readonly Omit<PartitionMove, 'progress'>[];
}

export function overviewOf(map: PartitionMap): Overview {
  const { partitions, placement, ownRegion, settings } = map;
  const machines = new Set(ownRegion.filter(({ ending }) => ending !== 'leaving').map(({ machine }) => machine));
  const possibleCopies = Math.min(settings.copies, machines.size);
  const unserved = partitions.filter((one) => map.servers(one).length === 0);
  const isShort = (one: number): boolean =>
    map.servers(one).filter(({ region }) => region === settings.region).length < possibleCopies;
  const hasItsShare = ({ node, states, isUp }: MapNode): boolean =>
    placement.every(
      (placed, one) => (isUp ? states[one] : undefined) === (placed.includes(node) ? 'serving' : undefined),
    );
  return {
    possibleCopies,
    isBalanced: unserved.length === 0 && ownRegion.every(hasItsShare),
    lost: unserved.filter((one) => map.holders(one).length === 0),
    unavailable: unserved.filter((one) => map.holders(one).length > 0),
    underReplicated: partitions.filter((one) => map.servers(one).length > 0 && isShort(one)),
    nodes: [...map.nodes.values()].map(holderOf),
    moves: ownRegion.filter(({ isUp }) => isUp).flatMap((node) => movesTo(node, map)),
  };
}

function holderOf({ node, region, weight, isUp, ending, states }: MapNode): Overview['nodes'][number] {
  const partitions: Record<CopyState, number[]> = { copying: [], loading: [], serving: [], dropping: [] };
  for (const partition of partitionsAt({ states })) partitions[states[partition]!].push(partition);
  return { node, region, weight, isUp, ending, partitions };
}

function movesTo({ node, states, ending }: MapNode, map: PartitionMap): Overview['moves'] {
  return map.placement.flatMap((placed, partition): Overview['moves'] => {
    const from = map.servers(partition)[0]?.node;
    const isWaiting = states[partition] === undefined && ending === undefined && placed.includes(node);
    if (from === undefined || (!isWaiting && states[partition] !== 'copying')) return [];
    return [{ partition, from, to: node, state: isWaiting ? 'waiting' : 'copying' }];
  });
}
