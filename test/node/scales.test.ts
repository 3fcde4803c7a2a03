/** An amount is read and written in the scale of its key, or refused. */
import { expect, it, vi } from 'vitest';
import { run } from '../cli/run.js';
import { RawClient } from './frontends/redis/raw-client.js';
import { aClient, aCluster, aNode, urlOf } from './nodes.js';

const CENTS = { scale: 2 };
const UNITS = { scale: 0 };
const EVER = Number.MAX_SAFE_INTEGER;
const NAMES_THE_SCALE = { code: 'CONFIG_CONFLICT', message: expect.stringMatching(/has the scale 2.*scale: 0/) };

async function aShop(options = {}) {
  const node = await aNode(options);
  const db = await aClient(urlOf(node));
  await db.counter('revenue', CENTS).increment(19.99);
  await db.window('sales', CENTS).add(19.99);
  const amounts = () => Promise.all([db.counter('revenue', CENTS).value(), db.window('sales', CENTS).sum(0, EVER)]);
  return { node, db, url: urlOf(node), amounts };
}

it.each([undefined, 4])('the SDK refuses a scaled key without its scale; partitions: %s', async (partitions) => {
  const { db, url, amounts } = await aShop({ partitions });
  const [counter, window] = [db.counter('revenue'), db.window('sales')];
  const [snapshot, once] = [await db.snapshot(), await aClient(url, { exactlyOnce: true })];
  const calls = [
    () => counter.value(),
    () => counter.increment(5),
    () => counter.decrement(5, { id: 'refund' }),
    () => counter.increment(5, { ttl: '1h' }),
    () => counter.take(),
    () => once.counter('revenue').increment(5),
    () => window.add(5),
    () => window.sum(0, EVER),
    () => window.recent('1h', '1m'),
    () => window.today('UTC'),
    () => db.transaction((tx) => tx.counter('revenue').increment(5)),
    () => snapshot.counter('revenue').value(),
    () => new Promise((resolve, onError) => counter.subscribe(resolve, { onError })),
    () => new Promise((resolve, onError) => window.subscribeToday(resolve, 'UTC', { onError })),
  ];
  for (const call of calls) await expect(call()).rejects.toMatchObject(NAMES_THE_SCALE);
  expect(await amounts()).toEqual([19.99, 19.99]);
  expect((await db.totals('').value()).sum).toBe(39.98);
});

it('an embedded store refuses it too, also through handles that are older than the scale', async () => {
  const [us, eu] = await aCluster('us', 'eu');
  const [counter, window] = [eu.store.counter('revenue'), eu.store.window('sales')];
  counter.increment(0);
  counter.increment(0);
  window.add(0);
  await us.fresh();
  us.store.counter('revenue', CENTS).increment(19.99);
  us.store.window('sales', CENTS).add(19.99);
  await eu.fresh();
  const calls = [
    () => counter.increment(5),
    () => counter.value(),
    () => eu.store.increment('revenue', 5),
    () => window.add(5),
    () => window.series(0, 0, '1m'),
  ];
  for (const call of calls) expect(call).toThrow(expect.objectContaining(NAMES_THE_SCALE));
  expect(eu.store.counter('revenue', CENTS).value()).toBe(19.99);
});

it('a subscriber without a scale gets the error once its key has one', async () => {
  const db = await aClient(urlOf(await aNode()));
  const seen: unknown[] = [];
  db.counter('revenue').subscribe((n) => seen.push(n), { onError: ({ code }) => seen.push(code) });
  await vi.waitFor(() => expect(seen).toEqual([0]));
  await db.counter('revenue', CENTS).increment(19.99);
  await vi.waitFor(() => expect(seen).toEqual([0, 'CONFIG_CONFLICT']));
});

it('HTTP refuses it', async () => {
  const { url, amounts } = await aShop();
  const post = (body: object) => ({ method: 'POST', body: JSON.stringify(body) });
  for (const [path, init] of [
    ['counters/revenue'],
    ['windows/sales?today=UTC'],
    ['counters/revenue', post({ increment: 5 })],
    ['windows/sales', post({ add: 5 })],
  ] as const)
    expect(await (await fetch(`${url}/v1/${path}`, init)).text()).toMatch('has the scale 2');
  expect(await (await fetch(`${url}/v1/counters/revenue?scale=0`)).json()).toBe(1999);
  expect(await amounts()).toEqual([19.99, 19.99]);
});

it('scale 0 and Redis commands count units, and a deletion needs no scale', async () => {
  const { db, url, amounts } = await aShop();
  const redis = await RawClient.open(url);
  await db.counter('revenue', UNITS).increment(1);
  await db.window('sales', UNITS).add(1);
  await redis.call('MG.WINDOW.ADD', 'sales', '25');
  expect(await redis.call('INCRBY', 'revenue', '25')).toBe(2025);
  expect([await redis.call('GET', 'revenue'), await redis.call('MG.WINDOW.SUM', 'sales', '3600000')]).toEqual([
    '2025',
    2025,
  ]);
  expect(await amounts()).toEqual([20.25, 20.25]);
  await Promise.all([db.counter('revenue').reset(), db.window('sales').clear()]);
  expect([await db.counter('revenue').value(), await db.window('sales').sum(0, EVER)]).toEqual([0, 0]);
});

it('a sum in whole numbers gets decimal places only with raise', async () => {
  const db = await aClient(urlOf(await aNode()));
  await Promise.all([db.counter('revenue').increment(500), db.window('sales').add(500)]);
  const [counter, window] = [db.counter('revenue', CENTS), db.window('sales', CENTS)];
  for (const call of [
    () => counter.increment(1),
    () => counter.value(),
    () => window.add(1),
    () => window.today('UTC'),
  ])
    await expect(call()).rejects.toMatchObject({
      code: 'CONFIG_CONFLICT',
      message: expect.stringContaining('raise: true'),
    });
  expect(await db.counter('revenue', { ...CENTS, raise: true }).value()).toBe(5);
  await db.counter('revenue', { ...CENTS, raise: true }).increment(0.5);
  await db.window('sales', { ...CENTS, raise: true }).add(0.5);
  expect([await counter.value(), await window.sum(0, EVER)]).toEqual([5.5, 5.5]);
  await expect(db.window('sales', { ...CENTS, keep: '1h' }).add(1)).rejects.toThrow('keeps');
});

it('the command line uses the stored scale', async () => {
  const { url } = await aShop();
  const out = async (line: string) => (await run([...line.split(' '), '--at', url])).out.trim();
  expect([await out('incr revenue 5'), await out('call window sales add 0.01')]).toEqual(['ok', 'ok']);
  expect(await out('get revenue')).toBe('24.99');
  expect(await out(`call window sales sum 0 ${EVER}`)).toBe('20');
  expect(await out('get revenue --with scale=0')).toBe('2499');
});
