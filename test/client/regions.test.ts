/** Tests which region a client uses, and what it shows after it has moved to another one. */
import { afterEach, describe, expect, it, vi } from 'vitest';
import { MerganserError } from '../../src/base/error.js';
import type { Connected, Database } from '../../src/client/index.js';
import { AccessControl } from '../../src/node/access/access-control.js';
import { Gateway } from '../../src/node/frontends/sdk/gateway.js';
import { Driver } from '../../src/node/cluster/driver.js';
import { DelayedLink, type MerganserNode } from '../../src/node/index.js';
import { Waits } from '../../src/node/cluster/waits.js';
import { writeDots } from '../../src/store/replica/tokens/dot-codec.js';
import { SEED } from '../../src/store/replica/tokens/session-token.js';
import { aClient, aCluster, aNode, atTheEnd, holdMessages, urlOf } from '../node/nodes.js';
import { aClientAt, Wire } from './wire.js';

/** The address of a node that is far away. */
async function fromAfar(url: string): Promise<string> {
  const link = new DelayedLink({ oneWayMs: 40 });
  atTheEnd(() => link.close());
  return link.urlTo(url);
}

/** Resolves with the next connection of a client to this region. */
function connectionTo(db: Database, region: string): Promise<Connected> {
  return new Promise((resolve) => {
    const stop = db.on('connected', (connected) => {
      if (connected.region !== region) return;
      stop();
      resolve(connected);
    });
  });
}

afterEach(() => void vi.restoreAllMocks());

describe('a client with addresses in several regions', () => {
  it('connects to the nearest one, in whatever order they are listed', async () => {
    const [us, eu] = await aCluster('us', 'eu');
    const db = await aClient([await fromAfar(urlOf(us!)), urlOf(eu!)]);
    expect(db.status().connected?.region).toBe('eu');
  });

  it('returns to the nearest one after an outage, while each of its writes counts once', async () => {
    const [us, eu] = await aCluster('us', 'eu');
    const near = await Wire.to(urlOf(eu!));
    const db = await aClient([await fromAfar(urlOf(us!)), near.url], { recheck: 50 });
    const moved = connectionTo(db, 'us');
    near.refusing = true;
    near.cut();
    await moved;
    near.refusing = false;
    let calls = 0;
    while (db.status().connected?.region !== 'eu') {
      await db.counter('calls').increment();
      calls++;
      expect(await db.counter('calls').value()).toBe(calls);
    }
    await eu!.waitFor(us!.store.token());
    expect(eu!.store.counter('calls').value()).toBe(calls);
  });

  it('stays where it is while it has a share of a gauge, which would count twice', async () => {
    const [us, eu] = await aCluster('us', 'eu');
    const near = await Wire.to(urlOf(eu!));
    near.refusing = true;
    const db = await aClient([await fromAfar(urlOf(us!)), near.url], { recheck: 1 });
    await db.gauge('calls').set(1);
    near.refusing = false;
    const back = connectionTo(db, 'eu');
    for (let i = 0; i < 20; i++) expect(await db.gauge('calls').value()).toBe(1);
    expect(db.status().connected?.region).toBe('us');
    await db.gauge('calls').set(0);
    await back;
  });
});

