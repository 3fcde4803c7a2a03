/** The cluster that applications test themselves with. */
import { Redis } from 'ioredis';
import { expect, it, vi } from 'vitest';
import { createTestCluster, type TestCluster, type TestClusterOptions } from '../../src/testing/test-cluster.js';
import { atTheEnd } from '../node/nodes.js';

const DAY = 86_400_000;

async function aTestCluster(options: Partial<TestClusterOptions> = {}): Promise<TestCluster> {
  const cluster = await createTestCluster({ regions: ['us', 'eu', 'ap'], ...options });
  atTheEnd(() => cluster.close());
  return cluster;
}

function calls(cluster: TestCluster): Promise<number[]> {
  return Promise.all(cluster.running.map((region) => cluster.client(region).counter('calls').value()));
}

it('a cut separates regions until the heal, and their clients go on', async () => {
  const cluster = await aTestCluster();
  const redis = new Redis(cluster.redisUrl('eu'));
  atTheEnd(() => redis.disconnect());
  cluster.cut('eu');
  await cluster.client('us').counter('calls').increment(2);
  await redis.incrby('calls', 3);
  await cluster.converged('us', 'ap');
  await expect(cluster.converged()).rejects.toThrow('call heal() first');
  expect(await calls(cluster)).toEqual([2, 3, 2]);
  cluster.heal();
  await cluster.converged();
  expect(await calls(cluster)).toEqual([5, 5, 5]);
  expect((await fetch(`${cluster.url('ap')}/readyz`)).status).toBe(200);
});

it.each(['us', 'ap'])(
  'a kill of %s loses only its unsent writes, and its client returns after the restart',
  async (region) => {
    const cluster = await aTestCluster();
    await cluster.client(region).counter('calls').increment(2);
    await cluster.converged();
    cluster.node(region).store.counter('calls').increment(100);
    await cluster.kill(region);
    expect(() => cluster.node(region)).toThrow('restart it first');
    await cluster.client('eu').counter('calls').increment();
    cluster.clock.advance(40 * DAY);
    await cluster.restart(region);
    await cluster.converged();
    expect(await calls(cluster)).toEqual([3, 3, 3]);
  },
);

it('regions restart during a cut, and together', async () => {
  const cluster = await aTestCluster();
  await cluster.client('ap').counter('calls').increment();
  await cluster.converged();
  cluster.cut('ap');
  await Promise.all([cluster.kill('us'), cluster.kill('eu')]);
  await Promise.all([cluster.restart('us'), cluster.restart('eu')]);
  expect(await calls(cluster)).toEqual([0, 0, 1]);
  cluster.heal();
  await cluster.converged();
  expect(await calls(cluster)).toEqual([1, 1, 1]);
});

it('each region can use a bounded counter, also if it is cut off at once', async () => {
  const cluster = await aTestCluster();
  for (const region of cluster.regions) cluster.cut(region);
  for (const region of cluster.regions)
    await cluster.client(region).bounded('seats', { min: 0, initial: 90 }).decrement();
  cluster.heal();
  await cluster.converged();
  expect(await cluster.client('us').bounded('seats').value()).toBe(87);
});

it.each([
  [['us'], '2020-01-01'],
  [['us', 'eu'], '2020-01-01'],
  [['us', 'eu'], '2040-01-01'],
])('the clock expires keys in %j from %s on', async (regions, date) => {
  const cluster = await aTestCluster({ regions, now: new Date(date) });
  const db = cluster.client(regions.at(-1)!);
  const shown = vi.fn();
  await cluster
    .client('us')
    .register('offer')
    .set('10 %', { ttl: 2 * DAY });
  await cluster.converged();
  db.register('offer').subscribe((value) => shown(value));
  cluster.clock.advance(DAY);
  expect(await db.register('offer').get()).toBe('10 %');
  cluster.clock.advance(DAY);
  expect(await db.register('offer').get()).toBeUndefined();
  await cluster.converged();
  expect(shown).toHaveBeenLastCalledWith(undefined);
  expect(Math.floor((cluster.clock.now() - Date.parse(date)) / DAY)).toBe(2);
});

