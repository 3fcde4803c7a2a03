/** Redis as a cache: tracking, eviction and their statistics. */
import { expect, it, vi } from 'vitest';
import type { MerganserNode } from '../../../../src/node/index.js';
import { DirectSocket } from '../../../../src/node/runtime/private-apis/node/direct-socket.js';
import { engineOf } from '../../../../src/store/engine.js';
import { aClosedNode, aToken } from '../../access/credentials.js';
import { aNode, atTheEnd, urlOf } from '../../nodes.js';
import { RawClient, type Reply } from './raw-client.js';
import { twoRegions } from './regions.js';

async function open(node: MerganserNode, first = 'PING') {
  const client = await RawClient.open(urlOf(node));
  const call = async (commands: string): Promise<Reply> => {
    let reply: Reply = null;
    for (const command of commands.split('; ')) reply = await client.call(...command.split(' '));
    return reply;
  };
  expect(await call(first)).not.toBeInstanceOf(Error);
  return { call, next: () => client.reply() };
}

it('a key that was read is invalidated once, by a write of any region, an expiry or a flush', async () => {
  const { us, eu, link, synchronised } = await twoRegions();
  const { call, next } = await open(us, 'HSET brief a 1; HELLO 3; CLIENT TRACKING ON NOLOOP; GET text; HGETALL hash');
  eu.store.map('hash').set('field', 1);
  expect(await next()).toEqual(['invalidate', ['hash']]);
  eu.store.map('hash').set('field', 2);
  await synchronised();
  us.store.register('text').set('new');
  expect(await next()).toEqual(['invalidate', ['text']]);
  link.cut();
  await call('MULTI; HLEN brief; PEXPIRE brief 1; HLEN brief; EXEC');
  expect(await next()).toEqual(['invalidate', ['brief']]);
  expect([await call('FLUSHALL'), await next()]).toEqual(['OK', ['invalidate', null]]);
});

it('an invalidation leaves before the reply to its write', async () => {
  const node = await aNode();
  await open(node, 'HELLO 3; CLIENT TRACKING ON; GET k');
  const writer = await open(node);
  const write = vi.spyOn(DirectSocket.prototype, 'write');
  atTheEnd(() => write.mockRestore());
  await writer.call('SET k 1');
  expect(String(write.mock.calls[0]?.[0])).toContain('invalidate');
});

it.each([
  ['OPTIN', 'YES', 'a'],
  ['OPTOUT', 'NO', 'b'],
])('with %s, CLIENT CACHING %s concerns one command', async (mode, word, key) => {
  const { call, next } = await open(await aNode(), `HELLO 3; CLIENT TRACKING ON ${mode}`);
  await call(`CLIENT CACHING ${word}; GET a; GET b; MSET a 1 b 1`);
  expect([await next(), await call('PING')]).toEqual([['invalidate', [key]], 'PONG']);
});

it('a broadcast names only readable keys, and only to a connection with the same token', async () => {
  const node = await aClosedNode();
  const login = `AUTH ${await aToken(node, 'web', ['read:page/public*', 'read:other', 'read:__redis__:invalidate'])}`;
  const receiver = await open(node, login);
  const start = `CLIENT TRACKING ON BCAST PREFIX page/ REDIRECT ${Number(await receiver.call('CLIENT ID'))}`;
  await receiver.call('SUBSCRIBE __redis__:invalidate');
  const stranger = await open(node, `AUTH ${await aToken(node, 'stranger', ['read:*'])}`);
  expect(String(await stranger.call(start))).toMatch('NOPERM');
  await open(node, `${login}; ${start}`);
  for (const key of ['other', 'page/secret', 'page/public']) node.store.register(key).set(1);
  expect(await receiver.next()).toEqual(['message', '__redis__:invalidate', ['page/public']]);
});

it.each([
  ['allkeys-lru', 0],
  ['volatile-lru', 1],
])('%s evicts instead of refusing', async (policy, permanentKeys) => {
  const { call } = await open(await aNode(), `CONFIG SET maxmemory 6mb maxmemory-policy ${policy}`);
  await call('SET permanent 1; SET hot 1 EX 600');
  const page = 'x'.repeat(50_000);
  for (let i = 0; i < 300; i++) expect(await call(`GET hot; SET page${i} ${page} EX 600`)).toBe('OK');
  expect([await call('EXISTS permanent'), await call('EXISTS hot'), await call('EXISTS page0')]).toEqual([
    permanentKeys,
    1,
    0,
  ]);
  expect(await call('INFO stats')).toMatch(/evicted_keys:[1-9]/);
  await call('CONFIG SET maxmemory 1 maxmemory-policy noeviction');
  expect([String(await call('SET a 1')), await call('GET hot')]).toEqual([expect.stringMatching('OOM'), '1']);
});

it('INFO counts hits, misses, traffic and commands', async () => {
  const { call } = await open(await aNode(), 'SET a 1; GET a; CONFIG RESETSTAT');
  const info = await call('GET a; GET b; MGET a a b; LLEN a; INFO all');
  for (const line of [
    'keyspace_hits:3',
    'keyspace_misses:2',
    'total_net_input_bytes:119',
    'cmdstat_get:calls=2,',
    /cmdstat_llen:.*failed_calls=1/,
  ])
    expect(info).toMatch(line);
  expect(info).not.toMatch('cmdstat_set');
});

it('tracking ends with the connection', async () => {
  const node = await aNode();
  await open(node, 'CLIENT TRACKING ON BCAST; QUIT');
  const { call } = await open(node);
  await expect.poll(() => call('INFO clients')).toMatch('tracking_clients:0');
});

it('a volatile policy leaves permanent values in the comparison of replicas', async () => {
  const node = await aNode();
  await open(node, 'CONFIG SET maxmemory-policy volatile-lru; SET permanent 1; SET brief 1 EX 600');
  expect(['permanent', 'brief'].map((key) => engineOf(node.store).isCached(key))).toEqual([false, true]);
});

it('a lower maxmemory evicts at once, and notifies subscribers', async () => {
  const node = await aNode();
  const { next } = await open(node, 'SUBSCRIBE __keyevent@0__:evicted');
  await open(
    node,
    'CONFIG SET maxmemory-policy allkeys-lru notify-keyspace-events Ee; SET a 1; CONFIG SET maxmemory 1',
  );
  expect(await next()).toEqual(['message', '__keyevent@0__:evicted', 'a']);
});
