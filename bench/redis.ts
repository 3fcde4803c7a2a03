/** Starts a Redis without disk storage, for comparison. Returns undefined if redis-server is not installed. */
import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { setTimeout as pause } from 'node:timers/promises';
import { Redis } from 'ioredis';
import { DelayedLink } from '../src/node/runtime/delayed-link.js';
import { freePort } from '../test/processes/free-port.js';
import { keyOf } from './keys.js';

const PIPELINED = 10_000;

interface RunningRedis {
  readonly port: number;
  readonly pid: number;
  readonly stop: () => void;
}

export async function startRedis(further: readonly string[] = []): Promise<RunningRedis | undefined> {
  if (spawnSync('redis-server', ['--version']).status !== 0) return undefined;
  const port = await freePort(new Set());
  const settings = ['--port', `${port}`, '--bind', '127.0.0.1', '--save', '', '--appendonly', 'no', ...further];
  const child: ChildProcess = spawn('redis-server', settings, { stdio: 'ignore' });
  const stop = (): void => void child.kill();
  process.once('exit', stop);
  return { port, pid: child.pid as number, stop };
}

export function clientOf(port: number, password?: string): Redis {
  // By default, ioredis waits up to ten seconds before it asks a loading server again.
  const redis = new Redis(port, '127.0.0.1', { maxRetriesPerRequest: null, maxLoadingRetryTime: 20, password });
  // The client retries until the server listens.
  redis.on('error', () => undefined);
  return redis;
}

/** Increments every key by one. */
async function incrementAll(redis: Redis, keys: number): Promise<void> {
  for (let from = 0; from < keys; from += PIPELINED) {
    const pipeline = redis.pipeline();
    for (let i = from; i < Math.min(keys, from + PIPELINED); i++) pipeline.incr(keyOf(i));
    await pipeline.exec();
  }
}

/** Waits until a replica has all keys of its master. */
async function waitForReplica(replica: Redis, keys: number): Promise<void> {
  for (;;) {
    const info = await replica.info('replication').catch(() => '');
    if (info.includes('master_link_status:up') && (await replica.dbsize().catch(() => 0)) === keys) return;
    await pause(5);
  }
}

export interface Resync {
  /** From the start of the replica's process until it has all keys. */
  readonly seconds: number;
  /** Transferred bytes per key. */
  readonly bytes: number;
}

/**
 * Measures the full synchronisation of a Redis replica over a delayed link. Redis does this when a replica starts, and after a partition during which
 * more was written than the master's backlog can hold (a mebibyte by default).
 */
export async function fullResync(keys: number, oneWayMs: number): Promise<Resync | undefined> {
  const master = await startRedis(['--repl-diskless-sync-delay', '0', '--client-output-buffer-limit', 'replica 0 0 0']);
  if (master === undefined) return undefined;
  const writer = clientOf(master.port);
  await incrementAll(writer, keys);
  const link = new DelayedLink({ oneWayMs });
  const door = await link.portTo(master.port);
  const begin = performance.now();
  const replica = await startRedis(['--replicaof', '127.0.0.1', `${door}`, '--repl-diskless-load', 'swapdb']);
  const reader = clientOf(replica?.port ?? 0);
  await waitForReplica(reader, keys);
  const seconds = (performance.now() - begin) / 1000;
  const bytes = link.status().carriedBytes / keys;
  reader.disconnect();
  writer.disconnect();
  replica?.stop();
  master.stop();
  await link.close();
  return { seconds, bytes };
}

/** Returns the CPU seconds that a Redis needs to start with a snapshot of so many keys; undefined if it is not installed. */
export async function restartOfRedis(keys: number, folder: string): Promise<number | undefined> {
  const first = await startRedis(['--dir', folder]);
  if (first === undefined) return undefined;
  const writer = clientOf(first.port);
  await incrementAll(writer, keys);
  await writer.save();
  writer.disconnect();
  first.stop();
  const second = await startRedis(['--dir', folder]);
  const reader = clientOf(second?.port ?? 0);
  while ((await reader.dbsize().catch(() => 0)) < keys) await pause(5);
  const used = [...(await reader.info('cpu')).matchAll(/used_cpu_(?:sys|user):([\d.]+)/g)];
  const seconds = used.reduce((sum, [, text]) => sum + Number(text), 0);
  reader.disconnect();
  second?.stop();
  return seconds;
}
