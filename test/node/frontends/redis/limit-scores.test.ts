import { expect, it } from 'vitest';
import { engineOf } from '../../../../src/store/engine.js';
import { Lab } from '../../../sync/lab.js';
import { aClient, urlOf } from '../../nodes.js';
import { RawClient } from './raw-client.js';
import { twoRegions } from './regions.js';

const MAX = Number.MAX_SAFE_INTEGER;

it('a score of ±(2^53 − 1) from the first release is that number, and infinite for Redis', async () => {
  const { us, eu, synchronised } = await twoRegions();
  const value = Object.entries({ low: -MAX, one: 1, high: MAX });
  engineOf(us.store).writeWholeKey('old', [{ key: 'old', type: 'sorted', value }]);
  await synchronised();
  const redis = await RawClient.open(urlOf(eu));
  await redis.call('RENAME', 'old', 'z');
  const sorted = (await aClient(urlOf(eu))).sorted('z');
  expect((await sorted.rangeByScore(-MAX, MAX)).map(({ score }) => score)).toEqual([-MAX, 1, MAX]);
  expect([await sorted.count(MAX, MAX), await sorted.count(-MAX, -MAX), await sorted.count(0, 5)]).toEqual([1, 1, 1]);
  expect(await (await fetch(`${urlOf(eu)}/v1/sorted/z/high`)).json()).toBe(MAX);
  const shown = ['low', '-inf', 'one', '1', 'high', 'inf'];
  expect(await redis.call('ZRANGE', 'z', '0', '-1', 'WITHSCORES')).toEqual(shown);
  expect(await redis.call('ZINTER', '2', 'z', 'z', 'AGGREGATE', 'MIN', 'WITHSCORES')).toEqual(shown);
  expect(await redis.call('ZINCRBY', 'z', '5', 'low')).toBe('-inf');
  expect(await sorted.score('low')).toBe(-MAX);
  await sorted.increment('high', -5);
  expect([await sorted.score('high'), await redis.call('ZSCORE', 'z', 'high')]).toEqual([MAX - 5, `${MAX - 5}`]);
});

it('that number and infinity stay apart', () => {
  const lab = new Lab();
  const [a, b] = [lab.start('a'), lab.start('b')];
  lab.link(a, b);
  lab.run(200);
  const [here, there] = [a.store.sorted('z'), b.store.sorted('z')];
  here.set('limit', MAX);
  here.set('infinite', Infinity);
  here.increment('infinite', -5);
  lab.run(100);
  there.increment('infinite', -5);
  expect([there.score('limit'), there.score('infinite')]).toEqual([MAX, Infinity]);
  there.delete('infinite');
  lab.run(20);
  here.increment('infinite', 0.1);
  expect(here.score('infinite')).toBe(0.1);
});

it('increments after an infinite score are exact, and survive a concurrent set', () => {
  const lab = new Lab();
  const [a, b] = [lab.start('a'), lab.start('b')];
  lab.link(a, b);
  lab.run(200);
  const [here, there] = [a.store.sorted('z'), b.store.sorted('z')];
  here.set('deleted', Infinity);
  lab.run(20);
  there.delete('deleted');
  lab.run(20);
  here.increment('deleted', 1);
  here.increment('deleted', -1);
  b.ahead = 5;
  here.set('lost', Infinity);
  there.set('lost', 10);
  lab.run(20);
  here.increment('lost', 1);
  there.set('lost', 20);
  lab.run(20);
  for (const sorted of [here, there]) expect([sorted.score('deleted'), sorted.score('lost')]).toEqual([0, 21]);
});
