/** An SDK session whose partition moves to another node. */
import { expect, it, vi } from 'vitest';
import type { MerganserNode } from '../../../src/node/index.js';
import type { Copy } from '../../../src/node/partitions/copy.js';
import { aClient, holdMessages, urlOf, withoutFailureDetection } from '../nodes.js';
import { aHolder, aKeyAt, partitionsOf, settled } from './region.js';

/** A client that has read a counter at node `a`. Node `b` has the other copy. No copy ever settles. */
async function aSession() {
  const a = await aHolder('a', undefined, { copies: 2, settleMs: 600_000 });
  const b = await aHolder('b', a, { copies: 2, settleMs: 600_000 });
  await settled([a, b]);
  const key = aKeyAt(a);
  const counter = (await aClient(urlOf(a))).counter(key);
  await counter.value();
  const [from, to] = [a, b].map((node) => partitionsOf(node).local(partitionsOf(node).of(key))) as [Copy, Copy];
  return { a, b, counter, from, to };
}

/** Drops a copy, and calls `onStop` when it stops executing requests. */
function drop(node: MerganserNode, { service, partition }: Copy, onStop: () => void): void {
  const stopExecuting = service.stopExecuting.bind(service);
  vi.spyOn(service, 'stopExecuting').mockImplementationOnce(() => {
    stopExecuting();
    onStop();
  });
  partitionsOf(node).held.get(partition)?.drop();
}

/** Drops a copy, whose last write does not reach `late` until the resulting function is called. */
function dropUnconfirmed(node: MerganserNode, from: Copy, late: Copy, onStop?: () => void): Promise<() => void> {
  const key = aKeyAt(node);
  return new Promise((resolve) =>
    drop(node, from, () => {
      resolve(holdMessages(late.parts.driver));
      from.node.store.counter(key).increment();
      onStop?.();
    }),
  );
}

it('continues at a new copy although its first write falls into the move', async () => {
  const { a, counter, from } = await aSession();
  await new Promise((resolve) => drop(a, from, () => resolve(counter.increment())));
  expect(await counter.value()).toBe(1);
});

it('needs no step of the next copy', async () => {
  const { a, counter, from, to } = await aSession();
  await new Promise((resolve) =>
    drop(a, from, () => {
      const step = vi.spyOn(to.parts.driver, 'step').mockReturnValue();
      from.node.store.counter(counter.key).increment();
      resolve(counter.increment().finally(() => step.mockRestore()));
    }),
  );
  expect(await counter.value()).toBe(2);
});

it.each(['slow', 'disconnected'])('stays until a %s copy of the region has its writes', async (fault) => {
  withoutFailureDetection();
  const { a, from, to } = await aSession();
  const stop = vi.spyOn(from.service, 'stop');
  const release = await dropUnconfirmed(a, from, to, () => {
    if (fault === 'slow') return;
    from.transport.closeAll();
    from.parts.driver.closed(from.parts.replicator.membership.members.get('b')?.linkId as number);
  });
  await new Promise(setImmediate);
  const stops = stop.mock.calls.length;
  release();
  expect(stops).toBe(0);
  await vi.waitFor(() => expect(stop).toHaveBeenCalled());
});

it('gives other regions time to confirm the last writes', async () => {
  withoutFailureDetection();
  const { a, b, from } = await aSession();
  const far = await aHolder('far', a, { copies: 2, region: 'far' });
  await settled([a, b, far]);
  const distant = partitionsOf(far).local(from.partition)!;
  await expect.poll(() => from.parts.peers().map(({ state }) => state)).toEqual(['live', 'live']);
  const { waits } = from.parts;
  const waitUntil = waits.waitUntil.bind(waits);
  vi.spyOn(waits, 'waitUntil').mockImplementation((isDone) => waitUntil(isDone));
  const stop = vi.spyOn(from.service, 'stop');
  const release = await dropUnconfirmed(a, from, distant);
  const { engine, replicator } = from.parts;
  await waitUntil(() => replicator.membership.members.get('b')!.acknowledged.covers(engine.replica.vv));
  await new Promise(setImmediate);
  const stops = stop.mock.calls.length;
  vi.mocked(waits).waitUntil.mockRestore();
  release();
  expect(stops).toBe(0);
});

