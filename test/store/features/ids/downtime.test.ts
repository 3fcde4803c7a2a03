/** Ids age only while a node runs. */
import { expect, it } from 'vitest';
import { JournalReader } from '../../../../src/sync/journal/journal-reader.js';
import { JournalWriter } from '../../../../src/sync/journal/journal-writer.js';
import { Lab } from '../../../sync/lab.js';

const NIGHT_MS = 36_000_000;
const isKnown = (store, id) => store.transaction((tx) => tx.counter('calls').increment(), { id }).duplicate;

/** Runs a lone node on the given day, with the data of an earlier one. */
function run(name, day, ms, prepare) {
  const lab = new Lab();
  const { store } = lab.start(name, { incarnation: day, ahead: day * NIGHT_MS });
  store.ids.limits.retentionMs = 20_000;
  prepare(store);
  lab.wait(ms);
  return store;
}

const book = (store) => isKnown(store, 'call');
const load = (from) => (store) => new JournalReader(store.replica).read(new JournalWriter(from.replica).next(0));

it.each(['a', 'b'])('the ids of node a outlast two nights without a cluster, at node %s', (name) => {
  let store = run('a', 1, 6000, book);
  for (const day of [2, 3]) store = run(name, day, 5000, load(store));
  expect(book(store)).toBe(true);
});

it('frequent restarts do not keep ids for ever', () => {
  let store = run('a', 1, 6000, book);
  for (let day = 2; day < 10; day++) store = run('a', day, 5000, load(store));
  expect([store.ids.bytes, book(store)]).toEqual([0, false]);
});

it('two nodes that have aged the same ids are no duplicates of each other', () => {
  const first = run('a', 1, 6000, book);
  const [b, c] = ['b', 'c'].map((name) => run(name, 2, 3000, load(first)));
  load(b)(c);
  expect([c.ids.hasDuplicates, book(c)]).toEqual([false, true]);
});

it('the ids of an earlier process age with a clock that a test moves', () => {
  const lab = new Lab();
  const node = lab.start('a', { incarnation: 2, ahead: 2 * NIGHT_MS });
  node.store.ids.limits.retentionMs = 20_000;
  node.store.replica.expiryIndex.clock.followsJumps = () => true;
  load(run('a', 1, 6000, book))(node.store);
  lab.wait(1000);
  expect(book(node.store)).toBe(true);
  node.ahead += NIGHT_MS;
  lab.wait(1000);
  expect(book(node.store)).toBe(false);
});
