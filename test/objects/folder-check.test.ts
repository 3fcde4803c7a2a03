/** A start from a data folder replaces no newer object, and an ordinary restart loses no write. */
import { afterEach, expect, it, vi } from 'vitest';
import type { MerganserNode } from '../../src/node/index.js';
import type { Objects } from '../../src/objects/objects.js';
import { engineOf } from '../../src/store/engine.js';
import { aClient, aNode, urlOf } from '../node/nodes.js';
import { optionsFor, Store, uploaded } from './a-backing-store.js';
import { md5, testFolder } from './an-object-store.js';
import { anOldState, DELAYED, HOUR, moveOn, NEWER, OLD, outage, writeOld } from './an-old-state.js';

afterEach(() => void vi.restoreAllMocks());

const tick = (node: MerganserNode) => (node.objects as Objects).tick();
const setTime = (node: MerganserNode, time: number) =>
  vi.spyOn(engineOf(node.store).replica.expiryIndex.clock, 'now').mockReturnValue(time);

async function expectInBucket(node: MerganserNode, id: string, value: unknown): Promise<void> {
  await tick(node);
  await vi.waitFor(async () => {
    const waiting = await Promise.race([
      node.objects.open('box', `users/${id}.json`),
      new Promise<void>((resolve) => setImmediate(resolve)),
    ]);
    expect(waiting?.info.etag).toBe(md5(Buffer.from(JSON.stringify(value))));
  });
}

/** Two nodes with the old documents. */
async function pair() {
  const store = new Store();
  const folders = { a: await testFolder(), b: await testFolder() };
  const start = (node: 'a' | 'b', other?: MerganserNode) =>
    aNode({ ...optionsFor(store), node, data: folders[node], stopMs: 100, ...(other && { join: [urlOf(other)] }) });
  const a = await start('a');
  const b = await start('b', a);
  await Promise.all([a.ready(), b.ready()]);
  await writeOld(a);
  await b.waitFor(a.store.token());
  return { store, start, a, b };
}

it('an ordinary restart lists the bucket, and reads no object', async () => {
  const { store, start } = await anOldState();
  store.requests.length = 0;
  const db = await aClient(urlOf(await start()));
  await db.map('users:a').increment('visits');
  expect([await db.collection('users').get('b'), store.requests]).toEqual([OLD, []]);
});

it('a node asks the store nothing if a member has run on', async () => {
  const { store, start, a, b } = await pair();
  await b.close();
  const list = vi.spyOn(store, 'list');
  await (await start('b', a)).ready();
  expect(list).not.toHaveBeenCalled();
});

it.each([false, true])('a node serves while the store fails, but refuses changes (silent: %s)', async (isSilent) => {
  const { store, start } = await anOldState();
  await moveOn(store, ['a']);
  const recover = outage(store, isSilent);
  const node = await start();
  const db = await aClient(urlOf(node));
  const users = db.collection('users');
  expect(await users.get('b')).toEqual(OLD);
  await expect(db.map('users:a').increment('visits')).rejects.toMatchObject({ code: 'BACKING_STORE_FAILED' });
  await users.set('c', { n: 1 });
  await expectInBucket(node, 'c', { n: 1 });
  recover();
  await vi.waitFor(() => db.map('users:a').increment('visits'));
  await uploaded(node);
  expect([store.json('a'), store.json('c')]).toEqual([{ ...NEWER, visits: 9 }, { n: 1 }]);
});

it('an unchecked document outlives its expiry until an embedded write is saved', async () => {
  const { store, start } = await anOldState();
  const recover = outage(store);
  const node = await start();
  node.store.map('users:a').increment('visits', 1, { ttl: HOUR });
  const expiry = engineOf(node.store).expiryTime('users:a')!;
  setTime(node, expiry - 2000);
  await vi.waitFor(async () => {
    await tick(node);
    expect(engineOf(node.store).expiryTime('users:a')).toBeGreaterThan(expiry);
  });
  recover();
  await uploaded(node);
  expect(store.json('a')).toEqual({ ...OLD, visits: 6 });
});

it('uncached documents hold no others back while the store is silent', async () => {
  const ids = Array.from({ length: 80 }, (_, index) => `d${index}`);
  const { store, start } = await anOldState();
  const node = await start();
  const recover = outage(store, true);
  for (const id of ids) node.store.map(`users:${id}`).increment('visits');
  await tick(node);
  await (await aClient(urlOf(node))).collection('users').set('new', { n: 1 });
  await expectInBucket(node, 'new', { n: 1 });
  recover();
  await uploaded(node);
  expect(ids.map((id) => store.json(id))).toEqual(ids.map(() => ({ visits: 1 })));
});

