import { expect, it, vi } from 'vitest';
import { MAX_CLIENT_SNAPSHOTS } from '../../src/base/limits.js';
import { engineOf } from '../../src/store/engine.js';
import { aClient, aNode, urlOf } from '../node/nodes.js';
import { aClientAt, Wire } from './wire.js';

const code = (name: string): unknown => expect.objectContaining({ code: name });

it('a report over 100 keys adds up while transfers between them continue', async () => {
  const node = await aNode();
  const db = await aClient(urlOf(node));
  const accounts = Array.from({ length: 100 }, (_, i) => `account/${i}`);
  for (const account of accounts) node.store.increment(account, 10);
  const snapshot = await db.snapshot();
  let sum = 0;
  for (const account of await snapshot.keys('account/')) {
    node.store.transaction((tx) => {
      tx.increment('account/0', -7);
      tx.increment('account/99', 7);
    });
    sum += await snapshot.counter(account).value();
  }
  expect([sum, await db.counter('account/99').value()]).toEqual([1000, 710]);
  await snapshot.close();
  expect(engineOf(node.store).replica.beforeImages.open).toEqual([]);
});

it('a snapshot answers all kinds of reads', async () => {
  const node = await aNode();
  const db = await aClient(urlOf(node));
  const { store } = node;
  store.counter('money', { scale: 2 }).increment(1.25);
  store.map('user').set('name', 'Ann');
  store.sorted('scores').set('ann', 3);
  store.log('last', { cap: 5 }).append('x', { at: 1 });
  store.doc('text').transact((doc) => doc.getText('body').insert(0, 'Hello'));
  for (let i = 0; i < 1000; i++) store.set('many').add(`element ${i}`);
  const snapshot = await db.snapshot();
  const version = store.version('user');
  for (const key of store.keys()) store.delete(key);
  expect(await snapshot.counter('money', { scale: 2 }).value()).toBe(1.25);
  expect(await snapshot.map('user').entries()).toEqual([['name', 'Ann']]);
  expect(await snapshot.sorted('scores').top()).toEqual([{ member: 'ann', score: 3 }]);
  expect(await snapshot.log('last', { cap: 5 }).last()).toEqual([{ at: 1, value: 'x' }]);
  expect(await snapshot.doc('text').json()).toEqual({ body: 'Hello' });
  expect((await snapshot.set('many').values()).length).toBe(1000);
  expect([await snapshot.set('many').size(), await snapshot.version('user')]).toEqual([1000, version]);
  expect([await snapshot.ttl('user'), await snapshot.ttl('nothing')]).toEqual([Number.POSITIVE_INFINITY, undefined]);
  expect(await snapshot.keys()).toEqual(['last', 'many', 'money', 'scores', 'text', 'user']);
  expect(await snapshot.keys('m', { limit: 1 })).toEqual(['many']);
});

it('several queries of a collection in a snapshot agree, while documents change', async () => {
  const node = await aNode();
  const db = await aClient(urlOf(node));
  const jobs = node.store.collection('jobs', { indexes: ['state'] });
  for (let n = 0; n < 2000; n++) jobs.set(`${n}`.padStart(4, '0'), { n, state: n < 1500 ? 'ready' : 'done' });
  const snapshot = await db.snapshot();
  const then = snapshot.collection<{ readonly n: number; readonly state: string }>('jobs');
  const reads = Promise.all([
    then.count({ state: 'ready' }),
    then.count({ state: 'done' }),
    then.find({ state: 'ready', order: '-n', limit: 2 }),
    then.find({ n: { lt: 1000 } }),
    then.keys('000'),
    then.get('0007'),
  ]);
  for (let n = 0; n < 2000; n += 2) jobs.update(`${n}`.padStart(4, '0'), { state: 'done', n: -n });
  jobs.delete('0007');
  const [ready, done, last, low, ids, seven] = await reads;
  expect([ready, done, low.length, ids.length]).toEqual([1500, 500, 1000, 10]);
  expect([last.map(({ id }) => id), seven]).toEqual([['1499', '1498'], { n: 7, state: 'ready' }]);
  expect([await then.count({ state: 'done' }), jobs.count({ state: 'done' })]).toEqual([500, 1250]);
  expect(await then.find({ n: 7 })).toEqual([{ id: '0007', doc: { n: 7, state: 'ready' } }]);
});

it('a snapshot refuses writes, subscriptions and invalid keys', async () => {
  const snapshot = await (await aClient(urlOf(await aNode()))).snapshot();
  await expect(snapshot.counter('calls').increment()).rejects.toEqual(code('READ_ONLY'));
  expect(() => snapshot.counter('calls').subscribe(() => undefined)).toThrow(code('READ_ONLY'));
  expect(() => snapshot.counter('')).toThrow(code('BAD_KEY'));
  await expect(snapshot.keys(5 as never)).rejects.toEqual(code('BAD_ARGUMENT'));
});

it('a client that takes too many snapshots loses the oldest one', async () => {
  const node = await aNode();
  const db = await aClient(urlOf(node));
  const first = await db.snapshot();
  const others = await Promise.all(Array.from({ length: MAX_CLIENT_SNAPSHOTS }, () => db.snapshot()));
  await expect(first.counter('calls').value()).rejects.toEqual(code('SNAPSHOT_CLOSED'));
  expect(await Promise.all(others.map((each) => each.counter('calls').value()))).toEqual([0, 0, 0, 0]);
  expect(engineOf(node.store).replica.beforeImages.open).toHaveLength(MAX_CLIENT_SNAPSHOTS);
});

it('a snapshot survives a broken connection, but not a move to another node', async () => {
  const [node, other] = [await aNode({ region: 'us' }), await aNode({ region: 'eu' })];
  const wire = await Wire.to(urlOf(node));
  const db = await aClientAt(wire.url, urlOf(other));
  node.store.increment('calls', 5);
  const snapshot = await db.snapshot();
  node.store.increment('calls');
  const back = new Promise((resolve) => void db.on('connected', resolve));
  wire.cut();
  await back;
  expect(await snapshot.counter('calls').value()).toBe(5);
  wire.refusing = true;
  const moved = new Promise((resolve) => void db.on('connected', resolve));
  wire.cut();
  await moved;
  await db.snapshot();
  await expect(snapshot.counter('calls').value()).rejects.toEqual(code('SNAPSHOT_CLOSED'));
});

it('the snapshots of a client end with its session', async () => {
  const node = await aNode();
  const db = await aClient(urlOf(node));
  await db.snapshot();
  const { beforeImages } = engineOf(node.store).replica;
  expect(beforeImages.open).toHaveLength(1);
  await db.close();
  const observer = await aClient(urlOf(node));
  await observer.counter('calls').value();
  expect(beforeImages.open).toHaveLength(0);
});

it('unused snapshots count towards the memory for connections', async () => {
  const node = await aNode();
  const db = await aClient(urlOf(node));
  for (let i = 0; i < 4; i++) await db.snapshot();
  await vi.waitFor(() => expect(node.status().memory.connections.heldBytes).toBeGreaterThanOrEqual(24_000));
});
