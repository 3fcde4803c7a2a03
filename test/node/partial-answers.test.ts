/** An answer that would only look whole is whole, or an error that names the remedy. */
import { expect, it, vi } from 'vitest';
import { createTestCluster } from '../../src/testing/index.js';
import { run } from '../cli/run.js';
import { RawClient } from './frontends/redis/raw-client.js';
import { aClient, aNode, atTheEnd, urlOf } from './nodes.js';

const [MINUTE, HOUR, DAY] = [60_000, 3_600_000, 86_400_000];
const NOON = Date.UTC(2030, 0, 10, 12);
const refusal = (text: string) => ({ code: 'BAD_ARGUMENT', message: expect.stringContaining(text) });

async function atNoon() {
  const cluster = await createTestCluster({ regions: ['us'], now: NOON + 30_000 });
  atTheEnd(() => cluster.close());
  return { db: cluster.client('us'), clock: cluster.clock, url: cluster.url('us').replace('ws:', 'http:') };
}

it('no read of a window reaches back to dropped buckets, even after its keep is raised', async () => {
  const { db } = await atNoon();
  const revenue = db.window('revenue');
  for (let days = 6; days >= 0; days--) await revenue.add(100, { at: NOON - days * DAY });
  await db.window('revenue', { keep: '8d', raise: true }).add(0);
  for (const read of [
    () => revenue.recent('7d', '1d'),
    () => revenue.series(NOON - 7 * DAY, NOON + DAY, '1d'),
    () => revenue.days('UTC', 7),
    () => db.totals('rev', { span: '7d' }).value(),
    () => new Promise((resolve, onError) => revenue.subscribe(resolve, '7d', '1d', { onError })),
  ])
    await expect(read()).rejects.toMatchObject(refusal('were dropped; begin the period later'));
  expect((await revenue.recent('2d', '1d')).sums).toEqual([100, 100]);
});

it('a window tells no period and no step that is shorter than its bucket', async () => {
  const { db, clock } = await atNoon();
  const calls = db.window('calls');
  await calls.add(5);
  for (const read of [
    () => calls.sum(clock.now() - 1000, clock.now() + 1),
    () => calls.sum(NOON, NOON + 1000),
    () => calls.series(NOON - MINUTE, NOON + MINUTE, '10s'),
    () => calls.recent('1h', '1s'),
  ])
    await expect(read()).rejects.toMatchObject(refusal('has buckets of 1m'));
  // The present bucket so far, as in the first minute of a day.
  expect(await calls.sum(NOON, clock.now())).toBe(5);
  clock.advance(HOUR);
  expect(await calls.sum(NOON, NOON + MINUTE - 1)).toBe(5);
});

it('the command line charts a window in steps that fit it', async () => {
  const { db, url } = await atNoon();
  await db.window('calls', { bucket: '15m', keep: '1h' }).add(5);
  const { out } = await run(['get', 'calls', '--json', '--at', url]);
  expect(JSON.parse(out)).toMatchObject({ step: 15 * MINUTE, sums: [0, 0, 0, 5] });
});

it('a total hides the buckets of an idle window that are older than its keep', async () => {
  const { db, clock } = await atNoon();
  await db.window('w/idle', { keep: '1h' }).add(5);
  await db.window('w/wide', { keep: '1h', bucket: '1d' }).add(100);
  let shown;
  db.totals('w/').subscribe(({ sum }) => (shown = sum));
  await vi.waitFor(() => expect(shown).toBe(105));
  clock.advance(2 * HOUR);
  expect((await db.totals('w/', { top: 1 }).value()).sum).toBe(100);
  await vi.waitFor(() => expect(shown).toBe(100));
});

it('a period does not pass off present values as its own', async () => {
  const { db } = await atNoon();
  await db.window('t/calls', { keep: '9d' }).add(20);
  await db.counter('t/errors').increment(3);
  await db.gauge('t/waiting').set(2);
  const values = { calls: { sum: 'calls' }, errors: { sum: 'errors' }, waiting: { sum: 'waiting' } };
  const [today, lastWeek] = [{ today: 'UTC' }, { today: 'UTC', ago: '7d' }];
  expect(await db.totals('t/', { ...lastWeek, values }).value()).toMatchObject({
    values: { calls: 0, errors: null, waiting: null },
    skipped: 2,
  });
  expect(await db.totals('t/', { ...today, values }).value()).toMatchObject({
    values: { calls: 20, errors: 3, waiting: 2 },
    reasons: [expect.stringMatching(/^"errors" .* whole life/)],
  });
  expect(await db.totals('t/', today).value()).toMatchObject({ sum: 20, skipped: 2 });
  await expect(db.totals('t/e', today).value()).rejects.toMatchObject(refusal('only windows know periods'));
  expect(await db.totals('none/', today).value()).toEqual({ count: 0, sum: 0, top: [] });
});

