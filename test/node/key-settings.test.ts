/** Takes each type, with each of its settings, along every way that copies or shows a key. */
import { expect, it, vi } from 'vitest';
import type { Database } from '../../src/client/index.js';
import { readKey } from '../../src/console/data/contents.js';
import { CHANGES } from '../../src/console/data/edits.js';
import { readLine } from '../../src/console/data/key-values.js';
import { RANGES } from '../../src/crdt/settings.js';
import { exportKeys, importKeys } from '../../src/node/storage/export.js';
import { engineOf } from '../../src/store/engine.js';
import { isImportable } from '../../src/store/api/export/plain-key.js';
import { RawClient } from './frontends/redis/raw-client.js';
import { aClient, aNode, urlOf } from './nodes.js';
import { run } from '../cli/run.js';

type Options = Record<string, number | boolean>;
interface Sample {
  /** For each setting, options with it, and others that the key must refuse if it stores the setting. */
  readonly settings: Record<string, readonly [Options, Options?]>;
  add(db: Database, key: string, options: Options, n: number): Promise<unknown>;
  read(db: Database, key: string, options: Options): Promise<unknown>;
}

const SAMPLES: Record<string, Sample> = {
  counter: {
    settings: { scale: [{ scale: 2 }, { scale: 3 }] },
    add: (db, key, options, n) => db.counter(key, options).increment(n),
    read: (db, key, options) => db.counter(key, options).value(),
  },
  window: {
    settings: {
      scale: [{ scale: 2 }, { scale: 3 }],
      keep: [{ keep: 7_200_000 }, { keep: 3_600_000 }],
      bucket: [{ bucket: 10_000 }],
      raise: [{ keep: 7_200_000, raise: true }, { keep: 9_000_000 }],
    },
    add: (db, key, options, n) => db.window(key, options).add(n),
    read: (db, key, options) => db.window(key, options).sum(0, Number.MAX_SAFE_INTEGER),
  },
  log: {
    settings: { cap: [{ cap: 3 }, { cap: 4 }], raise: [{ cap: 3, raise: true }, { cap: 4 }] },
    add: (db, key, options, n) => db.log(key, options).append(n),
    read: async (db, key, options) => (await db.log(key, options).last(1))[0]?.value,
  },
  top: {
    settings: { items: [{ items: 5 }] },
    add: (db, key, options, n) => db.top(key, options).add('item', n),
    read: async (db, key, options) => (await db.top(key, options).largest(1))[0]?.count,
  },
  bounded: {
    settings: {
      min: [{ min: 0 }, { min: -1 }],
      max: [{ max: 99 }, { max: 100 }],
      initial: [{ min: -5, initial: 0 }, { min: -5 }],
    },
    add: (db, key, options, n) => db.bounded(key, options).increment(n),
    read: (db, key, options) => db.bounded(key, options).value(),
  },
};

const CASES = Object.entries(RANGES).flatMap(([type, ranges]) =>
  [...Object.keys(ranges), ...(type === 'log' || type === 'window' ? ['raise'] : [])].map(
    (name) => [type, name] as const,
  ),
);

it.each(CASES)('a %s keeps its %s', async (type, setting) => {
  const sample = SAMPLES[type] as Sample;
  expect(sample?.settings, 'a new setting needs a sample').toHaveProperty(setting);
  const [options, others] = sample.settings[setting] as [Options, Options?];
  const n = setting === 'scale' ? 19.99 : 19;
  const node = await aNode();
  node.bootstrap();
  const db = await aClient(urlOf(node));
  await sample.add(db, 'key', options, n);
  const expectCopy = async (at: Database, key: string): Promise<void> => {
    expect(await sample.read(at, key, options)).toBe(n);
    const { raise, items: _notStored, ...stored } = options;
    expect(await at.settings(key)).toMatchObject({ type, ...stored });
    if (raise) await sample.add(at, key, type === 'log' ? { cap: 1 } : { keep: 60_000 }, type === 'log' ? n : 0);
    if (!others) return;
    await expect(sample.add(at, key, others, 1)).rejects.toMatchObject({ code: 'CONFIG_CONFLICT' });
  };

  const restored = await aNode();
  await restored.restore(node.backup());
  await expectCopy(await aClient(urlOf(restored)), 'key');

  const imported = await aNode();
  await importKeys(engineOf(imported.store), exportKeys(engineOf(node.store), ''), { replace: false, dryRun: false });
  const copied = await (await RawClient.open(urlOf(node))).call('COPY', 'key', 'copy');
  expect([copied === 1, imported.store.size === 1]).toEqual([isImportable(type), isImportable(type)]);
  if (isImportable(type))
    await Promise.all([expectCopy(await aClient(urlOf(imported)), 'key'), expectCopy(db, 'copy')]);

  const numbersIn = (value: unknown): string[] => JSON.stringify(value).match(/\d[\d.]*/g) ?? [];
  for await (const { changes } of db.changes('key')) {
    expect(numbersIn(changes)).toContain(`${n}`);
    break;
  }
  const [shownType, line] = await readLine(db, 'key');
  expect([shownType, numbersIn(line)[0]]).toEqual([type, `${n}`]);
  const { rows, value } = await readKey(db, 'key', 0);
  expect(numbersIn(rows ?? value ?? line)).toContain(`${n}`);
  const before = await db.settings('key');
  await db.transaction(await CHANGES[type][0].prepare({ db }, 'key', ...(type === 'top' ? ['item', 5] : [5])));
  expect(await sample.read(db, 'key', options)).toBeCloseTo(type === 'log' ? 5 : n + 5);
  expect(await db.settings('key')).toEqual(before);
});

