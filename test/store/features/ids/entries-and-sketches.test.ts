/** The limits of undoing in lists, streams, quantiles and tops. property-tests/store/undoing.test.ts has the rule. */
import { expect, it, vi } from 'vitest';
import { Records } from '../../../../src/store/features/ids/duplicates/records.js';
import { nameOfActor } from '../../../../src/store/features/ids/repairs/executions.js';
import { TakeBack } from '../../../../src/store/features/ids/undoing/take-back.js';
import { EffectKind } from '../../../../src/store/writes/effects.js';
import { Lab, pair } from '../../../sync/lab.js';

/** `b` writes later, so it takes its duplicate back. */
function twice(first, second = first, { lab, a, b } = pair()) {
  lab.run(3000);
  lab.cut(a, b);
  a.store.transaction(first, { id: 'event' });
  lab.run(10);
  b.store.transaction(second, { id: 'event' });
  const healed = (read) => {
    lab.link(a, b);
    lab.run(1000);
    expect(a.store.digest()).toBe(b.store.digest());
    return read(a.store);
  };
  return { lab, a, b, healed };
}

it('an item that a user has changed stays', () => {
  const { b, healed } = twice((tx) => tx.list('l').append('new'));
  b.store.list('l').set(b.store.list('l').range(0, 1)[0].id, 'edited');
  expect(healed((store) => store.list('l').values().toSorted())).toEqual(['edited', 'new']);
});

it('an inserted item is undone', () => {
  const nodes = pair();
  nodes.a.store.list('l').append('last');
  const insert = (tx) => tx.list('l').insertBefore(tx.list('l').range(0, 1)[0].id, 'first');
  expect(twice(insert, insert, nodes).healed((store) => store.list('l').values())).toEqual(['first', 'last']);
});

it('an entry whose identifier both regions have given stays', () => {
  const { healed } = twice((tx) => void tx.stream('s').add('order', { id: '5-0' }));
  expect(healed((store) => store.stream('s').last())).toEqual([{ id: '5-0', value: 'order' }]);
});

it('a sketch that was cleared loses nothing of its later values', () => {
  const add = (tx) => {
    tx.quantiles('q').add(20);
    tx.top('t').add('ann');
  };
  const { b, healed } = twice(add);
  for (const key of ['q', 't']) b.store.delete(key);
  add(b.store);
  expect(healed((store) => [store.quantiles('q').summary().count, store.top('t').total()])).toEqual([2, 2]);
});

it('the value of a duplicate is no longer the maximum', () => {
  const { healed } = twice(
    (tx) => tx.quantiles('q').add(20),
    (tx) => tx.quantiles('q').add(900),
  );
  expect(healed((store) => store.quantiles('q').summary())).toEqual({ count: 1, sum: 20, min: 20, max: 20 });
});

it('pays the debt that release 0.10 has stored for sketches during its upgrade', () => {
  const add = (tx) => {
    tx.counter('n').increment();
    tx.list('l').append(1);
    tx.quantiles('q').add(20);
    tx.top('t').add('ann');
  };
  const read = (tx) => [
    tx.counter('n').value(),
    tx.list('l').size(),
    tx.quantiles('q').summary().count,
    tx.top('t').total(),
  ];
  const lab = new Lab();
  const [a, b] = [lab.start('a'), lab.start('b')];
  lab.link(a, b);
  const receipts = vi.spyOn(Records.prototype, 'writeReceipt');
  const waiting = [];
  const reverse = Reflect.get(TakeBack.prototype, 'reverse');
  vi.spyOn(TakeBack.prototype, 'reverse').mockImplementation(function (effect, actor) {
    if ([EffectKind.quantiles, EffectKind.top].includes(effect[0])) waiting.push(effect);
    else reverse.call(this, effect, actor);
  });
  const { healed } = twice(add, add, { lab, a, b });
  expect(healed(read)).toEqual([1, 1, 2, 2]);
  const [, records] = receipts.mock.contexts;
  vi.restoreAllMocks();
  records.write('debt', '', waiting, nameOfActor(b.store.replica, b.store.replica.self));
  lab.run(6000);
  expect([read(a.store), a.store.problems()]).toEqual([[1, 1, 1, 1], []]);
});

it('a large top reaches a new member in pieces, with what was undone', () => {
  const items = Array.from({ length: 4000 }, (_, i) => String(i).padStart(250, 'x'));
  const { lab, a, healed } = twice((tx) => items.forEach((item) => tx.top('t', { items: 5000 }).add(item)));
  const read = (store) => [store.top('t').total(), store.top('t').largest(1)[0].count];
  expect(healed(read)).toEqual([4000, 1]);
  const c = lab.start('c');
  lab.link(c, a);
  lab.run(2000);
  expect([read(c.store), c.store.digest()]).toEqual([[4000, 1], a.store.digest()]);
});
