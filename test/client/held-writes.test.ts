import { afterEach, describe, expect, it, vi } from 'vitest';
import type { Database } from '../../src/client/index.js';
import { Driver } from '../../src/node/cluster/driver.js';
import { Bounded } from '../../src/store/data-types/handles/bounded.js';
import { aClient, aCluster, aNode, holdMessages, urlOf, withoutFailureDetection } from '../node/nodes.js';
import { aRegion } from '../node/partitions/region.js';

/** A write that waits this long fails its test. */
const PATIENT = { timeoutMs: 3_600_000 };

afterEach(() => void vi.restoreAllMocks());

const balanceOf = (db: Pick<Database, 'bounded'>) => db.bounded('{a}balance', { min: 0 });

/** Waits for a deposit. */
function admit(db: Database, id: string, options: object = PATIENT) {
  return db.transaction((tx) => {
    tx.bounded('{a}balance', { min: 0 }).decrement(10);
    tx.collection('calls').set(`{a}${id}`, { state: 'ringing' });
    tx.set('{a}active').add(id);
    tx.counter('{a}admitted').increment();
  }, options);
}

describe('a transaction that waits for rights', () => {
  it.each(['a node', 'partitions'])('is followed by the later writes and reads of its keys, at %s', async (kind) => {
    const db = await aClient(urlOf(kind === 'a node' ? await aNode() : (await aRegion(['a']))[0]));
    const calls = db.collection('calls');
    const answers = Promise.all([
      admit(db, '1'),
      calls.update('{a}1', { state: 'up' }),
      calls.get('{a}1'),
      db.transaction((tx) => {
        tx.collection('calls').delete('{a}1');
        tx.set('{a}active').delete('1');
      }),
      calls.count(),
      db.counter('{a}admitted').reset(),
      db.counter('{a}admitted').increment(5),
      db.counter('{a}admitted').value(),
    ]);
    await balanceOf(db).increment(10);
    const none = undefined;
    expect(await answers).toEqual([none, true, { state: 'up' }, none, 0, none, none, 5]);
    expect(await db.set('{a}active').values()).toEqual([]);
  });

  it('holds back no addition, no other key or element, and no other debit', async () => {
    const db = await aClient(urlOf(await aNode()));
    const waiting = [admit(db, '1'), db.collection('calls').delete('{a}1')];
    await db.counter('{a}admitted').increment();
    await db.collection('calls').set('{a}2', { state: 'up' });
    await db.set('{a}active').delete('2');
    await balanceOf(db).increment(5);
    await balanceOf(db).decrement(5);
    expect(await db.counter('{a}admitted').value()).toBe(1);
    await balanceOf(db).increment(10);
    expect(await Promise.all(waiting)).toEqual([undefined, true]);
  });

  it('lets later writes go on when it gives up, and `close` waits for them', async () => {
    const node = await aNode();
    const db = await aClient(urlOf(node));
    const refusal = admit(db, '1', { timeoutMs: 30 }).catch(({ code }) => code);
    void db.collection('calls').set('{a}1', { state: 'refused' });
    await db.close();
    expect(await refusal).toBe('INSUFFICIENT_RIGHTS');
    expect(node.store.collection('calls').get('{a}1')).toEqual({ state: 'refused' });
  });

  it('keeps the order of the others if a held write times out or is aborted', async () => {
    const db = await aClient(urlOf(await aNode()));
    const [calls, abort] = [db.collection('calls'), new AbortController()];
    const admission = admit(db, '1');
    const failures = Promise.allSettled([
      calls.delete('{a}1', { timeout: 1 }),
      calls.delete('{a}1', { signal: abort.signal }),
      calls.delete('{a}1', { signal: AbortSignal.abort('never') }),
    ]);
    const update = calls.update('{a}1', { state: 'up' });
    abort.abort('no');
    expect(await failures).toMatchObject([
      { reason: { code: 'TIMEOUT', mayBeDone: false } },
      { reason: 'no' },
      { reason: 'never' },
    ]);
    await Promise.all([balanceOf(db).increment(10), admission]);
    expect([await update, await calls.get('{a}1')]).toEqual([true, { state: 'up' }]);
  });

  it('holds no more calls than `maxQueued`', async () => {
    const url = urlOf(await aNode());
    const [db, other] = [await aClient(url, { maxQueued: 4 }), await aClient(url)];
    const updates = [admit(db, '1'), ...[1, 2, 3, 4, 5].map((n) => db.collection('calls').update('{a}1', { n }))];
    const codes = Promise.all(updates.map((update) => update.then(() => 'done').catch(({ code }) => code)));
    await balanceOf(other).increment(10);
    expect(await codes).toEqual(['done', 'done', 'done', 'done', 'QUEUE_FULL', 'QUEUE_FULL']);
    expect(await db.collection('calls').update('{a}1', { n: 6 })).toBe(true);
  });

  it('gives the last place in the queue to a held append as a whole', async () => {
    const url = urlOf(await aNode());
    const [db, other] = [await aClient(url, { maxQueued: 2 }), await aClient(url)];
    const admission = admit(db, '1', { ...PATIENT, durable: 'replica' }).catch(({ code }) => code);
    const ending = db.transaction((tx) => {
      tx.collection('calls').set('{a}1', { state: 'ended' });
      tx.log('{a}ended').append('1');
    });
    await balanceOf(other).increment(10);
    await Promise.all([admission, ending]);
    expect(await db.collection('calls').get('{a}1')).toEqual({ state: 'ended' });
  });

  it.each(['a node', 'partitions'])('holds calls beyond the timeout only while connected to %s', async (kind) => {
    const node = kind === 'a node' ? await aNode() : (await aRegion(['a']))[0];
    const db = await aClient(urlOf(node), { timeout: 54_321 });
    const timers = vi.spyOn(globalThis, 'setTimeout');
    const passTimeout = () => timers.mock.calls.findLast(([, ms]) => ms === 54_321)![0]();
    void admit(db, '1').catch(() => undefined);
    const failure = admit(db, '1').catch(({ message }) => message);
    await db.counter('after the refusal').value();
    passTimeout();
    await node.close();
    await expect.poll(() => db.status().state).not.toBe('connected');
    passTimeout();
    expect(await failure).toContain('not sent within 54321 ms: no node could be reached');
    await db.close({ timeout: 1 });
  });

  it('holds later writes until it is executed, and not until it is durable', async () => {
    withoutFailureDetection();
    const started = vi.spyOn(Driver.prototype, 'start');
    const [us] = await aCluster('us', 'eu');
    const db = await aClient(urlOf(us!));
    await db.counter('linked').increment(1, { durable: 1 });
    const admission = admit(db, '1', { ...PATIENT, durable: 1 });
    const hangUp = db.collection('calls').delete('{a}1');
    // After the refusal.
    await db.counter('linked').value();
    const release = holdMessages(started.mock.contexts[0] as Driver);
    await balanceOf(db).increment(1000);
    expect(await hangUp).toBe(true);
    release();
    await admission;
  });
});

