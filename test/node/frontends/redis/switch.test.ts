/** What a telephone switch needs of the front ends: leases, logs, decimals, and honest subscriptions. */
import { once } from 'node:events';
import { expect, it } from 'vitest';
import { createTestCluster } from '../../../../src/testing/index.js';
import { aToken, SECRET } from '../../access/credentials.js';
import { aClient, aNode, atTheEnd, urlOf } from '../../nodes.js';
import { aKeyAt, aRegion } from '../../partitions/region.js';
import { httpTo } from '../rest/http.js';
import { RawClient } from './raw-client.js';

async function redisAt(url: string) {
  const client = await RawClient.open(url);
  return Object.assign((line: string) => client.call(...line.split(' ')), { client });
}

async function twoRegions() {
  const cluster = await createTestCluster({ regions: ['us', 'eu'] });
  atTheEnd(() => cluster.close());
  return { cluster, us: await redisAt(cluster.redisUrl('us')), eu: await redisAt(cluster.redisUrl('eu')) };
}

it('Redis, the SDK and HTTP share a lease, and end each other’s members', async () => {
  const { cluster, us, eu } = await twoRegions();
  const [calls, http] = [cluster.client('eu').presence('calls'), httpTo(cluster.url('eu'))];
  let shown = '';
  calls.subscribe((members) => (shown = members.map(({ member, meta }) => member + JSON.stringify(meta)).join()));
  expect(String(await us('mg.presence.join calls a lease pbx'))).toMatch(/lease "pbx" does not exist/);
  expect([await us('mg.lease pbx 600000'), await us('mg.presence.join calls a data lease pbx')]).toEqual([0, 1]);
  await cluster.converged();
  await calls.join('b', [1], { lease: 'pbx' });
  await http('PUT /v1/presences/calls/c?lease=pbx', '{"n":1}');
  await http('PUT /v1/presences/calls/d?lease=pbx');
  await cluster.kill('us');
  await expect.poll(() => shown).toBe('a"data",b[1],c{"n":1},d{}');
  await calls.leave('a');
  await http('DELETE /v1/presences/calls/b');
  expect([await eu('mg.presence.leave calls c'), await eu('mg.presence.leave calls c')]).toEqual([1, 1]);
  expect((await http('PUT /v1/leases/pbx?ttl=1h')).status).toBe(204);
  cluster.clock.advance(1_800_000);
  expect([await eu('mg.presence.has calls c'), await eu('mg.presence.has calls d')]).toEqual([0, 1]);
  cluster.clock.advance(1_800_000);
  await expect.poll(() => shown).toBe('');
});

it('a lease serves all partitions from the moment it is created', async () => {
  const nodes = await aRegion(['a', 'b'], { partitions: 2 });
  const [db, redis] = [await aClient(urlOf(nodes[0])), await redisAt(urlOf(nodes[0]))];
  const keys = nodes.map((node) => aKeyAt(node));
  const counts = [0, 0];
  for (const [i, key] of keys.entries()) db.presence(key).subscribeCount((count) => (counts[i] = count));
  expect([await db.lease('sdk', '10m'), await db.lease('sdk', '10m')]).toEqual([false, true]);
  await Promise.all(keys.map((key) => db.presence(key).join('x', {}, { lease: 'sdk' })));
  await redis(`mg.lease ${keys[0]} 600000`);
  expect(await (await redisAt(urlOf(nodes[1])))(`mg.presence.join ${keys[1]} y lease ${keys[0]}`)).toBe(2);
  await expect.poll(() => counts).toEqual([1, 2]);
  const http = httpTo(urlOf(nodes[1]));
  const listed = [{ name: 'sdk', ttl: expect.closeTo(600_000, -5.5) as number }];
  expect([await db.leases('s'), (await http('GET /v1/leases?prefix=s')).json]).toEqual([listed, listed]);
  await http('DELETE /v1/leases/sdk');
  await expect.poll(() => counts).toEqual([0, 1]);
  expect(await db.leases()).toMatchObject([{ name: keys[0] }]);
});

