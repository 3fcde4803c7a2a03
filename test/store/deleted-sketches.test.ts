import { expect, it } from 'vitest';
import { replicate } from '../../property-tests/store/exchange.js';
import { contentOf } from '../../src/crdt/generation.js';
import { store } from './a-store.js';

it('a deleted sketch keeps no content, at its writer and at other replicas', () => {
  const [us, eu, late] = [store('us'), store('eu'), store('late')];
  us.unique('callers').add('ann');
  replicate(us, eu);
  us.delete('callers');
  for (const other of [eu, late]) replicate(us, other);
  const contents = [us, eu, late].map(({ replica: { cells, slots } }) =>
    cells.cellsOfKey('callers').map((cell) => contentOf(slots, cells.head(cell))),
  );
  expect(contents).toEqual([[undefined], [undefined], [undefined]]);
});
