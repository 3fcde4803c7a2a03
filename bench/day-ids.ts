/** What it costs to count each call of day.ts once. Redis runs the call in a script, behind `SET id NX EX`. */
import { randomInt, randomUUID } from 'node:crypto';
import { setTimeout as pause } from 'node:timers/promises';
import { Redis } from 'ioredis';
import { connect } from '../src/client/index.js';
import { residentBytes, type Server, waitForReplication } from './beside-redis.js';
import { cpuMs } from './cpu.js';
import { openLoop } from './open-loop.js';
import { scaled } from './options.js';

const ACCOUNTS = 5000;
const BATCH = 1000;
const CALL = { from: '+15551234567', to: '+15557654321', seconds: 42, outcome: 'answered' };
const SCRIPT = `
if ARGV[1] ~= '' and not redis.call('SET', ARGV[1], 1, 'NX', 'EX', 3600) then return 0 end
redis.call('INCR', KEYS[1])
if #KEYS == 1 then return 1 end
redis.call('SET', KEYS[2], ARGV[2])
redis.call('LPUSH', KEYS[3], ARGV[3])
redis.call('LTRIM', KEYS[3], 0, 99)
redis.call('HINCRBY', KEYS[4], math.floor(ARGV[2] / 60000), 7)
return 1`;

interface Biller {
  call(account: number, id: string | undefined): Promise<unknown>;
  count(id: string | undefined): Promise<unknown>;
  close(): unknown;
}

async function ours(url: string): Promise<Biller> {
  const db = await connect(url, { timeout: 120_000 });
  return {
    call: (account, id) =>
      db.transaction(
        (tx) => {
          tx.counter(`calls/${account}`).increment();
          tx.register(`seen/${account}`).set(Date.now());
          tx.log(`last/${account}`).append(CALL);
          tx.window(`rate/${account}`).add(7);
        },
        { id },
      ),
    count: (id) => db.counter('calls').increment(1, { id }),
    close: () => db.close(),
  };
}

async function rival(port: number): Promise<Biller> {
  const redis = new Redis(port, '127.0.0.1', { enableAutoPipelining: true });
  const script = (await redis.script('LOAD', SCRIPT)) as string;
  return {
    call(account, id = '') {
      const keys = ['calls', 'seen', 'last', 'rate'].map((name) => `${name}/${account}`);
      return redis.evalsha(script, keys.length, ...keys, id, Date.now(), JSON.stringify(CALL));
    },
    count: (id = '') => redis.evalsha(script, 1, 'calls', id),
    close: () => redis.disconnect(),
  };
}

export async function workWithIds(first: Server, second: Server): Promise<[string, string, number][]> {
  const biller = await (first.url === undefined ? rival(first.port) : ours(first.url));
  const cpuPerCall = async (anId: () => string | undefined, ms: number): Promise<number> => {
    const before = cpuMs(first.pid) + cpuMs(second.pid);
    const { measured } = await openLoop(1000, 0, scaled(ms), () => biller.call(randomInt(ACCOUNTS), anId()));
    return (1000 * (cpuMs(first.pid) + cpuMs(second.pid) - before)) / measured.length;
  };
  await cpuPerCall(() => (randomInt(2) === 0 ? randomUUID() : undefined), 15_000);
  const [plain, withIds] = [await cpuPerCall(() => undefined, 10_000), await cpuPerCall(randomUUID, 10_000)];
  const bytesAfter = async (ids: number): Promise<number> => {
    for (let done = 0; done < ids; done += BATCH)
      await Promise.all(Array.from({ length: BATCH }, () => biller.count(randomUUID())));
    await waitForReplication(first.port, second.port);
    await pause(scaled(3000));
    return residentBytes(first);
  };
  // The first ids bring the heap to its working size.
  const [before, after] = [await bytesAfter(scaled(100_000)), await bytesAfter(scaled(1e6))];
  await biller.close();
  return [
    ['CPU per transaction, both servers', 'µs', plain],
    ['the same with an id', 'µs', withIds],
    ['a remembered id', 'B', (after - before) / scaled(1e6)],
  ];
}
