/**
 * Looks for work that costs much more with partitions. Two regions of one node each run with and without them, write to
 * disk, and take turns at the same work (cliff-work.ts). A figure is the CPU time of both nodes and the SDK.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { USUAL_PARTITIONS } from '../src/cli/plan/sizing.js';
import { connect } from '../src/client/index.js';
import type { RegionProcess } from '../test/processes/region-process.js';
import { backlog, record, ROWS, type Site, type Work } from './cliff-work.js';
import { cpuMs, deviceBytes } from './cpu.js';
import { type Benchmark, type Figure, median } from './figure.js';
import { chosenRows, optionOf, scaled } from './options.js';
import { startRegion, statusOf } from './peer.js';

const PAST_CALLS = 12_000;
/** After one turn to warm up. */
const TURNS = 3;
const CLIFF = 3;

interface Cluster extends Site {
  readonly nodes: readonly RegionProcess[];
}

/** Per unit of work: the microseconds of all processes and of the first node, and the bytes to the devices. */
type Cost = Record<'all' | 'first' | 'bytes', number>;

async function startCluster(root: string, partitions: number): Promise<Cluster> {
  const folder = mkdtempSync(join(root, 'cluster-'));
  const start = (region: string, seeds: string[]): Promise<RegionProcess> =>
    startRegion(region, seeds, ['--partitions', `${partitions}`, '--data', join(folder, region)], { advertises: true });
  const us = await start('us', []);
  await us.bootstrap();
  const eu = await start('eu', [`ws://127.0.0.1:${us.port}`]);
  while ((await statusOf(eu)).partitions?.isBalanced === false) await pause(200);
  const patient = { timeout: 120_000, durableTimeout: 120_000, heartbeat: 120_000 };
  const [writer, viewer] = [await connect(us.url, patient), await connect(eu.url, patient)];
  const cluster = { nodes: [us, eu], writer, viewer, urls: [us.url, eu.url] as const, folder, calls: 0 };
  await backlog(scaled(PAST_CALLS), 250, () => record(cluster));
  return cluster;
}

async function costOf({ nodes, viewer }: Cluster, work: Work): Promise<Cost> {
  const pids = nodes.map(({ pid }) => pid!);
  const read = (): Cost => ({
    all: 1000 * [process.pid, ...pids].reduce((sum, pid) => sum + cpuMs(pid), 0),
    first: 1000 * cpuMs(pids[0]!),
    bytes: pids.reduce((sum, pid) => sum + deviceBytes(pid), 0),
  });
  const before = read();
  const units = await work.run();
  await viewer.fresh();
  const after = read();
  const per = (part: keyof Cost): number => (after[part] - before[part]) / units;
  return { all: per('all'), first: per('first'), bytes: per('bytes') };
}

async function compare(name: string, clusters: readonly Cluster[]): Promise<Figure[]> {
  const sides = [];
  for (const cluster of clusters) sides.push({ cluster, work: await ROWS[name]!(cluster), costs: [] as Cost[] });
  for (let turn = 0; turn <= TURNS; turn++)
    for (const { cluster, work, costs } of sides) costs.push(await costOf(cluster, work));
  for (const { work } of sides) await work.close?.();
  const figure = (title: string, unit: string, of: (cost: Cost) => number): Figure & { plain: number } => {
    const [plain, value] = sides.map(({ costs }) => median(costs.slice(1).map(of))) as [number, number];
    return { name: `${name}: ${title}`, unit, value, plain, rivals: { plain } };
  };
  const limited = ({ plain, ...one }: ReturnType<typeof figure>): Figure => ({ ...one, atMost: CLIFF * plain });
  const { unit } = sides[0]!.work;
  const figures = [limited(figure(`CPU per ${unit}`, 'µs', ({ all }) => all))];
  if (name === 'wallboard') figures.push(limited(figure('to the devices per call', 'B', ({ bytes }) => bytes)));
  // `merganser plan` uses these.
  if (name === 'backlog' || unit === 'write')
    figures.push(figure(`${unit}s per CPU second of their node`, '', ({ first }) => 1e6 / first));
  return figures;
}

async function run(): Promise<Figure[]> {
  const names = chosenRows(ROWS).map(([name]) => name);
  const root = mkdtempSync(join(tmpdir(), 'merganser-cliffs-'));
  const clusters: Cluster[] = [];
  try {
    for (const count of [1, Number(optionOf('partitions') ?? USUAL_PARTITIONS)])
      clusters.push(await startCluster(root, count));
    const figures: Figure[] = [];
    for (const name of names) figures.push(...(await compare(name, clusters)));
    return figures;
  } finally {
    await Promise.all(clusters.flatMap(({ writer, viewer }) => [writer.close(), viewer.close()]));
    await Promise.all(clusters.flatMap(({ nodes }) => nodes.map((node) => node.kill())));
    rmSync(root, { recursive: true });
  }
}

export const cliffs: Benchmark = { run };
