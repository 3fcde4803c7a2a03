/** What survives a deletion keeps the expiry of its key. property-tests/histories has the cases of documents. */
import { describe, expect, it } from 'vitest';
import { Lab, pair } from '../../../sync/lab.js';

const MINUTE = 60_000;

function limiter(ttl = MINUTE) {
  const { lab, a, b } = pair();
  a.store.counter('limit').increment(5, { ttl });
  lab.run(200);
  const hold = (isHeld) => [lab.hold(a, b, isHeld), lab.hold(b, a, isHeld)];
  const shown = () => {
    hold(false);
    lab.run(3000, 50);
    expect(a.store.digest()).toBe(b.store.digest());
    return [b.store.counter('limit').value(), b.store.ttl('limit'), a.store.replica.expiryIndex.kept.size];
  };
  return { lab, a, b, hold, shown };
}

it('an increment that survives a deletion ends with the former key', () => {
  const { a, b, hold, shown } = limiter();
  hold(true);
  a.store.delete('limit');
  b.store.increment('limit');
  expect(shown()).toEqual([1, MINUTE - 3200, 0]);
});

it('a key that is created after the deletion inherits nothing, also from a concurrent deletion', () => {
  const { a, b, hold, shown } = limiter();
  hold(true);
  for (const { store } of [a, b]) store.delete('limit');
  b.store.increment('limit');
  expect(shown()).toEqual([1, Infinity, 0]);
});

it('a key that a node has created by itself does not get the expiry of one that it never had', () => {
  const { a, b, hold, shown } = limiter();
  a.store.delete('limit');
  shown();
  hold(true);
  a.store.counter('limit').increment(5, { ttl: MINUTE });
  a.store.delete('limit');
  b.store.increment('limit');
  expect(shown()).toEqual([1, Infinity, 0]);
});

it('the time of a new key applies, although a survivor has got back a later one', () => {
  const { lab, a, b, hold, shown } = limiter();
  hold(true);
  a.store.delete('limit');
  b.store.increment('limit');
  lab.hold(a, b, false);
  lab.run(500, 50);
  a.store.counter('limit').increment(2, { ttl: 10_000 });
  expect(shown()).toEqual([3, 7000, 0]);
});

it.each([
  ['renews the deleted key', true, Infinity],
  ['creates the key too', false, MINUTE - 3000],
])('while a third node is down, the new key of one node meets another that %s', (_, hasOldKey, ttl) => {
  const lab = new Lab();
  const [a, b, c] = ['a', 'b', 'c'].map((name) => lab.start(name));
  for (const [x, y] of [
    [a, b],
    [b, c],
    [c, a],
  ])
    lab.link(x, y);
  lab.run(300, 50);
  lab.kill(c);
  lab.run(5000, 50);
  b.store.map('account').set('trial', true, { ttl: MINUTE });
  lab.run(3000, 50);
  lab.cut(a, b);
  if (!hasOldKey) b.store.delete('account');
  b.store.map('account').set('visits', 1, { ttl: MINUTE });
  a.store.delete('account');
  a.store.map('account').set('plan', 'paid');
  lab.link(a, b);
  lab.run(3000, 50);
  expect([a, b].map(({ store }) => store.ttl('account'))).toEqual([ttl, ttl]);
});

it('a deletion without a survivor leaves no cell', () => {
  const { a, b, shown } = limiter();
  a.store.delete('limit');
  expect(shown()).toEqual([0, undefined, 0]);
  shown();
  expect([a, b].flatMap(({ store }) => store.replica.cells.cellsOfKey('limit'))).toEqual([]);
});

it('a key that one node creates anew outlives the late removal of its predecessor at another', () => {
  const { lab, a, b, shown } = limiter(1000);
  lab.run(900);
  lab.hold(a, b, true);
  lab.run(3000, 50);
  expect([a, b].map(({ store }) => store.replica.expiryIndex.unremoved)).toEqual([0, 1]);
  a.store.increment('limit');
  b.store.register('limit').set('text');
  b.store.delete('limit');
  expect(shown()).toEqual([1, Infinity, 0]);
});

