/** A restore compares each document with its object before a client can see it. */
import { afterEach, describe, expect, it, vi } from 'vitest';
import type { MerganserNode } from '../../src/node/index.js';
import { engineOf } from '../../src/store/engine.js';
import { extent } from '../../property-tests/runs.js';
import { aClient, urlOf } from '../node/nodes.js';
import { inFrontOf, Store, uploaded } from './a-backing-store.js';
import { testFolder } from './an-object-store.js';
import { anOldState, backUp, DELAYED, HOUR, IDS, moveOn, NEWER, OLD, outage, writeOld } from './an-old-state.js';

afterEach(() => void vi.restoreAllMocks());

const cached = (node: MerganserNode, ids = IDS) =>
  ids.map((id) => node.storeOf(`users:${id}`).collection('users').get(id));

async function clientOf(node: MerganserNode) {
  const db = await aClient(urlOf(node));
  const users = db.collection('users');
  await users.configure({ backing: 'box' });
  return { db, users };
}

describe.each(['backup', 'data folder'])('a %s', (source) => {
  async function oldState(last?: (node: MerganserNode) => unknown) {
    const { store, backup, start } = await anOldState(last);
    const resume = async (): Promise<MerganserNode> => {
      if (source !== 'backup') return start(DELAYED);
      const node = await inFrontOf(store);
      await node.restore(backup());
      return node;
    };
    return { store, resume };
  }

  it('shows no document whose object is newer or deleted, not even to embedded calls', async () => {
    const { store, resume } = await oldState();
    await moveOn(store, ['a', 'sum']);
    store.set('users/b.json', '{"by":"another program"}');
    store.objects.delete('users/c.json');
    const node = await resume();
    expect(cached(node)).toEqual([NEWER, { by: 'another program' }, undefined, OLD]);
    for (const id of ['a', 'd']) node.store.map(`users:${id}`).increment('visits');
    node.store.map('users:a').delete('added');
    node.store.map('users:d').add('tags', 'z');
    node.store.register('users:sum').increment();
    await uploaded(node);
    expect([...IDS, 'sum'].map((id) => store.json(id))).toEqual([
      { ...NEWER, added: undefined, visits: 9 },
      { by: 'another program' },
      null,
      { ...OLD, tags: ['a', 'b', 'z'], visits: 6 },
      9,
    ]);
  });

  it.each([false, true])('loses unsaved changes only to newer objects (waiting uploads: %s)', async (isWaiting) => {
    const { store, resume } = await oldState(async (node) => {
      for (const id of ['a', 'b', 'new', 'taken']) node.store.map(`users:${id}`).increment('visits');
      for (const id of ['c', 'd']) node.store.delete(`users:${id}`);
      for (const id of isWaiting ? [...IDS, 'new', 'taken'] : [])
        await expect(node.backing('users').save(id)).rejects.toThrow('backing store');
    });
    await moveOn(store, ['b', 'd', 'taken']);
    const node = await resume();
    await uploaded(node);
    const [ids, expected] = [
      [...IDS, 'new', 'taken'],
      [{ ...OLD, visits: 6 }, NEWER, null, NEWER, { visits: 1 }, NEWER],
    ];
    expect(ids.map((id) => store.json(id))).toEqual(expected);
    const { users } = await clientOf(node);
    expect(await Promise.all(ids.map(async (id) => (await users.get(id)) ?? null))).toEqual(expected);
  });

  it('adds the object to a document that was written without it', async () => {
    const { store, resume } = await oldState((node) => node.store.map('users:cold').increment('visits'));
    store.set('users/cold.json', JSON.stringify(OLD));
    Object.assign(store.objects.get('users/cold.json')!.info, { modified: Date.now() - HOUR });
    await uploaded(await resume());
    expect(store.json('cold')).toEqual({ ...OLD, visits: 6 });
  });

  it('keeps the expiries of documents, which delete no objects', async () => {
    let expiry: number | undefined;
    const { store, resume } = await oldState((node) => {
      node.store.expire('users:a', HOUR);
      expiry = engineOf(node.store).expiryTime('users:a');
    });
    const node = await resume();
    await uploaded(node);
    expect(IDS.map((id) => engineOf(node.store).expiryTime(`users:${id}`))).toEqual([expiry, ...Array(3)]);
    vi.spyOn(engineOf(node.store).replica.expiryIndex.clock, 'now').mockReturnValue(expiry! + 1000);
    await node.backing('users').save();
    expect([cached(node)[0], store.json('a')]).toEqual([undefined, OLD]);
  });

  it('refills an emptied bucket', async () => {
    const { store, resume } = await oldState((node) => node.store.map('users:new').set('n', 1));
    store.objects.clear();
    const node = await resume();
    await uploaded(node);
    await node.backing('users').save();
    expect([...IDS, 'sum', 'new'].map((id) => store.json(id))).toEqual([OLD, OLD, OLD, OLD, 5, { n: 1 }]);
  });
});

