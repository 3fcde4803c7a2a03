import { expect, it } from 'vitest';
import { replicate } from '../../../../property-tests/store/exchange.js';
import { Engine } from '../../../../src/store/engine.js';
import type { Stream } from '../../../../src/store/data-types/handles/stream.js';
import { code } from '../../../error-code.js';
import { pair } from '../../../sync/lab.js';
import { store } from '../../a-store.js';

const valuesOf = (stream: Stream): unknown[] => stream.last().map(({ value }) => value);

it('a stream keeps its entries in the order of their identifiers', () => {
  const stream = store().stream('s');
  const ids = ['a', { b: 1 }, 'c'].map((value) => stream.add(value));
  expect(stream.last()).toEqual(ids.map((id, i) => ({ id, value: ['a', { b: 1 }, 'c'][i] })));
  expect([stream.get(ids[1] as string), stream.get('1-0'), stream.size()]).toEqual([{ b: 1 }, undefined, 3]);
  expect(stream.last(1)).toEqual([{ id: ids[2], value: 'c' }]);
  expect(stream.since(ids[0]).entries).toEqual(stream.last(2));
  expect(stream.since().entries).toEqual(stream.last());
});

it('identifiers are compared as numbers, up to 2^64', () => {
  const stream = store().stream('s');
  const most = '18446744073709551615';
  const ids = ['9-9', '10-2', '10-10', `10-${most}`, `${most}-0`, `${most}-${most}`];
  for (const id of ids) stream.add(id, { id });
  expect(stream.last().map(({ id }) => id)).toEqual(ids);
  expect(code(() => stream.append('after the last one'))).toBe('BAD_ARGUMENT');
  for (const id of ['', '1', '-', '1-', '01-1', '1-1-1', `1${most}-0`, '18446744073709551616-0'])
    expect(code(() => stream.add('x', { id }))).toBe('BAD_ARGUMENT');
});

it('an identifier is never used again, not even after all entries were removed', () => {
  const stream = store().stream('s');
  stream.add('a', { id: '5-1' });
  for (const id of ['5-1', '5-0', '4-9']) expect(code(() => stream.add('b', { id }))).toBe('BAD_ARGUMENT');
  stream.delete('5-1');
  stream.delete('5-1');
  expect(code(() => stream.add('b', { id: '5-1' }))).toBe('BAD_ARGUMENT');
  stream.add('b', { id: '5-2' });
  stream.trim(0);
  expect(code(() => stream.add('b', { id: '5-2' }))).toBe('BAD_ARGUMENT');
  expect([stream.size(), stream.history()]).toEqual([0, { last: '5-2', deleted: '5-1', removed: 2 }]);
  stream.clear();
  expect(stream.add('c', { id: '1-0' })).toBe('1-0');
});

it('entries that two regions add at the same time are all in the stream, in the same order', () => {
  const { lab, a, b } = pair();
  const [here, there] = [a.store.stream('s'), b.store.stream('s')];
  here.append('before');
  lab.run(50);
  lab.cut(a, b);
  for (const value of ['a1', 'a2']) here.append(value);
  for (const value of ['b1', 'b2']) there.append(value);
  here.delete(here.last()[0]?.id ?? '');
  lab.link(a, b);
  lab.run(50);
  expect(here.last()).toEqual(there.last());
  expect(new Set(valuesOf(here))).toEqual(new Set(['a1', 'a2', 'b1', 'b2']));
  const newest = here.last(1)[0]?.id ?? '';
  expect(there.since(newest).entries).toEqual([]);
  const id = there.add('after');
  expect(there.since(newest).entries).toEqual([{ id, value: 'after' }]);
});

it('a group delivers each entry to one consumer, until it is acknowledged', () => {
  const stream = store().stream('s');
  const ids = ['a', 'b', 'c', 'd'].map((value) => stream.add(value));
  const group = stream.group('workers');
  expect(code(() => group.read('ann'))).toBe('BAD_ARGUMENT');
  group.startAfter(ids[0]);
  expect(group.read('ann').map(({ value }) => value)).toEqual(['b']);
  expect(group.read('bob', 5).map(({ value }) => value)).toEqual(['c', 'd']);
  expect(group.read('ann', 5)).toEqual([]);
  expect(group.pending().map(({ id, consumer }) => [id, consumer])).toEqual([
    [ids[1], 'ann'],
    [ids[2], 'bob'],
    [ids[3], 'bob'],
  ]);
  expect([group.acknowledge(ids[1] as string), group.acknowledge(ids[1] as string)]).toEqual([true, false]);
  expect(group.consumers().map(({ name }) => name)).toEqual(['ann', 'bob']);
  group.startAfter();
  expect(group.read('ann', 9)).toHaveLength(4);
  group.clear();
  expect([group.exists(), group.pending(), stream.size(), stream.groups()]).toEqual([false, [], 4, []]);
});