it('INCRBYFLOAT and GETSET keep the decimal places of a counter', async () => {
  const node = await aNode();
  const redis = await RawClient.open(urlOf(node));
  const revenue = node.store.counter('revenue', { scale: 2 });
  revenue.increment(10.5);
  expect(await redis.call('INCRBYFLOAT', 'revenue', '0.25')).toBe('10.75');
  expect(String(await redis.call('INCRBYFLOAT', 'revenue', '0.001'))).toMatch('2 decimal places');
  expect(await redis.call('GETSET', 'revenue', '0')).toBe('1075');
  revenue.increment(0.5);
  expect(revenue.value()).toBe(0.5);
  expect(await redis.call('GETSET', 'revenue', '0.00')).toBe('50');
  expect(await redis.call('INCRBYFLOAT', 'revenue', '0.25')).toBe('0.25');
  expect(await redis.call('GETSET', 'revenue', '1.50')).toBe('25');
  expect(revenue.value()).toBe(1.5);
});

it('the subscriber of a counter gets the number that GET returns, or the error of a read', async () => {
  const url = urlOf(await aNode());
  const [db, redis] = [await aClient(url), await RawClient.open(url)];
  let shown: unknown;
  db.counter('k').subscribe((n) => void (shown = n), { onError: ({ code }) => void (shown = code) });
  for (const [command, expected] of [
    ['GET k', 0],
    ['SADD k a', 'TYPE_CONFLICT'],
    ['DEL k', 0],
    ['INCRBY k 9', 9],
    ['SET k text', 'TYPE_CONFLICT'],
    ['SET k 100', 100],
    ['PEXPIRE k 1', 0],
    ['SET k 100', 100],
    ['DECRBY k 7', 93],
    ['INCRBYFLOAT k 0.25', 93.25],
  ] as const) {
    await redis.call(...command.split(' '));
    await vi.waitFor(() => expect([command, shown]).toEqual([command, expected]));
  }
  expect((await readLine(db, 'k'))[0]).toBe('register');
});

it.each([1, 4])('every interface raises, shows and respects settings, with %i partitions', async (partitions) => {
  const url = urlOf(await aNode({ partitions }));
  const [db, redis] = [await aClient(url), await RawClient.open(url)];
  await db.window('w', { bucket: '1d', keep: '7d' }).add(1);
  await fetch(`${url}/v1/windows/w?bucket=1d&keep=8d&raise`, { method: 'POST', body: '{"add":1}' });
  expect((await db.settings('w'))?.keep).toBe(8 * 864e5);
  await redis.call('MG.WINDOW.ADD', 'w', 'KEEP', `${9 * 864e5}`, 'RAISE', 'BUCKET', '86400000');
  const settings = { type: 'window', scale: 0, bucket: 864e5, keep: 9 * 864e5 };
  expect([await db.settings('w'), await db.settings('none')]).toEqual([settings, undefined]);
  expect(JSON.parse((await run(['settings', 'w', '--json', '--at', url])).out)).toEqual(settings);
  expect(String(await redis.call('MG.WINDOW.TODAY', 'w', 'America/New_York'))).toMatch('within a bucket');
  expect(String(await redis.call('MG.WINDOW.SUM', 'w', '900000'))).toMatch('buckets of 1d');
  expect((await fetch(`${url}/v1/windows/w?today=America/New_York`)).status).toBe(400);
});

it('a window with the default keep refuses a shorter one, and takes a longer one', async () => {
  const [node, other] = [await aNode(), await aNode()];
  const db = await aClient(urlOf(node));
  await db.window('calls').add(10);
  const conflict = { code: 'CONFIG_CONFLICT', message: expect.stringContaining('keeps 90000000 ms, not 3600000 ms') };
  await expect(db.window('calls', { keep: '1h' }).add(1)).rejects.toMatchObject(conflict);
  other.store.window('calls', { keep: '1h' }).add(1);
  const lines = exportKeys(engineOf(other.store), '');
  await expect(importKeys(engineOf(node.store), lines, { replace: true, dryRun: false })).rejects.toThrow('keep');
  expect([(await db.settings('calls'))?.keep, await db.window('calls').sum(0, 2 ** 50)]).toEqual([90_000_000, 10]);
  await db.window('calls', { keep: '2d' }).add(1);
  expect((await db.settings('calls'))?.keep).toBe(172_800_000);
});
