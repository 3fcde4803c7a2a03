import { expect, it } from 'vitest';
import { extent, seeds } from '../runs.js';
import { campaign } from './campaign.js';
import { Program } from './environment/program.js';
import { AMPLE_BYTES } from './plan.js';

const program = await Program.load();
const findSurprise = campaign('erasures', program);

it.each(seeds(extent(3, 100)))('erasures during faults leave other tenants exact, with seed %i', async (seed) => {
  const plan = { workloads: ['erasures', 'billing'], partitions: 1, roomBytes: AMPLE_BYTES, hasLargePartition: false };
  expect(await findSurprise(seed, { plan })).toBeUndefined();
});
