import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { markOf } from '../../../../src/base/databases.js';
import type { MerganserNode } from '../../../../src/node/index.js';
import { Cells } from '../../../../src/store/replica/cells/cells.js';
import { KeyOrder } from '../../../../src/store/replica/indexes/key-order.js';
import { itAtSize } from '../../../at-size.js';
import { aCluster, aNode, urlOf } from '../../nodes.js';
import { RawClient, type Reply, requestOf } from './raw-client.js';
import { twoRegions } from './regions.js';
import { MAX_VALUE_BYTES } from '../../../../src/base/limits.js';

async function aNodeWithClient() {
  const node = await aNode();
  return { store: node.store, client: await RawClient.open(urlOf(node)) };
}

describe('Redis clients and the store have the same', () => {
  it('hashes', async () => {
    const { store, client } = await aNodeWithClient();
    expect(await client.call('HSET', 'user', 'name', 'Ann', 'age', '7')).toBe(2);
    expect(await client.call('HINCRBY', 'user', 'visits', '2')).toBe(2);
    expect(store.map('user').value()).toEqual({ name: 'Ann', age: '7', visits: 2 });
    store.map('user').increment('visits');
    expect(await client.call('HMGET', 'user', 'visits', 'none')).toEqual(['3', null]);
    expect(await client.call('HSET', 'user', 'visits', '10')).toBe(0);
    expect(await client.call('HINCRBY', 'user', 'visits', '1')).toBe(11);
  });

  it('expiry of a hash whose only field is replaced', async () => {
    const { store, client } = await aNodeWithClient();
    store.map('counted').increment('field', 1, { ttl: 3_600_000 });
    store.map('tagged').add('field', 'red', { ttl: 3_600_000 });
    for (const key of ['counted', 'tagged']) {
      await client.call('HSET', key, 'field', '10');
      expect(store.ttl(key)).toBeLessThanOrEqual(3_600_000);
    }
  });

  it('sets', async () => {
    const { store, client } = await aNodeWithClient();
    await client.call('SADD', 'tags', 'red', Uint8Array.of(0xff));
    expect(store.set('tags').values().sort()).toEqual(['red', '\u{10feff}']);
    store.set('tags').delete('red');
    expect(await client.call('SCARD', 'tags')).toBe(1);
  });

  it('sorted sets', async () => {
    const { store, client } = await aNodeWithClient();
    await client.call('ZADD', 'scores', '1.5', 'ann', '3', 'bob');
    expect(store.sorted('scores').top()).toEqual([
      { member: 'bob', score: 3 },
      { member: 'ann', score: 1.5 },
    ]);
    store.sorted('scores').increment('ann', 5);
    expect(await client.call('ZRANGE', 'scores', '0', '-1', 'WITHSCORES')).toEqual(['bob', '3', 'ann', '6.5']);
  });

  it('lists, also with long and binary values', async () => {
    const { store, client } = await aNodeWithClient();
    const long = 'x'.repeat(5000);
    expect(await client.call('RPUSH', 'jobs', 'first', Uint8Array.of(0xff), long)).toBe(3);
    expect(store.list('jobs').values()).toEqual(['first', Uint8Array.of(0xff), long]);
    store.list('jobs').append({ id: 7 });
    expect(await client.call('LRANGE', 'jobs', '2', '-1')).toEqual([long, '{"id":7}']);
    expect(await client.call('LPOS', 'jobs', Uint8Array.of(0xff))).toBe(1);
    expect(await client.call('TYPE', 'jobs')).toBe('list');
  });
});

it('ranges of sorted sets include or exclude their bounds', async () => {
  const { client } = await aNodeWithClient();
  await client.call('ZADD', 'z', '1', 'a', '2', 'b', '3', 'c', '4', 'd');
  const range = (...options: string[]): Promise<Reply> => client.call('ZRANGE', 'z', ...options);
  expect(await range('(1', '3', 'BYSCORE')).toEqual(['b', 'c']);
  expect(await range('(4', '-inf', 'BYSCORE', 'REV', 'LIMIT', '1', '1')).toEqual(['b']);
  expect(await range('-2', '-1', 'REV')).toEqual(['b', 'a']);
  await client.call('ZADD', 'names', '0', 'a', '0', 'b', '0', 'c');
  expect(await client.call('ZRANGEBYLEX', 'names', '(a', '[c')).toEqual(['b', 'c']);
  expect(await client.call('ZLEXCOUNT', 'names', '-', '(c')).toBe(2);
});

