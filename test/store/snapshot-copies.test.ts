import { expect, it } from 'vitest';
import { finish, listAll } from '../../src/base/steps.js';
import type { Engine } from '../../src/store/engine.js';
import { readPlainKey } from '../../src/store/export/plain-key.js';
import { code } from '../error-code.js';
import { store } from './a-store.js';

const MB = 2 ** 20;
const ELEMENTS = 1000;

/** A store with the set `large` of 4 MB, and so much memory for copies. */
function storeWithRoom(freeBytes: number): Engine {
  const db = store();
  for (let i = 0; i < ELEMENTS; i++) db.set('large').add(`${i}`.padEnd(4000));
  db.increment('small');
  db.replica.snapshotCopies.harmlessBytes = MB;
  db.replica.snapshotCopies.missingBytes = (bytes) => Math.max(0, bytes - freeBytes);
  return db;
}

it('snapshots drop copies that no read is using, and still show their moment', () => {
  const db = storeWithRoom(10 * MB);
  const snapshots = [db.snapshot(), db.snapshot(), db.snapshot(), db.snapshot()];
  for (const snapshot of [...snapshots, ...snapshots]) {
    expect(snapshot.set('large').size()).toBe(ELEMENTS);
    expect(db.replica.snapshotCopies.bytes).toBeGreaterThan(3 * MB);
    expect(db.replica.snapshotCopies.bytes).toBeLessThan(11 * MB);
    db.delete('large');
  }
  for (const snapshot of snapshots) snapshot.close();
  expect(db.replica.snapshotCopies.bytes).toBe(0);
});

it('a read fails if its copy does not fit, and leaves nothing behind', () => {
  const db = storeWithRoom(0);
  const listeners = db.replica.onDrop.size;
  const snapshot = db.snapshot();
  expect(code(() => snapshot.set('large'))).toBe('OUT_OF_MEMORY');
  expect([db.replica.snapshotCopies.bytes, db.replica.onDrop.size]).toEqual([0, listeners]);
  expect(snapshot.counter('small').value()).toBe(1);
});

it('a paused list keeps its copy against a later read, but not against data', () => {
  const db = storeWithRoom(6 * MB);
  const { snapshotCopies } = db.replica;
  const list = db.snapshotView().listInSteps('large', readPlainKey);
  while (typeof list.next().value !== 'object');
  expect(code(() => db.snapshot().set('large'))).toBe('OUT_OF_MEMORY');
  list.next();
  snapshotCopies.makeRoom(5 * MB);
  expect(snapshotCopies.bytes).toBe(0);
  expect(code(() => listAll(list))).toBe('OUT_OF_MEMORY');
});

it('many small keys and shared long values need no room', () => {
  const db = storeWithRoom(0);
  for (let i = 0; i < 2000; i++) db.register(`key ${i}`).set('x'.repeat(2000));
  for (let i = 0; i < 10; i++) db.list('key of a list').append('x'.repeat(500_000));
  const view = db.snapshotView();
  for (const key of view.keys('key', '', 3000)) expect(listAll(view.listInSteps(key, readPlainKey))[0]?.key).toBe(key);
});

it('reads that alternate between a large key and others copy it once', () => {
  const view = storeWithRoom(10 * MB).snapshotView();
  const first = view.accessTo('large');
  view.accessTo('small');
  expect(view.accessTo('large') === first).toBe(true);
});

it('a pinned snapshot copies a key however short memory is', () => {
  const view = storeWithRoom(0).snapshotView();
  view.pin();
  expect(view.accessTo('large').typeOf('large')).toBe('set');
});

it('a read fails if its snapshot is closed while it copies', () => {
  const db = storeWithRoom(10 * MB);
  const steps = db.snapshotView().accessInSteps('large');
  steps.next();
  db.replica.beforeImages.closeLargest();
  expect(code(() => finish(steps))).toBe('SNAPSHOT_CLOSED');
});

it.each<[string, (db: Engine) => void, number]>([
  ['an increment', (db) => db.increment('small'), 1],
  ['the deletion of long names', (db) => db.delete('large'), 0],
  ['the deletion of a long value', (db) => db.delete('long'), 0],
  ['the deletion of a log', (db) => db.delete('log'), 0],
])('after %s, a full node keeps only a snapshot that is small or is copying', (_, change, open) => {
  const db = storeWithRoom(10 * MB);
  const { beforeImages } = db.replica;
  db.register('long').set('x'.repeat(900_000));
  db.log('log').append(1);
  const steps = db.snapshotView().accessInSteps('large');
  steps.next();
  change(db);
  beforeImages.limitKeptBytes(MB / 2);
  finish(steps);
  beforeImages.limitKeptBytes(MB / 2);
  expect(beforeImages.open).toHaveLength(open);
});

it('a list from a copy holds few decoded objects at a time', () => {
  const db = store();
  const value = Array.from({ length: 400 }, () => ({}));
  for (let i = 0; i < 200; i++) db.list('list').append(value);
  db.register('register').set(value);
  const view = db.snapshotView();
  expect(listAll(view.listInSteps('list', readPlainKey)).length).toBeGreaterThan(1);
  const register = db.snapshot().register('register');
  expect(register.get()).not.toBe(register.get());
});