describe('a client that finds a nearer node', () => {
  /** A client of the distant node. It finds the near one after a call of `reveal`. */
  async function aDistantClient(
    far: MerganserNode,
    near: MerganserNode,
  ): Promise<{ db: Database; events: string[]; reveal: () => void }> {
    const wire = await Wire.to(urlOf(near));
    wire.refusing = true;
    const db = await aClient([await fromAfar(urlOf(far)), wire.url], { recheck: 1 });
    const events: string[] = [];
    db.on('connected', ({ region }) => events.push(region));
    db.on('disconnected', () => events.push('disconnected'));
    db.on('error', ({ message }) => events.push(message));
    return { db, events, reveal: () => void (wire.refusing = false) };
  }

  it('stays at its node until the nearer one has its writes', async () => {
    const [us, eu] = [await aNode({ region: 'us' }), await aNode({ region: 'eu' })];
    const { db, events, reveal } = await aDistantClient(us, eu);
    await db.set('blocked').add('x');
    const waits = vi.spyOn(Waits.prototype, 'waitForToken');
    reveal();
    await vi.waitFor(() => expect(waits).toHaveBeenCalled());
    await db.set('blocked').delete('x');
    expect(events).toEqual([]);
    const moved = connectionTo(db, 'eu');
    await eu.join(urlOf(us));
    await moved;
    expect(events).toEqual(['eu']);
    expect(await db.set('blocked').has('x')).toBe(false);
  });

  it('stays at its node if the nearer one refuses its access token', async () => {
    const { db, events, reveal } = await aDistantClient(await aNode(), await aNode({ secret: 's'.repeat(43) }));
    const checks = vi.spyOn(AccessControl.prototype, 'identify');
    reveal();
    await vi.waitFor(() => expect(checks).toHaveBeenCalled());
    await db.counter('calls').increment();
    expect(events).toEqual([]);
  });

  it('reports the interruption and connects again if the nearer one refuses its session', async () => {
    const [us, eu] = await aCluster('us', 'eu');
    const { events, reveal } = await aDistantClient(us!, eu!);
    vi.spyOn(Gateway.prototype, 'openSession').mockImplementationOnce(() => {
      throw new MerganserError('NOT_ALLOWED', 'refused');
    });
    reveal();
    await vi.waitFor(() => expect(events).not.toEqual([]));
    expect(events[0]).toBe('disconnected');
    await vi.waitFor(() => expect(events).toContain('eu'));
  });
});

describe('a client that has moved to a region without its last writes', () => {
  /** Two nodes that are not linked, and a client that has written at the first one and moved to the second one. */
  async function aMovedClient(
    read: 'local' | 'session',
  ): Promise<{ db: Database; interrupt: () => void; link: () => Promise<void> }> {
    const [us, eu] = [await aNode({ region: 'us' }), await aNode({ region: 'eu' })];
    const [wire, other] = [await Wire.to(urlOf(us)), await Wire.to(urlOf(eu))];
    const db = await aClientAt(wire.url, other.url, { read, recheck: Infinity });
    await db.counter('calls').increment(2);
    expect(await db.counter('calls').value()).toBe(2);
    const moved = connectionTo(db, 'eu');
    wire.refusing = true;
    wire.cut();
    expect(await moved).toMatchObject({ missing: 1 });
    return { db, interrupt: () => other.cut(), link: () => eu.join(urlOf(us)) };
  }

  it('shows the state of that region by default', async () => {
    const { db } = await aMovedClient('local');
    expect(await db.counter('calls').value()).toBe(0);
  });

  it("waits for them with read: 'session', but writes at once", async () => {
    const { db, link } = await aMovedClient('session');
    const shown: number[] = [];
    db.counter('calls').subscribe((calls) => shown.push(calls));
    const reading = db.counter('calls').value();
    await db.register('r').set('written');
    expect(shown).toEqual([]);
    await link();
    expect(await reading).toBe(2);
    expect(await db.register('r').get()).toBe('written');
    expect(shown).toEqual([2]);
  });

  it("names this cause if a read with read: 'session' waits too long", async () => {
    const { db } = await aMovedClient('session');
    await expect(db.counter('calls').value({ timeout: 1 })).rejects.toMatchObject({
      code: 'TIMEOUT',
      message: expect.stringContaining('the node still lacks data that this client has seen') as string,
    });
  });

  it("still waits for them with read: 'session' after it has lost its connection to that region", async () => {
    const { db, interrupt, link } = await aMovedClient('session');
    const reading = db.counter('calls').value();
    const back = connectionTo(db, 'eu');
    interrupt();
    await back;
    await db.register('r').set('written');
    await link();
    expect(await reading).toBe(2);
  });
});