describe('a transaction that has its rights', () => {
  it('lets no append pass a held one', async () => {
    const db = await aClient(urlOf(await aNode()));
    await balanceOf(db).increment(100);
    const events = db.list('{a}events');
    await Promise.all([
      admit(db, '1'),
      db.transaction((tx) => {
        tx.collection('calls').delete('{a}1');
        tx.list('{a}events').append(1);
      }),
      events.append(2),
      events.append(3),
    ]);
    expect(await events.values()).toEqual([1, 2, 3]);
  });

  it('lets no debit pass a held deposit', async () => {
    const db = await aClient(urlOf(await aNode()));
    await balanceOf(db).increment(10);
    const refund = (id: string) =>
      db.transaction((tx) => {
        tx.collection('calls').delete(`{a}${id}`);
        tx.bounded('{a}balance', { min: 0 }).increment(10);
      });
    const debit = () => balanceOf(db).decrement(5, { timeoutMs: 0 });
    await Promise.all([admit(db, '1'), refund('1'), debit(), debit()]);
    expect(await balanceOf(db).value()).toBe(0);
  });

  it('delays no `take` of another collection', async () => {
    const db = await aClient(urlOf(await aNode()));
    const jobs = db.collection('jobs');
    await Promise.all([balanceOf(db).increment(100), jobs.set('a', { n: 1 })]);
    const answers = [admit(db, '1'), db.collection('calls').delete('{a}1'), jobs.take(), jobs.get('a')];
    expect((await Promise.all(answers)).slice(2)).toEqual([expect.objectContaining({ id: 'a' }), undefined]);
  });

  it('is sent before `close` ends, however long the held writes before it take', async () => {
    const node = await aNode();
    const db = await aClient(urlOf(node));
    await balanceOf(db).increment(1000);
    const timers = vi.spyOn(globalThis, 'setTimeout');
    const admissions = Array.from({ length: 20 }, () => admit(db, '1'));
    const closed = db.close();
    const [timeOut] = timers.mock.calls.findLast(([, ms]) => ms === 5000)!;
    await admissions[1];
    timeOut();
    await Promise.all([closed, ...admissions]);
    expect(node.store.counter('{a}admitted').value()).toBe(20);
  });
});