it('a group delivers entries that arrive late from another region', () => {
  const { lab, a, b } = pair();
  const [here, there] = [a.store.stream('s'), b.store.stream('s')];
  here.group('g').startAfter();
  lab.run(50);
  lab.cut(a, b);
  for (const value of ['b1', 'b2']) there.append(value);
  lab.run(50);
  for (const value of ['a1', 'a2']) here.append(value);
  expect(
    here
      .group('g')
      .read('ann', 9)
      .map(({ value }) => value),
  ).toEqual(['a1', 'a2']);
  lab.link(a, b);
  lab.run(50);
  expect(valuesOf(here)).toEqual(['b1', 'b2', 'a1', 'a2']);
  expect(
    here
      .group('g')
      .read('ann', 1)
      .map(({ value }) => value),
  ).toEqual(['b1']);
  lab.run(50);
  expect(
    there
      .group('g')
      .read('bob', 9)
      .map(({ value }) => value),
  ).toEqual(['b2']);
  lab.run(50);
  expect(here.group('g').read('ann', 9)).toEqual([]);
  expect(here.group('g').pending()).toEqual(there.group('g').pending());
  expect(here.group('g').pending()).toHaveLength(4);
});

it('a group delivers the entries of a read that was rolled back', () => {
  const db = store();
  for (const value of [1, 2]) db.stream('s').add(value);
  const group = db.stream('s').group('g');
  group.startAfter();
  const readAndFail = (): never => {
    group.read('ann', 1);
    throw new Error('the work has failed');
  };
  expect(() => db.transaction(readAndFail)).toThrow('the work has failed');
  expect(group.read('ann', 9).map(({ value }) => value)).toEqual([1, 2]);
});

it('a group skips no entry if one region has removed an identifier that another one has used too', () => {
  const { lab, a, b } = pair();
  for (const id of ['1-1', '2-1']) b.store.stream('s').add('of b', { id });
  b.store.stream('s').trim(1);
  a.store.stream('s').add('of a', { id: '1-1' });
  lab.run(100);
  const group = a.store.stream('s').group('g');
  group.startAfter();
  expect(group.read('ann', 9).map(({ id }) => id)).toEqual(['1-1', '2-1']);
});

it.each(['read', 'move'])('a move of a group wins over an earlier %s elsewhere, after a clock was ahead', (other) => {
  let now = 1_800_000_000_000;
  const [a, b] = [new Engine({ node: 'a', incarnation: 1, clock: () => now }), store('b')];
  const [here, there] = [a.stream('s').group('g'), b.stream('s').group('g')];
  for (const n of [1, 2, 3, 4]) a.stream('s').add(n, { id: `${n}-0` });
  here.startAfter();
  now = 1_700_000_001_000;
  replicate(a, b);
  if (other === 'move') there.startAfter('1-0');
  there.read('bob', 4);
  here.startAfter('2-0');
  here.read('ann');
  replicate(a, b);
  replicate(b, a);
  for (const group of [here, there]) expect(group.read('cy', 4)).toEqual([{ id: '4-0', value: 4 }]);
});

it('the largest removed identifier follows merges and rollbacks', () => {
  const [a, b] = [store('a'), store('b')];
  const addAndTrim = (db: Engine, id: string): void => {
    db.stream('s').add('x', { id });
    db.stream('s').trim(0);
  };
  addAndTrim(a, '1-0');
  addAndTrim(b, '5-0');
  replicate(b, a);
  expect(code(() => addAndTrim(a, '4-0'))).toBe('BAD_ARGUMENT');
  expect(code(() => a.transaction(() => ['9-0', '8-0'].forEach((id) => addAndTrim(a, id))))).toBe('BAD_ARGUMENT');
  expect([a.stream('s').add('x', { id: '6-0' }), a.stream('s').size()]).toEqual(['6-0', 1]);
});
