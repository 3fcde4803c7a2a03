/** Clients use a new cluster before it has restored the backup of the lost one. */
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { expect, it, vi } from 'vitest';
import type { MerganserNode, NodeOptions } from '../../src/node/index.js';
import { aClient, aFolder, urlOf } from '../node/nodes.js';
import { inFrontOf, Store, uploaded } from './a-backing-store.js';

const NEWER = { city: 'Rome', score: 20, tags: ['b'], visits: 8 };
const IDS = ['a', 'b', 'c', 'd', 'e'];

async function clientOf(node: MerganserNode) {
  const db = await aClient(urlOf(node));
  const users = db.collection('users');
  await users.configure({ backing: 'box' });
  return { db, users };
}

/** Waits until the next write is later than the backup. */
async function backUp(node: MerganserNode): Promise<Buffer> {
  const backup = await buffer(node.backup());
  const backedUpAt = Date.now();
  await vi.waitUntil(() => Date.now() > backedUpAt + 2);
  return backup;
}

/** A cluster changes all its documents after a backup, and is lost. */
async function aLostCluster(options: NodeOptions = {}, otherKeys = 0) {
  const store = new Store();
  const node = await inFrontOf(store, options);
  const { db, users } = await clientOf(node);
  for (let i = 0; i < otherKeys; i++) node.store.register(`other${i}`).set(`value ${i}`);
  for (const id of IDS) {
    await users.set(id, { city: 'Oslo', gone: 1, score: 10 }, { ttl: 3_600_000 });
    await db.map(`users:${id}`).increment('visits', 5);
    for (const tag of ['a', 'b']) await db.map(`users:${id}`).add('tags', tag);
  }
  await db.register('users:sum').set(5);
  await users.save();
  const backup = await backUp(node);
  for (const id of IDS) await users.set(id, NEWER);
  await db.register('users:sum').set(8);
  await users.save();
  await db.close();
  await node.close();
  return { store, backup };
}

it.each([
  ['a small backup', {}, 0],
  ['a large backup', {}, 30_000],
  ['a backup with partitions', { partitions: 2 }, 0],
])('%s leaves the documents in use as they are', async (_what, options, otherKeys) => {
  const { store, backup } = await aLostCluster(options, otherKeys);
  const node = await inFrontOf(store, options);
  const { db, users } = await clientOf(node);
  await users.get('a');
  await users.set('c', { x: 1 });
  await users.delete('d');
  await users.save();
  await db.map('users:b').increment('score');
  await db.map('users:c').increment('visits');
  await db.register('users:sum').increment();
  await node.restore(Readable.from(backup));
  node.storeOf('users:b').map('users:b').increment('score');
  expect(await Promise.all(['d', 'e'].map((id) => users.get(id)))).toEqual([undefined, NEWER]);
  await users.save();
  expect([...IDS, 'sum'].map((id) => store.json(id))).toEqual([
    NEWER,
    { ...NEWER, score: 22 },
    { x: 1, visits: 1 },
    null,
    NEWER,
    9,
  ]);
  expect(await db.ttl('users:a')).toEqual(await db.ttl('users:sum'));
});

it('all nodes keep what one of them has used during the restore, also after a restart', async () => {
  const { store, backup } = await aLostCluster();
  const first = await inFrontOf(store);
  const options = { node: 'b', data: await aFolder(), join: [urlOf(first)] };
  let second = await inFrontOf(store, options);
  const { db, users } = await clientOf(second);
  async function* slowly() {
    for (const id of ['a', 'b', 'c']) await db.map(`users:${id}`).increment('score');
    await users.set('d', { x: 1 });
    await db.map('users:d').increment('visits');
    await first.fresh();
    yield backup;
  }
  await first.restore(slowly());
  await second.fresh();
  await uploaded(first, second);
  await db.close();
  second = await second.close().then(() => inFrontOf(store, options));
  await uploaded(first, second);
  const ids = IDS.slice(0, 4);
  const expected = ids.map((id) => (id === 'd' ? { x: 1, visits: 1 } : { ...NEWER, score: 21 }));
  expect(ids.map((id) => store.json(id))).toEqual(expected);
  for (const node of [first, second]) expect(ids.map((id) => node.store.collection('users').get(id))).toEqual(expected);
});

