/** What was taken plus what remains is what was booked, also when an evicted node returns with its data. */
import { expect, it } from 'vitest';
import { FIXED_ONE } from '../../../src/base/fixed-point.js';
import { JournalReader } from '../../../src/sync/journal/journal-reader.js';
import { JournalWriter } from '../../../src/sync/journal/journal-writer.js';
import { Lab } from '../lab.js';

function eviction(before, inCut) {
  const lab = new Lab();
  const memory = { isFull: false, share: 0, hasRoomFor: () => true };
  const [us, eu] = [lab.start('us', { memory }), lab.start('eu')];
  us.store.ids.limits.retentionMs = 2000;
  lab.link(us, eu);
  lab.run(500);
  us.store.register('known').set(true);
  before(eu.store, us.store);
  lab.run(500);
  lab.cut(us, eu);
  inCut(eu.store, us.store);
  lab.kill(eu);
  us.replicator.membership.evictions.order('eu', true, lab.now);
  const rejoin = () => {
    lab.wait(15_000);
    const next = lab.start('eu', { incarnation: 2 });
    new JournalReader(next.store.replica).read(new JournalWriter(eu.store.replica).next(0));
    lab.link(next, us);
    lab.wait(8000);
    expect(next.store.digest()).toBe(us.store.digest());
  };
  return { lab, us: us.store, memory, rejoin };
}

const SUMS = [
  ['counter', (db, n) => db.counter('k').increment(n), (db) => db.counter('k').value()],
  ['field', (db, n) => db.map('k').increment('f', n), (db) => db.map('k').get('f')],
  ['score', (db, n) => db.sorted('k').increment('m', n), (db) => db.sorted('k').score('m')],
  ['register', (db, n) => db.register('k').increment(n), (db) => db.register('k').get()],
];

it.each(SUMS)('of a deleted %s, only the unreplicated call returns', (_, add, read) => {
  const { us, rejoin } = eviction(
    (eu) => add(eu, 1000),
    (eu) => add(eu, 10),
  );
  us.delete('k');
  rejoin();
  expect([read(us), us.replica.ghosts.count, us.problems()]).toEqual([10, 0, []]);
});

it('a taken counter does not return with the first decimal of the evicted node', () => {
  const { us, rejoin } = eviction(
    (_, store) => store.increment('k', 1000),
    (eu) => eu.numbers.add('k', undefined, 1000n * FIXED_ONE, FIXED_ONE / 2n),
  );
  const billed = us.counter('k').take();
  rejoin();
  expect([billed, us.counter('k').value()]).toEqual([1000, 0.5]);
});

it('a call that both sides have booked counts once, also beyond the retention', () => {
  const book = (db) => db.transaction((tx) => tx.counter('k').increment(10), { id: 'call' });
  const { us, rejoin } = eviction(
    () => undefined,
    (...stores) => stores.map(book),
  );
  const billed = us.counter('k').take();
  rejoin();
  expect([billed, us.counter('k').value()]).toEqual([10, 0]);
});

function manyResets() {
  const keys = Array.from({ length: 1000 }, (_, i) => `k${i}`);
  const world = eviction(
    (eu) => keys.map((key) => eu.increment(key)),
    (_, us) => us.increment('own'),
  );
  for (const key of [...keys, 'own']) world.us.delete(key);
  world.lab.wait(4000);
  expect(world.us.replica.ghosts.count).toBe(1000);
  return world;
}

it('the resets go once the node is declared off', () => {
  const { lab, us } = manyResets();
  us.rights.evicted.declareOff();
  lab.wait(4000);
  expect([us.replica.ghosts.count, us.problems()]).toEqual([0, []]);
});

it('they outlast a peak of memory but no lasting shortage, which is reported', () => {
  const { lab, us, memory, rejoin } = manyResets();
  memory.isFull = true;
  lab.wait(2000);
  expect(us.problems()).toEqual([]);
  lab.wait(6000);
  expect([us.replica.ghosts.count, us.problems().join()]).toEqual([0, expect.stringContaining('evicted eu, so')]);
  memory.isFull = false;
  rejoin();
  expect(us.problems().join()).toContain('has returned');
});

