import { expect, it } from 'vitest';
import { Lab, type LabNode } from './lab.js';

const join = ({ store }: LabNode, meta = {}) => store.presence('calls').join('call', meta, { lease: 'switch' });
const leave = ({ store }: LabNode) => store.presence('calls').leave('call');

function twoRegions() {
  const lab = new Lab();
  const [us, eu] = [lab.start('us'), lab.start('eu')];
  lab.link(us, eu);
  lab.run(200);
  us.store.lease('switch', '1h');
  lab.run(200);
  return { lab, us, eu, counts: () => [us, eu].map(({ store }) => store.presence('calls').count()) };
}

it.each([
  ['a leave ends a join that has not arrived', 'cut, join us, leave eu', 0],
  ['it ends a later join of a call that it knows', 'join us, cut, join us, leave eu', 0],
  ['it ends a call that the switch has announced again', 'cut, join us, join eu, leave eu', 0],
  ['a later join at the other side counts', 'cut, join us, leave eu, join us', 1],
  ['a later join at the same side counts', 'cut, join us, leave eu, join eu', 1],
])('%s', (_, story, count) => {
  const { lab, us, eu, counts } = twoRegions();
  for (const [action, at] of story.split(', ').map((step) => step.split(' '))) {
    if (action === 'cut') lab.cut(us, eu);
    else (action === 'join' ? join : leave)(at === 'us' ? us : eu);
    lab.run(100);
  }
  lab.wait(60_000);
  lab.link(us, eu);
  for (let second = 0; second < 20; second++) {
    lab.wait(1000);
    expect(counts()).toEqual([count, count]);
  }
  expect(us.store.digest()).toBe(eu.store.digest());
  for (const { store } of [us, eu]) expect(store.replica.cells.cellsOfKey('calls')).toHaveLength(count);
});

it('a call stays ended although its entry outlasts the mark', () => {
  const { lab, us, eu, counts } = twoRegions();
  lab.cut(us, eu);
  join(us);
  us.store.presence('calls').join('call', {}, 'page');
  lab.run(100);
  leave(eu);
  expect(eu.store.keys()).toEqual([]);
  lab.link(us, eu);
  lab.wait(60_000);
  expect(counts()).toEqual([1, 1]);
  us.store.presence('calls').leave('call', 'page');
  lab.run(100);
  expect(counts()).toEqual([0, 0]);
});

it('a mark waits for an evicted node until that is declared off', () => {
  const { lab, us, eu } = twoRegions();
  lab.cut(us, eu);
  leave(eu);
  eu.replicator.membership.evict('us', true, lab.now);
  lab.wait(60_000);
  expect(eu.store.replica.cells.cellsOfKey('calls')).toHaveLength(1);
  eu.store.rights.evicted.declareOff();
  lab.wait(5000);
  expect(eu.store.replica.cells.cellsOfKey('calls')).toHaveLength(0);
});

it('the last member keeps a mark for an hour, because a node that has left may be back', () => {
  const { lab, us, eu } = twoRegions();
  us.replicator.membership.announceLeaving(lab.now);
  us.replicator.membership.announceClosed(lab.now);
  lab.wait(2000);
  lab.kill(us);
  leave(eu);
  lab.run(3_000_000, 2000);
  expect(eu.store.replica.cells.cellsOfKey('calls')).toHaveLength(1);
  lab.run(700_000, 2000);
  expect(eu.store.replica.cells.cellsOfKey('calls')).toHaveLength(0);
});
