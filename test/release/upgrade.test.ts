/** Rolling upgrade of real processes from the previous release (scripts/previous.ts) to the present build. */
import { describe, expect, it, vi } from 'vitest';
import type { Database } from '../../src/client/index.js';
import { Cluster } from '../processes/cluster.js';
import { freePort } from '../processes/free-port.js';
import { Pace } from '../../scripts/chaos/pace.js';
import { RegionProcess } from '../processes/region-process.js';
import { PROGRAM } from '../../src/node/assembly/server-process.js';
import { waitUntilLinked, waitUntilEqual } from '../processes/status.js';
import { aClient, atTheEnd } from '../node/nodes.js';
import { RawClient } from '../node/frontends/redis/raw-client.js';
import { aPreviousClient, PREVIOUS_PROGRAM as PREVIOUS } from './previous-build.js';

const REGIONS = ['a', 'b', 'c'] as const;
type Region = (typeof REGIONS)[number];

async function aCluster(name: string, program: (region: Region) => string): Promise<Cluster<Region>> {
  const cluster = await Cluster.start<Region>({
    name: `${name}-${process.pid}`,
    regions: REGIONS,
    oneWayMs: () => 2,
    program,
    died: (reason) => {
      throw reason;
    },
  });
  atTheEnd(() => cluster.stop());
  await waitUntilLinked(cluster);
  return cluster;
}

/** Returns the results of all regions. */
async function everywhere<T>(cluster: Cluster<Region>, look: (db: Database) => Promise<T>): Promise<T[]> {
  await waitUntilEqual(cluster);
  return Promise.all(REGIONS.map(async (region) => look(await aClient(cluster.region(region).clientUrl))));
}

