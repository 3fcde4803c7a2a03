import { isDeepStrictEqual } from 'node:util';
import { describe, expect, it, vi } from 'vitest';
import { z } from 'zod';
import { extent } from '../../property-tests/runs.js';
import { finish } from '../../src/base/steps.js';
import { type Change, type Collection, createClient, type Database } from '../../src/client/index.js';
import { NO_PARTS, PARTS } from '../../src/crdt/bounded/escrow-parts.js';
import type { MerganserNode } from '../../src/node/index.js';
import { Op } from '../../src/protocol/methods.js';
import { Homes } from '../../src/store/features/collections/homes.js';
import { partHash } from '../../src/store/features/collections/key-parts.js';
import { Waiters } from '../../src/store/features/collections/waiters.js';
import { engineOf } from '../../src/store/engine.js';
import { Rights } from '../../src/store/data-types/escrow/rights.js';
import { forgetExpired } from '../../src/node/service/result-window.js';
import { TurnShare } from '../../src/node/runtime/turn-share.js';
import { itAtSize } from '../at-size.js';
import { aToken, SECRET } from '../node/access/credentials.js';
import { aClient, aCluster, aNode, atTheEnd, urlOf } from '../node/nodes.js';
import { operation, RawClient } from '../node/raw-client.js';
import { aClientAt, Wire } from './wire.js';

interface Call {
  readonly state: string;
  readonly at: number;
  readonly agent?: string;
}

const code = (name: string): unknown => expect.objectContaining({ code: name });

function callsOf(db: Database): Collection<Call> {
  return db.collection<Call>('calls', { indexes: ['state', ['state', 'at']] });
}

/** Follows a query by its reports alone. */
function follow(calls: Collection<Call>, query: Parameters<Collection<Call>['watch']>[0]): Map<string, Call> {
  const result = new Map<string, Call>();
  const changed = (changes: readonly Change<Call>[]): void => {
    for (const { id, doc } of changes) {
      if (doc === undefined) result.delete(id);
      else result.set(id, doc);
    }
  };
  atTheEnd(calls.watch(query, changed));
  return result;
}

