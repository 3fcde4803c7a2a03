/** The `…InSteps` methods that handles had in earlier releases. */
import { expect, it } from 'vitest';
import { finish, listAll, type Steps } from '../../src/base/steps.js';
import { store } from './a-store.js';

it('read and change a register, a set and a map', () => {
  const db = store();
  const [register, set, map] = [db.register('r'), db.set('s'), db.map('m')];
  register.set(1);
  set.add('a');
  map.add('tags', 'x');
  finish(map.assignInSteps({ n: 1, gone: 2 }));
  finish(map.deleteInSteps('gone'));
  expect([register.getInSteps(), listAll(register.valuesInSteps())]).toEqual([1, [1]]);
  expect([listAll(set.valuesInSteps()), finish(set.sampleInSteps(2, true, () => 0))]).toEqual([['a'], ['a', 'a']]);
  const { tags, n } = Object.fromEntries(listAll(map.entriesInSteps()));
  expect([finish(tags as Steps<unknown>), n, map.getInSteps('n')]).toEqual([['x'], 1, 1]);
  expect(listAll(map.fieldsInSteps()).sort()).toEqual(['n', 'tags']);
  finish(set.clearExceptInSteps(() => true));
  finish(map.clearInSteps());
  expect(db.keys()).toEqual(['r', 's']);
});

it('read and trim a sorted set and a list', () => {
  const db = store();
  const [sorted, list] = [db.sorted('z'), db.list('l')];
  for (const n of [0, 1, 2, 3]) {
    sorted.set(`${n}`, n);
    list.append(n);
  }
  const ranges = [sorted.topInSteps(1), sorted.rangeInSteps(1, 2), sorted.rangeByScoreInSteps(2, 9, 1)];
  expect([...ranges, sorted.rangesByScoreInSteps([[0, 0]])].flatMap(listAll).map(({ score }) => score)).toEqual([
    3, 1, 2, 0,
  ]);
  finish(list.trimInSteps(1, 3));
  expect(listAll(list.valuesInSteps())).toEqual([1, 2]);
  expect(listAll(list.reversedInSteps(0, 2))).toEqual(listAll(list.rangeInSteps(0, 2)).reverse());
  expect(list.getInSteps(list.range(0, 1)[0]!.id)).toBe(1);
});

it('read and trim a stream, and serve its group', () => {
  const stream = store().stream('s');
  for (const n of [1, 2, 3, 4]) stream.add(n, { id: `${n}-0` });
  finish(stream.trimInSteps(3));
  finish(stream.removeOldestInSteps(1));
  const lists = [stream.rangeInSteps(0, 1), stream.afterInSteps('3-0', 9), stream.lastInSteps(1)];
  expect([...lists.flatMap(listAll).map(({ value }) => value), stream.getInSteps('3-0')]).toEqual([3, 4, 4, 3]);
  const group = stream.group('g');
  group.startAfter();
  expect(finish(group.readInSteps('ann', 1))).toEqual([{ id: '3-0', value: 3 }]);
  expect([listAll(group.pendingInSteps()), listAll(group.consumersInSteps())]).toMatchObject([
    [{ id: '3-0' }],
    [{ name: 'ann' }],
  ]);
  expect([...finish(group.countPendingInSteps())]).toEqual([['ann', 1]]);
  expect([finish(group.lateInSteps()), finish(group.settledInSteps())]).toEqual([[], '3-0']);
  expect(finish(group.deleteConsumerInSteps('ann'))).toBe(1);
  finish(group.clearInSteps());
  expect([group.exists(), stream.size()]).toEqual([false, 2]);
});

it('read a log, a presence and a window', () => {
  const db = store();
  const [log, presence, window] = [db.log('l'), db.presence('p'), db.window('w')];
  log.append('x');
  presence.join('ann');
  window.add(2);
  expect([listAll(log.lastInSteps(1)), listAll(finish(log.sinceInSteps()).entries)]).toEqual([log.last(), log.last()]);
  expect(listAll(presence.pageInSteps(undefined, 1))).toMatchObject([{ member: 'ann' }]);
  expect([finish(window.sumInSteps(0, 2e12)), finish(window.todayInSteps('UTC'))]).toEqual([2, 2]);
  expect(finish(window.seriesInSteps(0, 2e12, 1e12))).toEqual([0, 2]);
  expect(finish(window.daysInSteps('UTC', 1))).toMatchObject([{ sum: 2 }]);
  expect(finish(window.recentInSteps(60_000, 60_000)).sums).toEqual([2]);
});
