/**
 * Measures the commands of 50 Redis clients, by turns with a Redis without disk storage. The node sends its writes to a second region meanwhile.
 * The figures are commands per second of the server's CPU time, which other processes affect less than the throughput in the notes.
 * Two further rivals show what replication and the runtime cost: a Redis with a replica, and a bare server in Node.js.
 */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { cpuMs } from './cpu.js';
import { type Benchmark, type Figure, median } from './figure.js';
import { startRegion } from './peer.js';
import { startRedis } from './redis.js';

/** The first round is not counted: it creates the keys, and V8 compiles the code. */
const ROUNDS = 6;
const KEYS = 10_000;
const COMMANDS = ['SET', 'GET', 'INCR'];
/**
 * Pending commands of each client, how many are sent in one round, and the target as a share of Redis. A round takes
 * Redis about half a second, so that opening and closing its connections hardly counts.
 */
const DEPTHS: readonly (readonly [depth: number, count: number, target: number])[] = [
  [1, 80_000, 0.8],
  [16, 700_000, 0.9],
  [64, 1_200_000, 1.1],
];

interface Server {
  readonly port: number;
  readonly pid: number;
}

interface Rates {
  /** Commands per second of CPU time, and of real time. */
  readonly cpu: number[];
  readonly real: number[];
}

/** Adds the result of one round to `rates`. */
async function measure(
  { port, pid }: Server,
  command: string,
  depth: number,
  count: number,
  rates: Rates,
): Promise<void> {
  const before = cpuMs(pid);
  const words = `-p ${port} -c 50 -P ${depth} -n ${count} -r ${KEYS} -t ${command.toLowerCase()} --csv`.split(' ');
  const { stdout } = await promisify(execFile)('redis-benchmark', words);
  rates.cpu.push((1000 * count) / (cpuMs(pid) - before));
  rates.real.push(Number(/^"[A-Z]+","([\d.]+)"/m.exec(stdout)?.[1]));
}

async function startBareServer(): Promise<Server & { stop(): void }> {
  const script = fileURLToPath(new URL('rival-bare-resp.ts', import.meta.url));
  const child = spawn(process.execPath, ['--import', 'tsx', script], { stdio: ['ignore', 'pipe', 'inherit'] });
  const stop = (): void => void child.kill();
  process.once('exit', stop);
  const [port] = (await once(child.stdout, 'data')) as [Buffer];
  return { port: Number(port), pid: child.pid as number, stop };
}

const noRates = (): Rates => ({ cpu: [], real: [] });
const typical = (rounds: readonly number[]): number => median(rounds.slice(1));

async function run(): Promise<Figure[]> {
  const [redis, primary] = [await startRedis(), await startRedis(['--repl-diskless-sync-delay', '0'])];
  if (redis === undefined || primary === undefined) return [];
  const replica = await startRedis(['--replicaof', '127.0.0.1', `${primary.port}`, '--repl-diskless-load', 'swapdb']);
  const bare = await startBareServer();
  const us = await startRegion('us');
  const eu = await startRegion('eu', [`ws://127.0.0.1:${us.port}`]);
  const ours = { port: us.port, pid: us.pid as number };
  const figures: Figure[] = [];
  for (const [depth, count, target] of DEPTHS)
    for (const command of COMMANDS) {
      const [own, ofRedis, ofPrimary, ofBare] = [noRates(), noRates(), noRates(), noRates()];
      for (let round = 0; round < ROUNDS; round++) {
        await measure(redis, command, depth, count, ofRedis);
        await measure(ours, command, depth, count, own);
        await measure(primary, command, depth, count, ofPrimary);
        await measure(bare, command, depth, count, ofBare);
      }
      const shareOfRedis = ({ real }: Rates): string => (typical(real) / typical(ofRedis.real)).toFixed(2);
      figures.push({
        name: `${command}, ${depth} pending`,
        value: typical(own.cpu),
        unit: '/s of CPU time',
        rivals: {
          Redis: typical(ofRedis.cpu),
          'Redis with a replica': typical(ofPrimary.cpu),
          'bare Node.js': typical(ofBare.cpu),
        },
        atLeast: target * typical(ofRedis.cpu),
        note: `in real time ${shareOfRedis(own)}× Redis; with a replica ${shareOfRedis(ofPrimary)}×, bare ${shareOfRedis(ofBare)}×`,
      });
    }
  for (const server of [redis, replica, primary, bare]) server?.stop();
  await Promise.all([eu.stop(), us.stop()]);
  return figures;
}

export const redisClients: Benchmark = { run };