describe('a collection of the SDK', () => {
  // Live queries of Dexie missed such writes (dexie/Dexie.js#2309).
  it('reports the write of a document that its watcher has changed in place', async () => {
    const db = await aClient(urlOf(await aNode()));
    const calls = db.collection<{ tries: number[] }>('calls');
    await calls.set('c1', { tries: [1] });
    const reports: Change<{ tries: number[] }>[] = [];
    atTheEnd(calls.watch({}, (changes) => void reports.push(...changes)));
    await vi.waitFor(() => expect(reports).toHaveLength(1));
    const doc = reports[0]?.doc as { tries: number[] };
    doc.tries.push(2);
    await calls.set('c1', doc);
    await calls.set('c2', { tries: [] });
    await vi.waitFor(() => expect(reports.map(({ id }) => id)).toContain('c2'));
    expect(reports.map(({ id }) => id).toSorted()).toEqual(['c1', 'c1', 'c2']);
  });

  it('has the documents of the store, and finds them by its indexes', async () => {
    const node = await aNode();
    const db = await aClient(urlOf(node));
    const calls = callsOf(db);
    await calls.set('c1', { state: 'queued', at: 2 });
    await calls.set('c2', { state: 'queued', at: 1 });
    const added = await calls.add({ state: 'up', at: 3, agent: 'ann' });
    expect(await calls.update('c1', { agent: 'bob', at: undefined as never })).toBe(true);
    expect(await calls.update('none', { at: 1 })).toBe(false);
    expect(await calls.get('c1')).toEqual({ state: 'queued', agent: 'bob' });
    expect([await calls.get('none'), await calls.get(added)]).toEqual([
      undefined,
      { state: 'up', at: 3, agent: 'ann' },
    ]);
    expect(await calls.find({ state: 'queued', order: '-at', limit: 1 })).toEqual([
      { id: 'c2', doc: { state: 'queued', at: 1 } },
    ]);
    expect([await calls.count(), await calls.count({ state: 'queued' })]).toEqual([3, 2]);
    expect(await calls.keys('c', { after: 'c1' })).toEqual(['c2']);
    expect(await calls.explain({ state: 'up' })).toMatchObject({ index: ['state'], returned: 1 });
    expect([await calls.delete('c2'), await calls.delete('c2'), await db.delete('calls:c2')]).toEqual([
      true,
      false,
      false,
    ]);
    expect(node.store.collection('calls').keys()).toEqual([added, 'c1']);
  });

  it('finds the same documents as the store if a query has infinite numbers', async () => {
    const node = await aNode();
    const [calls, embedded] = [(await aClient(urlOf(node))).collection('calls'), node.store.collection('calls')];
    for (const at of [-Number.MAX_VALUE, 0, Number.MAX_VALUE, 'text']) embedded.set(`${at}`, { at });
    for (const n of [Infinity, -Infinity]) {
      for (const at of [n, { in: [n, 0] }, { lt: n }, { lte: n }, { gt: n }, { gte: n }, { gt: -n, lt: n }])
        for (const query of [{ at, limit: Infinity }, { where: { at } }])
          expect(await calls.find({ ...query, order: 'at' })).toEqual(embedded.find({ ...query, order: 'at' }));
      await expect(calls.count({ at: { lt: n, lte: n } })).rejects.toThrow('two limits on one side');
    }
    expect(await calls.keys('', { limit: Infinity })).toEqual(embedded.keys());
    expect(await calls.take({ at: { gt: 0, lt: Infinity } })).toMatchObject({ doc: { at: Number.MAX_VALUE } });
  });

  it('continues after the same place as the store, whatever else the previous document contains', async () => {
    const node = await aNode();
    const [calls, embedded] = [(await aClient(urlOf(node))).collection('calls'), node.store.collection('calls')];
    for (const [i, at] of [null, true, -Number.MAX_VALUE, 0, Number.MAX_VALUE, '', 'text'].entries())
      embedded.set(`${i}`, { call: { at } });
    const others = { began: new Date(), score: Infinity, samples: Array.from({ length: 200_000 }, () => 0) };
    for (const at of [
      Infinity,
      -Infinity,
      0,
      undefined,
      new Uint8Array(Float64Array.of(Infinity).buffer),
      others.samples,
    ])
      for (const order of ['call.at', '-call.at', 'call.at.0', 'call.at.length']) {
        const query = { order, after: { id: '3', doc: { ...others, call: { at, ...others } } } };
        expect(await calls.find(query)).toEqual(embedded.find(query));
      }
  });

  it('declares its policy for all regions, and can replace it', async () => {
    const node = await aNode();
    const db = await aClient(urlOf(node));
    await db.collection('pages', { ttl: 60_000 }).set('a', { size: 1 });
    expect(node.store.ttl('pages:a')).toBeLessThanOrEqual(60_000);
    const other = db.collection('pages', { ttl: 1000 });
    await expect(other.get('a')).rejects.toEqual(code('CONFIG_CONFLICT'));
    const pages = db.collection('pages');
    await pages.configure({ ttl: Number.POSITIVE_INFINITY, indexes: ['size'] });
    expect(await pages.policy()).toEqual({ indexes: [['size']] });
  });

  it('works although no node could be reached for a long time after it was opened', async () => {
    const wire = await Wire.to(urlOf(await aNode()));
    wire.refusing = true;
    const db = createClient(wire.url, { timeout: 1 });
    atTheEnd(() => db.close());
    const calls = callsOf(db);
    await expect(calls.count()).rejects.toEqual(code('TIMEOUT'));
    wire.refusing = false;
    expect((await calls.policy({ timeout: Infinity })).indexes).toEqual([['state'], ['state', 'at']]);
  });

  it('reads without waiting for other regions, whatever durability the connection has', async () => {
    const db = createClient(urlOf(await aNode()), { durable: 1 });
    atTheEnd(() => db.close());
    expect(await callsOf(db).count()).toBe(0);
  });

  it('ends its subscriptions if its policy is refused', async () => {
    const node = await aNode();
    node.store.collection('calls', { ttl: 5000 });
    const db = createClient(urlOf(node));
    atTheEnd(() => db.close());
    const seen: unknown[] = [];
    db.on('error', (error) => seen.push(error));
    const calls = db.collection('calls', { ttl: 9000 });
    // The first round is sent with the connection, the second one after a refusal.
    for (let round = 0; round < 2; round++) {
      calls.subscribe((entries) => seen.push(entries));
      calls.subscribeDocument((doc) => seen.push(doc), 'a');
      await vi.waitFor(() => expect(seen).toHaveLength(2));
      expect(seen.splice(0)).toEqual([code('CONFIG_CONFLICT'), code('CONFIG_CONFLICT')]);
      expect(db.status().subscriptions).toBe(0);
    }
  });

  it('subscribes although its token may not declare the policy', async () => {
    const node = await aNode({ secret: SECRET });
    node.store.collection('calls', { indexes: ['state'] }).set('a', { state: 'up' });
    const db = createClient(urlOf(node), { token: await aToken(node, 'reader', ['read:*']) });
    atTheEnd(() => db.close());
    const seen: unknown[] = [];
    db.on('error', (error) => seen.push(error));
    const calls = db.collection('calls', { indexes: ['state'] });
    calls.subscribe((entries) => seen.push(entries));
    calls.subscribeDocument((doc) => seen.push(doc), 'a');
    await vi.waitFor(() => expect(seen).toHaveLength(2));
    expect(seen).toEqual([[{ id: 'a', doc: { state: 'up' } }], { state: 'up' }]);
  });

  it('reports a change between an array, an object and bytes with the same entries', async () => {
    const things = (await aClient(urlOf(await aNode()))).collection('things');
    let latest: unknown;
    things.watch({}, ([change]) => (latest = change?.doc));
    for (const value of [[], {}, [1], Uint8Array.of(1), Uint8Array.of(2), Uint8Array.of(2, 3)]) {
      await things.set('a', { value });
      await vi.waitFor(() => expect(latest).toStrictEqual({ value }));
    }
  });

  it('declares its policy again after a refusal', async () => {
    const node = await aNode();
    node.store.collection('calls', { ttl: 5000 });
    const calls = (await aClient(urlOf(node))).collection('calls', { ttl: 9000 });
    await expect(calls.count()).rejects.toEqual(code('CONFIG_CONFLICT'));
    node.store.collection('calls').configure({ ttl: 9000 });
    expect(await calls.count()).toBe(0);
  });

  it("has the caller's line in the error of a refused policy", async () => {
    const node = await aNode();
    node.store.collection('calls', { ttl: 5000 });
    const calls = (await aClient(urlOf(node))).collection('calls', { ttl: 9000 });
    async function caller(read: () => Promise<unknown>): Promise<void> {
      await read();
    }
    for (const read of [() => calls.get('a'), () => calls.find()])
      await expect(caller(read)).rejects.toHaveProperty('stack', expect.stringContaining('caller'));
  });

  it('rejects exactly the writes that the node has not executed because of a refused policy', async () => {
    const node = await aNode();
    const embedded = node.store.collection('calls', { ttl: 500_000 });
    embedded.set('a', { state: 'queued' });
    const db = await aClient(urlOf(node));
    const calls = db.collection('calls', { ttl: 900_000 });
    // The client has not received the refusal in the first round, and has in the second.
    for (let round = 0; round < 2; round++) {
      const writes = [calls.set('b', { n: 1 }), calls.add({ n: 1 }), calls.update('a', { n: 1 }), calls.delete('a')];
      writes.push(calls.take() as never);
      await Promise.all(writes.map((write) => expect(write).rejects.toEqual(code('CONFIG_CONFLICT'))));
      expect(embedded.find()).toEqual([{ id: 'a', doc: { state: 'queued' } }]);
    }
    await db.collection('calls').set('c', { n: 1 });
    await Promise.all([calls.configure({ ttl: 900_000 }), calls.set('d', { n: 1 })]);
    expect(embedded.keys()).toEqual(['a', 'c', 'd']);
  });

  it('rejects a write with a refused policy after another handle has declared a valid one', async () => {
    const node = await aNode();
    const embedded = node.store.collection('calls', { ttl: 500_000 });
    const db = await aClient(urlOf(node));
    const [refused, valid] = [db.collection('calls', { ttl: 900_000 }), db.collection('calls', { ttl: 500_000 })];
    await expect(refused.set('a', { n: 1 })).rejects.toEqual(code('CONFIG_CONFLICT'));
    await valid.set('b', { n: 1 });
    expect(embedded.keys()).toEqual(['b']);
  });

  it('rejects the writes that are still queued when their policy is refused', async () => {
    const node = await aNode();
    const embedded = node.store.collection('calls', { ttl: 500_000 });
    const wire = await Wire.to(urlOf(node));
    const db = await aClient(wire.url);
    const calls = db.collection('calls', { ttl: 900_000 });
    // The node receives the declaration, but only the next connection delivers its refusal.
    wire.deaf = true;
    void db.counter('arrived').increment();
    await vi.waitFor(() => expect(node.store.counter('arrived').value()).toBe(1));
    wire.cut();
    wire.deaf = false;
    const refused = [calls.set('a', { n: 1 }), calls.update('a', { n: 1 }), calls.delete('a'), calls.take()];
    const accepted = [
      db.collection('calls').set('b', { n: 1 }),
      calls.configure({ ttl: 900_000 }),
      calls.set('c', { n: 1 }),
    ];
    await Promise.all(refused.map((write) => expect(write).rejects.toEqual(code('CONFIG_CONFLICT'))));
    await Promise.all(accepted);
    expect(embedded.keys()).toEqual(['b', 'c']);
  });

  it('rejects a write that is called in the turn in which the refusal of its policy arrives', async () => {
    const node = await aNode();
    node.store.collection('calls', { ttl: 500_000 });
    const db = await aClient(urlOf(node));
    const calls = db.collection('calls', { ttl: 900_000 });
    await db.counter('answered together with the declaration').increment();
    await expect(calls.set('a', { n: 1 })).rejects.toEqual(code('CONFIG_CONFLICT'));
  });

  it('makes ids that ascend, within a millisecond and among those of the node', async () => {
    const node = await aNode();
    const [calls, embedded] = [(await aClient(urlOf(node))).collection('calls'), node.store.collection('calls')];
    const nextMillisecond = async (): Promise<void> => {
      const now = Date.now();
      await vi.waitFor(() => expect(Date.now()).toBeGreaterThan(now), { interval: 1 });
    };
    const ids = [embedded.add({ n: 1 })];
    await nextMillisecond();
    ids.push(...(await Promise.all(Array.from({ length: 50 }, () => calls.add({ n: 1 })))));
    await nextMillisecond();
    ids.push(embedded.add({ n: 1 }));
    expect(embedded.keys()).toEqual(ids);
  });

  it('makes ids by the present time after the correction of a clock that was ahead', async () => {
    const calls = (await aClient(urlOf(await aNode()))).collection('calls');
    const clock = vi.spyOn(Date, 'now').mockReturnValue(Date.now() + 3_600_000);
    const ahead = calls.add({ n: 1 });
    clock.mockRestore();
    expect((await calls.add({ n: 2 })) < (await ahead)).toBe(true);
  });

  it('gives each document to one caller if the queries read all documents in steps', async () => {
    const node = await aNode();
    for (let at = 0; at < 3000; at++) node.store.collection('jobs').set(`${at}`, { at });
    const shares = vi.spyOn(TurnShare.prototype, 'renewIfUsedUp').mockReturnValue(true);
    atTheEnd(() => shares.mockRestore());
    const clients = await Promise.all(Array.from({ length: 8 }, () => aClient(urlOf(node))));
    const query = { at: { gte: 2993 }, order: '-at', scan: true };
    const taken = await Promise.all(clients.map((db) => db.collection('jobs').take(query)));
    const ids = Array.from({ length: 7 }, (_, i) => `${2993 + i}`);
    expect(taken.map((entry) => entry?.id ?? 'none').toSorted()).toEqual([...ids, 'none']);
  });

  it('refuses a query with so many conditions that other clients would wait', async () => {
    const calls = (await aClient(urlOf(await aNode()))).collection('calls');
    const query = Object.fromEntries(Array.from({ length: 65 }, (_, i) => [`field${i}`, null]));
    await expect(calls.count(query)).rejects.toThrow('at most 64 conditions');
  });

  itAtSize('reports for each of many changes whether the document existed', async () => {
    const calls = callsOf(await aClient(urlOf(await aNode())));
    const ids = Array.from({ length: 2500 }, (_, i) => `${i}`);
    await Promise.all(ids.filter((_, i) => i % 2 === 0).map((id) => calls.set(id, { state: 'up', at: 1 })));
    const results = await Promise.all(ids.map((id) => calls.update(id, { at: 2 })));
    expect(results.every((existed, i) => existed === (i % 2 === 0))).toBe(true);
  });

  it('does not update an expired document, also before the node has removed it', async () => {
    const [us, eu] = (await aCluster('us', 'eu')) as [MerganserNode, MerganserNode];
    const calls = callsOf(await aClient(urlOf(us)));
    // While a member is away, the node only hides expired documents.
    await eu.close();
    await calls.set('c1', { state: 'up', at: 1 }, { ttl: 1 });
    await expect.poll(() => us.store.collection('calls').get('c1')).toBeUndefined();
    expect(await calls.update('c1', { at: 2 })).toBe(false);
  });

  it('writes in transactions', async () => {
    const node = await aNode();
    const db = await aClient(urlOf(node));
    await db.transaction((tx) => {
      tx.collection('jobs').set('web/1', { state: 'pending' });
      tx.collection('evaluations').set('e1', { job: 'web/1' });
    });
    expect(node.store.keys()).toEqual(['evaluations:e1', 'jobs:web/1']);
    const wrong = db.transaction((tx) => {
      tx.collection('jobs').delete('web/1');
      tx.collection('jobs').set('web/2', { state: new Date(0) as never });
    });
    await expect(wrong).rejects.toEqual(code('BAD_VALUE'));
    expect(await db.collection('jobs').keys()).toEqual(['web/1']);
  });

  it('removes a field with a long name', async () => {
    const calls = (await aClient(urlOf(await aNode()))).collection('calls');
    const name = 'n'.repeat(2000);
    await calls.set('c1', { at: 1, [name]: 1 });
    await calls.update('c1', { [name]: undefined });
    expect(await calls.get('c1')).toEqual({ at: 1 });
  });

  it('refuses lone surrogates in the names of fields and in queries, which would concern other ones', async () => {
    const db = await aClient(urlOf(await aNode()));
    const calls = db.collection('calls');
    await calls.set('c1', { '\ufffd': 1 });
    const fields = { '\ud800': 2, '\ud801': 3 };
    for (const write of [
      () => calls.set('c1', fields),
      () => calls.update('c1', fields),
      () => calls.update('c1', { '\ud800': undefined }),
      () => calls.take({}, { set: fields }),
      () => db.map('calls:c1').assign(fields),
      () => calls.find({ name: '\ud800' }),
      () => calls.take({ name: { in: ['\ud800'] } }),
    ])
      await expect(write()).rejects.toThrow('must not contain a lone surrogate');
    expect(await calls.get('c1')).toEqual({ '\ufffd': 1 });
  });

  it('refuses an expiry for `take`, which sets none', async () => {
    const calls = callsOf(await aClient(urlOf(await aNode())));
    await expect(calls.take({}, { ttl: 1 } as never)).rejects.toThrow('there is no option "ttl"');
  });

  it('refuses wrong names, documents and queries', async () => {
    const db = await aClient(urlOf(await aNode()));
    const calls = callsOf(db);
    expect(() => db.collection('a:b')).toThrow(code('BAD_KEY'));
    await expect(calls.set('', { state: '', at: 1 })).rejects.toEqual(code('BAD_KEY'));
    await expect(calls.set('c1', {} as Call)).rejects.toEqual(code('BAD_ARGUMENT'));
    await expect(calls.find({ state: { not: 'up' } } as never)).rejects.toEqual(code('BAD_ARGUMENT'));
    await expect(calls.find(5 as never)).rejects.toEqual(code('BAD_ARGUMENT'));
  });
});

