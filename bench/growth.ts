/** Measures how the CPU time of commands on random keys, and the resident bytes per key, grow with ten times the keys. */
import { setTimeout as pause } from 'node:timers/promises';
import {
  fill,
  ifRedisIsInstalled,
  onBoth,
  perCpuSecond,
  RANDOM,
  residentBytes,
  type Server,
  TEN_FIELDS,
} from './beside-redis.js';
import { type Benchmark, type Figure, median } from './figure.js';
import { chosenRows, scaled } from './options.js';

/** In the commands, # stands for the number of a key or member. */
interface Row {
  /** The smaller of the two sizes. */
  readonly keys: number;
  readonly create: string;
  readonly read: string;
  readonly write: string;
  /** Commands per round. */
  readonly count: number;
}

/** Microseconds per command, and bytes per key. */
type Costs = Record<'read' | 'write' | 'memory', number>;

const ROUNDS = 3;
const WARM_UP_KEYS = 1000;
const WARM_UP_USES = 3;
const SETTLE_MS = 1000;
const SET = `SET s:# ${'x'.repeat(20)}`;

const ROWS: Readonly<Record<string, Row>> = {
  strings: { keys: 100_000, create: SET, read: 'GET s:#', write: SET, count: 100_000 },
  hashes: {
    keys: 20_000,
    create: `HSET h:# ${TEN_FIELDS}`,
    read: 'HGETALL h:#',
    write: 'HSET h:# field3 #',
    count: 30_000,
  },
  members: {
    keys: 50_000,
    create: 'ZADD board # m:#',
    read: 'ZRANK board m:#',
    write: 'ZADD board # m:#',
    count: 30_000,
  },
};

async function measure(server: Server, row: Row): Promise<[small: Costs, large: Costs]> {
  const microsOf = async (text: string, keys: number): Promise<number> => {
    const load = { command: text.replaceAll('#', RANDOM).split(' '), count: scaled(row.count), pending: 16, keys };
    // Measures the steady state. The first use of a packed key costs more.
    await perCpuSecond(server, { ...load, count: WARM_UP_USES * keys + ROUNDS * load.count });
    const rates: number[] = [];
    while (rates.length < ROUNDS) rates.push(await perCpuSecond(server, load));
    return 1e6 / median(rates);
  };
  let filled = 0;
  let base = { keys: 0, bytes: 0 };
  const growTo = async (keys: number): Promise<Costs> => {
    await fill(server, filled, keys, (i) => row.create.replaceAll('#', `${i}`.padStart(12, '0')));
    if (filled > 0) await pause(SETTLE_MS);
    filled = keys;
    const memory = (residentBytes(server) - base.bytes) / (keys - base.keys);
    return { memory, read: await microsOf(row.read, keys), write: await microsOf(row.write, keys) };
  };
  // Otherwise the compiler and the young generation would burden the smaller size, and flatter the growth.
  await growTo(scaled(WARM_UP_KEYS));
  base = { keys: filled, bytes: residentBytes(server) };
  return [await growTo(scaled(row.keys)), await growTo(10 * scaled(row.keys))];
}

async function run(): Promise<Figure[]> {
  const figures: Figure[] = [];
  for (const [name, row] of chosenRows(ROWS)) {
    const sides = await onBoth('alone', (server) => measure(server, row));
    for (const cost of ['read', 'write', 'memory'] as const) {
      const [label, digits, unit] = cost === 'memory' ? [cost, 0, 'B'] : [row[cost].split(' ')[0], 2, 'µs'];
      const [value, Redis] = sides.map(([small, large]) => large[cost] / small[cost]) as [number, number];
      const [ours, theirs] = sides.map((sizes) => sizes.map((costs) => costs[cost].toFixed(digits)).join(' → '));
      figures.push({
        name: `${scaled(row.keys)} ${name}, then ten times as many: ${label}`,
        value,
        unit: '×',
        rivals: { Redis },
        // Garbage collection can shrink a process by more than a few keys take.
        ...(value > 0 && { atMost: Redis }),
        note: `${ours} ${unit}; Redis ${theirs} ${unit}`,
      });
    }
  }
  return figures;
}

export const growth: Benchmark = { run: () => ifRedisIsInstalled(run) };
