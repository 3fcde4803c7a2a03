/** The deletion of a bounded counter would erase the deposits of a member that is cut off. */
import { Redis } from 'ioredis';
import { expect, it, onTestFinished } from 'vitest';
import { createTestCluster } from '../../../src/testing/index.js';

it('a deletion is refused in every interface, unless it is forced', async () => {
  const cluster = await createTestCluster({ regions: ['us', 'eu'] });
  const [db, redis] = [cluster.client('us'), new Redis(cluster.redisUrl('us'))];
  onTestFinished(() => (redis.disconnect(), cluster.close()));
  const balance = db.bounded('balance', { min: 0 });
  await Promise.all([balance.increment(5), db.bounded('old', { min: 0 }).increment(1), redis.set('a', 1)]);
  await cluster.converged();
  cluster.cut('eu');
  await cluster.client('eu').bounded('balance').increment(70);
  await expect.poll(() => db.status().unreachable).toEqual(['eu']);

  for (const remove of [() => balance.delete(), () => db.delete('balance')])
    await expect(remove()).rejects.toMatchObject({
      code: 'MEMBER_DOWN',
      message: expect.stringContaining('forceDelete'),
    });
  for (const command of [['DEL', 'a', 'balance'], ['MSET', 'a', '2', 'balance', '1'], ['FLUSHALL']])
    await expect(redis.call(...(command as [string]))).rejects.toThrow('would erase');
  const url = `${cluster.url('us').replace('ws', 'http')}/v1/keys/balance`;
  expect((await fetch(url, { method: 'DELETE' })).status).toBe(409);
  await db.bounded('old').forceDelete();

  cluster.heal();
  await cluster.converged();
  expect([await db.keys(''), await balance.value(), await redis.get('a')]).toEqual([['a', 'balance'], 75, '1']);
  await balance.delete();
  expect(await db.keys('')).toEqual(['a']);
});
