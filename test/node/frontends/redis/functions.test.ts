import { expect, it, vi } from 'vitest';
import { aCluster, aNode, urlOf } from '../../nodes.js';
import { RawClient } from './raw-client.js';
import { twoRegions } from './regions.js';

const LIBRARY = `#!lua name=visits
local function visit(keys, arguments) return redis.call('incrby', keys[1], arguments[1]) end
redis.register_function('visit', visit)
redis.register_function{ function_name = 'count', callback = function(keys) return redis.call('get', keys[1]) end,
  flags = { 'no-writes' } }`;

it('a function is loaded in one region and called in both', async () => {
  const [us, eu] = await aCluster('us', 'eu');
  const clients = [await RawClient.open(urlOf(us!)), await RawClient.open(urlOf(eu!))] as const;
  expect(await clients[0].call('FUNCTION', 'LOAD', LIBRARY)).toBe('visits');
  expect(await clients[0].call('FCALL', 'visit', '1', 'page', '2')).toBe(2);
  await eu!.waitFor(us!.store.token());
  expect(await clients[1].call('FCALL', 'VISIT', '1', 'page', '3')).toBe(5);
  expect(await clients[1].call('FCALL_RO', 'count', '1', 'page')).toBe('5');
  expect(await clients[1].call('FCALL_RO', 'visit', '1', 'page', '3')).toEqual(
    new Error('ERR Can not execute a script with write flag using *_ro command.'),
  );
  expect(await clients[1].call('FUNCTION', 'DELETE', 'visits')).toBe('OK');
  const notFound = new Error('ERR Function not found');
  await vi.waitFor(async () => expect(await clients[0].call('FCALL', 'count', '1', 'page')).toEqual(notFound));
});

it('the variables of a library keep their values until it is replaced', async () => {
  const [us, eu] = await aCluster('us', 'eu');
  const [client, other] = [await RawClient.open(urlOf(us!)), await RawClient.open(urlOf(eu!))];
  const counter = `#!lua name=counter
local n = 0
redis.register_function('next', function() n = n + 1; return n end)
redis.register_function('fail', function() n = n + 10; error('failed') end)`;
  const next = (): Promise<unknown> => client.call('FCALL', 'next', '0');
  await client.call('FUNCTION', 'LOAD', counter);
  expect([await next(), await next()]).toEqual([1, 2]);
  expect(String(await client.call('FCALL', 'fail', '0'))).toMatch('user_function:4: failed');
  await client.call('EVAL', 'return 1', '0');
  await client.call('SCRIPT', 'FLUSH');
  await other.call('FUNCTION', 'LOAD', LIBRARY);
  await vi.waitFor(async () => expect(await client.call('FCALL', 'visit', '1', 'page', '0')).toBe(0));
  expect(await next()).toBe(13);
  await client.call('FUNCTION', 'LOAD', 'REPLACE', counter);
  expect(await next()).toBe(1);
  await eu!.waitFor(us!.store.token());
  await other.call('FUNCTION', 'LOAD', 'REPLACE', counter.replace('n = 0', 'n = -1e6'));
  await vi.waitFor(async () => expect(await next()).toBe(-999_999));
});

it('an invalid library is refused, and the others stay', async () => {
  const [node] = await aCluster('us');
  const client = await RawClient.open(urlOf(node!));
  await client.call('FUNCTION', 'LOAD', LIBRARY);
  for (const [source, error] of [
    ['return 1', /Missing library metadata/],
    ['#!python name=a', /Engine 'python' not found/],
    ['#!lua', /Library name was not given/],
    ['#!lua name=a b=c', /Invalid metadata value/],
    ['#!lua name=a\nreturn 1', /No functions registered/],
    ['#!lua name=a\nredis.call("get", "k")', /attempt to call field 'call'/],
    ['#!lua name=a\nredis.register_function("f", 1)', /callback argument .* must be a function/],
    ['#!lua name=a\nredis.register_function("COUNT", function() end)', /Function COUNT already exists/],
    [LIBRARY, /Library 'visits' already exists/],
  ] as const)
    expect(String(await client.call('FUNCTION', 'LOAD', source))).toMatch(error);
  expect(await client.call('FUNCTION', 'LOAD', 'REPLACE', LIBRARY)).toBe('visits');
  expect(await client.call('FUNCTION', 'LIST', 'LIBRARYNAME', 'v*')).toHaveLength(1);
});

it('a restored backup brings its functions, and others stay', async () => {
  const [us, eu] = [await aNode(), await aNode()];
  const clients = await Promise.all([us, eu].map((node) => RawClient.open(urlOf(node))));
  await clients[0]!.call('FUNCTION', 'LOAD', LIBRARY);
  await clients[1]!.call('FUNCTION', 'LOAD', LIBRARY.replaceAll('visit', 'order').replaceAll('count', 'sum'));
  await us.restore(eu.backup());
  for (const name of ['visit', 'order']) expect(await clients[0]!.call('FCALL', name, '1', name, '1')).toBe(1);
});

it('a library that one region loads does not undo the changes of other libraries in another region', async () => {
  const { us, eu, link, synchronised } = await twoRegions();
  const [inUs, inEu] = [await RawClient.open(urlOf(us)), await RawClient.open(urlOf(eu))];
  const load = (client: RawClient, name: string, result: number): Promise<unknown> => {
    const source = `#!lua name=${name}\nredis.register_function('${name}', function() return ${result} end)`;
    return client.call('FUNCTION', 'LOAD', 'REPLACE', source);
  };
  for (const name of ['replaced', 'deleted']) await load(inUs, name, 1);
  await synchronised();
  link.cut();
  await load(inUs, 'replaced', 2);
  await inUs.call('FUNCTION', 'DELETE', 'deleted');
  await load(inEu, '__proto__', 3);
  link.heal();
  await synchronised();
  for (const client of [inUs, inEu]) {
    const results = [];
    for (const name of ['replaced', 'deleted', '__proto__']) results.push(await client.call('FCALL', name, '0'));
    expect(results).toEqual([2, new Error('ERR Function not found'), 3]);
  }
});