it('a presence lists all its members', async () => {
  const node = await aNode();
  const db = await aClient(urlOf(node));
  const agents = db.presence('agents');
  await Promise.all(Array.from({ length: 1500 }, (_, i) => agents.join(`agent-${i}`)));
  const lists = [
    await agents.members(),
    await new Promise((resolve) => agents.subscribe(resolve)),
    node.store.presence('agents').members(),
    await (await fetch(`${urlOf(node)}/v1/presences/agents`)).json(),
  ];
  expect(lists.map((list) => list.length)).toEqual([1500, 1500, 1500, 1500]);
  expect(await (await RawClient.open(urlOf(node))).call('MG.PRESENCE.MEMBERS', 'agents')).toHaveLength(3000);
});

it.each([undefined, 4])(
  'HTTP lists a part of the keys only if asked for a page; partitions: %s',
  async (partitions) => {
    const url = urlOf(await aNode({ partitions }));
    const db = await aClient(url);
    const keys = async (query: string) => (await fetch(`${url}/v1/keys${query}`)).json();
    await Promise.all(Array.from({ length: 1000 }, (_, i) => db.counter(`k${i}`).increment()));
    expect(await keys('')).toHaveLength(1000);
    await db.counter('last').increment();
    expect(await keys('')).toMatchObject({ code: 'BAD_ARGUMENT', detail: expect.stringContaining('limit=1000') });
    expect([(await keys('?limit=1000')).length, (await keys('?after=')).length]).toEqual([1000, 1000]);
  },
);

it('6M is neither minutes nor months', async () => {
  const url = urlOf(await aNode());
  const db = await aClient(url);
  for (const call of [
    async () => db.register('invoice').set(1, { ttl: '6M' }),
    async () => db.window('w', { keep: '6M' }).add(),
    async () => db.window('w').recent('6M', '1m'),
    async () => db.totals('w', { span: '6M' }).value(),
    async () => db.collection('c').configure({ ttl: '6M' }),
  ])
    await expect(call()).rejects.toMatchObject(refusal("write '6m' for minutes, or '180d'"));
  expect((await fetch(`${url}/v1/registers/r?ttl=6M`, { method: 'PUT', body: '1' })).status).toBe(400);
  expect((await run(['set', 'r', '1', '--ttl', '6M', '--at', url])).err).toContain("'180d'");
  await db.register('r').set(1, { ttl: '1H30M' });
  expect(await db.keys()).toEqual(['r']);
});

it('a prefix is no pattern', async () => {
  const node = await aNode();
  const db = await aClient(urlOf(node));
  await Promise.all([db.counter('stats/sales').increment(5), db.counter('routes/*/a').increment()]);
  for (const read of [
    async () => db.totals('stats/*').value(),
    async () => db.totals('stats/*/calls').value(),
    async () => db.keys('stats/*'),
    async () => (await db.snapshot()).keys('stats/*'),
    async () => node.store.keys('stats/*'),
    async () => db.changes('stats/*').next(),
  ])
    await expect(read()).rejects.toMatchObject(refusal('not a pattern: "stats/" matches'));
  expect((await run(['export', '-', '--prefix', 'stats/*', '--at', urlOf(node)])).err).toContain('not a pattern');
  expect(await db.keys('routes/*/')).toEqual(['routes/*/a']);
  expect(await (await RawClient.open(urlOf(node))).call('KEYS', 'routes/\\**')).toEqual(['routes/*/a']);
  await db.counter('dial/*97/calls').increment(2);
  expect(await db.totals('dial/*97/').value()).toMatchObject({ sum: 2 });
});

it('a Redis client cannot take the sum of a gauge below zero, but its own share', async () => {
  const url = urlOf(await aNode());
  const [one, other] = [await RawClient.open(url), await RawClient.open(url)];
  expect(String(await one.call('MG.GAUGE.DECR', 'calls'))).toMatch('below zero');
  expect(await one.call('MG.GAUGE.INCR', 'calls', '3')).toBe(3);
  expect(await other.call('MG.GAUGE.DECR', 'calls', '2')).toBe(1);
  expect(String(await other.call('MG.GAUGE.INCR', 'calls', '-2'))).toMatch('below zero');
  expect(await other.call('MG.GAUGE.DECR', 'calls')).toBe(0);
});
