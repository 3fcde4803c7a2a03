import { expect, it } from 'vitest';
import { NODE_FAILURES } from '../expected-failures.js';
import { campaign } from './campaign.js';
import { Program } from './environment/program.js';

const findSurprise = campaign('expected failures', await Program.load());

it('each world with a known fault still fails as it is listed', async () => {
  const surprises = [];
  for (const { seed, plan } of NODE_FAILURES) surprises.push(await findSurprise(seed, { plan }));
  expect(surprises.filter(Boolean)).toEqual([]);
});
