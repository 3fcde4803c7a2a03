/**
 * The main job at the end of a day, beside Redis, with a replica on both sides. Each account has a counter, a register,
 * a log of its last calls, and a sum for each minute of a day. Redis has a number, a string, a trimmed list, and a hash
 * of minutes for each hour. Calls then arrive on schedule, and a third server joins. A viewer at the replica
 * follows some accounts; Redis publishes each call for it.
 */
import { randomInt } from 'node:crypto';
import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { Redis } from 'ioredis';
import { connect } from '../src/client/index.js';
import { ifRedisIsInstalled, residentBytes, type Server, startRival, waitForReplication } from './beside-redis.js';
import { cpuMs } from './cpu.js';
import { type Benchmark, type Figure, quantile } from './figure.js';
import { openLoop } from './open-loop.js';
import { chosenRows, optionOf, scaled } from './options.js';
import { startRegion } from './peer.js';
import { growth } from './day-growth.js';
import { workWithIds } from './day-ids.js';
import { createToken, flagsOfSecret } from './access-token.js';
import { type Program, workAsInGuide } from './day-guide.js';

const DAY = { accounts: 5000, cap: 100, minutes: 1440, watched: 0, hasDisk: false, hasToken: false };
type Shape = typeof DAY;
const ROWS: Readonly<Record<string, Shape>> = {
  life: { ...DAY, hasDisk: true },
  'life-token': { ...DAY, hasDisk: true, hasToken: true },
  guide: { ...DAY, hasDisk: true },
  active: { ...DAY, hasDisk: true },
  watched: { ...DAY, watched: 100, hasDisk: true },
  memory: DAY,
  accounts: { ...DAY, accounts: 50_000, cap: 10, minutes: 60 },
  ids: DAY,
  growth: DAY,
  'growth-disk': { ...DAY, hasDisk: true },
};
/** The rows that run a program of the guide. */
const PROGRAMS: Readonly<Record<string, Program>> = {
  life: 'live',
  'life-token': 'live',
  guide: 'record',
  active: 'track',
};
const MINUTE_MS = 60_000;
const CALLS_PER_SECOND = 1000;
/** Long enough for a new minute to begin. */
const MEASURED_MS = 65_000;
const BATCH = 4000;

interface Switch {
  append(account: number): Promise<unknown>;
  add(account: number, at: number): Promise<unknown>;
  count(account: number): Promise<unknown>;
  close(): unknown;
}

interface Side {
  start(region: string, folder: string | undefined, seed?: Server, flags?: readonly string[]): Promise<Server>;
  open(server: Server, shape: Shape): Promise<Switch>;
  /** Returns a function that ends the subscriptions. */
  watch(server: Server, shape: Shape, shown: (account: number) => void): Promise<() => unknown>;
}

type Result = [name: string, unit: string, value: number];

function aCall(): object {
  const number = (): string => `+1555${randomInt(1e6, 1e7)}`;
  return { from: number(), to: number(), seconds: randomInt(600), outcome: 'answered' };
}

const OURS: Side = {
  async start(region, folder, seed, further = []) {
    const flags = ['--max-memory', '6gb', ...further, ...(folder === undefined ? [] : ['--data', folder])];
    const node = await startRegion(region, seed === undefined ? [] : [`ws://127.0.0.1:${seed.port}`], flags);
    return { port: node.port, pid: node.pid!, url: node.url, stop: () => node.kill() };
  },
  async open({ url }, { cap }) {
    const db = await connect(url!, { timeout: 120_000, connectTimeout: 120_000 });
    return {
      append: (account) => db.log(`last/${account}`, { cap }).append(aCall()),
      add: (account, at) => db.window(`rate/${account}`).add(randomInt(1, 21), { at }),
      count: (account) =>
        Promise.all([db.counter(`calls/${account}`).increment(), db.register(`seen/${account}`).set(Date.now())]),
      close: () => db.close(),
    };
  },
  async watch({ url }, { cap, watched }, shown) {
    const db = await connect(url!);
    for (let account = 0; account < watched; account++) {
      db.counter(`calls/${account}`).subscribe(() => undefined);
      db.log(`last/${account}`, { cap }).subscribe(() => shown(account));
    }
    return () => db.close();
  },
};

const REDIS: Side = {
  start: (_, folder, seed) =>
    startRival(seed?.port, folder === undefined ? [] : ['--dir', folder, '--appendonly', 'yes']),
  async open({ port }, { cap, watched }) {
    const redis = new Redis(port, '127.0.0.1', { enableAutoPipelining: true });
    return {
      append: (account) =>
        Promise.all([
          redis.lpush(`last/${account}`, JSON.stringify({ at: Date.now(), ...aCall() })),
          redis.ltrim(`last/${account}`, 0, cap - 1),
        ]),
      add(account, at) {
        const minute = Math.floor(at / MINUTE_MS);
        return redis.hincrby(`rate/${account}/${Math.floor(minute / 60)}`, `${minute % 60}`, randomInt(1, 21));
      },
      count: (account) =>
        Promise.all([
          redis.incr(`calls/${account}`),
          redis.set(`seen/${account}`, Date.now()),
          ...(watched > 0 ? [redis.publish(`${account}`, JSON.stringify(aCall()))] : []),
        ]),
      close: () => redis.disconnect(),
    };
  },
  async watch({ port }, { watched }, shown) {
    const redis = new Redis(port, '127.0.0.1').on('message', (channel) => shown(Number(channel)));
    for (let account = 0; account < watched; account++) await redis.subscribe(`${account}`);
    return () => redis.disconnect();
  },
};

