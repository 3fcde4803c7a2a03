/** A backup or an old data folder replaces no newer object, and an ordinary restart loses no write. */
import { cp } from 'node:fs/promises';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { afterEach, describe, expect, it, vi } from 'vitest';
import type { MerganserNode } from '../../src/node/index.js';
import type { Objects } from '../../src/objects/objects.js';
import { SavedRecords } from '../../src/objects/saved-records.js';
import { engineOf } from '../../src/store/engine.js';
import { aClient, aNode, urlOf } from '../node/nodes.js';
import { inFrontOf, optionsFor, Store, uploaded } from './a-backing-store.js';
import { md5, plain, testFolder } from './an-object-store.js';

const OLD = { city: 'Oslo', gone: 1, note: 'x', score: 10, tags: ['a', 'b'], visits: 5 };
const NEWER = { added: 1, city: 'Rome', note: 'x', score: 20, tags: ['a', 'b', 'c'], visits: 8 };
const IDS = ['a', 'b', 'c', 'd'];

afterEach(() => void vi.restoreAllMocks());

async function writeOld(node: MerganserNode): Promise<void> {
  const users = node.store.collection('users', { backing: 'box' });
  for (const id of IDS) {
    const { tags, visits, ...registers } = OLD;
    users.set(id, registers);
    node.store.map(`users:${id}`).increment('visits', visits);
    for (const tag of tags) node.store.map(`users:${id}`).add('tags', tag);
  }
  node.store.register('users:sum').set(5);
  await node.backing('users').save();
}

/** Another cluster changes all documents. */
async function moveOn(store: Store): Promise<void> {
  const node = await inFrontOf(store);
  const put = (id: string, value: unknown) =>
    node.objects.put('box', `users/${id}.json`, Readable.from(Buffer.from(JSON.stringify(value))), plain);
  const began = Date.now();
  await vi.waitUntil(() => Date.now() > began + 2, { interval: 1 });
  for (const id of IDS) await put(id, NEWER);
  await put('sum', 8);
  await uploaded(node);
  await node.close();
}

/** Returns a function that ends the outage. */
function fail(store: Store): () => void {
  const spies = (['info', 'read', 'write'] as const).map((name) =>
    vi.spyOn(store, name).mockRejectedValue(new Error('down')),
  );
  return () => spies.forEach((spy) => spy.mockRestore());
}

/** `resume` starts a node with the old state, and `restart` starts that node again. */
async function oldState(source: string, last?: (node: MerganserNode) => unknown) {
  const store = new Store();
  const start = (data: string) => inFrontOf(store, { node: 'a', data, stopMs: 100 });
  const folder = await testFolder();
  const first = await start(folder);
  await writeOld(first);
  const recover = fail(store);
  await last?.(first);
  const backup = await buffer(first.backup());
  await first.close();
  recover();
  const data = source === 'backup' ? await testFolder() : folder;
  const resume = async (): Promise<MerganserNode> => {
    const node = await start(data);
    if (source === 'backup') await node.restore(Readable.from(backup));
    return node;
  };
  return { store, resume, restart: (node: MerganserNode) => node.close().then(() => start(data)) };
}

