/**
 * The program of the guide (docs/start/wallboard.md) after a day: each call is a transaction with an id, which writes a
 * counter, a window, a log and a document. Redis runs a script, which also keeps sums per queue and publishes them.
 * It has no tables of documents, so SQLite opens its board.
 *
 * With a *life*, a call is three such transactions: it rings, is answered and ends. Each account then has its own keys.
 * A *tracked* call is the guide's whole switch: three transactions keep a document in `active` while the call runs, and a
 * fourth one, whose id has a scope, records it under the keys of its queue.
 */
import { DatabaseSync } from 'node:sqlite';
import assert from 'node:assert/strict';
import { setTimeout as pause } from 'node:timers/promises';
import { Redis } from 'ioredis';
import { connect, type Database, type Transaction } from '../src/client/index.js';
import { residentBytes, type Server, waitForReplication } from './beside-redis.js';
import { cpuMs } from './cpu.js';
import { quantile } from './figure.js';
import { aCall, addToStats, type Call, lifeOf, liveCall } from './guide-call.js';
import { openLoop } from './open-loop.js';
import { optionOf, scaled } from './options.js';

const CALLS_PER_SECOND = 300;
const PENDING = 500;
const HOUR_MS = 3_600_000;
const [KEPT_MS, BRIEF_MS] = [48 * HOUR_MS, 5000];
const SCRIPT = `
if not redis.call('SET', 'id:' .. ARGV[1], 1, 'NX', 'EX', 3600) then return 0 end
local account = KEYS[1] or ''
redis.call('INCR', 'stats/calls' .. account)
redis.call('HINCRBY', 'stats/revenue' .. account, ARGV[2], ARGV[3])
redis.call('LPUSH', 'stats/latest' .. account, ARGV[4])
redis.call('LTRIM', 'stats/latest' .. account, 0, 4)
redis.call('HSET', 'calls:' .. ARGV[1], unpack(ARGV, 8))
redis.call('PEXPIRE', 'calls:' .. ARGV[1], ARGV[7])
local calls = redis.call('HINCRBY', ARGV[5], 'calls', 1)
return redis.call('PUBLISH', 'board', calls .. ' ' .. redis.call('HINCRBY', ARGV[5], 'wait', ARGV[6]))`;
const EVENT_SCRIPT = `
if not redis.call('SET', 'id:' .. ARGV[1] .. ARGV[2], 1, 'NX', 'EX', 3600) then return 0 end
redis.call('HSET', 'calls:' .. ARGV[1], unpack(ARGV, 4))
return redis.call('PEXPIRE', 'calls:' .. ARGV[1], ARGV[3])`;
const END_SCRIPT = `
if not redis.call('SET', 'id:' .. ARGV[1] .. '/ended', 1, 'NX', 'EX', 3600) then return 0 end
return redis.call('DEL', 'active:' .. ARGV[1])`;
const ACTIVE_MS = 4 * HOUR_MS;
const FIGURES = {
  level: { share: { outcome: 'answered', wait: { lte: 20 } } },
  average: { avg: 'wait' },
  longest: { max: 'wait' },
  revenue: { sum: 'price' },
};

export type Program = 'record' | 'live' | 'track';

interface Centre {
  record(call: Call, ttl: number): Promise<unknown>;
  live(call: Call, ttl: number): Promise<unknown>;
  track(call: Call, ttl: number): Promise<unknown>;
  /** Opens a board at the second server. */
  show(calls: number): Promise<{ readonly ms: number; readonly close: () => unknown }>;
  close(): unknown;
}

async function trackCall(db: Database, call: Call, ttl: number): Promise<unknown> {
  const { id, queue } = call;
  for (const state of ['ringing', 'answered'])
    await db.transaction((tx) => tx.collection('active').set(id, { queue, state }, { ttl: ACTIVE_MS }), {
      id: `${id}/${state}`,
    });
  const record = (tx: Transaction): void => {
    addToStats(tx, call, `/{${queue}}`);
    tx.collection('calls').set(`{${queue}}${id}`, call, { ttl });
  };
  return Promise.all([
    db.transaction((tx) => tx.collection('active').delete(id), { id: `${id}/ended` }),
    db.transaction(record, { id, scope: 'record' }),
  ]);
}

async function ours(first: Server, second: Server, token?: string): Promise<Centre> {
  const credentials = token === undefined ? {} : { token };
  const db = await connect(first.url!, { timeout: 120_000, ...credentials });
  return {
    record: (call, ttl) =>
      db.transaction(
        (tx) => {
          addToStats(tx, call, '');
          tx.collection('calls').set(call.id, call, { ttl });
        },
        { id: call.id },
      ),
    track: (call, ttl) => trackCall(db, call, ttl),
    live: (call, ttl) => liveCall(db, call, ttl),
    async show(calls) {
      const began = performance.now();
      const viewer = await connect(second.url!, credentials);
      const table = viewer.collection('calls').totals({}, { time: 'at', span: '24h', by: ['queue'], values: FIGURES });
      const shown = await new Promise((resolve, onError) => {
        table.subscribe(({ count }) => resolve(count), { throttle: '1s', onError });
      });
      assert.equal(shown, calls);
      return { ms: performance.now() - began, close: () => viewer.close() };
    },
    close: () => db.close(),
  };
}