it('a restore reports unsaved changes that it leaves out, deleted objects and emptied buckets', async () => {
  const { store, backup } = await anOldState((node) => {
    for (const id of ['a', 'b', 'c']) node.store.map(`users:${id}`).increment('visits');
  });
  await moveOn(store, ['a']);
  store.objects.delete('users/d.json');
  const node = await inFrontOf(store);
  await (await clientOf(node)).users.get('b');
  const summary = await node.restore(backup());
  expect([summary.skippedDocuments, summary.skippedKeys?.toSorted(), summary.deleted]).toEqual([
    2,
    ['users:a', 'users:b'],
    1,
  ]);
  expect(cached(node)).toEqual([NEWER, OLD, { ...OLD, visits: 6 }, undefined]);
  expect(await node.restore(backup())).not.toHaveProperty('skippedDocuments');
  expect((await (await inFrontOf(new Store())).restore(backup())).unstoredCollections).toEqual(['users']);
});

it('undelete writes the documents whose objects are deleted, and spares those that have only left the cache', async () => {
  const store = new Store();
  const node = await inFrontOf(store);
  await writeOld(node);
  const backup = await backUp(node);
  node.store.collection('users').set('a', NEWER, { ttl: HOUR });
  node.store.delete('users:b');
  await node.backing('users').save();
  vi.spyOn(engineOf(node.store).replica.expiryIndex.clock, 'now').mockReturnValue(Date.now() + 2 * HOUR);
  expect(await node.restore(backup(), { undelete: true })).toMatchObject({ undeleted: 1 });
  await uploaded(node);
  expect([store.json('a'), store.json('b')]).toEqual([NEWER, OLD]);
});

it('a restore merges nothing while the store fails, and can be repeated', async () => {
  const { store, backup } = await anOldState((node) => {
    node.store.register('plain').set(1);
    node.store.map('users:a').increment('visits');
  });
  const node = await inFrontOf(store);
  vi.spyOn(store, 'read').mockRejectedValueOnce(new Error('down'));
  await expect(node.restore(backup())).rejects.toMatchObject({ code: 'BACKING_STORE_FAILED' });
  expect(node.store.register('plain').get()).toBeUndefined();
  await node.restore(backup());
  expect([node.store.register('plain').get(), ...cached(node)]).toEqual([1, { ...OLD, visits: 6 }, OLD, OLD, OLD]);
});

const LARGE = [['a large backup', {}, 1500]];

it.each([['a small backup', {}, 0], ...extent([], LARGE, LARGE), ['a backup with partitions', { partitions: 2 }, 0]])(
  '%s leaves the documents in use as they are',
  async (_what, options, further) => {
    const store = new Store();
    const lost = await inFrontOf(store, options);
    const before = await clientOf(lost);
    for (let i = 0; i < further; i++) lost.store.collection('users').set(`further${i}`, { i, text: 'x' });
    const ids = [...IDS, 'e'];
    for (const id of ids) {
      await before.users.set(id, { city: 'Oslo', gone: 1, score: 10 }, { ttl: HOUR });
      await before.db.map(`users:${id}`).increment('visits', 5);
      for (const tag of ['a', 'b']) await before.db.map(`users:${id}`).add('tags', tag);
    }
    await before.db.register('users:sum').set(5);
    await lost.backing('users').save();
    const backup = await backUp(lost);
    await before.db.close();
    await lost.close();
    await moveOn(store, [...ids, 'sum']);
    const node = await inFrontOf(store, options);
    const { db, users } = await clientOf(node);
    await users.get('a');
    await users.set('c', { x: 1 });
    await users.delete('d');
    await users.save();
    await db.map('users:b').increment('score');
    await db.map('users:c').increment('visits');
    await db.register('users:sum').increment();
    await node.restore(backup());
    node.storeOf('users:b').map('users:b').increment('score');
    const expected = [NEWER, { ...NEWER, score: 22 }, { x: 1, visits: 1 }, undefined, NEWER];
    expect([cached(node, ids), await users.count()]).toEqual([expected, 4 + further]);
    await node.backing('users').save();
    expect([...ids, 'sum'].map((id) => store.json(id) ?? undefined)).toEqual([...expected, 9]);
    expect(await db.ttl('users:a')).toEqual(await db.ttl('users:sum'));
  },
);

