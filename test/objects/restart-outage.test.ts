/** After a restart of all nodes, a document that cannot be compared with its object expires without losing writes. */
import { afterEach, expect, it, vi } from 'vitest';
import type { MerganserNode } from '../../src/node/index.js';
import type { Objects } from '../../src/objects/objects.js';
import { OldDocuments } from '../../src/objects/old-documents.js';
import type { UploadQueue } from '../../src/objects/upload-queue.js';
import { engineOf } from '../../src/store/engine.js';
import { aClient, aNode, urlOf } from '../node/nodes.js';
import { inFrontOf, optionsFor, Store, uploaded } from './a-backing-store.js';
import { md5, testFolder } from './an-object-store.js';

const ttl = 3_600_000;
const PATIENCE = { timeout: 10_000, interval: 10 };

afterEach(() => void vi.restoreAllMocks());

const tick = (node: MerganserNode) => (node.objects as Objects).tick();
const setTime = (node: MerganserNode, time: number) =>
  vi.spyOn(engineOf(node.store).replica.expiryIndex.clock, 'now').mockReturnValue(time);

/** Returns a function that ends the outage. */
function outage(store: Store, isSilent = false): () => void {
  let end!: () => void;
  const ended = new Promise<void>((resolve) => (end = resolve));
  const spies = (['info', 'read', 'write'] as const).map((name) =>
    vi.spyOn(store, name).mockImplementation(async () => {
      if (isSilent) await ended;
      throw new Error('down');
    }),
  );
  return () => {
    for (const spy of spies) spy.mockRestore();
    end();
  };
}

async function restarted(ids = ['a']) {
  const [store, data] = [new Store(), await testFolder()];
  const start = () => inFrontOf(store, { node: 'a', data, stopMs: 100 });
  const first = await start();
  first.store.collection('users', { backing: 'box' });
  for (const id of ids) first.store.map(`users:${id}`).increment('visits', 5);
  await first.backing('users').save();
  await first.close();
  return { store, start, node: await start() };
}

async function failedSave(node: MerganserNode): Promise<void> {
  await tick(node);
  await vi.waitUntil(() => (node.objects as Objects).failedUploads().some(({ key }) => key === 'users:a'), PATIENCE);
}

async function expectInBucket(node: MerganserNode, id: string, value: unknown): Promise<void> {
  await tick(node);
  await vi.waitFor(async () => {
    const waiting = await Promise.race([
      node.objects.open('box', `users/${id}.json`),
      new Promise<void>((resolve) => setImmediate(resolve)),
    ]);
    expect(waiting?.info.etag).toBe(md5(Buffer.from(JSON.stringify(value))));
  }, PATIENCE);
}

it.each(['old', 'uncached'])('%s documents hold no others back while the store is silent', async (kind) => {
  const ids = Array.from({ length: 80 }, (_, index) => `d${index}`);
  const { store, node } = await restarted(kind === 'old' ? ids : []);
  const recover = outage(store, true);
  for (const id of ids) node.store.map(`users:${id}`).increment('visits');
  await tick(node);
  await (await aClient(urlOf(node))).collection('users').set('new', { n: 1 }, { ttl });
  await expectInBucket(node, 'new', { n: 1 });
  recover();
  await vi.waitFor(() => uploaded(node), PATIENCE);
  expect(ids.map((id) => store.json(id))).toEqual(ids.map(() => ({ visits: kind === 'old' ? 6 : 1 })));
});

it.each(['set', 'update'] as const)('%s does not wait for the retry of a failed comparison', async (method) => {
  const { store, node } = await restarted();
  outage(store);
  node.store.map('users:a').increment('visits');
  await failedSave(node);
  await tick(node);
  const queue = (node.objects as Objects).collections.queues.get('box') as UploadQueue;
  // Reach the longest backoff.
  for (let count = 0; count < 7; count++) await expect(queue.uploadAndWait('users:a')).rejects.toThrow('down');
  await (await aClient(urlOf(node))).collection('users')[method]('a', { visits: 1 });
  await expectInBucket(node, 'a', { visits: 1 });
});

it.each([false, true])('a document expires while its node is stopped (silent store: %s)', async (isSilent) => {
  const { store, node, start } = await restarted();
  const recover = outage(store, isSilent);
  node.store.map('users:a').increment('visits', 1, { ttl });
  await failedSave(node);
  await node.close();
  const next = await start();
  setTime(next, Date.now() + 2 * ttl);
  expect(next.store.type('users:a')).toBeUndefined();
  recover();
  await uploaded(next);
  expect(store.json('a')).toEqual({ visits: 6 });
});

