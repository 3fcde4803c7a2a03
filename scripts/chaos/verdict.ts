/**
 * Judges a chaos run: compares the final content of the regions with the *ledger*, which has recorded all writes of the
 * run and so knows the expected values. Counters, registers, sets and gauges are checked here; each of
 * `ledger.workloads` checks its own keys. Each function returns one line per difference.
 */
import { isDeepStrictEqual } from 'node:util';
import { connect, type Database } from '../../src/client/database.js';
import type { Ledger } from './ledger.js';
import { brief } from './workloads.js';

/** Maximum number of differences per kind that are reported individually. */
const MAX_REPORTED = 5;
/** The timeout for the regions to stop changing. Rights of bounded counters normally settle within seconds. */
const SETTLE_TIMEOUT_MS = 40_000;

/** Compares the content of one region with the ledger. */
export async function judge(region: string, url: string, ledger: Ledger): Promise<string[]> {
  const db = await connect(url);
  try {
    const kinds = await Promise.all([
      wrongCounters(db, ledger),
      wrongRegisters(db, ledger),
      wrongSets(db, ledger),
      wrongGauges(db, ledger),
      ...ledger.workloads.map((workload) => workload.judge(db)),
    ]);
    return kinds.flatMap((differences) => truncated(differences).map((difference) => `${region}: ${difference}`));
  } finally {
    await db.close();
  }
}

/**
 * Compares all regions with each other. Rights of bounded counters move between regions in the background, and a right
 * that moves while the regions are read one by one could count twice. Therefore the regions are read again until their
 * state is the same before and after.
 * @param state returns the version vectors and digests of all regions as a text, which changes with every write
 */
export async function judgeTogether(
  regions: readonly Database[],
  { workloads }: Pick<Ledger, 'workloads'>,
  state: () => Promise<string>,
): Promise<string[]> {
  const deadline = performance.now() + SETTLE_TIMEOUT_MS;
  for (let before = await state(); ;) {
    const found = await Promise.all(workloads.map(async (workload) => (await workload.judgeTogether?.(regions)) ?? []));
    const after = await state();
    if (after === before) return found.flat();
    if (performance.now() > deadline) return [`the regions still change after ${SETTLE_TIMEOUT_MS / 1000} s`];
    before = after;
  }
}

function truncated(differences: readonly string[]): string[] {
  const left = differences.length - MAX_REPORTED;
  return left > 0 ? [...differences.slice(0, MAX_REPORTED), `… and ${left} more of this kind`] : [...differences];
}

async function wrongCounters(db: Database, ledger: Ledger): Promise<string[]> {
  const wrong = [...ledger.counters].map(async ([key, expected]) => {
    const actual = await db.counter(key).value();
    return actual === expected ? [] : [`counter ${key} is ${actual}, not ${expected} (${actual - expected})`];
  });
  return (await Promise.all(wrong)).flat();
}

async function wrongRegisters(db: Database, ledger: Ledger): Promise<string[]> {
  const wrong = [...ledger.registers].map(async ([key, value]) => {
    const values = await db.register(key).values();
    const expected = value === undefined ? [] : [value];
    return isDeepStrictEqual(values, expected) ? [] : [`register ${key} is ${brief(values)}, not ${brief(expected)}`];
  });
  return (await Promise.all(wrong)).flat();
}

async function wrongSets(db: Database, ledger: Ledger): Promise<string[]> {
  const wrong = [...ledger.sets].map(async ([key, expected]) => {
    const actual = new Set(await db.set(key).values());
    const lost = [...expected].filter((element) => !actual.has(element)).map((element) => `${key} lost ${element}`);
    const unexpected = [...actual]
      .filter((element) => !expected.has(element))
      .map((element) => `${key} shows ${element}, removed or never added`);
    return [...lost, ...unexpected];
  });
  return (await Promise.all(wrong)).flat();
}

async function wrongGauges(db: Database, ledger: Ledger): Promise<string[]> {
  const wrong = [...ledger.gauges.keys()].map(async (key) => {
    const actual = await db.gauge(key).value();
    const expected = ledger.expectedGauge(key);
    return actual === expected ? [] : [`gauge ${key} is ${actual}, not ${expected} (${actual - expected})`];
  });
  return (await Promise.all(wrong)).flat();
}
