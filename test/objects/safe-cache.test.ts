/** Losing a node may lose its newest writes, and nothing else. */
import { CopyObjectCommand } from '@aws-sdk/client-s3';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { DelayedLink, type MerganserNode, type NodeOptions } from '../../src/node/index.js';
import type { Objects } from '../../src/objects/objects.js';
import { engineOf } from '../../src/store/engine.js';
import { aClient, aNode, urlOf } from '../node/nodes.js';
import { inFrontOf, stateOf, Store, uploaded } from './a-backing-store.js';
import { bytesOf, inChunks, md5, plain, read, testFolder } from './an-object-store.js';
import { anS3Client } from '../node/frontends/s3/clients.js';

function put({ objects }: MerganserNode, key: string, content: string | Buffer, options = {}) {
  const bytes = Buffer.from(content);
  return objects.put('box', key, inChunks(bytes), { ...plain, size: bytes.length, ...options });
}

const textAt = async (node: MerganserNode, key: string) => (await read(node.objects as Objects, key))?.toString();
const list = (node: MerganserNode) => node.objects.list('box', { prefix: '', delimiter: '/', after: '', limit: 9 });

describe('the backing store', () => {
  it.each([1, 2])('passes only through states that a client of %i nodes has made, in their order', async (count) => {
    const store = new Store();
    const nodes = [await inFrontOf(store)];
    if (count === 2) nodes.push(await inFrontOf(store, { join: [urlOf(nodes[0]!)] }));
    await vi.waitUntil(() => count === 1 || nodes.every(({ objects }) => (objects as Objects).hasOtherUploader));
    const open = store.hold();
    const [model, states] = [new Map<string, string>(), [] as string[]];
    for (const [n, random] of bytesOf(60).entries()) {
      const [key, node] = [`k${random % 4}`, nodes[(random >> 2) % count]!];
      const deletes = random > 170 && model.delete(key);
      if (!deletes) model.set(key, `${n}`);
      await (deletes ? node.objects.delete('box', key) : put(node, key, `${n}`));
      states.push(stateOf(model));
    }
    open();
    await uploaded(...nodes);
    let at = 0;
    expect(store.states.filter((state) => (at = states.indexOf(state, at)) === -1)).toEqual([]);
    expect(store.states.at(-1)).toBe(states.at(-1));
  });

  it('receives concurrent writes side by side, and a later conditional one after them', async () => {
    const store = new Store();
    const node = await inFrontOf(store);
    const open = store.hold();
    await Promise.all([put(node, 'a', '1'), put(node, 'b', '2')]);
    await node.objects.delete('box', 'old');
    const commit = put(node, 'c', '3', { ifNoneMatch: ['*'] });
    await vi.waitFor(() => expect(node.status().objects.uploads['box']?.blocking).toEqual({ key: 'a', held: 1 }));
    await vi.waitFor(() => expect(store.requests.filter((name) => name === 'write')).toHaveLength(2));
    open();
    await commit;
    expect(store.states.at(-1)).toBe('a,1 b,2 c,3');
  });

  it('keeps the source of a move to another bucket until that has the object', async () => {
    const [target, source] = [new Store(), new Store()];
    source.set('a', '1');
    const node = await aNode({
      objects: ['to://box?write=unsafe', 'from://old?write=unsafe'],
      backingStores: { to: () => target, from: () => source },
    });
    const open = target.hold();
    await put(node, 'a', '1');
    await node.objects.delete('old', 'a');
    await vi.waitUntil(() => node.status().objects.uploads['box']?.blocking);
    expect(source.objects.size).toBe(1);
    open();
    await vi.waitUntil(() => source.objects.size === 0);
  });

  it('sends a cold object to a region once', async () => {
    const store = new Store();
    store.set('a', 'cold');
    const first = await inFrontOf(store);
    const nodes = [first, await inFrontOf(store, { join: [urlOf(first)] })];
    await vi.waitUntil(() => nodes.every(({ objects }) => (objects as Objects).hasOtherUploader));
    expect(await Promise.all(nodes.map((node) => textAt(node, 'a')))).toEqual(['cold', 'cold']);
    expect(store.requests.filter((name) => name === 'read')).toHaveLength(1);
  });

  it.each(['through', 'behind'])('receives a blob once with write=%s', async (mode) => {
    const store = new Store();
    const node = await inFrontOf(store, {
      objects: [`test://blobs?write=${mode}`],
      ...(mode === 'through' && { data: await testFolder() }),
    });
    for (let n = 0; n < 2; n++) await fetch(`${urlOf(node)}/v1/blobs`, { method: 'POST', body: 'same' });
    expect(store.states).toHaveLength(1);
  });
});

