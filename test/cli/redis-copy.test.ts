/**
 * `merganser import redis://…` and `merganser export redis://…`. A node takes the place of the Redis server, and is
 * treated as one with `--once` or `--functions`.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { Redis } from 'ioredis';
import { expect, it, vi } from 'vitest';
import { KeyCopier } from '../../src/cli/redis/key-copier.js';
import { DelayedLink } from '../../src/node/index.js';
import { aNode, atTheEnd, urlOf } from '../node/nodes.js';
import { aClosedNode, aToken, SECRET } from '../node/access/credentials.js';
import { RawClient } from '../node/frontends/redis/raw-client.js';
import { COMMAND, run } from './run.js';

const WARNING =
  'Write to the target only after this command has ended: it replaces whole keys there, so writes to them are lost\n';

/** A connection to a new node. Like those of the command, it waits for a server that is down. */
async function aServer(): Promise<Redis> {
  const redis = new Redis(Number(new URL(urlOf(await aNode())).port), { maxRetriesPerRequest: null });
  atTheEnd(() => redis.disconnect());
  return redis;
}

async function twoServers(): Promise<{ source: Redis; target: Redis }> {
  return { source: await aServer(), target: await aServer() };
}

/** A copier that has made its first copy, and the connection with which it receives notifications. */
async function afterFirstCopy(source: Redis, target: Redis): Promise<{ copier: KeyCopier; subscriber: Redis }> {
  const subscriber = source.duplicate({ lazyConnect: true });
  vi.spyOn(source, 'duplicate').mockReturnValue(subscriber);
  atTheEnd(() => subscriber.disconnect());
  const copier = new KeyCopier(source, target);
  await copier.watch();
  await copier.copyAll();
  return { copier, subscriber };
}

it('an import copies all keys, and follows changes until it is stopped', async () => {
  const [server, node] = [await aNode(), await aNode()];
  const [source, target] = [await RawClient.open(urlOf(server)), await RawClient.open(urlOf(node))];
  // The node closes a connection that stays silent, and the import can take long to start.
  await target.call('PING');
  await source.call('MSET', 'a', '1', 'b', '2');
  await source.call('RPUSH', 'jobs', 'x', Uint8Array.of(0xff));
  await source.call('EXPIRE', 'jobs', '100');
  await source.call('XADD', 'events', '5-1', 'call', 'ended');
  await source.call('XGROUP', 'CREATE', 'events', 'bills', '0');
  await source.call('XGROUP', 'CREATECONSUMER', 'events', 'bills', 'ann');
  await source.call('SELECT', '2');
  await source.call('HSET', 'cart', 'apples', '3');
  const address = `redis://${new URL(urlOf(server)).host}`;
  const program = spawn(process.execPath, [COMMAND, 'import', address, '--functions', '--at', urlOf(node)]);
  atTheEnd(() => void program.kill());
  let output = '';
  program.stdout.on('data', (text: Buffer) => (output += text.toString()));
  while (!output.includes('following changes')) await once(program.stdout, 'data');
  expect(output).toContain(WARNING);
  // Other users do not see the address, which can contain a password.
  expect(await readFile(`/proc/${program.pid}/cmdline`, 'utf8')).toMatch(/^merganser import\0*$/);
  expect(await target.call('MGET', 'a', 'b')).toEqual(['1', '2']);
  expect(await target.call('TTL', 'jobs')).toBeGreaterThan(90);
  expect(await target.call('XRANGE', 'events', '-', '+')).toEqual([['5-1', ['call', 'ended']]]);
  expect(node.store.list('jobs').values()).toEqual(['x', Uint8Array.of(0xff)]);
  await source.call('HSET', 'cart', 'apples', '4');
  await source.call('SELECT', '0');
  await source.call('DEL', 'a');
  await source.call('XREADGROUP', 'GROUP', 'bills', 'ann', 'STREAMS', 'events', '>');
  // The terminal closes.
  program.kill('SIGHUP');
  const [code] = (await once(program, 'close')) as [number];
  expect([code, output]).toEqual([0, expect.stringContaining('5 of 5 keys copied, and 3 that changed meanwhile')]);
  expect(await target.call('MGET', 'a', 'b')).toEqual([null, '2']);
  expect(await target.call('XPENDING', 'events', 'bills')).toEqual([1, '5-1', '5-1', [['ann', '1']]]);
  await target.call('SELECT', '2');
  expect(await target.call('HGET', 'cart', 'apples')).toBe('4');
  expect(await source.call('CONFIG', 'GET', 'notify-keyspace-events')).toEqual(['notify-keyspace-events', '']);
});