describe('take through the SDK', () => {
  it('gives each document to one of many clients in several regions', async () => {
    const nodes = await aCluster('us', 'eu', 'ap');
    const clients = await Promise.all([...nodes, ...nodes].map((node) => aClient(urlOf(node))));
    const [first, ...others] = clients.map(callsOf) as [Collection<Call>, ...Collection<Call>[]];
    const ids = Array.from({ length: extent(18, 60) }, (_, i) => `c${i}`);
    await Promise.all(ids.map((id, at) => first.set(id, { state: 'queued', at }, { durable: 2 })));
    const taken: string[] = [];
    const takeAll = async (calls: Collection<Call>, i: number): Promise<void> => {
      const options = { timeoutMs: 60_000, ...(i % 2 === 0 && { set: { state: 'up', agent: `${i}` } }) };
      for (let next; (next = await calls.take({ state: 'queued', order: 'at' }, options)) !== undefined;) {
        expect(next.doc).toMatchObject(i % 2 === 0 ? { state: 'up', agent: `${i}` } : { state: 'queued' });
        taken.push(next.id);
      }
    };
    await Promise.all([first, ...others].map(takeAll));
    expect(taken.sort()).toEqual(ids.sort());
  });

  it('keeps the order of a queue in two regions, as HTTP and `acquire` do', async () => {
    const [us] = (await aCluster('us', 'eu')) as [MerganserNode];
    const calls = callsOf(await aClient(urlOf(us)));
    // The wait for a document must not end because the machine is slow.
    const hasTime = vi.spyOn(Waiters.prototype, 'waitedMs').mockReturnValue(0);
    atTheEnd(() => hasTime.mockRestore());
    await vi.waitFor(() => expect(engineOf(us.store).rights.partsForNewIds).not.toBe(0));
    const ids = Array.from({ length: 18 }, (_, at) => `c${at}`);
    await Promise.all(ids.map((id, at) => calls.set(id, { state: 'queued', at }, { durable: 1 })));
    const [query, timeoutMs] = [{ order: 'at' } as const, 60_000];
    const url = `${urlOf(us).replace('ws', 'http')}/v1/collections/calls?take&order=at`;
    const takes = [
      () => calls.take(query, { timeoutMs }),
      () => us.acquire((store) => store.collection('calls').take(query), { timeoutMs }),
      async () => (await (await fetch(url, { method: 'POST' })).json()) as { id: string },
    ];
    for (const [i, id] of ids.entries()) expect((await takes[i % takes.length]!())?.id).toBe(id);
  });

  it('hands out the documents of `add` at their node, without another one', async () => {
    const [us] = (await aCluster('us', 'eu')) as [MerganserNode];
    await vi.waitFor(() => expect(engineOf(us.store).rights.partsForNewIds).not.toBe(0));
    const calls = callsOf(await aClient(urlOf(us)));
    const ids = await Promise.all(Array.from({ length: 20 }, (_, at) => calls.add({ state: 'queued', at })));
    expect(ids.map(() => us.store.collection('calls').take({ order: 'at' })?.id)).toEqual(ids);
  });

  it('hands out a later document at the end of its timeout, as `acquire` does', async () => {
    const [us, eu] = (await aCluster('us', 'eu')) as [MerganserNode, MerganserNode];
    await vi.waitFor(() => [us, eu].forEach(({ store }) => expect(engineOf(store).rights.partsForNewIds).not.toBe(0)));
    us.store.collection('calls').add({ at: 0 });
    await us.durable(1);
    // The home does not answer, and the node always believes that the caller has time.
    const spies = [
      vi.spyOn(Homes.prototype, 'request').mockReturnValue(true),
      vi.spyOn(Waiters.prototype, 'waitedMs').mockReturnValue(0),
      vi.spyOn(Waiters.prototype, 'waitFor').mockReturnValue(true),
    ];
    atTheEnd(() => spies.forEach((spy) => spy.mockRestore()));
    const ids = [1, 2].map((at) => eu.store.collection('calls').add({ at }));
    const [query, options] = [{ order: 'at' }, { timeoutMs: 2 }];
    const calls = (await aClient(urlOf(eu))).collection('calls');
    await expect.soft(calls.take(query, options)).resolves.toMatchObject({ id: ids[0] });
    expect(await eu.acquire((store) => store.collection('calls').take(query), options)).toMatchObject({ id: ids[1] });
  });

  it('learns from a node without parts that `add` may choose any part', async () => {
    const spy = vi.spyOn(Rights.prototype, 'partsForNewIds', 'get').mockReturnValue(1);
    atTheEnd(() => spy.mockRestore());
    const wire = await Wire.to(urlOf(await aNode()));
    const calls = (await aClient(wire.url)).collection('calls');
    const countParts = async (): Promise<number> => {
      const ids = await Promise.all(Array.from({ length: 20 }, () => calls.add({ n: 1 })));
      return new Set(ids.map((id) => partHash(Buffer.from(`calls:${id}`)) % PARTS)).size;
    };
    expect(await countParts()).toBe(1);
    spy.mockReturnValue(NO_PARTS);
    wire.cut();
    await calls.count();
    expect(await countParts()).toBeGreaterThan(1);
  });

  it('refuses `set: undefined` instead of deleting the document, as in the embedded store', async () => {
    const node = await aNode();
    const db = await aClient(urlOf(node));
    for (const calls of [node.store.collection('calls'), db.collection('calls')]) {
      await calls.set('c1', { state: 'queued' });
      const take = async (): Promise<unknown> => calls.take({}, { set: undefined as never });
      await expect(take()).rejects.toEqual(code('BAD_ARGUMENT'));
      expect(await calls.keys()).toEqual(['c1']);
    }
  });

  it('repeats the result to a client that continues in another region, without taking another document', async () => {
    const [us, eu] = await aCluster('us', 'eu');
    const calls = callsOf(await aClient(urlOf(us!)));
    await calls.set('c1', { state: 'queued', at: 1 });
    await calls.set('c2', { state: 'queued', at: 2 }, { durable: 1 });
    const first = await RawClient.to(urlOf(us!));
    first.send(
      1,
      (batch) => {
        batch.define(0, 'register', 'none', {});
        batch.write(operation(Op.store.take, 0, { value: { name: 'calls', atLeastOnce: true } }));
      },
      1,
    );
    await first.hears('writesDone');
    const result = ['writeResult', 1, { id: 'c1', doc: { state: 'queued', at: 1 } }];
    expect(first.of('writeResult')).toEqual([result]);
    await first.breaks();
    const second = await RawClient.to(urlOf(eu!));
    expect([second.welcome.done, second.of('writeResult')]).toEqual([1, [result]]);
    expect(await calls.keys()).toEqual(['c2']);
    const third = await RawClient.to(urlOf(eu!), 1);
    expect(third.of('writeResult')).toEqual([]);
  });
});

