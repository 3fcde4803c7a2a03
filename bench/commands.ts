/**
 * Measures fifteen ordinary Redis commands per CPU second of the server, which other processes affect less than the
 * throughput. The node and the Redis each replicate to a second process.
 */
import {
  ifRedisIsInstalled,
  meanRatio,
  withBoth,
  perCpuSecond,
  RANDOM,
  type Server,
  TEN_FIELDS,
} from './beside-redis.js';
import { type Benchmark, type Figure, median } from './figure.js';
import { chosenRows, scaled } from './options.js';

interface Row {
  readonly command: readonly string[];
  /** Commands per round. */
  readonly count: number;
  readonly pending?: number;
  /** The write that creates the data of a read. */
  readonly after?: readonly string[];
}

const KEYS = 10_000;
/** The first round is not counted, because V8 compiles the code in it. */
const ROUNDS = 4;

const GET = ['GET', `s:${RANDOM}`];
const SET = ['SET', `s:${RANDOM}`, 'x'.repeat(20)];
const HSET = ['HSET', `h:${RANDOM}`, ...TEN_FIELDS.split(' ')];
const ZADD = ['ZADD', 'board', RANDOM, `m:${RANDOM}`];
const LPUSH = ['LPUSH', 'list', 'x'.repeat(20)];
const FIXED_WINDOW = `local key = KEYS[1]
local hits = redis.call('INCR', key)
if hits < 2 then redis.call('PEXPIRE', key, 60000) end
return {hits, redis.call('PTTL', key)}`;

const ROWS: Readonly<Record<string, Row>> = {
  'get-1': { command: GET, after: SET, count: 100_000, pending: 1 },
  'set-1': { command: SET, count: 100_000, pending: 1 },
  get: { command: GET, after: SET, count: 600_000 },
  set: { command: SET, count: 400_000 },
  'setex-1k': { command: ['SET', `s:${RANDOM}`, 'x'.repeat(1000), 'EX', '600'], count: 150_000 },
  incr: { command: ['INCR', `c:${RANDOM}`], count: 400_000 },
  'hset-10': { command: HSET, count: 100_000 },
  'hgetall-10': { command: ['HGETALL', `h:${RANDOM}`], after: HSET, count: 100_000 },
  sadd: { command: ['SADD', 'set', `m:${RANDOM}`], count: 300_000 },
  zadd: { command: ZADD, count: 150_000 },
  'zrange-10': { command: 'ZRANGE board 0 9 WITHSCORES'.split(' '), after: ZADD, count: 150_000 },
  lpush: { command: LPUSH, count: 200_000 },
  'lrange-100': { command: 'LRANGE list 0 99'.split(' '), after: LPUSH, count: 30_000 },
  xadd: { command: 'XADD events MAXLEN ~ 10000 * kind call'.split(' '), count: 100_000 },
  script: { command: ['EVAL', FIXED_WINDOW, '1', `l:${RANDOM}`], count: 50_000 },
};

/** The servers take turns, because the speed of a shared machine drifts within seconds. */
async function measure(
  ours: Server,
  redis: Server,
  { command, count, pending = 16, after }: Row,
): Promise<[number, number]> {
  const load = { command, count: scaled(count), pending, keys: KEYS };
  // Six random writes per key leave one key in 400 empty.
  if (after !== undefined)
    for (const server of [ours, redis])
      await perCpuSecond(server, { ...load, command: after, count: scaled(6 * KEYS) });
  const [ourRates, theirRates]: [number[], number[]] = [[], []];
  while (ourRates.length < ROUNDS) {
    ourRates.push(await perCpuSecond(ours, load));
    theirRates.push(await perCpuSecond(redis, load));
  }
  return [median(ourRates.slice(1)), median(theirRates.slice(1))];
}

async function run(): Promise<Figure[]> {
  const figures: Figure[] = [];
  for (const [name, row] of chosenRows(ROWS)) {
    const [value, Redis] = await withBoth((ours, redis) => measure(ours, redis, row));
    figures.push({ name, value, unit: '/s of CPU time', rivals: { Redis }, atLeast: 0.3 * Redis });
  }
  return [...figures, { ...meanRatio(figures), atLeast: 0.5 }];
}

export const commands: Benchmark = { run: () => ifRedisIsInstalled(run) };
