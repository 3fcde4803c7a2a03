/** Uploads take one request, run side by side on request, and slow the writers when they are late. */
import { createHash, randomBytes } from 'node:crypto';
import { Readable } from 'node:stream';
import { pathToFileURL } from 'node:url';
import { afterEach, expect, it, vi } from 'vitest';
import type { MerganserNode } from '../../src/node/index.js';
import { Backpressure } from '../../src/objects/buckets/backpressure.js';
import { itAtSize } from '../at-size.js';
import { aClient, aNode, urlOf } from '../node/nodes.js';
import { inFrontOf, Store, uploaded } from './a-backing-store.js';
import { plain, testFolder } from './an-object-store.js';

afterEach(() => void vi.restoreAllMocks());

const KEYS = Array.from({ length: 40 }, (_, i) => `k${i}`);
const put = (node: MerganserNode, key: string) => node.objects.put('box', key, Readable.from(Buffer.from(key)), plain);
const withSettings = (store: Store, settings: string) =>
  inFrontOf(store, { objects: [`test://box?write=unsafe&${settings}`] });

it('new and cached objects take one request each', async () => {
  const store = new Store();
  const node = await inFrontOf(store);
  for (const change of [put, put, (_: unknown, key: string) => node.objects.delete('box', key)]) {
    for (const key of KEYS) await change(node, key);
    await uploaded(node);
  }
  expect([store.requests, store.objects.size]).toEqual([Array(2 * KEYS.length).fill('write'), 0]);
});

it('changes of uncached objects read their versions while they wait for their turn', async () => {
  const store = new Store();
  for (const key of ['first', ...KEYS]) store.set(key, 'old');
  const node = await inFrontOf(store);
  await put(node, 'first');
  await uploaded(node);
  const open = store.hold();
  await put(node, 'held');
  await vi.waitUntil(() => store.requests.filter((name) => name === 'write').length === 3);
  store.requests.length = 0;
  for (const key of KEYS) await node.objects.delete('box', key);
  await vi.waitUntil(() => store.requests.length === KEYS.length);
  open();
  await uploaded(node);
  expect([store.requests, [...store.objects.keys()]]).toEqual([Array(KEYS.length).fill('info'), ['first', 'held']]);
});

it('with order=deletions, writes run side by side, and a deletion waits for them', async () => {
  const store = new Store();
  store.set('source', 'x');
  const node = await withSettings(store, 'order=deletions');
  const open = store.hold();
  for (const key of KEYS) await put(node, key);
  await node.objects.delete('box', 'source');
  await vi.waitUntil(() => store.requests.filter((name) => name === 'write').length === KEYS.length);
  await vi.waitUntil(() => node.status().objects.uploads['box']?.blocking?.held === 1);
  open();
  await uploaded(node);
  expect(store.states.map((state) => state.includes('source'))).toEqual([...KEYS.map(() => true), false]);
});

it('a writer waits while the backlog is too old, and goes on once it is uploaded', async () => {
  const store = new Store();
  const node = await withSettings(store, 'backlog=1h');
  const open = store.hold();
  await put(node, 'a');
  const wait = vi.spyOn(Backpressure.prototype, 'wait');
  await put(node, 'b');
  expect(wait).not.toHaveBeenCalled();
  const now = Date.now.bind(Date);
  vi.spyOn(Date, 'now').mockImplementation(() => now() + 3_601_000);
  const written = put(node, 'c');
  await vi.waitFor(() => expect(wait).toHaveBeenCalled());
  open();
  await written;
  await uploaded(node);
  expect([...store.objects.keys()]).toEqual(['a', 'b', 'c']);
});

it('a young backlog is late if it takes too long at the recent rate', () => {
  const queue = { waiting: 90, firstSince: Date.now() };
  const backpressure = new Backpressure(queue, 600_000);
  for (const time of [0, 6000, 12_000]) {
    vi.spyOn(performance, 'now').mockReturnValue(time);
    backpressure.noteUpload();
  }
  expect(backpressure.isLate).toBe(false);
  queue.waiting = 110;
  expect(backpressure.isLate).toBe(true);
});

it.each(['order=any', 'backlog=soon'])('%s is refused', async (setting) => {
  await expect(withSettings(new Store(), setting)).rejects.toMatchObject({ code: 'BAD_CONFIG' });
});

