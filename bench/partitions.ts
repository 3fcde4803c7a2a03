/**
 * Measures what partitions cost, with server processes. `--row=NAME` runs one part: operations, memory, idle, balance,
 * join, neighbour or forwarding. `--keys=N` replaces the million keys, and scales the number of operations.
 */
import { Agent, get } from 'node:http';
import { setTimeout as pause } from 'node:timers/promises';
import { Redis } from 'ioredis';
import { connect } from 'merganser/client';
import { partitionOfKey } from '../src/base/hash-slot.js';
import { freePort } from '../test/processes/free-port.js';
import { RegionProcess } from '../test/processes/region-process.js';
import { cpuMs } from './cpu.js';
import { type Benchmark, type Figure, median, quantile } from './figure.js';
import { keyOf, keysOption } from './keys.js';
import { chosenRows } from './options.js';
import { memoryMb, statusOf } from './peer.js';

const PARTITIONS = 64;
const KEYS = keysOption();
const HOT_KEYS = Array.from({ length: 1000 }, (_, i) => keyOf(i));
/** The speed of a shared machine varies within seconds, so the nodes alternate in many short rounds. */
const ROUNDS = 120;
const WARM_UP_ROUNDS = 40;
const WRITES_PER_SECOND = 20_000;
/** After this time, a node has finished the work of its start, and has published its figures. */
const SETTLE_MS = 6_000;
const IDLE_SECONDS = 10;

type Operation = (i: number) => Promise<unknown>;

/** Ends the processes and clients of the running row. */
const cleanups: (() => unknown)[] = [];

async function startNode(name: string, count: number, seed?: RegionProcess, copies = 1): Promise<RegionProcess> {
  const port = await freePort(new Set());
  const flags = `--node ${name} --partitions ${count} --copies ${copies} --advertise 127.0.0.1:${port}`.split(' ');
  const join = seed === undefined ? [] : [seed.url];
  const node = new RegionProcess({ region: 'eu', port, join, cluster: 'bench', flags }, (reason) => {
    throw reason;
  });
  const abandon = (): void => node.abandon();
  process.once('exit', abandon);
  cleanups.push(
    () => node.kill(),
    () => process.off('exit', abandon),
  );
  await node.start();
  return node;
}

async function waitUntilBalanced(node: RegionProcess, size: number): Promise<void> {
  for (const deadline = performance.now() + 120_000; performance.now() < deadline; await pause(100)) {
    const status = (await statusOf(node)).partitions;
    if (status?.isBalanced === true && status.nodes.length === size) return;
  }
  throw new Error('the partitions did not move within two minutes');
}

async function startThree(): Promise<[RegionProcess, RegionProcess, RegionProcess]> {
  const a = await startNode('a', PARTITIONS);
  const b = await startNode('b', PARTITIONS, a);
  const c = await startNode('c', PARTITIONS, a);
  await waitUntilBalanced(a, 3);
  return [a, b, c];
}

async function sdkOf(node: RegionProcess): ReturnType<typeof connect> {
  const db = await connect(node.clientUrl);
  cleanups.push(() => db.close());
  return db;
}

function httpOf({ url }: RegionProcess): (key: string) => Promise<void> {
  const agent = new Agent({ keepAlive: true });
  cleanups.push(() => agent.destroy());
  return (key) =>
    new Promise((resolve, reject) => {
      get(`${url}/v1/counters/${key}`, { agent }, (response) => {
        if (response.statusCode !== 200) reject(new Error(`the node answered with status ${response.statusCode}`));
        response.resume().once('end', resolve);
      }).once('error', reject);
    });
}

/** Runs `count` operations, `depth` at a time. Returns the milliseconds that they took. */
async function repeat(operation: Operation, count: number, depth: number): Promise<number> {
  const began = performance.now();
  for (let i = 0; i < count; i += depth)
    await Promise.all(Array.from({ length: Math.min(depth, count - i) }, (_, j) => operation(i + j)));
  return performance.now() - began;
}

async function fill(node: RegionProcess): Promise<void> {
  const db = await connect(node.clientUrl);
  await repeat((i) => db.counter(keyOf(i)).increment(), KEYS, 2000);
  await db.close();
}