describe('a schema of the SDK', () => {
  const acceptsAll = {
    '~standard': { version: 1, vendor: 'test', validate: (value: unknown) => ({ value: value as object }) },
  } as const;

  it('does not keep `update` from copying its values at once', async () => {
    const calls = (await aClient(urlOf(await aNode()))).collection('calls', { schema: acceptsAll });
    await calls.set('c1', { at: 1 });
    const [voice, tags] = [Buffer.from([1]), ['a']];
    const updated = calls.update('c1', { parts: { voice, tags } });
    voice.fill(9);
    tags.pop();
    await updated;
    expect(await calls.get('c1')).toEqual({ at: 1, parts: { voice: Uint8Array.of(1), tags: ['a'] } });
  });

  it('does not keep `update` from observing its options', async () => {
    const db = createClient('ws://127.0.0.1:1', { timeout: Infinity });
    atTheEnd(() => db.close({ timeout: 1 }));
    const calls = db.collection('calls', { schema: acceptsAll });
    await expect(calls.update('c1', {}, { durabel: 1 } as never)).rejects.toThrow('did you mean durable?');
    await expect(calls.update('c1', {}, { timeout: 1 })).rejects.toEqual(code('TIMEOUT'));
    await expect(calls.update('c1', {}, { signal: AbortSignal.abort('enough') })).rejects.toBe('enough');
  });

  it('checks and converts the changes of `take`, as in the embedded store', async () => {
    const validate = (value: unknown): { value: Call } | { issues: { message: string }[] } => {
      const { state, at } = value as Call;
      if (typeof state !== 'string' || at === undefined) return { issues: [{ message: 'a field is wrong' }] };
      return { value: { ...(value as Call), state: state.trim() } };
    };
    const schema = { '~standard': { version: 1, vendor: 'test', validate } } as const;
    const node = await aNode();
    const db = await aClient(urlOf(node));
    for (const calls of [node.store.collection('embedded', { schema }), db.collection('calls', { schema })]) {
      const take = async (set: object): Promise<unknown> => calls.take({ state: 'queued' }, { set });
      await calls.set('c1', { state: 'queued', at: 1, note: 'new' } as Call);
      await expect(take({ state: 5 })).rejects.toEqual(code('BAD_VALUE'));
      await expect(take({ state: 'up', at: undefined })).rejects.toEqual(code('BAD_VALUE'));
      expect(await take({ state: ' up ', note: undefined })).toEqual({ id: 'c1', doc: { state: 'up', at: 1 } });
      expect(await take({ state: 'up' })).toBeUndefined();
    }
  });

  describe.each(['the SDK', 'the embedded store'])('that strips unknown fields, in %s', (where) => {
    const validate = (value: unknown): { value: object } | { issues: { message: string; path: string[] }[] } => {
      const { state = 'queued', at, agent } = value as Partial<Call>;
      const wrong = [typeof at !== 'number' && 'at', state === 'up' && typeof agent !== 'string' && 'agent'];
      const issues = wrong.filter((field) => field !== false).map((field) => ({ message: 'wrong', path: [field] }));
      return issues.length > 0 ? { issues } : { value: { state, at, ...(agent !== undefined && { agent }) } };
    };
    const schema = { '~standard': { version: 1, vendor: 'test', validate } } as const;

    async function open(first: object) {
      const node = await aNode();
      node.store.collection<object>('calls').set('c1', first);
      const db = await aClient(urlOf(node));
      return where === 'the SDK' ? db.collection('calls', { schema }) : node.store.collection('calls', { schema });
    }

    it('converts the changes of `update` and `take` as it converts a document', async () => {
      const calls = await open({ state: 'held', at: 1 });
      await calls.update('c1', { state: undefined, at: 2, agnet: 'ann' });
      const taken = await calls.take({ state: 'queued' } as never, { set: { state: 'held', agnet: 'ann' } });
      expect(taken?.doc).toEqual({ state: 'held', at: 2 });
    });

    it('refuses an `update` that leaves a document invalid, instead of storing its changes unconverted', async () => {
      const calls = await open({ state: 'queued', at: 'noon' });
      const update = async (changes: object): Promise<boolean> => calls.update('c1', changes);
      await expect(update({ agnet: 'ann' })).rejects.toThrow('is not valid: at: wrong');
      await update({ at: 12, agnet: 'ann' });
      await expect.poll(() => calls.get('c1')).toEqual({ state: 'queued', at: 12 });
    });

    it('lets `take` hand out an invalid document, but refuses invalid changes of it', async () => {
      const calls = await open({ state: 'queued', at: 'noon' });
      const take = async (set: object): Promise<unknown> => calls.take({ state: 'queued' } as never, { set });
      await expect(take({ state: 'up' })).rejects.toThrow('is not valid: agent: wrong');
      await expect(take({ state: 'held', at: 'night' })).rejects.toThrow('is not valid: at: wrong');
      expect(await take({ state: 'up', agent: 'ann' })).toMatchObject({ doc: { agent: 'ann', at: 'noon' } });
    });
  });

  it('checks documents before they are sent', async () => {
    const validate = (value: unknown): { value: Call } | { issues: { message: string }[] } => {
      const { state } = value as Call;
      return typeof state === 'string' ? { value: value as Call } : { issues: [{ message: 'state is missing' }] };
    };
    const schema = { '~standard': { version: 1, vendor: 'test', validate } } as const;
    const calls = (await aClient(urlOf(await aNode()))).collection('calls', { schema });
    await calls.set('c1', { state: 'up', at: 1 });
    const changes = { at: 2 };
    const updated = calls.update('c1', changes);
    changes.at = 3;
    await updated;
    await expect(calls.set('c2', { at: 1 } as Call)).rejects.toThrow('"calls:c2" is not valid: state is missing');
    await expect(calls.update('c1', { state: undefined as never })).rejects.toEqual(code('BAD_VALUE'));
    expect([await calls.get('c1'), await calls.keys()]).toEqual([{ state: 'up', at: 2 }, ['c1']]);
  });
});

