/** Receipts of release 0.9, which data folders and backups still have. */
import { expect, it, vi } from 'vitest';
import { hashOfWrite } from '../../../../src/store/writes/id-hash.js';
import { pair } from '../../../sync/lab.js';

const add = ({ store }, id, n) => store.transaction((tx) => tx.counter('balance').increment(n), { id }).duplicate;
const identityOf = (id) => hashOfWrite('', id, ['balance']);
/** As that release records a write of the SDK. */
const addFormerly = ({ store }, id, n) =>
  store.ids.once.execute({ kind: 'hash', hash: identityOf(id) }, [], () => store.increment('balance', n));

it('a receipt of release 0.9 makes its write a duplicate, also in a page', () => {
  const { lab, a, b } = pair();
  addFormerly(a, 'old', 5);
  expect(add(a, 'old', 5)).toBe(true);
  add(a, 'new', 1);
  lab.run(12_000, 100);
  expect([add(b, 'old', 5), b.store.counter('balance').value()]).toEqual([true, 6]);
});

it('its hashes are no longer claimed once all members are upgraded', () => {
  const { a } = pair();
  add(a, 'later', 1);
  expect(a.store.ids.once.knows(identityOf('later'))).toBe(false);
});

it('they are still claimed while an upgraded member may have a receipt that has not arrived', () => {
  const { lab, a, b } = pair();
  lab.cut(a, b);
  addFormerly(b, 'unsent', 5);
  lab.run(10);
  vi.spyOn(a.store.replica.cluster, 'hasWritesOfEarlierRuns').mockReturnValueOnce(false);
  add(a, 'unsent', 5);
  lab.link(a, b);
  lab.run(3000);
  expect(a.store.counter('balance').value()).toBe(5);
});
