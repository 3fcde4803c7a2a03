/** Measures by how much seven shapes of data enlarge the resident memory of a single node, and of a single Redis. */
import { setTimeout as pause } from 'node:timers/promises';
import {
  fill,
  ifRedisIsInstalled,
  meanRatio,
  onBoth,
  residentBytes,
  type Server,
  TEN_FIELDS,
  tenOf,
} from './beside-redis.js';
import type { Benchmark, Figure } from './figure.js';
import { chosenRows, scaled } from './options.js';

interface Shape {
  readonly count: number;
  /** @param id ten digits */
  readonly write: (id: string) => string;
  /** The target, as a multiple of Redis. */
  readonly atMost?: number;
}

/** Time for background work after the last write. */
const SETTLE_MS = 3000;
const MEMBERS = tenOf((i) => `field${i}`);
const SCORES = tenOf((i) => `${i} member${i}`);
const ITEMS = tenOf((i) => `value-of-${i}`);

const SHAPES: Readonly<Record<string, Shape>> = {
  string: { count: 1_000_000, write: (id) => `SET session:${id} ${id.padStart(20, '0')}` },
  'string-ttl': { count: 1_000_000, write: (id) => `SET session:${id} ${id.padStart(20, '0')} EX 3600` },
  'hash-10': { count: 300_000, write: (id) => `HSET user:${id} ${TEN_FIELDS}`, atMost: 3 },
  'set-10': { count: 300_000, write: (id) => `SADD tags:${id} ${MEMBERS}`, atMost: 3 },
  'zset-10': { count: 300_000, write: (id) => `ZADD rank:${id} ${SCORES}`, atMost: 3 },
  'list-10': { count: 300_000, write: (id) => `RPUSH last:${id} ${ITEMS}`, atMost: 3 },
  'stream-entry': { count: 1_000_000, write: (id) => `XADD events * kind call id ${Number(id)}`, atMost: 5 },
};

async function bytesEach(server: Server, { count, write }: Shape): Promise<number> {
  const empty = residentBytes(server);
  await fill(server, 0, scaled(count), (i) => write(`${i}`.padStart(10, '0')));
  await pause(Math.min(SETTLE_MS, scaled(SETTLE_MS)));
  return (residentBytes(server) - empty) / scaled(count);
}

async function run(): Promise<Figure[]> {
  const figures: Figure[] = [];
  for (const [name, shape] of chosenRows(SHAPES)) {
    const [value, Redis] = await onBoth('alone', (server) => bytesEach(server, shape));
    const target = shape.atMost === undefined ? {} : { atMost: shape.atMost * Redis };
    figures.push({ name, value, unit: 'B', rivals: { Redis }, ...target });
  }
  return [...figures, { ...meanRatio(figures), atMost: 2.5 }];
}

export const shapes: Benchmark = { run: () => ifRedisIsInstalled(run) };
