/** What survives a deletion keeps the expiry of its key. property-tests/histories has the cases of documents. */
import { expect, it } from 'vitest';
import { Lab, pair } from '../sync/lab.js';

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

it('beside an older node, a deletion clears the expiry as before', () => {
  const lab = new Lab();
  const [a, b] = [lab.start('a'), lab.start('b', { protocol: 7 })];
  lab.link(a, b);
  lab.run(200);
  a.store.counter('limit').increment(5, { ttl: MINUTE });
  a.store.delete('limit');
  expect(a.store.replica.expiryIndex.kept.size).toBe(0);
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

it.each([
  [1000, undefined],
  [7000, expect.toSatisfy((ttl) => ttl < MINUTE)],
])('a duplicate that survives a deletion ends, with a third node that is %d ms late', (lateMs, ttl) => {
  const lab = new Lab();
  const [a, b, c] = [lab.start('a'), lab.start('b'), lab.start('c')];
  for (const [x, y] of [
    [a, b],
    [a, c],
    [b, c],
  ])
    lab.link(x, y);
  lab.run(300, 50);
  const hold = (x, y, isHeld) => [lab.hold(x, y, isHeld), lab.hold(y, x, isHeld)];
  for (const [x, y] of [
    [a, b],
    [a, c],
    [b, c],
  ])
    hold(x, y, true);
  for (const { store } of [a, b]) store.transaction((tx) => tx.map('call').set('state', 'held'), { id: 'held' });
  a.store.expire('call', MINUTE);
  a.store.delete('call');
  hold(a, b, false);
  lab.run(lateMs, 50);
  for (const other of [a, b]) hold(other, c, false);
  lab.run(3000, 50);
  expect([a, b].map(({ store }) => store.ttl('call'))).toEqual([ttl, ttl]);
});
