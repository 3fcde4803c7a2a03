import { beforeEach, expect, it, vi } from 'vitest';
import type { MerganserNode } from '../../../../src/node/index.js';
import { engineOf } from '../../../../src/store/engine.js';
import { aClosedNode, aToken } from '../../access/credentials.js';
import { urlOf } from '../../nodes.js';
import { RawClient } from './raw-client.js';

let node: MerganserNode;

async function clientWith(name: string, allow: readonly string[]): Promise<RawClient> {
  const client = await RawClient.open(urlOf(node));
  expect(await client.call('AUTH', await aToken(node, name, allow))).toBe('OK');
  return client;
}

beforeEach(async () => {
  node = await aClosedNode();
  node.store.register('k/text').set('secret');
  node.store.counter('k/number').increment(41);
  node.store.map('k/map').set('field', '41');
  node.store.sorted('k/sorted').set('member', 41);
  node.store.set('k/set').add('element');
  node.store.set('log/set').add('element');
});

it('a command that replies with a value needs the permission to read', async () => {
  const writer = await clientWith('writer', ['write,delete:k/*']);
  for (const command of [
    'SET k/text x NX GET',
    'LREM k/list 0 element',
    'LINSERT k/list BEFORE element new',
    'INCR k/number',
    'DECR k/number',
    'INCRBY k/number 0',
    'DECRBY k/number 0',
    'INCRBYFLOAT k/number 0',
    'SETBIT k/text 0 0',
    'HINCRBY k/map field 0',
    'HINCRBYFLOAT k/map field 0',
    'ZINCRBY k/sorted 0 member',
    'ZADD k/sorted INCR 0 member',
  ]) {
    const refused = new Error(`NOPERM the token writer lacks the permission read:${command.split(' ')[1]}`);
    expect([command, await writer.call(...command.split(' '))]).toEqual([command, refused]);
  }
});

it('a command that deletes or replaces a key, or lets it expire, needs the permission to delete', async () => {
  const writer = await clientWith('editor', ['read,write:k/*', 'delete:k/sorted', 'write:log/*']);
  for (const [command, key] of [
    ['SET k/text x PX 1', 'k/text'],
    ['SET k/text x EXAT 1', 'k/text'],
    ['SETEX k/text 1 x', 'k/text'],
    ['PSETEX k/text 1 x', 'k/text'],
    ['GETEX k/text PX 1', 'k/text'],
    ['BITOP AND k/text k/none', 'k/text'],
    ['BITOP NOT k/set k/text', 'k/set'],
    ['SET k/set x', 'k/set'],
    ['SET k/set x KEEPTTL', 'k/set'],
    ['MSET k/text x k/set x', 'k/set'],
    ['COPY k/text k/set REPLACE', 'k/set'],
    ['GEORADIUS k/sorted 50 50 1 m STORE log/set', 'log/set'],
  ] as const) {
    const refused = new Error(`NOPERM the token editor lacks the permission delete:${key}`);
    expect([command, await writer.call(...command.split(' '))]).toEqual([command, refused]);
  }
  expect(await writer.call('GET', 'k/text')).toBe('secret');
  expect(await writer.call('SET', 'k/number', '41')).toBe('OK');
});

it('a refused write does not remove an expired key', async () => {
  const reader = await clientWith('reader', ['read:log/*']);
  const store = engineOf(node.store);
  vi.spyOn(store, 'runBackgroundWork').mockReturnValue();
  store.expireAt('k/set', Date.now());
  const { dot } = store;
  expect(String(await reader.call('SADD', 'k/set', 'element'))).toContain('NOPERM');
  expect(store.dot).toBe(dot);
});

it('a client learns of no channels that it may not read, and of no other keys', async () => {
  const subscriber = await clientWith('subscriber', ['read:*']);
  await subscriber.call('SUBSCRIBE', 'user/1');
  await subscriber.call('SUBSCRIBE', 'k/news');
  const reader = await clientWith('reader', ['read:k/*']);
  expect(await reader.call('PUBSUB', 'CHANNELS')).toEqual(['k/news']);
  const missing = 'NOPERM the token reader lacks the permission';
  expect(await reader.call('PUBSUB', 'NUMSUB', 'user/1')).toEqual(new Error(`${missing} read:user/1`));
  expect(await reader.call('DBSIZE')).toEqual(new Error(`${missing} read:*`));
});

