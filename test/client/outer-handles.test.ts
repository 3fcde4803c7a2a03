import { afterEach, describe, expect, it, vi } from 'vitest';
import { createClient, type Transaction } from '../../src/client/index.js';
import { partitionOfKey } from '../../src/base/hash-slot.js';
import { aClient, aNode, atTheEnd, urlOf } from '../node/nodes.js';
import { aRegion, PARTITIONS } from '../node/partitions/region.js';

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
