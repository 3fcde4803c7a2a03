import { beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import type { MerganserNode } from '../../../src/node/index.js';
import { Reader } from '../../../src/base/bytes.js';
import { TurnQueue } from '../../../src/node/runtime/turn-queue.js';
import { TurnShare } from '../../../src/node/runtime/turn-share.js';
import { MerganserError } from '../../../src/base/error.js';
import { ConnectionMemory } from '../../../src/node/memory/connection-memory.js';
import { Request } from '../../../src/node/frontends/redis/resp/request.js';
import { ReplyWriter } from '../../../src/node/frontends/redis/resp/reply-writer.js';
import { WaitingClients } from '../../../src/node/frontends/redis/connections/waiting-clients.js';
import { Containers } from '../../../src/store/indexes/containers.js';
import { engineOf } from '../../../src/store/engine.js';
import { aClosedNode, aToken } from '../access/credentials.js';
import { aNode, urlOf } from '../nodes.js';
import { RawClient, type Reply } from './raw-client.js';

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
  ['set', 'SADD', 'set', ...items((i) => `e${i}`, 30_000)],
  ['set', 'SUNIONSTORE', 'set', 'elements'],
  ['sorted', 'ZUNIONSTORE', 'set', '1', 'elements'],
] as const)('others are served while a %s is filled by %s', async (type, ...request) => {
  for (let i = 0; i < 30_000; i++) node.store.set('elements').add(`e${i}`);
  const set = node.store[type]('set');
  const sizes = new Set<number>();
  let ended = false;
  const look = (): void => {
    if (ended) return;
    sizes.add(set.size());
    setImmediate(look);
  };
  look();
  expect(await client.call(...request)).toBe(30_000);
  ended = true;
  expect(sizes.size).toBeGreaterThan(5);
});

it('no step of a command writes thousands of texts to its reply, or makes thousands of changes', async () => {
  const store = engineOf(node.store);
  const ids = items((i) => `${i + 1}-0`, 2500);
  const expiring = ['expired-a', 'expired-b', 'expired-c', 'expired-d', 'expired-e', 'expired-f'];
  for (const [i, id] of ids.entries()) {
    for (const name of ['set', 'a', 'b', 'c', 'd', ...expiring]) store.set(name).add(id);
    store.set(`small${i % 10}`).add(id);
    store.map('hash').set(id, id);
    for (const field of ['set', 'other']) store.map('nested').add(field, id);
    store.sorted('places').set(id, 3_479_099_956_230_698 + i);
    store.stream('stream').add({ id }, { id });
  }
  store.stream('stream').group('group').startAfter();
  vi.spyOn(store, 'runBackgroundWork').mockReturnValue();
  onTestFinished(() => void vi.restoreAllMocks());
  const texts = vi.spyOn(ReplyWriter.prototype, 'bulk').mock.calls;
  const long: string[] = [];
  let [before, most] = [store.dot, 0];
  const endStep = (): boolean => {
    const work = store.dot + texts.length;
    [before, most] = [work, Math.max(most, work - before)];
    return false;
  };
  vi.spyOn(TurnShare.prototype, 'renewIfUsedUp').mockImplementation(endStep);
  for (const command of [
    'HGETALL hash',
    'HRANDFIELD hash -2500',
    'HSCAN hash 0 COUNT 2500',
    'SSCAN set 0 COUNT 2500',
    'HDEL nested set',
    'HSET nested first text other text last text',
    'SORT set ALPHA',
    'GEOSEARCH places FROMLONLAT 13 38 BYRADIUS 1000 km ASC',
    'XRANGE stream - +',
    'XREADGROUP GROUP group ann STREAMS stream >',
    'XINFO STREAM stream FULL COUNT 0',
    `XACK stream group ${ids.join(' ')}`,
    `XDEL stream ${ids.join(' ')}`,
    'SET hash text',
    'SETEX places 100 text',
    'MSET new text a text',
    `MSET ${items((i) => `small${i} text`, 10).join(' ')}`,
    'BITOP OR b hash',
    'SET c text PXAT 1',
    'EXPIRE d -1',
    'SADD set element',
    'MSET expired-a text',
    'MSETNX expired-e text',
    'XGROUP CREATE expired-f group $ MKSTREAM',
    'SUNIONSTORE expired-b set',
    'SMOVE expired-b expired-d element',
    'RENAME set expired-c',
  ]) {
    if (command.startsWith('SADD')) for (const name of ['set', ...expiring]) store.expireAt(name, Date.now());
    expect(await client.call(...command.split(' '))).not.toBeInstanceOf(Error);
    endStep();
    if (most >= 2000) long.push(command.slice(0, 30));
    most = 0;
  }
  expect(long).toEqual([]);
  expect(store.map('nested').value()).toEqual({ first: 'text', other: 'text', last: 'text' });
});

