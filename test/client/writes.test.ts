import { describe, expect, it, vi } from 'vitest';
import { extent } from '../../property-tests/runs.js';
import { itAtSize } from '../at-size.js';
import { aClient, aCluster, aFolder, aNode, atTheEnd, urlOf } from '../node/nodes.js';
import { aClientAt, Wire } from './wire.js';
import { finish } from '../../src/base/steps.js';
import { TurnQueue } from '../../src/node/runtime/turn-queue.js';
import { engineOf } from '../../src/store/engine.js';
import { Service } from '../../src/node/service/service.js';
import { DurabilityQueue } from '../../src/node/cluster/durability.js';
import { MAX_KEY_BYTES, MAX_ELEMENT_BYTES } from '../../src/base/limits.js';

describe('a write through the client', () => {
  it('reaches the node for every type', async () => {
    const node = await aNode();
    const db = await aClient(urlOf(node));
    await Promise.all([
      db.counter('c').increment(5),
      db.counter('c').decrement(2),
      db.gauge('g').add(4),
      db.register('r').set({ state: 'busy', since: 1 }),
      db.set('s').add('a'),
      db.set('s').add('b'),
      db.set('s').delete('a'),
      db.log('l', { cap: 2 }).append('one', { at: 1 }),
      db.log('l', { cap: 2 }).append('two', { at: 2 }),
      db.log('l', { cap: 2 }).append('three', { at: 3 }),
      db.window('w', { bucket: 1_000, keep: 60_000 }).add(7, { at: 5_000 }),
      db.flag('f').enable(),
    ]);
    expect(await db.counter('c').value()).toBe(3);
    expect(await db.gauge('g').value()).toBe(4);
    expect(await db.register('r').get()).toEqual({ state: 'busy', since: 1 });
    expect(await db.register('r').values()).toEqual([{ state: 'busy', since: 1 }]);
    expect(await db.set('s').values()).toEqual(['b']);
    expect(await db.set('s').has('a')).toBe(false);
    expect(await db.set('s').size()).toBe(1);
    expect(await db.log('l', { cap: 2 }).last(5)).toEqual([
      { at: 2, value: 'two' },
      { at: 3, value: 'three' },
    ]);
    expect(await db.log('l', { cap: 2 }).size()).toBe(2);
    expect(await db.window('w', { bucket: 1_000, keep: 60_000 }).sum(0, 10_000)).toBe(7);
    expect(await db.window('w', { bucket: 1_000, keep: 60_000 }).series(4_000, 7_000, 1_000)).toEqual([0, 7, 0]);
    expect(await db.flag('f').enabled()).toBe(true);
    expect(await db.keys()).toEqual(['c', 'f', 'g', 'l', 'r', 's', 'w']);
    await db.flag('f').disable();
    expect(await db.flag('f').enabled()).toBe(false);
    await db.counter('c').reset();
    await db.delete('s');
    expect(await db.keys()).toEqual(['g', 'l', 'r', 'w']);
    expect(node.store.gauge('g').value()).toBe(4);
  });

  it('to a log can be read in pages, in the order of arrival', async () => {
    const db = await aClient(urlOf(await aNode()));
    const log = db.log<string>('l');
    await log.append('late', { at: 9 });
    const first = await log.since();
    await log.append('early', { at: 1 });
    const second = await log.since(first.cursor);
    expect(first.entries.map(({ value }) => value)).toEqual(['late']);
    expect(second.entries.map(({ value }) => value)).toEqual(['early']);
  });

  it('is done only once although the node has no memory to record it', async () => {
    const node = await aNode();
    const { cells } = engineOf(node.store).replica;
    node.store.increment('c');
    const db = await aClient(urlOf(node));
    const { room } = cells;
    Reflect.set(cells, 'room', 0);
    await expect(db.counter('c').increment(10)).rejects.toMatchObject({ code: 'TOO_MANY_KEYS' });
    expect(node.store.counter('c').value()).toBe(1);
    Reflect.set(cells, 'room', room);
    await db.counter('c').increment(100);
    expect(node.store.counter('c').value()).toBe(101);
  });

  it('is visible to later reads of the same turn', async () => {
    const db = await aClient(urlOf(await aNode()));
    void db.counter('c').increment(2);
    const between = db.counter('c').value();
    void db.counter('c').increment(3);
    expect(await between).toBe(2);
    expect(await db.counter('c').value()).toBe(5);
  });

  it('is replicated in one step with the other writes of its turn', async () => {
    const [us, eu] = await aCluster('us', 'eu');
    const db = await aClient(urlOf(us!));
    const seen: number[] = [];
    eu!.store.watch('counter', 'a', () => seen.push(eu!.store.counter('a').value() - eu!.store.counter('b').value()));
    for (let i = 0; i < 50; i += 1) await Promise.all([db.counter('a').increment(), db.counter('b').increment()]);
    await vi.waitFor(() => expect(eu!.store.counter('b').value()).toBe(50));
    expect(seen.every((difference) => difference === 0)).toBe(true);
  });

  it('is refused alone, with its code', async () => {
    const db = await aClient(urlOf(await aNode()));
    const outcomes = await Promise.allSettled([
      db.counter('c').increment(1),
      db.set('c').add('x'),
      db.counter('c').increment(Number.MAX_SAFE_INTEGER),
      db.counter('c').increment(0.5),
      db.register('r').set(() => 1),
      db.counter('c').increment(1),
    ]);
    expect(outcomes.map((outcome) => (outcome.status === 'rejected' ? outcome.reason.code : 'done'))).toEqual([
      'done',
      'TYPE_CONFLICT',
      'COUNTER_OVERFLOW',
      'BAD_ARGUMENT',
      'BAD_VALUE',
      'done',
    ]);
    expect(await db.counter('c').value()).toBe(2);
  });

  it('to an invalid key is refused with a code', async () => {
    const db = await aClient(urlOf(await aNode()));
    expect(() => db.counter('')).toThrow(expect.objectContaining({ code: 'BAD_KEY' }));
    expect(() => db.counter('k'.repeat(MAX_KEY_BYTES + 1))).toThrow(expect.objectContaining({ code: 'KEY_TOO_LONG' }));
    expect(() => db.counter('ä'.repeat(MAX_KEY_BYTES / 2 + 1))).toThrow(
      expect.objectContaining({ code: 'KEY_TOO_LONG' }),
    );
    expect(() => db.counter('half \ud800')).toThrow(expect.objectContaining({ code: 'BAD_KEY' }));
    expect(() => db.counter('\u0000session/x')).toThrow(expect.objectContaining({ code: 'BAD_KEY' }));
    await expect(db.set('s').add('e'.repeat(MAX_ELEMENT_BYTES + 1))).rejects.toMatchObject({ code: 'KEY_TOO_LONG' });
    await expect(db.set('s').add('half \ud800')).rejects.toMatchObject({ code: 'BAD_ARGUMENT' });
  });

  it('is refused with QUEUE_FULL if too many operations wait', async () => {
    const db = await aClient(urlOf(await aNode()), { maxQueued: 10 });
    const outcomes = await Promise.allSettled(Array.from({ length: 12 }, () => db.counter('c').increment()));
    const refused = outcomes.filter((outcome) => outcome.status === 'rejected');
    expect(refused.map(({ reason }) => reason.code)).toEqual(['QUEUE_FULL', 'QUEUE_FULL']);
    expect(await db.counter('c').value()).toBe(10);
  });

  itAtSize('succeeds with any number of keys', async () => {
    const node = await aNode();
    const db = await aClient(urlOf(node));
    const total = 70_000;
    await Promise.all(Array.from({ length: total }, (_, i) => db.counter(`key/${i}`).increment()));
    await Promise.all(Array.from({ length: total }, (_, i) => db.counter(`key/${i}`).increment(i)));
    expect(node.store.size).toBe(total);
    expect(node.store.counter('key/0').value()).toBe(1);
    expect(node.store.counter('key/69999').value()).toBe(70_000);
  });
});

