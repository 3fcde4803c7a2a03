import { expect, it, vi } from 'vitest';
import { MerganserError } from '../../../src/base/error.js';
import type { Engine } from '../../../src/store/engine.js';
import { code } from '../../error-code.js';
import { store as aStore } from '../a-store.js';

/** By type a write that needs memory, and its removal. */
const WRITES: Readonly<Record<string, readonly [write: (store: Engine) => void, remove: (store: Engine) => void]>> = {
  bounded: [(s) => s.bounded('k', { min: 0, initial: 9 }).decrement(), (s) => s.bounded('k').delete()],
  counter: [(s) => s.counter('k').increment(), (s) => s.counter('k').reset()],
  'counter by its key': [(s) => s.increment('k'), (s) => s.counter('k').reset()],
  'decimal counter': [(s) => s.counter('k', { scale: 2 }).increment(1.5), (s) => s.counter('k', { scale: 2 }).reset()],
  doc: [(s) => s.doc('k').transact((doc) => doc.getText('t').insert(0, 'text')), (s) => s.doc('k').delete()],
  flag: [(s) => s.flag('k').enable(), (s) => s.flag('k').disable()],
  gauge: [(s) => s.gauge('k').set(5), (s) => s.gauge('k').set(0)],
  log: [(s) => s.log('k').append('entry'), (s) => s.log('k').clear()],
  'map field': [(s) => s.map('k').set('f', 'value'), (s) => s.map('k').delete('f')],
  'map set': [(s) => s.map('k').add('f', 'element'), (s) => s.map('k').remove('f', 'element')],
  presence: [(s) => s.presence('k').join('member'), (s) => s.presence('k').leave('member')],
  quantiles: [(s) => s.quantiles('k').add(1), (s) => s.quantiles('k').clear()],
  register: [(s) => s.register('k').set('value'), (s) => s.register('k').delete()],
  set: [(s) => s.set('k').add('element'), (s) => s.set('k').delete('element')],
  sorted: [(s) => s.sorted('k').set('member', 1), (s) => s.sorted('k').delete('member')],
  top: [(s) => s.top('k').add('item'), (s) => s.top('k').clear()],
  transaction: [(s) => s.transaction((tx) => tx.set('k').add('element')), (s) => s.delete('k')],
  unique: [(s) => s.unique('k').add('element'), (s) => s.unique('k').clear()],
  window: [(s) => s.window('k').add(1), (s) => s.window('k').clear()],
};

function refuse(): never {
  throw new MerganserError('OUT_OF_MEMORY', 'this node is full');
}

it.each(Object.entries(WRITES))('without memory, a write is refused and leaves no data behind: %s', (_, [write]) => {
  const store = aStore();
  store.admitWrites = refuse;
  const { end } = store.replica.cells;
  expect(code(() => write(store))).toBe('OUT_OF_MEMORY');
  expect(store.keys()).toEqual([]);
  expect(store.replica.cells.end).toBe(end);
  expect(store.dot).toBe(0);
});

it.each(Object.entries(WRITES))('without memory, existing data can be removed: %s', (_, [write, remove]) => {
  const store = aStore();
  store.host.cluster = { ...store.replica.cluster, ensureBackedUp: () => true, knowsAllNodes: () => true };
  write(store);
  store.admitWrites = refuse;
  remove(store);
  expect(store.keys()).toEqual([]);
});

it('without memory, a counter can be incremented where this node has incremented it before', () => {
  const store = aStore();
  const calls = store.counter('calls');
  calls.increment();
  store.counter('today').increment(1, { ttl: 60_000 });
  store.counter('income', { scale: 2 }).increment(1);
  store.admitWrites = refuse;
  calls.increment();
  store.increment('calls');
  // The handles of clients are created anew.
  store.counter('calls').increment();
  store.counter('today').increment();
  store.increment('today');
  store.counter('income', { scale: 2 }).increment(0.5);
  expect([calls.value(), store.counter('today').value(), store.counter('income', { scale: 2 }).value()]).toEqual([
    4, 3, 1.5,
  ]);
});

it('the store asks for the memory state again after the given number of writes', () => {
  const store = aStore();
  let asked = 0;
  store.admitWrites = () => {
    asked++;
    return 9;
  };
  for (let i = 0; i < 100; i++) store.register('k').set(i);
  expect(asked).toBe(10);
});

it('a new handle of a counter looks up its key only once, also when a check of the memory is due', () => {
  const store = aStore();
  store.increment('calls');
  store.admitWrites = () => 0;
  const find = vi.spyOn(store.replica.cells, 'find');
  const calls = store.counter('calls');
  for (let i = 0; i < 10; i++) calls.increment();
  expect([calls.value(), find.mock.calls.length]).toEqual([11, 1]);
});