it('reading an expired document whose upload has waited names the backing store', async () => {
  const { store, node, start } = await restarted();
  const recover = outage(store);
  await (await aClient(urlOf(node))).collection('users').set('a', { n: 1 }, { ttl });
  await expectInBucket(node, 'a', { n: 1 });
  const next = await node.close().then(start);
  setTime(next, Date.now() + 2 * ttl);
  const users = (await aClient(urlOf(next))).collection('users');
  await expect(users.get('a')).rejects.toMatchObject({ code: 'BACKING_STORE_FAILED' });
  await expect(users.update('a', { n: 2 })).rejects.toMatchObject({ code: 'BACKING_STORE_FAILED' });
  recover();
  expect(await users.get('a')).toEqual({ n: 1 });
});

/** Two nodes with 5 visits. */
async function pair(isSaved = true) {
  const store = new Store();
  const folders = { a: await testFolder(), b: await testFolder() };
  const start = async (node: 'a' | 'b', other?: MerganserNode) =>
    aNode({ ...optionsFor(store), node, data: folders[node], stopMs: 100, ...(other && { join: [urlOf(other)] }) });
  const a = await start('a');
  const b = await start('b', a);
  await Promise.all([a.ready(), b.ready()]);
  if (!isSaved)
    for (const node of [a, b]) vi.spyOn((node.objects as Objects).collections, 'queueUnsaved').mockResolvedValue();
  a.store.map('users:a').increment('visits', 5);
  await b.waitFor(a.store.token());
  a.store.collection('users', { backing: 'box' });
  if (isSaved) await a.backing('users').save();
  await b.waitFor(a.store.token());
  return { store, start, a, b };
}

it.each([true, false])('an increment counts once when an earlier folder joins (saved before: %s)', async (isSaved) => {
  const { store, start, a, b } = await pair(isSaved);
  await b.close();
  a.store.register('later').set(1);
  await a.close();
  const check = vi.spyOn(OldDocuments.prototype, 'check').mockRejectedValue(new Error('down'));
  const alone = await start('a');
  await alone.ready();
  alone.store.map('users:a').increment('visits');
  alone.store.expire('users:a', ttl);
  const clock = setTime(alone, Date.now() + ttl - 2000);
  await failedSave(alone);
  await tick(alone);
  await vi.waitFor(() => expect(store.json('a')).toEqual({ visits: 6 }), PATIENCE);
  clock.mockRestore();
  const joined = await start('b', alone);
  await joined.ready();
  await tick(joined);
  await alone.waitFor(joined.store.token());
  await vi.waitUntil(() => (alone.objects as Objects).collections.oldStates.all.length === 2, PATIENCE);
  check.mockRestore();
  await alone.backing('users').save('a');
  expect(store.json('a')).toEqual({ visits: 6 });
});

it('a document whose object is newer outlives its expiry until the missing member is back', async () => {
  const { store, start, a, b } = await pair();
  a.store.map('users:a').set('city', 'Oslo', { ttl });
  await a.backing('users').save();
  await a.close();
  b.store.map('users:a').increment('visits', 10);
  await b.backing('users').save();
  await b.close();
  let alone = await start('a');
  await alone.ready();
  const engine = engineOf(alone.store);
  const expiry = engine.expiryTime('users:a')!;
  alone.store.map('users:a').increment('visits');
  setTime(alone, expiry - 2000);
  await vi.waitFor(async () => {
    await tick(alone);
    expect(engine.expiryTime('users:a')).toBeGreaterThan(expiry);
  }, PATIENCE);
  setTime(alone, expiry + 1000);
  vi.spyOn(Object.getPrototypeOf(engine.replica.expiryIndex.clock), 'now').mockReturnValue(expiry + 1000);
  await alone.close();
  const joined = await start('b');
  await joined.ready();
  expect(joined.store.type('users:a')).toBeUndefined();
  await tick(joined);
  alone = await start('a', joined);
  await alone.ready();
  await joined.ready();
  await alone.waitFor(joined.store.token());
  await uploaded(alone, joined);
  expect(store.json('a')).toEqual({ city: 'Oslo', visits: 16 });
});