describe('a durable write', () => {
  it('resolves once another region has it', async () => {
    const [us, eu] = await aCluster('us', 'eu');
    const db = await aClient(urlOf(us!), { durable: 1 });
    await db.counter('c').increment(3);
    expect(eu!.store.counter('c').value()).toBe(3);
  });

  it('is refused at once, and not done, if the cluster has too few regions', async () => {
    const us = await aNode({ region: 'us' });
    const alone = await aClient(urlOf(us), { durableTimeout: Infinity });
    const remedy = expect.stringContaining('--region NAME --join URL') as string;
    const refusal = { code: 'TOO_FEW_REGIONS', message: remedy };
    await expect(alone.counter('c').increment(1, { durable: 1 })).rejects.toMatchObject(refusal);
    await expect(alone.gauge('g').add(1, { durable: 1 })).rejects.toMatchObject(refusal);
    const eu = await aNode({ region: 'eu', join: [urlOf(us)] });
    await alone.counter('c').increment(1, { durable: 1 });
    await expect(alone.counter('c').increment(1, { durable: 2 })).rejects.toMatchObject({
      message: expect.stringContaining('only eu') as string,
    });
    expect([us, eu].map(({ store }) => store.counter('c').value())).toEqual([1, 1]);
    expect(us.store.gauge('g').value()).toBe(0);
  });

  it('rejects at once, as done, after a move to a node that has the write and no disk', async () => {
    const us = await aNode({ region: 'us', data: await aFolder() });
    const eu = await aNode({ region: 'eu', join: [urlOf(us)] });
    const wire = await Wire.to(urlOf(us));
    const db = await aClientAt(wire.url, urlOf(eu), { durable: 'disk', durableTimeout: Infinity });
    wire.deaf = wire.refusing = true;
    const write = db.counter('c').increment();
    await vi.waitFor(() => expect(eu.store.counter('c').value()).toBe(1));
    wire.cut();
    const message = expect.stringContaining('the write is done') as string;
    await expect(write).rejects.toMatchObject({ code: 'TIMEOUT', mayBeDone: true, message });
    const waits = vi.spyOn(DurabilityQueue.prototype, 'wait');
    atTheEnd(() => waits.mockRestore());
    await expect(db.counter('c').increment()).rejects.toMatchObject({ code: 'NO_DATA_FOLDER', mayBeDone: false });
    expect(waits).not.toHaveBeenCalled();
    expect(await db.counter('c').value()).toBe(1);
  });

  it('may be done although the next node, which lacks it, refuses it', async () => {
    const [us, eu] = [await aNode({ region: 'us', data: await aFolder() }), await aNode({ region: 'eu' })];
    const wire = await Wire.to(urlOf(us));
    const db = await aClientAt(wire.url, urlOf(eu), { durable: 'disk' });
    wire.deaf = wire.refusing = true;
    const write = db.counter('c').increment();
    await vi.waitFor(() => expect(us.store.counter('c').value()).toBe(1));
    wire.cut();
    await expect(write).rejects.toMatchObject({ code: 'NO_DATA_FOLDER', mayBeDone: true });
  });

  it('waits for a region that is down, without delaying other writes', async () => {
    const us = await aNode({ region: 'us' });
    const down = await aNode({ region: 'eu', node: 'eu', join: [urlOf(us)] });
    await down.close();
    const db = await aClient(urlOf(us));
    let durable = false;
    const write = db
      .counter('c')
      .increment(1, { durable: 1 })
      .then(() => (durable = true));
    await db.counter('c').increment();
    expect(durable).toBe(false);
    const eu = await aNode({ region: 'eu', node: 'eu', join: [urlOf(us)] });
    await write;
    expect(eu.store.counter('c').value()).toBe(2);
  });

  it('rejects with TIMEOUT if no other region confirms it in time, but continues', async () => {
    const us = await aNode({ region: 'us' });
    const down = await aNode({ region: 'eu', node: 'eu', join: [urlOf(us)] });
    await down.close();
    const db = await aClient(urlOf(us), { durableTimeout: 50 });
    await expect(db.counter('c').increment(1, { durable: 1 })).rejects.toMatchObject({ code: 'TIMEOUT' });
    const eu = await aNode({ region: 'eu', node: 'eu', join: [urlOf(us)] });
    await vi.waitFor(() => expect(eu.store.counter('c').value()).toBe(1));
    await db.counter('c').increment();
    for (const durableTimeout of [0, -1, Number.NaN])
      await expect(aClient(urlOf(us), { durableTimeout })).rejects.toMatchObject({ code: 'BAD_ARGUMENT' });
  });

  it('counts regions, not nodes', async () => {
    const us = await aNode({ region: 'us', node: 'us-1' });
    const down = await aNode({ region: 'eu', node: 'eu', join: [urlOf(us)] });
    await down.close();
    await aNode({ region: 'us', node: 'us-2', join: [urlOf(us)] });
    const db = await aClient(urlOf(us));
    let durable = false;
    void db
      .counter('c')
      .increment(1, { durable: 1 })
      .then(() => (durable = true));
    const lagOf = (name: string) => us.status().peers.find(({ node }) => node === name)?.lagMs;
    await vi.waitFor(() => expect(lagOf('us-2')).toBe(0));
    expect(durable).toBe(false);
    await aNode({ region: 'eu', node: 'eu', join: [urlOf(us)] });
    await vi.waitFor(() => expect(durable).toBe(true));
  });

  it('accepts only a number of regions', async () => {
    const node = await aNode();
    const db = await aClient(urlOf(node));
    for (const durable of [-1, 1.5, Number.NaN, '1' as never]) {
      await expect(db.counter('c').increment(1, { durable })).rejects.toMatchObject({ code: 'BAD_ARGUMENT' });
      await expect(aClient(urlOf(node), { durable })).rejects.toMatchObject({ code: 'BAD_ARGUMENT' });
    }
    expect(node.store.counter('c').value()).toBe(0);
  });

  it('that is invalid is refused at once, even if regions are missing', async () => {
    const [us, eu] = await aCluster('us', 'eu');
    await eu!.close();
    const db = await aClient(urlOf(us!), { durable: 1 });
    const waiting = Promise.allSettled([db.counter('c').increment()]);
    await expect(db.set('c').add('x')).rejects.toMatchObject({ code: 'TYPE_CONFLICT' });
    await db.close({ signal: AbortSignal.abort() });
    expect(await waiting).toMatchObject([{ reason: { code: 'DISCONNECTED' } }]);
  });
});

