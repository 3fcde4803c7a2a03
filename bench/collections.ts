/**
 * Measures collections in process: documents by id, writes with two indexes, queries, ids by their beginning, the pauses
 * while an index is built over a million documents, and live queries. A Map with indexes that are kept by hand shows the
 * limit of the machine. SQLite does the same work, and so do go-memdb and Redis if they are installed.
 */
import type { Collection } from '../src/store/features/collections/collection.js';
import { Engine } from '../src/store/engine.js';
import { ACCOUNTS, type Call, callAt, type Calls, DOCUMENTS, idOf, type Measured } from './calls.js';
import { cpuOf, mainThreadMs } from './cpu.js';
import type { Benchmark, Figure } from './figure.js';
import { randomNumbers } from './keys.js';
import { measureGoMemdb } from './rival-go-memdb.js';
import { mapCalls } from './rival-map.js';
import { redisSets } from './rival-redis-calls.js';
import { sqliteCalls } from './rival-sqlite.js';

const MANY = 1_000_000;
const HOT = 1000;
const LIVE = 10_000;
/** Documents that are made before their writes are timed. */
const BATCH = 1000;
/** Runs of each measurement; the best one counts. */
const RUNS = 5;
const INDEXES = ['state', ['account', 'at']] as const;

function engine(): Engine {
  return new Engine({ node: 'us', incarnation: 1, clock: () => 1_700_000_000_000 });
}

function ourCalls(): Calls {
  const store = engine();
  const calls = store.collection<Call>('calls', { indexes: INDEXES });
  let written = 0;
  return {
    set(id, call) {
      calls.set(id, call);
      // The node updates the indexes in each step.
      if (++written % 100 === 0) store.updateIndexes();
    },
    get: (i) => calls.get(idOf(i)),
    find: (i) => calls.find({ account: `account ${i % ACCOUNTS}`, order: 'at', limit: 10 }),
    keys: (i) => calls.keys(`${i % 1000}`.padStart(3, '0')),
  };
}

/** Other random numbers for each run, so that no run finds the documents of the last one in the processor's cache. */
function numbersOfRuns(count: number, below: number): Int32Array[] {
  const all = randomNumbers(RUNS * count, below);
  return Array.from({ length: RUNS }, (_, run) => all.subarray(run * count, (run + 1) * count));
}

/** Microseconds of CPU time per call, in the best of several runs. */
function micros(count: number, call: (i: number) => void): number {
  let best = Number.POSITIVE_INFINITY;
  for (const numbers of numbersOfRuns(count, DOCUMENTS)) {
    const all = cpuOf(() => {
      for (let i = 0; i < count; i++) call(numbers[i] as number);
    });
    best = Math.min(best, all / count);
  }
  return best;
}

/** Writes per second of CPU time. Making the ids and documents does not count. */
function setRate(calls: Calls, numbers: readonly number[]): number {
  let all = 0;
  for (let from = 0; from < numbers.length; from += BATCH) {
    const batch = numbers.slice(from, from + BATCH).map((i) => ({ id: idOf(i), call: callAt(i) }));
    all += cpuOf(() => {
      for (const { id, call } of batch) calls.set(id, call);
    });
  }
  return (1e6 * numbers.length) / all;
}

function measure(calls: Calls): Measured {
  const fresh = setRate(calls, [...Array(DOCUMENTS).keys()]);
  let at = DOCUMENTS;
  // Each write makes a document the newest of its account, and four in nine change its state.
  const changeAmong = (documents: number): number => {
    const changes = (numbers: Int32Array): number[] => Array.from(numbers, (i) => i + (at += DOCUMENTS));
    return Math.max(...numbersOfRuns(50_000, documents).map((numbers) => setRate(calls, changes(numbers))));
  };
  const set = changeAmong(DOCUMENTS);
  const setHot = changeAmong(HOT);
  const get = 1e6 / micros(200_000, (i) => calls.get(i % HOT));
  const getAny = 1e6 / micros(100_000, (i) => calls.get(i));
  const find = micros(20_000, (i) => {
    if (calls.find(i).length !== 10) throw new Error('a query found too few calls');
  });
  const listed = calls.keys;
  const keys =
    listed &&
    1e8 /
      micros(1000, (i) => {
        if (listed(i).length !== 100) throw new Error('ids are missing');
      });
  return { fresh, set, setHot, get, getAny, find, keys };
}

/** The longest step, in milliseconds of CPU time of this thread, while an index is built over many documents. */
function longestStep(): number {
  const store = engine();
  const calls = store.collection<Call>('calls', { indexes: ['state'] });
  for (let i = 0; i < MANY; i++) {
    calls.set(`${i}`, callAt(i));
    if (i % 1000 === 0) store.updateIndexes();
  }
  while (store.hasIndexWork) store.updateIndexes();
  calls.configure({ indexes: ['state', 'from'] });
  let longest = 0;
  for (let before = mainThreadMs(); store.hasIndexWork;) {
    store.updateIndexes();
    const now = mainThreadMs();
    longest = Math.max(longest, now - before);
    before = now;
  }
  if (calls.explain({ from: '+36121' }).index?.[0] !== 'from') throw new Error('the index is not complete');
  return longest;
}

/** Microseconds for a write and the reports about it, with so many live queries of which none concerns the document. */
function writeWith(queries: number): number {
  const store = engine();
  const calls: Collection<Call> = store.collection<Call>('calls', { indexes: ['account'] });
  const changed = (): void => undefined;
  for (let i = 0; i < queries; i++) calls.watch({ account: `other ${i}` }, changed);
  let at = 0;
  return micros(20_000, (i) => {
    calls.set(`${i % 1000}`, callAt((at += 1)));
    if (at % 100 === 0) store.notifyWatchers();
  });
}

async function run(): Promise<Figure[]> {
  const ours = measure(ourCalls());
  const map = measure(mapCalls());
  const theirs = measure(sqliteCalls());
  const memdb = measureGoMemdb();
  const redis = await redisSets();
  const beside = (name: keyof Measured, ofRedis?: number): Pick<Figure, 'rivals'> => {
    const rivals = Object.entries({
      Map: map[name],
      SQLite: theirs[name],
      'go-memdb': memdb?.[name],
      Redis: ofRedis,
    });
    return { rivals: Object.fromEntries(rivals.filter((rival): rival is [string, number] => rival[1] !== undefined)) };
  };
  return [
    { name: 'get by id, 1,000 documents', value: ours.get, unit: '/s', ...beside('get') },
    { name: 'get by id, 100,000 documents', value: ours.getAny, unit: '/s', ...beside('getAny') },
    { name: 'set with two indexes, among 1,000 documents', value: ours.setHot, unit: '/s', ...beside('setHot') },
    {
      name: 'the same among 100,000 documents',
      value: ours.set,
      unit: '/s',
      ...beside('set', redis?.again),
    },
    { name: 'the same for new documents', value: ours.fresh, unit: '/s', ...beside('fresh', redis?.fresh) },
    { name: 'find by an index, ten results in order', value: ours.find, unit: 'µs', ...beside('find') },
    { name: 'ids by their beginning', value: ours.keys ?? 0, unit: '/s', ...beside('keys') },
    {
      name: 'longest step while an index over a million documents is built',
      value: longestStep(),
      unit: 'ms',
    },
    { name: 'a write that no live query matches', value: writeWith(1), unit: 'µs' },
    { name: 'the same with 10,000 live queries', value: writeWith(LIVE), unit: 'µs' },
  ];
}

export const collections: Benchmark = { run };
