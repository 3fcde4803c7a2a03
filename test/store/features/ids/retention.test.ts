/** Ids last a day if there is room, and those that are older than an hour give way first. */
import { expect, it, onTestFinished } from 'vitest';
import { createTestCluster } from '../../../../src/testing/index.js';
import { pair } from '../../../sync/lab.js';

const HOUR_MS = 3_600_000;
const isKnown = ({ store }, id) => store.transaction((tx) => tx.counter('calls').increment(), { id }).duplicate;
const bookAll = (node, name, length) => Array.from({ length }, (_, i) => isKnown(node, `${name} ${i}`));

/** Each region's clock moves, as in a test cluster. */
function regions() {
  const { lab, a, b } = pair();
  for (const { store } of [a, b]) store.replica.expiryIndex.clock.followsJumps = () => true;
  const pass = (ms) => {
    lab.run(12_000, 100);
    for (const node of [a, b]) node.ahead += ms;
    lab.run(2000, 100);
  };
  return { lab, a, b, pass };
}

it('an id lasts a day', () => {
  const { a, b, pass } = regions();
  isKnown(a, 'payment');
  pass(23 * HOUR_MS);
  expect(isKnown(b, 'payment')).toBe(true);
  pass(HOUR_MS);
  expect([isKnown(b, 'payment'), b.store.ids.status]).toEqual([false, { skipped: 1, undone: 0, forgottenEarly: 0 }]);
});

it('the oldest ids give way, which the status tells without a problem', () => {
  const { lab, a, pass } = regions();
  for (const name of ['first', 'second', 'third']) {
    bookAll(a, name, 512);
    pass(2 * HOUR_MS);
  }
  const budget = 0.7 * a.store.ids.bytes;
  a.store.ids.limits.budgetBytes = () => budget;
  lab.run(1000);
  const { forgottenEarly, shortenedToMs } = a.store.ids.status;
  expect([forgottenEarly, Math.floor(shortenedToMs / HOUR_MS), a.store.problems()]).toEqual([512, 6, []]);
  expect(['second 0', 'third 0', 'first 511'].map((id) => isKnown(a, id))).toEqual([true, true, false]);
});

it.each([
  ['is known to have them', () => undefined],
  [
    'is not known to have anything, as after a restart',
    ({ cluster, vv }) => (cluster.stable = () => new vv.constructor()),
  ],
])('in an outage, old ids go before any receipt shrinks, if the absent member %s', (_, prepare) => {
  const { lab, a, b, pass } = regions();
  bookAll(a, 'old', 2000);
  pass(2 * HOUR_MS);
  const budget = a.store.ids.bytes;
  for (const { store } of [a, b]) {
    store.ids.limits.budgetBytes = () => budget;
    prepare(store.replica);
  }
  lab.cut(a, b);
  for (const node of [a, b]) {
    bookAll(node, 'twice', 700);
    lab.run(1000);
  }
  expect([a.store.ids.bytes <= budget, a.store.problems().join()]).toEqual([
    true,
    expect.not.stringContaining('memory'),
  ]);
  for (const { store } of [a, b]) store.ids.limits.budgetBytes = () => Infinity;
  lab.link(a, b);
  lab.run(2000);
  expect([a.store.counter('calls').value(), b.store.ids.status.undone]).toEqual([2700, 700]);
});

it('an id that has shrunk in an outage does not give way for its age, because its duplicate has yet to meet it', () => {
  const { lab, a, b, pass } = regions();
  lab.cut(a, b);
  for (const node of [a, b]) bookAll(node, 'twice', 1000);
  const budget = 0.93 * a.store.ids.bytes;
  a.store.ids.limits.budgetBytes = () => budget;
  pass(2 * HOUR_MS);
  expect(a.store.ids.pageBytes).toBeGreaterThan(0);
  bookAll(a, 'later', 50);
  lab.run(1000);
  a.store.ids.limits.budgetBytes = () => Infinity;
  lab.link(a, b);
  lab.run(3000);
  expect(a.store.counter('calls').value()).toBe(1050);
});

it('the clock of a test cluster ages an id that was just written', async () => {
  const cluster = await createTestCluster({ regions: ['us', 'eu'] });
  onTestFinished(() => cluster.close());
  const isDuplicate = async (id) => (await cluster.client('us').counter('n').increment(1, { id })).duplicate;
  await isDuplicate('monday');
  await cluster.converged();
  cluster.clock.advance(48 * HOUR_MS);
  await expect.poll(() => isDuplicate('monday')).toBe(false);
});
