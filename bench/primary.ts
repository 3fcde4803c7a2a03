/** Measures what the primary of a region costs Redis clients, side by side with a region whose nodes all execute commands. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { DelayedLink } from '../src/node/runtime/delayed-link.js';
import { freePort } from '../src/testing/real/free-port.js';
import { RegionProcess } from '../src/testing/real/region-process.js';
import { cpuMs } from './cpu.js';
import { type Benchmark, type Figure, median } from './figure.js';

/** The first round is not counted. */
const ROUNDS = 16;
const ONE_WAY_MS = 20;

async function start(seed: string | undefined, flags: string[] = []): Promise<RegionProcess> {
  const port = await freePort(new Set());
  const options = {
    node: `n${port}`,
    region: 'us',
    cluster: 'bench',
    port,
    join: seed === undefined ? [] : [seed],
    flags,
  };
  const node = new RegionProcess(options, (reason) => console.error(reason));
  process.once('exit', () => node.abandon());
  await node.start();
  return node;
}

/** Commands per second of the node's CPU time, and the lowest latency, which other processes affect least. */
async function measure(
  { port, pid }: RegionProcess,
  clients: number,
  depth: number,
  count: number,
): Promise<{ rate: number; ms: number }> {
  const before = cpuMs(pid as number);
  const words = `-p ${port} -c ${clients} -P ${depth} -n ${count} -r 10000 -t incr --csv`.split(' ');
  const { stdout } = await promisify(execFile)('redis-benchmark', words);
  const columns = /^"INCR.*/m.exec(stdout)?.[0].split('","');
  return { rate: (1000 * count) / (cpuMs(pid as number) - before), ms: Number(columns?.[3]) };
}

async function run(): Promise<Figure[]> {
  const link = new DelayedLink({ oneWayMs: ONE_WAY_MS });
  const [primary, plain] = [await start(undefined), await start(undefined, ['--no-redis-primary'])];
  const relay = await start(await link.urlTo(primary.url));
  const other = await start(await link.urlTo(plain.url), ['--no-redis-primary']);
  const figures: Figure[] = [];
  for (const [depth, count] of [
    [1, 10_000],
    [16, 80_000],
  ] as const) {
    const ratios: number[] = [];
    for (let round = 0; round < ROUNDS; round++) {
      const [own, rival] = await Promise.all([measure(primary, 50, depth, count), measure(plain, 50, depth, count)]);
      ratios.push(own.rate / rival.rate);
    }
    figures.push({
      name: `INCR at the primary, ${depth} pending`,
      value: median(ratios.slice(1)),
      unit: '× --no-redis-primary',
      atLeast: 0.95,
    });
  }
  for (const depth of [1, 100]) {
    const { ms } = await measure(relay, 1, depth, 50 * depth);
    figures.push({
      name: `relayed INCR, ${depth} pending`,
      value: ms / (2 * ONE_WAY_MS),
      unit: 'round trips to the primary',
      atMost: 1.2,
    });
  }
  await Promise.all([primary, plain, relay, other].map((node) => node.kill()));
  await link.close();
  return figures;
}

export const primary: Benchmark = { run };