it('a debit by itself is not overtaken by the deletion of its counter', async () => {
  const url = urlOf(await aNode());
  const [db, other] = [await aClient(url), await aClient(url)];
  const answers = Promise.all([balanceOf(db).decrement(10, PATIENT), balanceOf(db).delete()]);
  await db.counter('after the refusal').value();
  await balanceOf(other).increment(30);
  await answers;
  expect(await balanceOf(db).value()).toBe(0);
});

describe('a write with an expiry', () => {
  const ring = (db, expiry, options = PATIENT) =>
    db.transaction((tx) => {
      tx.bounded('{a}balance', { min: 0 }).decrement(10);
      tx.map('{a}call').set('rang', 1, expiry);
      tx.map('{a}call').increment('rings', 1);
    }, options);
  const HOUR = 3_600_000;
  const writers = {
    'a field': (db, expiry) => db.map('{a}call').set('agent', 'ann', expiry),
    'an increment': (db, expiry) => db.map('{a}call').increment('rings', 1, expiry),
    'a transaction': (db, expiry) => db.transaction((tx) => tx.map('{a}call').set('agent', 'ann', expiry)),
  };

  it.each(['a node', 'partitions'])('does not overtake a debit with another one, at %s', async (kind) => {
    const db = await aClient(urlOf(kind === 'a node' ? await aNode() : (await aRegion(['a']))[0]));
    for (const write of Object.values(writers))
      for (const expiry of [{ ttl: '2h' }, { expireAt: Date.now() + 2 * HOUR }]) {
        const answers = Promise.all([ring(db, { ttl: '1h' }), write(db, expiry)]);
        await db.counter('{a}after the refusal').value();
        await Promise.all([balanceOf(db).increment(10), answers]);
        expect(await db.ttl('{a}call')).toBeGreaterThan(1.5 * HOUR);
      }
  });

  it('does not overtake a debit without one, which would create the key again', async () => {
    const db = await aClient(urlOf(await aNode()));
    const answers = Promise.all([ring(db), writers['a field'](db, { expireAt: Date.now() - 1000 })]);
    await db.counter('after the refusal').value();
    await Promise.all([balanceOf(db).increment(10), answers]);
    expect(await db.map('{a}call').get('rang')).toBeUndefined();
  });

  it('commutes with the same expiry, and holds back no addition without one', async () => {
    const db = await aClient(urlOf(await aNode()));
    const waiting = [ring(db, { ttl: '1h' })];
    for (const write of Object.values(writers)) await write(db, { ttl: '1h' });
    for (const ttl of ['2h', '2h', '1h', '3h', '3h']) waiting.push(writers['an increment'](db, { ttl }));
    await writers['an increment'](db);
    await Promise.all([balanceOf(db).increment(10), ...waiting]);
    expect([await db.map('{a}call').get('rings'), Math.round((await db.ttl('{a}call')) / HOUR)]).toEqual([8, 3]);
  });

  it('of a field follows the debit that writes the field', async () => {
    const db = await aClient(urlOf(await aNode()));
    const answers = Promise.all([ring(db), db.map('{a}call').expireAt('rings', Date.now() - 1000)]);
    await db.counter('after the refusal').value();
    await Promise.all([balanceOf(db).increment(10), answers]);
    expect(await db.map('{a}call').get('rings')).toBeUndefined();
  });
});

