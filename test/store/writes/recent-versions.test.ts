import { expect, it, vi } from 'vitest';
import { MAX_VERSIONED_BYTES, MAX_VERSIONED_ELEMENTS } from '../../../src/base/limits.js';
import { register } from '../../../src/crdt/register/register.js';
import { Engine } from '../../../src/store/engine.js';
import { pair } from '../../sync/lab.js';

/** A verifying store would compute each version again. */
const aStore = () => new Engine({ node: 'a', incarnation: 1, clock: () => 1_700_000_000_000, verifies: false });

/** Reads the version of `k` after a step of the node. Returns it with the number of values that were hashed for it. */
function read(db) {
  db.replica.changes.seal();
  const hashed = vi.spyOn(register.version ?? register, 'canonical');
  const result = [db.commands.recentVersion('k'), hashed.mock.calls.length];
  hashed.mockRestore();
  return result;
}

it.each([
  { type: 'map', count: 300, write: (db, i) => db.map('k').set(`${i}`, 'x') },
  { type: 'register', count: 1, write: (db) => db.register('k').set('x') },
])('a $type is hashed once for each change, also while other keys are written', ({ count, write }) => {
  const db = aStore();
  for (let i = 0; i < count; i++) write(db, i);
  const version = db.version('k');
  expect(read(db)).toEqual([version, count]);
  db.counter('other').increment();
  expect(read(db)).toEqual([version, 0]);
  write(db, 0);
  expect(read(db)[0]).toBe(db.version('k'));
});

it('a key has a version up to the limit of elements', () => {
  const db = aStore();
  for (let i = 0; i < MAX_VERSIONED_ELEMENTS; i++) db.list('k').append(i);
  expect(read(db)[0]).toBe(db.version('k'));
  db.list('k').append(0);
  expect(read(db)).toEqual([undefined, 0]);
});

it('a value that is too large for a version is hashed only once', () => {
  const db = aStore();
  db.register('k').set('x'.repeat(MAX_VERSIONED_BYTES + 1));
  expect([read(db), read(db)]).toEqual([
    [undefined, 1],
    [undefined, 0],
  ]);
});

it('a field that returns while another one expires gives the map a new version', () => {
  const { lab, a, b } = pair();
  for (const field of ['renewed', 'brief', 'latest']) {
    a.store.map('k').set(field, 1);
    if (field !== 'latest') a.store.map('k').expire(field, field === 'renewed' ? 1000 : 2000);
    lab.run(100);
  }
  lab.hold(b, a, true);
  b.store.map('k').persist('renewed');
  lab.run(1200);
  expect(a.store.map('k').fields()).toEqual(['brief', 'latest']);
  const before = a.store.commands.recentVersion('k');
  lab.hold(b, a, false);
  lab.run(1000);
  expect(a.store.map('k').fields()).toEqual(['latest', 'renewed']);
  expect(a.store.commands.recentVersion('k')).not.toBe(before);
});
