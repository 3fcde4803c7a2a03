/** A document that the SDK takes is delivered, or stays. */
import { expect, it, vi } from 'vitest';
import { WebSocket } from 'ws';
import { itAtSize } from '../../../at-size.js';
import { aClient, aNode, atTheEnd, urlOf } from '../../nodes.js';

const MEGABYTE = 'x'.repeat(1 << 20);

itAtSize.each([
  ['at once', false],
  ['after a reconnect', true],
])('a taken document that exceeds the budget for connections arrives %s', async (_, reconnects) => {
  const node = await aNode();
  const { connectionMemory } = node.parts;
  node.store.collection('jobs').add({ body: MEGABYTE.repeat(24) });
  const db = await aClient(urlOf(node));
  // Leaves 8 MB of the budget.
  const usedBytes = (): number => (connectionMemory.budgetBytes - 8e6) / 1000;
  for (let i = 0; i < 1000; i++)
    connectionMemory.add({ purpose: 'clients', name: 'filler', usedBytes, release: () => undefined });
  // The node pings between the fragments of a long answer.
  let pings = 0;
  const ping = vi.spyOn(WebSocket.prototype, 'ping').mockImplementation(function (this: WebSocket, label: unknown) {
    if (!String(label).startsWith('progress')) return;
    if (++pings === 1 && reconnects) this.terminate();
    else if (pings < 5) connectionMemory.check(performance.now() + 1000 * pings);
  });
  atTheEnd(() => ping.mockRestore());
  expect(JSON.stringify(await db.collection('jobs').take({})).length).toBeGreaterThan(24 * MEGABYTE.length);
  expect(connectionMemory.status.released).toBe(0);
});

it('while long answers wait for their clients, a large document stays, and a small one is taken', async () => {
  const node = await aNode();
  const jobs = (await aClient(urlOf(node))).collection('jobs');
  await Promise.all([jobs.add({ size: 'large', body: MEGABYTE }), jobs.add({ size: 'small' })]);
  const { connectionMemory } = node.parts;
  connectionMemory.check(performance.now() + 1000);
  for (const stalled of [{}, {}]) connectionMemory.deliveries.add(stalled, () => 1e12);
  await expect(jobs.take({ size: 'large' }).then(Boolean)).rejects.toMatchObject({ code: 'OUT_OF_MEMORY' });
  expect(await jobs.take({ size: 'small' })).toBeDefined();
  expect(await jobs.count({ size: 'large' })).toBe(1);
});
