/** For cleanup, an evicted server counts as absent until it returns, is declared off, or memory runs short. */
import { describe, expect, it, vi } from 'vitest';
import { JournalReader } from '../../src/sync/journal/journal-reader.js';
import { JournalWriter } from '../../src/sync/journal/journal-writer.js';
import { Lab, type LabNode } from './lab.js';

const HOUR = 3_600_000;

function restart(lab: Lab, node: LabNode, options = {}) {
  const { replica } = node.store;
  lab.kill(node);
  const next = lab.start(replica.node, { incarnation: replica.incarnation + 1, ...options });
  const [reader, writer] = [new JournalReader(next.store.replica), new JournalWriter(replica)];
  for (let record = writer.next(0); record !== undefined; record = writer.next(0))
    if (record.length > 0) reader.read(record);
  return next;
}

/** `eu` is cut off from `us` and `ap`, and evicted. */
function eviction(before, inCut) {
  const lab = new Lab();
  const memory = { isFull: false, isShort: false, share: 0, hasRoomFor: () => true };
  const [us, ap, eu] = [lab.start('us', { memory }), lab.start('ap'), lab.start('eu')];
  lab.link(us, ap);
  for (const one of [us, ap]) lab.link(eu, one);
  lab.run(500);
  for (const { store } of [us, ap]) store.register('known').set(true);
  before(eu.store);
  lab.run(500);
  for (const one of [us, ap]) lab.cut(eu, one);
  inCut(eu.store);
  lab.wait(4000);
  us.replicator.membership.evict('eu', true, lab.now);
  const rejoin = (...survivors: LabNode[]) => {
    const next = restart(lab, eu);
    for (const one of survivors) lab.link(next, one);
    lab.wait(8000);
    for (const { store } of survivors) expect(store.digest()).toBe(next.store.digest());
  };
  return { lab, us, ap, memory, rejoin };
}

const renewedCounters = (count: number) => {
  const keys = Array.from({ length: count }, (_, i) => `usage/${i}`);
  return eviction(
    (eu) => keys.map((key) => eu.increment(key, 1000, { ttl: 6000 })),
    (eu) => keys.map((key) => eu.increment(key, 10, { ttl: HOUR })),
  );
};

const leasedCall = () =>
  eviction(
    (eu) => [eu.lease('pbx', 8000), eu.presence('calls').join('call', {}, { lease: 'pbx' })],
    (eu) => eu.lease('pbx', HOUR),
  );

describe('an evicted server that returns', () => {
  it('keeps the counters whose ttl it has renewed', () => {
    const { lab, us, ap, rejoin } = renewedCounters(1);
    lab.wait(60_000);
    rejoin(us, ap);
    expect([us.store.counter('usage/0').value(), us.store.problems()]).toEqual([1010, []]);
  });

  it('keeps them although the others have restarted', () => {
    const { lab, us, ap, rejoin } = renewedCounters(1);
    lab.wait(1000);
    const survivors = [restart(lab, us), restart(lab, ap)];
    lab.link(survivors[0], survivors[1]);
    lab.wait(60_000);
    rejoin(...survivors);
    expect(survivors[0].store.counter('usage/0').value()).toBe(1010);
  });

  it('keeps the members of a lease that it has renewed', () => {
    const { lab, us, ap, rejoin } = leasedCall();
    lab.wait(90_000);
    rejoin(us, ap);
    expect(us.store.presence('calls').count()).toBe(1);
  });

  it('takes back an event that both sides have executed long after the eviction', () => {
    let eu;
    const { lab, us, ap, rejoin } = eviction(
      () => undefined,
      (store) => (eu = store),
    );
    for (const { store } of [us, ap]) store.ids.limits.retentionMs = 2000;
    lab.wait(70_000);
    for (const db of [eu, us.store]) db.transaction((tx) => tx.counter('k').increment(10), { id: 'call' });
    lab.wait(20_000);
    rejoin(us, ap);
    expect(us.store.counter('k').value()).toBe(10);
  });
});