it('members with equal scores are ordered by their bytes, also those that are no text', async () => {
  const { client } = await aNodeWithClient();
  const texts = ['', '\0', 'a', '_', '__proto__', 'é', '\uffff', '🦆', '\u{10fe00}', '\u{10ffff}', 'long'.repeat(8)];
  const parts = [...texts, [0x80], [0xc3], [0xf4], [0xff]].map((part) => Buffer.from(part));
  const pairs = parts.flatMap((first) => parts.map((second) => Buffer.concat([first, second])));
  const members = [...new Map(pairs.map((member) => [member.toString('hex'), member])).values()];
  await client.call('ZADD', 'z', ...members.flatMap((member) => ['0', member]));
  members.sort((a, b) => a.compare(b));
  for (const [rank, member] of members.entries()) {
    expect(await client.call('ZRANK', 'z', member)).toBe(rank);
    expect(await client.call('ZLEXCOUNT', 'z', '-', Buffer.concat([Buffer.from('('), member]))).toBe(rank);
  }
  expect(await client.call('ZUNION', '1', 'z')).toEqual(members.map(String));
});

it('BZPOPMIN waits for a member, also from the SDK, and ends after its time', async () => {
  const node = await aNode();
  const { store } = node;
  const [client, other] = [await RawClient.open(urlOf(node)), await RawClient.open(urlOf(node))];
  const waiting = client.call('BZPOPMIN', 'jobs', 'more', '0');
  while (!String(await other.call('INFO', 'clients')).includes('blocked_clients:1'));
  store.sorted('more').set('job', 7);
  expect(await waiting).toEqual(['more', 'job', '7']);
  expect(await client.call('BZPOPMIN', 'jobs', '0.01')).toBeNull();
});

it('BLPOP waits for an element, also from the SDK, and ends after its time', async () => {
  const node = await aNode();
  const [client, other] = [await RawClient.open(urlOf(node)), await RawClient.open(urlOf(node))];
  const waiting = client.call('BLPOP', 'jobs', 'more', '0');
  while (!String(await other.call('INFO', 'clients')).includes('blocked_clients:1'));
  node.store.list('more').append('job');
  expect(await waiting).toEqual(['more', 'job']);
  expect(await client.call('BLMOVE', 'jobs', 'done', 'LEFT', 'RIGHT', '0.01')).toBeNull();
});

it('a command that asks for no items still refuses a key of another type', async () => {
  const { client } = await aNodeWithClient();
  await client.call('SET', 'text', 'a');
  for (const name of ['LPOP', 'RPOP', 'SPOP', 'ZPOPMIN', 'ZPOPMAX', 'SRANDMEMBER', 'HRANDFIELD', 'ZRANDMEMBER'])
    expect.soft(`${name}: ${String(await client.call(name, 'text', '0'))}`).toContain('WRONGTYPE');
});

it('commands for lists refuse what Redis refuses', async () => {
  const { client } = await aNodeWithClient();
  await client.call('RPUSH', 'l', 'a', 'b');
  await client.call('SET', 'text', 'a');
  const refusals: Record<string, string[]> = {
    'ERR no such key': ['LSET', 'none', '0', 'x'],
    'ERR index out of range': ['LSET', 'l', '2', 'x'],
    'ERR syntax error': ['LMOVE', 'l', 'm', 'UP', 'LEFT'],
    "ERR RANK can't be zero": ['LPOS', 'l', 'a', 'RANK', '0'],
    'ERR value is out of range': ['LPOP', 'l', '-1'],
    WRONGTYPE: ['RPOPLPUSH', 'l', 'text'],
  };
  for (const [message, command] of Object.entries(refusals))
    expect(String(await client.call(...command))).toContain(message);
  expect(await client.call('LRANGE', 'l', '0', '-1')).toEqual(['a', 'b']);
  expect(await client.call('LINSERT', 'l', 'AFTER', 'none', 'x')).toBe(-1);
  expect(await client.call('LINSERT', 'none', 'AFTER', 'none', 'x')).toBe(0);
  expect([await client.call('LPOP', 'none', '1'), await client.call('LPOP', 'l', '0')]).toEqual([null, []]);
  expect([await client.call('LTRIM', 'l', '5', '9'), await client.call('EXISTS', 'l')]).toEqual(['OK', 0]);
});

