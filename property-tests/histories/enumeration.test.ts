/** All short histories obey the model. `npm run histories` checks longer ones. */
import { expect, it } from 'vitest';
import { extent } from '../runs.js';
import { ALPHABETS } from './alphabets.js';
import { failureOf, historiesOf } from './enumeration.js';

it.each(Object.entries(ALPHABETS))('all short histories of %s are right', (_, alphabet) => {
  const histories = [...historiesOf(alphabet, extent(4, 5))];
  expect(histories.length).toBeGreaterThan(50);
  for (const steps of histories) expect(failureOf(alphabet, steps)).toBeUndefined();
});