async function operationsAt(node: RegionProcess): Promise<Record<'Redis' | 'SDK' | 'HTTP', Operation>> {
  const redis = new Redis(node.port, '127.0.0.1', { enableAutoPipelining: true });
  cleanups.push(() => redis.disconnect());
  const db = await sdkOf(node);
  const counters = HOT_KEYS.map((key) => db.counter(key));
  const read = httpOf(node);
  return {
    Redis: (i) => redis.incr(HOT_KEYS[i % HOT_KEYS.length]!),
    SDK: (i) => counters[i % counters.length]!.increment(),
    HTTP: (i) => read(HOT_KEYS[i % HOT_KEYS.length]!),
  };
}

/** The client can be the bottleneck, which hides costs of the node. So the note also compares the node's CPU time. */
async function operations(): Promise<Figure[]> {
  const nodes = [await startNode('a', 1), await startNode('b', PARTITIONS)];
  const clients = await Promise.all(nodes.map(operationsAt));
  const figures: Figure[] = [];
  for (const [protocol, count, depth] of [
    ['Redis', KEYS / 125, 256],
    ['SDK', KEYS / 125, 256],
    // The SDK pays for each partition that a batch touches, so larger batches lose less.
    ['SDK', KEYS / 125, 4000],
    ['HTTP', KEYS / 1250, 16],
  ] as const) {
    const samples = nodes.map(() => ({ seconds: [] as number[], micros: [] as number[] }));
    // The nodes take turns, so that other load on the machine affects both.
    for (let round = 0; round < ROUNDS; round++)
      for (const [i, { pid }] of nodes.entries()) {
        const before = cpuMs(pid!);
        samples[i]!.seconds.push((await repeat(clients[i]![protocol], count, depth)) / 1000);
        samples[i]!.micros.push((1000 * (cpuMs(pid!) - before)) / count);
      }
    const [one, many] = samples.map(({ seconds }) => Math.round(count / meanOf(seconds.slice(WARM_UP_ROUNDS)))) as [
      number,
      number,
    ];
    const cpu = samples.map(({ micros }) => meanOf(micros.slice(WARM_UP_ROUNDS)).toFixed(1));
    const note = `${many} and ${one}/s; CPU of the node: ${cpu[1]} and ${cpu[0]} µs each`;
    figures.push({
      name: `${protocol}: ${Math.min(count, depth)} pending, 64 partitions beside one`,
      value: many / one,
      unit: '×',
      atLeast: protocol === 'SDK' ? 0.7 : 0.95,
      note,
    });
  }
  return figures;
}

function meanOf(samples: readonly number[]): number {
  return samples.reduce((sum, sample) => sum + sample, 0) / samples.length;
}

async function memory(): Promise<Figure[]> {
  const nodes = [await startNode('a', 1), await startNode('b', PARTITIONS)];
  const compare = async (name: string): Promise<Figure> => {
    await pause(SETTLE_MS);
    const [one, many] = nodes.map((node) => memoryMb(node, 'VmRSS')) as [number, number];
    return {
      name: `memory ${name}, 64 partitions beside one`,
      value: many / one,
      unit: '×',
      note: `${many} and ${one} MB`,
    };
  };
  const empty = await compare('without keys');
  for (const node of nodes) await fill(node);
  return [empty, { ...(await compare(`with ${KEYS} keys`)), atMost: 1.05 }];
}

async function idle(): Promise<Figure[]> {
  const a = await startNode('a', PARTITIONS, undefined, 2);
  await startNode('b', PARTITIONS, a, 2);
  await waitUntilBalanced(a, 2);
  await pause(SETTLE_MS);
  const traffic = async (): Promise<number> =>
    (await statusOf(a)).peers.reduce((sum, peer) => sum + peer.sentBytes + peer.receivedBytes, 0);
  const [bytesBefore, cpuBefore] = [await traffic(), cpuMs(a.pid!)];
  await pause(IDLE_SECONDS * 1000);
  const percent = (cpuMs(a.pid!) - cpuBefore) / IDLE_SECONDS / 10;
  const bytes = ((await traffic()) - bytesBefore) / IDLE_SECONDS;
  return [
    { name: 'idle link with 64 partitions, both directions', value: bytes, unit: 'B/s' },
    { name: 'CPU of an idle node with 64 partitions and a peer', value: percent, unit: '%' },
  ];
}

async function balance(): Promise<Figure[]> {
  const [a] = await startThree();
  await fill(a);
  await pause(SETTLE_MS);
  const region = (await statusOf(a)).partitions!;
  if (region.keys !== KEYS) throw new Error(`the region reports ${region.keys} of ${KEYS} keys`);
  return (['keys', 'bytes'] as const).flatMap((kind) =>
    region.nodes.map((holder) => ({
      name: `three nodes, one copy: ${kind} at node ${holder.node}`,
      value: (100 * holder[kind]) / region[kind],
      unit: '%',
      atLeast: 28,
      atMost: 38,
    })),
  );
}

