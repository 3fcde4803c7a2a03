/** A client whose node cannot confirm its durable writes moves to one that can, and to no other. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { connect } from '../../src/client/index.js';
import { Session } from '../../src/client/session.js';
import { createTestCluster } from '../../src/testing/index.js';

async function clientOf(regions: string[]) {
  const cluster = await createTestCluster({ regions });
  const db = await connect(regions.map(cluster.url.bind(cluster)), { recheck: Infinity });
  onTestFinished(async () => {
    await db.close({ signal: AbortSignal.abort() }).catch(() => undefined);
    await cluster.close();
  });
  const regionOfClient = () => db.status().connected!.region;
  return { cluster, db, regionOfClient, home: regionOfClient() };
}

/** Resolves once the client has finished a search, which it shows by beginning the next. */
async function searchIsOver(): Promise<void> {
  const take = vi.spyOn(Session.prototype, 'takeAwaitedRegions');
  await vi.waitFor(() => expect(take.mock.calls.length).toBeGreaterThan(1));
  take.mockRestore();
}

it('leaves an isolated region, and its writes count once', async () => {
  const { cluster, db, home, regionOfClient } = await clientOf(['us', 'eu', 'ap']);
  cluster.cut(home);
  const options = { durable: 1, timeout: 60_000 };
  await Promise.all([db.counter('paid').increment(10, options), db.log('calls', { cap: 9 }).append('call', options)]);
  expect(regionOfClient()).not.toBe(home);
  cluster.heal();
  await cluster.converged();
  expect([await db.counter('paid').value(), await db.log('calls').size()]).toEqual([10, 1]);
});

it.each([
  ['two regions are separated', ['us', 'eu'], 1],
  ['no region reaches enough others', ['us', 'eu', 'ap'], 2],
  ['its writes need no other region', ['us', 'eu', 'ap'], 0],
])('stays if %s', async (_, regions, durable) => {
  const { cluster, db, home, regionOfClient } = await clientOf(regions);
  cluster.cut(home);
  const write = db.counter('paid').increment(10, { durable, timeout: 60_000 });
  await searchIsOver();
  expect(regionOfClient()).toBe(home);
  cluster.heal();
  await write;
});

it('stays at a node that still reaches enough regions', async () => {
  const { cluster, db, home, regionOfClient } = await clientOf(['us', 'eu', 'ap']);
  cluster.cut(home === 'ap' ? 'eu' : 'ap');
  await db.counter('paid').increment(10, { durable: 1 });
  await searchIsOver();
  expect(regionOfClient()).toBe(home);
});
