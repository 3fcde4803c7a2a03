/** `maxmemory-policy` evicts keys of every type, in the whole region. */
import { expect, it, vi } from 'vitest';
import type { MerganserNode, NodeOptions } from '../../../../src/node/index.js';
import { engineOf } from '../../../../src/store/engine.js';
import { aFolder, aNode, urlOf } from '../../nodes.js';
import { RawClient, type Reply } from './raw-client.js';
import { twoRegions } from './regions.js';

const PAGE = 'x'.repeat(50_000);

async function open(node: MerganserNode): Promise<(commands: string) => Promise<Reply>> {
  const client = await RawClient.open(urlOf(node));
  return async (commands) => {
    let reply: Reply = null;
    for (const command of commands.split('; ')) {
      reply = await client.call(...command.split(' '));
      expect(reply).not.toBeInstanceOf(Error);
    }
    return reply;
  };
}

it.each([
  ['hashes', (key: string) => `HSET ${key} data ${PAGE}`, 'HGET hot data'],
  ['lists', (key: string) => `RPUSH ${key} ${PAGE}`, 'LINDEX hot 0'],
  ['streams', (key: string) => `XADD ${key} * data ${PAGE}`, 'XLEN hot'],
  ['sorted sets', (key: string) => `ZADD ${key} 1 ${PAGE}`, 'ZCARD hot'],
])('%s are evicted, also those from before the policy, and those in use last', async (_, write, read) => {
  const call = await open(await aNode());
  await call(`${write('hot')}; ${write('old')}; CONFIG SET maxmemory 6mb maxmemory-policy allkeys-lru`);
  for (let i = 0; i < 300; i++) await call(`${read}; ${write(`page${i}`)}`);
  const found = [];
  for (const key of ['hot', 'page299', 'old', 'page0']) found.push(await call(`EXISTS ${key}`));
  expect(found).toEqual([1, 1, 0, 0]);
});

it('a volatile policy evicts rate limiters, and keys that get their expiry later', async () => {
  const node = await aNode();
  const call = await open(node);
  await call('CONFIG SET maxmemory-policy volatile-lru; INCR kept; INCR late; INCR calls; EXPIRE calls 600');
  await call('CONFIG SET maxmemory 1');
  expect(node.store.keys()).toEqual(['kept', 'late']);
  await call('EXPIRE late 600; PING');
  expect(node.store.keys()).toEqual(['kept']);
});

it('a volatile policy keeps a hash of which only a field expires', async () => {
  const node = await aNode({ maxmemoryPolicy: 'volatile-lru' });
  const call = await open(node);
  await call('HSET user name x otp y; HEXPIRE user 600 FIELDS 1 otp; HSET page a 1; EXPIRE page 600');
  await call('CONFIG SET maxmemory 1');
  expect(node.store.keys()).toEqual(['user']);
});

it('a volatile policy evicts only the strings under the prefix of a cache', async () => {
  const node = await aNode({ maxmemoryPolicy: 'volatile-lru', cache: ['page:'] });
  const call = await open(node);
  await call('SET page:home x; INCR page:views; SADD page:tags a; CONFIG SET maxmemory 1');
  expect(node.store.keys()).toEqual(['page:tags', 'page:views']);
});

it('volatile-ttl evicts the key that expires first', async () => {
  const node = await aNode();
  const call = await open(node);
  await call('CONFIG SET notify-keyspace-events Ee; SET c 1 EX 900; SADD a 1; EXPIRE a 700; SET b 1 EX 800');
  const subscriber = await RawClient.open(urlOf(node));
  await subscriber.call('SUBSCRIBE', '__keyevent@0__:evicted');
  await call('CONFIG SET maxmemory 1 maxmemory-policy volatile-ttl');
  for (const key of 'abc') expect(await subscriber.reply()).toContain(key);
});

it('bounded counters and the documents of declared collections stay', async () => {
  const node = await aNode({ maxmemoryPolicy: 'allkeys-lru' });
  node.store.collection('calls', { indexes: ['state'] }).set('1', { state: 'open' });
  await (
    await open(node)
  )('MG.BOUNDED.INCR stock 5 MIN 0; HSET page:1 a 1; CONFIG SET maxmemory 1');
  expect(node.store.keys()).toEqual(['calls:1', 'stock']);
});