it('a transaction at another node finds a lease whose creation was confirmed', async () => {
  const nodes = await aRegion(['a', 'b'], { partitions: 2, flushMs: 20 });
  const [a, b] = [await redisAt(urlOf(nodes[0])), await redisAt(urlOf(nodes[1]))];
  for (let i = 1; i <= 5; i++) {
    const lease = aKeyAt(nodes[0], `pbx${i}-`);
    await b('multi');
    await b(`mg.presence.join ${aKeyAt(nodes[1])} ${i} lease ${lease}`);
    expect([await a(`mg.lease ${lease} 600000`), await b('exec')]).toEqual([0, [i]]);
  }
});

it('a lease needs the permission of a key with its name', async () => {
  const node = await aNode({ secret: SECRET });
  node.store.lease('theirs', '1h');
  const token = await aToken(node, 'pbx', ['read:calls', 'write:calls', 'write:mine']);
  const [db, redis] = [await aClient(urlOf(node), { token }), await redisAt(urlOf(node))];
  await redis(`auth ${token}`);
  for (const line of [
    'mg.lease theirs 0',
    'mg.presence.join calls a lease theirs',
    'mg.presence.join other a lease mine',
  ])
    expect(String(await redis(line))).toContain('NOPERM');
  await expect(db.lease('theirs', 0)).rejects.toMatchObject({ code: 'NOT_ALLOWED' });
  await expect(db.presence('calls').join('a', {}, { lease: 'theirs' })).rejects.toMatchObject({ code: 'NOT_ALLOWED' });
  await expect(db.leases()).rejects.toMatchObject({ code: 'NOT_ALLOWED' });
  await db.lease('mine', '1h');
  expect(await redis('mg.presence.join calls a lease mine')).toBe(1);
});

it('Redis clients use capped logs, and the decimals, days and series of windows', async () => {
  const now = Date.UTC(2030, 0, 1, 12);
  const cluster = await createTestCluster({ regions: ['us'], now });
  atTheEnd(() => cluster.close());
  const redis = await redisAt(cluster.redisUrl('us'));
  for (const at of [1, 2, 3]) await redis(`mg.log.append last call${at} cap 2 at ${at}`);
  expect([await redis('mg.log.last last'), await redis('mg.log.size last')]).toEqual([
    [
      [2, 'call2'],
      [3, 'call3'],
    ],
    2,
  ]);
  expect(String(await redis('mg.window.add revenue 0.5'))).toContain('SCALE 2');
  await redis('mg.window.add revenue 19.83 scale 2');
  await redis(`mg.window.add revenue 0.07 scale 2 at ${now - 1}`);
  expect([await redis('mg.window.today revenue UTC scale 2'), await redis('mg.window.sum revenue 3600000')]).toEqual([
    '19.90',
    1990,
  ]);
  expect(await redis('mg.window.series revenue 7200000 3600000 scale 2')).toEqual([
    [now - 3_600_000, '0.07'],
    [now, '19.83'],
  ]);
});

it.each(['lpush', 'rpush'])('%s merges in the order of time', async (push) => {
  const { cluster, us, eu } = await twoRegions();
  cluster.cut('eu');
  for (const [redis, items] of [
    [us, '1 2 3'],
    [eu, '4'],
    [us, '5'],
  ] as const) {
    await redis(`${push} list ${items}`);
    cluster.clock.advance(10);
  }
  cluster.heal();
  await cluster.converged();
  expect(String(await eu('lrange list 0 -1'))).toBe(push === 'lpush' ? '5,4,3,2,1' : '1,2,3,4,5');
});

it('a subscriber gets the messages of a cut, and is disconnected only if they are too many', async () => {
  const { cluster, us, eu } = await twoRegions();
  await eu('subscribe calls');
  const duringCut = async (...lines: string[]) => {
    await cluster.converged();
    cluster.cut('eu');
    await expect.poll(() => cluster.node('us').parts.engine.commands.unreachableRegions()).toEqual(['eu']);
    for (const line of lines) await us(line);
    cluster.heal();
    await cluster.converged();
  };
  const large = `publish other ${'x'.repeat(1e6)}`;
  await duringCut('publish calls first', large, large, large);
  expect(await eu.client.reply()).toEqual(['message', 'calls', 'first']);
  await Promise.all([once(eu.client.socket, 'close'), duringCut('publish calls second', ...Array(5).fill(large))]);
});
