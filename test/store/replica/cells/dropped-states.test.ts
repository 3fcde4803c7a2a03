import { expect, it } from 'vitest';
import { store } from '../../a-store.js';

it('a callback that reads a key in the middle of its drop finds it absent', () => {
  const db = store();
  const { backups, ghosts, vv } = db.replica;
  db.register('first').set({ a: 1 });
  db.map('second').set('field', 1);
  db.delete('first');
  db.delete('second');
  const values: unknown[] = [];
  backups.add(() => values.push(db.register('first').get()) === 0);
  expect([ghosts.collect(vv, vv), values]).toEqual([3, [undefined, undefined, undefined]]);
});
