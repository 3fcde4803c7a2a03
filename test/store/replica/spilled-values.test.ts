/** A store whose values move to disk. */
import { expect, it, vi } from 'vitest';
import { MerganserError } from '../../../src/base/error.js';
import { finish } from '../../../src/base/steps.js';
import { SpilledBytes } from '../../../src/crdt/memory/spilled-bytes.js';
import type { Engine } from '../../../src/store/engine.js';
import { itAtSize } from '../../at-size.js';
import { MemoryFile } from '../../crdt/memory-file.js';
import { store } from '../a-store.js';

function withDisk(): { db: Engine; file: MemoryFile; spill: () => void } {
  const [db, file] = [store(), new MemoryFile()];
  const { slots } = db.replica;
  db.useDisk(new SpilledBytes(file));
  const spill = (): void => {
    slots.arena.excessBytes = Number.MAX_SAFE_INTEGER;
    while (slots.arena.excessBytes > 0) slots.compact();
  };
  return { db, file, spill };
}

const keys = (count: number, prefix = 'k'): string[] => Array.from({ length: count }, (_, i) => prefix + i);

it('stores new values after an attempt to move the values of a snapshot', () => {
  const { db, spill } = withDisk();
  for (const key of keys(5000)) db.register(key).set({ text: 'before it' });
  const snapshot = db.snapshot();
  for (const key of keys(5000)) db.register(key).set({ text: 'beside it' });
  spill();
  for (const key of keys(5000, 'new')) db.register(key).set({ text: 'after all' });
  const texts = keys(5000, 'new').map((key) => db.register<{ text: string }>(key).get()?.text);
  expect(new Set(texts)).toEqual(new Set(['after all']));
  snapshot.close();
});

/** A store that is about to compact its file: three quarters of the values there belong to deleted keys. */
function mostlyDeleted(beforeDeleting: (file: MemoryFile) => void): Engine {
  const { db, file, spill } = withDisk();
  const { ghosts, vv } = db.replica;
  // The cells of the values then have numbers that no slot has.
  for (const key of keys(70_000, 'counter')) db.increment(key);
  for (const key of keys(4000)) db.register(key).set('x'.repeat(6000));
  spill();
  beforeDeleting(file);
  for (const [i, key] of keys(4000).entries()) {
    if (i % 4 > 0) db.delete(key);
    if (i % 100 === 0) ghosts.collect(vv, vv);
  }
  return db;
}

itAtSize('compacts a file with values of keys that were dropped', () => {
  const db = mostlyDeleted(() => undefined);
  for (let i = 0; i < 1000; i++) db.register('other').set(i);
  expect(db.register('k0').get()).toHaveLength(6000);
});

itAtSize('accepts writes while the file cannot be read', () => {
  const db = mostlyDeleted((file) =>
    vi.spyOn(file, 'read').mockImplementation(() => {
      throw new MerganserError('DISK_FAILED', 'input/output error');
    }),
  );
  for (let i = 0; i < 1000; i++) db.register('other').set(i);
  expect(db.register('other').get()).toBe(999);
});

itAtSize('passes over a document on disk that is too large for the answer to a take', () => {
  const { db, spill } = withDisk();
  const jobs = db.collection('jobs');
  jobs.set('large', { at: 0 });
  for (const field of keys(69)) db.map('jobs:large').set(field, new Uint8Array(1e6));
  jobs.set('small', { at: 1 });
  spill();
  expect(finish(jobs.takeInSteps({ order: 'at' }, { atLeastOnce: true }, (take) => take()?.id))).toBe('small');
});
