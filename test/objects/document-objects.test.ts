import { expect, it } from 'vitest';
import { objectAt, writeFrom } from '../../src/objects/document-objects.js';
import { store } from '../store/a-store.js';

it('the object of a document keeps the sign of zero', () => {
  const [db, copy] = [store(), store()];
  db.collection('jobs').set('1', { n: -0 });
  writeFrom(copy, 'jobs:1', objectAt(db, 'jobs:1')!);
  expect(copy.collection('jobs').get('1')).toEqual({ n: -0 });
});
