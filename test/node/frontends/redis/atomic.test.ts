/** A command takes effect at one moment, and a read shows one moment. */
import { beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import type { Store } from '../../../../src/store/api/store.js';
import { betweenTurns } from '../../between-turns.js';
import { aNode, urlOf } from '../../nodes.js';
import { RawClient, type Reply } from './raw-client.js';

const NAMES = Array.from({ length: 1200 }, (_, i) => `${i}`);
const ITEMS = NAMES.join(' ');

let store: Store;
let client: RawClient;

beforeEach(async () => {
  const node = await aNode();
  store = node.store;
  client = await RawClient.open(urlOf(node));
});

async function call(commands: string): Promise<Reply> {
  let reply: Reply = null;
  for (const command of commands.replaceAll('…', ITEMS).split('; ')) reply = await client.call(...command.split(' '));
  return reply;
}

function sizes(): string {
  const sizeOf = (key: string): unknown => {
    const type = store.type(key);
    return type === undefined || type === 'register' ? type : store.open<{ size(): number }>(type, key).size();
  };
  return JSON.stringify([store.size, sizeOf('a'), sizeOf('b')]);
}

it.each(
  [
    ['PING', 'SADD a …'],
    ['PING', 'HSET a …'],
    ['PING', 'MSET …'],
    ['MSET …', 'DEL …'],
    ['MSET …', 'FLUSHALL'],
    ['SADD a …; SADD b x …', 'RENAME a b'],
    ['SADD a …; SADD b x …', 'COPY a b REPLACE'],
    ['SADD a …; SADD b x', 'SUNIONSTORE b a b'],
    ['SADD a …; SADD b x', 'SWAPDB 0 1'],
    ['SADD a …', 'SORT a STORE b'],
    ['SADD a …', 'SET a text'],
    ['SADD a …', 'SPOP a 1100'],
    ['RPUSH a …', 'LTRIM a 0 0'],
    ['RPUSH a …', 'LPOP a 1100'],
    ['ZADD a …', 'ZUNIONSTORE b 1 a'],
    ['ZADD a …', 'ZREMRANGEBYRANK a 1 -1'],
    ['SADD a x; MULTI' + '; DEL a; SADD a …'.repeat(20), 'EXEC'],
  ].map(([before = '', command = '']) => [command, before]),
)('a concurrent reader sees all of %s or nothing', async (command, before) => {
  await call(before);
  const first = sizes();
  const seen = new Set([first]);
  await betweenTurns(
    () => seen.add(sizes()),
    () => call(command),
  );
  expect([...seen.add(sizes())]).toEqual([first, sizes()]);
});

it.each(['HVALS a', 'HMGET a …', 'SORT b GET *'])('%s shows a total that has existed', async (command) => {
  for (const name of NAMES) {
    store.map('a').increment(name, 1);
    store.increment(name);
    store.set('b').add(name);
  }
  const transfer = (): void => {
    for (const [name, n] of [
      ['0', 1],
      ['1199', -1],
    ] as const) {
      store.map('a').increment(name, n);
      store.increment(name, n);
    }
  };
  const values = (await betweenTurns(transfer, () => call(command))) as string[];
  expect(values.reduce((sum, value) => sum + Number(value), 0)).toBe(NAMES.length);
});

it('no key expires within a command, transaction or script', async () => {
  let now = Date.now();
  const clock = vi.spyOn(Date, 'now').mockImplementation(() => now++);
  onTestFinished(() => clock.mockRestore());
  client = await RawClient.open(urlOf(await aNode()));
  expect(await call('MULTI; SET a 5 PX 1; INCRBY a 1; PTTL a; EXEC')).toEqual(['OK', 6, 1]);
  const script = "redis.call('set', 'a', 5, 'px', 1) return {redis.call('incrby', 'a', 1), redis.call('pttl', 'a')}";
  expect(await client.call('EVAL', script, '0')).toEqual([6, 1]);
  for (let ms = 1; ms < 40; ms++) {
    const hasContinued = (await call(`SET a 5 PX ${ms}; INCRBY a 1`)) === 6;
    expect((await call('PTTL a')) === -1).toBe(!hasContinued);
  }
});

it('the slow log names a long command with a short request', async () => {
  await call(`SADD a … ${'x'.repeat(20_000)}; CONFIG SET slowlog-log-slower-than 1000`);
  let now = performance.now();
  const clock = vi.spyOn(performance, 'now').mockImplementation(() => (now += 2));
  onTestFinished(() => clock.mockRestore());
  expect(String(await call('SINTERCARD 1 a; SMEMBERS a; SLOWLOG GET 2'))).toMatch(/smembers,a.*sintercard/);
});