it('save() of a whole collection outlasts the timeout of other calls', async () => {
  const store = new Store();
  const node = await inFrontOf(store);
  node.store.collection('users', { backing: 'box' }).set('a', { n: 1 });
  const users = (await aClient(urlOf(node), { timeout: 1000 })).collection('users');
  const open = store.hold();
  const saved = users.save();
  await expect(users.save('a')).rejects.toMatchObject({ code: 'TIMEOUT' });
  open();
  await saved;
  expect(store.json('a')).toEqual({ n: 1 });
});

itAtSize.each(['known', 'unknown'])('a blob of %s length can be larger than the cache', async (length) => {
  const folder = `${await testFolder()}/blobs`;
  const node = await aNode({ objects: [pathToFileURL(folder).href], objectsMemory: 9 << 20 });
  const bytes = randomBytes(21 << 20);
  const body = length === 'known' ? bytes : (Readable.toWeb(Readable.from([bytes])) as never);
  const answer = await fetch(`${urlOf(node)}/v1/blobs`, { method: 'POST', body, duplex: 'half' } as RequestInit);
  const id = createHash('sha256').update(bytes).digest('hex');
  expect(await answer.json()).toEqual({ id, size: bytes.length });
  expect(bytes.equals(Buffer.from(await (await fetch(`${urlOf(node)}/v1/blobs/${id}`)).arrayBuffer()))).toBe(true);
  expect((await node.objects.list('blobs', { prefix: '', delimiter: '', after: '', limit: 9 })).objects).toHaveLength(
    1,
  );
});

it.each([{}, { partitions: 2 }])('an export has the documents that only the store has: %j', async (options) => {
  const store = new Store();
  for (const id of ['cached', 'changed', 'deleted', 'stored']) store.set(`users/${id}.json`, '{"n":1}');
  store.set('users/notes.txt', 'no document');
  const node = await inFrontOf(store, { ...options, objects: ['test://box?delay=1h'] });
  const users = (await aClient(urlOf(node))).collection('users');
  await users.configure({ backing: 'box' });
  await Promise.all([users.get('cached'), users.update('changed', { n: 2 }), users.delete('deleted')]);
  const exported = async (prefix: string) => {
    const lines = (await (await fetch(`${urlOf(node)}/v1/export?prefix=${prefix}`)).text()).split('\n').filter(Boolean);
    return lines
      .map((line) => JSON.parse(line))
      .map(({ key, value }) => `${key} ${value.n.register}`)
      .sort();
  };
  for (const prefix of ['', 'users:'])
    expect(await exported(prefix)).toEqual(['users:cached 1', 'users:changed 2', 'users:stored 1']);
  expect([await exported('users:s'), await users.count()]).toEqual([['users:stored 1'], 2]);
  vi.spyOn(store, 'list').mockRejectedValue(new Error('down'));
  await expect(exported('users:')).rejects.toBeInstanceOf(Error);
});

it('an export has all fields of a document that was written without its object', async () => {
  const store = new Store();
  store.set('users/a.json', '{"old":1}');
  const node = await inFrontOf(store, { objects: ['test://box?delay=1h'] });
  node.store.collection('users', { backing: 'box' });
  node.store.map('users:a').set('added', 2);
  const answer = await fetch(`${urlOf(node)}/v1/export?prefix=users:`);
  expect(JSON.parse(await answer.text()).value).toEqual({ added: { register: 2 }, old: { register: 1 } });
});

it('with order=deletions, a deletion waits for a copy that was replaced before its upload', async () => {
  const store = new Store();
  store.set('source', 'x');
  const node = await withSettings(store, 'order=deletions');
  const write = (text: string) => node.objects.put('box', 'target', Readable.from(Buffer.from(text)), plain);
  const sent = (count: number) =>
    vi.waitUntil(() => store.requests.filter((name) => name === 'write').length === count);
  const openFirst = store.hold();
  await write('v0');
  await sent(1);
  for (const text of ['v1', 'v2']) await write(text);
  const openSecond = store.hold();
  openFirst();
  await sent(2);
  await write('copy');
  await node.objects.delete('box', 'source');
  await write('v4');
  const openThird = store.hold();
  openSecond();
  await sent(3);
  await vi.waitUntil(() => node.status().objects.uploads['box']?.blocking?.held === 1 || !store.objects.has('source'));
  openThird();
  await uploaded(node);
  expect(store.states.slice(-2)).toEqual(['source,x target,v4', 'target,v4']);
});