it('no step of a command reads thousands of arguments', async () => {
  onTestFinished(() => void vi.restoreAllMocks());
  const reads = [vi.spyOn(Request.prototype, 'name'), vi.spyOn(Request.prototype, 'bigint')];
  let [before, most] = [0, 0];
  const endStep = (): boolean => {
    const count = reads.reduce((sum, { mock }) => sum + mock.calls.length, 0);
    [before, most] = [count, Math.max(most, count - before)];
    return false;
  };
  vi.spyOn(TurnShare.prototype, 'renewIfUsedUp').mockImplementation(endStep);
  expect(await client.call('XADD', 'stream', '1-1', ...pairs)).toBe('1-1');
  const increments = items((i) => ['INCRBY', 'i64', `#${i}`, `${-i - 1}`]);
  expect(await client.call('BITFIELD', 'bits', ...increments)).toEqual(items((i) => -i - 1));
  endStep();
  expect(most).toBeLessThan(500);
  expect(await client.call('XRANGE', 'stream', '-', '+')).toEqual([['1-1', pairs]]);
});

it.each([
  ['GET json', 1],
  ['HGET hash a', 1],
  ['MGET json json json', 3],
  ['HMGET hash a b c', 3],
  ['HSCAN hash 0', 3],
  ['HGETALL hash', 3],
  ['MEMORY USAGE hash', 0],
  ['MEMORY USAGE list', 0],
  ['SORT list ALPHA', 16],
  ['LPOP list 16', 16],
  ['XRANGE stream - +', 2],
  ['XREAD BLOCK 0 STREAMS stream 0', 2],
  ['SORT names BY nosort GET h*->a', 1],
  ['SORT names BY h*->a ALPHA', 0],
])('no step of %s converts a long JSON value as a whole', async (command, count) => {
  const value = items((i) => i, 20_000);
  node.store.register('json').set(value);
  for (const field of ['a', 'b', 'c']) node.store.map('hash').set(field, value);
  for (let i = 0; i < 16; i++) node.store.list('list').append(value);
  node.store.list('names').append('ash');
  for (const entry of [{ value }, [['1', value]]]) node.store.stream('stream').append(entry);
  onTestFinished(() => void vi.restoreAllMocks());
  const numbers = vi.spyOn(Reader.prototype, 'int');
  let most = 0;
  const endStep = (): boolean => {
    most = Math.max(most, numbers.mock.calls.length);
    numbers.mockClear();
    return false;
  };
  vi.spyOn(TurnShare.prototype, 'renewIfUsedUp').mockImplementation(endStep);
  const reply = await client.call(...command.split(' '));
  endStep();
  expect(most).toBeLessThan(2000);
  expect([reply].flat(5).filter((text) => text === JSON.stringify(value))).toHaveLength(count);
});

it.each([
  ['XREAD BLOCK 0 STREAMS stream $', 'Redis'],
  ['XREADGROUP GROUP group me BLOCK 0 STREAMS stream >', 'Redis'],
  ['XREAD BLOCK 0 STREAMS stream $', 'the store'],
])('%s receives a long entry from %s in steps, before the next reply', async (command, writer) => {
  const other = await RawClient.open(urlOf(node));
  await other.call('XGROUP', 'CREATE', 'stream', 'group', '$', 'MKSTREAM');
  const fields = items((i) => [`k${i}`, 'x'.repeat(200)]);
  client.send(`${command}\r\nPING\r\n`);
  await expect.poll(() => other.call('INFO', 'clients')).toContain('blocked_clients:1');
  onTestFinished(() => void vi.restoreAllMocks());
  const parts = vi.spyOn(ReplyWriter.prototype, 'cut');
  const id =
    writer === 'Redis'
      ? await other.call('XADD', 'stream', '*', ...fields)
      : node.store.stream('stream').add(Object.fromEntries(keys.map((key) => [key, 'x'.repeat(200)])));
  expect([await client.reply(), await client.reply()]).toEqual([[['stream', [[id, fields]]]], 'PONG']);
  expect(parts.mock.calls.length).toBeGreaterThan(3);
});

it('SORT pauses after each long text, and compares them completely', async () => {
  const texts = items((i) => `${'x'.repeat(100_000)}${i}`, 10);
  await client.call('RPUSH', 'list', ...texts.toReversed());
  onTestFinished(() => void vi.restoreAllMocks());
  const pauses = vi.spyOn(TurnShare.prototype, 'renewIfUsedUp');
  expect(await client.call('SORT', 'list', 'ALPHA', 'STORE', 'sorted')).toBe(10);
  expect(pauses.mock.calls.length).toBeGreaterThan(40);
  expect(await client.call('LRANGE', 'sorted', '0', '-1')).toEqual(texts);
});