it('SCAN lists each key and element once, whatever the page', async () => {
  const { store, client } = await aNodeWithClient();
  const names = Array.from({ length: 500 }, (_, i) => `key${i}`);
  for (const name of names) {
    store.register(name).set(1);
    store.set('elements').add(name);
  }
  const all = async (...command: string[]): Promise<string[]> => {
    const found: string[] = [];
    for (let cursor = '0'; ;) {
      const [next, page] = (await client.call(...command, cursor, 'MATCH', 'k*', 'COUNT', '70')) as [string, string[]];
      found.push(...page);
      if (next === '0') return found.sort();
      cursor = next;
    }
  };
  expect(await all('SCAN')).toEqual(names.toSorted());
  expect(await all('SSCAN', 'elements')).toEqual(names.toSorted());
});

it('SCAN lists keys that get another type meanwhile, and continues at another node', async () => {
  const nodes = [await aNodeWithClient(), await aNodeWithClient()];
  const names = Array.from({ length: 100 }, (_, i) => `key${i}`);
  for (const [i, { store }] of nodes.entries())
    for (const name of i === 0 ? names : names.toReversed()) store.increment(name);
  const found: string[] = [];
  for (let cursor = '0', pages = 0; cursor !== '0' || pages === 0; pages++) {
    const { client } = nodes[pages % 2] as (typeof nodes)[number];
    const [next, page] = (await client.call('SCAN', cursor)) as [string, string[]];
    found.push(...page);
    cursor = next;
    if (pages === 2) await client.call('MSET', ...names.flatMap((name) => [name, 'text']));
  }
  expect(found.sort()).toEqual(names.toSorted());
});

it('the cursor of SCAN reveals no hash of a key that the pattern omits', async () => {
  const { store, client } = await aNodeWithClient();
  for (let i = 0; i < 100; i++) store.increment(i < 5 ? `mine${i}` : `secret${i}`);
  const [cursor, [name]] = (await client.call('SCAN', '0', 'MATCH', 'mine*', 'COUNT', '1')) as [string, [string]];
  expect(Number(cursor)).toBe((new Cells().hashOfKey(name) >>> 0) + 1);
});

it('RANDOMKEY builds no sorted index for keys with many elements', async () => {
  const { store, client } = await aNodeWithClient();
  for (let i = 0; i < 4000; i++) store.set(`k${i % 40}`).add(`${i}`);
  const keyAt = vi.spyOn(KeyOrder.prototype, 'keyAt');
  onTestFinished(() => keyAt.mockRestore());
  expect([await client.call('RANDOMKEY'), keyAt.mock.calls.length]).toEqual([expect.stringMatching(/^k/), 0]);
});

it('RANDOMKEY scans only a few pages of tombstones, and SCAN of an empty database none', async () => {
  const { store, client } = await aNodeWithClient();
  const keys = ['a', `${markOf(1)}b`, `${markOf(1)}c`, `${markOf(15)}d`, '\u{10FFFD}'];
  for (const key of keys) store.increment(key);
  // Each range fills a page without a key, as among millions of tombstones.
  const hashRange = vi
    .spyOn(Cells.prototype, 'hashRange')
    .mockImplementation((from) => ({ cells: [], end: from + 1, visited: 4000 }));
  onTestFinished(() => hashRange.mockRestore());
  const drawnIn = async (database: number): Promise<Set<Reply>> => {
    await client.call('SELECT', `${database}`);
    const drawn = new Set<Reply>();
    for (let i = 0; i < 40; i++) drawn.add(await client.call('RANDOMKEY'));
    return drawn;
  };
  expect(await drawnIn(0)).toEqual(new Set(['a', '\u{10FFFD}']));
  expect(await drawnIn(1)).toEqual(new Set(['b', 'c']));
  expect(await drawnIn(15)).toEqual(new Set(['d']));
  expect(hashRange.mock.calls.length).toBeLessThanOrEqual(3 * 40 * 4);
  hashRange.mockClear();
  expect(await drawnIn(2)).toEqual(new Set([null]));
  expect([await client.call('SCAN', '0'), hashRange.mock.calls.length]).toEqual([['0', []], 0]);
});

const LIST = ['LRANGE', 'l', '0', '-1'];