describe.each(['backup', 'data folder'])('a document from a %s', (source) => {
  it('is compared once, and replaces a newer object only after set', async () => {
    const { store, resume } = await oldState(source);
    await moveOn(store);
    const db = await aClient(urlOf(await resume()));
    const users = db.collection('users');
    expect(await users.get('a')).toEqual(source === 'backup' ? NEWER : OLD);
    if (source !== 'backup') await users.fresh('b');
    await Promise.all([users.update('b', { city: 'Oslo' }), users.set('c', OLD)]);
    await users.save();
    expect(IDS.map((id) => store.json(id))).toEqual([NEWER, { ...NEWER, city: 'Oslo' }, OLD, NEWER]);
    store.requests.length = 0;
    await db.map('users:a').increment('visits');
    await users.save('a');
    expect(store.requests).toEqual(['write']);
  });

  it('adds its later writes to a newer object once, after an outage and a restart', async () => {
    const { store, resume, restart } = await oldState(source);
    await moveOn(store);
    const recover = fail(store);
    let node = await resume();
    await (await aClient(urlOf(node))).map('users:a').increment('visits');
    const map = node.store.map('users:a');
    map.increment('score', 2);
    map.delete('note');
    map.remove('tags', 'a');
    map.add('tags', 'd');
    node.store.expire('users:a', 3_600_000);
    node.store.collection('users').update('b', { visits: 1, score: 2 });
    node.store.map('users:c').set('city', 'Oslo');
    node.store.delete('users:d');
    node.store.register('users:sum').increment();
    const { ghosts, vv } = engineOf(node.store).replica;
    ghosts.collect(vv, vv);
    await (node.objects as Objects).tick();
    node = await restart(node);
    node.store.map('users:a').increment('visits');
    recover();
    await uploaded(node);
    expect([...IDS, 'sum'].map((id) => store.json(id))).toEqual([
      { added: 1, city: 'Rome', score: 22, tags: ['b', 'c', 'd'], visits: 10 },
      { ...NEWER, visits: 1, score: 2 },
      { ...NEWER, city: 'Oslo' },
      null,
      9,
    ]);
    expect(engineOf(node.store).expiryTime('users:a')).toBeDefined();
  });

  it('replaces a newer object if it is deleted and created again, but removes only the fields that it has', async () => {
    const { store, resume } = await oldState(source, async (node) => {
      for (const field of Object.keys(OLD)) if (field !== 'visits') node.store.map('users:c').delete(field);
    });
    await moveOn(store);
    const node = await resume();
    node.store.delete('users:a');
    node.store.map('users:a').set('x', 1);
    node.store.delete('users:b');
    node.store.map('users:b').assign(OLD);
    node.store.collection('users').update('c', { visits: 1 });
    for (const field of ['added', 'note']) node.store.map('users:d').delete(field);
    await uploaded(node);
    expect(IDS.map((id) => store.json(id))).toEqual([
      { x: 1 },
      OLD,
      { ...NEWER, visits: 1 },
      { ...NEWER, note: undefined },
    ]);
  });

  it.each(['a', 'sum'])('keeps the increments that are concurrent with its rebase (%s)', async (id) => {
    const { store, resume } = await oldState(source);
    await moveOn(store);
    const first = await resume();
    const nodes = [first, await inFrontOf(store, { node: 'b', join: [urlOf(first)] })];
    let count = 0;
    const increment = (): void => {
      for (const node of nodes) {
        if (id === 'sum') node.store.register('users:sum').increment();
        else for (const field of ['visits', 'score']) node.store.map('users:a').increment(field);
        count++;
      }
    };
    // The last step of a rebase, which the other node cannot have received yet.
    vi.spyOn(SavedRecords.prototype, 'writeUnsaved').mockImplementationOnce(function (this: SavedRecords, ...rest) {
      this.writeUnsaved(...rest);
      queueMicrotask(increment);
    });
    increment();
    await Promise.all(nodes.map((node) => node.backing('users').save(id)));
    await first.waitFor(nodes[1]!.store.token());
    await first.backing('users').save(id);
    expect([count, store.json(id)]).toEqual([4, id === 'sum' ? 12 : { ...NEWER, visits: 12, score: 24 }]);
  });

  it('spares a newer object at a node that joins later', async () => {
    const { store, resume } = await oldState(source);
    await moveOn(store);
    const second = await inFrontOf(store, { join: [urlOf(await resume())] });
    for (const id of IDS) second.store.map(`users:${id}`).increment('visits');
    await second.backing('users').save();
    for (const id of IDS) expect(store.json(id)).toEqual({ ...NEWER, visits: 9 });
  });

  it('spares a newer object if the store may refuse it, and holds nothing back if it does', async () => {
    const { store, resume } = await oldState(source, (node) => {
      vi.spyOn((node.objects as Objects).collections, 'queueUnsaved').mockResolvedValue();
      for (const id of ['a', 'refused']) node.store.collection('users').set(id, { n: 1 });
    });
    await moveOn(store);
    Object.assign(store, { mayRefuse: (key: string) => key.startsWith('users/') });
    const write = store.write.bind(store);
    vi.spyOn(store, 'write').mockImplementation((key, ...rest) =>
      key.includes('refused') ? Promise.reject(new Error('no')) : write(key, ...rest),
    );
    const node = await resume();
    await (node.objects as Objects).tick();
    await expect(node.backing('users').save('refused')).rejects.toThrow('no');
    await node.objects.put('box', 'later', Readable.from(Buffer.from('x')), plain);
    await vi.waitUntil(() => store.objects.has('later') && node.status().objects.uploads['box']?.waiting === 1);
    expect(store.json('a')).toEqual(NEWER);
  });

  it.each([false, true])('with a waiting upload loses it only to a newer object (%s)', async (hasMovedOn) => {
    const { store, resume } = await oldState(source, async (node) => {
      node.store.map('users:a').increment('visits');
      await expect(node.backing('users').save('a')).rejects.toThrow('down');
    });
    if (hasMovedOn) await moveOn(store);
    const recover = fail(store);
    const node = await resume();
    node.store.map('users:a').increment('visits');
    recover();
    await uploaded(node);
    expect(store.json('a')).toEqual(hasMovedOn ? { ...NEWER, visits: 9 } : { ...OLD, visits: 7 });
  });

  it('follows the deletion of its object only in a backup, and unless it is saved on request', async () => {
    const { store, resume } = await oldState(source, (node) => {
      vi.spyOn((node.objects as Objects).collections, 'queueUnsaved').mockResolvedValue();
      for (const id of ['a', 'new']) node.store.map(`users:${id}`).set('n', 1);
    });
    store.objects.clear();
    const node = await resume();
    node.store.map('users:b').set('n', 1);
    await node.backing('users').save('c');
    await uploaded(node);
    const kept = { ...OLD, n: 1 };
    expect(['a', 'b', 'c', 'new'].map((id) => store.json(id))).toEqual([
      ...(source === 'backup' ? [null, { n: 1 }] : [kept, kept]),
      OLD,
      { n: 1 },
    ]);
  });
});

