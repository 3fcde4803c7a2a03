import { expect, it, onTestFinished, vi } from 'vitest';
import { aCluster, aNode, urlOf } from '../../nodes.js';
import { RawClient, requestOf } from './raw-client.js';
import { twoRegions } from './regions.js';
import { operationName } from '../../../../src/node/service/operation-codes.js';
import { Recorder } from '../../../../src/node/service/recorder.js';

const WRONG_TYPE = new Error('WRONGTYPE Operation against a key holding the wrong kind of value');

it('a string is a register in the store, and the reverse', async () => {
  const { store, ...node } = await aNodeWithClient();
  await node.client.call('SET', 'text', 'hello');
  await node.client.call('SET', 'bytes', Uint8Array.of(0xff, 0));
  expect(store.register('text').get()).toBe('hello');
  expect(store.register('bytes').get()).toEqual(Uint8Array.of(0xff, 0));
  store.register('record').set({ name: 'Ann', tags: [1, true, null] });
  expect(await node.client.call('GET', 'record')).toBe('{"name":"Ann","tags":[1,true,null]}');
});

it('a number that begins with INCR is a counter in the store, and the reverse', async () => {
  const { store, client } = await aNodeWithClient();
  expect(await client.call('INCRBY', 'calls', '5')).toBe(5);
  store.counter('calls').increment(2);
  expect(await client.call('DECR', 'calls')).toBe(6);
  expect(store.counter('calls').value()).toBe(6);
  expect(await client.call('GET', 'calls')).toBe('6');
  expect(await client.call('SET', 'calls', '1')).toBe('OK');
  expect(await client.call('INCR', 'calls')).toBe(2);
});

it.each([
  ['ECHO', 'x'],
  ['EVAL', 'return redis.call("STRLEN", "k")', '0'],
])('the commands of a pipeline do not keep the time from before a slow %s', async (...slow) => {
  let wall = Date.now();
  vi.spyOn(Date, 'now').mockImplementation(() => wall);
  onTestFinished(() => void vi.restoreAllMocks());
  const { client } = await aNodeWithClient();
  await client.call(...slow);
  let monotonic = performance.now();
  vi.spyOn(performance, 'now').mockImplementation(() => monotonic);
  vi.spyOn(Recorder.prototype, 'count').mockImplementation((code) => {
    if (!['echo', 'strlen'].includes(operationName(code).method)) return;
    wall++;
    monotonic++;
  });
  // A new connection has a whole time slice.
  const other = await RawClient.open(`redis://localhost:${client.socket.remotePort}`);
  other.send(Buffer.concat([['SET', 'k', 'v', 'PX', '1'], slow, ['GET', 'k']].map(requestOf)));
  expect([await other.reply(), await other.reply(), await other.reply()]).toEqual(['OK', expect.anything(), null]);
});

it('integers have 64 bits', async () => {
  const { client } = await aNodeWithClient();
  await client.call('SET', 'n', '9223372036854775806');
  await client.call('INCR', 'n');
  expect(await client.call('GET', 'n')).toBe('9223372036854775807');
  expect(await client.call('INCR', 'n')).toEqual(new Error('ERR increment or decrement would overflow'));
  await client.call('INCRBY', 'm', '9007199254740991');
  await client.call('INCRBY', 'm', '9007199254740991');
  expect(await client.call('GET', 'm')).toBe('18014398509481982');
});

it('a change of a string keeps its expiry, and SET removes it', async () => {
  const { client } = await aNodeWithClient();
  await client.call('SET', 'k', '1', 'EX', '100');
  await client.call('APPEND', 'k', '2');
  await client.call('INCR', 'k');
  expect([await client.call('GET', 'k'), await client.call('TTL', 'k')]).toEqual(['13', 100]);
  await client.call('SET', 'k', 'x');
  expect(await client.call('TTL', 'k')).toBe(-1);
});

it('a command for strings refuses a key of another type, and SET replaces it', async () => {
  const { store, client } = await aNodeWithClient();
  store.set('tags').add('red');
  for (const command of [
    ['GET', 'tags'],
    ['INCR', 'tags'],
    ['APPEND', 'tags', 'x'],
    ['SET', 'tags', 'x', 'GET'],
  ])
    expect(await client.call(...command)).toEqual(WRONG_TYPE);
  expect(await client.call('SET', 'tags', 'x')).toBe('OK');
  expect(await client.call('GET', 'tags')).toBe('x');
});