it.each(['Oslo', 'Bern'])('a second, later backup keeps unsaved writes (the object has %s)', async (lastSaved) => {
  const store = new Store();
  const lost = await inFrontOf(store, { ...DELAYED, stopMs: 100 });
  await clientOf(lost);
  const backups = [];
  for (const city of ['Oslo', 'Bern']) {
    lost.store.map('users:a').set('city', city);
    lost.store.map('users:a').increment('visits');
    if (backups.length === 0 || city === lastSaved) await lost.backing('users').save();
    backups.push(await backUp(lost));
  }
  const recover = outage(store);
  await lost.close();
  recover();
  const node = await inFrontOf(store, DELAYED);
  await node.restore(backups[0]!());
  node.store.map('users:a').increment('visits', 10);
  const { skippedKeys } = await node.restore(backups[1]!());
  await node.backing('users').save();
  expect([store.json('a'), skippedKeys]).toEqual(
    lastSaved === 'Oslo' ? [{ city: 'Oslo', visits: 11 }, ['users:a']] : [{ city: 'Bern', visits: 12 }, undefined],
  );
});

it('a backup adds its unsaved changes to an earlier folder of the same cluster', async () => {
  const { store, start } = await anOldState();
  const node = await start();
  const other = await inFrontOf(store, { ...DELAYED, node: 'b', join: [urlOf(node)], stopMs: 100 });
  await node.close();
  other.store.map('users:a').increment('visits');
  const backup = await backUp(other);
  const recover = outage(store);
  await other.close();
  recover();
  const next = await start({ join: [] });
  next.store.map('users:a').increment('visits', 10);
  await next.restore(backup());
  expect(cached(next)[0]).toEqual({ ...OLD, visits: 16 });
});

it.each(Array.from({ length: extent(1, 20) }, (_, run) => run))(
  'writers at two nodes lose nothing (%i)',
  async (run) => {
    const ids = Array.from({ length: extent(20, 60) }, (_, i) => `d${i}`);
    const { store, backup } = await anOldState(async (node) => {
      vi.restoreAllMocks();
      for (const id of ids) node.store.map(`users:${id}`).increment('visits', 5);
      await node.backing('users').save();
    });
    await moveOn(store, ids.slice(0, ids.length / 2));
    const first = await inFrontOf(store);
    const second = await inFrontOf(store, { region: 'eu', data: await testFolder(), join: [urlOf(first)] });
    const clients = [await clientOf(first), await clientOf(second)];
    const visits = ids.map((_, i) => (i < ids.length / 2 ? 8 : 5));
    const restore = { isOver: false };
    const writers = [0, 1, 2, 3].map(async (writer) => {
      for (let count = 0; !restore.isOver || count < ids.length; count++) {
        const i = (count * 7 + writer * (run + 1)) % ids.length;
        await clients[writer % 2]!.db.map(`users:${ids[i]}`).increment('visits');
        visits[i]!++;
      }
    });
    await first.restore(backup()).finally(() => (restore.isOver = true));
    await Promise.all(writers);
    await Promise.all([first.fresh(), second.fresh()]);
    await first.backing('users').save();
    const expected = visits.map((count, i) => ({ ...(i < ids.length / 2 && NEWER), visits: count }));
    expect([cached(first, ids), cached(second, ids), ids.map((id) => store.json(id))]).toEqual(Array(3).fill(expected));
  },
);

it('a lost bucket counts as emptied although a client has written a document of the backup', async () => {
  const { backup } = await anOldState();
  const node = await inFrontOf(new Store());
  const { users } = await clientOf(node);
  await users.set('a', NEWER);
  await users.save();
  await node.restore(backup());
  expect(cached(node)).toEqual([NEWER, OLD, OLD, OLD]);
});
