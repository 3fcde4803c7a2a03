import { expect, it } from 'vitest';
import { Engine } from '../../../../src/store/engine.js';
import { pair } from '../../../sync/lab.js';

function aMap() {
  const time = { now: 1.8e12 };
  const store = new Engine({ node: 'a', incarnation: 1, clock: () => time.now });
  const map = store.map('c:m');
  map.set('register', 1);
  map.increment('counter', 5);
  map.add('set', 'old');
  map.enable('flag');
  for (const field of map.fields()) map.expire(field, field === 'flag' ? 20 : 10);
  return { time, store, map };
}

it('fields of all types end on time, and the map with the last of them', () => {
  const { time, store, map } = aMap();
  const matches = (): number => store.collection('c', { indexes: ['register'] }).count({ where: { register: 1 } });
  time.now += 9;
  expect([map.size(), map.ttl('set'), matches()]).toEqual([4, 1, 1]);
  time.now += 1;
  expect([map.size(), map.value(), map.ttl('set'), matches()]).toEqual([1, { flag: true }, undefined, 0]);
  time.now += 10;
  expect(store.type('c:m')).toBeUndefined();
  map.increment('counter');
  map.add('set', 'new');
  expect([map.value(), map.ttl('counter')]).toEqual([{ counter: 1, set: ['new'] }, Infinity]);
});

it('an expiry outlasts increments, copies and rollbacks, but not a new value', () => {
  const { time, store, map } = aMap();
  map.increment('counter');
  map.assign({ register: 2 });
  expect(() =>
    store.transaction(() => {
      map.clear();
      throw new Error('undone');
    }),
  ).toThrow('undone');
  store.writeWholeKey('copy', store.readWholeKey('c:m'));
  const snapshot = store.snapshot();
  time.now += 10;
  for (const key of ['c:m', 'copy']) {
    expect(store.map(key).fields()).toEqual(['flag', 'register']);
    expect(snapshot.map(key).ttl('counter')).toBe(10);
  }
});

it('expired fields are freed while a member is down', () => {
  const { lab, a, b } = pair();
  const map = a.store.map('m');
  map.set('kept', 1);
  map.expire('kept', 1e9);
  lab.wait(1500);
  lab.kill(b);
  lab.wait(10_000);
  const { count } = a.store.replica.cells;
  for (let i = 0; i < 1000; i++) {
    map.increment(`f${i}`);
    map.expire(`f${i}`, 100);
  }
  lab.wait(10_000);
  expect([map.fields(), a.store.replica.cells.count]).toEqual([['kept'], count]);
});

it('an expiry is reported even if its removal arrives before this node has examined the key', () => {
  const { lab, a, b } = pair();
  const reported: string[] = [];
  b.store.commands.onExpired = (key) => reported.push(key);
  b.store.commands.onFieldExpired = (key) => reported.push(`a field of ${key}`);
  a.store.map('map').assign({ kept: 1, brief: 2 });
  a.store.map('map').expire('brief', 1000);
  a.store.counter('counter').increment();
  a.store.register('register').set(1);
  for (const key of ['counter', 'register']) a.store.expire(key, 1000);
  b.store.runBackgroundWork = (now) => b.store.replica.expiryIndex.updateClock(now);
  lab.wait(5000);
  expect(reported.toSorted()).toEqual(['a field of map', 'counter', 'register']);
});
