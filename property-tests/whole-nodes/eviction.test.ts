import { expect, it } from 'vitest';
import { newStatistics } from '../../src/testing/simulator/statistics.js';
import { Program } from './environment/program.js';
import { strike } from './faults.js';
import { AMPLE_BYTES } from './plan.js';
import { runNodeSeed } from './simulation.js';
import type { World } from './world.js';

async function scenario(world: World): Promise<void> {
  const [eu, us] = [world.processes.get('eu-1')!, world.processes.get('us-2')!];
  strike(world, 'eviction', eu, 1_000);
  await world.loop.call(eu, async () => eu.node!.store.counter('calls').increment(7));
  const left = await world.loop.call(eu, () => eu.node!.leave().catch(String));
  expect(left).toMatch('it was evicted meanwhile');
  await world.loop.pass(20_000);
  expect(await world.loop.call(us, async () => us.node!.store.counter('calls').value())).toBe(7);
}

it('a node that is evicted while it leaves does not claim to have handed its writes over', async () => {
  const plan = { nodes: 2, regions: ['eu', 'us'], partitions: 1, hasDisks: false, roomBytes: AMPLE_BYTES };
  const failure = await runNodeSeed(1, newStatistics(), { lines: 0, program: await Program.load(), plan, scenario });
  expect(failure?.message).toBeUndefined();
});
