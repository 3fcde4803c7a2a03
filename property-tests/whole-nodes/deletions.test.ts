import { expect, it } from 'vitest';
import { extent, seeds } from '../runs.js';
import { campaign } from './campaign.js';
import { Program } from './environment/program.js';

const program = await Program.load();
const findSurprise = campaign('deletions', program);

it.each(seeds(extent(3, 100)))('a survivor of a deletion is whole and expires, with seed %i', async (seed) => {
  const plan = { workloads: ['deletions'] };
  expect(await findSurprise(seed, { plan })).toBeUndefined();
});
