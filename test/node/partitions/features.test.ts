/** Features whose state is not only in keys continue to work when partitions move. */
import { readdir } from 'node:fs/promises';
import { GetObjectCommand, PutObjectCommand } from '@aws-sdk/client-s3';
import { Redis } from 'ioredis';
import { expect, it, vi } from 'vitest';
import { replicate } from '../../../property-tests/store/exchange.js';
import type { MerganserNode } from '../../../src/node/index.js';
import type { NodeExit } from '../../../src/node/assembly/node-exit.js';
import { engineOf } from '../../../src/store/engine.js';
import { administer, aToken, SECRET } from '../access/credentials.js';
import { aClient, aFolder, atTheEnd, urlOf } from '../nodes.js';
import { anS3Client } from '../frontends/s3/clients.js';
import { aHolder, aKeyAt, aRegion, partitionsOf, settled, storesOf } from './region.js';

const IDS = Array.from({ length: 12 }, (_, i) => `${i}`);
/** A node with this weight takes all partitions from one with the usual weight. */
const HEAVY = { weight: 1000 };

it('keys expire on time after a move, and cached values stay evictable', async () => {
  const a = await aHolder('a', undefined, { cache: ['cache:'] });
  const ttls = { '{k}soon': 500, '{k}late': 3_600_000, 'cache:{k}': 3_600_000 };
  for (const [key, ttl] of Object.entries(ttls)) a.storeOf(key).register(key).set(1, { ttl });
  const time = engineOf(a.storeOf('k')).expiryTime('{k}late');
  const b = await aHolder('b', a, { ...HEAVY, cache: ['cache:'] });
  await settled([a, b]);
  const store = engineOf(b.storeOf('k'));
  expect([store.expiryTime('{k}late'), store.register('cache:{k}').get()]).toEqual([time, 1]);
  store.replica.caches!.evict();
  await expect.poll(() => store.replica.keyCounts.total).toBe(1);
  expect(store.keys()).toEqual(['{k}late']);
});

it('the presence of a dropped copy ends with its node', async () => {
  const a = await aHolder('a');
  a.storeOf('agents').presence('agents').join('ann');
  const b = await aHolder('b', a, HEAVY);
  b.storeOf('agents').presence('agents').join('bea');
  await settled([a, b]);
  await a.close();
  await expect
    .poll(() => ['ann', 'bea'].map((name) => b.storeOf('agents').presence('agents').has(name)))
    .toEqual([false, true]);
});

it('bounded counters sell exactly their stock while partitions move', async () => {
  const nodes: MerganserNode[] = [await aHolder('a')];
  nodes.push(await aHolder('eu', nodes[0], { region: 'eu' }));
  const sold = new Map(IDS.map((id) => [`seats${id}`, 0]));
  let wanted = 0;
  const sell = (): void => {
    for (const key of sold.keys())
      for (const store of storesOf(nodes, key)) {
        if (sold.get(key)! >= wanted) continue;
        try {
          store.bounded(key, { min: 0, max: 12 }).increment();
          sold.set(key, sold.get(key)! + 1);
        } catch (error) {
          if ((error as { code?: string }).code !== 'INSUFFICIENT_RIGHTS') throw error;
        }
      }
  };
  for (const node of nodes) partitionsOf(node).onChange.add(sell);
  // The partitions move away, and then back to the first node.
  wanted = 4;
  nodes.push(await aHolder('b', nodes[0], HEAVY));
  await settled(nodes);
  wanted = 8;
  await nodes[2]!.leave();
  wanted = Infinity;
  for (const id of IDS) sold.set(`new${id}`, 0);
  const counts = (): number[] =>
    [...sold].flatMap(([key, count]) => [count, ...storesOf(nodes, key).map((store) => store.bounded(key).value())]);
  for (const node of nodes) partitionsOf(node).onChange.delete(sell);
  await vi.waitFor(() => {
    sell();
    expect(new Set(counts())).toEqual(new Set([12]));
  });
});

it('a dropped copy passes on the rights that are on their way to it', async () => {
  const [a, b] = await aRegion(['a', 'b'], { copies: 2 });
  const [stays, leaves] = [a, b].map((node) => node.storeOf('seats').bounded('seats', { min: 0 }));
  stays!.increment(12);
  await expect.poll(() => leaves!.value()).toBe(12);
  // The refusal requests rights, just before the copy makes its last write.
  const { node, parts } = partitionsOf(b).local(partitionsOf(b).of('seats'))!;
  const { exit } = node as unknown as { exit: NodeExit };
  const redirect = exit.redirectClients.bind(exit);
  vi.spyOn(exit, 'redirectClients').mockImplementationOnce(async (isMove) => {
    await redirect(isMove);
    expect(() => leaves!.decrement(3)).toThrow(expect.objectContaining({ code: 'INSUFFICIENT_RIGHTS' }));
    parts.engine.rights.run(parts.driver.now());
    const giver = engineOf(a.storeOf('seats'));
    replicate(parts.engine, giver);
    giver.rights.run(partitionsOf(a).host.driver.now());
  });
  await b.leave();
  await vi.waitFor(() => stays!.decrement(12));
});