it('is abandoned if the next copy does not confirm in time', async () => {
  withoutFailureDetection();
  const { a, counter, from, to } = await aSession();
  const stop = vi.spyOn(from.service, 'stop');
  const release = await dropUnconfirmed(a, from, to, () => {
    // All waits time out at once.
    vi.spyOn(from.parts.waits, 'waitUntil').mockResolvedValue();
  });
  await counter.increment();
  const outcome = [await counter.value(), stop.mock.calls.length];
  vi.mocked(from.parts.waits).waitUntil.mockRestore();
  release();
  expect(outcome).toEqual([2, 0]);
});

it('stays closed if it ends during a move that is abandoned', async () => {
  const a = await aHolder('a');
  const { sessions } = partitionsOf(a).local(partitionsOf(a).of('k'))!.service;
  const attach = vi.spyOn(sessions, 'attach');
  await (await aClient(urlOf(a), { exactlyOnce: true })).gauge('k').set(1);
  const [session] = attach.mock.calls[0]!;
  sessions.beginMove();
  session.close();
  sessions.abandonMove();
  expect(session.isOpen).toBe(false);
});

it('returns to the previous copy if its channel breaks during the handover', async () => {
  withoutFailureDetection();
  const { a, from, to } = await aSession();
  const accept = vi.spyOn(from.gateway, 'accept');
  const counter = (await aClient(urlOf(a))).counter(aKeyAt(a));
  await counter.increment();
  const elsewhere = vi.spyOn(to.gateway, 'accept');
  const release = await dropUnconfirmed(a, from, to, () => {
    accept.mock.calls[0]![0].terminate();
  });
  const value = counter.value();
  await vi.waitUntil(() => accept.mock.calls.length + elsewhere.mock.calls.length > 1);
  const early = elsewhere.mock.calls.length;
  release();
  expect([early, await value]).toEqual([0, 2]);
});

it('shows its gauges and presences exactly once throughout a move, in all regions', async () => {
  const a = await aHolder('a');
  const far = await aHolder('far', a, { region: 'far' });
  const clients = [await aClient(urlOf(a)), await aClient(urlOf(a))];
  for (const [i, db] of clients.entries()) {
    await db.gauge('{k}calls').set(i + 1);
    for (const name of ['ann', 'bea']) await db.presence('{k}agents').join(`${name}${i}`, {});
  }
  await far.fresh();
  const seen = new Set<string>();
  const store = far.storeOf('k');
  const look = (): void => {
    const snapshot = store.snapshot();
    for (const view of [store, snapshot])
      seen.add(`${view.gauge('{k}calls').value()} ${view.presence('{k}agents').count()}`);
    snapshot.close();
  };
  const { driver } = partitionsOf(far).local(partitionsOf(far).of('k'))!.parts;
  const received = driver.received.bind(driver);
  const spy = vi.spyOn(driver, 'received').mockImplementation((link, bytes) => {
    received(link, bytes);
    look();
  });
  await settled([a, far, await aHolder('b', a, { weight: 1000 })]);
  spy.mockRestore();
  expect([...seen]).toEqual(['3 4']);
  await clients[1]!.close();
  await expect.poll(() => store.gauge('{k}calls').value()).toBe(1);
});

it('keeps its snapshot, and the partitions move once that is closed', async () => {
  const a = await aHolder('a');
  const db = await aClient(urlOf(a));
  const snapshot = await db.snapshot();
  await db.counter('k').increment();
  const { held } = partitionsOf(a);
  const copy = partitionsOf(a).local(partitionsOf(a).of('k'))!;
  const looks = partitionsOf(a)
    .copies()
    .map(({ service }) => vi.spyOn(service.sessions, 'keepsSnapshots', 'get'));
  const b = await aHolder('b', a, { weight: 1000 });
  await vi.waitUntil(() => !held.has(copy.partition) || looks.some(({ mock }) => mock.calls.length > 10));
  expect([await snapshot.keys(''), await snapshot.counter('k').value()]).toEqual([[], 0]);
  await snapshot.close();
  await settled([a, b]);
});

it('counts the frames of copies for their node', async () => {
  const { b, from, to } = await aSession();
  const key = aKeyAt(b);
  for (let i = 0; i < 500; i++) from.node.store.counter(`{${key}}${i}`).increment();
  await to.node.waitFor(from.parts.engine.token());
  expect(b.status().peers[0]?.receivedCells).toBeGreaterThan(500);
});
