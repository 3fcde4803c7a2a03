import { describe, expect, it, vi } from 'vitest';
import { replicate } from '../../property-tests/store/exchange.js';
import { Engine } from '../../src/store/engine.js';
import { cellsOf, EPOCH_MS, Lab, type LabNode, pair } from './lab.js';

const MINUTE = 60_000;

function expectEqual(a: LabNode, b: LabNode): void {
  expect(a.store.vv()).toEqual(b.store.vv());
  expect(a.store.digest()).toBe(b.store.digest());
}

describe('a document of a collection with a ttl', () => {
  /** `a` runs `work` while `b` updates the document. Returns the document and its seconds left at both nodes. */
  function afterConcurrentUpdate(
    work: (store: Engine) => unknown,
    update = (store: Engine): unknown => store.collection('pages').update('home', { hits: 1 }),
  ): unknown[] {
    const { lab, a, b } = pair();
    a.store.collection('pages', { ttl: MINUTE }).set('home', { title: 'Home' });
    lab.run(10_000);
    work(a.store);
    update(b.store);
    lab.run(200);
    expectEqual(a, b);
    return [a.store.collection('pages').get('home'), Math.round((a.store.ttl('pages:home') as number) / 1000)];
  }

  it('is gone after a deletion beside an update', () => {
    expect(afterConcurrentUpdate((store) => store.collection('pages').delete('home'))[0]).toBeUndefined();
    expect(afterConcurrentUpdate((store) => store.delete('pages:home'))[0]).toBeUndefined();
  });

  it('still expires if a field has survived its deletion', () => {
    const count = (store: Engine): void => store.map('pages:home').increment('hits');
    expect(afterConcurrentUpdate((store) => store.collection('pages').delete('home'), count)).toEqual([
      { hits: 1 },
      50,
    ]);
    expect(afterConcurrentUpdate((store) => store.delete('pages:home'), count)).toEqual([{ hits: 1 }, 50]);
  });

  it.each([
    [undefined, 60],
    [Infinity, Infinity],
  ])('does not end earlier than a concurrent set with the ttl %s says', (ttl, seconds) => {
    const replace = (store: Engine): void =>
      store.collection('pages').set('home', { title: 'New' }, ttl ? { ttl } : {});
    expect(afterConcurrentUpdate(replace)).toEqual([{ hits: 1, title: 'New' }, seconds]);
  });
});