itAtSize('`take` through the SDK waits until the documents of a large store are listed', async () => {
  const node = await aNode();
  for (let i = 0; i < 40_000; i++) node.store.counter(`${i}`).increment();
  node.store.map('calls:c1').set('state', 'queued');
  const calls = (await aClient(urlOf(node))).collection<Call>('calls');
  expect(await calls.take({ state: 'queued' })).toEqual({ id: 'c1', doc: { state: 'queued' } });
});

describe('a live query of the SDK', () => {
  it('waits until the documents of a large store are listed', async () => {
    const node = await aNode();
    for (let i = 0; i < 40_000; i++) node.store.counter(`${i}`).increment();
    node.store.map('calls:c1').set('state', 'queued');
    const db = await aClient(urlOf(node));
    const queued = follow(db.collection<Call>('calls'), { state: 'queued' });
    await vi.waitFor(() => expect([...queued.keys()]).toEqual(['c1']));
  });

  it('reports the result and its changes, also after its client has moved to another region', async () => {
    const [us, eu] = await aCluster('us', 'eu');
    const calls = callsOf(await aClientAt(urlOf(us!), urlOf(eu!)));
    await calls.set('c1', { state: 'queued', at: 1 });
    await calls.set('c2', { state: 'up', at: 2 }, { durable: 1 });
    const queued = follow(calls, { state: 'queued' });
    await vi.waitFor(() => expect([...queued.keys()]).toEqual(['c1']));
    await us!.close();
    eu!.store.collection<Call>('calls').update('c1', { state: 'up' });
    eu!.store.collection<Call>('calls').update('c2', { state: 'queued' });
    await vi.waitFor(() => expect([...queued]).toEqual([['c2', { state: 'queued', at: 2 }]]));
  });
});

