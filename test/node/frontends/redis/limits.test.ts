import { expect, it } from 'vitest';
import { itAtSize } from '../../../at-size.js';
import { aClient, aNode, urlOf } from '../../nodes.js';
import { RawClient } from './raw-client.js';
import { twoRegions } from './regions.js';

itAtSize('a large job moves from a list into a sorted set with a long binary key, in all regions', async () => {
  const { us, eu, synchronised } = await twoRegions();
  const [a, b] = await Promise.all([RawClient.open(urlOf(us)), RawClient.open(urlOf(eu))]);
  const [key, job] = [Buffer.alloc(64 << 10, 0xff), 'j'.repeat(2 << 20)];
  await a.call('RPUSH', 'ready', job);
  const script = "return redis.call('zadd', KEYS[2], 1, redis.call('lpop', KEYS[1]))";
  expect(await a.call('EVAL', script, '2', 'ready', key)).toBe(1);
  expect(await a.call('SETBIT', 'active', '9000000', '1')).toBe(0);
  await synchronised();
  expect([await b.call('ZSCORE', key, job), await b.call('BITCOUNT', 'active')]).toEqual(['1', 1]);
});

it('a score is any double, in a copy, in another region, in the SDK and over HTTP', async () => {
  const { us, eu, synchronised } = await twoRegions();
  const client = await RawClient.open(urlOf(us));
  const scores = [-Infinity, Number.MAX_SAFE_INTEGER, 1.7e18, Number.MAX_VALUE, Infinity];
  for (const score of scores) await client.call('ZADD', 'first', `${score}`, `${score}`);
  await client.call('RENAME', 'first', 'z');
  await synchronised();
  const sorted = (await aClient(urlOf(eu))).sorted('z');
  expect((await sorted.range(0, 9)).map(({ score }) => score)).toEqual(scores);
  await sorted.set('last', Infinity);
  expect(await (await fetch(`${urlOf(eu)}/v1/sorted/z/last`)).json()).toBe('Infinity');
});

itAtSize('the SDK and HTTP take large keys and values', async () => {
  const url = urlOf(await aNode());
  const [key, value] = ['ä'.repeat(32 << 10), 'v'.repeat(5 << 20)];
  const register = (await aClient(url)).register<string>(key);
  await register.set(value);
  const path = `${url}/v1/registers/${key}`;
  expect((await (await fetch(path)).json()) === value).toBe(true);
  await fetch(path, { method: 'PUT', body: `"${value}!"`, headers: { 'content-type': 'application/json' } });
  expect((await register.get()) === `${value}!`).toBe(true);
});