describe('nodes of the previous release and of the present build', () => {
  it('replicate every data type in both directions', async () => {
    const cluster = await aCluster('beside', (region) => (region === 'b' ? PROGRAM : PREVIOUS));
    const clients = await Promise.all(REGIONS.map((region) => aClient(cluster.region(region).clientUrl)));
    const large = 'x'.repeat(100_000);
    for (const [at, db] of clients.entries()) {
      await Promise.all([
        db.counter('c').increment(at + 1, { durable: 2 }),
        db.gauge('g').set(10),
        db.set('s').add(`of ${at}`),
        db.set('s').add(`removed ${at}`),
        db.register(`r${at}`).set(large),
        db.log('l').append(at),
        db.window('w').add(1, { at: 60_000 }),
      ]);
    }
    await waitUntilEqual(cluster);
    for (const [at, db] of clients.entries()) await db.set('s').delete(`removed ${(at + 1) % 3}`, { durable: 2 });
    const seen = await everywhere(cluster, async (db) => ({
      counter: await db.counter('c').value(),
      gauge: await db.gauge('g').value(),
      set: (await db.set('s').values()).toSorted(),
      registers: await Promise.all(REGIONS.map(async (_, at) => (await db.register(`r${at}`).get()) === large)),
      log: (await db.log('l').last(10)).length,
      window: await db.window('w').sum(0, 120_000),
    }));
    const all = {
      counter: 6,
      gauge: 30,
      set: ['of 0', 'of 1', 'of 2'],
      registers: [true, true, true],
      log: 3,
      window: 3,
    };
    expect(seen).toEqual([all, all, all]);
    expect(await clients[1]?.settings('w')).toMatchObject({ bucket: 60_000 });
  });

  it('count each write once while a cluster is upgraded under load, with one step back', async () => {
    const cluster = await aCluster('rolling', () => PREVIOUS);
    // Applications are not upgraded together with their servers.
    const clients = await Promise.all(REGIONS.map((region) => aPreviousClient(cluster.region(region).clientUrl)));
    const over = new AbortController();
    const pace = new Pace();
    const writes = REGIONS.map(() => 0);
    const write = async (db: Database, at: number): Promise<void> => {
      while (!over.signal.aborted) {
        await Promise.all([
          db.counter('c').increment(1),
          db.counter(`of ${at}`).increment(1),
          // Each region sends the same ids.
          db.counter('ids').increment(1, { id: `call ${writes[at]}` }),
          db.set('s').add(`${at} ${writes[at]}`),
        ]);
        writes[at] = (writes[at] as number) + 1;
        await pace.pause();
      }
    };
    const writers = clients.map(write);
    const more = async (): Promise<void> => {
      const before = [...writes];
      const least = (): number => Math.min(...writes.map((n, at) => n - (before[at] as number)));
      await vi.waitFor(() => expect(least()).toBeGreaterThan(10));
    };
    const steps = [
      ['a', PROGRAM],
      ['b', PROGRAM],
      ['a', PREVIOUS],
      ['a', PROGRAM],
      ['c', PROGRAM],
    ] as const;
    for (const [region, program] of steps) {
      const node = cluster.region(region);
      await pace.atFullSpeed(async () => {
        await more();
        await node.stop();
      });
      node.program = program;
      await node.start();
      await waitUntilLinked(cluster);
    }
    await more();
    over.abort();
    await Promise.all(writers);
    const total = writes.reduce((sum, n) => sum + n, 0);
    const seen = await everywhere(cluster, async (db) => [
      await db.counter('c').value(),
      await db.set('s').size(),
      await Promise.all(REGIONS.map((_, at) => db.counter(`of ${at}`).value())),
    ]);
    const all = [total, total, writes];
    expect(seen).toEqual([all, all, all]);
    const ids = () => Promise.all(clients.map((db) => db.counter('ids').value()));
    await expect.poll(ids).toEqual(REGIONS.map(() => Math.max(...writes)));
  }, 300_000);

  it('relay commands to a present primary, which has a Sentinel port', async () => {
    const taken = new Set<number>();
    const newPort = async (): Promise<number> => {
      const port = await freePort(taken);
      taken.add(port);
      return port;
    };
    const [first, second, sentinel] = [await newPort(), await newPort(), await newPort()];
    for (const options of [
      { node: 'new', port: first, program: PROGRAM, join: [], flags: ['--sentinel-port', `${sentinel}`] },
      { node: 'old', port: second, program: PREVIOUS, join: [`127.0.0.1:${first}`], flags: [] },
    ]) {
      const node = new RegionProcess({ ...options, region: 'eu', cluster: 'relays' }, (reason) => {
        throw reason;
      });
      atTheEnd(() => node.kill());
      await node.start();
    }
    const client = await RawClient.open(`redis://127.0.0.1:${second}`);
    expect(await client.call('info')).toContain('run_id:old@');
    expect(await client.call('incr', 'calls')).toBe(1);
    expect(await (await RawClient.open(`redis://127.0.0.1:${first}`)).call('get', 'calls')).toBe('1');
  });

  it('hand their partitions to each other, and count each write once, in a rolling upgrade', async () => {
    const first = await freePort(new Set());
    const addresses = [first, await freePort(new Set([first]))].map((port) => ({ port, url: `127.0.0.1:${port}` }));
    const nodes = addresses.map(({ port, url }, at) => {
      const flags = ['--partitions', '4', '--copies', '1', '--weight', '1', '--advertise', url];
      // Each partition has one copy, so a busy machine must not cut the handover short.
      flags.push('--stop-timeout', '60000');
      const join = [addresses[1 - at]!.url];
      const options = { region: 'eu', node: `n${at}`, port, cluster: 'shared', join, flags, program: PREVIOUS };
      return new RegionProcess(options, (reason) => {
        throw reason;
      });
    });
    for (const node of nodes) {
      atTheEnd(() => node.kill());
      await node.start();
      if (node === nodes[0]) await node.bootstrap();
    }
    const db = await aPreviousClient(nodes.map(({ url }) => url));
    const keys = ['a', 'b', 'c', 'd'];
    for (const key of keys) await db.gauge(`{${key}}gauge`).set(1);
    const [over, pace] = [new AbortController(), new Pace()];
    const writers = keys.map(async (key) => {
      let count = 0;
      for (; !over.signal.aborted; count++) await Promise.all([db.counter(key).increment(), pace.pause()]);
      return [count, 1];
    });
    for (const node of nodes) {
      await pace.atFullSpeed(() => node.stop(120_000));
      node.program = PROGRAM;
      await node.start();
    }
    over.abort();
    const expected = await Promise.all(writers);
    const read = (key: string) => Promise.all([db.counter(key).value(), db.gauge(`{${key}}gauge`).value()]);
    await expect.poll(() => Promise.all(keys.map(read))).toEqual(expected);
  }, 300_000);
});