it('a command that affects or shows other clients needs the permission admin', async () => {
  const client = await clientWith('web', ['read,write,delete:*', 'monitor']);
  for (const command of [
    'SCRIPT FLUSH',
    'FUNCTION LOAD code',
    'FUNCTION DELETE library',
    'FUNCTION FLUSH',
    'FUNCTION RESTORE payload',
    'CLIENT LIST',
    'CLIENT KILL ID 1',
    'CLIENT UNBLOCK 1',
    'CONFIG SET notify-keyspace-events KEA',
    'CONFIG RESETSTAT',
    'SLOWLOG GET',
    'SLOWLOG RESET',
    'MONITOR',
  ]) {
    const refused = new Error('NOPERM the token web lacks the permission admin');
    expect([command, await client.call(...command.split(' '))]).toEqual([command, refused]);
  }
});

it('a client needs the permission for the channel of a keyspace notification, not only for its key', async () => {
  const client = await clientWith('web', ['read,write:k/*', 'read:__keyspace@0__:k/*']);
  for (const pattern of ['*', '__keyspace@0__:*', '__keyspace@?__:k/*', '__keyevent@0__:set'])
    expect(String(await client.call('PSUBSCRIBE', pattern))).toMatch('NOPERM');
  expect(String(await client.call('PUBLISH', '__keyspace@0__:k/text', 'del'))).toMatch('NOPERM');
  expect(await client.call('PSUBSCRIBE', '__keyspace@0__:k/*')).toEqual(['psubscribe', '__keyspace@0__:k/*', 1]);
});

it('INFO describes the node to clients that may monitor it, and its version to all', async () => {
  const reader = await clientWith('reader', ['read:k/*']);
  const monitor = await clientWith('monitor', ['monitor']);
  const [shown, all] = [String(await reader.call('INFO')), String(await monitor.call('INFO'))];
  for (const field of ['redis_version:', 'loading:0', 'role:master']) expect(shown).toContain(field);
  for (const field of ['run_id:', 'db0:keys=', 'used_memory:']) {
    expect(shown).not.toContain(field);
    expect(all).toContain(field);
  }
});

it('subscriptions end, and watched keys count as changed, when the client uses another token', async () => {
  const [client, writer] = [await clientWith('reader', ['read:k/*']), await clientWith('writer', ['write:k/*'])];
  const other = await aToken(node, 'other', ['monitor']);
  await client.call('HELLO', '3');
  await client.call('WATCH', 'k/text');
  await client.call('SUBSCRIBE', 'k/channel');
  expect(await writer.call('PUBLISH', 'k/channel', 'a')).toBe(1);
  await client.reply();
  await client.call('AUTH', other);
  expect(await writer.call('PUBLISH', 'k/channel', 'b')).toBe(0);
  await client.call('MULTI');
  expect(await client.call('EXEC')).toBeNull();
});

it('RESET ends the use of the credentials, as in Redis', async () => {
  const reader = await clientWith('reader', ['read:k/*']);
  expect(await reader.call('RESET')).toBe('RESET');
  expect(await reader.call('GET', 'k/text')).toEqual(new Error('NOAUTH Authentication required.'));
  expect(await reader.call('AUTH', await aToken(node, 'next', ['read:k/*']))).toBe('OK');
  expect(await reader.call('GET', 'k/text')).toBe('secret');
});

it('AUTH with the same token keeps subscriptions and watched keys', async () => {
  const token = await aToken(node, 'web', ['admin']);
  const client = await RawClient.open(urlOf(node));
  await client.call('HELLO', '3', 'AUTH', 'default', token);
  await client.call('SUBSCRIBE', 'news');
  for (const isChanged of [true, false]) {
    await client.call('WATCH', 'stock');
    if (isChanged) node.store.register('stock').set(1);
    await client.call('AUTH', token);
    await client.call('MULTI');
    expect(await client.call('EXEC')).toEqual(isChanged ? null : []);
  }
  expect(await client.call('PUBSUB', 'NUMSUB', 'news')).toEqual(['news', 1]);
});