async function rival(first: Server, second: Server): Promise<Centre> {
  const redis = new Redis(first.port, '127.0.0.1', { enableAutoPipelining: true });
  const script = (await redis.script('LOAD', SCRIPT)) as string;
  const event = (await redis.script('LOAD', EVENT_SCRIPT)) as string;
  const activeEvent = (await redis.script('LOAD', EVENT_SCRIPT.replaceAll('calls:', 'active:'))) as string;
  const activeEnd = (await redis.script('LOAD', END_SCRIPT)) as string;
  const pairsOf = (fields: Record<string, string | number>): (string | number)[] => Object.entries(fields).flat();
  const figuresOf = (call: Call): (string | number)[] => [
    Math.floor(call.at / 60_000),
    Math.round(call.price * 100),
    JSON.stringify(call),
    call.queue,
    call.wait,
  ];
  return {
    record: (call, ttl) => redis.evalsha(script, 0, call.id, ...figuresOf(call), ttl, ...pairsOf(call)),
    async live(call, ttl) {
      const { tag, ring, answer, end } = lifeOf(call);
      await redis.evalsha(event, 0, tag + call.id, '/ring', ttl, ...pairsOf(ring));
      await redis.evalsha(event, 0, tag + call.id, '/answer', ttl, ...pairsOf(answer));
      await redis.evalsha(script, 1, `/${tag}`, tag + call.id, ...figuresOf(call), ttl, ...pairsOf(end));
    },
    async track(call, ttl) {
      const { id, queue } = call;
      for (const state of ['ringing', 'answered'])
        await redis.evalsha(activeEvent, 0, id, `/${state}`, ACTIVE_MS, ...pairsOf({ queue, state }));
      return Promise.all([
        redis.evalsha(activeEnd, 0, id),
        redis.evalsha(script, 1, `/{${queue}}`, `{${queue}}${id}`, ...figuresOf(call), ttl, ...pairsOf(call)),
      ]);
    },
    async show(calls) {
      const viewer = new Redis(second.port, '127.0.0.1');
      await viewer.subscribe('board');
      return { ms: sqliteMs(calls), close: () => viewer.disconnect() };
    },
    close: () => redis.disconnect(),
  };
}

function sqliteMs(calls: number): number {
  const db = new DatabaseSync(':memory:');
  const columns = Object.keys(aCall());
  db.exec(`CREATE TABLE calls (${columns.join()}); BEGIN`);
  const insert = db.prepare(`INSERT INTO calls VALUES (${columns.map(() => '?').join()})`);
  for (let i = 0; i < calls; i++) insert.run(...Object.values(aCall()));
  const began = performance.now();
  const figures = "count(*), avg(outcome = 'answered' AND wait <= 20), avg(wait), max(wait), sum(price)";
  db.prepare(`SELECT queue, ${figures} FROM calls WHERE at > ? GROUP BY queue`).all(Date.now() - 24 * HOUR_MS);
  return performance.now() - began;
}

export async function workAsInGuide(
  first: Server,
  second: Server,
  program: Program,
  token?: string,
): Promise<[string, string, number][]> {
  const centre = await (first.url === undefined ? rival(first, second) : ours(first, second, token));
  const [backlog, empty] = [Number(optionOf('keys') ?? scaled(300_000)), residentBytes(first)];
  let calls = 0;
  const record = (ttl: number, at?: number): Promise<unknown> => (calls++, centre[program](aCall(at), ttl));
  const cpuPerCall = async (work: () => Promise<unknown>): Promise<number> => {
    const [before, callsBefore] = [cpuMs(first.pid) + cpuMs(second.pid), calls];
    await work();
    await waitForReplication(first.port, second.port, token);
    return (1000 * (cpuMs(first.pid) + cpuMs(second.pid) - before)) / (calls - callsBefore);
  };
  const catchUp = async (): Promise<void> => {
    for (let left = backlog - calls; left > 0; left = backlog - calls)
      await record(KEPT_MS, Date.now() - Math.round((20 * HOUR_MS * left) / backlog));
  };
  const onSchedule = async (ms: number, ttl: number): Promise<number[]> =>
    (await openLoop(CALLS_PER_SECOND, 0, scaled(ms), () => record(ttl))).measured;

  const ofBacklog = await cpuPerCall(() => Promise.all(Array.from({ length: PENDING }, catchUp)));
  await pause(scaled(5000));
  const board = await centre.show(calls);
  let waits: number[] = [];
  const scheduled = await cpuPerCall(async () => (waits = await onSchedule(40_000, KEPT_MS)));
  const bytes = (residentBytes(first) - empty) / calls;
  await board.close();
  await pause(scaled(2000));
  const reloaded = await centre.show(calls);
  await onSchedule(BRIEF_MS, scaled(BRIEF_MS));
  const expiring = await cpuPerCall(() => onSchedule(15_000, scaled(BRIEF_MS)));
  await Promise.all([reloaded.close(), centre.close()]);
  return [
    ['resident memory per call', 'B', bytes],
    ['CPU per call of a backlog, both servers', 'µs', ofBacklog],
    ['the same on schedule', 'µs', scheduled],
    ['the same while as many calls expire', 'µs', expiring],
    ['p99 of a call', 'ms', quantile(waits, 0.99)],
    ['a board opens (the rival is SQLite)', 'ms', board.ms],
    ['it is reloaded (the rival is SQLite)', 'ms', reloaded.ms],
  ];
}