describe('a held debit', () => {
  const charge = (db, customer, options) =>
    db.transaction((tx) => {
      tx.bounded(`{a}balance/${customer}`, { min: 0 }).decrement(80);
      tx.register('{a}latest').set(customer);
    }, options);

  /** The rights of the customers are at `us`, and the client is at `eu`. */
  async function paidElsewhere(customers) {
    const [us, eu] = await aCluster('us', 'eu');
    for (const customer of customers) us.store.bounded(`{a}balance/${customer}`, { min: 0 }).increment(100);
    await us.durable(1);
    return { eu, db: await aClient(urlOf(eu)) };
  }

  it('fetches its rights while it waits, however many there are', async () => {
    const customers = Array.from({ length: 300 }, (_, i) => i);
    const { eu, db } = await paidElsewhere(customers);
    const abort = new AbortController();
    const uncovered = charge(db, 'poor', { ...PATIENT, signal: abort.signal }).catch((reason) => reason);
    const charges = customers.slice(1).map((customer) => charge(db, customer, PATIENT));
    await db.counter('after the refusal').value();
    charges.push(charge(db, 0, PATIENT));
    const lacking = new Set(customers);
    await vi.waitFor(() => {
      for (const one of lacking) if (eu.store.bounded(`{a}balance/${one}`).available() >= 80) lacking.delete(one);
      expect(lacking.size).toBe(0);
    });
    abort.abort('given up');
    await Promise.all(charges);
    expect([await uncovered, await db.register('{a}latest').get()]).toEqual(['given up', 0]);
  });

  it('asks again before the node forgets its request, also with partitions', async () => {
    const requests = vi.spyOn(Bounded, 'requestRights');
    const db = await aClient(urlOf((await aRegion(['a']))[0]));
    const charges = [charge(db, 1, PATIENT), charge(db, 2, PATIENT)];
    await expect.poll(() => requests.mock.calls.length).toBe(1);
    await expect.poll(() => requests.mock.calls.length).toBeGreaterThan(1);
    expect(requests.mock.calls[1]).toMatchObject([{ key: '{a}balance/2' }, -80]);
    for (const customer of [1, 2]) await db.bounded(`{a}balance/${customer}`, { min: 0 }).increment(80);
    await Promise.all(charges);
  });

  it('gets its whole time for rights, but does not wait again for a deposit', async () => {
    const { db } = await paidElsewhere(['rich']);
    vi.spyOn(Bounded, 'requestRights').mockReturnValue();
    const first = charge(db, 'late', PATIENT);
    // These two were called long ago.
    const clock = vi.spyOn(performance, 'now').mockReturnValue(performance.now() - 2 * PATIENT.timeoutMs);
    const uncovered = charge(db, 'poor', PATIENT).catch(({ exhausted }) => exhausted);
    const covered = charge(db, 'rich', PATIENT);
    clock.mockRestore();
    await db.bounded('{a}balance/late', { min: 0 }).increment(80);
    expect(await Promise.all([first, uncovered, covered])).toEqual([undefined, true, undefined]);
  });
});