it('SWAPDB loses no key if its client leaves', async () => {
  const { store, client } = await aNodeWithClient();
  const keys = [store.set('k'), store.set(`${markOf(1)}k`)];
  const sizes = (): string => keys.map((set) => set.size()).join(' ');
  for (const [at, size] of [3000, 4000].entries()) for (let i = 0; i < size; i++) keys[at]?.add(`${i}`);
  client.send(requestOf(['SWAPDB', '0', '1']));
  while (sizes() === '3000 4000') await new Promise((resolve) => setImmediate(resolve));
  client.socket.destroy();
  await vi.waitFor(() => expect(sizes()).toBe('4000 3000'));
});

describe('after changes in two regions at the same time', () => {
  /** Executes commands in both regions before they hear of each other. Returns the replies of both to `read`. */
  async function merged(
    before: string[][],
    changes: readonly [string[][], string[][]],
    read: string[],
  ): Promise<Reply[]> {
    const nodes = await aCluster('us', 'eu');
    const clients = await Promise.all(nodes.map((node) => RawClient.open(urlOf(node))));
    for (const command of before) await clients[0]!.call(...command);
    await synchronise(nodes);
    // Both regions execute all of their commands in one turn, so no change of the other can arrive in between.
    for (const [i, commands] of changes.entries()) clients[i]!.send(commands.map(lineOf).join(''));
    for (const [i, commands] of changes.entries()) for (const _ of commands) await clients[i]!.reply();
    await synchronise(nodes);
    return Promise.all(clients.map((client) => client.call(...read)));
  }

  const lineOf = (command: string[]): string =>
    `*${command.length}\r\n${command.map((part) => `$${part.length}\r\n${part}\r\n`).join('')}`;

  async function synchronise(nodes: readonly MerganserNode[]): Promise<void> {
    await Promise.all(nodes.map((node) => Promise.all(nodes.map(({ store }) => node.waitFor(store.token())))));
  }

  it('all increments of a number count, also after SET', async () => {
    const changes = [['INCRBY', 'n', '2']];
    expect(await merged([['SET', 'n', '10', 'EX', '100']], [changes, changes], ['GET', 'n'])).toEqual(['14', '14']);
    const fields = [['HINCRBY', 'h', 'f', '2']];
    expect(await merged([['HSET', 'h', 'f', '10']], [fields, fields], ['HGET', 'h', 'f'])).toEqual(['14', '14']);
  });

  it('SET wins over an increment of the previous number', async () => {
    const before = [['SET', 'n', '10']];
    expect(await merged(before, [[['SET', 'n', '50']], [['INCR', 'n']]], ['GET', 'n'])).toEqual(['50', '50']);
  });

  it('SET wins over an increment that creates the same key, and DEL removes both', async () => {
    const nodes = await aCluster('us', 'eu');
    const [us, eu] = await Promise.all(nodes.map((node) => RawClient.open(urlOf(node))));
    // As SET and INCR do. In one turn, no change of the other region can arrive in between.
    nodes[0]!.store.register('n').set('50');
    nodes[1]!.store.counter('n').increment();
    await synchronise(nodes);
    expect([await us!.call('GET', 'n'), await eu!.call('GET', 'n')]).toEqual(['50', '50']);
    expect([await us!.call('DEL', 'n'), await us!.call('EXISTS', 'n')]).toEqual([1, 0]);
  });

  it('each command that deletes a text also deletes the increment that it hides', async () => {
    const nodes = await aCluster('us', 'eu');
    const client = await RawClient.open(urlOf(nodes[0]!));
    const commands = [
      'GETDEL a',
      'EXPIRE b -1',
      'GETEX c PXAT 1',
      'SET d x PXAT 1',
      'BITOP AND e none',
      'RENAME f g',
      'MOVE h 1',
      'SUNIONSTORE i none',
      'ZUNIONSTORE j 1 none',
      'SORT none STORE k',
    ];
    const keys = ['a', 'b', 'c', 'd', 'e', 'f', 'h', 'i', 'j', 'k'];
    for (const key of [...keys, 'last']) {
      nodes[0]!.store.register(key).set('50');
      nodes[1]!.store.counter(key).increment();
    }
    await synchronise(nodes);
    for (const command of commands) await client.call(...command.split(' '));
    expect(await client.call('KEYS', '*')).toEqual(['g', 'last']);
    await client.call('FLUSHDB');
    expect(await client.call('DBSIZE')).toBe(0);
  });

  it('all increments of a score count', async () => {
    const change = [['ZINCRBY', 'z', '1', 'x']];
    const [us, eu] = await merged([['ZADD', 'z', '1.5', 'x']], [change, change], ['ZSCORE', 'z', 'x']);
    expect([us, eu]).toEqual(['3.5', '3.5']);
  });

  it('elements of both regions are in the set', async () => {
    const [us, eu] = await merged(
      [['SADD', 's', 'a', 'b']],
      [[['SREM', 's', 'a']], [['SADD', 's', 'c']]],
      ['SCARD', 's'],
    );
    expect([us, eu]).toEqual([2, 2]);
  });

  it('fields of a hash merge one by one', async () => {
    const read = ['HMGET', 'h', 'a', 'b'];
    const [us, eu] = await merged([], [[['HSET', 'h', 'a', '1']], [['HSET', 'h', 'b', '2']]], read);
    expect([us, eu]).toEqual([
      ['1', '2'],
      ['1', '2'],
    ]);
  });

  it('long texts of another region are shown as they are', async () => {
    const long = 'x'.repeat(5000);
    expect((await merged([['RPUSH', 'l', long]], [[], []], LIST))[1]).toEqual([long]);
    expect((await merged([['HSET', 'h', 'f', long]], [[], []], ['HVALS', 'h']))[1]).toEqual([long]);
  });

  it('elements that both regions insert are in the list, in the same order', async () => {
    const insertion = (value: string): string[][] => [['LINSERT', 'l', 'AFTER', 'x', value]];
    const [us, eu] = await merged([['RPUSH', 'l', 'x', 'z']], [insertion('y1'), insertion('y2')], LIST);
    expect(us).toEqual(eu);
    expect([
      ['x', 'y1', 'y2', 'z'],
      ['x', 'y2', 'y1', 'z'],
    ]).toContainEqual(us);
  });

  it('DEL removes only the elements of a list that had arrived', async () => {
    const [us, eu] = await merged([['LPUSH', 'l', 'x']], [[['LPUSH', 'l', 'y']], [['DEL', 'l']]], LIST);
    expect([us, eu]).toEqual([['y'], ['y']]);
  });

  it('an element that both regions pop is gone once, and the next one stays', async () => {
    const [us, eu] = await merged([['RPUSH', 'l', 'x', 'y']], [[['LPOP', 'l']], [['LPOP', 'l']]], LIST);
    expect([us, eu]).toEqual([['y'], ['y']]);
  });
});