/** Writes at a fixed rate, without waiting for answers, until `end` settles. Returns the latencies. */
async function writeUntil(write: Operation, end: Promise<unknown>): Promise<number[]> {
  const latencies: number[] = [];
  const batches: Promise<unknown>[] = [];
  const began = performance.now();
  let sent = 0;
  const timedWrite = async (): Promise<void> => {
    const at = performance.now();
    await write(sent++);
    latencies.push(performance.now() - at);
  };
  const timer = setInterval(() => {
    const length = Math.floor(((performance.now() - began) * WRITES_PER_SECOND) / 1000) - sent;
    batches.push(Promise.all(Array.from({ length }, timedWrite)));
  }, 2);
  await end.finally(() => clearInterval(timer));
  await Promise.all(batches);
  return latencies;
}

/** Runs `event` while a client writes to three nodes. Returns its duration, and the p99 meanwhile beside before. */
async function underLoad(
  event: (seed: RegionProcess) => Promise<unknown>,
): Promise<{ seconds: number; p99: Omit<Figure, 'name'> }> {
  const [a] = await startThree();
  await fill(a);
  const db = await sdkOf(a);
  const write: Operation = (i) => db.counter(keyOf((i * 7919) % KEYS)).increment();
  await writeUntil(write, pause(2000));
  const before = quantile(await writeUntil(write, pause(5000)), 0.99);
  const began = performance.now();
  const ended = event(a).then(() => (performance.now() - began) / 1000);
  const during = quantile(await writeUntil(write, ended), 0.99);
  const note = `${during.toFixed(1)} and ${before.toFixed(1)} ms`;
  return { seconds: await ended, p99: { value: during / before, unit: '×', note } };
}

async function joinUnderLoad(): Promise<Figure[]> {
  const { seconds, p99 } = await underLoad(async (seed) =>
    waitUntilBalanced(await startNode('d', PARTITIONS, seed), 4),
  );
  return [
    {
      name: `a fourth node joins: ${KEYS} keys, ${WRITES_PER_SECOND} writes/s`,
      value: seconds,
      unit: 's',
    },
    { name: 'p99 of the writes meanwhile, beside before', ...p99, atMost: 3 },
  ];
}

/** The control for `join`: the fourth node starts, but joins nobody. It shows what sharing the machine costs. */
async function neighbour(): Promise<Figure[]> {
  const { p99 } = await underLoad(() => Promise.all([startNode('d', 1), pause(5000)]));
  return [{ name: 'p99 while an unrelated node starts, beside before', ...p99 }];
}

async function forwarding(): Promise<Figure[]> {
  const [a, b] = await startThree();
  const { serving } = (await statusOf(a)).partitions!.nodes.find(({ node }) => node === 'a')!.partitions;
  const key = HOT_KEYS.find((one) => serving.includes(partitionOfKey(one, PARTITIONS)))!;
  await (await fetch(`${a.url}/v1/counters/${key}`, { method: 'POST', body: '{"increment":1}' })).text();
  const reads = [a, b].map(httpOf).map((read) => () => read(key));
  const writes = [await sdkOf(a), await sdkOf(b)].map((db) => () => db.counter(key).increment());
  return [await addedDelay('HTTP', reads), await addedDelay('SDK', writes)];
}

/** @param calls a direct call, and a forwarded one */
async function addedDelay(protocol: string, calls: Operation[]): Promise<Figure> {
  const routes = calls.map((call) => ({ call, times: [] as number[] }));
  for (let i = 0; i < 3000; i++) for (const { call, times } of routes) times.push(await repeat(call, 1, 1));
  const [direct, forwarded] = routes.map(({ times }) => median(times)) as [number, number];
  const note = `${forwarded.toFixed(2)} and ${direct.toFixed(2)} ms`;
  const name = `${protocol}: a forwarded call beyond a direct one`;
  return { name, value: forwarded - direct, unit: 'ms', note };
}

const ROWS = { operations, memory, idle, balance, join: joinUnderLoad, neighbour, forwarding };

async function run(): Promise<Figure[]> {
  const figures: Figure[] = [];
  for (const [, row] of chosenRows(ROWS)) {
    figures.push(...(await row()));
    for (const cleanup of cleanups.splice(0).toReversed()) await cleanup();
  }
  return figures;
}

export const partitions: Benchmark = { run };
