import { expect, it } from 'vitest';
import { newStatistics } from '../../src/testing/simulator/statistics.js';
import { extent, seeds } from '../runs.js';
import { Program } from './environment/program.js';
import { AMPLE_BYTES } from './plan.js';
import { runNodeSeed } from './simulation.js';

const program = await Program.load();

it.each(seeds(extent(3, 100)))('erasures during faults leave other tenants exact, with seed %i', async (seed) => {
  const plan = { workloads: ['erasures', 'billing'], partitions: 1, roomBytes: AMPLE_BYTES, hasLargePartition: false };
  expect(await runNodeSeed(seed, newStatistics(), { program, lines: 60, plan })).toBeUndefined();
});