it('a write that a client has repeated at the survivor counts once, also beyond the retention', () => {
  const { us, rejoin } = eviction(
    () => undefined,
    (...stores) =>
      stores.map((db) =>
        db.ids.once.execute({ kind: 'repetition', session: 'session', write: 1, sinceDot: 0 }, [], () =>
          db.counter('k').increment(10),
        ),
      ),
  );
  rejoin();
  expect(us.counter('k').value()).toBe(10);
});

it('the first ids of the outage outlast a shortage after the eviction', () => {
  const book = (db, id) => db.transaction((tx) => tx.counter('k').increment(), { id });
  const { lab, us, rejoin } = eviction(
    () => undefined,
    (eu, survivor) => {
      book(eu, 0);
      for (let id = 0; id < 1024; id++) book(survivor, id);
    },
  );
  lab.wait(3000);
  const budget = us.ids.bytes - 1;
  us.ids.limits.budgetBytes = () => budget;
  rejoin();
  expect(us.counter('k').value()).toBe(1024);
});

it('malformed facts about evicted owners are ignored', () => {
  const lab = new Lab();
  const [us, eu] = [lab.start('us'), lab.start('eu')];
  lab.link(us, eu);
  us.store.reservedRegister('rights of evicted owners').set([null, {}, { processes: [null] }]);
  expect(() => lab.run(2000)).not.toThrow();
});

it('the resets for an evicted copy of a partition wait for the copy that succeeds it', () => {
  const { lab, us } = manyResets();
  const host = { evicted: new Lab().start('host').store.rights.evicted, isGone: () => true, hasUnmetCopy: () => true };
  us.rights.evicted.host = host;
  lab.wait(4000);
  expect(us.replica.ghosts.count).toBe(1000);
  host.hasUnmetCopy = () => false;
  lab.wait(4000);
  expect(us.replica.ghosts.count).toBe(0);
});

it.each(SUMS.flatMap((sum) => [false, true].map((isFull) => [isFull, ...sum])))(
  'two survivors agree after the return (one was full: %s) on a %s',
  (isFull, type, add, read) => {
    const lab = new Lab();
    const memory = { isFull: false, share: 0, hasRoomFor: () => true };
    const [us, ap, eu] = [lab.start('us', { memory }), lab.start('ap'), lab.start('eu')];
    const keys = Array.from({ length: 1000 }, (_, i) => `k${i}`);
    lab.link(us, ap);
    for (const one of [us, ap]) lab.link(one, eu);
    lab.run(500);
    for (const key of keys) eu.store.increment(key, 1000);
    add(eu.store, 1000);
    lab.run(500);
    for (const one of [us, ap]) lab.cut(one, eu);
    add(eu.store, 10);
    lab.kill(eu);
    us.replicator.membership.evictions.order('eu', true, lab.now);
    for (const key of ['k', ...keys]) us.store.delete(key);
    lab.wait(4000);
    memory.isFull = isFull;
    lab.wait(8000);
    expect([us, ap].map(({ store }) => store.replica.ghosts.count)).toEqual([isFull ? 0 : 1001, 1001]);
    memory.isFull = false;
    const next = lab.start('eu', { incarnation: 2 });
    new JournalReader(next.store.replica).read(new JournalWriter(eu.store.replica).next(0));
    for (const one of [us, ap]) lab.link(next, one);
    // The comparison in the background brings the reset.
    lab.wait(isFull ? 90_000 : 8000);
    // Without its tombstone, the deletion of a register also removes concurrent increments.
    const rest = isFull && type === 'register' ? undefined : 10;
    expect([us, ap, next].map(({ store }) => read(store))).toEqual([rest, rest, rest]);
    expect(new Set([us, ap, next].map(({ store }) => store.digest())).size).toBe(1);
  },
);
