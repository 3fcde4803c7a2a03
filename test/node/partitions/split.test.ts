/** A restart with `repartition`. The simulator of whole nodes adds faults (property-tests/whole-nodes/split.ts). */
import { readdir } from 'node:fs/promises';
import { Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { expect, it, vi } from 'vitest';
import { markOf } from '../../../src/base/databases.js';
import type { MerganserNode, NodeOptions } from '../../../src/node/index.js';
import { Folder } from '../../../src/node/storage/disk.js';
import { run } from '../../cli/run.js';
import { aToken, SECRET } from '../access/credentials.js';
import { aClient, aFolder, aNode, atTheEnd, urlOf } from '../nodes.js';
import { partitionsOf } from './region.js';

const KEYS = ['a', 'b', 'c', 'd', 'e', 'f'];

async function split(node: MerganserNode, partitions: number, options: NodeOptions = {}): Promise<MerganserNode> {
  const same = { data: node.storage?.folder as string, listen: new URL(urlOf(node)).host, region: node.region };
  await node.close();
  return aNode({ ...same, partitions, repartition: true, ...options });
}

it('all kinds of data survive two splits', async () => {
  let node = await aNode({ data: await aFolder(), secret: SECRET });
  const db = await aClient(urlOf(node), { token: await aToken(node, 'pbx', ['admin']) });
  await node.objects.buckets.create('sounds');
  await node.objects.put('sounds', 'a', Readable.from([Buffer.from('ring')]), {
    headers: {},
    signal: new AbortController().signal,
  });
  await db.lease('pbx', '1h');
  await db.log('log').append('before');
  const { cursor } = await db.log('log').since();
  await db.log('log').append('after');
  await db.collection('calls').configure({ indexes: ['state'] });
  for (let i = 0; i < 3000; i++) node.store.set('large').add(`${i}`);
  for (const key of KEYS) {
    await db.counter(key, { scale: 2 }).increment(1.5, { id: key, ttl: '1h' });
    await db.window(`rate/${key}`, { keep: '2h' }).add(1);
    await db.bounded(`balance/${key}`, { min: 0 }).increment(2);
    await db.presence(`up/${key}`).join('call', {}, { lease: 'pbx' });
    await db.collection('calls').set(key, { state: 'up' });
  }
  for (const partitions of [2, 4]) {
    node = await split(node, partitions, { secret: SECRET });
    for (const key of KEYS) {
      expect(await db.settings(key)).toMatchObject({ scale: 2 });
      expect(await db.counter(key, { scale: 2 }).increment(1.5, { id: key })).toEqual({ duplicate: true });
      expect(await db.counter(key, { scale: 2 }).value()).toBe(1.5);
      expect(await db.ttl(key)).toBeLessThan(3_600_000);
      expect(await db.settings(`rate/${key}`)).toMatchObject({ keep: 7_200_000 });
      expect(await db.presence(`up/${key}`).count()).toBe(1);
      await db.bounded(`balance/${key}`, { min: 0 }).decrement(1, { timeoutMs: 60_000 });
    }
    expect(await db.collection('calls').count({ where: { state: 'up' } })).toBe(KEYS.length);
    expect(node.storeOf('a').collection('calls').policy().indexes).toEqual([['state']]);
    expect(await db.log('log').since(cursor)).toMatchObject({ entries: [{ value: 'after' }], missed: false });
    expect(await db.set('large').size()).toBe(3000);
    const object = await node.objects.open('sounds', 'a');
    expect(await text(object!.read(0, 4, new AbortController().signal))).toBe('ring');
  }
  await expect(db.bounded('balance/a', { min: 0 }).decrement(1, { timeoutMs: 0 })).rejects.toThrow('its value is 0');
});

it.each([{}, { exactlyOnce: true, read: 'session' as const }])('an open client with %o continues', async (options) => {
  let node = await aNode({ data: await aFolder() });
  const db = await aClient(urlOf(node), options);
  const jobs = db.collection('jobs', { indexes: ['n'] });
  let total = 0;
  db.totals('calls/').subscribe(({ sum }) => (total = sum));
  const write = (): Promise<unknown> =>
    Promise.all(KEYS.flatMap((key) => [db.counter(`calls/${key}`).increment(), db.gauge(key).add(1)]));
  await write();
  for (const partitions of [2, 4]) {
    await jobs.set(`${partitions}`, { n: partitions });
    const next = split(node, partitions);
    await node.close();
    const waiting = Promise.all([jobs.take(), db.keys('calls/'), db.counter('none').value(), write()]);
    node = await next;
    const [job, keys, none] = await waiting;
    expect([job?.id, keys.length, none]).toEqual([`${partitions}`, KEYS.length, 0]);
  }
  await expect.poll(() => total).toBe(3 * KEYS.length);
  for (const key of KEYS) await expect.poll(() => db.gauge(key).value()).toBe(3);
});

it('both layouts serve during a split, and a duplicate between them is taken back', async () => {
  const old = await aNode({ node: 'us-1', region: 'us', data: await aFolder() });
  const other = await aNode({ node: 'eu-1', region: 'eu', data: await aFolder(), join: [urlOf(old)] });
  const bill = async (node: MerganserNode): Promise<unknown> =>
    (await aClient(urlOf(node))).counter('a').increment(1, { id: 'call' });
  await (await aClient(urlOf(old))).counter('a').increment(1, { id: 'first', durable: 1 });
  const eu = await split(other, 2, { join: [urlOf(old)] });
  await Promise.all([bill(eu), bill(old)]);
  for (const node of [eu, old])
    await expect.poll(() => node.status().problems.join()).toContain('restart us-1 with --partitions 2 --repartition');
  const us = await split(old, 2, { join: [urlOf(eu)] });
  for (const node of [eu, us]) await node.fresh();
  for (const node of [eu, us]) await expect.poll(() => node.storeOf('a').counter('a').value()).toBe(2);
});

it('requests for documents of other partitions cause no errors after a split', async () => {
  const node = await aNode({ partitions: 2 });
  for (const {
    parts: { engine },
  } of partitionsOf(node).copies()) {
    engine.runBackgroundWork(performance.now(), () => false);
    engine.reservedRegister('collection home/1').set({ key: 'jobs:1', node: 'gone', incarnation: 1 });
    expect(() => engine.runBackgroundWork(performance.now() + 2000, () => false)).not.toThrow();
  }
});

it('documents keep their link to a backing store', async () => {
  const bucket = `${await aFolder()}/box`;
  const objects = [`file://${bucket}`];
  const old = await aNode({ data: await aFolder(), objects });
  for (const id of KEYS) old.store.collection('calls', { backing: 'box' }).set(id, { id });
  await old.backing('calls').save();
  const node = await split(old, 2, { objects });
  for (const id of KEYS.slice(1)) node.storeOf(`calls:${id}`).delete(`calls:${id}`);
  await node.backing('calls').save();
  expect((await readdir(bucket)).filter((name) => name.endsWith('json'))).toHaveLength(1);
  expect(await node.backing('calls').fresh('a')).toEqual({ id: 'a' });
});

it('a folder is refused without the flag, or with data that partitions cannot serve', async () => {
  const data = await aFolder();
  const node = await aNode({ data });
  node.store.collection('users', { unique: ['mail'] }).set('a', { mail: 'a' });
  node.store.register(`${markOf(2)}key`).set(1);
  await (await aClient(urlOf(node))).transaction((tx) => KEYS.forEach((key) => tx.counter(key).increment()));
  const { code, out } = await run(['upgrade-check', '--partitions', '4', '--at', urlOf(node)]);
  expect([code, out]).toEqual([1, expect.stringMatching(/"users" has a unique.*database 2.*used "a" and "b"/s)]);
  await node.close();
  const files = await readdir(data);
  await expect(aNode({ data, partitions: 4 })).rejects.toThrow('add --repartition');
  await expect(aNode({ data, partitions: 4, repartition: true })).rejects.toThrow(/unique index.*database 2/);
  expect(await readdir(data)).toEqual(files);
  await expect(aNode({ partitions: 4, repartition: true })).rejects.toThrow('--data');
  await expect(split(await aNode({ data: await aFolder(), partitions: 2 }), 3)).rejects.toThrow('a multiple');
});

it('a start completes a split that has ended after any of its renames', async () => {
  const data = await aFolder();
  const folders = [data, `${data}/threads/1`];
  for (const folder of folders) {
    const node = await aNode({ data: folder, partitions: 2 });
    for (const key of KEYS) node.storeOf(key).counter(key).increment();
    await node.close();
  }
  const rename = Reflect.get(Folder.prototype, 'rename');
  const spy = vi.spyOn(Folder.prototype, 'rename').mockImplementation(async function (this: Folder, from, to) {
    await rename.call(this, from, to);
    if (`${from} ${to}`.includes('split.')) throw new Error('killed');
  });
  atTheEnd(() => spy.mockRestore());
  await expect(aNode({ data, partitions: 4, repartition: true })).rejects.toThrow('killed');
  while (!(await readdir(data)).some((name) => name.startsWith('before-split')))
    await expect(aNode({ data, partitions: 4 })).rejects.toThrow('killed');
  spy.mockRestore();
  for (const folder of folders) {
    const next = await aNode({ data: folder, partitions: 4 });
    expect(KEYS.map((key) => next.storeOf(key).counter(key).value())).toEqual(KEYS.map(() => 1));
  }
});

it('the policy of a collection with a hash tag goes only to the partition that gets its changes', async () => {
  const whole = await aNode({ data: await aFolder() });
  whole.store.collection('{a}calls').configure({ indexes: ['state'] });
  const node = await split(whole, 4);
  const stores = [...partitionsOf(node).copies()].map(({ parts }) => parts.engine);
  expect(stores.flatMap((store) => store.reservedNames('collection/'))).toEqual(['collection/{a}calls']);
  expect(node.storeOf('a').collection('{a}calls').policy().indexes).toEqual([['state']]);
});

it('a lease that was renewed in the other layout keeps its members, and can lapse after the split', async () => {
  const old = await aNode({ region: 'us', data: await aFolder() });
  const other = await aNode({ region: 'eu', data: await aFolder(), join: [urlOf(old)] });
  old.store.lease('pbx', 600_000);
  old.store.presence('up').join('call', {}, { lease: 'pbx' });
  await other.fresh();
  const eu = await split(other, 2, { join: [urlOf(old)] });
  const { engine, driver } = eu.parts;
  const [wall, now] = [vi.spyOn(engine.replica.clock, 'wall', 'get'), vi.spyOn(driver, 'now')];
  const countAfter = (minutes: number): number => {
    wall.mockReturnValue(Date.now() + minutes * 60_000);
    return eu.storeOf('up').presence('up').count();
  };
  expect([countAfter(15), engine.lease('pbx', 600_000)]).toEqual([1, true]);
  wall.mockReset();
  await split(old, 2, { join: [urlOf(eu)] });
  await expect.poll(() => eu.status().peers[0]?.state).toBe('live');
  expect(countAfter(30)).toBe(1);
  now.mockReturnValue(performance.now() + 31_000);
  eu.parts.partitions?.step();
  expect(countAfter(30)).toBe(0);
  for (const spy of [wall, now]) spy.mockRestore();
  await expect.poll(async () => (await readdir(eu.storage!.folder)).join()).not.toContain('leases-paused');
});

it('no folder is split if that of one thread is refused', async () => {
  const data = await aFolder();
  const folders = [data, `${data}/threads/1`, `${data}/threads/2`];
  for (const [i, folder] of folders.entries()) await (await aNode({ data: folder, partitions: i < 2 ? 2 : 3 })).close();
  const files = await readdir(data, { recursive: true });
  await expect(aNode({ data, partitions: 4, repartition: true })).rejects.toThrow(/threads.2: 3 partitions/);
  expect(await readdir(data, { recursive: true })).toEqual(files);
});