describe('a client that loses its node before the next one has its data', () => {
  async function twoRegions(read: 'local' | 'session' = 'local'): Promise<{
    us: MerganserNode;
    eu: MerganserNode;
    db: Database;
    move: () => Promise<Connected>;
  }> {
    const [us, eu] = [await aNode({ region: 'us' }), await aNode({ region: 'eu' })];
    const wire = await Wire.to(urlOf(us));
    const db = await aClientAt(wire.url, urlOf(eu), { read, recheck: Infinity });
    const move = (): Promise<Connected> => {
      wire.refusing = true;
      wire.cut();
      return connectionTo(db, 'eu');
    };
    return { us, eu, db, move };
  }

  it("waits with read: 'session' for the very last value of a subscription", async () => {
    const started = vi.spyOn(Driver.prototype, 'start');
    const { us, eu, db, move } = await twoRegions('session');
    // The other node has everything that the first token covers.
    await eu.join(urlOf(us));
    await Promise.all([eu.waitFor(us.store.token()), us.waitFor(eu.store.token())]);
    const deliveries = (started.mock.contexts as Driver[]).map(holdMessages);
    const shown: number[] = [];
    const moved = new Promise((resolve) => {
      db.counter('calls').subscribe((calls) => {
        if (shown.push(calls) === 2) resolve(move());
      });
    });
    await vi.waitFor(() => expect(shown).toEqual([0]));
    us.store.counter('calls').increment(5);
    await moved;
    const reading = db.counter('calls').value();
    await db.register('r').set('written');
    await db.register('r').set('again');
    expect(shown).toEqual([0, 5]);
    for (const deliver of deliveries) deliver();
    expect(await reading).toBe(5);
  });

  it('restores a policy that another program has replaced only until the new one arrives', async () => {
    const { us, eu, db, move } = await twoRegions();
    await db.collection('pages', { ttl: 600_000, unique: ['site'] }).count();
    us.store.collection('pages').configure({});
    await move();
    expect(await db.collection('pages').policy()).toMatchObject({ ttl: 600_000 });
    await eu.join(urlOf(us));
    await Promise.all([eu.waitFor(us.store.token()), us.waitFor(eu.store.token())]);
    expect([us, eu].map(({ store }) => store.collection('pages').policy())).toEqual([{ indexes: [] }, { indexes: [] }]);
  });

  it('restores its policy before the writes that waited for the connection', async () => {
    const { eu, db, move } = await twoRegions();
    const pages = db.collection('pages', { ttl: 600_000, unique: ['site'] });
    await pages.count();
    const moved = move();
    await pages.set('a', { site: 'x' });
    expect((await moved).missing).toBe(1);
    expect(eu.store.ttl('pages:a')).toBeLessThanOrEqual(600_000);
    expect((await pages.findUnique({ site: 'x' }))?.id).toBe('a');
    await expect(pages.set('b', { site: 'x' })).rejects.toThrow('site');
  });

  it('restores the policies of all its handles, except those that were refused or that it has replaced', async () => {
    const { db, move } = await twoRegions();
    const calls = db.collection('calls', { indexes: ['state'] });
    await db.collection('pages', { ttl: 600_000, indexes: ['old'] }).configure({ indexes: ['site'] });
    await db.collection('pages', { indexes: ['size'] }).count();
    await expect(db.collection('pages', { ttl: 1, indexes: ['refused'] }).count()).rejects.toThrow('ttl');
    await move();
    expect(await db.collection('pages').policy()).toEqual({ indexes: [['site'], ['size']] });
    expect(await calls.policy()).toEqual({ indexes: [['state']] });
  });
});

it('a client restores its policy at a node that has restarted without its data', async () => {
  const node = await aNode({ region: 'us' });
  const url = urlOf(node);
  const db = await aClient(url);
  const pages = db.collection('pages', { ttl: 600_000, indexes: ['site'] });
  await pages.count();
  await node.close();
  await aNode({ region: 'us', listen: new URL(url).host });
  expect(await pages.policy()).toEqual({ ttl: 600_000, indexes: [['site']] });
});