describe('a document that has grown larger than a value', () => {
  const doc = Object.fromEntries(['a', 'b', 'c'].map((field) => [field, field.repeat(500_000)]));
  const partsAt = ({ store }: MerganserNode): string[] =>
    finish(engineOf(store).reservedNamesInSteps('result/', '', 100));

  it('is taken, also several at once, and leaves nothing behind', async () => {
    const node = await aNode();
    for (const id of ['1', '2', '3'])
      for (const [field, text] of Object.entries(doc)) node.store.map(`jobs:${id}`).set(field, text);
    const db = await aClient(urlOf(node));
    const jobs = db.collection('jobs');
    const taken = await Promise.all([jobs.take(), jobs.take()]);
    await jobs.set('small', { n: 1 });
    expect(partsAt(node)).toEqual([]);
    taken.push(await jobs.take({ n: null }));
    expect(taken.map((entry) => isDeepStrictEqual(entry?.doc, doc))).toEqual([true, true, true]);
    await db.close();
    await expect.poll(() => partsAt(node)).toEqual([]);
  });

  it('reaches a client that continues in another region, and is deleted with an expired session', async () => {
    const [us, eu] = (await aCluster('us', 'eu')) as [MerganserNode, MerganserNode];
    for (const [field, text] of Object.entries(doc)) us.store.map('jobs:1').set(field, text);
    const first = await RawClient.to(urlOf(us));
    first.send(
      1,
      (batch) => {
        batch.define(0, 'register', 'none', {});
        batch.write(operation(Op.store.take, 0, { value: { name: 'jobs', atLeastOnce: true } }));
      },
      1,
    );
    await first.hears('writesDone');
    await first.breaks();
    const second = await RawClient.to(urlOf(eu));
    expect(isDeepStrictEqual(second.of('writeResult'), [['writeResult', 1, { id: '1', doc }]])).toBe(true);
    const store = engineOf(eu.store);
    forgetExpired(store, 0, 0, { isForgotten: () => false, close: () => undefined });
    expect(partsAt(eu).length).toBeGreaterThan(0);
    for (const name of finish(store.reservedNamesInSteps('session/', '', 100))) store.reservedRegister(name).delete();
    forgetExpired(store, 0, 0, { isForgotten: () => false, close: () => undefined });
    expect(partsAt(eu)).toEqual([]);
  });
});

