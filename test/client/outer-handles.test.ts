import { afterEach, describe, expect, it, vi } from 'vitest';
import { createClient, type Transaction } from '../../src/client/index.js';
import { partitionOfKey } from '../../src/base/hash-slot.js';
import {
  aClient,
  aCluster,
  aFolder,
  aNode,
  atTheEnd,
  holdMessages,
  urlOf,
  withoutFailureDetection,
} from '../node/nodes.js';
import { aRegion, PARTITIONS } from '../node/partitions/region.js';
import { Driver } from '../../src/node/cluster/driver.js';
import { Engine } from '../../src/store/engine.js';
import { Wire } from './wire.js';

afterEach(() => void vi.restoreAllMocks());
const warnings = () => vi.spyOn(console, 'warn').mockReturnValue().mock.calls;
const aDatabase = async () => aClient(urlOf(await aNode()));

describe('a handle from outside a transaction', () => {
  it('counts once with its id, and settles with it', async () => {
    const db = await aDatabase();
    const revenue = db.counter('revenue', { scale: 2 });
    for (const duplicate of [false, true]) {
      let write: unknown;
      expect(await db.transaction((): unknown => (write = revenue.increment(0.35)), { id: 7 })).toEqual({ duplicate });
      await expect(write).resolves.toBeUndefined();
    }
    expect(await revenue.value()).toBe(0.35);
  });

  it.each(['INSUFFICIENT_RIGHTS', 'BAD_ARGUMENT', 'THROWN'])(
    'writes nothing after %s, without an unhandled rejection',
    async (code) => {
      const db = await aDatabase();
      const orders = db.collection('orders', { indexes: ['state'] });
      await orders.set('old', { state: 'new' });
      let write: unknown;
      const work = () => {
        write = orders.set('o1', { state: 'paid' });
        void orders.add({ state: 'paid' });
        void orders.update('old', { state: 'paid' });
        void db.delete('orders:old');
        void db.set('paid').add('o1');
        void db.bounded('credit', { min: 0 }).decrement(code === 'BAD_ARGUMENT' ? 0.5 : 1, { timeoutMs: 0 });
        if (code === 'THROWN') throw Object.assign(new Error('no'), { code });
      };
      await expect(db.transaction(work)).rejects.toMatchObject({ code });
      await expect(write).rejects.toMatchObject({ code });
      expect([await db.keys(), await orders.get('old')]).toEqual([['orders:old'], { state: 'new' }]);
    },
  );

  it('keeps its results, and the order of its writes and reads', async () => {
    const db = await aDatabase();
    await db.register('old').set(1);
    const results: unknown[] = [];
    await db.transaction((tx) => {
      results.push(db.delete('old'), db.delete('old'), db.delete('none'), db.collection('c').update('x', { a: 1 }));
      tx.register('r').set(1);
      void db.register('r').set(2);
      results.push(db.register('r').get());
    });
    expect(await Promise.all(results)).toEqual([true, false, false, false, 2]);
  });

  it('fails the transaction if the policy of its collection is refused', async () => {
    const db = await aDatabase();
    await db.collection('c', { ttl: '1h' }).count();
    const written = db.transaction((): unknown => db.collection('c', { ttl: '2h' }).set('x', { a: 1 }));
    await expect(written).rejects.toMatchObject({ code: 'CONFIG_CONFLICT' });
    expect(await db.keys()).toEqual([]);
  });

  it.each(['gauge', 'own id', 'add', 'other client'])('runs alone, with one warning: %s', async (kind) => {
    const [db, other, warned] = [await aDatabase(), await aDatabase(), warnings()];
    const writes: unknown[] = [];
    const work = (tx: Transaction) => {
      tx.counter('calls').increment();
      if (kind === 'gauge') writes.push(db.gauge('x').add(1));
      else if (kind === 'add') writes.push(db.collection('x').add({ a: 1 }));
      else if (kind === 'own id') writes.push(db.counter('x').increment(1, { id: writes.length }));
      else writes.push(other.counter('x').increment());
    };
    for (const duplicate of [false, true]) expect(await db.transaction(work, { id: 7 })).toEqual({ duplicate });
    await Promise.all(writes);
    const counter = kind === 'gauge' ? db.gauge('x') : (kind === 'own id' ? db : other).counter('x');
    expect(await (kind === 'add' ? db.collection('x').count() : counter.value())).toBe(2);
    expect(warned).toEqual([[expect.stringContaining('"x"')]]);
  });

  it('runs alone beyond the limit of writes', async () => {
    const [db, warned] = [await aDatabase(), warnings()];
    await db.transaction((tx) => {
      for (let i = 0; i < 1005; i++) void db.counter('n').increment();
      tx.counter('n').increment();
    });
    expect([await db.counter('n').value(), warned.length]).toEqual([1006, 1]);
  });

  it('leaves the identity of a transaction to the keys of tx', async () => {
    const db = await aDatabase();
    for (const [i, outer] of [['a'], ['b'], []].entries()) {
      const work = (tx: Transaction) => {
        for (const key of outer) void db.register(key).set(1);
        tx.counter('revenue').increment(35);
      };
      expect(await db.transaction(work, { id: 7 })).toEqual({ duplicate: i > 0 });
    }
    expect([await db.counter('revenue').value(), await db.keys()]).toEqual([35, ['a', 'revenue']]);
  });

  it.each([undefined, 7])('gets its results from the attempt that succeeds, with the id %s', async (id) => {
    const url = urlOf(await aNode());
    const [db, other] = [await aClient(url), await aClient(url)];
    const credit = db.bounded('credit', { min: 0 });
    const results: unknown[] = [];
    const work = () => results.push(db.expire('none', '1h'), db.delete('none'), db.delete('late'), credit.decrement());
    const done = db.transaction(work, { id, timeoutMs: 3_600_000 });
    // After the first attempt.
    await credit.value();
    await other.register('late').set(1);
    await credit.increment();
    await expect(done).resolves.toEqual(id && { duplicate: false });
    expect(await Promise.all(results)).toEqual([undefined, false, true, undefined]);
  });

  it('is not overtaken by a write that runs alone', async () => {
    const db = await aDatabase();
    warnings();
    const validate = (value: unknown) => ({ value: value as { n: number } });
    const orders = db.collection('orders', { schema: { '~standard': { version: 1, vendor: 'test', validate } } });
    const [r, s, jobs] = [db.register('r'), db.register('s'), db.collection('jobs')];
    const writes: unknown[] = [];
    await db.transaction(() => {
      writes.push(orders.set('o', { n: 1 }), orders.update('o', { n: 2 }), jobs.set('j', { n: 1 }), jobs.take());
      writes.push(r.set(1), r.set(2, { durable: 0 }), s.set(1), s.set(2, { durable: 0 }), s.set(3));
    });
    await Promise.all(writes);
    expect(await Promise.all([orders.get('o'), jobs.count(), r.get(), s.get()])).toEqual([{ n: 2 }, 0, 2, 3]);
    await db.transaction(() => Array.from({ length: 1001 }, (_, i) => r.set(i)));
    expect(await r.get()).toBe(1000);
  });

  it('keeps exactlyOnce, unless the transaction has an id', async () => {
    const wire = await Wire.to(urlOf(await aNode()));
    const [db, warned] = [await aClient(wire.url, { exactlyOnce: true }), warnings()];
    const work = () => void db.counter('n').increment(5);
    for (const duplicate of [false, true]) expect(await db.transaction(work, { id: 7 })).toEqual({ duplicate });
    await db.transaction(work);
    const restored = vi.spyOn(Engine.prototype, 'stateSum').mock.calls;
    wire.cut();
    expect([await db.counter('n').value(), warned.length]).toEqual([10, 1]);
    expect(restored.map(([, , , sum]) => sum)).toEqual([5]);
  });

  it('runs alone beyond the limit of changes', async () => {
    const [db, warned] = [await aDatabase(), warnings()];
    const doc = Object.fromEntries(Array.from({ length: 10 }, (_, i) => [`f${i}`, i]));
    let count: unknown;
    await db.transaction((tx) => {
      for (let i = 0; i < 300; i++) void db.collection('c').set(`d${i}`, doc);
      tx.counter('n').increment();
      count = db.collection('c').count();
    });
    expect([await count, await db.counter('n').value(), warned.length]).toEqual([300, 1, 1]);
  });

  it('leaves the id with the keys of tx in a split', async () => {
    const [data, other] = [await aFolder(), await aNode({ region: 'eu', data: await aFolder() })];
    const old = await aNode({ data, region: 'us', join: [urlOf(other)] });
    const db = await aClient(urlOf(old));
    await vi.waitFor(() => db.register('linked').set(1, { durable: 1 }));
    // While a member is absent, the receipt keeps its effects, by which a split places it.
    await other.close();
    const book = (tx: Transaction) => tx.list('a').append(1);
    await db.transaction((tx) => [book(tx), db.counter('b').increment()], { id: 7 });
    await db.close();
    await old.close();
    const node = await aNode({ data, region: 'us', partitions: PARTITIONS, repartition: true });
    expect(await (await aClient(urlOf(node))).transaction(book, { id: 7 })).toEqual({ duplicate: true });
  });

  it('is taken back with a concurrent duplicate', async () => {
    withoutFailureDetection();
    const started = vi.spyOn(Driver.prototype, 'start');
    const nodes = await aCluster('us', 'eu');
    for (const node of nodes) await vi.waitFor(() => node.store.transaction(() => 0, { id: 'ready' }));
    const clients = await Promise.all(nodes.map((node) => aClient(urlOf(node))));
    const releases = started.mock.contexts.map((driver) => holdMessages(driver as Driver));
    for (const db of clients) {
      const work = (tx: Transaction) => [tx.register('a').set(1), db.counter('b').increment()];
      expect(await db.transaction(work, { id: 7 })).toEqual({ duplicate: false });
    }
    for (const release of releases) release();
    for (const node of nodes) await node.fresh();
    for (const { store } of nodes)
      await expect.poll(() => [store.register('a').get(), store.counter('b').value()]).toEqual([1, 1]);
  });

  it('runs alone in another partition, also before the client has connected', async () => {
    const [[node], warned] = [await aRegion(['a']), warnings()];
    const db = createClient(urlOf(node), { timeout: Infinity });
    atTheEnd(() => db.close());
    expect(partitionOfKey('b', PARTITIONS)).not.toBe(partitionOfKey('a', PARTITIONS));
    const work = (tx: Transaction) => {
      void db.counter('b').increment();
      void db.counter('{a}outer').increment();
      void db.collection('{a}calls', { indexes: ['n'] }).set('c1', { n: 1 });
      tx.counter('a').increment();
    };
    for (const duplicate of [false, true]) expect(await db.transaction(work, { id: 7 })).toEqual({ duplicate });
    expect(await Promise.all(['a', '{a}outer', 'b'].map((key) => db.counter(key).value()))).toEqual([1, 1, 2]);
    expect(warned).toHaveLength(1);
  });
});