it('rights move with their partition in a cluster that is not confirmed yet', async () => {
  const a = await aHolder('a', undefined, { join: ['http://127.0.0.1:1'], joinMs: 0 });
  partitionsOf(a).resetLost();
  await settled([a]);
  a.storeOf('stock').bounded('stock', { min: 0 }).increment(5);
  const b = await aHolder('b', a, HEAVY);
  await settled([a, b]);
  const stock = b.storeOf('stock').bounded('stock', { min: 0 });
  a.bootstrap();
  await vi.waitFor(() => stock.decrement(5));
  expect(stock.value()).toBe(0);
});

it('a cluster can be confirmed as new at a node that has given its partitions away', async () => {
  // The fixture confirms only a node without seeds.
  const a = await aHolder('a', undefined, { join: ['http://127.0.0.1:1'], joinMs: 0 });
  partitionsOf(a).resetLost();
  const b = await aHolder('b', a, HEAVY);
  await settled([a, b]);
  const sellAll = (): unknown => b.storeOf('seats').bounded('seats', { min: 0, max: 9 }).increment(9);
  expect(sellAll).toThrow(expect.objectContaining({ code: 'INSUFFICIENT_RIGHTS' }));
  a.bootstrap();
  await vi.waitFor(sellAll);
});

it('objects and blobs outlast the node that received them', async () => {
  const [a, b] = await aRegion(['a', 'b']);
  await a.objects.buckets.create('box');
  await anS3Client(a).send(new PutObjectCommand({ Bucket: 'box', Key: 'k', Body: 'object' }));
  const blob = await fetch(`${a.url}/v1/blobs`, { method: 'POST', body: 'blob' });
  await a.leave();
  const { Body } = await anS3Client(b).send(new GetObjectCommand({ Bucket: 'box', Key: 'k' }));
  expect(await Body?.transformToString()).toBe('object');
  expect(await (await fetch(`${b.url}${blob.headers.get('location')}`)).text()).toBe('blob');
});

it('documents reach their backing store across a move, and are loaded into their partitions', async () => {
  const folder = await aFolder();
  const options = { objects: [`file://${folder}/box`] };
  const setPolicy = (node: MerganserNode): void => {
    for (const copy of partitionsOf(node).copies()) copy.node.store.collection('calls', { backing: 'box' });
  };
  const files = async (): Promise<string[]> => (await readdir(`${folder}/box`)).filter((name) => name.endsWith('json'));
  const a = await aHolder('a', undefined, options);
  setPolicy(a);
  for (const id of IDS) a.storeOf(`calls:${id}`).collection('calls').set(id, { id });
  const b = await aHolder('b', a, options);
  await settled([a, b]);
  await expect.poll(files).toHaveLength(IDS.length);
  const key = aKeyAt(b, 'calls:');
  const id = key.slice('calls:'.length);
  expect(await a.backing('calls').fresh(id)).toEqual({ id });
  b.storeOf(key).delete(key);
  await a.backing('calls').save();
  expect(await files()).toHaveLength(IDS.length - 1);

  const other = await aRegion(['c', 'd'], options);
  other.forEach(setPolicy);
  expect(await other[0].backing('calls').load()).toBe(IDS.length - 1);
  expect(await (await aClient(urlOf(other[0]))).collection('calls').load()).toBe(IDS.length - 1);
  expect(other.flatMap((node) => partitionsOf(node).copies()).flatMap(({ node }) => node.store.keys())).toHaveLength(
    IDS.length - 1,
  );
  // The last node saves its last changes when it stops.
  await other[1].leave();
  other[0].storeOf(key).collection('calls').set(id, { id });
  await other[0].close();
  expect(await files()).toHaveLength(IDS.length);
});

it('a revocation ends the access to a partition that has moved', async () => {
  const a = await aHolder('a', undefined, { secret: SECRET });
  const password = await aToken(a, 'app', ['admin']);
  a.storeOf('k').register('k').set('value');
  const b = await aHolder('b', a, { ...HEAVY, secret: SECRET });
  await settled([a, b]);
  const redis = new Redis(b.url!.replace('http', 'redis'), { password, retryStrategy: () => null });
  redis.on('error', () => undefined);
  atTheEnd(() => redis.disconnect());
  expect(await redis.get('k')).toBe('value');
  await administer(a, '/v1/admin/tokens/revoke', { name: 'app' });
  await vi.waitFor(() => expect(redis.get('k')).rejects.toThrow(/closed|NOAUTH|revoked/));
});
