import { expect, it } from 'vitest';
import { store } from '../../a-store.js';

it('a list that grows at its start finds each element by its position', () => {
  const list = store().list<number>('list');
  const values = Array.from({ length: 10_000 }, (_, i) => i);
  for (const value of values.toReversed()) {
    list.prepend(value);
    expect(list.range(0, 1)[0]?.value).toBe(value);
  }
  expect(values.map((i) => list.range(i, i + 1)[0]?.value)).toEqual(values);
});
