/**
 * Rows of the table in docs/operate/durability.md that concern killed processes. Other tests prove the rest: losses of power
 * (property-tests/node/journal.test.ts), failing disks (journal.test.ts), rolling restarts (test/cli) and cuts (test/chaos).
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { Cluster } from '../../processes/cluster.js';
import { aClient, atTheEnd } from '../nodes.js';

const REGIONS = ['us', 'eu'] as const;

async function aCluster(hasData: boolean): Promise<Cluster<'us' | 'eu'>> {
  const data = hasData ? await mkdtemp(join(tmpdir(), 'merganser-')) : undefined;
  if (data !== undefined) atTheEnd(() => rm(data, { recursive: true }));
  const failed = (reason: Error): never => {
    throw reason;
  };
  const name = `survival-${process.pid}-${hasData}`;
  const cluster = await Cluster.start({ name, regions: REGIONS, oneWayMs: () => 1, data, died: failed });
  atTheEnd(() => cluster.stop());
  return cluster;
}

it.each([
  { killed: ['us'], hasData: false, left: ['copied'] },
  { killed: ['us'], hasData: true, left: ['copied', 'on disk'] },
  { killed: ['us', 'eu'], hasData: false, left: [] },
  { killed: ['us', 'eu'], hasData: true, left: ['on disk'] },
] as const)(
  'after SIGKILL of $killed, with data on disk: $hasData, these writes are certain: $left',
  { timeout: 300_000 },
  async ({ killed, hasData, left }) => {
    const cluster = await aCluster(hasData);
    const us = await aClient(cluster.region('us').clientUrl);
    us.on('error', () => undefined);
    await us.set('writes').add('copied', { durable: 1 });
    if (hasData) await us.set('writes').add('on disk', { durable: 'disk' });
    await us.close();
    await Promise.all(killed.map((region) => cluster.region(region).kill()));
    await Promise.all(killed.map((region) => cluster.region(region).start()));
    const again = await aClient(cluster.region('us').clientUrl);
    const found = await again.set('writes').values();
    expect(left.filter((write) => !found.includes(write))).toEqual([]);
    // With a data folder more may be left, because the page cache survives a killed process.
    expect(hasData || found.length === left.length).toBe(true);
  },
);
