import { expect, it } from 'vitest';
import { finish } from '../../src/base/steps.js';
import { objectAt, objectAtInSteps, writeFrom } from '../../src/objects/documents/document-objects.js';
import type { MapHandle } from '../../src/store/data-types/handles/map.js';
import { store } from '../store/a-store.js';

it('the object of a document keeps the sign of zero', () => {
  const [db, copy] = [store(), store()];
  db.collection('jobs').set('1', { n: -0 });
  writeFrom(copy, 'jobs:1', objectAt(db, 'jobs:1')!);
  expect(copy.collection('jobs').get('1')).toEqual({ n: -0 });
});

const NAMES = Array.from({ length: 10_001 }, (_, i) => `n${i}`);

it.each<[string, (map: MapHandle) => void]>([
  ['many fields', (map) => NAMES.forEach((name, i) => map.set(name, [[], [-0, null], { 2: name }][i % 3]))],
  [
    'numbers as names',
    (map) => [...NAMES.keys(), -1, '01', 2 ** 32 - 2, 2 ** 32 - 1].forEach((n) => map.set(`${n}`, 1)),
  ],
  ['a large set', (map) => NAMES.forEach((name) => map.add('tags', name))],
  ['long values', (map) => ['b', '10', '9'].forEach((name) => map.set(name, ['é', new Uint8Array(50_000)]))],
  ['a name that needs an escape', (map) => map.set('$bytes', 'x'.repeat(50_000))],
])('a document with %s becomes the same object in steps, although it changes meanwhile', (_, fill) => {
  const db = store();
  fill(db.map('jobs:1'));
  const expected = objectAt(db, 'jobs:1')!;
  const steps = objectAtInSteps(db, 'jobs:1');
  expect(steps.next().done).toBe(false);
  db.map('jobs:1').set('later', 1);
  const { bytes, md5 } = finish(steps)!;
  expect([bytes.toString(), md5]).toEqual([expected.bytes.toString(), expected.md5]);
});