it('a long reply is not copied in its last step', async () => {
  const texts = items((i) => `${'x'.repeat(100_000)}${i % 10}`, 20);
  for (const text of texts) node.store.list('list').append(text);
  onTestFinished(() => void vi.restoreAllMocks());
  const copies = vi.spyOn(ReplyWriter.prototype, 'append');
  client.send('SORT list ALPHA\r\nPING\r\n');
  expect([await client.reply(), await client.reply(), copies.mock.calls.length]).toEqual([texts.toSorted(), 'PONG', 0]);
});

it('a long run of digits that is no number is refused without a search through all its divisions', async () => {
  const digits = `${'1'.repeat(1_000_000)}x`;
  expect(await client.call('ZADD', 'sorted', digits, 'a')).toEqual(new Error('ERR value is not a valid float'));
});

it('BLMPOP pops only as many long JSON values as it can convert in one step', async () => {
  for (const name of ['a', 'b', 'c']) node.store.list('list').append({ [name]: 'x'.repeat(400_000) });
  const [, popped] = (await client.call('BLMPOP', '0', '1', 'list', 'RIGHT', 'COUNT', '3')) as [string, string[]];
  expect(popped.map((text) => text[2])).toEqual(['c', 'b']);
});

it.each([1, 20_000])('a stream entry of %i pairs that begin with numbers is one field', async (count) => {
  const value = Array.from({ length: count }, (_, i) => [i, i]);
  const id = node.store.stream('stream').add(value);
  expect(await client.call('XRANGE', 'stream', '-', '+')).toEqual([[id, ['value', JSON.stringify(value)]]]);
});