describe('a listing', () => {
  it('has the time of HEAD, ends outdated objects, and has no deleted folder', async () => {
    const store = new Store();
    const node = await inFrontOf(store);
    // A time of whole seconds would count as rounded by the store.
    let modified = 0;
    while (modified % 1000 === 0) ({ modified } = await put(node, 'a', '1'));
    await uploaded(node);
    for (const key of ['changed', 'gone', 'empty/1', 'full/1', 'full/2']) store.set(key, 'old');
    for (const key of ['changed', 'gone']) await textAt(node, key);
    store.set('changed', 'new');
    store.objects.delete('gone');
    vi.spyOn(store, 'delete').mockRejectedValue(new Error('down'));
    for (const key of ['empty/1', 'full/1']) await node.objects.delete('box', key);
    expect(await list(node)).toMatchObject({ objects: [{ modified }, { key: 'changed' }], prefixes: ['full/'] });
    expect([await textAt(node, 'changed'), await textAt(node, 'gone')]).toEqual(['new', undefined]);
    vi.restoreAllMocks();
  });
});

describe('a full cache', () => {
  it('slows small uploads, and passes a large one on only if it is intact', async () => {
    const store = new Store();
    const node = await inFrontOf(store, { objectsMemory: 5 << 20 });
    await Promise.all([1, 2, 3].map((n) => put(node, `k${n}`, bytesOf(3 << 20, n))));
    const large = bytesOf(13 << 20);
    const checkMd5 = (): void => {
      throw new Error('wrong MD5');
    };
    await expect(put(node, 'damaged', large, { checkMd5 })).rejects.toThrow('wrong MD5');
    expect((await put(node, 'large', large)).etag).toBe(md5(large));
    expect([...store.objects.keys()].sort()).toEqual(['k1', 'k2', 'k3', 'large']);
    expect((await read(node.objects as Objects, 'large'))?.equals(large)).toBe(true);
  });

  it('passes parts on to a folder', async () => {
    const node = await aNode({ objects: [`file://${await testFolder()}/box`], objectsMemory: 1 << 20 });
    const { uploads } = node.objects;
    const { id } = await uploads.create('box', 'k', {});
    const parts = [1, 2, 3].map((n) => bytesOf(700_000, n));
    for (const [i, part] of parts.entries())
      await uploads.putPart('box', id, i + 1, inChunks(part), { ...plain, size: part.length });
    await uploads.complete('box', id, await uploads.parts('box', id), {});
    expect((await read(node.objects as Objects, 'k'))?.equals(Buffer.concat(parts))).toBe(true);
  });
});

