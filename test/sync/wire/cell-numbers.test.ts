import { expect, it, vi } from 'vitest';
import { NO_CELL } from '../../../src/store/replica/cells/cells.js';
import { CellNumbers } from '../../../src/sync/wire/cell-numbers.js';

it('a look-up after a drop checks only its own entry', () => {
  const numbers = new CellNumbers();
  for (let cell = 1; cell <= 30_000; cell++) numbers.set(cell, cell);
  numbers.forget(new Set([29_000]));
  const get = vi.spyOn(Map.prototype, 'get');
  const found = [numbers.get(29_000), numbers.get(29_001)];
  const lookUps = get.mock.calls.length;
  get.mockRestore();
  expect(found).toEqual([NO_CELL, 29_001]);
  expect(lookUps).toBeLessThan(5);
  // Another cell gets the dropped number.
  numbers.set(29_002, 29_000);
  expect([numbers.get(29_000), numbers.get(29_002)]).toEqual([NO_CELL, 29_000]);
});
