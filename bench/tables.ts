/** The rows of `live` for tables: a wallboard follows today's figures by queue, and SQLite answers the same question. */
import { deepStrictEqual } from 'node:assert';
import { DatabaseSync } from 'node:sqlite';
import { setTimeout as pause } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { createNode } from 'merganser';
import { connect, type TotalsTable } from 'merganser/client';
import { cpuMs } from './cpu.js';
import type { Figure } from './figure.js';
import { scaled } from './options.js';
import { startRegion } from './peer.js';
import { longestWait } from './totals.js';

const BEGAN = Date.now();
const TABLE = {
  time: 'at',
  // A zone in which it is about noon, so that no run spans midnight.
  today: `Etc/GMT${(new Date(BEGAN).getUTCHours() - 12).toLocaleString('en', { signDisplay: 'always' })}`,
  by: ['queue'],
  values: {
    level: { share: { outcome: 'answered', wait: { lte: 20 } } },
    average: { avg: 'wait' },
    longest: { max: 'wait' },
    slow: { p90: 'wait' },
    callers: { distinct: 'caller' },
  },
};
/** Without the row for all queues, which would take a second pass. */
const SQL = `
  WITH waits AS (SELECT queue, wait, count(*) AS n FROM calls WHERE at >= 0 GROUP BY queue, wait),
    ranks AS (SELECT queue, wait, sum(n) OVER (PARTITION BY queue ORDER BY wait) AS upTo, sum(n) OVER (PARTITION BY queue) AS n FROM waits),
    slow AS (SELECT queue, min(wait) AS slow FROM ranks WHERE 10 * upTo >= 9 * n GROUP BY queue),
    rest AS (SELECT queue, avg(outcome = 'answered' AND wait <= 20) AS level, avg(wait) AS average, max(wait) AS longest,
      count(DISTINCT caller) AS callers FROM calls WHERE at >= 0 GROUP BY queue)
  SELECT level, average, longest, slow, callers FROM rest JOIN slow USING (queue) ORDER BY queue`;

function callOf(i: number): Record<string, string | number> {
  const wait = Math.floor(-60 * Math.log((1 + ((i * 7919) % 10_007)) / 10_008));
  return {
    at: BEGAN - i,
    queue: `queue ${i % 10}`,
    outcome: i % 7 === 0 ? 'abandoned' : 'answered',
    wait,
    caller: `+4930${1e6 + i}`,
  };
}

async function measure(
  size: number,
): Promise<{ first: TotalsTable; firstMs: number; firstCpuMs: number; waitMs: number; changeUs: number }> {
  const region = await startRegion('us');
  const [db, viewer] = [
    await connect(region.clientUrl, { timeout: 60_000 }),
    await connect(region.clientUrl, { timeout: 60_000 }),
  ];
  const calls = db.collection('calls', { indexes: ['at'] });
  // Both sizes get the same number of writes, so that their code is compiled alike.
  for (let from = 0; from < scaled(100_000); from += 1000)
    await Promise.all(
      Array.from({ length: 1000 }, (_, i) => calls.set(`${(from + i) % size}`, callOf((from + i) % size))),
    );
  await pause(scaled(2000));
  let seen: (table: TotalsTable) => void;
  const nextValue = (): Promise<TotalsTable> => new Promise((resolve) => (seen = resolve));
  const [began, cpuAtStart, first] = [performance.now(), cpuMs(region.pid as number), nextValue()];
  viewer
    .collection('calls')
    .totals({}, TABLE)
    .subscribe((table) => seen(table));
  const waitMs = await longestWait(db, first);
  const [firstMs, firstCpuMs] = [performance.now() - began, cpuMs(region.pid as number) - cpuAtStart];
  let changes = 0;
  const change = async (count: number): Promise<number> => {
    const before = cpuMs(region.pid as number);
    for (let i = 0; i < count; i++)
      await Promise.all([nextValue(), calls.update(`${(++changes * 7919) % size}`, { wait: 1000 + changes })]);
    return (1000 * (cpuMs(region.pid as number) - before)) / count;
  };
  await change(scaled(500));
  const changeUs = await change(scaled(1000));
  await Promise.all([db.close(), viewer.close()]);
  await region.stop();
  return { first: await first, firstMs, firstCpuMs, waitMs, changeUs };
}

/** The memory that the end of a subscription frees. */
async function viewBytes(size: number): Promise<number> {
  setFlagsFromString('--expose-gc');
  const collect = runInNewContext('gc') as () => void;
  const used = (): number => {
    collect();
    collect();
    const { heapUsed, arrayBuffers } = process.memoryUsage();
    return heapUsed + arrayBuffers;
  };
  const node = await createNode({ region: 'us', stopMs: 0 });
  const calls = node.store.collection('calls');
  for (let i = 0; i < size; i++) calls.set(`${i}`, callOf(i));
  const stop = calls.totals({}, TABLE).subscribe(() => undefined);
  const before = used();
  stop();
  const bytes = before - used();
  await node.close();
  return bytes;
}

/** The shortest of three runs. */
function sqliteMs(size: number, { rows }: TotalsTable): number {
  const db = new DatabaseSync(':memory:');
  db.exec('CREATE TABLE calls (at INTEGER, queue TEXT, outcome TEXT, wait INTEGER, caller TEXT)');
  const insert = db.prepare('INSERT INTO calls VALUES (?, ?, ?, ?, ?)');
  for (let i = 0; i < size; i++) insert.run(...Object.values(callOf(i)));
  const query = db.prepare(SQL);
  const times = [0, 1, 2].map(() => {
    const began = performance.now();
    deepStrictEqual(
      query.all().map((row) => ({ ...(row as object) })),
      rows.map(({ values }) => values),
    );
    return performance.now() - began;
  });
  return Math.min(...times);
}

export async function ofTables(): Promise<Figure[]> {
  const size = scaled(100_000);
  const [few, many] = [await measure(scaled(1000)), await measure(size)];
  const theirs = sqliteMs(size, many.first);
  return [
    { name: 'tables: a change among 1,000 calls', value: few.changeUs, unit: 'µs of CPU' },
    {
      name: 'tables: a change among 100,000 calls',
      value: many.changeUs,
      unit: 'µs of CPU',
      atMost: Math.min(1.5 * few.changeUs, (1000 * theirs) / 20),
      rivals: { SQLite: 1000 * theirs },
    },
    {
      name: 'tables: first value of 100,000 calls',
      value: many.firstMs,
      unit: 'ms',
      rivals: { SQLite: theirs },
      atMost: 5 * theirs,
    },
    { name: 'tables: first value of 100,000 calls', value: many.firstCpuMs, unit: 'ms of CPU' },
    { name: 'tables: longest wait of another client meanwhile', value: many.waitMs, unit: 'ms' },
    { name: 'tables: memory of the view', value: (await viewBytes(size)) / size, unit: 'bytes per call', atMost: 150 },
  ];
}