itAtSize('a command with a value that is too large writes none of its values', async () => {
  const client = await RawClient.open(urlOf(await aNode()));
  const large = Buffer.alloc(MAX_VALUE_BYTES + 1);
  for (const command of ['RPUSH', 'LPUSH', 'HSET', 'HMSET'])
    // The longer request takes effect in parts.
    for (const count of [3, 1201]) {
      const reply = await client.call(command, 'k', ...Array.from({ length: count }, (_, i) => `${i}`), large);
      expect([String(reply), await client.call('EXISTS', 'k')]).toEqual([expect.stringMatching(/VALUE_TOO_LARGE/), 0]);
    }
});

it('BLMOVE in a transaction replies like LMOVE if the source is empty', async () => {
  const client = await RawClient.open(urlOf(await aNode()));
  let received = '';
  client.socket.on('data', (bytes: Buffer) => (received += bytes.toString()));
  for (const command of ['MULTI', 'BLMOVE a b LEFT LEFT 0', 'EXEC']) await client.call(...command.split(' '));
  expect(received).toBe('+OK\r\n+QUEUED\r\n*1\r\n$-1\r\n');
});

it.each(['ZADD k 5 a', 'GEOADD k 13 38 a'])(
  '%s wins over a concurrent removal, although the score stays',
  async (add) => {
    const { us, eu, link, synchronised } = await twoRegions();
    const client = await RawClient.open(urlOf(us));
    await client.call(...add.split(' '));
    await synchronised();
    link.cut();
    eu.store.sorted('k').delete('a');
    expect(await client.call(...add.split(' '))).toBe(0);
    link.heal();
    await synchronised();
    expect([us.store.sorted('k').size(), eu.store.sorted('k').size()]).toEqual([1, 1]);
  },
);
