/**
 * Compares the costs from which `merganser plan` computes with simulations of up to 20 regions of 100 nodes. It takes
 * several minutes; `--row=NAME` runs one part: links, moves, copies, regions, or small, which fills a real node of
 * 128 MB.
 */
import { randomBytes } from 'node:crypto';
import { connect, type Database, MerganserError } from '../src/client/index.js';
import { workloadOf } from '../src/cli/plan/command.js';
import { bytesOfLinks, bytesPerKey, planFor, trafficOfCopy, trafficOfLinks } from '../src/cli/plan/sizing.js';
import type { Benchmark, Figure } from './figure.js';
import { type Cost, simulateNode } from './large-node.js';
import { simulateMoves } from './large-placement.js';
import { measureKeyBytes, simulateTraffic } from './partition-group.js';
import { nodeWords, residentBytes, withServer } from './ready-server.js';

/** The largest supported example of docs/operate/sizing.md, with its regions enlarged to 100 nodes. */
const LARGEST = workloadOf({ keys: '2800m', regions: '20', writes: '1m', nodeMemory: '64gb' });
const PLAN = planFor(LARGEST);
const SHAPE = { ...LARGEST, nodesPerRegion: 100, partitions: PLAN.partitions };
const SECONDS = 20;
const BATCH = 200;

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

/** Writes keys of 18 bytes to a node of 128 MB until it refuses one. */
function fillSmallNode(name: string, write: (db: Database, key: string) => Promise<unknown>): Promise<Figure> {
  const wordsFor = (port: number): string[] => [...nodeWords(port), '--max-memory', '128mb'];
  return withServer(wordsFor, async ({ pid, port }) => {
    const db = await connect(`ws://127.0.0.1:${port}`);
    let keys = 0;
    try {
      for (; ; keys += BATCH) {
        const batch = Array.from({ length: BATCH }, (_, i) => `key:${String(keys + i).padStart(14, '0')}`);
        await Promise.all(batch.map((key) => write(db, key)));
      }
    } catch (error) {
      if (!(error instanceof MerganserError) || error.code !== 'OUT_OF_MEMORY') throw error;
    } finally {
      await db.close();
    }
    const note = `${Math.round(residentBytes(pid) / 1e6)} MB resident`;
    return { name: `a node of 128 MB: ${name}`, value: keys, unit: 'keys', note };
  });
}

const ROWS = {
  small: async () => [
    await fillSmallNode('counters', (db, key) => db.counter(key).increment()),
    await fillSmallNode('registers of 100 bytes', (db, key) => db.register(key).set(randomBytes(50).toString('hex'))),
  ],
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