it('a live query with swapped arguments names their order', async () => {
  const calls = (await aClient(urlOf(await aNode()))).collection('calls');
  const [query, listener] = [{ state: 'queued' } as never, (() => undefined) as never];
  expect(() => calls.subscribe(query, listener)).toThrow('the listener comes first: call subscribe(listener, query)');
  expect(() => calls.watch(listener, query)).toThrow('the query comes first: call watch(query, listener)');
});

it('accepts the input type of a schema with defaults, and returns its output type', async () => {
  const schema = z.object({ at: z.number(), state: z.string().default('queued') });
  const node = await aNode();
  const db = await aClient(urlOf(node));
  const embedded = node.store.collection('calls', { schema });
  const remote = db.collection('calls', { schema });
  embedded.set('c1', { at: 1 });
  const id = await remote.add({ at: 2 });
  // @ts-expect-error -- `at` has no default.
  await expect(remote.set('c3', { state: 'up' })).rejects.toEqual(code('BAD_VALUE'));
  const handles: Collection<z.output<typeof schema>>[] = [
    remote,
    db.collection<z.output<typeof schema>>('calls', { schema }),
  ];
  for (const handle of handles) expect((await handle.get('c1'))?.state.toUpperCase()).toBe('QUEUED');
  expect(embedded.get(id)?.state.toUpperCase()).toBe('QUEUED');
});

it('refuses an index with a direction', async () => {
  const node = await aNode();
  for (const calls of [node.store.collection('calls'), (await aClient(urlOf(node))).collection('calls')]) {
    await expect(async () => calls.configure({ indexes: [['state', '-at']] })).rejects.toThrow('both directions');
  }
});