describe('the wait for it', () => {
  it('holds no keys and leases that it cannot have seen, and sends no messages', () => {
    const { lab, us, ap } = renewedCounters(1);
    lab.wait(3000);
    for (const { store } of [us, ap]) {
      const name = store.replica.node;
      store.map(name).set('user', 'ann', { ttl: 500 });
      store.lease(name, 500);
      store.lease(`${name} ends`, HOUR);
      for (const lease of [name, `${name} ends`]) store.presence('calls').join(lease, {}, { lease });
      store.lease(`${name} ends`, 0);
    }
    lab.wait(20_000);
    for (const { store } of [us, ap]) {
      expect([store.replica.expiryIndex.unremoved, store.reservedNames('lease ')]).toEqual([1, []]);
      expect(store.replica.cells.cellsOfKey('calls')).toEqual([]);
    }
    const sent = lab.sent.length;
    lab.wait(10_000);
    expect(lab.sent).toHaveLength(sent);
  });

  it('ends when it is declared off', () => {
    const { lab, us, ap } = renewedCounters(1);
    lab.wait(20_000);
    ap.store.rights.evicted.declareOff();
    lab.wait(20_000);
    expect([us.store.replica.expiryIndex.unremoved, us.store.problems()]).toEqual([0, []]);
  });

  it('outlasts a shortage that its end would not relieve', () => {
    const { lab, us, memory } = renewedCounters(1);
    Object.assign(memory, { isShort: true, share: 0.62 });
    lab.wait(30_000);
    expect([us.store.replica.expiryIndex.unremoved, us.store.problems()]).toEqual([1, []]);
  });

  it.each([
    ['many expired keys', () => renewedCounters(1000), 0.6, 'expired keys'],
    ['a few that may be large', () => renewedCounters(2), 0.7, 'expired keys'],
    ['lapsed leases', leasedCall, 0.7, 'lapsed leases'],
  ])('ends before a node is full of %s, which is stored and reported', (_, world, share, records) => {
    const { lab, us, ap, memory, rejoin } = world();
    lab.wait(20_000);
    Object.assign(memory, { isShort: true, share });
    lab.wait(2000);
    memory.isShort = false;
    lab.wait(45_000);
    for (const { store } of [us, ap]) {
      expect([store.replica.expiryIndex.unremoved, store.reservedNames('lease ')]).toEqual([0, []]);
      expect(store.problems()).toEqual([expect.stringContaining(`${records} for the evicted eu, so`)]);
    }
    const survivors = [restart(lab, us), restart(lab, ap)];
    lab.link(survivors[0], survivors[1]);
    const log = (survivors[0].store.frontier.onProblem = vi.fn());
    lab.wait(1000);
    rejoin(...survivors);
    const report = expect.stringContaining(`${records} for the evicted eu, which has returned`);
    expect(survivors[0].store.problems()).toEqual([report]);
    expect(log.mock.calls).toEqual([[expect.stringContaining('eu, so')], [report]]);
    lab.run(25 * HOUR, HOUR);
    expect(survivors[0].store.problems()).toEqual([]);
  });

  it('leaves half of the budget of ids to new writes, and still keeps the first ones', () => {
    const book = (db, id) => db.transaction((tx) => tx.counter('k').increment(), { id });
    const { lab, us, ap, rejoin } = eviction(
      () => undefined,
      (eu) => book(eu, 0),
    );
    Object.assign(us.store.ids.limits, { retentionMs: 2000, budgetBytes: () => 100_000 });
    const write = (from: number) => {
      for (let id = from; id < from + 1000; id++) {
        book(us.store, id);
        if (id % 10 === 0) lab.run(1000, 500);
      }
      lab.wait(15_000);
      return us.store.ids.bytes;
    };
    const kept = write(0);
    expect([write(1000), us.store.problems()]).toEqual([kept, []]);
    rejoin(us, ap);
    expect(us.store.counter('k').value()).toBe(2000);
    expect(us.store.problems()).toEqual([expect.stringContaining('ids of writes for the evicted eu, which has')]);
  });
});

it.each([
  ['leaves no fragment', {}, undefined, undefined],
  ['leaves a new document', {}, { state: 'new' }, expect.objectContaining({ state: 'new' })],
  ['stays if it has renewed the document', { ttl: HOUR }, undefined, { note: 'late' }],
])('an update of an expired document that arrives after the wait has ended %s', (_, options, again, left) => {
  const { lab, us, ap, rejoin } = eviction(
    (eu) => eu.collection('calls').set('c1', { state: 'ringing' }, { ttl: 6000 }),
    (eu) => eu.collection('calls').update('c1', { note: 'late' }, options),
  );
  us.store.rights.evicted.declareOff();
  lab.wait(20_000);
  const calls = us.store.collection('calls');
  if (again !== undefined) calls.set('c1', again);
  rejoin(us, ap);
  expect(calls.get('c1')).toEqual(left);
});

describe('a document that another region has set again without a ttl stays', () => {
  const RINGING = { state: 'ringing' };

  it('after a cut', () => {
    const lab = new Lab();
    const [us, eu] = [lab.start('us'), lab.start('eu')];
    lab.link(us, eu);
    lab.run(500);
    us.store.collection('calls').set('c1', RINGING, { ttl: 6000 });
    lab.run(500);
    lab.cut(us, eu);
    eu.store.collection('calls').set('c1', RINGING);
    lab.wait(20_000);
    lab.link(us, eu);
    lab.wait(2000);
    expect([us, eu].map(({ store }) => store.collection('calls').get('c1'))).toEqual([RINGING, RINGING]);
  });

  it('after an eviction', () => {
    const { lab, us, ap, rejoin } = eviction(
      (eu) => eu.collection('calls').set('c1', RINGING, { ttl: 9000 }),
      () => undefined,
    );
    us.store.collection('calls').set('c1', RINGING);
    lab.wait(20_000);
    rejoin(us, ap);
    expect(us.store.collection('calls').get('c1')).toEqual(RINGING);
  });
});
