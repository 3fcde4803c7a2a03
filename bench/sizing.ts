/**
 * Compares the costs from which `merganser plan` computes with simulations of up to 20 regions of 100 nodes. It takes
 * several minutes; `--row=NAME` runs one part: links, moves, copies or regions.
 */
import { workloadOf } from '../src/cli/plan/command.js';
import { bytesOfLinks, bytesPerKey, planFor, trafficOfCopy, trafficOfLinks } from '../src/cli/plan/sizing.js';
import type { Benchmark, Figure } from './figure.js';
import { type Cost, simulateNode } from './large-node.js';
import { simulateMoves } from './large-placement.js';
import { measureKeyBytes, simulateTraffic } from './partition-group.js';

/** The largest supported example of docs/operate/sizing.md, with its regions enlarged to 100 nodes. */
const LARGEST = workloadOf({ keys: '2800m', regions: '20', writes: '1m', nodeMemory: '64gb' });
const PLAN = planFor(LARGEST);
const SHAPE = { ...LARGEST, nodesPerRegion: 100, partitions: PLAN.partitions };
const SECONDS = 20;

function compare(name: string, planned: number, simulated: number, unit: string): Figure {
  const note = `${Math.round(simulated)} ${unit} simulated`;
  return {
    name: `planned beside simulated: ${name}`,
    value: planned / simulated,
    unit: '×',
    atLeast: 0.7,
    atMost: 1.3,
    note,
  };
}

function copyTraffic(regions: number, writes: number, warmUpSeconds = 0): Figure {
  const workload = { ...LARGEST, regions };
  const simulated = simulateTraffic(workload, writes, 2 - warmUpSeconds, warmUpSeconds);
  return compare(`${regions} regions, ${writes} writes/s`, trafficOfCopy(workload, writes), simulated, 'B/s per copy');
}

function onePartition(): Figure[] {
  return [
    copyTraffic(LARGEST.regions, Math.round(LARGEST.writesPerSecond / PLAN.partitions), /* warmUpSeconds */ 1),
    compare('a key with 20 writers', bytesPerKey(LARGEST), measureKeyBytes(LARGEST, 50_000), 'B'),
  ];
}

function allMoves(): Figure[] {
  // A node fetches partitions only up to 70 % of its memory.
  const room = Math.floor((0.7 * LARGEST.nodeBytes * PLAN.partitionsPerNode) / PLAN.bytesPerNode);
  return Object.entries(simulateMoves(SHAPE, room)).flatMap(
    ([event, { moves, fullest, peak, copies, fewestCopies }]) => [
      {
        name: `2,000 nodes, after a ${event}: the fullest node`,
        value: fullest,
        unit: 'copies',
        atMost: PLAN.partitionsPerNode,
        note: `${peak} meanwhile; ${moves} moves per region`,
      },
      {
        name: `2,000 nodes, after a ${event}: the rarest partition`,
        value: copies,
        unit: 'copies',
        atLeast: SHAPE.copies,
        note: `${fewestCopies} meanwhile`,
      },
    ],
  );
}

async function oneNode(): Promise<Figure[]> {
  const nodes = SHAPE.regions * SHAPE.nodesPerRegion;
  const { start, steady, change, memoryBytes, nodesUp } = await simulateNode(SHAPE, SECONDS);
  const traffic = trafficOfLinks(nodes, PLAN.partitionsPerNode);
  const work = (name: string, { busyMs, longestMs, received }: Cost): Figure => ({
    name: `1,999 links: ${name}`,
    value: busyMs / 1000,
    unit: 's busy',
    note: `longest step ${Math.round(longestMs)} ms; ${(received / 1e6).toFixed(1)} MB received`,
  });
  return [
    { name: '1,999 links: nodes that are up in the map', value: nodesUp, unit: 'nodes', atLeast: nodes },
    compare('memory for 1,999 links', bytesOfLinks(nodes) / 1e6, memoryBytes / 1e6, 'MB'),
    compare('received over 1,999 links', traffic, steady.received / SECONDS, 'B/s'),
    compare('sent over 1,999 links', traffic, steady.sent / SECONDS, 'B/s'),
    work('opening them', start),
    work(`${SECONDS} s of figures`, steady),
    work('the same with a join and a crash', change),
  ];
}

const ROWS = {
  links: oneNode,
  moves: allMoves,
  copies: onePartition,
  regions: () => [1, 3, 8, 20].flatMap((regions) => [10, 100, 1000].map((writes) => copyTraffic(regions, writes))),
};

export const sizing: Benchmark = {
  async run() {
    const chosen = process.argv.find((word) => word.startsWith('--row='));
    const figures: Figure[] = [];
    for (const [name, row] of Object.entries(ROWS))
      if (chosen === undefined || chosen === `--row=${name}`) figures.push(...(await row()));
    return figures;
  },
};