it('a write that the store has taken without an answer counts once after a restart', async () => {
  const { store, resume, restart } = await oldState('data folder');
  Object.assign(store, { mayRefuse: () => true });
  let node = await resume();
  const write = store.write.bind(store);
  vi.spyOn(store, 'write').mockImplementationOnce(async (...request) => {
    await write(...request);
    fail(store);
    throw new Error('no answer');
  });
  node.store.map('users:a').increment('visits');
  await expect(node.backing('users').save('a')).rejects.toThrow('no answer');
  node.store.map('users:a').increment('visits');
  node = await restart(node);
  node.store.map('users:a').increment('visits');
  vi.restoreAllMocks();
  await uploaded(node);
  expect(store.json('a')).toEqual({ ...OLD, visits: 8 });
});

it('two nodes spare newer objects when both start from old folders, and ask nothing when one restarts', async () => {
  const store = new Store();
  const [a, b] = [
    { node: 'a', data: await testFolder() },
    { node: 'b', data: await testFolder() },
  ];
  let first = await inFrontOf(store, a);
  let second = await inFrontOf(store, { ...b, join: [urlOf(first)] });
  await writeOld(second);
  await first.waitFor(second.store.token());
  await second.close();
  second = await inFrontOf(store, { ...b, join: [urlOf(first)] });
  store.requests.length = 0;
  expect([await (await aClient(urlOf(second))).collection('users').get('a'), store.requests]).toEqual([OLD, []]);
  await Promise.all([first.close(), second.close()]);
  await moveOn(store);
  first = await aNode({ ...optionsFor(store), ...a });
  second = await inFrontOf(store, { ...b, join: [urlOf(first)] });
  await first.ready();
  for (const node of [first, second]) node.store.map('users:a').increment('visits');
  await second.backing('users').save('a');
  expect(store.json('a')).toEqual({ ...NEWER, visits: 10 });
});

it('a restore with partitions spares the newer object of another program', async () => {
  const store = new Store();
  const [first, second] = [await inFrontOf(store, { partitions: 2 }), await inFrontOf(store, { partitions: 2 })];
  let users = (await aClient(urlOf(first))).collection('users');
  await users.configure({ backing: 'box' });
  await users.set('a', OLD);
  await users.save();
  await second.restore(first.backup());
  store.set('users/a.json', JSON.stringify(NEWER));
  users = (await aClient(urlOf(second))).collection('users');
  await users.update('a', { n: 1 });
  await users.save();
  expect(store.json('a')).toEqual({ ...NEWER, n: 1 });
});

it('a rebase gives numbers of all kinds the values of the newer object', async () => {
  const { store, resume } = await oldState('data folder', (node) =>
    node.store.map('users:a').assign({ decimal: '1.5', float: 0.1, text: '5', padded: '01', huge: 1 - 2 ** 53 }),
  );
  await moveOn(store);
  const newer = { decimal: '2.25', float: 0.3, text: '8', padded: '002', huge: 2 ** 53 - 1, visits: 0.5, score: '1' };
  store.set('users/a.json', JSON.stringify(newer));
  const recover = fail(store);
  const node = await resume();
  node.store.map('users:a').increment('text');
  recover();
  await node.backing('users').save('a');
  expect(store.json('a')).toEqual({ ...newer, text: '9' });
});

it('a backup spares newer objects at a node that has an earlier folder of the same run', async () => {
  const [store, data, copy] = [new Store(), await testFolder(), await testFolder()];
  let node = await inFrontOf(store, { node: 'a', data });
  await (await aClient(urlOf(node))).register('early').set(1, { durable: 'disk' });
  await cp(data, copy, { recursive: true, filter: (path) => !/lock|\.next|\.sock/.test(path.slice(data.length)) });
  await writeOld(node);
  const backup = await buffer(node.backup());
  await node.close();
  await moveOn(store);
  node = await inFrontOf(store, { node: 'a', data: copy });
  await node.restore(Readable.from(backup));
  node.store.map('users:a').increment('visits');
  await uploaded(node);
  expect(store.json('a')).toEqual({ ...NEWER, visits: 9 });
});

