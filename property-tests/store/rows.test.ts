/** Rows must be invisible: a cluster that folds documents behaves like one that never does. */
import { expect, it, vi } from 'vitest';
import { MIN_ROW_FIELDS } from '../../src/store/replica/rows/row-policy.js';
import { finish } from '../../src/base/steps.js';
import { refoldMaps } from '../../src/node/storage/migrations/refolding.js';
import { DigestRun } from '../../src/store/replica/digests/exact-digest.js';
import { removeVersion, renewFields, versionsAt } from '../../src/store/data-types/versions.js';
import { Rows } from '../../src/store/replica/rows/rows.js';
import { JournalReader } from '../../src/sync/journal/journal-reader.js';
import { JournalWriter } from '../../src/sync/journal/journal-writer.js';
import { runSeed } from '../../src/testing/simulator/run.js';
import { newStatistics } from '../../src/testing/simulator/statistics.js';
import { Random } from '../../src/testing/random.js';
import { CURRENT } from '../../src/testing/simulator/release.js';
import { expectEqual } from '../../test/expect-equal.js';
import { store } from '../../test/store/a-store.js';
import { MemorySpools } from '../../test/sync/memory-spools.js';
import { Lab } from '../../test/sync/lab.js';
import { extent, seeds } from '../runs.js';

const SHAPES = [
  ['queue', 'wait', 'note', 'é'],
  ['queue', 'wait', 'note', 'é'],
  ['wait', 'agent', '', 'queue', 'note'],
  ['queue', 'wait', ...Array.from({ length: 70 }, (_, i) => `column ${i}`)],
];
const NOTES = [
  null,
  true,
  -0.5,
  2 ** 40,
  '',
  'ü'.repeat(90),
  { a: [1] },
  ['x', 'y'],
  Uint8Array.of(1),
  'n'.repeat(990),
  'n'.repeat(1000),
];
const TABLE = { by: ['queue'], values: { sum: { sum: 'wait' }, longest: { max: 'wait' } } };

const isLive = (change) => change.isLive;
const accessOf = (db) => db.map('any').access;
const latest = (changes) => changes.toSorted((a, b) => a.actor - b.actor).at(-1);

function write(db, random, id) {
  const [calls, map] = [db.collection('calls'), db.map(`calls:${id}`)];
  const valueOf = (name) => (name === 'note' ? random.pick(NOTES) : random.below(4));
  const call = Object.fromEntries(random.pick(SHAPES).map((name) => [name, valueOf(name)]));
  if (map.size() === 0) return calls.set(id, call, random.pick([{}, { ttl: 1500 }]));
  const name = random.pick(['queue', 'wait', 'note', 'agent', 'price']);
  const shown = versionsAt(db.replica, [map.key, name], false).find(({ changes }) => changes.some(isLive));
  if (random.chance(60))
    return random.pick([
      () => calls.set(id, calls.get(id)),
      () => calls.update(id, { [name]: valueOf(name), talk: valueOf('talk') }),
      () => calls.update(id, { [name]: undefined, wait: call.wait }),
      () => map.set(name, valueOf(name)),
      () => map.delete(name),
      () => renewFields(accessOf(db), map.key, [name, 'talk'], () => true),
      () => shown && removeVersion(accessOf(db), shown, latest(shown.changes.filter(isLive))),
    ])();
  return random.pick([
    () => calls.set(id, call),
    () => calls.update(id, { wait: call.wait }),
    () => calls.delete(id),
    () => db.delete(map.key),
    () => map.delete('note'),
    () => map.increment('legs'),
    () => map.expire('queue', 700),
    () => db.expire(map.key, 900),
    () => db.replica.rows.unfold(db.replica.cells.findKey(8, map.key)),
  ])();
}

function read(db, id) {
  const map = db.map(`calls:${id}`);
  return [db.collection('calls').get(id), map.entries(), map.size(), map.get('note'), map.type(''), map.ttl('queue')];
}

const versionsOf = (db, id) =>
  versionsAt(db.replica, [`calls:${id}`], true)
    .flatMap(({ place, changes }) => changes.filter(isLive).map(({ actor }) => `${place[1]} ${actor}`))
    .sort();

function observe(db, events) {
  const calls = db.collection('calls', { indexes: ['queue', 'note[]'] });
  const shown = new Map();
  calls.buildIndexes();
  calls.watch({ queue: 1 }, (changes) => {
    for (const { id, doc } of changes) {
      shown.set(id, doc);
      events.add(`${db.replica.node} query ${id}`);
    }
  });
  for (let id = 0; id < 100; id += 3) {
    let last = '[]';
    // In either form, merging segments of the changes feed can call a watcher without a change.
    db.watch('map', `calls:${id}`, () => {
      const value = JSON.stringify(db.map(`calls:${id}`).entries());
      if (value !== last) events.add(`${db.replica.node} key ${id}`);
      last = value;
    });
  }
  let table;
  calls.totals({}, TABLE).subscribe((value) => (table = value));
  return () => [Object.fromEntries(shown), table, calls.count({ 'note[]': 'x' }), calls.totals({ wait: 2 }).value()];
}

