/** Writes count once: those that the client repeats by itself, and those with an id. */
import { describe, expect, it } from 'vitest';
import { aClosedNode, aToken } from '../node/access/credentials.js';
import { RawClient } from '../node/frontends/redis/raw-client.js';
import { twoRegions } from '../node/frontends/redis/regions.js';
import { aClient, aFolder, aNode, urlOf } from '../node/nodes.js';
import { aRegion } from '../node/partitions/region.js';
import { aClientAt, Wire } from './wire.js';

const [NEW, KNOWN] = [{ duplicate: false }, { duplicate: true }];
const balance = (db) => db.bounded('balance', { min: 0 });
const shown = ({ store }) => [
  store.counter('calls').value(),
  store.window('rate').sum(0, 4e12),
  store.log('last').size(),
];
const book = (db) => [db.counter('calls').increment(), db.window('rate').add(1), db.log('last').append('call')];

/** The client's writes reach `us` without an answer, and it then moves to `eu`, which is cut off. */
async function moved(write, prepare = async (_regions) => undefined) {
  const regions = await twoRegions();
  await regions.synchronised();
  await prepare(regions);
  const wire = await Wire.to(urlOf(regions.us));
  const db = await aClientAt(wire.url, urlOf(regions.eu), { recheck: Infinity, timeout: 60_000 });
  regions.link.cut();
  wire.deaf = true;
  const written = Promise.allSettled([...write(db), db.register('sent').set(true)]);
  await expect.poll(() => regions.us.store.register('sent').get()).toBe(true);
  wire.refusing = true;
  wire.cut();
  await expect.poll(() => regions.eu.store.register('sent').get()).toBe(true);
  return { ...regions, db, written };
}

describe('a write that the client repeats at another node', () => {
  it('counts once, also if the client has closed before the regions meet', async () => {
    const { us, eu, link, synchronised, db } = await moved((db) => [
      ...book(db),
      db.transaction((tx) => void book(tx)),
    ]);
    await Promise.all(book(db));
    await db.close();
    link.heal();
    await synchronised();
    await expect.poll(() => [us, eu].flatMap(shown)).toEqual(Array(6).fill(3));
  });

  it('counts once in lists, streams, quantiles and tops', async () => {
    const { us, eu, link, synchronised } = await moved((db) => [
      db.list('invoices').append(7),
      db.list('invoices').prepend(6),
      db.stream('events').append(7),
      db.quantiles('waits').add(20),
      db.top('callers').add('ann'),
    ]);
    link.heal();
    await synchronised();
    const read = ({ store }) => [
      store.list('invoices').values(),
      store.stream('events').size(),
      store.quantiles('waits').summary(),
      store.top('callers').largest(),
    ];
    const once = [[6, 7], 1, { count: 1, sum: 20, min: 20, max: 20 }, [{ item: 'ann', count: 1, error: 0 }]];
    await expect.poll(() => [us, eu].map(read)).toEqual([once, once]);
  });

  it('stays if the first node has refused it', async () => {
    const { us, eu, link, synchronised } = await moved(
      (db) => [db.transaction((tx) => void book(tx), { if: { lock: '0' }, local: true })],
      async (regions) => {
        regions.link.cut();
        regions.us.store.register('lock').set(1);
      },
    );
    link.heal();
    await synchronised();
    await synchronised();
    expect([us, eu].flatMap(shown)).toEqual(Array(6).fill(1));
  });

  it('is charged once if it must wait there for rights', async () => {
    const { eu, link, synchronised, written } = await moved(
      (db) => [balance(db).decrement(200, { timeoutMs: 60_000 })],
      async ({ us }) => {
        const db = await aClient(urlOf(us));
        await balance(db).increment(1000);
        await expect.poll(() => balance(db).available()).toBeGreaterThan(200);
      },
    );
    link.heal();
    expect((await written)[0].status).toBe('fulfilled');
    await synchronised();
    await expect.poll(() => balance(eu.store).value()).toBe(800);
  });

  it('is rejected if it is a take, whose first result is lost', async () => {
    const { written } = await moved((db) => [db.counter('calls').take()]);
    expect((await written)[0]).toMatchObject({ reason: { code: 'DISCONNECTED', mayBeDone: true } });
  });
});

