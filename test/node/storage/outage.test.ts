/** All nodes of a cluster are killed at once, while clients write, and start again from their disks. */
import { cp, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it, vi } from 'vitest';
import type { Database } from '../../../src/client/index.js';
import { createNode } from '../../../src/node/create-node.js';
import { MemoryLimit } from '../../../src/node/memory/memory-limit.js';
import type { NodeEnd } from '../../../src/node/assembly/node-options.js';
import type { RegionProcess } from '../../processes/region-process.js';
import { aClient, aFolder, aNode, atTheEnd, urlOf } from '../nodes.js';
import { threeRegions } from '../regions.js';
import { extent } from '../../../property-tests/runs.js';

describe('a cluster on disk', () => {
  it(
    'holds every write that the disk has acknowledged after all nodes were killed at once',
    { timeout: 300_000 },
    async () => {
      const regions = await threeRegions(await aFolder());
      const acknowledged = new Set<string>();
      for (let round = 0; round < extent(2, 3); round++) {
        await Promise.all(regions.map((region) => region.start()));
        const seen = await aClient((regions[round % 3] as RegionProcess).clientUrl);
        // A write may be on the disk of another region only, or a client of the last round may have just repeated it.
        await vi.waitFor(async () => {
          const orders = new Set(await seen.set('orders').values());
          expect([...acknowledged].filter((order) => !orders.has(order))).toEqual([]);
        });
        const writers = regions.map(async ({ clientUrl }, i) => {
          const db = await aClient(clientUrl, { durable: 'disk' });
          db.on('error', () => undefined);
          for (let n = 0; acknowledged.size < 200 * (round + 1); n++) {
            const order = `${round} ${i} ${n}`;
            await db.set('orders').add(order);
            acknowledged.add(order);
          }
          // The last writes are under way when the processes end.
          for (let n = 0; n < 50; n++) {
            const order = `last ${round} ${i} ${n}`;
            db.set('orders')
              .add(order)
              .then(
                () => acknowledged.add(order),
                () => undefined,
              );
          }
        });
        await Promise.all(writers);
        await Promise.all(regions.map((region) => region.kill()));
      }
    },
  );
});

it('a node whose memory is too small for its data folder names the folder and the remedy', async () => {
  const data = await aFolder();
  const before = await createNode({ data });
  for (let i = 0; i < 5000; i++) before.store.log(`calls ${i % 50}`).append('x'.repeat(1000));
  await before.close();
  const spy = vi.spyOn(MemoryLimit.prototype, 'hasRoomFor').mockReturnValue(false);
  atTheEnd(() => spy.mockRestore());
  const message = expect.stringContaining(`cannot read ${data}, because the data does not fit into`) as string;
  await expect(createNode({ data })).rejects.toMatchObject({ code: 'BAD_CONFIG', message });
});

it('short records end the start of a node whose heap is exhausted, but not of one that is only full', async () => {
  const data = await aFolder();
  const before = await createNode({ data });
  before.store.log('calls').append('short');
  await before.close();
  atTheEnd(() => void vi.restoreAllMocks());
  vi.spyOn(MemoryLimit.prototype, 'hasRoomFor').mockReturnValue(false);
  await (await createNode({ data })).close();
  // The application has used up the memory before the start.
  vi.spyOn(MemoryLimit.prototype, 'missingBytes').mockReturnValue(1);
  await (await createNode({ data })).close();
  vi.spyOn(MemoryLimit.prototype, 'isHeapExhausted').mockReturnValue(true);
  await expect(createNode({ data })).rejects.toMatchObject({ code: 'BAD_CONFIG' });
});

describe('bounded counters on disk', () => {
  const SEATS = { max: 900 };

  /** Sells seats until this region has none at the moment. Returns their number. */
  async function sell(db: Database): Promise<number> {
    for (let sold = 0; ; sold++) {
      try {
        await db.bounded('seats', SEATS).increment(1, { timeoutMs: 300 });
      } catch (error) {
        if ((error as { code: string }).code === 'INSUFFICIENT_RIGHTS') return sold;
        throw error;
      }
    }
  }

  it(
    'continue after all nodes were killed at once and one lost its last hours, and are never oversold',
    { timeout: 300_000 },
    async () => {
      const folder = await aFolder();
      const regions = await threeRegions(folder);
      const [us, eu, ap] = regions;
      await Promise.all(regions.map((region) => region.start()));
      await us.bootstrap();
      let sold = 0;
      const orders = [
        [ap, us, eu],
        [eu, ap, us],
      ];
      for (const order of orders) {
        for (const { clientUrl } of regions) {
          const db = await aClient(clientUrl);
          db.on('error', () => undefined);
          await db.bounded('seats', SEATS).increment(3, { timeoutMs: 60_000 });
          sold += 3;
          for (let i = 0; i < 20; i++) {
            await db.bounded('seats', SEATS).increment(3, { timeoutMs: 10_000 });
            sold += 3;
          }
        }
        // The disk of one region returns to an earlier state.
        const [disk, copy] = [join(folder, '1'), join(folder, 'copy')];
        await Promise.all(regions.map((region) => region.kill()));
        if (order === orders[0]) await cp(disk, copy, { recursive: true, filter: (path) => !path.endsWith('lock') });
        else {
          await rm(disk, { recursive: true });
          await cp(copy, disk, { recursive: true });
        }
        for (const region of order) {
          region.spawn();
          await vi.waitFor(() => fetch(`${region.url}/status`));
        }
        await Promise.all(regions.map((region) => region.waitUntilReady()));
      }
      const clients = await Promise.all(regions.map(({ clientUrl }) => aClient(clientUrl)));
      const before = sold;
      /** All seats that were sold, or may have been sold without a record before a crash. */
      const gone = async (): Promise<number> => {
        const lost = await Promise.all(clients.map((db) => db.bounded('seats', SEATS).lost()));
        return lost.reduce((sum, { up }) => sum + up, await (clients[0] as Database).bounded('seats', SEATS).value());
      };
      await vi.waitFor(
        async () => {
          for (const db of clients) sold += await sell(db);
          expect(await gone()).toBe(900);
        },
        { timeout: 120_000 },
      );
      expect(sold).toBeGreaterThan(before);
      expect(sold).toBeLessThanOrEqual(900);
    },
  );
});

