/** Gives a node and a Redis the same work through the Redis protocol, each in fresh processes without a disk. */
import { execFile, spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { connect } from 'node:net';
import { setTimeout as pause } from 'node:timers/promises';
import { promisify } from 'node:util';
import { cpuMs } from './cpu.js';
import type { Figure } from './figure.js';
import { startRegion } from './peer.js';
import { clientOf, startRedis } from './redis.js';

export interface Server {
  readonly port: number;
  readonly pid: number;
  /** The address for the SDK, if the server is a node. */
  readonly url?: string;
  readonly stop: () => unknown;
}

/** redis-benchmark replaces this with a random number of twelve digits. */
export const RANDOM = '__rand_int__';
export const TEN_FIELDS = tenOf((i) => `field${i} value-of-${i}`);
const BATCH = 2000;

export function tenOf(words: (i: number) => string): string {
  return Array.from({ length: 10 }, (_, i) => words(i)).join(' ');
}

/** Skips a benchmark that consists of comparisons if Redis is not installed. */
export async function ifRedisIsInstalled(run: () => Promise<Figure[]>): Promise<Figure[]> {
  const missing = ['redis-server', 'redis-benchmark'].find((name) => spawnSync(name, ['--version']).status !== 0);
  if (missing === undefined) return run();
  console.error(`skipped: install ${missing}, and put it on the PATH`);
  return [];
}

async function startNode(seedPort?: number): Promise<Server> {
  const join = seedPort === undefined ? [] : [`ws://127.0.0.1:${seedPort}`];
  const node = await startRegion(seedPort === undefined ? 'us' : 'eu', join, ['--max-memory', '4gb']);
  return { port: node.port, pid: node.pid!, url: node.url, stop: () => node.kill() };
}

export async function startRival(primaryPort?: number, further: readonly string[] = []): Promise<Server> {
  const role = primaryPort === undefined ? [] : ['--replicaof', '127.0.0.1', `${primaryPort}`];
  return (await startRedis([
    '--repl-diskless-sync-delay',
    '0',
    '--repl-diskless-load',
    'swapdb',
    ...role,
    ...further,
  ]))!;
}

/** Waits until a write at one port can be read at another. */
export async function waitForReplication(from: number, to: number, token?: string): Promise<void> {
  const [writer, reader] = [clientOf(from, token), clientOf(to, token)];
  const mark = `${performance.now()}`;
  try {
    await writer.set('mark', mark);
    for (const end = performance.now() + 60_000; (await reader.get('mark').catch(() => '')) !== mark; await pause(20))
      if (performance.now() > end) throw new Error(`a write at port ${from} did not reach port ${to} within a minute`);
  } finally {
    writer.disconnect();
    reader.disconnect();
  }
}

/** Runs `measure` at a node, and then at a Redis. */
export async function onBoth<T>(
  setup: 'alone' | 'replicated',
  measure: (server: Server, replica: Server) => Promise<T>,
): Promise<[ours: T, redis: T]> {
  return [await withServer(startNode, setup, measure), await withServer(startRival, setup, measure)];
}

/** Runs `measure` while both are up, each with a replica, so that it can alternate between them. */
export function withBoth<T>(measure: (ours: Server, redis: Server) => Promise<T>): Promise<T> {
  return withServer(startNode, 'replicated', (ours) =>
    withServer(startRival, 'replicated', (redis) => measure(ours, redis)),
  );
}

async function withServer<T>(
  start: typeof startNode,
  setup: 'alone' | 'replicated',
  measure: (server: Server, replica: Server) => Promise<T>,
): Promise<T> {
  // Each process adds a listener for the exit of this one.
  process.setMaxListeners(0);
  const server = await start();
  const replica = setup === 'replicated' ? await start(server.port) : undefined;
  try {
    await waitForReplication(server.port, (replica ?? server).port);
    return await measure(server, replica ?? server);
  } finally {
    await Promise.all([replica?.stop(), server.stop()]);
  }
}

export interface Load {
  readonly command: readonly string[];
  readonly count: number;
  /** Commands in flight on each of 50 connections. */
  readonly pending: number;
  /** The number of values of RANDOM. */
  readonly keys: number;
}

/** Commands per CPU second of all threads of the server. Fails at an error reply, as redis-benchmark does. */
export async function perCpuSecond({ port, pid }: Server, { command, count, pending, keys }: Load): Promise<number> {
  const options = `-h 127.0.0.1 -p ${port} -c 50 -P ${pending} -n ${count} -r ${keys} -q`.split(' ');
  const before = cpuMs(pid);
  await promisify(execFile)('redis-benchmark', [...options, ...command]);
  return (1000 * count) / (cpuMs(pid) - before);
}

/** Pipelines the commands `from` to `to` − 1, given as ASCII words with spaces between. Faster than a client library. */
export async function fill(
  { port }: Server,
  from: number,
  to: number,
  commandOf: (i: number) => string,
): Promise<void> {
  const socket = connect({ host: '127.0.0.1', port, noDelay: true }).setEncoding('latin1');
  const chunks = socket[Symbol.asyncIterator]() as AsyncIterator<string, undefined>;
  for (let first = from; first < to; first += BATCH) {
    const commands = Array.from({ length: Math.min(BATCH, to - first) }, (_, i) => commandOf(first + i));
    socket.write([...commands, 'PING'].map(encode).join(''), 'latin1');
    for (let replies = ''; !replies.endsWith('+PONG\r\n');) {
      replies += (await chunks.next()).value ?? '\r\n-the connection has closed\r\n';
      const error = /^-(.*)\r/m.exec(replies);
      if (error !== null) throw new Error(`${commands[0]}: ${error[1]}`);
    }
  }
  socket.destroy();
}

function encode(command: string): string {
  const words = command.split(' ');
  return words.reduce((text, word) => `${text}$${word.length}\r\n${word}\r\n`, `*${words.length}\r\n`);
}

export function residentBytes({ pid }: Pick<Server, 'pid'>): number {
  return 1024 * Number(/VmRSS:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1]);
}

/** The geometric mean of the figures' ratios to Redis. */
export function meanRatio(figures: readonly Figure[]): Figure {
  const product = figures.reduce((all, { value, rivals }) => (all * value) / rivals!['Redis']!, 1);
  return { name: 'geometric mean', value: product ** (1 / figures.length), unit: '× Redis' };
}
