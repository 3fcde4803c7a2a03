import { beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import type { MerganserNode } from '../../../../src/node/index.js';
import { Reader } from '../../../../src/base/bytes.js';
import { TurnShare } from '../../../../src/node/runtime/turn-share.js';
import { WaitingClients } from '../../../../src/node/frontends/redis/connections/waiting-clients.js';
import { Containers } from '../../../../src/store/replica/indexes/containers.js';
import { engineOf } from '../../../../src/store/engine.js';
import { aClosedNode, aToken } from '../../access/credentials.js';
import { aNode, urlOf } from '../../nodes.js';
import { RawClient, type Reply } from './raw-client.js';
import { MAX_ELEMENT_BYTES, MAX_VALUE_BYTES } from '../../../../src/base/limits.js';

/** More than two parts, the last of which is short. */
const COUNT = 1201;

let node: MerganserNode;
let client: RawClient;

beforeEach(async () => {
  node = await aNode();
  client = await RawClient.open(urlOf(node));
  // The node closes a connection that has sent nothing while a busy machine fills the store.
  await client.call('PING');
});

function items<T>(item: (i: number) => T | readonly T[], count = COUNT): T[] {
  return Array.from({ length: count }, (_, i) => item(i)).flat() as T[];
}

const keys = items((i) => `k${i}`);
const pairs = items((i) => [`k${i}`, `${i}`]);
const scored = items((i) => [`${i}`, `k${i}`]);
const values: Reply = items((i) => `${i}`);

it.each<[name: string, steps: readonly (readonly [request: readonly string[], reply: Reply])[]]>([
  [
    'keys',
    [
      [['MSET', ...pairs], 'OK'],
      [['EXISTS', ...keys, 'none'], COUNT],
      [['TOUCH', 'none', ...keys], COUNT],
      [
        ['MGET', ...keys, 'none'],
        [...(values as string[]), null],
      ],
      [['UNLINK', ...keys.slice(0, 600)], 600],
      [['DEL', ...keys], COUNT - 600],
    ],
  ],
  [
    'elements of a set',
    [
      [['SADD', 'set', ...keys, 'k0'], COUNT],
      [['SADD', 'set', ...keys, 'new'], 1],
      [
        ['SMISMEMBER', 'set', ...keys, 'none'],
        [...items(() => 1), 0],
      ],
      [['SREM', 'set', 'none', ...keys], COUNT],
    ],
  ],
  [
    'fields of a hash',
    [
      [['HSET', 'hash', ...pairs], COUNT],
      [['HMSET', 'hash', ...pairs], 'OK'],
      [['HMGET', 'hash', ...keys], values],
      [['HDEL', 'hash', ...keys, 'none'], COUNT],
      [['HSET', 'hash', ...pairs, 'odd'], new Error("ERR wrong number of arguments for 'hset' command")],
    ],
  ],
  [
    'elements of a list',
    [
      [['RPUSH', 'list', ...keys], COUNT],
      [['LPUSH', 'list', ...keys], 2 * COUNT],
      [['LINDEX', 'list', '0'], `k${COUNT - 1}`],
      [['LINDEX', 'list', '-1'], `k${COUNT - 1}`],
    ],
  ],
  [
    'members of a sorted set',
    [
      [['ZADD', 'sorted', 'NX', ...scored], COUNT],
      [['ZADD', 'sorted', 'XX', 'CH', ...scored, '-1', 'k5'], 1],
      [
        ['ZMSCORE', 'sorted', 'none', ...keys.slice(6)],
        [null, ...(values as string[]).slice(6)],
      ],
      [['ZREM', 'sorted', ...keys], COUNT],
    ],
  ],
  [
    'positions',
    [
      [['GEOADD', 'places', 'CH', ...items((i) => ['1', '2', `k${i}`])], COUNT],
      [['GEOHASH', 'places', ...keys], items(() => 's02equ04ve0')],
    ],
  ],
  [
    'elements that are counted',
    [
      [['PFADD', 'visitors', ...keys], 1],
      [['PFADD', 'visitors', ...keys], 0],
    ],
  ],
])('a request with very many %s has the same reply as a short one', async (_, steps) => {
  for (const [request, reply] of steps) expect(await client.call(...request)).toEqual(reply);
});

it.each([
  ['XREAD BLOCK 0 STREAMS stream $', 'Redis'],
  ['XREADGROUP GROUP group me BLOCK 0 STREAMS stream >', 'Redis'],
  ['XREAD BLOCK 0 STREAMS stream $', 'the store'],
])('%s receives a long entry from %s, before the next reply', async (command, writer) => {
  const other = await RawClient.open(urlOf(node));
  await other.call('XGROUP', 'CREATE', 'stream', 'group', '$', 'MKSTREAM');
  const fields = items((i) => [`k${i}`, 'x'.repeat(200)]);
  client.send(`${command}\r\nPING\r\n`);
  await expect.poll(() => other.call('INFO', 'clients')).toContain('blocked_clients:1');
  const id =
    writer === 'Redis'
      ? await other.call('XADD', 'stream', '*', ...fields)
      : node.store.stream('stream').add(Object.fromEntries(keys.map((key) => [key, 'x'.repeat(200)])));
  expect([await client.reply(), await client.reply()]).toEqual([[['stream', [[id, fields]]]], 'PONG']);
});

it('SORT compares long texts completely', async () => {
  const texts = items((i) => `${'x'.repeat(100_000)}${i}`, 10);
  await client.call('RPUSH', 'list', ...texts.toReversed());
  expect(await client.call('SORT', 'list', 'ALPHA', 'STORE', 'sorted')).toBe(10);
  expect(await client.call('LRANGE', 'sorted', '0', '-1')).toEqual(texts);
});

it('a long run of digits that is no number is refused without a search through all its divisions', async () => {
  const digits = `${'1'.repeat(1_000_000)}x`;
  expect(await client.call('ZADD', 'sorted', digits, 'a')).toEqual(new Error('ERR value is not a valid float'));
});

it.each([1, 20_000])('a stream entry of %i pairs that begin with numbers is one field', async (count) => {
  const value = Array.from({ length: count }, (_, i) => [i, i]);
  const id = node.store.stream('stream').add(value);
  expect(await client.call('XRANGE', 'stream', '-', '+')).toEqual([[id, ['value', JSON.stringify(value)]]]);
});

it('a write serves only some of the clients that wait for thousands of keys, and the others follow', async () => {
  const waiters = await Promise.all(items(() => RawClient.open(urlOf(node)), 8));
  const replies = waiters.map((waiter) => waiter.call('BLPOP', ...keys, '0'));
  await vi.waitFor(async () => expect(await client.call('INFO')).toMatch('blocked_clients:8'));
  const left: number[] = [];
  const serve = Reflect.get(WaitingClients.prototype, 'serve');
  onTestFinished(() => void vi.restoreAllMocks());
  vi.spyOn(WaitingClients.prototype, 'serve').mockImplementation(function served(this: WaitingClients) {
    serve.call(this);
    left.push(this.count);
  });
  await client.call('RPUSH', 'k0', ...items(() => 'job', 8));
  expect(await Promise.all(replies)).toEqual(waiters.map(() => ['k0', 'job']));
  expect(left[0]).toBe(3);
});

it('WATCH accepts large keys', async () => {
  const large = keys.slice(0, 9);
  for (const key of large) node.store.register(key).set(new Uint8Array(1_000_000));
  expect(await client.call('WATCH', ...large)).toBe('OK');
});

it('a command changes nothing if its last name is too long', async () => {
  const names = items((i) => `n${i}`, 600);
  const tooLong = Buffer.alloc(MAX_ELEMENT_BYTES + 1, 'n');
  await client.call('HSET', 'hash', ...names.flatMap((name) => [name, 'v']));
  await client.call('SADD', 'set', ...names);
  await client.call('ZADD', 'sorted', ...names.flatMap((name) => ['1', name]));
  await client.call('SET', 'n0', 'v');
  for (const [start, item] of [
    ['SADD new', '@'],
    ['SREM set', '@'],
    ['HSET new', '@ v'],
    ['HMSET new', '@ v'],
    ['HDEL hash', '@'],
    ['ZADD new', '1 @'],
    ['ZREM sorted', '@'],
    ['GEOADD new', '1 1 @'],
    ['PFADD new', '@'],
    ['MSET', '@ v'],
    ['DEL', '@'],
  ] as const) {
    const before = node.store.token();
    const parts = [...names, tooLong].flatMap((name) => item.split(' ').map((part) => (part === '@' ? name : part)));
    expect.soft(String(await client.call(...start.split(' '), ...parts)), start).toMatch('KEY_TOO_LONG');
    expect.soft(node.store.token(), start).toBe(before);
    await client.call('DEL', 'new');
  }
});

it('copying, popping, taking and incrementing do not decode a long JSON value', async () => {
  const value = { numbers: items((i) => i, 5000) };
  node.store.register('json').set(value);
  node.store.list('list').append(value);
  node.store.stream('stream').add(value);
  node.store.collection('jobs').set('1', { value });
  const decoded = vi.spyOn(Reader.prototype, 'any');
  onTestFinished(() => decoded.mockRestore());
  for (const command of ['COPY json copy', 'RENAME list moved', 'LPOP moved', 'XRANGE stream - +'])
    expect(await client.call(...command.split(' '))).not.toBeInstanceOf(Error);
  expect(() => node.store.register('json').increment()).toThrow('has no integer');
  const url = `${urlOf(node).replace('ws', 'http')}/v1/collections/jobs?take&atLeastOnce`;
  expect(await (await fetch(url, { method: 'POST' })).json()).toEqual({ id: '1', doc: { value } });
  expect(decoded.mock.results.filter((result) => result.value?.numbers !== undefined)).toHaveLength(0);
  expect(node.store.register('copy').get()).toEqual(value);
});

it('a command that waits refuses keys that are too long together', async () => {
  const long = keys.map((key) => key.padEnd(500));
  expect(String(await client.call('BLPOP', ...long, '0'))).toMatch('at most 500000 characters together');
});

it.each(['GET text', 'GET json', 'STRLEN json'])('a pipeline of %s can pause after each command', async (command) => {
  node.store.register('text').set('x'.repeat(100_000));
  node.store.register('json').set(items((i) => i, 20_000));
  const checks = vi.spyOn(TurnShare.prototype, 'renewIfUsedUp');
  onTestFinished(() => checks.mockRestore());
  client.send(`${command}\r\n`.repeat(3));
  for (let i = 0; i < 3; i++) await client.reply();
  expect(checks.mock.calls.length).toBeGreaterThanOrEqual(3);
});

describe('very many elements', () => {
  const COUNT = 20_000;
  const elements = items((i) => `e${i}`, COUNT);

  /** Fills those of the keys `set`, `sorted` and `list` that are among the words. */
  function fill(...words: readonly string[]): void {
    const [set, sorted, list] = [node.store.set('set'), node.store.sorted('sorted'), node.store.list('list')];
    if (words.includes('set')) for (const element of elements) set.add(element);
    if (words.includes('sorted')) for (const [i, element] of elements.entries()) sorted.set(element, i);
    if (words.includes('list')) for (const element of elements) list.append(element);
  }

  it.each([
    ['set', 'SPOP set'],
    ['list', 'LPOP list'],
    ['list', 'LMPOP 1 list RIGHT COUNT'],
    ['sorted', 'ZPOPMIN sorted'],
    ['sorted', 'ZMPOP 1 sorted MAX COUNT'],
  ] as const)('are popped from a %s by %s, and each reaches one client', async (type, pop) => {
    fill(type);
    const other = await RawClient.open(urlOf(node));
    const request = [...pop.split(' '), `${COUNT}`];
    const replies = await Promise.all([client.call(...request), other.call(...request)]);
    const popped = (replies.flat(3) as (string | null)[]).filter((text) => text?.startsWith('e'));
    expect(popped).toHaveLength(COUNT);
    expect(new Set(popped)).toEqual(new Set(elements));
  });

  it('are not copied for a few random ones, or for a page', async () => {
    fill('set', 'sorted');
    const copies = vi.spyOn(Containers.prototype, 'children');
    onTestFinished(() => copies.mockRestore());
    for (const command of ['SRANDMEMBER set 20', 'SRANDMEMBER set -20', 'ZRANDMEMBER sorted 20', 'SPOP set 20'])
      expect(await client.call(...command.split(' '))).toHaveLength(20);
    for (const command of ['SSCAN set 0', 'ZSCAN sorted 9000 MATCH e*'])
      expect(await client.call(...command.split(' '))).toHaveLength(2);
    expect(copies.mock.calls.length).toBe(0);
  });

  it('are drawn without repetitions, also if nearly all are removed', async () => {
    fill('set');
    vi.spyOn(engineOf(node.store), 'runBackgroundWork').mockReturnValue();
    onTestFinished(() => void vi.restoreAllMocks());
    const kept = elements.filter((_, i) => i % 300 === 0);
    for (const element of elements) if (!kept.includes(element)) node.store.set('set').delete(element);
    for (let i = 0; i < 10; i++)
      expect(((await client.call('SRANDMEMBER', 'set', '70')) as string[]).toSorted()).toEqual(kept.toSorted());
  });

  it('stay if SET is refused', async () => {
    fill('set');
    expect(await client.call('SET', 'set', Buffer.alloc(MAX_VALUE_BYTES))).toBeInstanceOf(Error);
    expect(node.store.set('set').size()).toBe(COUNT);
  });

  it('are in the reply in their order, although it is written in parts', async () => {
    fill('set', 'sorted', 'list');
    expect(await client.call('LRANGE', 'list', '0', '-1')).toEqual(elements);
    expect(await client.call('ZRANGE', 'sorted', '0', '-1')).toEqual(elements);
    expect(await client.call('ZUNION', '2', 'sorted', 'set')).toEqual(elements);
    expect(await client.call('SDIFF', 'set', 'none')).toHaveLength(COUNT);
  });
});

it('a long request with an invalid argument at its end changes nothing', async () => {
  expect(await client.call('ZADD', 'sorted', ...scored, 'x', 'last')).toEqual(
    new Error('ERR value is not a valid float'),
  );
  const where = 'ERR invalid longitude,latitude pair 0.000000,99.000000';
  const places = items((i) => ['1', '2', `k${i}`]);
  expect(await client.call('GEOADD', 'places', ...places, '0', '99', 'last')).toEqual(new Error(where));
  expect(await client.call('MSET', ...pairs, 'last', Buffer.alloc(MAX_VALUE_BYTES))).toBeInstanceOf(Error);
  expect(node.store.keys()).toEqual([]);
});

it('a long request needs permissions for all of its keys, before it changes any', async () => {
  const closed = await aClosedNode();
  const writer = await RawClient.open(urlOf(closed));
  await writer.call('AUTH', await aToken(closed, 'writer', ['write:k*']));
  expect(await writer.call('MSET', ...pairs, 'other', 'x')).toMatchObject({
    message: expect.stringMatching(/^NOPERM /),
  });
  closed.store.set('k-set').add('x');
  expect(await writer.call('MSET', ...pairs, 'k-set', 'x')).toMatchObject({
    message: expect.stringMatching(/^NOPERM /),
  });
  expect(closed.store.keys()).toEqual(['k-set']);
});

it('a long request can be a part of a transaction', async () => {
  await client.call('MULTI');
  for (const request of [
    ['MSET', ...pairs],
    ['MGET', ...keys],
  ])
    expect(await client.call(...request)).toBe('QUEUED');
  expect(await client.call('EXEC')).toEqual(['OK', values]);
});

it.each(['BLPOP KEYS 0', 'XREAD STREAMS KEYS KEYS', 'ZUNION 5001 KEYS'])('%s refuses very many keys', async (form) => {
  const request = form.split(' ').flatMap((word) => (word === 'KEYS' ? items((i) => `${i}`, 5001) : word));
  expect(await client.call(...request)).toEqual(new Error('ERR this command can have at most 5000 keys'));
});

it('BITFIELD does not copy a growing string for each operation', async () => {
  const allocations = vi.spyOn(Buffer, 'alloc');
  onTestFinished(() => allocations.mockRestore());
  await client.call('BITFIELD', 'bits', ...items((i) => ['SET', 'u8', `#${i}`, '97']));
  expect(allocations.mock.calls.length).toBeLessThan(100);
  expect(await client.call('GET', 'bits')).toBe('a'.repeat(COUNT));
});

it('a client can have as many subscriptions as one of the SDK', async () => {
  const channels = items((i) => `c${i}`, 10_000);
  const refused = new Error('ERR a client can have at most 10000 subscriptions');
  expect(await client.call('SUBSCRIBE', ...channels, 'one more')).toEqual(refused);
  expect(await client.call('SUBSCRIBE', ...channels)).toEqual(['subscribe', 'c0', 1]);
});