it('converged waits for subscriptions, and for what their listeners write', async () => {
  const cluster = await aTestCluster();
  const [us, eu, ap] = [cluster.client('us'), cluster.client('eu'), cluster.client('ap')];
  const shown = { copy: 0, total: 0, throttled: 0, followed: 0 };
  eu.counter('calls').subscribe((n) => void eu.register('copy').set(n));
  ap.register<number>('copy').subscribe((n = 0) => (shown.copy = n));
  ap.totals('calls').subscribe(({ sum }) => (shown.total = sum));
  ap.counter('calls').subscribe((n) => (shown.throttled = n), { throttle: 100 });
  ap.log('records').subscribeSince(({ entries }) => (shown.followed += entries.length));
  for (let n = 1; n <= 5; n++) {
    await Promise.all([us.counter('calls').increment(), us.log('records').append(n)]);
    await cluster.converged();
    expect(shown).toEqual({ copy: n, total: n, throttled: n, followed: n });
  }
});

it('converged waits for a throttled value, also if its timer is late', async () => {
  const cluster = await aTestCluster({ regions: ['us'] });
  const calls = cluster.client('us').counter('calls');
  let shown = 0;
  const show = (n: number) => {
    shown = n;
  };
  calls.subscribe(show, { throttle: 100 });
  await cluster.converged();
  // A busy process fires its timers late.
  const { setTimeout: punctual } = globalThis;
  const late = vi.spyOn(globalThis, 'setTimeout').mockImplementation((run, ms = 0) => punctual(run, ms + 150));
  atTheEnd(() => late.mockRestore());
  for (let n = 1; n <= 5; n++) {
    await calls.increment();
    await cluster.converged();
    expect(shown).toBe(n);
  }
});

it.each(['local', 'session'] as const)(
  'converged waits until a client has restored its shares (%s reads)',
  async (read) => {
    const cluster = await aTestCluster({ regions: ['us', 'eu'] });
    cluster.cut('eu');
    await cluster.client('eu', { read }).gauge('up').add(1);
    await cluster.kill('eu');
    cluster.heal();
    await cluster.restart('eu');
    await cluster.converged();
    expect(cluster.node('us').store.gauge('up').value()).toBe(1);
  },
);

it('the global port grants a lock once for all regions, also after a restart of its region', async () => {
  const cluster = await aTestCluster({ regions: ['us', 'eu'], node: { primaryRegion: 'us' } });
  const clients = cluster.regions.map((region) =>
    new Redis(cluster.globalRedisUrl(region)).on('error', () => undefined),
  );
  atTheEnd(() => clients.forEach((redis) => redis.disconnect()));
  const lock = async (name: string) => new Set(await Promise.all(clients.map((redis) => redis.setnx(name, 1))));
  expect(await lock('first')).toEqual(new Set([0, 1]));
  await cluster.kill('us');
  await cluster.restart('us');
  await vi.waitFor(() => Promise.all(clients.map((redis) => redis.get('first'))));
  expect(await lock('second')).toEqual(new Set([0, 1]));
});

it.each<[object, string]>([
  [{ regions: [] }, 'regions must be'],
  [{ regions: ['us', 'us'] }, 'regions must be'],
  [{ regions: ['us', 'no name!'] }, 'no name!'],
  [{ region: 'us' }, 'region'],
  [{ now: 'noon' }, 'now must be'],
  [{ node: { data: 'folder' } }, 'the option data'],
])('refuses the options %j', async (options, message) => {
  await expect(aTestCluster(options)).rejects.toThrow(message);
});

it('refuses a cut that would cut nothing', async () => {
  const cluster = await aTestCluster({ regions: ['us', 'eu'] });
  for (const side of [[], ['us', 'eu'], 'mars']) expect(() => cluster.cut(side)).toThrow(/region/);
});

it('converged waits until duplicates are taken back', async () => {
  const cluster = await aTestCluster({ regions: ['us', 'eu'], oneWayMs: 30 });
  cluster.cut('eu');
  for (const region of cluster.regions) await cluster.client(region).counter('calls').increment(1, { id: 'c1' });
  cluster.heal();
  await cluster.converged();
  expect(await calls(cluster)).toEqual([1, 1]);
});
