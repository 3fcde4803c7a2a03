/**
 * Runs sessions, a rate limiter and BullMQ at one of two regions with `--max-memory 200mb`. Then kills the other region,
 * writes ten times that limit, and lets the region return with the data on its disk. The survivor has no disk, to which
 * it could move values.
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { Queue, Worker } from 'bullmq';
import { Redis } from 'ioredis';
import { RateLimiterRedis } from 'rate-limiter-flexible';
import type { RegionProcess } from '../src/testing/real/region-process.js';
import { waitUntilEqual } from '../src/testing/real/status.js';
import { cpuMs } from './cpu.js';
import { type Benchmark, type Figure, median } from './figure.js';
import { memoryMb, startRegion, statusOf } from './peer.js';

const LIMIT_MB = 200;
const VALUE = 'v'.repeat(16_000);
const TTL_MS = 1000;
/** A round has VISITS visits with two values each, and JOBS jobs with one. */
const VISITS = 12;
const JOBS = 1;
const ROUND_MS = 80;
const ROUND_MB = ((2 * VISITS + JOBS) * VALUE.length) / 1e6;
const WRITES_PER_ROUND = 4 * VISITS + JOBS;
const ROUNDS_PER_SAMPLE = 25;

class Application {
  refused = 0;
  unfinishedJobs = 0;
  #visitors = 0;
  readonly #redis: Redis;
  readonly #limiter: RateLimiterRedis;
  readonly #queue: Queue;
  readonly #worker: Worker;

  constructor(port: number) {
    const connection = new Redis(port, '127.0.0.1', { maxRetriesPerRequest: null });
    this.#redis = connection;
    this.#limiter = new RateLimiterRedis({ storeClient: connection, points: 10, duration: TTL_MS / 1000 });
    this.#queue = new Queue('mail', { connection, defaultJobOptions: { removeOnComplete: 100, delay: 10 } });
    this.#worker = new Worker('mail', () => Promise.resolve(), { connection, concurrency: 10 });
    this.#worker.on('completed', () => this.unfinishedJobs--).on('error', () => this.refused++);
  }

  async runRound(): Promise<void> {
    const writes: Promise<unknown>[] = [];
    for (let i = 0; i < VISITS; i++) {
      const id = this.#visitors++;
      writes.push(
        this.#limiter.consume(id),
        this.#redis.set(`page:${id}`, VALUE, 'PX', TTL_MS),
        this.#redis.hset(`session:${id}`, 'user', id, 'data', VALUE),
        this.#redis.pexpire(`session:${id}`, TTL_MS),
      );
    }
    for (let i = 0; i < JOBS; i++) writes.push(this.#queue.add('send', VALUE).then(() => this.unfinishedJobs++));
    for (const { status } of await Promise.allSettled(writes)) if (status === 'rejected') this.refused++;
  }

  async close(): Promise<void> {
    await this.#worker.close();
    await this.#queue.close();
    this.#redis.disconnect();
  }
}

/** Writes `mb` of values. Returns the node's CPU time per write in microseconds, and its typical memory in MB. */
async function write(
  application: Application,
  node: RegionProcess,
  mb: number,
): Promise<{ cpu: number; memory: number }> {
  const rounds = Math.ceil(mb / ROUND_MB);
  const before = cpuMs(node.pid as number);
  const samples: number[] = [];
  for (let round = 0; round < rounds; round++) {
    await Promise.all([application.runRound(), pause(ROUND_MS)]);
    if (round % ROUNDS_PER_SAMPLE === 0) samples.push((await statusOf(node)).memory.usedBytes / 1e6);
  }
  return { cpu: (1000 * (cpuMs(node.pid as number) - before)) / (rounds * WRITES_PER_ROUND), memory: median(samples) };
}

async function run(): Promise<Figure[]> {
  const folder = await mkdtemp(join(tmpdir(), 'merganser-outage-'));
  const limit = ['--max-memory', `${LIMIT_MB}mb`];
  const us = await startRegion('us', [], limit);
  const eu = await startRegion('eu', [`ws://127.0.0.1:${us.port}/peer`], [...limit, '--data', folder]);
  const application = new Application(us.port);
  try {
    // Warms up the compiler.
    await write(application, us, LIMIT_MB / 2);
    const healthy = await write(application, us, LIMIT_MB);
    await eu.kill();
    const tenths = [];
    for (let i = 0; i < 10; i++) tenths.push(await write(application, us, LIMIT_MB));
    await Promise.all([eu.start(), write(application, us, LIMIT_MB / 4)]);
    await pause(5 * TTL_MS);
    // Throws unless the digests become equal.
    await waitUntilEqual<string>({ regions: ['us', 'eu'], region: (name) => (name === 'us' ? us : eu) });
    const cpu = tenths.reduce((sum, tenth) => sum + tenth.cpu, 0) / tenths.length;
    const [second, last] = [tenths[1]!.memory, tenths[9]!.memory];
    const note = `by tenth: ${tenths.map(({ memory }) => Math.round(memory)).join(' ')}`;
    return [
      {
        name: 'refused writes',
        value: application.refused,
        unit: '',
        atMost: 0,
        note: 'equal digests after the return',
      },
      { name: 'unfinished jobs', value: application.unfinishedJobs, unit: '', atMost: 0 },
      {
        name: 'CPU per write during the outage',
        value: cpu,
        unit: 'µs',
        rivals: { healthy: healthy.cpu },
        atMost: 1.5 * healthy.cpu,
      },
      {
        name: 'memory at the end of the outage',
        value: last,
        unit: 'MB',
        rivals: { healthy: healthy.memory },
        atMost: 1.1 * second,
        note,
      },
      { name: 'highest resident memory', value: memoryMb(us, 'VmHWM'), unit: 'MB' },
    ];
  } finally {
    await application.close();
    await Promise.all([us.stop(), eu.stop()]);
    await rm(folder, { recursive: true });
  }
}

export const outage: Benchmark = { run };
