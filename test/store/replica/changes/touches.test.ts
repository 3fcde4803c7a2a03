import { expect, it } from 'vitest';
import { replicate } from '../../../../property-tests/store/exchange.js';
import { Engine } from '../../../../src/store/engine.js';
import { pair } from '../../../sync/lab.js';
import { FIXED_ONE } from '../../../../src/base/fixed-point.js';

it('a touch of a deleted value leaves nothing behind, and counts as no expiry', () => {
  const { lab, a, b } = pair();
  a.store.register('session').set('ann', { ttl: 1e6 });
  lab.run(200);
  a.store.delete('session');
  b.store.persist('session');
  lab.wait(5000);
  for (const { store } of [a, b])
    expect([store.replica.cells.cellsOfKey('session'), store.replica.expiryIndex.expired]).toEqual([[], 0]);
});

it('the increments of an expired period do not count in the next one', () => {
  let now = 1.8e12;
  const [a, b] = ['a', 'b'].map((node) => new Engine({ node, incarnation: 1, clock: () => now })) as [Engine, Engine];
  a.numbers.initialize('k', 0, { ttl: 100 });
  a.register('k').increment(50);
  now += 100;
  b.numbers.initialize('k', 0, { ttl: 100 });
  b.register('k').increment(3);
  replicate(b, a);
  a.expire('k', 1000);
  a.register('k').increment();
  expect(a.register('k').get()).toBe(4);
});

it('a value that a disconnected region has renewed outlives its old time', () => {
  const { lab, a, b } = pair();
  a.store.register('session').set('ann', { ttl: 5000 });
  lab.wait(1500);
  lab.cut(a, b);
  b.store.expire('session', 1e6);
  lab.wait(30_000);
  expect(a.store.keys()).toEqual([]);
  lab.link(a, b);
  lab.wait(3000);
  expect([a, b].map(({ store }) => store.register('session').get())).toEqual(['ann', 'ann']);
});

it('an increment of a counter that became a decimal meanwhile expires with it, unlike a later counter', () => {
  const { lab, a, b } = pair();
  a.store.increment('k', 10, { ttl: 3000 });
  a.store.numbers.initialize('later', 0, { ttl: 1000 });
  lab.run(200);
  lab.cut(a, b);
  a.store.increment('k', 5);
  b.store.numbers.add('k', undefined, 10n * FIXED_ONE, FIXED_ONE / 2n);
  lab.wait(1500);
  a.store.increment('later');
  lab.link(a, b);
  lab.run(500);
  expect(a.store.register('k').get()).toBe('15.5');
  lab.wait(8000);
  expect(a.store.keys()).toEqual(['later']);
});