async function workDay(side: Side, shape: Shape, first: Server, second: Server): Promise<Result[]> {
  const { cap, minutes, watched } = shape;
  const calls = await side.open(first, shape);
  const accounts = Number(optionOf('keys') ?? scaled(shape.accounts));
  /** Returns the bytes per item. */
  const fill = async (items: number, write: (account: number, item: number) => Promise<unknown>): Promise<number> => {
    const [before, count] = [residentBytes(first), accounts * items];
    for (let done = 0; done < count; done += BATCH) {
      const batch = Array.from({ length: Math.min(BATCH, count - done) }, (_, i) => done + i);
      await Promise.all(batch.map((i) => write(Math.floor(i / items), i % items)));
    }
    await waitForReplication(first.port, second.port);
    await pause(scaled(5000));
    return (residentBytes(first) - before) / count;
  };
  const [empty, dayStart] = [residentBytes(first), Date.now() - minutes * MINUTE_MS];
  const entry = await fill(cap, (account) => calls.append(account));
  const bucket = await fill(minutes, (account, minute) => calls.add(account, dayStart + minute * MINUTE_MS));
  const [lags, unseenSince] = [[] as number[], new Map<number, number>()];
  const unwatch = await side.watch(second, shape, (account) => {
    const since = unseenSince.get(account);
    if (since !== undefined) lags.push(performance.now() - since);
    unseenSince.delete(account);
  });
  await pause(scaled(2000));
  const cpuBefore = cpuMs(first.pid) + cpuMs(second.pid);
  const { measured } = await openLoop(CALLS_PER_SECOND, 0, scaled(MEASURED_MS), () => {
    const account = randomInt(accounts);
    if (account < watched && !unseenSince.has(account)) unseenSince.set(account, performance.now());
    return Promise.all([calls.append(account), calls.add(account, Date.now()), calls.count(account)]);
  });
  await waitForReplication(first.port, second.port);
  await calls.close();
  await unwatch();
  return [
    ['a bucket of a window', 'B', bucket],
    ['an entry of a log', 'B', entry],
    ['memory in all', 'MB', (residentBytes(first) - empty) / 1e6],
    ['p99 of a call', 'ms', quantile(measured, 0.99)],
    ['longest call', 'ms', quantile(measured, 1)],
    ...(watched > 0 ? [['until a call is shown, p99', 'ms', quantile(lags, 0.99)] satisfies Result] : []),
    ['CPU per call, both servers', 'µs', (1000 * (cpuMs(first.pid) + cpuMs(second.pid) - cpuBefore)) / measured.length],
  ];
}

async function measure(side: Side, row: string, shape: Shape): Promise<Result[]> {
  const { hasDisk } = shape;
  const root = mkdtempSync(join(tmpdir(), 'merganser-day-'));
  const aFolder = (): string | undefined => (hasDisk ? mkdtempSync(join(root, 'data-')) : undefined);
  const servers: Server[] = [];
  // Redis checks no permissions for each key, so it runs as in the other rows.
  const hasToken = shape.hasToken && side === OURS;
  let token: string | undefined;
  /** Returns the seconds until the server has the writes of the first one. */
  const start = async (region: string, folder: string | undefined): Promise<number> => {
    const began = performance.now();
    servers.push(await side.start(region, folder, servers[0], hasToken ? flagsOfSecret(root) : []));
    if (hasToken) token ??= await createToken(servers[0]!.url!);
    await waitForReplication(servers[0]!.port, servers.at(-1)!.port, token);
    return (performance.now() - began) / 1000;
  };
  const kill = async (server: Server): Promise<void> => {
    if (server.url === undefined) process.kill(server.pid, 'SIGKILL');
    await server.stop();
    while (existsSync(`/proc/${server.pid}`)) await pause(10);
  };
  try {
    const folder = aFolder();
    await start('us', aFolder());
    await start('eu', folder);
    if (row === 'ids') return await workWithIds(servers[0]!, servers[1]!);
    const program = PROGRAMS[row];
    const results = await (program === undefined
      ? workDay(side, shape, servers[0]!, servers[1]!)
      : workAsInGuide(servers[0]!, servers[1]!, program, token));
    if (hasDisk) {
      await kill(servers.pop()!);
      results.push(['a killed server restarts', 's', await start('eu', folder)]);
    }
    return [...results, ['a third server joins', 's', await start('ap', aFolder())]];
  } finally {
    await Promise.all(servers.map(kill));
    rmSync(root, { recursive: true });
  }
}

function measureGrowth(shape: Shape): Promise<Figure[]> {
  return growth(shape.hasDisk, CALLS_PER_SECOND, async (url) => {
    const calls = await OURS.open({ url } as Server, shape);
    const call = (account = randomInt(shape.accounts)): Promise<unknown> =>
      Promise.all([calls.append(account), calls.add(account, Date.now()), calls.count(account)]);
    return { call, close: () => calls.close() };
  });
}

async function run(): Promise<Figure[]> {
  // Each process adds a listener for the exit of this one.
  process.setMaxListeners(0);
  const figures: Figure[] = [];
  for (const [row, shape] of chosenRows(ROWS)) {
    if (row.startsWith('growth')) {
      for (const figure of await measureGrowth(shape)) figures.push({ ...figure, name: `${row}: ${figure.name}` });
      continue;
    }
    const [ours, redis] = [await measure(OURS, row, shape), await measure(REDIS, row, shape)];
    for (const [i, [name, unit, value]] of ours.entries())
      figures.push({ name: `${row}: ${name}`, value, unit, rivals: { Redis: redis[i]![2] } });
  }
  return figures;
}

export const day: Benchmark = { run: () => ifRedisIsInstalled(run) };
