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
function drop(node: MerganserNode, { gateway, partition }: Copy, onStop: () => void): void {
  const stopExecuting = gateway.stopExecuting.bind(gateway);
  vi.spyOn(gateway, 'stopExecuting').mockImplementationOnce(() => {
    stopExecuting();
    onStop();
  });
  partitionsOf(node).held.get(partition)?.drop();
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
  const { a, counter, from, to } = await aSession();
  const { waits } = from.parts;
  const waitUntil = waits.waitUntil.bind(waits);
  // The wait for all members times out at once.
  vi.spyOn(waits, 'waitUntil').mockImplementation(async (test, ms) => (ms === 2000 ? undefined : waitUntil(test, ms)));
  const stop = vi.spyOn(from.gateway, 'stop');
  const release = await new Promise<() => void>((resolve) =>
    drop(a, from, () => {
      resolve(holdMessages(to.parts.driver));
      from.node.store.counter(counter.key).increment();
      if (fault === 'slow') return;
      from.transport.closeAll();
      from.parts.driver.closed(from.parts.replicator.membership.members.get('b')?.linkId as number);
    }),
  );
  await new Promise(setImmediate);
  const stops = stop.mock.calls.length;
  release();
  expect(stops).toBe(0);
  await vi.waitFor(() => expect(stop).toHaveBeenCalled());
});

it('counts the frames of copies for their node', async () => {
  const { b, from, to } = await aSession();
  const key = aKeyAt(b);
  for (let i = 0; i < 500; i++) from.node.store.counter(`{${key}}${i}`).increment();
  await to.node.waitFor(from.parts.engine.token());
  expect(b.status().peers[0]?.receivedCells).toBeGreaterThan(500);
});
