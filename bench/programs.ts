/**
 * Runs three libraries for Redis against a node and a Redis, each with a replica. The library can be the bottleneck,
 * which hides costs of the server, so the server's CPU time is reported too.
 */
import { Queue, Worker } from 'bullmq';
import { RedisStore } from 'connect-redis';
import { RateLimiterRedis } from 'rate-limiter-flexible';
import { createClient } from 'redis';
import { ifRedisIsInstalled, onBoth, type Server } from './beside-redis.js';
import { runCallers, warmUp } from './callers.js';
import { cpuMs } from './cpu.js';
import type { Benchmark, Figure } from './figure.js';
import { chosenRows, scaled } from './options.js';
import { clientOf } from './redis.js';

interface Program {
  readonly warmUpCalls: number;
  readonly call: (i: number) => Promise<unknown>;
  readonly close: () => unknown;
}

const CALLERS = 50;
const USERS = 10_000;
const MEASURED_MS = 3000;

/** A call lasts from adding a job until the worker has recorded its completion. */
async function jobs(port: number): Promise<Program> {
  const connection = { host: '127.0.0.1', port };
  const queue = new Queue('mail', { connection, defaultJobOptions: { removeOnComplete: 1000 } });
  const worker = new Worker<{ i: number }>('mail', () => Promise.resolve(), { connection, concurrency: CALLERS });
  const waiting = new Map<number, { resolve: () => void; reject: (error: Error) => void }>();
  worker.on('completed', ({ data }) => {
    waiting.get(data.i)!.resolve();
    waiting.delete(data.i);
  });
  worker.on('error', (error) => {
    for (const { reject } of waiting.values()) reject(error);
  });
  await worker.waitUntilReady();
  return {
    warmUpCalls: 6000,
    call: (i) =>
      new Promise<void>((resolve, reject) => {
        waiting.set(i, { resolve, reject });
        queue.add('send', { i, to: `user${i}@example.com` }).catch(reject);
      }),
    close: () => Promise.all([worker.close(), queue.close()]),
  };
}

/** A call does what express-session does for a request: it loads the session, and saves it or extends its life. */
async function sessions(port: number): Promise<Program> {
  const client = await createClient({ socket: { host: '127.0.0.1', port } }).connect();
  const store = new RedisStore({ client, ttl: 3600 });
  const cart = Array.from({ length: 10 }, (_, i) => ({ article: `article-${i}`, amount: 1 }));
  return {
    warmUpCalls: 120_000,
    call: async (i) => {
      const id = `visitor-${i % USERS}`;
      const isNew = (await store.get(id)) === null;
      const session = { cookie: { originalMaxAge: null }, id, cart, request: i };
      await (isNew || i % 3 === 0 ? store.set(id, session) : store.touch(id, session));
    },
    close: () => client.close(),
  };
}

async function limiter(port: number): Promise<Program> {
  const storeClient = clientOf(port);
  await storeClient.ping();
  const limits = new RateLimiterRedis({ storeClient, points: 1_000_000, duration: 60 });
  return { warmUpCalls: 50_000, call: (i) => limits.consume(i % USERS), close: () => storeClient.disconnect() };
}

const COLUMNS = [
  ['rate', '/s'],
  ['p99', 'ms'],
  ['server CPU', 'µs'],
] as const;

async function measure(
  { port, pid }: Server,
  start: typeof jobs,
): Promise<Record<(typeof COLUMNS)[number][0], number>> {
  const { warmUpCalls, call, close } = await start(port);
  await warmUp(CALLERS, scaled(warmUpCalls), call);
  const before = cpuMs(pid);
  const { calls, perSecond, p99Ms } = await runCallers(CALLERS, scaled(MEASURED_MS), call);
  const micros = (1000 * (cpuMs(pid) - before)) / calls;
  await close();
  return { rate: perSecond, p99: p99Ms, 'server CPU': micros };
}

async function run(): Promise<Figure[]> {
  const figures: Figure[] = [];
  for (const [name, start] of chosenRows({ jobs, sessions, limiter })) {
    const [ours, redis] = await onBoth('replicated', (server) => measure(server, start));
    for (const [column, unit] of COLUMNS)
      figures.push({ name: `${name}: ${column}`, value: ours[column], unit, rivals: { Redis: redis[column] } });
  }
  return figures;
}

export const programs: Benchmark = { run: () => ifRedisIsInstalled(run) };
