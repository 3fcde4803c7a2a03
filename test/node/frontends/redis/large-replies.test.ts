import { once } from 'node:events';
import { beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import type { MerganserNode } from '../../../../src/node/index.js';
import { Scripts } from '../../../../src/node/frontends/redis/scripts/scripts.js';
import { engineOf } from '../../../../src/store/engine.js';
import { aNode, urlOf } from '../../nodes.js';
import { RawClient, requestOf } from './raw-client.js';

const TOO_LARGE = new Error('ERR the reply would have more than 68157440 bytes; request less at once');

let client: RawClient;
let store: MerganserNode['store'];

beforeEach(async () => {
  const node = await aNode();
  store = node.store;
  client = await RawClient.open(urlOf(node));
});

it('a short request cannot make the node write a reply of any size', async () => {
  const value = 'x'.repeat(1_000_000);
  store.register('text').set(value);
  store.map('map').set('field', value);
  store.set('set').add('x'.repeat(4000));
  for (const command of [
    ['MGET', ...Array.from({ length: 300 }, () => 'text')],
    ['HMGET', 'map', ...Array.from({ length: 300 }, () => 'field')],
    ['SRANDMEMBER', 'set', '-100000'],
  ])
    expect([command[0], await client.call(...command)]).toEqual([command[0], TOO_LARGE]);
  expect(await client.call('PING')).toBe('PONG');
});

it('all replies of a transaction together are limited; a refusal undoes its writes', async () => {
  store.set('set').add('x'.repeat(4000));
  await client.call('MULTI');
  for (const command of [
    ['INCR', 'n'],
    ['SRANDMEMBER', 'set', '-100000'],
    ['INCR', 'n'],
  ])
    await client.call(...command);
  expect(String(await client.call('EXEC'))).toMatch(/EXECABORT .* too long a reply/);
  expect(await client.call('GET', 'n')).toBeNull();
});

it('a transaction removes nothing that it cannot return', async () => {
  const text = 'x'.repeat(1_000_000);
  store.register('text').set(text);
  for (let i = 0; i < 600; i++) {
    const name = `${i}`.padEnd(4000, 'x');
    store.set('set').add(name);
    store.sorted('scores').set(name, 1);
  }
  await client.call('MULTI');
  await client.call('MGET', ...Array.from({ length: 66 }, () => 'text'));
  for (const command of [
    'SPOP set 600',
    'ZPOPMIN scores 600',
    'ZMPOP 1 scores MAX COUNT 600',
    'SET text new GET',
    'GETSET text new',
    'GETDEL text',
  ])
    expect(await client.call(...command.split(' '))).toBe('QUEUED');
  // The replies are not read, because they are long.
  client.socket.removeAllListeners('data');
  client.send(requestOf(['EXEC']));
  await once(client.socket, 'data');
  expect([store.set('set').size(), store.sorted('scores').size()]).toEqual([600, 600]);
  expect(store.register('text').get()).toBe(text);
});

it('a script pops nothing that is too long for its memory', async () => {
  const limit = vi.spyOn(Scripts.prototype, 'maxReplyBytes', 'get').mockReturnValue(10_000);
  onTestFinished(() => limit.mockRestore());
  await client.call('RPUSH', 'list', ...Array.from({ length: 21 }, () => 'x'.repeat(1000)));
  const pop = 'return #redis.call("lpop", "list", ARGV[1])';
  expect(await client.call('EVAL', pop, '0', '1')).toBe(1);
  expect(String(await client.call('EVAL', pop, '0', '20'))).toMatch('more than 10000 bytes');
  expect(await client.call('LPOP', 'list', '20')).toHaveLength(20);
});

it.each([
  ['values', 'return ("x"):rep(2^31)'],
  ['copies', 'local s, t = ("x"):rep(1e6), {}; for i = 1, 70 do t[i] = s end; return cmsgpack.pack(t)'],
])('a transaction keeps the keys of a script that had no memory for its %s', async (_, script) => {
  const clock = vi.spyOn(performance, 'now').mockReturnValue(performance.now());
  onTestFinished(() => clock.mockRestore());
  for (const command of [['SET', 'a', 'b'], ['MULTI'], ['EVAL', script, '1', 'a'], ['DEL', 'a']])
    await client.call(...command);
  expect(String(await client.call('EXEC'))).toMatch('OOM not executed');
  expect(await client.call('GET', 'a')).toBe('b');
});

it('a set that is named many times in a request is read once', async () => {
  for (let i = 0; i < 1000; i++) store.set('set').add(`${i}`);
  // Nearly as many arguments as these commands may have.
  const keys = Array.from({ length: 49_000 }, () => 'set');
  expect(await client.call('SUNION', ...keys)).toHaveLength(1000);
  expect(await client.call('SINTER', ...keys)).toHaveLength(1000);
  expect(await client.call('SDIFF', ...keys)).toEqual([]);
});

it('a sorted set that is named too many times in a request is refused', async () => {
  for (let i = 0; i < 1000; i++) store.sorted('scores').set(`${i}`, i);
  const keys = Array.from({ length: 4001 }, () => 'scores');
  const refused = new Error('ERR the sorted sets have more than 4000000 members together; combine fewer at once');
  expect(await client.call('ZUNION', '4001', ...keys)).toEqual(refused);
  expect(await client.call('ZINTERCARD', '4001', ...keys)).toEqual(refused);
});

it('a short request cannot make the node keep many copies of a large value', async () => {
  const repeated = (count: number, ...words: string[]): string[] => Array.from({ length: count }, () => words).flat();
  store.register('text').set('x'.repeat(1_000_000));
  store.list('list').append('text');
  store.stream('stream').add({ a: 'b' });
  store.unique('unique').add('a');
  for (const [error, ...request] of [
    ['the values of BY and GET', 'SORT', 'list', 'ALPHA', ...repeated(70, 'GET', '*'), 'STORE', 'result'],
    ['name each once', 'XREAD', 'STREAMS', ...repeated(12, 'stream'), ...repeated(12, '0')],
    ['at most 5000 keys', 'PFMERGE', ...repeated(5001, 'unique')],
  ])
    expect(String(await client.call(...request))).toContain(error);
});

it('a random element of a large set is chosen without reading the others', async () => {
  for (let i = 0; i < 1000; i++) store.set('set').add(`${i}`);
  const name = vi.spyOn(engineOf(store).replica.cells, 'name');
  for (const command of ['SRANDMEMBER', 'SPOP']) expect(await client.call(command, 'set')).toMatch(/^\d+$/);
  expect(name.mock.calls.length).toBeLessThan(10);
});
