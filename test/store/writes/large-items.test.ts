import { expect, it } from 'vitest';
import { SpilledBytes } from '../../../src/crdt/memory/spilled-bytes.js';
import type { Engine } from '../../../src/store/engine.js';
import { pair } from '../../sync/lab.js';

const VALUE = 'v'.repeat(2 << 20);
const NAME = 'n'.repeat(70_000);

it.each<[string, (store: Engine) => unknown]>([
  ['value', (store) => store.register('k').set(VALUE)],
  ['entry', (store) => store.log('k').append(VALUE)],
  ['item', (store) => store.list('k').append(VALUE)],
  ['key', (store) => store.increment(NAME)],
  ['id', (store) => store.collection('c').set(NAME, { a: 1 })],
  ['field', (store) => store.map('k').assign({ a: 1, [NAME]: 2 })],
  ['document', (store) => store.collection('c').set('k', { a: 1, b: VALUE })],
  ['member', (store) => store.sorted('k').set(VALUE, 1)],
  ['score', (store) => store.sorted('k').set('m', 1e300)],
])('a large %s replicates', (_, write) => {
  const { lab, a, b } = pair();
  write(a.store);
  lab.run(500);
  expect([b.store.keys().length, b.store.digest()]).toEqual([1, a.store.digest()]);
});

it('long names are told apart, ordered and released', () => {
  const { lab, a } = pair();
  const names = [8187, 8188, 8189, 65_532, 1 << 20].flatMap((length) =>
    ['a', 'b'].map((end) => end.padStart(length, 'x')),
  );
  const sorted = a.store.sorted('s');
  for (const name of names.toReversed()) sorted.set(name, 0);
  expect(sorted.range(0, 99).map(({ member }) => names.indexOf(member))).toEqual([...names.keys()]);
  expect(names.map((name) => sorted.rank(name))).toEqual([...names.keys()]);
  sorted.clear();
  lab.wait(5000);
  expect(a.store.replica.cells.bytes).toBeLessThan(1 << 20);
});

it('a value of several pages moves to disk and back', () => {
  const file = new Uint8Array(8 << 20);
  const disk = new SpilledBytes({
    write(bytes, position) {
      file.set(bytes, position);
      return true;
    },
    read: (target, position) => target.set(file.subarray(position, position + target.length)),
  });
  const value = Buffer.alloc(5 << 20, 'eleven byte');
  const reference = disk.add(value, 7);
  expect([value.equals(disk.read(reference)), disk.lengthOf(reference), disk.owner(reference)]).toEqual([
    true,
    value.length,
    7,
  ]);
  disk.release(reference);
  expect(disk.diskBytes).toBe(0);
});