function run(seed, minFields) {
  const random = Random.seeded(seed);
  const lab = new Lab();
  const options = { sliceCells: random.pick([8, 2000]), scrubMs: Infinity };
  const [a, b] = [lab.start('a', options), lab.start('b', options)];
  const stores = [a.store, b.store];
  lab.link(a, b);
  lab.run(500);
  const events = new Set<string>();
  const views = stores.map((db) => {
    db.replica.rows.policy.minFields = minFields;
    return observe(db, events);
  });
  const copy = store('copy');
  const [writer, reader] = [new JournalWriter(a.store.replica, options), new JournalReader(copy.replica)];
  const save = () => {
    const message = writer.next(0);
    if (message?.length) reader.read(message);
    return message !== undefined;
  };
  const seen: unknown[] = [];
  let folded = 0;
  for (let round = 0; round < 16; round++) {
    const anId = () => `${3 * round + random.below(12)}`;
    const db = random.pick(stores);
    const snapshot = db.snapshot();
    const digest = new DigestRun(db.replica);
    for (let i = 0; i < 16; i++) {
      write(random.pick(stores), random, anId());
      // Equal clocks would let the number of their readings decide between concurrent writes.
      lab.now++;
      save();
      if (digest.cellsLeft > 20) digest.step(20);
    }
    const undone = () => {
      for (const id of [anId(), anId(), anId()]) for (let i = 0; i < 3; i++) write(db, random, id);
      throw new Error('undone');
    };
    expect(() => db.transaction(undone)).toThrow('undone');
    while (digest.result === undefined) digest.step(20);
    expect(digest.result).toBe(db.digest());
    // The form decides how many steps a frame takes, so watchers must see the local writes before it arrives.
    for (const one of stores) one.notifyWatchers();
    // In small slices, the cells of wide documents need many steps.
    lab.run(1000, options.sliceCells < 100 ? 4 : 20);
    for (const id of Array.from({ length: 8 }, anId))
      seen.push(read(db, id), read(snapshot, id), versionsOf(db, id), db.readWholeKey(`calls:${id}`));
    seen.push(snapshot.keys('calls:'), [...events].sort(), ...views.map((view) => view()));
    events.clear();
    snapshot.close();
    folded += db.replica.slots.foldedFields;
  }
  lab.run(4000, 50);
  while (save());
  copy.replica.rows.policy.minFields = minFields;
  finish(refoldMaps(copy.replica, /* fewFields */ 0));
  for (let id = 0; id < 60; id++) seen.push(copy.map(`calls:${id}`).entries(), copy.map(`calls:${id}`).size());
  expect([b.store.digest(), copy.digest()]).toEqual([a.store.digest(), a.store.digest()]);
  return { seen, folded };
}

it.each(seeds(extent(3, 60, 6)))('rows change no value, event or export, with seed %i', (seed) => {
  const [rows, cells] = [run(seed, MIN_ROW_FIELDS), run(seed, Infinity)];
  expect([rows.folded > 50, cells.folded]).toEqual([true, 0]);
  rows.seen.forEach((one, i) => expectEqual(one, cells.seen[i]));
});

it('rows merge as the model of their fields does, under all faults and with spools', () => {
  const separate = vi.spyOn(Rows.prototype, 'separate');
  const newStore = CURRENT.store.bind(CURRENT);
  const stores = vi.spyOn(CURRENT, 'store');
  const failures = seeds(extent(4, 600, 18)).flatMap((seed) => {
    const random = Random.seeded(seed);
    const spools = new MemorySpools();
    let hadMemory = true;
    spools.isDue = () => random.chance(50);
    spools.hasMemoryFor = (bytes) => (hadMemory = !hadMemory || bytes % 16 !== 0 || random.chance(80));
    stores.mockImplementation((options) => {
      const db = newStore(options);
      if (seed % 3 === 0) db.host.spools = spools;
      return db;
    });
    // Multiples of 7 are worlds of documents.
    const failure = runSeed(7 * seed, newStatistics(), { lines: 0 });
    return failure === undefined ? [] : [`${7 * seed}: ${failure.message}`];
  });
  expect(failures).toEqual([]);
  expect(separate).toHaveBeenCalled();
  vi.restoreAllMocks();
}, 3_600_000);
