import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { expect, it } from 'vitest';
import type { MerganserNode } from '../../../src/node/index.js';
import { run } from '../../cli/run.js';
import { aClient, aCluster, aFolder, aNode, urlOf } from '../nodes.js';
import { aRegion } from '../partitions/region.js';
import { RawClient } from '../frontends/redis/raw-client.js';
import { expectSamples, writeSamples } from '../samples.js';

async function aBackup(node: MerganserNode): Promise<() => Readable> {
  const bytes = await buffer(node.backup());
  return () => Readable.from(bytes);
}

it('a restore counts the keys of every type that FLUSHALL has deleted, and writes them anew in all regions', async () => {
  const [us, eu] = (await aCluster('us', 'eu')) as [MerganserNode, MerganserNode];
  us.bootstrap();
  await writeSamples(await aClient(urlOf(us)), urlOf(us));
  await us.acquire((store) => store.bounded('trunk', { max: 90 }).increment(80), { timeoutMs: 60_000 });
  us.store.bounded('empty', { min: 0 }).increment();
  us.store.bounded('empty').decrement();
  const redis = await RawClient.open(urlOf(us));
  await redis.call('SELECT', '3');
  await redis.call('SET', 'other', 'database');
  const { keys } = us.status();
  const backup = await aBackup(us);
  for (const node of [us, await aNode()]) expect(await node.restore(backup())).toMatchObject({ keys, deleted: 0 });
  await redis.call('FLUSHALL');
  expect(await us.restore(backup())).toMatchObject({ deleted: keys, undeleted: 0 });
  for (const undeleted of [keys, 0])
    expect(await us.restore(backup(), { undelete: true })).toMatchObject({ deleted: 0, undeleted });
  await eu.waitFor(us.store.token(), { timeoutMs: 60_000 });
  await expectSamples(await aClient(urlOf(eu)), urlOf(eu));
  expect(['account', 'trunk'].map((key) => eu.store.bounded(key).value())).toEqual([100, 80]);
  expect(await redis.call('GET', 'other')).toBe('database');
});

it('undelete brings back the setting durableOnly, also if the counter needs a debit to reach its value', async () => {
  const node = await aNode();
  node.bootstrap();
  await node.acquire((store) => store.bounded('quota', { min: 0, initial: 10 }).decrement(4), { timeoutMs: 60_000 });
  node.store.bounded('quota', { durableOnly: true }).increment();
  const backup = await aBackup(node);
  node.store.delete('quota');
  expect(await node.restore(backup(), { undelete: true })).toMatchObject({ undeleted: 1 });
  expect([node.store.bounded('quota').value(), node.store.settings('quota')?.durableOnly]).toEqual([7, true]);
});

it('undelete leaves newer, expired and earlier deleted keys alone, and adds no default expiry', async () => {
  const node = await aNode({ ttl: { lasting: 3_600_000 } });
  const { store } = node;
  for (const key of ['changed', 'retyped', 'before', 'lasting']) store.counter(key).increment(1, { ttl: Infinity });
  store.register('brief').set(1, { ttl: 300 });
  store.set('briefs').add('a', { ttl: 300 });
  store.gauge('share').set(1);
  store.delete('before');
  const backup = await aBackup(node);
  for (const key of ['retyped', 'lasting', 'share']) store.delete(key);
  store.increment('changed');
  store.register('retyped').set('new');
  await expect.poll(() => store.type('briefs')).toBeUndefined();
  expect(await node.restore(backup())).toMatchObject({ deleted: 1 });
  expect(await node.restore(backup(), { undelete: true })).toMatchObject({ deleted: 0, undeleted: 1 });
  expect(store.keys()).toEqual(['changed', 'lasting', 'retyped']);
  expect([store.counter('changed').value(), store.ttl('lasting')]).toEqual([2, Infinity]);
  await expect(node.restore(backup(), { prefix: 'a' })).rejects.toMatchObject({ code: 'BAD_ARGUMENT' });
});

it('the command reports deleted keys, and brings back those with a prefix from all partitions', async () => {
  const [node] = await aRegion(['a', 'b']);
  const db = await aClient(urlOf(node));
  const keys = ['cart', 'my order'].flatMap((kind) => Array.from({ length: 10 }, (_, i) => `${kind}/${i}`));
  await Promise.all(keys.map((key) => db.register(key).set(1)));
  const file = join(await aFolder(), 'backup');
  await writeFile(file, node.backup());
  await Promise.all(keys.map((key) => db.delete(key)));
  const restore = async (...flags: string[]) => (await run(['restore', file, '--at', urlOf(node), ...flags])).out;
  expect(await restore()).toMatch(/20 keys stay deleted.*--undelete/);
  expect(await restore('--undelete', '--prefix', 'my order/')).toMatch(
    /wrote 10 deleted keys anew\n10 keys stay deleted/,
  );
  expect(await db.keys('')).toEqual(keys.slice(10));
});

it('undelete names the keys that were written again since their deletion, and no equal ones', async () => {
  const node = await aNode();
  const redis = await RawClient.open(urlOf(node));
  for (const key of ['user:1', 'user:2']) await redis.call('HSET', key, 'name', 'Ann', 'mail', 'a@example.com');
  const backup = await aBackup(node);
  await redis.call('FLUSHALL');
  await redis.call('HSET', 'user:2', 'seen', 'now');
  for (const undeleted of [1, 0])
    expect(await node.restore(backup(), { undelete: true })).toMatchObject({
      undeleted,
      differing: 1,
      differingKeys: ['user:2'],
    });
});

it('a new node of the same name shows no calls and agents of a backup', async () => {
  const old = await aNode({ node: 'us-1' });
  const phone = await aClient(urlOf(old));
  await Promise.all([phone.gauge('calls').set(5), phone.presence('agents').join('ann')]);
  const backup = await aBackup(old);
  const node = await aNode({ node: 'us-1' });
  await node.restore(backup());
  expect([node.store.gauge('calls').value(), node.store.presence('agents').count()]).toEqual([0, 0]);
});
