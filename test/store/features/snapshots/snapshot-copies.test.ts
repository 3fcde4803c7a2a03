import { expect, it } from 'vitest';
import { finish, listAll } from '../../../../src/base/steps.js';
import { ClientSnapshots } from '../../../../src/node/service/snapshots.js';
import { Op } from '../../../../src/protocol/methods.js';
import { blankOperation } from '../../../../src/protocol/operands.js';
import { writeSnapshotRead } from '../../../../src/protocol/snapshot-read-writer.js';
import { ValueEncoder } from '../../../../src/protocol/value-encoder.js';
import type { Engine } from '../../../../src/store/engine.js';
import { readPlainKey } from '../../../../src/store/api/export/plain-key.js';
import { Register } from '../../../../src/store/data-types/handles/register.js';
import { code } from '../../../error-code.js';
import { store } from '../../a-store.js';

const MB = 2 ** 20;
const ELEMENTS = 1000;

/** A store with the set `large` of 4 MB, and so much memory for copies. */
function storeWithRoom(freeBytes: number): Engine {
  const db = store();
  for (let i = 0; i < ELEMENTS; i++) db.set('large').add(`${i}`.padEnd(4000));
  db.increment('small');
  db.snapshotCopies.guaranteedBytes = MB;
  db.snapshotCopies.missingBytes = (bytes) => Math.max(0, bytes - freeBytes);
  return db;
}

it('snapshots drop copies that no read is using, and still show their moment', () => {
  const db = storeWithRoom(10 * MB);
  const snapshots = [db.snapshot(), db.snapshot(), db.snapshot(), db.snapshot()];
  for (const snapshot of [...snapshots, ...snapshots]) {
    expect(snapshot.set('large').size()).toBe(ELEMENTS);
    expect(db.snapshotCopies.bytes).toBeGreaterThan(3 * MB);
    expect(db.snapshotCopies.bytes).toBeLessThan(11 * MB);
    db.delete('large');
  }
  for (const snapshot of snapshots) snapshot.close();
  expect(db.snapshotCopies.bytes).toBe(0);
});

it('a read fails if its copy does not fit, and leaves nothing behind', () => {
  const db = storeWithRoom(0);
  const listeners = db.replica.onDrop.size;
  const snapshot = db.snapshot();
  expect(code(() => snapshot.set('large').size())).toBe('OUT_OF_MEMORY');
  expect([db.snapshotCopies.bytes, db.replica.onDrop.size]).toEqual([0, listeners]);
  expect(snapshot.counter('small').value()).toBe(1);
});

it('a paused list keeps its copy against a later read, but not against data', () => {
  const db = storeWithRoom(6 * MB);
  const { snapshotCopies } = db;
  const list = db.snapshotView().listInSteps('large', readPlainKey);
  while (typeof list.next().value !== 'object');
  expect(code(() => db.snapshot().set('large').size())).toBe('OUT_OF_MEMORY');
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

it('reads that alternate between large keys and others copy each once', () => {
  const db = storeWithRoom(10 * MB);
  for (const key of ['a', 'b']) for (let i = 0; i < 200; i++) db.set(key).add(`${i}`.padEnd(4000));
  const view = db.snapshotView();
  const keys = ['large', 'a', 'b', 'small'];
  const copies = keys.map((key) => view.accessTo(key));
  expect(keys.filter((key, i) => view.accessTo(key) !== copies[i])).toEqual([]);
});

it('an idle copy is released without a garbage collection', () => {
  const db = storeWithRoom(10 * MB);
  const { snapshotCopies } = db;
  db.snapshotView().accessTo('large');
  snapshotCopies.missingBytesWithGarbage = () => MB;
  snapshotCopies.missingBytes = () => expect.unreachable('collects garbage');
  snapshotCopies.makeRoom();
  expect(snapshotCopies.bytes).toBe(0);
});

it('a full node keeps a copy that fits, unless it shares values that could move to disk', () => {
  const db = storeWithRoom(10 * MB);
  db.register('long').set('x'.repeat(100_000));
  const view = db.snapshotView();
  const [large, long] = [view.accessTo('large'), view.accessTo('long')];
  db.snapshotCopies.shrink();
  expect([view.accessTo('large') === large, view.accessTo('long') === long]).toEqual([true, false]);
});

it('the node can free the copy of a paused read of a client', () => {
  const db = storeWithRoom(6 * MB);
  const snapshots = new ClientSnapshots(db, { after: () => () => undefined }, 'process');
  const { id } = snapshots.perform({ ...blankOperation(), code: Op.store.snapshot }) as { id: string };
  const operation = { ...blankOperation(), code: Op.set.values };
  const value = writeSnapshotRead({ id, target: { type: 'set', key: 'large', options: {} }, operation });
  const read = snapshots.perform({ ...blankOperation(), code: Op.store.snapshotRead, value });
  const encoder = new ValueEncoder();
  const steps = encoder.encode(read);
  while (encoder.size < 1000) steps.next();
  db.snapshotCopies.makeRoom(5 * MB);
  expect(code(() => finish(steps))).toBe('OUT_OF_MEMORY');
});

it('a full node closes a snapshot that keeps deleted data, even while it copies a key', () => {
  const db = storeWithRoom(10 * MB);
  const steps = db.snapshotView().accessInSteps('large');
  steps.next();
  db.delete('large');
  db.replica.beforeImages.limitKeptBytes(MB / 2);
  expect(code(() => finish(steps))).toBe('SNAPSHOT_CLOSED');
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
])('after %s, a full node keeps only a snapshot that is small or brief', (_, change, open) => {
  const db = storeWithRoom(10 * MB);
  const { beforeImages } = db.replica;
  db.register('long').set('x'.repeat(900_000));
  db.log('log').append(1);
  db.snapshotView();
  const steps = db.snapshotView().copyOnlyKey('large');
  steps.next();
  change(db);
  beforeImages.limitKeptBytes(MB / 2);
  beforeImages.limitKeptBytes(MB / 2);
  expect(finish(steps).typeOf('large')).toBe('set');
  expect(beforeImages.open).toHaveLength(open);
});

it('a list from a copy holds few decoded objects at a time', () => {
  const db = store();
  const value = Array.from({ length: 400 }, () => ({}));
  for (let i = 0; i < 200; i++) db.list('list').append(value);
  db.register('register').set(value);
  const view = db.snapshotView();
  expect(listAll(view.listInSteps('list', readPlainKey)).length).toBeGreaterThan(1);
  const register = new Register(view.accessTo('register'), 'register');
  expect(register.get()).not.toBe(register.get());
});

it('the snapshot of an embedded program decodes a value once', () => {
  const db = store();
  db.register('register').set([{}]);
  const snapshot = db.snapshot();
  expect(snapshot.register('register').get()).toBe(snapshot.register('register').get());
});
