import { describe, expect, it, vi } from 'vitest';
import { store } from './a-store.js';

describe('the background work of a store', () => {
  it('continues with the other tasks after one has failed', () => {
    const db = store();
    vi.spyOn(db.rights, 'run').mockImplementation(() => {
      throw new Error('a fault');
    });
    const updateIndexes = vi.spyOn(db, 'updateIndexes');
    expect(() => db.runBackgroundWork(0)).toThrow('a fault');
    expect(updateIndexes).toHaveBeenCalledOnce();
  });

  it.each([[null], [5], ['x'], [[null]], [[[null]]], [{}], [{ indexes: 5, key: 7 }], [{ indexes: [], ttl: 'x' }]])(
    'ignores %j under the reserved names that it reads',
    (value) => {
      const db = store();
      db.rights.assignInitialRights();
      const calls = db.collection<{ state: string }>('calls', { indexes: ['state'] });
      for (const name of ['rights of new bounded counters', 'collection/calls', 'collection home/1-1'])
        db.reservedRegister(name).set(value);
      for (const now of [1000, 3000, 20_000]) db.runBackgroundWork(now);
      calls.set('c1', { state: 'queued' });
      expect(calls.count({ state: 'queued' })).toBe(1);
    },
  );
});