describe('a key with an expiry', () => {
  it('ends in every region at its time, and then leaves nothing behind', () => {
    const { lab, a, b } = pair();
    a.store.map('session').set('user', 'ann', { ttl: MINUTE });
    a.store.register('cached').set('x', { ttl: MINUTE });
    lab.run(MINUTE - 200);
    for (const { store } of [a, b]) expect(store.keys()).toEqual(['cached', 'session']);
    lab.run(200);
    for (const { store } of [a, b]) expect(store.map('session').size()).toBe(0);
    lab.run(10_000);
    expectEqual(a, b);
    expect([cellsOf(a), cellsOf(b)]).toEqual([0, 0]);
  });

  it('is examined only once by a node that leaves its removal to another', () => {
    const { lab, a, b } = pair();
    const retries = vi.spyOn(b.store.replica.expiryIndex, 'retryAfter');
    for (let i = 0; i < 10; i++) a.store.register(`session:${i}`).set('x', { ttl: 3000 + 100 * i });
    lab.run(15_000);
    const cells = retries.mock.calls.map(([cell]) => cell);
    expect(cells.length).toBeGreaterThan(0);
    expect(cells).toEqual([...new Set(cells)]);
    expect(cellsOf(b)).toBe(0);
  });

  it('stays if a region without a connection extended it, however long the cut lasts', () => {
    const { lab, a, b } = pair();
    a.store.map('session').set('user', 'ann', { ttl: MINUTE });
    a.store.register('cached').set('x', { ttl: MINUTE });
    lab.run(1000);
    lab.cut(a, b);
    for (let i = 0; i < 10; i++) {
      for (const key of ['session', 'cached']) expect(b.store.expire(key, 2 * MINUTE)).toBe(true);
      lab.wait(MINUTE);
    }
    expect(a.store.keys()).toEqual([]);
    lab.link(a, b);
    lab.run(1000);
    for (const { store } of [a, b])
      expect([store.map('session').value(), store.register('cached').get()]).toEqual([{ user: 'ann' }, 'x']);
    lab.wait(2 * MINUTE);
    expect([a.store.keys(), b.store.keys()]).toEqual([[], []]);
    expectEqual(a, b);
  });

  it('takes concurrent writes of its last moment with it', () => {
    const { lab, a, b } = pair();
    a.store.increment('n', 1, { ttl: 1000 });
    lab.run(990);
    lab.hold(b, a, true);
    b.store.increment('n', 5);
    lab.run(1000);
    expect([a.store.type('n'), b.store.type('n')]).toEqual([undefined, undefined]);
    lab.hold(b, a, false);
    lab.run(5000);
    expect([cellsOf(a), cellsOf(b)]).toEqual([0, 0]);
    expectEqual(a, b);
  });

  it('that is written after its time begins anew, also if others remove the old one later', () => {
    const { lab, a, b } = pair();
    a.store.increment('n', 7, { ttl: 1000 });
    a.store.set('s').add('old', { ttl: 1000 });
    lab.run(500);
    lab.hold(b, a, true);
    lab.run(510);
    b.store.increment('n');
    b.store.set('s').add('new');
    lab.run(1000);
    lab.hold(b, a, false);
    lab.run(5000);
    for (const { store } of [a, b])
      expect([store.counter('n').value(), store.set('s').values(), store.ttl('n')]).toEqual([1, ['new'], Infinity]);
    expectEqual(a, b);
  });

  it('has the longest of several concurrent expiries, and stays if one region keeps it', () => {
    const { lab, a, b } = pair();
    for (const key of ['a', 'b', 'r']) {
      if (key === 'r') a.store.register(key).set(1);
      else a.store.increment(key);
    }
    lab.run(1000);
    lab.cut(a, b);
    for (const key of ['a', 'b', 'r']) {
      a.store.expire(key, MINUTE);
      b.store.expire(key, key === 'b' ? Infinity : 2 * MINUTE);
    }
    lab.link(a, b);
    lab.run(1000);
    expect(['a', 'b', 'r'].map((key) => a.store.ttl(key))).toEqual([2 * MINUTE - 1000, Infinity, 2 * MINUTE - 1000]);
    expectEqual(a, b);
  });

  it('that was made permanent leaves nothing behind after it has lost its last element', () => {
    const { lab, a, b } = pair();
    for (const key of ['here', 'both', 'kept']) {
      for (const element of ['x', 'y']) a.store.set(key).add(element, { ttl: MINUTE });
      a.store.persist(key);
    }
    lab.run(1000);
    a.store.set('here').clear();
    // Neither node removes the last element that it sees.
    a.store.set('both').delete('x');
    b.store.set('both').delete('y');
    lab.wait(11 * MINUTE);
    // The set `kept`, its elements and its expiry.
    expect([cellsOf(a), cellsOf(b)]).toEqual([4, 4]);
    b.store.set('kept').clear();
    lab.wait(11 * MINUTE);
    expect([cellsOf(a), cellsOf(b)]).toEqual([0, 0]);
    expectEqual(a, b);
  });

  it('is removed by another node if the one that set the expiry has ended', () => {
    const lab = new Lab();
    const [a, b, c] = ['a', 'b', 'c'].map((name) => lab.start(name)) as [LabNode, LabNode, LabNode];
    for (const [one, other] of [
      [a, b],
      [b, c],
      [a, c],
    ] as const)
      lab.link(one, other);
    lab.run(1000);
    a.store.set('s').add('x', { ttl: 2 * MINUTE });
    lab.run(1000);
    lab.kill(a);
    lab.run(1000);
    b.replicator.membership.evict('a', true, lab.now);
    b.store.rights.evicted.declareOff();
    lab.wait(3 * MINUTE);
    // The declaration stays.
    expect([cellsOf(b), cellsOf(c)]).toEqual([1, 1]);
    expectEqual(b, c);
  });
});

