/** Tests clients whose increments count exactly once (`exactlyOnce`), also after a move to a region without them. */
import { describe, expect, it, vi } from 'vitest';
import { MerganserError } from '../../src/base/error.js';
import { EXACTLY_ONCE_MS } from '../../src/base/limits.js';
import type { Connected, Database } from '../../src/client/index.js';
import { Driver } from '../../src/node/cluster/driver.js';
import type { MerganserNode } from '../../src/node/index.js';
import { engineOf } from '../../src/store/engine.js';
import { aClient, aNode, atTheEnd, holdMessages, urlOf } from '../node/nodes.js';
import { threeRegions } from '../node/regions.js';
import { aClientAt, Wire } from './wire.js';
import { SessionTotals } from '../../src/store/data-types/counters/session-totals.js';

/** Two regions that are not connected, and a client of the first one. */
async function setUp(): Promise<{ us: MerganserNode; eu: MerganserNode; wire: Wire; db: Database }> {
  const [us, eu] = [await aNode({ region: 'us' }), await aNode({ region: 'eu' })];
  const wire = await Wire.to(urlOf(us));
  const db = await aClientAt(wire.url, urlOf(eu), { exactlyOnce: true, recheck: Infinity });
  return { us, eu, wire, db };
}

/** Breaks the client's connection for good. Resolves when it has moved to the other region. */
function move(db: Database, wire: Wire): Promise<Connected> {
  const moved = new Promise<Connected>((resolve) => {
    const stop = db.on('connected', (connected) => {
      stop();
      resolve(connected);
    });
  });
  wire.refusing = true;
  wire.cut();
  return moved;
}

async function connectRegions(us: MerganserNode, eu: MerganserNode): Promise<void> {
  await eu.join(urlOf(us));
  await Promise.all([us.waitFor(eu.store.token()), eu.waitFor(us.store.token())]);
}

