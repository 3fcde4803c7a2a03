import { expect, it } from 'vitest';
import { Engine } from '../../../../src/store/engine.js';

it.each([[[]], [['a.b']]])('a query finds a field with a dot where the path finds nothing (indexes: %j)', (indexes) => {
  const db = new Engine({ node: 'us', incarnation: 1, clock: Date.now });
  const trees = db.collection('trees', { indexes });
  trees.set('flat', { 'a.b': 3, 'No.': 1 });
  trees.set('nested', { a: { b: 2 } });
  trees.set('both', { a: { b: 1 }, 'a.b': 9 });
  const ids = (query: object) => trees.find({ ...query }).map(({ id }) => id);
  expect([ids({ 'a.b': { gt: 1 }, order: '-a.b' }), ids({ 'No.': 1 })]).toEqual([['flat', 'nested'], ['flat']]);
  db.map('trees:flat').set('a.b', 0);
  expect(ids({ order: 'a.b' })).toEqual(['flat', 'both', 'nested']);
  expect(db.snapshot().collection('trees').count({ 'a.b': 0 })).toBe(1);
});