it('three nodes clear kept expiries as fast as they delete', () => {
  const lab = new Lab();
  const nodes = ['a', 'b', 'c'].map((name) => lab.start(name));
  nodes.forEach((node, i) => lab.link(node, nodes[(i + 1) % 3]!));
  lab.run(200);
  for (let step = 0; step < 300; step++) {
    for (const [n, { store }] of nodes.entries())
      for (let i = 0; i < 25; i++) {
        store.counter(`${n}/${step}/${i}`).increment(1, { ttl: MINUTE });
        store.delete(`${n}/${step}/${i}`);
      }
    lab.run(10);
  }
  expect(nodes[0]!.store.replica.expiryIndex.kept.size).toBeLessThan(5000);
});

describe('a duplicate that survives a deletion', () => {
  /** `a` has deleted its twin, and `b` has restored the expiry. The repair at `b` has waited for `c`, which is returning. */
  function survivor(ttl = MINUTE) {
    const lab = new Lab();
    const nodes = ['a', 'b', 'c'].map((name) => lab.start(name));
    const [a, b, c] = nodes;
    const hold = (x, y, isHeld) => [lab.hold(x, y, isHeld), lab.hold(y, x, isHeld)];
    const holdAll = (isHeld) => nodes.forEach((node, i) => hold(node, nodes[(i + 1) % 3], isHeld));
    nodes.forEach((node, i) => lab.link(node, nodes[(i + 1) % 3]!));
    lab.run(300, 50);
    for (const node of [a, b]) lab.cut(node, c);
    for (const { store } of [a, b]) store.transaction((tx) => tx.map('call').set('state', 'held'), { id: 'held' });
    a.store.expire('call', MINUTE);
    a.store.expire('call', ttl);
    // `b` receives the expiry, but the deletion does not see its duplicate.
    lab.hold(b, a, true);
    lab.run(100, 50);
    a.store.delete('call');
    lab.hold(b, a, false);
    lab.run(6900, 50);
    for (const node of [a, b]) lab.link(node, c);
    /** Runs until `b` has removed the duplicate, and keeps that from the others. */
    const repair = () => {
      for (let left = 1000; left > 0 && b.store.type('call') !== undefined; left--) {
        lab.run(5, 5);
        // In the lab's own step, the removal would be sent at once.
        b.store.runBackgroundWork(lab.now + 5);
      }
      holdAll(true);
      expect(nodes.map(({ store }) => store.type('call'))).toEqual(['map', undefined, 'map']);
    };
    const ttls = () => {
      holdAll(false);
      lab.run(5000, 50);
      expect(nodes.map(({ store }) => store.replica.expiryIndex.kept.size)).toEqual([0, 0, 0]);
      return [...new Set(nodes.map(({ store }) => store.ttl('call')))];
    };
    return { lab, nodes, a, b, c, hold, repair, ttls };
  }

  it('has the expiry while its repair waits', () => {
    const { a, b } = survivor();
    expect([a, b].map(({ store }) => store.ttl('call'))).toEqual([MINUTE - 7000, MINUTE - 7000]);
  });

  it.each([MINUTE, Infinity])('goes without a trace however late its repair is, with a ttl of %d', (ttl) => {
    const { nodes, ttls } = survivor(ttl);
    expect(ttls()).toEqual([undefined]);
    ttls();
    expect(nodes.flatMap(({ store }) => store.replica.cells.cellsOfKey('call'))).toEqual([]);
  });

  it('stays if somebody renews it', () => {
    const { b, ttls } = survivor();
    b.store.expire('call', 2 * MINUTE);
    expect(ttls()).toEqual([2 * MINUTE - 5000]);
  });

  it('passes no expiry on to a key that is created after its repair', () => {
    const { b, repair, ttls } = survivor();
    repair();
    b.store.map('call').set('state', 'new');
    expect(ttls()).toEqual([Infinity]);
  });

  it('leaves the expiry to a write that its repair has not seen', () => {
    const { lab, a, b, c, hold, repair, ttls } = survivor();
    repair();
    c.store.map('call').increment('holds');
    hold(a, b, false);
    lab.run(1000, 50);
    expect(ttls()).toEqual([expect.toSatisfy((ttl) => ttl < MINUTE)]);
    expect(['state', 'holds'].map((field) => a.store.map('call').get(field))).toEqual([undefined, 1]);
  });
});