describe('a write whose connection breaks', () => {
  it('counts once if only the answer was lost', async () => {
    const node = await aNode();
    const wire = await Wire.to(urlOf(node));
    const db = await aClient(wire.url);
    await db.counter('c').increment();
    wire.deaf = true;
    const writes = Array.from({ length: 1_000 }, () => db.counter('c').increment());
    await vi.waitFor(() => expect(node.store.counter('c').value()).toBe(1_001));
    wire.deaf = false;
    wire.cut();
    await Promise.all(writes);
    expect(node.store.counter('c').value()).toBe(1_001);
    expect(db.status().queued).toBe(0);
  });

  it('counts once if messages were cut off in the middle', async () => {
    const node = await aNode();
    const wire = await Wire.to(urlOf(node));
    const db = await aClient(wire.url);
    await db.counter('c').increment();
    const count = extent(1000, 200_000, 10_000);
    wire.breakAfter(count);
    const writes = Array.from({ length: count }, (_, i) => db.counter(i % 2 === 0 ? 'c' : 'd').increment());
    await Promise.all(writes);
    expect(wire.connections).toBe(1);
    expect(node.store.counter('c').value()).toBe(count / 2 + 1);
    expect(node.store.counter('d').value()).toBe(count / 2);
  });

  it('is reported as refused after the reconnect', async () => {
    const node = await aNode();
    const wire = await Wire.to(urlOf(node));
    const db = await aClient(wire.url);
    await db.register('r').set(1);
    wire.deaf = true;
    const refused = db.counter('r').increment();
    const done = db.counter('c').increment();
    await vi.waitFor(() => expect(node.store.counter('c').value()).toBe(1));
    wire.deaf = false;
    wire.cut();
    await expect(refused).rejects.toMatchObject({ code: 'TYPE_CONFLICT' });
    await done;
  });

  it('counts once if its client reconnects to another region', async () => {
    const [us, eu] = await aCluster('us', 'eu');
    const wire = await Wire.to(urlOf(us!));
    const db = await aClientAt(wire.url, urlOf(eu!), { durable: 1 });
    await db.counter('c').increment();
    wire.deaf = true;
    const writes = Array.from({ length: 500 }, () => db.counter('c').increment());
    await vi.waitFor(() => expect(eu!.store.counter('c').value()).toBe(501));
    wire.refusing = true;
    wire.cut();
    await Promise.all(writes);
    expect(db.status().connected?.region).toBe('eu');
    expect(us!.store.counter('c').value()).toBe(501);
  });

  it('counts once in another region if the node has paused it for other clients', async () => {
    const [us, eu] = await aCluster('us', 'eu');
    const wire = await Wire.to(urlOf(us!));
    const db = await aClientAt(wire.url, urlOf(eu!), { durable: 1 });
    await db.counter('c').increment();
    wire.deaf = true;
    const write = db.transaction((tx) => {
      for (let i = 0; i < 100; i++) tx.counter('c').increment();
    });
    await vi.waitFor(() => expect(eu!.store.counter('c').value()).toBe(101));
    wire.refusing = true;
    wire.cut();
    await write;
    expect(eu!.store.counter('c').value()).toBe(101);
  });

  it('is left to another node if its node begins to stop while it is paused', async () => {
    const [us, eu] = await aCluster('us', 'eu');
    const db = await aClientAt(urlOf(us!), urlOf(eu!));
    const pauses = vi.spyOn(TurnQueue.prototype, 'add').mockReturnValue();
    atTheEnd(() => void vi.restoreAllMocks());
    const write = db.transaction((tx) => {
      for (let i = 0; i < 100; i++) tx.counter('c').increment();
    });
    await vi.waitFor(() => expect(pauses).toHaveBeenCalled());
    // The stopping node waits only until the others have its writes up to `stopExecuting`.
    let countAtStop: number | undefined;
    vi.spyOn(Service.prototype, 'stopExecuting').mockImplementationOnce(function (this: Service) {
      this.stopExecuting();
      for (const [resume] of pauses.mock.calls) resume();
      pauses.mockRestore();
      countAtStop = us!.store.counter('c').value();
    });
    await us!.close();
    await write;
    expect([countAtStop, eu!.store.counter('c').value()]).toEqual([0, 100]);
  });

  it.each(['continued', 'closed'])('is ignored if it arrives after its session was %s elsewhere', async (state) => {
    const [us, eu] = await aCluster('us', 'eu');
    const wire = await Wire.to(urlOf(us!));
    const db = await aClientAt(wire.url, urlOf(eu!), { durable: 1 });
    await db.counter('c').increment();
    const [deliver] = await Promise.all([wire.delayAndCut(), db.counter('c').increment(), db.register('r').set('old')]);
    await db.register('r').set('new');
    if (state === 'closed') await db.close();
    await vi.waitFor(() => expect(eu!.status().clients.sessions).toBe(state === 'closed' ? 0 : 1));
    await us!.waitFor(eu!.store.token());
    await deliver();
    expect([us!.store.counter('c').value(), us!.store.register('r').get()]).toEqual([2, 'new']);
  });

  it('is done once, after a reconnect, if the record of its session was deleted', async () => {
    const node = await aNode();
    const db = await aClient(urlOf(node));
    await db.counter('c').increment();
    const store = engineOf(node.store);
    const [record] = finish(store.reservedNamesInSteps('session/', '', 1));
    store.reservedRegister(record!).delete();
    await db.counter('c').increment();
    expect(node.store.counter('c').value()).toBe(2);
  });

  it('keeps its number if later writes were answered first and the client moves to another node', async () => {
    const [us, down] = await aCluster('us', 'sa');
    await down!.close();
    const [eu] = await aCluster('eu', 'ap');
    const wire = await Wire.to(urlOf(us!));
    const db = await aClientAt(wire.url, urlOf(eu!), { durable: 1 });
    const counter = db.counter('c');
    const first = counter.increment(1);
    const answered = counter.increment(10, { durable: 0 });
    const third = counter.increment(100);
    await answered;
    wire.refusing = true;
    wire.cut();
    await Promise.all([first, third, counter.increment(1000)]);
    expect(eu!.store.counter('c').value()).toBe(1101);
  });

  it('waits in the queue until a node answers, and later writes stay behind it', async () => {
    const node = await aNode();
    const wire = await Wire.to(urlOf(node));
    const db = await aClient(wire.url);
    wire.refusing = true;
    wire.cut();
    const writes = [1, 2, 3].map((n) => db.register('r').set(n));
    wire.refusing = false;
    await Promise.all(writes);
    expect(node.store.register('r').get()).toBe(3);
  });
});
