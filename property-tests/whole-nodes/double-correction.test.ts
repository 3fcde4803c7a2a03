import { expect, it } from 'vitest';
import { newStatistics } from '../../src/testing/simulator/statistics.js';
import { Program } from './environment/program.js';
import { strike } from './faults.js';
import { AMPLE_BYTES } from './plan.js';
import { runNodeSeed } from './simulation.js';
import type { Process, World } from './world.js';

async function scenario(world: World): Promise<void> {
  const { loop } = world;
  const [eu, us] = world.running as [Process, Process];
  const callsAt = (one: Process) => loop.inspect(one, () => one.node!.store.counter('calls').value());
  await loop.pass(2_000);
  for (const one of [us, eu]) {
    const { store } = one.node!;
    await loop.call(one, () => store.transaction(() => store.counter('calls').increment(), { id: 'x' }));
    await loop.pass(2);
  }
  const informed = new Set<Process>();
  for (const until = loop.now + 1_000; informed.size < 2 && loop.now < until; await loop.pass(0))
    for (const one of [eu, us]) if (callsAt(one) === 2) informed.add(one);
  strike(world, 'eviction', eu, 1_000);
  await loop.pass(3_000);
  expect([eu, us].map(callsAt)).toEqual([1, 2]);
  await loop.pass(22_000);
  expect([eu, us].map(callsAt)).toEqual([1, 1]);
}

it('a duplicate that an evicted node and its heir both take back counts once, beyond the retention', async () => {
  const cluster = { nodes: 2, regions: ['eu', 'us'], partitions: 1, hasDisks: false, roomBytes: AMPLE_BYTES };
  const plan = { ...cluster, skewMs: 0, networkMs: 80, idRetentionMs: 100 };
  const failure = await runNodeSeed(1, newStatistics(), { lines: 0, program: await Program.load(), plan, scenario });
  expect(failure?.message).toBeUndefined();
});