describe('after a restart', () => {
  it('operations on cached documents ask the store nothing, and fresh asks once', async () => {
    const { store, resume } = await oldState('data folder');
    const node = await resume();
    vi.spyOn((node.objects as Objects).collections, 'queueUnsaved').mockResolvedValue();
    const db = await aClient(urlOf(node));
    store.requests.length = 0;
    await db.collection('users').get('a');
    await fetch(`${urlOf(node)}/v1/collections/users/a`);
    await db.collection('users').update('b', { n: 1 });
    await db.map('users:c').increment('visits');
    await db.collection('users').fresh('d');
    expect(store.requests).toEqual(['read']);
  });

  it.each(['one node', 'all nodes'])('of %s, saves go on when a member saves and vanishes', async (which) => {
    const store = new Store();
    const [a, b] = [
      { node: 'a', data: await testFolder(), stopMs: 100 },
      { node: 'b', data: await testFolder(), stopMs: 100 },
    ];
    let other = await inFrontOf(store, b);
    let node = await inFrontOf(store, { ...a, join: [urlOf(other)] });
    await writeOld(node);
    await other.waitFor(node.store.token());
    await node.close();
    if (which === 'all nodes') other = await other.close().then(() => aNode({ ...optionsFor(store), ...b }));
    node = await inFrontOf(store, { ...a, join: [urlOf(other)] });
    await other.ready();
    if (which === 'one node')
      await vi.waitUntil(() => (node.objects as Objects).collections.oldStates.all.length === 0);
    await other.close();
    // Stands for the save of the member, whose record has not arrived.
    await moveOn(store);
    node.store.map('users:a').increment('visits');
    await node.backing('users').save('a');
    expect(store.json('a')).toEqual({ ...OLD, visits: 6 });
  });

  it('a delayed save moves no expiry', async () => {
    const [store, data] = [new Store(), await testFolder()];
    const start = () => inFrontOf(store, { node: 'a', data, objects: ['test://box?delay=1h'] });
    let node = await start();
    await writeOld(node);
    node = await node.close().then(start);
    const [engine, keys] = [engineOf(node.store), ['users:a', 'users:uncached']];
    for (const key of keys) node.store.map(key).increment('visits', 1, { ttl: 3_600_000 });
    const expiries = keys.map((key) => engine.expiryTime(key)!);
    await (node.objects as Objects).tick();
    vi.spyOn(engine.replica.expiryIndex.clock, 'now').mockReturnValue(expiries[0]! - 4500);
    await uploaded(node);
    expect(keys.map((key) => engine.expiryTime(key))).toEqual(expiries);
  });

  it.each([false, true])(
    'documents expire in an outage, and lose writes only to newer objects (%s)',
    async (hasMovedOn) => {
      const { store, resume } = await oldState('data folder');
      if (hasMovedOn) await moveOn(store);
      const recover = fail(store);
      const node = await resume();
      const [engine, objects, ids] = [engineOf(node.store), node.objects as Objects, ['a', 'b', 'c']];
      for (const id of ids) node.store.expire(`users:${id}`, 3_600_000);
      const [expiry, clock] = [engine.expiryTime('users:c')!, vi.spyOn(engine.replica.expiryIndex.clock, 'now')];
      clock.mockReturnValue(expiry - 2000);
      for (const visits of [6, 7]) {
        for (const id of ids) node.store.map(`users:${id}`).increment('visits');
        await objects.tick();
        await objects.tick();
        expect(engine.expiryTime('users:c')).toBe(expiry);
        for (const id of ids)
          await vi.waitFor(async () => {
            const waiting = await objects.open('box', `users/${id}.json`);
            expect(waiting?.info.etag).toBe(md5(Buffer.from(JSON.stringify({ ...OLD, visits }))));
          });
      }
      node.store.expire('users:c', 7_200_000);
      clock.mockReturnValue(expiry + 1000);
      expect(node.store.type('users:a')).toBeUndefined();
      recover();
      node.store.map('users:b').increment('visits');
      await node.backing('users').save('b');
      await uploaded(node);
      expect(ids.map((id) => store.json(id))).toEqual(
        hasMovedOn
          ? [8, 9, 10].map((visits) => ({ ...NEWER, visits }))
          : [7, 8, 7].map((visits) => ({ ...OLD, visits })),
      );
    },
  );
});
