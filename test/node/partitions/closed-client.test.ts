/** The shares of a closed client do not wait for the grace period, even if a stopping node misses its goodbye. */
import { expect, it } from 'vitest';
import { aClient, urlOf } from '../nodes.js';
import { aRegion, partitionsOf } from './region.js';

it('shares end with close(), although their node stops right after it', async () => {
  const [a, b] = await aRegion(['a', 'b'], { partitions: 2, copies: 2, graceMs: 3_600_000 });
  const [db, other] = await Promise.all([aClient(urlOf(a)), aClient(urlOf(b))]);
  const shownAt = (node: typeof a) => {
    const members = node.storeOf('agents').presence('agents').members();
    return [node.storeOf('calls').gauge('calls').value(), ...members.map(({ member }) => member)];
  };
  for (const client of [db, other])
    await Promise.all([client.gauge('calls').add(2), client.presence('agents').join('bea')]);
  await db.presence('agents').join('ann');
  for (const node of [a, b]) await expect.poll(() => shownAt(node)).toEqual([4, 'ann', 'bea']);
  await Promise.all([db.presence('agents').join('cat'), db.close()]);
  // A stop does this at once if the other copies have all writes.
  for (const { service } of partitionsOf(a).copies()) service.stopExecuting();
  await a.close();
  expect(shownAt(b)).toEqual([2, 'bea']);
});