it('reading an expired document whose upload has waited names the backing store', async () => {
  const { store, start } = await anOldState(async (node) => {
    node.store.collection('users').set('a', { n: 1 }, { ttl: HOUR });
    await expect(node.backing('users').save('a')).rejects.toThrow('down');
  });
  const recover = outage(store);
  const node = await start();
  setTime(node, Date.now() + 2 * HOUR);
  const users = (await aClient(urlOf(node))).collection('users');
  await expect(users.get('a')).rejects.toMatchObject({ code: 'BACKING_STORE_FAILED' });
  recover();
  expect(await users.get('a')).toEqual({ n: 1 });
});

it('a write that the store has taken without an answer counts once after a restart', async () => {
  const { store, start } = await anOldState();
  Object.assign(store, { mayRefuse: () => true });
  let node = await start();
  const write = store.write.bind(store);
  let recover!: () => void;
  vi.spyOn(store, 'write').mockImplementationOnce(async (...request) => {
    await write(...request);
    recover = outage(store);
    throw new Error('no answer');
  });
  node.store.map('users:a').increment('visits');
  await expect(node.backing('users').save('a')).rejects.toThrow('no answer');
  node.store.map('users:a').increment('visits');
  await node.close();
  recover();
  node = await start();
  node.store.map('users:a').increment('visits');
  await uploaded(node);
  expect(store.json('a')).toEqual({ ...OLD, visits: 8 });
});

it('two nodes that start from old folders count increments on the newer object', async () => {
  const { store, start, a, b } = await pair();
  await Promise.all([a.close(), b.close()]);
  await moveOn(store);
  const first = await start('a');
  const nodes = [first, await start('b', first)];
  for (const node of nodes) {
    await node.ready();
    const db = await aClient(urlOf(node));
    await vi.waitFor(() => db.map('users:a').increment('visits'));
  }
  await first.fresh();
  await first.backing('users').save('a');
  expect(store.json('a')).toEqual({ ...NEWER, visits: 10 });
});

it('the writes of a member that stopped last count once, although its object is newer', async () => {
  const { store, start, a, b } = await pair();
  await a.close();
  b.store.map('users:a').increment('visits', 10);
  await b.backing('users').save();
  await b.close();
  const alone = await start('a');
  await alone.ready();
  const db = await aClient(urlOf(alone));
  await db.map('users:b').increment('visits');
  await expect(db.map('users:a').increment('visits')).rejects.toThrow('only if it is gone for good, evict it');
  alone.store.map('users:a').increment('visits');
  const joined = await start('b', alone);
  await joined.ready();
  await db.map('users:a').increment('visits');
  await alone.backing('users').save('a');
  expect(store.json('a')).toEqual({ ...OLD, visits: 17 });
});

it.each(['data folder', 'backup'])(
  'a restart keeps the documents that a %s had for an emptied bucket',
  async (source) => {
    const { store, start, backup } = await anOldState();
    store.objects.clear();
    const options = source === 'backup' ? { ...DELAYED, node: 'b', data: await testFolder() } : DELAYED;
    const node = await start(options);
    if (source === 'backup') await node.restore(backup());
    await node.backing('users').save('a');
    await node.close();
    expect((await start(options)).store.collection('users').get('b')).toEqual(OLD);
  },
);

it('a bucket counts as emptied although a document was saved before the check', async () => {
  const { store, start } = await anOldState();
  store.objects.clear();
  const list = vi.spyOn(store, 'list').mockRejectedValue(new Error('down'));
  const node = await start(DELAYED);
  node.store.collection('users').set('a', { n: 1 });
  await node.backing('users').save('a');
  list.mockRestore();
  await node.backing('users').save();
  expect(store.json('b')).toEqual(OLD);
});

it('a forced import outlasts the check of its document', async () => {
  const { store, start } = await anOldState();
  await moveOn(store, ['a']);
  const read = vi.spyOn(store, 'read').mockRejectedValue(new Error('down'));
  const node = await start();
  const body = JSON.stringify({ key: 'users:a', type: 'map', value: { n: { register: 1 } } });
  const force = async () => (await fetch(`${urlOf(node)}/v1/import?replace`, { method: 'POST', body })).json();
  expect(await force()).toMatchObject({ code: 'BACKING_STORE_FAILED' });
  read.mockRestore();
  await vi.waitFor(async () => expect(await force()).toMatchObject({ imported: 1 }));
  await node.backing('users').save();
  expect(store.json('a')).toEqual({ n: 1 });
});