it('an import continues after its connection broke, and copies the keys that have changed meanwhile', async () => {
  const [server, node] = [await aNode(), await aNode()];
  const link = new DelayedLink({ oneWayMs: 0 });
  atTheEnd(() => link.close());
  const port = await link.portTo(Number(new URL(urlOf(server)).port));
  server.store.register('a').set('1');
  const program = spawn(process.execPath, [
    COMMAND,
    'import',
    `redis://127.0.0.1:${port}`,
    '--functions',
    '--at',
    urlOf(node),
  ]);
  atTheEnd(() => void program.kill());
  let [output, errors] = ['', ''];
  program.stdout.on('data', (text: Buffer) => (output += text.toString()));
  program.stderr.on('data', (text: Buffer) => (errors += text.toString()));
  while (!output.includes('following changes')) await once(program.stdout, 'data');
  link.cut();
  server.store.register('a').set('2');
  link.heal();
  await vi.waitFor(() => expect(node.store.register('a').get()).toBe('2'));
  program.kill('SIGINT');
  expect([await once(program, 'close'), errors]).toEqual([[0, null], '']);
});

it('keys that are deleted during a copy do not count', async () => {
  const { source, target } = await twoServers();
  await source.mset('a', '1', 'b', '2');
  const copier = new KeyCopier(source, target);
  const copied = copier.copyAll();
  // The source executes this after it has counted its keys, and before it lists them.
  await source.del('a');
  await copied;
  expect(copier.progress).toEqual({ total: 1, visited: 1, copied: 1, followed: 0, pending: 0 });
});

it('a source without writes leaves the writes at the target alone', async () => {
  const { source, target } = await twoServers();
  await source.xadd('events', '1-1', 'call', 'began');
  const { copier, subscriber } = await afterFirstCopy(source, target);
  await target.xadd('events', '2-1', 'call', 'ended');
  await target.set('session', 'renewed');
  subscriber.emit('pmessageBuffer', '', Buffer.from('__keyspace@0__:session'), Buffer.from('expired'));
  copier.stop();
  const isComplete = (await copier.follow()) && (await copier.compare());
  expect(Object.fromEntries(copier.differing)).toEqual({
    events: 'the target has another value',
    session: 'only the target has it',
  });
  expect([await target.xlen('events'), await target.get('session'), isComplete]).toEqual([2, 'renewed', true]);
});

it('a change at the source is copied whatever the target has under that name', async () => {
  const { source, target } = await twoServers();
  await target.set('leftover', 'of an earlier run');
  await source.set('resent', '1');
  const { copier } = await afterFirstCopy(source, target);
  // The target has executed a copy whose reply was lost.
  await target.set('resent', '2');
  await source.mset('leftover', '3', 'resent', '3');
  copier.stop();
  await copier.follow();
  expect([await target.mget('leftover', 'resent'), copier.refused.size]).toEqual([['3', '3'], 0]);
});

it('a key that is copied in its last millisecond expires', async () => {
  const { source, target } = await twoServers();
  await source.set('lock', '1');
  vi.spyOn(source, 'pttl').mockResolvedValue(0);
  await new KeyCopier(source, target).copyAll();
  expect(await target.pttl('lock')).not.toBe(-1);
});

it('a copy that has lost notifications ends as incomplete', async () => {
  const { source, target } = await twoServers();
  const { copier, subscriber } = await afterFirstCopy(source, target);
  subscriber.disconnect();
  await once(subscriber, 'close');
  copier.stop();
  expect(await copier.follow()).toBe(false);
});

it('a copy ends as incomplete if the source keeps changing', async () => {
  // Each copy of a key to its own server is another change.
  const server = await aServer();
  await server.set('a', '1');
  const { copier } = await afterFirstCopy(server, server);
  const following = copier.follow();
  copier.stop();
  expect(await following).toBe(false);
});

it('a stopped copy does not wait for a source that is down', async () => {
  const { source, target } = await twoServers();
  const { copier } = await afterFirstCopy(source, target);
  source.options.port = 1;
  source.on('error', () => undefined).disconnect(true);
  await once(source, 'reconnecting');
  copier.stop();
  expect([await copier.abandoned, await copier.close()]).toEqual([false, '']);
});

