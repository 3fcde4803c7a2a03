import { expect, it } from 'vitest';
import { newStatistics } from '../../src/testing/simulator/statistics.js';
import { extent, seeds } from '../runs.js';
import { Program } from './environment/program.js';
import { runNodeSeed } from './simulation.js';

const program = await Program.load();

it.each(seeds(extent(3, 100)))('a survivor of a deletion is whole and expires, with seed %i', async (seed) => {
  const plan = { workloads: ['deletions'] };
  expect(await runNodeSeed(seed, newStatistics(), { program, lines: 60, plan })).toBeUndefined();
});