describe('with exactlyOnce, increments', () => {
  it('that were answered in a region without connections appear in the next one, and count once after both have met', async () => {
    const { us, eu, wire, db } = await setUp();
    await Promise.all([db.counter('calls').increment(2), db.counter('calls').increment(3)]);
    expect(us.store.counter('calls').value()).toBe(5);
    await move(db, wire);
    expect(await db.counter('calls').value()).toBe(5);
    await db.counter('calls').decrement();
    await connectRegions(us, eu);
    expect([us, eu].map(({ store }) => store.counter('calls').value())).toEqual([4, 4]);
  });

  it('whose answers were lost are repeated in the next region, and count once after both have met', async () => {
    const { us, eu, wire, db } = await setUp();
    await db.counter('calls').increment();
    wire.deaf = true;
    const unanswered = Promise.all([db.counter('calls').increment(10), db.counter('seconds').increment(60)]);
    await expect.poll(() => us.store.counter('seconds').value()).toBe(60);
    await move(db, wire);
    await unanswered;
    expect(eu.store.counter('calls').value()).toBe(11);
    await connectRegions(us, eu);
    for (const { store } of [us, eu])
      expect([store.counter('calls').value(), store.counter('seconds').value()]).toEqual([11, 60]);
  });

  it.each(['increment', 'take'])('that a full node could not restore survive the next %s', async (method) => {
    const { eu, wire, db } = await setUp();
    const calls = db.counter('calls');
    await calls.increment(100);
    vi.spyOn(engineOf(eu.store), 'stateSum').mockImplementationOnce(() => {
      throw new MerganserError('OUT_OF_MEMORY', 'the node is full');
    });
    await move(db, wire);
    const taken = await vi.waitFor(() => calls[method]());
    expect([taken, await calls.value()]).toEqual(method === 'take' ? [100, 0] : [undefined, 101]);
  });

  it('do not bring back a counter that another program has deleted', async () => {
    const { us, wire, db } = await setUp();
    await db.counter('calls').increment(7);
    us.store.delete('calls');
    wire.cut();
    expect(await db.keys()).toEqual([]);
  });

  it('get no expiry in a region that lacks them, because another program may have removed it', async () => {
    const { us, wire, db } = await setUp();
    await db.counter('calls').increment(5, { ttl: 600_000 });
    us.store.persist('calls');
    await move(db, wire);
    expect([await db.counter('calls').value(), await db.ttl('calls')]).toEqual([5, Infinity]);
  });

  it('survive a move after the time of an expiry that was removed', async () => {
    const now = performance.now.bind(performance);
    let passedMs = 0;
    const clock = vi.spyOn(performance, 'now').mockImplementation(() => now() + passedMs);
    atTheEnd(() => clock.mockRestore());
    const { us, eu, wire, db } = await setUp();
    await db.counter('calls').increment(1000, { ttl: 600_000 });
    await db.transaction((tx) => tx.persist('calls'));
    await db.counter('calls').increment();
    passedMs = 700_000;
    await move(db, wire);
    expect(await db.counter('calls').value()).toBe(1001);
    await connectRegions(us, eu);
    expect([us, eu].map(({ store }) => store.counter('calls').value())).toEqual([1001, 1001]);
  });

  it('do not keep a counter alive that the client has deleted, in a region that has only the first ones', async () => {
    const started = vi.spyOn(Driver.prototype, 'start');
    atTheEnd(() => started.mockRestore());
    const { us, eu, wire, db } = await setUp();
    await db.counter('calls').increment(1, { ttl: 600_000 });
    await connectRegions(us, eu);
    const shown: number[] = [];
    (await aClient(urlOf(eu))).counter('calls').subscribe((calls) => void shown.push(calls));
    await vi.waitFor(() => expect(shown).toEqual([1]));
    const deliveries = (started.mock.contexts as Driver[]).map(holdMessages);
    await db.counter('calls').increment();
    await db.delete('calls');
    await move(db, wire);
    await vi.waitFor(() => expect(shown).toEqual([1, 0]));
    for (const deliver of deliveries) deliver();
    await Promise.all([us.waitFor(eu.store.token()), eu.waitFor(us.store.token())]);
    expect([us, eu].map(({ store }) => store.type('calls'))).toEqual([undefined, undefined]);
  });

  it.each<[string, (db: Database, key: string) => Promise<unknown>]>([
    ['a reset', (db, key) => db.counter(key).reset()],
    ['a deletion', (db, key) => db.delete(key)],
  ])('do not return after %s in a region that lacks them, and later ones count once', async (_, end) => {
    const { us, eu, wire, db } = await setUp();
    for (const key of ['ended', 'continued']) {
      await db.counter(key).increment(1000);
      await end(db, key);
    }
    await db.counter('continued').increment();
    await move(db, wire);
    expect(await db.keys()).toEqual(['continued']);
    expect(await db.counter('continued').value()).toBe(1);
    await db.counter('ended').increment(2);
    expect(await db.counter('ended').value()).toBe(2);
    await connectRegions(us, eu);
    expect([us, eu].map(({ store }) => store.counter('continued').value())).toEqual([1, 1]);
  });

  it('leave nothing of their session behind when the client closes it', async () => {
    const { us, eu, db } = await setUp();
    await connectRegions(us, eu);
    await db.counter('calls').increment(5);
    await db.close();
    const remains = (): number[] =>
      [us, eu].map(({ store }) => engineOf(store).replica.parts.of(SessionTotals).byMap.size);
    await expect.poll(remains).toEqual([0, 0]);
    expect([us, eu].map(({ store }) => store.counter('calls').value())).toEqual([5, 5]);
  });

  it('are rejected if the nodes have ended the session meanwhile, and later ones count', async () => {
    const { us, eu, wire, db } = await setUp();
    await db.counter('calls').increment(5);
    wire.deaf = true;
    const unanswered = db.counter('calls').increment();
    await expect.poll(() => us.store.counter('calls').value()).toBe(6);
    endSession(us, db);
    wire.deaf = false;
    wire.cut();
    await expect(unanswered).rejects.toMatchObject({ code: 'SESSION_EXPIRED', mayBeDone: true });
    await db.counter('calls').increment(10);
    await connectRegions(us, eu);
    expect(us.store.counter('calls').value()).toBe(16);
  });

  it('do not make other writes count twice when the client begins a new session', async () => {
    const { us, eu, wire, db } = await setUp();
    await db.counter('calls').increment();
    wire.deaf = true;
    const share = db.gauge('busy').add(2);
    const appended = db.log('events', { cap: 9 }).append('ring');
    await expect.poll(() => us.store.log('events', { cap: 9 }).size()).toBe(1);
    endSession(us, db);
    wire.deaf = false;
    wire.cut();
    await expect(appended).rejects.toMatchObject({ code: 'SESSION_EXPIRED', mayBeDone: true });
    await share;
    await connectRegions(us, eu);
    expect(us.store.log('events', { cap: 9 }).size()).toBe(1);
  });

  it('keep a session that a node has ended from being opened again by another write', async () => {
    const { us, db } = await setUp();
    await db.counter('calls').increment();
    endSession(us, db);
    await expect(db.register('state').set(1)).rejects.toMatchObject({ code: 'SESSION_EXPIRED' });
  });

  it('are repeated after a long time in which the client only read', async () => {
    const { us, wire, db } = await setUp();
    await db.counter('calls').increment(5);
    vi.setSystemTime(Date.now() + EXACTLY_ONCE_MS);
    atTheEnd(() => void vi.useRealTimers());
    expect(await db.counter('calls').value()).toBe(5);
    wire.deaf = true;
    const unanswered = db.counter('calls').increment();
    await expect.poll(() => us.store.counter('calls').value()).toBe(6);
    wire.deaf = false;
    wire.cut();
    await unanswered;
    expect(us.store.counter('calls').value()).toBe(6);
  });

  it('are exact after regions were killed while clients counted', async () => {
    const regions = await threeRegions();
    await Promise.all(regions.map((region) => region.start()));
    await regions[0].bootstrap();
    const urls = regions.map(({ clientUrl }) => clientUrl);
    const clients = await Promise.all(
      urls.map((url) => aClient([url, ...urls], { exactlyOnce: true, recheck: Infinity })),
    );
    let counted = 0;
    const count = async (db: Database): Promise<void> => {
      for (let n = 1; n <= 200; n++) {
        await Promise.all([db.counter('calls').increment(n), db.counter('calls').increment()]);
        counted += n + 1;
      }
    };
    for (const region of regions.slice(0, 2)) {
      await Promise.all([...clients.map(count), region.kill().then(() => region.start())]);
    }
    for (const db of clients) {
      await db.fresh();
      expect(await db.counter('calls').value()).toBe(counted);
    }
  });
});

/** Marks the client's session as closed, as another node would do after an hour. */
function endSession({ store }: MerganserNode, db: Database): void {
  const record = engineOf(store).reservedRegister<object>(`session/${db.status().session}`);
  record.set({ ...record.get(), sums: 'closed' });
}