describe('a document that is not cached', () => {
  const ANN = { name: 'Ann', visits: 5 };
  async function withUsers(ids: string, options?: NodeOptions): Promise<[MerganserNode, Store]> {
    const store = new Store();
    for (const id of ids) store.set(`users/${id}.json`, JSON.stringify(ANN));
    const node = await inFrontOf(store, options);
    await (await aClient(urlOf(node))).collection('users').configure({ backing: 'box' });
    return [node, store];
  }

  it.each([1, 2])('is loaded for the SDK and HTTP, with %i partitions', async (partitions) => {
    const [node, store] = await withUsers('abcdefgh', { partitions });
    const db = await aClient(urlOf(node));
    const users = db.collection('users');
    const send = (method: string, path: string, body?: object, headers = {}) =>
      fetch(`${urlOf(node)}/v1/${path}`, { method, headers, body: JSON.stringify(body) });
    expect(await Promise.all([users.get('a'), users.set('a', { n: 1 }), users.get('none')])).toEqual([
      ANN,
      undefined,
      undefined,
    ]);
    await Promise.all([
      db.map('users:b').increment('visits'),
      users.update('c', { visits: 6 }),
      users.delete('d'),
      users.set('e', { n: 1 }),
    ]);
    await send('POST', 'maps/users:f/visits', { increment: 1 });
    expect((await send('PUT', 'collections/users/g', { n: 1 }, { 'if-none-match': '*' })).status).toBe(412);
    expect(await (await send('GET', 'collections/users/h')).json()).toEqual(ANN);
    expect(await users.get('d')).toBeUndefined();
    await users.save();
    const visited = { ...ANN, visits: 6 };
    expect(Array.from('abcdefg', (id) => store.json(id))).toEqual([
      { n: 1 },
      visited,
      visited,
      null,
      { n: 1 },
      visited,
      ANN,
    ]);
  });

  it('is not taken for absent while the store fails', async () => {
    const [node, store] = await withUsers('a');
    vi.spyOn(store, 'read').mockRejectedValue(new Error('down'));
    const map = (await aClient(urlOf(node))).map('users:a');
    for (const call of [() => map.get('name'), () => map.increment('visits')])
      await expect(call()).rejects.toMatchObject({ code: 'BACKING_STORE_FAILED' });
    expect(node.store.type('users:a')).toBeUndefined();
  });

  it('keeps its content under embedded writes, also right after its expiry, and keeps its sets', async () => {
    const [node, store] = await withUsers('a');
    const map = node.store.map('users:a');
    const clock = vi.spyOn(engineOf(node.store).replica.expiryIndex.clock, 'now');
    for (const day of [1, 2]) {
      map.increment('visits');
      map.add('days', `${day}`);
      node.store.expire('users:a', 3_600_000);
      await node.backing('users').save('a');
      clock.mockReturnValue(Date.now() + day * 86_400_000);
    }
    expect(store.json('a')).toEqual({ ...ANN, visits: 7, days: ['1', '2'] });
    await (await aClient(urlOf(node))).map('users:a').add('days', '3');
    expect(map.get('days')).toEqual(['1', '2', '3']);
  });

  it('keeps an embedded write beyond its expiry while the store fails', async () => {
    const [node, store] = await withUsers('a');
    const failing = vi.spyOn(store, 'read').mockRejectedValue(new Error('down'));
    node.store.map('users:a').increment('visits', 1, { ttl: 3_600_000 });
    const engine = engineOf(node.store);
    const [expiry, clock] = [engine.expiryTime('users:a')!, vi.spyOn(engine.replica.expiryIndex.clock, 'now')];
    for (const offset of [-2000, -1000, 1000]) {
      clock.mockReturnValue(expiry + offset);
      await (node.objects as Objects).tick();
    }
    failing.mockRestore();
    await uploaded(node);
    expect(store.json('a')).toEqual({ ...ANN, visits: 6 });
  });

  it('keeps the number of a register under an embedded increment', async () => {
    const [node, store] = await withUsers('');
    for (const id of 'ab') store.set(`users/${id}.json`, '500');
    node.store.register('users:a').increment();
    node.store.register('users:b').set(1);
    await node.backing('users').save();
    expect([store.json('a'), store.json('b')]).toEqual([501, 1]);
  });

  it.each([
    ['', ANN],
    ['?replace', { visits: 5 }],
  ])('exists for an import%s, whose counters do not count twice', async (query, expected) => {
    const [[node, store], source] = [await withUsers('a'), await aNode()];
    source.store.map('users:a').increment('visits', 5);
    await fetch(`${urlOf(node)}/v1/import${query}`, {
      method: 'POST',
      body: await (await fetch(`${urlOf(source)}/v1/export`)).text(),
    });
    await node.backing('users').save('a');
    expect(store.json('a')).toEqual(expected);
  });

  it('is saved with one request for all writes within the delay', async () => {
    const [node, store] = await withUsers('', { objects: ['test://box?delay=1h'] });
    const users = (await aClient(urlOf(node))).collection('users');
    for (let n = 1; n <= 6; n++) {
      await users.set('a', { n });
      await (node.objects as Objects).tick();
      if (n % 3 === 0) await uploaded(node);
    }
    expect([store.requests, store.json('a')]).toEqual([['write', 'write'], { n: 6 }]);
  });

  it('counts the increments of two regions that load it, and is fresh in both', async () => {
    const [us, store] = await withUsers('a', { region: 'us' });
    const link = new DelayedLink({ oneWayMs: 20 });
    onTestFinished(() => link.close());
    const eu = await inFrontOf(store, { region: 'eu', advertise: [], join: [await link.urlTo(us.url)] });
    const clients = await Promise.all([us, eu].map((node) => aClient(urlOf(node))));
    await Promise.all(clients.map((db) => db.map('users:a').increment('visits')));
    for (const node of [us, eu]) expect(await node.backing('users').fresh('a')).toEqual({ ...ANN, visits: 7 });
  });

  it('replaces no later object when a cluster of two nodes restores it', async () => {
    const [old, store] = await withUsers('', { objects: ['test://box?delay=1h'] });
    const ids = Array.from('abcdefgh');
    const users = (await aClient(urlOf(old))).collection('users');
    for (const id of ids) await users.set(id, { n: 1 });
    const backup = await buffer(old.backup());
    await old.close();
    const first = await inFrontOf(store);
    const second = await inFrontOf(store, { join: [urlOf(first)] });
    for (const id of ids) store.set(`users/${id}.json`, '{"n":2}');
    await first.restore(Readable.from(backup));
    await second.waitFor(first.store.token());
    await uploaded(first, second);
    expect(ids.map((id) => store.json(id))).toEqual(ids.map(() => ({ n: 2 })));
  });
});

it.each([1, 2])('a backup with %i partitions has the bytes that no backing store has', async (partitions) => {
  const [first, second] = [await aNode({ partitions }), await aNode({ partitions })];
  await Promise.all([first.ready(), second.ready()]);
  const bytes = bytesOf(5 << 20);
  await first.objects.buckets.create('box');
  await put(first, 'a', bytes);
  const { merganserBackup, lacksObjectBytes } = await second.restore(first.backup());
  expect([merganserBackup, lacksObjectBytes]).toEqual([3, undefined]);
  expect((await read(second.objects as Objects, 'a'))?.equals(bytes)).toBe(true);
});

it('a copy keeps the tags that the node knows while the store does not tell them', async () => {
  const down = (): Promise<never> => Promise.reject(new Error('down'));
  const node = await inFrontOf(Object.assign(new Store(), { tags: { get: down, set: down } }));
  const headers = { 'x-amz-tagging': 'k=v' };
  await put(node, 'a', '1', { headers });
  await uploaded(node);
  await anS3Client(node).send(new CopyObjectCommand({ Bucket: 'box', Key: 'b', CopySource: 'box/a' }));
  expect((await node.objects.open('box', 'b'))?.info.headers).toEqual(headers);
});
