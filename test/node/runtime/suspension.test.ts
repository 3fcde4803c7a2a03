import { expect, it, vi } from 'vitest';
import { Outlet } from '../../../src/node/frontends/sdk/outlet.js';
import { Op } from '../../../src/protocol/methods.js';
import { Wire } from '../../client/wire.js';
import { aClient, aNode, atTheEnd, urlOf } from '../nodes.js';
import { operation, RawClient } from '../raw-client.js';
import { pauseWhen } from '../frontends/sdk/pauses.js';

/** Lets the process appear to have been stopped for a minute. */
function suspend(): void {
  const now = Date.now;
  const clock = vi.spyOn(Date, 'now').mockImplementation(() => now() + 60_000);
  atTheEnd(() => clock.mockRestore());
}

function increment(client: RawClient): void {
  client.send(1, (batch) => {
    batch.define(0, 'counter', 'calls', {});
    batch.write(operation(Op.counter.increment, 0, { n: 1 }));
  });
}

it('after it was suspended, a node executes no writes of a client that has left meanwhile', async () => {
  const node = await aNode();
  const client = await RawClient.to(urlOf(node));
  suspend();
  increment(client);
  client.socket.terminate();
  while (node.status().clients.connections > 0) await new Promise(setImmediate);
  expect(node.store.counter('calls').value()).toBe(0);
});

it('after it was suspended, a node executes the writes of a client that is still there', async () => {
  const node = await aNode();
  const client = await RawClient.to(urlOf(node));
  suspend();
  increment(client);
  await client.hears('writesDone');
  expect(node.store.counter('calls').value()).toBe(1);
});

it.each([
  ['has left meanwhile', 'gives up', 0],
  ['is still there', 'completes', 100],
])('after it was suspended and its client %s, a node %s a paused write', async (_, outcome, count) => {
  const node = await aNode();
  const wire = await Wire.to(urlOf(node));
  const db = await aClient(wire.url);
  const paused = pauseWhen(() => node.status().clients.writes > 0);
  const write = db.transaction((tx) => {
    for (let i = 0; i < 100; i++) tx.counter('calls').increment();
  });
  const resume = await paused;
  // The rest of the write needs no further turn, in which the node would read its sockets.
  vi.restoreAllMocks();
  vi.spyOn(Outlet.prototype, 'pauseForOthers').mockReturnValue();
  suspend();
  if (outcome === 'gives up') {
    wire.refusing = true;
    wire.cut();
  }
  resume();
  if (outcome === 'gives up') await Promise.allSettled([write, db.close({ signal: AbortSignal.abort() })]);
  else await write;
  await db.close();
  await vi.waitFor(() => expect(node.status().clients.connections).toBe(0));
  expect(node.store.counter('calls').value()).toBe(count);
});
