import { expect, it } from 'vitest';
import { newStatistics } from '../../src/testing/simulator/statistics.js';
import { extent, seeds } from '../runs.js';
import { Program } from './environment/program.js';
import { WINNERS } from './plan.js';
import { runNodeSeed } from './simulation.js';

const program = await Program.load();

it.each(seeds(extent(4, 200)))('conditions, unique values and takes have one winner, with seed %i', async (seed) => {
  expect(await runNodeSeed(seed, newStatistics(), { program, lines: 60, plan: WINNERS })).toBeUndefined();
});