it.each([false, true])('BLMOVE removes a large expired target in portions; it has waited: %s', async (hasWaited) => {
  const store = engineOf(node.store);
  await client.call('RPUSH', 'target', ...keys, ...keys, ...keys);
  vi.spyOn(store, 'runBackgroundWork').mockReturnValue();
  onTestFinished(() => void vi.restoreAllMocks());
  const move = (): Promise<Reply | Error> => client.call('BLMOVE', 'source', 'target', 'LEFT', 'LEFT', '0');
  const other = await RawClient.open(urlOf(node));
  const waiting = hasWaited ? move() : undefined;
  await vi.waitFor(async () => expect(await other.call('INFO')).toMatch(`blocked_clients:${Number(hasWaited)}`));
  store.expireAt('target', Date.now());
  store.list('source').append('job');
  let [before, most] = [store.dot, 0];
  const endStep = (): void => void ([before, most] = [store.dot, Math.max(most, store.dot - before)]);
  const add = Reflect.get(TurnQueue.prototype, 'add');
  vi.spyOn(TurnQueue.prototype, 'add').mockImplementation(function later(this: TurnQueue, work) {
    add.call(this, () => (endStep(), work()));
  });
  expect(await (waiting ?? move())).toBe('job');
  endStep();
  expect(most).toBeLessThan(2000);
  expect(store.list('target').values()).toEqual(['job']);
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

it.each(['SUNION', 'UNSUBSCRIBE', 'INFO'])('%s refuses more arguments than it can read in one step', async (name) => {
  expect(String(await client.call(name, ...items(() => 'a', 50_001)))).toMatch('at most 50000 arguments');
});

it('WATCH accepts large keys', async () => {
  const large = keys.slice(0, 9);
  for (const key of large) node.store.register(key).set(new Uint8Array(1_000_000));
  expect(await client.call('WATCH', ...large)).toBe('OK');
});

it.each([1, 600])('a command changes nothing if a name after %i items is too long', async (count) => {
  const names = items((i) => `n${i}`, count);
  // Each of these bytes takes four in the store.
  const tooLong = new Uint8Array(1025).fill(0xff);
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

it('a read of a stream that can wait returns at most a thousand entries, because it cannot pause', async () => {
  for (const key of keys) node.store.stream('stream').append({ key });
  const [[, entries]] = (await client.call('XREAD', 'BLOCK', '0', 'STREAMS', 'stream', '0')) as [[string, Reply]];
  expect(entries).toHaveLength(1000);
});

it('other clients are served while the bits of a long string are counted or combined', async () => {
  await client.call('SET', 'bits', 'a'.repeat(500_000));
  const steps = vi.spyOn(TurnShare.prototype, 'renewIfUsedUp');
  onTestFinished(() => steps.mockRestore());
  expect(await client.call('BITOP', 'NOT', 'inverse', 'bits')).toBe(500_000);
  expect(await client.call('BITCOUNT', 'inverse')).toBe(5 * 500_000);
  expect(steps.mock.calls.length).toBeGreaterThan(50);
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
  ] as const)('are popped from a %s by %s while others are served, and each reaches one client', async (type, pop) => {
    fill(type);
    const other = await RawClient.open(urlOf(node));
    const sizes = new Set<number>();
    let ended = false;
    const look = (): void => {
      if (ended) return;
      sizes.add(node.store[type](type).size());
      setImmediate(look);
    };
    look();
    const request = [...pop.split(' '), `${COUNT}`];
    const replies = await Promise.all([client.call(...request), other.call(...request)]);
    ended = true;
    expect(sizes.size).toBeGreaterThan(5);
    const popped = (replies.flat(3) as (string | null)[]).filter((text) => text?.startsWith('e'));
    expect(popped).toHaveLength(COUNT);
    expect(new Set(popped)).toEqual(new Set(elements));
  });

  it.each([
    ['SET set text', 'GET set', 'text'],
    ['SUNIONSTORE list set', 'SCARD list', COUNT],
    ['RENAME set sorted', 'SCARD sorted', COUNT],
  ])('are replaced by %s, although its connection ends in the middle', async (command, read, expected) => {
    fill(...command.split(' '));
    const leaving = await RawClient.open(urlOf(node));
    const id = (await leaving.call('CLIENT', 'ID')) as number;
    const shares = vi.spyOn(TurnShare.prototype, 'renewIfUsedUp').mockReturnValue(true);
    onTestFinished(() => shares.mockRestore());
    shares.mockImplementationOnce(() => {
      client.send(`CLIENT KILL ID ${id}\r\n`);
      return true;
    });
    await expect(leaving.call(...command.split(' '))).rejects.toThrow('closed the connection');
    expect(await client.reply()).toBe(1);
    await vi.waitFor(async () => expect(await client.call(...read.split(' '))).toBe(expected));
  });

  it('are replaced by SET, although the node closes the connection for lack of memory', async () => {
    fill('set');
    const consumers = vi.spyOn(ConnectionMemory.prototype, 'add');
    const shares = vi.spyOn(TurnShare.prototype, 'renewIfUsedUp').mockReturnValue(true);
    onTestFinished(() => void vi.restoreAllMocks());
    const largest = await RawClient.open(urlOf(node));
    await largest.call('PING');
    const [consumer] = consumers.mock.calls.findLast(([{ name }]) => name.startsWith('Redis'))!;
    shares.mockImplementationOnce(() => {
      consumer.release(new MerganserError('OVER_BUDGET', 'this connection used more than others'));
      return true;
    });
    await expect(largest.call('SET', 'set', 'text')).rejects.toThrow('closed the connection');
    // A large request waits, because the budget does not count the memory of the closed connection.
    expect(await client.call('APPEND', 'set', 'x'.repeat(100_000))).toBe(100_004);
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
    expect(await client.call('SET', 'set', 'x'.repeat(2 << 20))).toBeInstanceOf(Error);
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
  expect(await client.call('MSET', ...pairs, 'last', 'x'.repeat(1 << 20))).toBeInstanceOf(Error);
  expect(node.store.keys()).toEqual([]);
});

it.each([
  ['MSET', 'OK'],
  ['HSET hash', 9],
])('%s writes few but long values in several steps', async (command, reply) => {
  const store = engineOf(node.store);
  const dots = new Set([store.dot]);
  onTestFinished(() => void vi.restoreAllMocks());
  vi.spyOn(TurnShare.prototype, 'renewIfUsedUp').mockImplementation(() => {
    dots.add(store.dot);
    return false;
  });
  const long = items((i) => [`k${i}`, 'x'.repeat(600_000)], 9);
  expect(await client.call(...command.split(' '), ...long)).toBe(reply);
  expect(dots.size).toBe(3);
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

it.each([
  ['MSETNX', pairs],
  ['WATCH', keys],
])('%s refuses many keys, because it cannot be divided', async (command, args) => {
  expect(await client.call(command, ...args)).toEqual(new Error(`ERR ${command} can have at most 1000 keys`));
});

it.each(['BLPOP KEYS 0', 'XREAD STREAMS KEYS KEYS', 'ZUNION 5001 KEYS'])('%s refuses very many keys', async (form) => {
  const request = form.split(' ').flatMap((word) => (word === 'KEYS' ? items((i) => `${i}`, 5001) : word));
  expect(await client.call(...request)).toEqual(new Error('ERR this command can have at most 5000 keys'));
});

it.each(['XADD stream *', 'XCLAIM stream group ann 0', 'EVAL return 0', 'BITFIELD bits'])(
  '%s refuses very many arguments',
  async (start) => {
    expect(await client.call(...start.split(' '), ...items((i) => `${i}`, 10_000))).toEqual(
      new Error('ERR this command can have at most 10000 arguments; divide it into several'),
    );
  },
);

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
