import { describe, expect, it, vi } from 'vitest';
import { connect, type Database } from '../../src/client/index.js';
import type { MerganserNode } from '../../src/node/index.js';
import { Cluster } from '../processes/cluster.js';
import { Pace } from '../../scripts/chaos/pace.js';
import { waitUntilLinked } from '../processes/status.js';
import { aCluster, aNode, atTheEnd, urlOf } from '../node/nodes.js';
import { run } from './run.js';

const REGIONS = ['us', 'eu', 'ap'] as const;
const PATIENCE = 60_000;

it('upgrades three regions one by one under load, without an error at any client', async () => {
  const cluster = await Cluster.start({
    name: `upgrade-${process.pid}`,
    regions: REGIONS,
    oneWayMs: () => 2,
    died: (reason) => {
      throw reason;
    },
  });
  atTheEnd(() => cluster.stop());
  await waitUntilLinked(cluster);
  const urls = REGIONS.map((region) => cluster.region(region).clientUrl);
  // Each client uses the region that answers first, and has the default options.
  const clients = await Promise.all(REGIONS.map(() => connect(urls)));
  for (const db of clients) atTheEnd(() => db.close());
  const over = new AbortController();
  const pace = new Pace();
  const writes = REGIONS.map(() => 0);
  const write = async (db: Database, at: number): Promise<void> => {
    while (!over.signal.aborted) {
      await db.counter('orders').increment();
      await db.set(`orders of ${at}`).add(`order ${writes[at]}`);
      expect(await db.counter('orders').value()).toBeGreaterThan(0);
      writes[at]! += 1;
      await pace.pause();
    }
  };
  const load = Promise.all(clients.map(write));
  const progress = async (): Promise<void> => {
    const before = [...writes];
    await vi.waitFor(() => expect(writes.every((n, at) => n > (before[at] ?? 0) + 10)).toBe(true), PATIENCE);
  };
  for (const region of REGIONS) {
    const node = cluster.region(region);
    await Promise.race([progress(), load]);
    await vi.waitFor(
      async () => expect(await run(['upgrade-check', '--at', node.url])).toMatchObject({ code: 0 }),
      PATIENCE,
    );
    await pace.atFullSpeed(async () => {
      expect(await run(['drain', '--at', node.url])).toMatchObject({ code: 0, err: '' });
      await Promise.race([progress(), load]);
      await node.stop();
    });
    await node.start();
    await waitUntilLinked(cluster);
  }
  over.abort();
  await load;
  const total = writes.reduce((sum, n) => sum + n, 0);
  for (const db of clients)
    await vi.waitFor(async () => expect(await db.counter('orders').value()).toBe(total), PATIENCE);
}, 300_000);

describe('before a restart', () => {
  it('the check names what would be lost or disturbed', async () => {
    const alone = await aNode();
    const check = await run(['upgrade-check', '--at', urlOf(alone)]);
    expect([check.code, check.out]).toEqual([1, expect.stringContaining('a restart would lose it')]);
    const [us, eu] = (await aCluster('us', 'eu')) as [typeof alone, typeof alone];
    await vi.waitFor(async () => expect((await run(['upgrade-check', '--at', urlOf(us)])).code).toBe(0), PATIENCE);
    await eu.drain();
    expect((await run(['ready', '--timeout', '0', '--at', urlOf(eu)])).err).toMatch(/^stopping: drained/);
    const { code, out } = await run(['status', '--at', urlOf(eu)]);
    expect([code, out]).toEqual([1, expect.stringMatching(/ in eu: stopping, drained: it serves no clients/)]);
    expect((await run(['upgrade-check', '--at', urlOf(eu)])).code).toBe(0);
    const { safe, obstacles } = JSON.parse((await run(['upgrade-check', '--json', '--at', urlOf(us)])).out) as {
      safe: boolean;
      obstacles: string[];
    };
    expect([safe, obstacles]).toEqual([false, expect.arrayContaining([expect.stringContaining('eu-2 is stopping')])]);
  });

  it('a node that no other one can replace continues to serve', async () => {
    const node = await aNode();
    node.store.counter('c').increment();
    await expect(node.drain()).rejects.toMatchObject({ code: 'BAD_ARGUMENT' });
    expect([node.isReady, node.stoppingReason]).toEqual([true, undefined]);
  });

  it('the last node that serves clients cannot be drained', async () => {
    const serves = (node: MerganserNode): Promise<void> =>
      vi.waitFor(() => expect(node.members().map(({ state }) => state)).toEqual(['alive', 'alive']), PATIENCE);
    const [us, eu] = (await aCluster('us', 'eu')) as [MerganserNode, MerganserNode];
    await Promise.all([us, eu].map(serves));
    await us.drain();
    await vi.waitFor(() => expect(eu.members().map(({ state }) => state)).toContain('stopping'), PATIENCE);
    await expect(eu.drain()).rejects.toThrow(
      /no other node serves clients \(us-\S+ is stopping\), so eu-\S+ continues/,
    );
    expect([us.isReady, eu.isReady]).toEqual([false, true]);
    const [ap, me] = (await aCluster('ap', 'me')) as [MerganserNode, MerganserNode];
    await Promise.all([ap, me].map(serves));
    await Promise.allSettled([ap.drain(), me.drain()]);
    expect([ap.isReady, me.isReady]).toContain(true);
  });
});
