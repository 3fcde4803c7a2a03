/** Keys with an expiry on real disks, while processes are killed. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { describe, expect, it, vi } from 'vitest';
import type { Database } from '../../../src/client/index.js';
import { freePort } from '../../processes/free-port.js';
import { RegionProcess } from '../../processes/region-process.js';
import { aClient, aNode, atTheEnd } from '../nodes.js';

const HOUR = 3_600_000;

async function twoRegions(): Promise<[RegionProcess, RegionProcess]> {
  const folder = await mkdtemp(join(tmpdir(), 'merganser-'));
  atTheEnd(() => rm(folder, { recursive: true, force: true }));
  const ports = [await freePort(new Set())];
  ports.push(await freePort(new Set(ports)));
  const regions = ports.map((port, i) => {
    const flags = ['--data', join(folder, `${i}`), '--ttl', 'session:=1h'];
    const other = [`ws://127.0.0.1:${ports[1 - i]}/peer`];
    const region = new RegionProcess(
      { region: `r${i}`, port, join: other, cluster: `expiry-${process.pid}`, flags },
      (reason) => {
        throw reason;
      },
    );
    atTheEnd(() => region.kill());
    return region;
  });
  await Promise.all(regions.map((region) => region.start()));
  return regions as [RegionProcess, RegionProcess];
}

async function timesLeft(db: Database): Promise<Record<string, number>> {
  const keys = await db.keys();
  return Object.fromEntries(await Promise.all(keys.map(async (key) => [key, (await db.ttl(key)) ?? 0])));
}

describe('keys with an expiry', () => {
  it('keep it when all nodes are killed at once, and do not return after their end', { timeout: 120_000 }, async () => {
    const regions = await twoRegions();
    const [us] = regions;
    const db = await aClient(us.clientUrl, { durable: 'disk' });
    db.on('error', () => undefined);
    await db.map('session:ann').set('cart', 3);
    await db.register('short').set('x', { ttl: 500 });
    await db.counter('short sum').increment(1, { ttl: 500 });
    await db.set('kept').add('x');
    // The last writes are under way when the processes end.
    for (let n = 0; n < 500; n++) {
      const write =
        n % 2 === 0 ? db.set(`late ${n}`).add('x', { ttl: HOUR }) : db.register(`late ${n}`).set(n, { ttl: HOUR });
      write.catch(() => undefined);
    }
    await Promise.all(regions.map((region) => region.kill()));
    await Promise.all(regions.map((region) => region.start()));
    for (const region of regions) {
      const again = await aClient(region.clientUrl);
      await vi.waitFor(async () => expect(await again.register('short').get()).toBeUndefined());
      const { kept, ...others } = await timesLeft(again);
      expect([kept, Object.keys(others).includes('session:ann')]).toEqual([Infinity, true]);
      expect(Object.entries(others).filter(([, left]) => !(left > HOUR / 2 && left <= HOUR))).toEqual([]);
    }
  });

  it('do not return from a backup', { timeout: 60_000 }, async () => {
    const node = await aNode();
    const { store } = node;
    store.map('m').set('f', 1, { ttl: 1000 });
    store.register('r').set('x', { ttl: 1000 });
    store.increment('kept');
    const backup: Uint8Array[] = [];
    for await (const part of node.backup()) backup.push(part);
    await vi.waitFor(() => expect(store.keys()).toEqual(['kept']));
    for (const target of [node, await aNode()]) {
      await target.restore(Readable.from(backup));
      expect([target.store.type('m'), target.store.type('r'), target.store.type('kept')]).toEqual([
        undefined,
        undefined,
        'counter',
      ]);
    }
  });

  it('stay when a node starts with old data, although they have expired there', { timeout: 120_000 }, async () => {
    const [us, eu] = await twoRegions();
    const db = await aClient(us.clientUrl);
    await db.map('session').set('cart', 3, { ttl: 2000, durable: 1 });
    await db.register('cached').set('x', { ttl: 2000, durable: 1 });
    await (await aClient(eu.clientUrl)).set('seen').add('x', { durable: 'disk' });
    await eu.kill();
    await db.expire('session', HOUR);
    await db.expire('cached', HOUR);
    const old = await aClient(us.clientUrl);
    await old.counter('old').increment(1, { ttl: 2000 });
    await vi.waitFor(async () => expect(await old.counter('old').value()).toBe(0));
    await eu.start();
    const there = await aClient(eu.clientUrl);
    await there.set('seen').add('y', { durable: 1 });
    for (const client of [db, there]) {
      await vi.waitFor(async () => expect(await client.map('session').value()).toEqual({ cart: 3 }));
      expect(await client.register('cached').get()).toBe('x');
    }
  });
});
