import { expect, it } from 'vitest';
import { IdRoom } from '../../../../src/node/memory/id-room.js';
import { pair } from '../../../sync/lab.js';

const book = ({ store }, id) => store.transaction((tx) => tx.counter('calls').increment(), { id });

function outage(shortNodes, idAt) {
  const { lab, a, b } = pair();
  for (const { store } of [a, b].slice(0, shortNodes))
    Object.assign(store.ids.limits, { retentionMs: 2000, budgetBytes: () => 60_000 });
  lab.cut(a, b);
  for (let i = 0; i < 800; i++) {
    book(a, i);
    book(b, idAt(i));
    if (i % 100 === 99) lab.wait(300);
  }
  expect(a.store.problems().join()).toContain('memory is short');
  lab.wait(5000);
  for (const { store } of [a, b]) store.ids.limits.budgetBytes = () => Infinity;
  lab.link(a, b);
  lab.run(2000);
  return a.store.counter('calls').value();
}

it('duplicates from the beginning of an outage cancel, although both sides are short of memory', () => {
  expect(outage(2, (i) => (i < 50 ? i : -i))).toBe(1550);
});

it('all duplicates cancel if only one side is short, also beyond the retention', () => {
  expect(outage(1, (i) => i)).toBe(800);
});

it('ids get the memory that the data leaves, and yield it to data but not to a peak', () => {
  let [data, ids, now] = [300, 0, 0];
  const use = () => ({ kind: 'process' as const, limitBytes: 1000, usedBytes: data + ids, roomBytes: 0 });
  const room = new IdRoom({ use, idBytes: () => ids, releasableBytes: () => 0 }, 200);
  const after = (seconds, bytes) => {
    data = bytes;
    for (let i = 0; i < seconds; i++) ids = room.budgetAt((now += 1000));
    return Math.round(ids);
  };
  expect([after(1, 580), after(1, 300), after(2, 700), after(60, 580), after(60, 700)]).toEqual([
    100, 200, 195, 100, 20,
  ]);
});

it('a peer with a small budget leaves the receipts of others alone while it has room', () => {
  const { lab, a, b } = pair();
  Object.assign(b.store.ids.limits, { budgetBytes: () => 20_000, isNearlyFull: () => false });
  for (let delivery = 0; delivery < 2; delivery++) {
    for (let i = 0; i < 100; i++) book(a, i);
    lab.run(1000);
  }
  expect(a.store.counter('calls').value()).toBe(100);
});
