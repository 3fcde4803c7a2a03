/**
 * Measures what ioredis clients see in three regions with round trips of 80 ms, and draws the chart of the README.
 * Merganser has a node in each region. Redis has its primary in the first, and replicas in the others, which serve
 * their reads. Neither waits for replication.
 *
 * Latency is measured in all regions at once, under a light load. For throughput the regions take turns, because they
 * share the cores of one machine.
 */
import { writeFileSync } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import { DelayedLink } from '../src/node/runtime/delayed-link.js';
import { Cluster } from '../test/processes/cluster.js';
import { waitUntilLinked } from '../test/processes/status.js';
import { barChart } from './bar-chart.js';
import { ifRedisIsInstalled, startRival, waitForReplication } from './beside-redis.js';
import { runCallers, warmUp } from './callers.js';
import { type Benchmark, type Figure, median, quantile } from './figure.js';
import { scaled } from './options.js';
import { clientOf } from './redis.js';

const REGIONS = ['us', 'eu', 'ap'];
const ONE_WAY_MS = 40;
const KEYS = 10_000;
const CALLERS = 50;
/** One command in so many is a write. */
const WRITE_EVERY = 5;
const WARM_UP_CALLS = 60_000;
const THROUGHPUT_MS = 3000;
/** Each region sends so many reads, and as many writes, whether or not the earlier ones are answered. */
const PROBES = 500;
const PROBE_EVERY_MS = 5;
const CHART = new URL('../docs/figures/regions.svg', import.meta.url);

const UNITS = { 'write p50': 'ms', 'write p99': 'ms', 'read p50': 'ms', 'read p99': 'ms', commands: '/s' } as const;
type Result = Record<keyof typeof UNITS, number>;
type Kind = 'read' | 'write';
type Application = Record<Kind | 'mixed', (i: number) => Promise<unknown>> & { close: () => void };

function applicationAt(ports: Record<Kind, number>): Application {
  const [reader, writer] = [clientOf(ports.read), clientOf(ports.write)];
  const read = async (i: number): Promise<void> => {
    if ((await reader.get(`user:${i % KEYS}`)) === null) throw new Error(`port ${ports.read} lacks a key`);
  };
  const write = (i: number): Promise<unknown> => writer.set(`user:${i % KEYS}`, `${i}`.padEnd(100, 'x'));
  const close = (): void => {
    reader.disconnect();
    writer.disconnect();
  };
  return { read, write, mixed: (i) => (i % WRITE_EVERY === 0 ? write(i / WRITE_EVERY) : read(i)), close };
}

async function probe(application: Application): Promise<Omit<Result, 'commands'>> {
  const timed = async (kind: Kind, i: number): Promise<number> => {
    const began = performance.now();
    await application[kind](i);
    return performance.now() - began;
  };
  const calls: Record<Kind, Promise<number>[]> = { read: [], write: [] };
  for (let i = 0; i < scaled(PROBES); i++)
    for (const kind of ['read', 'write'] as const) {
      calls[kind].push(timed(kind, i));
      // The jitter keeps the regions out of step.
      await pause(PROBE_EVERY_MS * (0.5 + Math.random()));
    }
  const [reads, writes] = [await Promise.all(calls.read), await Promise.all(calls.write)];
  return {
    'write p50': median(writes),
    'write p99': quantile(writes, 0.99),
    'read p50': median(reads),
    'read p99': quantile(reads, 0.99),
  };
}

async function measure(ports: readonly Record<Kind, number>[]): Promise<Result[]> {
  const applications = ports.map(applicationAt);
  const catchUp = async (from: number): Promise<void> => {
    for (const { read } of ports) await waitForReplication(ports[from]!.write, read);
  };
  await Promise.all(Array.from({ length: KEYS }, (_, i) => applications[0]!.write(i)));
  await catchUp(0);
  await Promise.all(applications.map(({ mixed }) => warmUp(4 * CALLERS, scaled(WARM_UP_CALLS), mixed)));
  const rates: number[] = [];
  for (const [i, { mixed }] of applications.entries()) {
    rates.push((await runCallers(CALLERS, scaled(THROUGHPUT_MS), mixed)).perSecond);
    await catchUp(i);
  }
  const results = await Promise.all(
    applications.map(async (one, i) => ({ commands: rates[i]!, ...(await probe(one)) })),
  );
  for (const { close } of applications) close();
  return results;
}

async function ofMerganser(): Promise<Result[]> {
  const died = (reason: Error): never => {
    throw reason;
  };
  const cluster = await Cluster.start({ name: 'bench', regions: REGIONS, oneWayMs: () => ONE_WAY_MS, died });
  await waitUntilLinked(cluster);
  const ports = REGIONS.map((name) => cluster.region(name).port);
  const results = await measure(ports.map((port) => ({ read: port, write: port })));
  await cluster.stop();
  return results;
}

async function ofRedis(): Promise<Result[]> {
  const link = new DelayedLink({ oneWayMs: ONE_WAY_MS });
  const primary = await startRival();
  const distant = await link.portTo(primary.port);
  const servers = [primary, await startRival(distant), await startRival(distant)];
  const results = await measure(
    servers.map(({ port }) => ({ read: port, write: port === primary.port ? port : distant })),
  );
  for (const { stop } of servers) stop();
  await link.close();
  return results;
}

function chartOf(sides: readonly Result[][]): string {
  const valuesOf = (column: keyof Result): number[][] => sides.map((side) => side.map((result) => result[column]));
  // One scale for reads and writes, so that their bars can be compared.
  const max = Math.max(...valuesOf('write p50').flat(), ...valuesOf('read p50').flat());
  return barChart({
    title: `Clients in three regions, with round trips of ${2 * ONE_WAY_MS} ms`,
    series: ['Merganser: a node in each region', 'Redis: the primary in us, replicas for reads in eu and ap'],
    groups: REGIONS,
    panels: [
      { title: 'Write, median in ms', values: valuesOf('write p50'), max },
      { title: 'Read, median in ms', values: valuesOf('read p50'), max },
      { title: `Commands/s: ${CALLERS} callers, ${100 / WRITE_EVERY} % writes`, values: valuesOf('commands') },
    ],
  });
}

async function run(): Promise<Figure[]> {
  const [ours, redis] = [await ofMerganser(), await ofRedis()];
  writeFileSync(CHART, chartOf([ours, redis]));
  return REGIONS.flatMap((region, i) =>
    (Object.keys(UNITS) as (keyof Result)[]).map((column) => ({
      name: `${region}: ${column}`,
      value: ours[i]![column],
      unit: UNITS[column],
      rivals: { Redis: redis[i]![column] },
    })),
  );
}

export const regions: Benchmark = { run: () => ifRedisIsInstalled(run) };