it('an import copies functions only when asked, and replaces none', async () => {
  const [server, node] = [await aNode(), await aClosedNode()];
  const [source, target] = [await RawClient.open(urlOf(server)), await RawClient.open(urlOf(node))];
  const load = (result: number): Promise<unknown> => {
    const code = `#!lua name=sums\nredis.register_function('total', function() return ${result} end)`;
    return source.call('FUNCTION', 'LOAD', 'REPLACE', code);
  };
  const mover = await aToken(node, 'mover', ['read,write,delete:*']);
  const admin = await aToken(node, 'admin', ['admin']);
  await target.call('AUTH', admin);
  const copy = (token: string, ...options: string[]): ReturnType<typeof run> => {
    const address = `redis://${new URL(urlOf(server)).host}`;
    return run(['import', address, '--once', '--at', urlOf(node), ...options], { MERGANSER_TOKEN: token });
  };
  const out = `${WARNING}1 of 1 keys copied, and 0 that changed meanwhile\nboth sides were compared, and are equal\n`;
  await source.call('SET', 'a', '1');
  await load(1);
  expect(await copy(mover)).toEqual({ code: 0, out, err: '' });
  const refused = 'the functions were not copied: NOPERM the token mover lacks the permission admin\n';
  expect(await copy(mover, '--functions')).toEqual({ code: 1, out, err: refused });
  expect(await target.call('FUNCTION', 'LIST')).toEqual([]);
  expect(await copy(admin, '--functions')).toEqual({ code: 0, out, err: '' });
  await load(2);
  const exists = "the functions were not copied: ERR Library 'sums' already exists\n";
  expect(await copy(admin, '--functions')).toEqual({ code: 1, out, err: exists });
  expect(await target.call('FCALL', 'total', '0')).toBe(1);
});

it.each([
  ['read:*', ['monitor', 'write:*']],
  ['monitor', ['read:*']],
])('an export fails if its token lacks the permission %s', async (missing, allow) => {
  const [node, server] = [await aClosedNode(), await aNode()];
  node.store.register('a').set('1');
  const token = await aToken(node, 'web', allow);
  const address = `redis://${new URL(urlOf(server)).host}`;
  const refused = await run(['export', address, '--once', '--at', urlOf(node)], { MERGANSER_TOKEN: token });
  expect([refused.code, refused.err]).toEqual([1, expect.stringMatching(/^NOT_ALLOWED /)]);
  expect(refused.err.split('\n')[0]).toContain(missing);
});

it('names the credentials that each side lacks', async () => {
  const node = await aClosedNode();
  const address = `redis://${new URL(urlOf(node)).host}`;
  for (const [command, missing] of [
    ['export', `${urlOf(node)} needs an access token in MERGANSER_TOKEN`],
    ['import', `${address} needs a user and a password in its address`],
  ] as const) {
    const refused = await run([command, address, '--once', '--at', urlOf(node)], { MERGANSER_SECRET: SECRET });
    expect(refused.err).toContain(`NOT_AUTHENTICATED ${missing}`);
  }
});

it('an export copies the keys that Redis can have, and names the others', async () => {
  const [node, server] = [await aNode(), await aNode()];
  node.store.register('a').set('1');
  node.store.log('calls').append('x');
  const done = await run(['export', `redis://${new URL(urlOf(server)).host}`, '--once', '--at', urlOf(node)]);
  expect(done).toEqual({
    code: 1,
    out: `${WARNING}1 of 2 keys copied, and 0 that changed meanwhile\n`,
    err: expect.stringContaining('1 keys were not copied:\n  calls: ERR Redis has no form for a log') as string,
  });
  expect(server.store.register('a').get()).toBe('1');
  const refused = await run(['import', 'redis://127.0.0.1:1', '--once', '--at', urlOf(node)]);
  expect([refused.code, refused.err]).toEqual([2, expect.stringContaining('CONNECT_FAILED redis://127.0.0.1:1')]);
});

it('a copy refuses options that it would ignore, and changes nothing', async () => {
  const [server, node] = [await aNode(), await aNode()];
  server.store.register('a').set('1');
  const address = `redis://${new URL(urlOf(server)).host}`;
  for (const [words, error] of [
    [['import', address, '--once', '--dry-run'], '--dry-run applies to a file'],
    [['export', address, '--once', '--prefix', 'b'], '--prefix applies to a file'],
    [['import', `${address}/3`, '--once'], 'the address names a database'],
    [['export', '-', '--functions'], '--functions applies to a Redis server'],
  ] as const)
    expect((await run([...words, '--at', urlOf(node)])).err).toContain(`BAD_ARGUMENT ${error}`);
  expect(node.store.keys()).toEqual([]);
});