it('a client restores that its configure has ended the expiry, although another one repeats a ttl', async () => {
  const node = await aNode({ region: 'us' });
  const url = urlOf(node);
  const [older, newer] = [await aClient(url), await aClient(url)];
  const pages = older.collection('pages', { ttl: 600_000 });
  await pages.count();
  await newer.collection('pages').configure({});
  await node.close();
  await aNode({ region: 'us', listen: new URL(url).host });
  await newer.keys();
  expect(await pages.policy()).toEqual({ indexes: [] });
});

it('a reconnect does not restore an index that another program has removed', async () => {
  const node = await aNode({ region: 'us' });
  const wire = await Wire.to(urlOf(node));
  const db = await aClient(wire.url);
  const pages = db.collection('pages', { indexes: ['site'] });
  await pages.count();
  node.store.collection('pages').configure({ indexes: [] });
  wire.cut();
  expect(await pages.policy()).toEqual({ indexes: [] });
});

describe('the waits of one client', () => {
  const many = <T>(count: number, call: () => Promise<T>): Promise<T>[] => Array.from({ length: count }, call);

  it('can be any number for tokens that are covered', async () => {
    const [us] = await aCluster('us', 'eu');
    const db = await aClient(urlOf(us!));
    const token = await db.token();
    await expect(Promise.all(many(1_100, () => db.waitFor(token)))).resolves.toHaveLength(1_100);
  });

  it('are limited, but take no room once the client has given them up', async () => {
    const [us, eu] = [await aNode({ region: 'us' }), await aNode({ region: 'eu' })];
    const db = await aClient(urlOf(eu));
    us.store.counter('calls').increment();
    const token = us.store.token();
    const abort = new AbortController();
    const givenUp = Promise.allSettled(many(100, () => db.waitFor(token, { signal: abort.signal })));
    await expect(db.fresh()).rejects.toMatchObject({ code: 'QUEUE_FULL' });
    abort.abort();
    await givenUp;
    await expect(db.fresh()).resolves.toEqual({ unreachable: [] });
  });

  it('have room for four of the longest tokens, and again once the client has given them up', async () => {
    const db = await aClient(urlOf(await aNode()));
    const dots = Array.from({ length: 900 }, (_, i) => ({ node: `${i}`.padEnd(50, 'x'), incarnation: 1, n: 1 }));
    const token = writeDots(dots, SEED);
    expect(token.length).toBeGreaterThan(60_000);
    for (const _ of ['first', 'again']) {
      const abort = new AbortController();
      const wait = (): Promise<void> => db.waitFor(token, { signal: abort.signal });
      const outcomes = many(5, () => wait().catch((error: unknown) => error));
      // A wait without a token still has room, and its answer follows any refusal.
      await db.fresh();
      abort.abort();
      const refused = (await Promise.all(outcomes)).map((error) => (error as MerganserError).code === 'QUEUE_FULL');
      expect(refused).toEqual([false, false, false, false, true]);
    }
  });
});

describe('a session token', () => {
  it('lets another client wait until its region shows the same', async () => {
    const [us, eu] = [await aNode({ region: 'us' }), await aNode({ region: 'eu' })];
    const [one, other] = [await aClient(urlOf(us)), await aClient(urlOf(eu))];
    await one.counter('calls').increment();
    const waiting = other.waitFor(await one.token());
    await eu.join(urlOf(us));
    await waiting;
    expect(await other.counter('calls').value()).toBe(1);
    await expect(other.waitFor('nonsense')).rejects.toMatchObject({ code: 'BAD_TOKEN' });
    await one.counter('calls').increment();
    expect(await other.fresh()).toEqual({ unreachable: [] });
    expect(await other.counter('calls').value()).toBe(2);
  });
});
