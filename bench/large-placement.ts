/**
 * Moves the partitions of a large cluster with the real placement, maps and `planMoves`. Time passes in rounds: every
 * node plans from the reports of the previous round, and a fetch or a drop takes one round. The nodes of a region have
 * the same view, so they share one map. There are no data and no messages.
 */
import { planMoves } from '../src/sync/partitions/moves.js';
import { type MapNode, PartitionMap } from '../src/sync/partitions/partition-map.js';
import { place } from '../src/sync/partitions/placement.js';

export interface Shape {
  readonly regions: number;
  readonly nodesPerRegion: number;
  readonly partitions: number;
  readonly copies: number;
}

export interface Rebalance {
  /** The fetched copies, per region. */
  readonly moves: number;
  /** The most copies at one node: at the end, and at any time. */
  readonly fullest: number;
  readonly peak: number;
  /** The fewest serving copies of a partition in a region: at the end, and at any time. */
  readonly copies: number;
  readonly fewestCopies: number;
}

function emptyNode(region: string, i: number, partitions: number): MapNode {
  const node = `${region}-node-${i}`;
  const states = Array.from({ length: partitions }, () => undefined);
  return { node, region, machine: node, weight: 1, states, ending: undefined, isUp: true, isReplaced: false };
}

/** The nodes of each region, each with its share. */
export function balancedRegions({ regions, nodesPerRegion, partitions, copies }: Shape): MapNode[][] {
  return Array.from({ length: regions }, (_, region) => {
    const nodes = Array.from({ length: nodesPerRegion }, (__, i) => emptyNode(`region-${region}`, i, partitions));
    const placement = place(nodes, partitions, copies);
    return nodes.map((one) => ({
      ...one,
      states: placement.map((placed) => (placed.includes(one.node) ? 'serving' : undefined)),
    }));
  });
}

/**
 * In every region at once, a node joins, then another leaves, and then a third crashes.
 * @param room the most copies that fit into a node
 */
export function simulateMoves(shape: Shape, room: number): Record<'join' | 'leave' | 'crash', Rebalance> {
  const regions = balancedRegions(shape);
  const after = (change: (nodes: MapNode[]) => unknown): Rebalance => {
    for (const nodes of regions) change(nodes);
    return rebalance(regions, shape, room);
  };
  return {
    join: after((nodes) => nodes.push(emptyNode(nodes[0]!.region, nodes.length, shape.partitions))),
    leave: after((nodes) => (nodes[0] = { ...nodes[0]!, ending: 'leaving' })),
    crash: after((nodes) => (nodes[1] = { ...nodes[1]!, isUp: false, isReplaced: true })),
  };
}

function rebalance(regions: MapNode[][], { partitions: count, copies }: Shape, room: number): Rebalance {
  const maps: PartitionMap[] = [];
  let [fetches, peak, fewestCopies] = [0, 0, copies];
  for (let round = 0; round < 100; round++) {
    const all = regions.flat();
    const fullest = Math.max(...all.map(({ states }) => states.filter(Boolean).length));
    let fewest = Number.POSITIVE_INFINITY;
    for (const [i, nodes] of regions.entries()) {
      const { region } = nodes[0]!;
      const map = new PartitionMap({ count, copies, region }, all, maps[i]);
      maps[i] = map;
      for (const one of map.partitions)
        fewest = Math.min(fewest, nodes.filter(({ isUp, states }) => isUp && states[one] === 'serving').length);
      regions[i] = nodes.map((node) => (node.isUp ? advance(node, map, room) : node));
    }
    peak = Math.max(peak, fullest);
    fewestCopies = Math.min(fewestCopies, fewest);
    const changed = regions.flat().filter((node, i) => node !== all[i]);
    if (changed.length === 0) return { moves: fetches / regions.length, fullest, peak, copies: fewest, fewestCopies };
    for (const { states } of changed) fetches += states.filter((state) => state === 'copying').length;
  }
  throw new Error('the moves do not end');
}

/** Completes the node's moves, and begins the next ones. Returns the same object if there are none. */
function advance(node: MapNode, map: PartitionMap, room: number): MapNode {
  const free = Math.max(0, room - node.states.filter(Boolean).length);
  const { fetch, drop } = planMoves(map, node, /* isPaused */ false, (missing) => missing.slice(0, free));
  const states = node.states.map((state, partition) => {
    if (fetch.includes(partition)) return 'copying';
    if (drop.includes(partition)) return 'dropping';
    return state === 'copying' || state === 'serving' ? 'serving' : undefined;
  });
  return states.every((state, i) => state === node.states[i]) ? node : { ...node, states };
}
