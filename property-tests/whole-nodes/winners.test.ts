import { expect, it } from 'vitest';
import { extent, seeds } from '../runs.js';
import { campaign } from './campaign.js';
import { Program } from './environment/program.js';
import { WINNERS } from './plan.js';

const program = await Program.load();
const findSurprise = campaign('winners', program);

it.each(seeds(extent(4, 200)))('conditions, unique values and takes have one winner, with seed %i', async (seed) => {
  expect(await findSurprise(seed, { plan: WINNERS })).toBeUndefined();
});
