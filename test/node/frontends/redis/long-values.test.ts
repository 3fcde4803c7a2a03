/** Commands on keys with a few long values. */
import { Redis } from 'ioredis';
import { expect, it } from 'vitest';
import { aNode, atTheEnd, urlOf } from '../../nodes.js';

const COUNT = 12;
const VALUE = 'x'.repeat(1e6);

async function aClientWithLongValues(): Promise<Redis> {
  const redis = new Redis(Number(new URL(urlOf(await aNode())).port), '127.0.0.1');
  atTheEnd(() => redis.disconnect());
  for (let i = 0; i < COUNT; i++)
    await Promise.all([
      redis.hset('hash', i, VALUE),
      redis.rpush('list', VALUE),
      redis.xadd('stream', '*', 'f', VALUE),
    ]);
  return redis;
}

it('EXEC returns long replies', async () => {
  const redis = await aClientWithLongValues();
  const replies = await redis.multi().lindex('list', 0).lrange('list', 0, 3).llen('list').exec();
  expect(replies?.map(([, reply]) => reply)).toEqual([VALUE, [VALUE, VALUE, VALUE, VALUE], COUNT]);
});

it('RESTORE returns the entries of a stream whose nodes end at long values', async () => {
  const redis = await aClientWithLongValues();
  for (let i = 0; i < 150; i++) await redis.xadd('mixed', '*', 'f', 'x'.repeat(i % 140 === 3 ? 20_000 : 1));
  await redis.restore('copy', 0, await redis.dumpBuffer('mixed'));
  expect(await redis.xrange('copy', '-', '+')).toEqual(await redis.xrange('mixed', '-', '+'));
});
