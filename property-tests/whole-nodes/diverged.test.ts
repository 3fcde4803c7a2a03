import { expect, it } from 'vitest';
import { newStatistics } from '../../src/testing/simulator/statistics.js';
import { Program } from './environment/program.js';
import type { ExcuseCounts } from './excuses.js';
import { cut, DOWN_MS, leadOf, strike } from './faults.js';
import { AMPLE_BYTES, type Plan } from './plan.js';
import { runNodeSeed } from './simulation.js';
import type { World } from './world.js';

const PLAN: Partial<Plan> = {
  severity: 'any',
  partitions: 1,
  regions: ['eu', 'us', 'ap'],
  nodes: 3,
  hasDisks: false,
  networkMs: 10,
  skewMs: 0,
  roomBytes: AMPLE_BYTES,
  hasLargePartition: false,
  faults: [],
  workloads: ['embedded'],
};

/** Only us gets the last writes of eu, and is evicted. The next process of eu then uses their dots again. */
async function attack(world: World): Promise<void> {
  const { loop, processes } = world;
  cut(world, ['eu-1', 'us-2'], ['ap-3'], 2_000);
  await loop.pass(1_500);
  strike(world, 'eviction', processes.get('us-2')!, 15_000);
  strike(world, 'kill', processes.get('eu-1')!, DOWN_MS + 1_000);
  await loop.pass(leadOf('eviction') + 15_000);
}

it('a world whose diverged node is reset is checked to its end', async () => {
  const excuses: ExcuseCounts = new Map();
  const program = await Program.load();
  expect(await runNodeSeed(1, newStatistics(), { program, lines: 60, plan: PLAN, attack, excuses })).toBeUndefined();
  expect([...excuses.keys()]).toEqual(expect.arrayContaining(['diverged', 'unsaved write']));
});