it('the strings of a declared collection are never deleted, and those of a cache are evicted locally', async () => {
  const first = await aNode({ node: 'a', redisPrimary: true });
  const second = await aNode({ node: 'b', redisPrimary: true, join: [urlOf(first)] });
  first.store.collection('jobs', { indexes: ['state'] });
  const call = await open(first);
  await call('SET jobs:1 v; CONFIG SET maxmemory-policy allkeys-lru; SET jobs:2 v; WAIT 1 0; CONFIG SET maxmemory 1');
  expect(first.store.keys()).toEqual(['jobs:1']);
  await vi.waitFor(() => expect(second.store.keys()).toContain('jobs:1'));
});

it('the settings survive a restart, unless the options have changed', async () => {
  const data = await aFolder();
  const settingsWith = async (options: NodeOptions, command = 'PING'): Promise<Reply[]> => {
    const node = await aNode({ node: 'cache', data, ...options });
    const call = await open(node);
    await call(command);
    const settings = await call('CONFIG GET maxmemory maxmemory-policy');
    await node.close();
    return (settings as Reply[]).filter((_, i) => i % 2 === 1);
  };
  const options: NodeOptions = { maxmemoryPolicy: 'volatile-lru', redisMaxmemory: 9e6 };
  expect(await settingsWith(options)).toEqual(['9000000', 'volatile-lru']);
  await settingsWith(options, 'CONFIG SET maxmemory-policy allkeys-lfu');
  expect(await settingsWith(options)).toEqual(['9000000', 'allkeys-lfu']);
  expect(await settingsWith({ maxmemoryPolicy: 'noeviction' })).toEqual(['0', 'noeviction']);
});

it('within one region, an evicted key ends at all nodes', async () => {
  const first = await aNode({ node: 'a', redisPrimary: true });
  const second = await aNode({ node: 'b', redisPrimary: true, join: [urlOf(first)] });
  const call = await open(second);
  await call('CONFIG SET maxmemory-policy allkeys-lru; SET page 1; WAIT 1 0; CONFIG SET maxmemory 1');
  await vi.waitFor(() => expect([first.store.keys(), second.store.keys()]).toEqual([[], []]));
});

it('another region keeps its settings and its cached strings, until a flush', async () => {
  const { us, eu, link, synchronised } = await twoRegions();
  const [atUs, atEu] = [await open(us), await open(eu)];
  await atUs('CONFIG SET maxmemory-policy allkeys-lru; SET page 1; SELECT 1; SET other 1; SELECT 0; WAIT 1 0');
  await atUs('CONFIG SET maxmemory 1; CONFIG SET maxmemory 0');
  await synchronised();
  await vi.waitFor(() => expect(engineOf(us.store).replica.ghosts.count).toBe(0));
  expect([await atUs('DBSIZE'), await atEu('DBSIZE')]).toEqual([0, 1]);
  expect(await atEu('CONFIG GET maxmemory-policy')).toContain('noeviction');
  link.cut();
  await atEu('CONFIG SET maxmemory-policy allkeys-lru; SET concurrent 1');
  await atUs('FLUSHDB; SET later 1');
  link.heal();
  await vi.waitFor(async () => expect(await atEu('KEYS *')).toEqual(['concurrent', 'later']));
  expect(await atEu('SELECT 1; GET other')).toBe('1');
});

it('the deletion of a prefix reaches the cached strings that only another region still has', async () => {
  const { us, eu, synchronised } = await twoRegions();
  const [atUs, atEu] = [await open(us), await open(eu)];
  await atUs('CONFIG SET maxmemory-policy allkeys-lru; SET t/acme/page 1; SET t/acme2/page 1; WAIT 1 0');
  await atUs('CONFIG SET maxmemory 1; CONFIG SET maxmemory 0');
  await synchronised();
  expect([await atUs('DBSIZE'), await atEu('DBSIZE')]).toEqual([0, 2]);
  await fetch(`${urlOf(us)}/v1/keys?prefix=t/acme/`, { method: 'DELETE' });
  await atUs('SET t/acme/later 1');
  await vi.waitFor(async () => expect(await atEu('KEYS *')).toEqual(['t/acme/later', 't/acme2/page']));
});