describe('a key from the backup of another cluster', () => {
  it('that was made permanent and emptied leaves nothing, although no other key expires', () => {
    const { lab, a, b } = pair();
    const foreign = new Engine({ node: 'z', incarnation: 1, clock: () => EPOCH_MS });
    foreign.set('s').add('x', { ttl: Infinity });
    foreign.set('s').delete('x');
    replicate(foreign, a.store);
    lab.wait(11 * MINUTE);
    expect([cellsOf(a), cellsOf(b)]).toEqual([0, 0]);
  });

  it('is removed later, because its nodes are unknown', () => {
    const { lab, a, b } = pair();
    const foreign = new Engine({ node: 'z', incarnation: 1, clock: () => EPOCH_MS });
    foreign.set('s').add('x', { ttl: MINUTE });
    replicate(foreign, a.store);
    lab.wait(2 * MINUTE);
    for (const { store } of [a, b]) expect([store.keys(), store.replica.ghosts.count]).toEqual([[], 0]);
    expect(cellsOf(a)).toBeGreaterThan(0);
    expect(a.store.replica.cluster.horizon('all')?.monotonic).toBe(lab.now - 60 * MINUTE);
  });
});

describe('a clock that is an hour wrong', () => {
  it.each([60 * MINUTE, -60 * MINUTE])('by %i ms at one node ends no key early and brings none back', (wrong) => {
    const { lab, a, b } = pair();
    a.store.map('long').set('x', 1, { ttl: 10 * MINUTE });
    a.store.register('kept').set(1, { ttl: 10 * MINUTE });
    b.store.increment('short', 1, { ttl: MINUTE });
    lab.run(500);
    for (const node of [a, b]) {
      node.ahead = wrong;
      lab.wait(2 * MINUTE);
      for (const { store } of [a, b]) expect(store.keys()).toEqual(['kept', 'long']);
      node.ahead = 0;
      lab.run(1000);
    }
    lab.wait(10 * MINUTE);
    expect([cellsOf(a), cellsOf(b)]).toEqual([0, 0]);
    expectEqual(a, b);
  });

  it('at the start of a node removes no key before the node has met a member that its disk names', () => {
    const { lab, a, b } = pair();
    a.store.map('session').set('user', 'ann', { ttl: MINUTE });
    a.store.register('cached').set('x', { ttl: MINUTE });
    lab.run(500);
    lab.kill(a);
    const again = lab.start('a', { incarnation: 2, ahead: 60 * MINUTE, isFirst: () => false });
    replicate(a.store, again.store);
    again.replicator.membership.savedMembers.load({
      ...a.replicator.membership.savedMembers.tableToSave,
      complete: false,
    });
    lab.run(15_000);
    replicate(again.store, b.store);
    expect(b.store.keys()).toEqual(['cached', 'session']);
  });

  it('by an hour at a linked node does not change how long a new key lives', () => {
    const { lab, a, b } = pair();
    lab.run(500);
    for (const wrong of [60 * MINUTE, -60 * MINUTE]) {
      a.ahead = wrong;
      a.store.register('k').set(1, { ttl: MINUTE });
      lab.run(500);
      a.ahead = 0;
      lab.run(500);
      expect([a, b].map(({ store }) => Math.round((store.ttl('k') as number) / 1000))).toEqual([59, 59]);
    }
  });

  it.each([60 * MINUTE, -60 * MINUTE])('by %i ms is never adopted while a linked node contradicts it', (wrong) => {
    const { lab, a, b } = pair();
    a.store.register('old').set(1, { ttl: 40 * MINUTE });
    lab.run(500);
    a.ahead = wrong;
    lab.wait(20 * MINUTE);
    a.store.register('new').set(1, { ttl: 30 * MINUTE });
    lab.run(500);
    for (const { store } of [a, b])
      expect(['old', 'new'].map((key) => Math.round((store.ttl(key) as number) / MINUTE))).toEqual([20, 30]);
    const side = wrong < 0 ? 'behind' : 'ahead of';
    expect([a.store.problems(), b.store.problems()]).toEqual([[expect.stringContaining(`3600 s ${side} those`)], []]);
    a.ahead = 0;
    lab.run(500);
    expect(a.store.problems()).toEqual([]);
  });

  it('because the machine slept is not contradicted by reports from before', () => {
    const { lab, a, b } = pair();
    lab.run(5000);
    lab.hold(b, a, true);
    a.ahead = 60 * MINUTE;
    lab.run(500);
    lab.cut(a, b);
    a.store.register('new').set(1, { expireAt: EPOCH_MS + lab.now + 90 * MINUTE });
    expect(Math.round((a.store.ttl('new') as number) / MINUTE)).toBe(30);
  });
});