describe('a write with an id', () => {
  it('is skipped for its own key, field and tenant only', async () => {
    const node = await aClosedNode();
    const open = async (name) => aClient(urlOf(node), { token: await aToken(node, name, ['read,write:*']) });
    const [ann, bob, id] = [await open('ann'), await open('bob'), { id: 'c1' }];
    const write = (db) =>
      Promise.all([
        db.counter('a').increment(1, id),
        db.counter('b').increment(1, id),
        db.map('m').increment('x', 1, id),
        db.map('m').increment('y', 1, id),
        db.set('s').add('x', id),
        db.set('s').add('y', id),
        db.collection('cdr').set('c1', { n: 1 }, id),
      ]);
    expect([await write(ann), await write(ann), await write(bob)]).toEqual(
      [NEW, KNOWN, NEW].map((one) => Array(7).fill(one)),
    );
    await expect(ann.counter('a').increment(1, { id: '' })).rejects.toMatchObject({ code: 'BAD_ARGUMENT' });
    await expect(ann.collection('cdr').add({ n: 1 }, id)).rejects.toThrow('use set');
    const reader = await aClient(urlOf(node), { token: await aToken(node, 'reader', ['read:*']) });
    await expect(reader.transaction(() => undefined, id)).rejects.toMatchObject({ code: 'NOT_ALLOWED' });
    const blind = await aClient(urlOf(node), { token: await aToken(node, 'blind', ['write:*']) });
    await expect(blind.counter('a').take()).rejects.toMatchObject({ code: 'NOT_ALLOWED' });
    expect([await ann.counter('a').take(), await ann.counter('a').take()]).toEqual([2, 0]);
  });

  it('is known after a restart, before its condition is checked', async () => {
    const options = { data: await aFolder(), node: 'us-1' };
    for (const outcome of [NEW, KNOWN]) {
      const node = await aNode(options);
      const db = await aClient(urlOf(node), { durable: 'disk' });
      expect(await db.transaction((tx) => void book(tx), { id: 1, if: { calls: '0' } })).toEqual(outcome);
      await db.close();
      await node.close();
    }
  });

  it('counts once with partitions', async () => {
    const nodes = await aRegion(['a', 'b']);
    const keys = Array.from({ length: 12 }, (_, i) => `calls/${i}`);
    for (const [i, outcome] of [NEW, KNOWN].entries()) {
      const db = await aClient(urlOf(nodes[i]));
      expect(await Promise.all(keys.map((key) => db.counter(key).increment(1, { id: 1 })))).toEqual(
        keys.map(() => outcome),
      );
    }
  });

  it('counts once over HTTP and in MULTI, in regions that are cut apart', async () => {
    const { us, eu, link, synchronised } = await twoRegions();
    await synchronised();
    link.cut();
    const post = (node, body, id = 'c1') =>
      fetch(`${urlOf(node)}/v1/counters/hooks`, {
        method: 'POST',
        headers: { 'idempotency-key': id },
        body: JSON.stringify(body),
      });
    for (const node of [us, eu]) {
      const redis = await RawClient.open(urlOf(node));
      const exec = async (amount) => {
        for (const line of ['MULTI', 'MG.ONCE c1', 'INCR calls', 'HINCRBY by ann 2', `INCRBYFLOAT cost ${amount}`])
          await redis.call(...line.split(' '));
        return redis.call('EXEC');
      };
      expect(await exec('x')).toMatchObject({ message: expect.stringContaining('EXECABORT') });
      expect([await exec(0.25), await exec(0.25)]).toEqual([
        [1, 1, 2, '0.25'],
        [0, null, null, null],
      ]);
      await post(node, { increment: 5 });
    }
    link.heal();
    await synchronised();
    const read = ({ store }) => [
      ...['calls', 'cost', 'hooks'].map((key) => store.counter(key).value()),
      store.map('by').get('ann'),
    ];
    await expect.poll(() => read(us)).toEqual([1, 0.25, 5, 2]);
    const take = async () => (await post(us, { take: true }, 'invoice')).json();
    expect([await take(), await take(), us.store.counter('hooks').value()]).toEqual([5, 5, 0]);
  });
});

it('an embedded program and a client know each other’s ids', async () => {
  const node = await aNode();
  const db = await aClient(urlOf(node));
  const options = { id: 'Anruf ü 📞' };
  expect(await db.counter('calls').increment(1, options)).toEqual(NEW);
  expect(node.store.transaction((tx) => tx.counter('calls').increment(), options)).toMatchObject(KNOWN);
});