it('a document that was written without its object still receives that', async () => {
  const { store, backup } = await aLostCluster();
  const node = await inFrontOf(store);
  await clientOf(node);
  const read = vi.spyOn(store, 'read').mockRejectedValue(new Error('down'));
  node.store.map('users:a').increment('visits');
  await node.restore(Readable.from(backup));
  read.mockRestore();
  await uploaded(node);
  expect(store.json('a')).toEqual({ ...NEWER, visits: 9 });
});

it('a change that only the backup has survives a read of the older object', async () => {
  const store = new Store();
  const lost = await inFrontOf(store, { stopMs: 100 });
  lost.store.collection('users', { backing: 'box' }).set('a', { city: 'Oslo' });
  await lost.backing('users').save();
  const write = vi.spyOn(store, 'write').mockRejectedValue(new Error('down'));
  lost.store.map('users:a').set('city', 'Rome');
  await expect(lost.backing('users').save()).rejects.toThrow('down');
  const backup = await buffer(lost.backup());
  await lost.close();
  write.mockRestore();
  const node = await inFrontOf(store);
  const { users } = await clientOf(node);
  expect(await users.get('a')).toEqual({ city: 'Oslo' });
  await node.restore(Readable.from(backup));
  await users.update('a', { n: 1 });
  await users.save();
  expect(store.json('a')).toEqual({ city: 'Rome', n: 1 });
});

it.each([false, true])('a second, later backup changes no document in use (during its save: %s)', async (isSaving) => {
  const store = new Store();
  const lost = await inFrontOf(store);
  await clientOf(lost);
  const backups: Buffer[] = [];
  for (const city of ['Oslo', 'Bern', 'Rome']) {
    lost.store.map('users:a').set('city', city);
    lost.store.map('users:a').increment('visits');
    await lost.backing('users').save();
    backups.push(await backUp(lost));
  }
  await lost.close();
  const node = await inFrontOf(store);
  await node.restore(Readable.from(backups[0]!));
  const { db, users } = await clientOf(node);
  await users.get('a');
  const restore = () => node.restore(Readable.from(backups[1]!));
  if (isSaving) {
    // Such a store receives the object before the saved record is written.
    Object.assign(store, { mayRefuse: () => true });
    const write = store.write.bind(store);
    vi.spyOn(store, 'write').mockImplementationOnce((...request) => restore().then(() => write(...request)));
    await users.save('a');
  } else await restore();
  await db.map('users:a').increment('visits');
  await users.save();
  expect(store.json('a')).toEqual({ city: 'Rome', visits: 4 });
});

it('a backup merges as usual if its node has run beside the cluster', async () => {
  const store = new Store();
  const [other, node] = [await inFrontOf(store), await inFrontOf(store)];
  other.store.collection('users', { backing: 'box' }).set('a', { n: 1 });
  await other.backing('users').save();
  await node.restore(Readable.from(await backUp(other)));
  await node.backing('users').fresh('a');
  for (const [i, writer] of [other, node].entries()) {
    writer.store.map('users:a').set(`by${i}`, 1);
    await writer.backing('users').save();
  }
  await node.restore(other.backup());
  await uploaded(node);
  expect(store.json('a')).toEqual({ by0: 1, by1: 1, n: 1 });
});

it.each([
  [0, 1],
  [1, 0],
])('the backups of two separated regions merge as usual (saved in the order %i, %i)', async (...order) => {
  const store = new Store();
  const regions = [await inFrontOf(store), await inFrontOf(store)] as const;
  regions[0].store.collection('users', { backing: 'box' }).set('a', { n: 1 });
  await regions[0].backing('users').save();
  await regions[1].restore(Readable.from(await backUp(regions[0])));
  await regions[1].backing('users').fresh('a');
  for (const i of order) {
    regions[i]!.store.map('users:a').set(`by${i}`, 1);
    await regions[i]!.backing('users').save();
  }
  const backups = [await backUp(regions[0]), await backUp(regions[1])];
  const node = await inFrontOf(store);
  for (const backup of backups) await node.restore(Readable.from(backup));
  await uploaded(node);
  expect(store.json('a')).toEqual({ by0: 1, by1: 1, n: 1 });
});