it('the last of concurrent writes wins, also if its region has written the key before', async () => {
  const { us, eu, link, synchronised } = await twoRegions();
  const [here, there] = [await RawClient.open(urlOf(us)), await RawClient.open(urlOf(eu))];
  link.cut();
  for (const [client, value] of [
    [here, 'first'],
    [there, 'second'],
    [here, 'last'],
  ] as const) {
    await client.call('SET', 'k', value);
    const written = Date.now();
    await vi.waitUntil(() => Date.now() > written, { interval: 1 });
  }
  link.heal();
  await synchronised();
  expect([await here.call('GET', 'k'), await there.call('GET', 'k')]).toEqual(['last', 'last']);
});

it('increments of two regions add up', async () => {
  const [us, eu] = await aCluster('us', 'eu');
  const clients = [await RawClient.open(urlOf(us!)), await RawClient.open(urlOf(eu!))] as const;
  await Promise.all([clients[0].call('INCRBY', 'c', '7'), clients[1].call('INCRBY', 'c', '3')]);
  await Promise.all([us!.waitFor(eu!.store.token()), eu!.waitFor(us!.store.token())]);
  expect(await Promise.all(clients.map((client) => client.call('GET', 'c')))).toEqual(['10', '10']);
});

async function aNodeWithClient() {
  const node = await aNode();
  return { store: node.store, client: await RawClient.open(urlOf(node)) };
}

it.each([
  ['SET', 'k', '1', 'constructor', '5'],
  ['GETEX', 'k', 'constructor', '5'],
  ['BITOP', 'constructor', 'k', 'k'],
  ['ZUNION', '1', 'k', 'AGGREGATE', 'constructor'],
  ['GEOSEARCH', 'k', 'FROMLONLAT', '1', '1', 'BYRADIUS', '1', 'constructor'],
])('%s refuses an option that only has the name of a property in JavaScript', async (...command) => {
  const { client } = await aNodeWithClient();
  expect(await client.call(...command)).toMatchObject({
    message: expect.stringMatching(/^ERR (syntax error|unsupported)/),
  });
});

it('MSET replaces a counter and keys of other types', async () => {
  const { client } = await aNodeWithClient();
  await client.call('INCR', 'n');
  await client.call('HSET', 'h', 'a', '1');
  expect(await client.call('MSET', 'n', '5', 'h', 'text')).toBe('OK');
  expect(await client.call('MGET', 'n', 'h')).toEqual(['5', 'text']);
});

it.each([
  ['1234567890123456', '1', '1234567890123457'],
  ['9000000000000001', '-9000000000000000', '1'],
  ['1700000000.123456', '1', '1700000001.123456'],
  ['1000000000000.1', '0.2', '1000000000000.3'],
  ['12.3', '-13.1', '-0.8'],
  ['100.01', '-100', '0.01'],
  ['0.1', '0.2', '0.3'],
  ['99.5', '0.5', '100'],
  ['1e-18', '-3e-18', '0'],
])('INCRBYFLOAT keeps the digits of %s + %s', async (before, n, sum) => {
  const { client } = await aNodeWithClient();
  await client.call('SET', 'n', before);
  expect(await client.call('INCRBYFLOAT', 'n', n)).toBe(sum);
});

it('the largest integer of 64 bits stands for "all" in indexes and counts', async () => {
  const { client } = await aNodeWithClient();
  const call = (line: string): Promise<unknown> =>
    client.call(...line.replace('ALL', '9223372036854775807').split(' '));
  for (const line of ['SET s a', 'RPUSH l a', 'ZADD z 1 a', 'XADD x 1-1 f a']) await call(line);
  expect(await call('GETRANGE s 0 ALL')).toBe('a');
  for (const line of ['LRANGE l 0 ALL', 'ZRANGE z 0 ALL', 'ZRANGEBYSCORE z 0 1 LIMIT 0 ALL', 'LPOP l ALL'])
    expect(await call(line)).toEqual(['a']);
  expect(await call('XRANGE x - + COUNT ALL')).toHaveLength(1);
});

it('the data of a member of a presence can be any bytes', async () => {
  const { store, client } = await aNodeWithClient();
  await client.call('MG.PRESENCE.JOIN', 'agents', 'ann', Uint8Array.of(0xff, 0));
  expect(store.presence('agents').members()).toMatchObject([{ meta: Uint8Array.of(0xff, 0) }]);
});