describe('a node with a data folder', () => {
  it('keeps its data over a restart, and reports its folder', async () => {
    const data = await aFolder();
    const first = await aNode({ data, node: 'us' });
    first.store.increment('calls', 3);
    await first.durable('disk');
    expect(first.status().storage).toMatchObject({ folder: data, fsync: '1s', problem: undefined });
    await first.close();
    const second = await aNode({ data, node: 'us' });
    expect(second.store.counter('calls').value()).toBe(3);
  });

  it('restarts with the data of an incarnation that was evicted', async () => {
    const data = await aFolder();
    const us = await aNode({ region: 'us', node: 'us' });
    const ended = vi.fn<(end: NodeEnd) => void>();
    const eu = await aNode({ region: 'eu', node: 'eu', join: [urlOf(us)], data, ended });
    eu.store.increment('calls', 3);
    await eu.durable('disk');
    us.evict('eu', { force: true });
    await vi.waitFor(() => expect(ended).toHaveBeenCalledOnce());
    await eu.close();
    const again = await aNode({ region: 'eu', node: 'alone', data });
    expect(again.store.counter('calls').value()).toBe(3);
  });

  it('counts the regions of members that have not returned yet', async () => {
    const data = await aFolder();
    const us = await aNode({ region: 'us', node: 'us', data, stopMs: 0 });
    const eu = await aNode({ region: 'eu', node: 'eu', join: [urlOf(us)], stopMs: 0 });
    us.store.increment('calls');
    await us.durable(1);
    await eu.close();
    await us.close();
    const again = await aNode({ region: 'us', node: 'us', data, eager: true });
    again.store.increment('calls');
    await expect(again.durable(1, { timeoutMs: 1 })).rejects.toMatchObject({ code: 'TIMEOUT' });
  });

  it('counts the members that have not returned yet in a cluster without bootstrap', async () => {
    const options = { region: 'us', node: 'us', data: await aFolder(), listen: '127.0.0.1:0', settleMs: 0, stopMs: 0 };
    const us = await createNode(options);
    atTheEnd(() => us.close());
    const eu = await aNode({ region: 'eu', node: 'eu', join: [urlOf(us)], stopMs: 0 });
    await eu.close();
    await us.close();
    const again = await createNode(options);
    atTheEnd(() => again.close());
    expect(await again.fresh()).toEqual({ unreachable: ['eu'] });
    await vi.waitFor(() => expect(again.members().map(({ node }) => node)).toEqual(['eu', 'us']));
    expect(again.status()).toMatchObject({ complete: false, peers: [{ node: 'eu' }] });
    again.evict('eu', { force: true });
    expect(await again.fresh()).toEqual({ unreachable: [] });
  });

  it('ignores the saved members of a cluster without bootstrap while it is alone, and does not make that cluster complete', async () => {
    const eu = await createNode({ region: 'eu', node: 'eu', listen: '127.0.0.1:0', settleMs: 0, stopMs: 0 });
    atTheEnd(() => eu.close());
    const options = { region: 'us', node: 'us', data: await aFolder(), settleMs: 0, stopMs: 0 };
    await (await aNode({ ...options, join: [urlOf(eu)] })).close();
    const alone = await createNode(options);
    atTheEnd(() => alone.close());
    await vi.waitFor(() => expect(alone.status().complete).toBe(true));
    expect(alone.members()).toMatchObject([{ node: 'us' }]);
    await alone.join(urlOf(eu));
    await vi.waitFor(() => expect([alone.status().complete, eu.status().complete]).toEqual([false, false]));
  });

  it('refuses a folder that another node uses, or that belongs to another cluster', async () => {
    const data = await aFolder();
    const node = await aNode({ data });
    await expect(aNode({ data })).rejects.toMatchObject({
      code: 'BAD_DATA_FOLDER',
      message: expect.stringContaining('another process'),
    });
    await node.close();
    await expect(aNode({ data, cluster: 'other' })).rejects.toMatchObject({ code: 'BAD_DATA_FOLDER' });
    // A refused start leaves the folder free.
    await aNode({ data });
  });

  it('refuses durability on disk at once if it has no disk', async () => {
    const node = await aNode();
    const db = await aClient(urlOf(node));
    await expect(db.counter('calls').increment(1, { durable: 'disk' })).rejects.toMatchObject({
      code: 'NO_DATA_FOLDER',
    });
    expect(await db.counter('calls').value()).toBe(0);
  });
});
