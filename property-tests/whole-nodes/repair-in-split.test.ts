/** During a split, the old layout repairs the copies of a split node. The new layout has never heard of those. */
import { expect, it } from 'vitest';
import { partitionOfKey } from '../../src/base/hash-slot.js';
import { newStatistics } from '../../src/testing/simulator/statistics.js';
import { Program } from './environment/program.js';
import { strike } from './faults.js';
import { AMPLE_BYTES } from './plan.js';
import { converge, settle } from './settling.js';
import { runNodeSeed } from './simulation.js';
import { readEverywhere } from './workloads/workload.js';

const program = await Program.load();
const [FIRST, SECOND, LAST] = ['eu-3', 'us-2', 'eu-1'];

async function restart(world, name) {
  const before = world.processes.get(name);
  strike(world, 'stop', before, 0);
  while (world.processes.get(name) === before || !world.processes.get(name).isReady) await world.loop.pass(100);
  await world.loop.pass(20_000);
}

const book = (store, key) => store.transaction((tx) => tx.counter(key).increment(), { id: 'call' });

it.each([
  ['a duplicate is taken back', book, book, (store, key) => store.counter(key).value(), 1],
  [
    'a leave ends an earlier join',
    (store, key) => store.presence(key).join('call', {}, { lease: 'pbx' }),
    (store, key) => store.presence(key).leave('call'),
    (store, key) => store.presence(key).count(),
    0,
  ],
])('%s', async (_, inOldLayout, inNewLayout, read, expected) => {
  const scenario = async (world) => {
    const at = (name, work) => world.loop.call(world.processes.get(name), () => work(world.processes.get(name).node));
    await at(LAST, (node) => node.parts.engine.lease('pbx', 3_600_000));
    await world.loop.pass(10_000);
    const key = ['a', 'b', 'c', 'd'].find((one) =>
      world.processes.get(FIRST).partitions.held.has(partitionOfKey(one, 2)),
    );
    world.plan.partitions *= 2;
    world.faults.push('split');
    await restart(world, FIRST);
    await restart(world, SECOND);
    await at(LAST, (node) => inOldLayout(node.storeOf(key), key));
    await world.loop.pass(100);
    await at(FIRST, (node) => inNewLayout(node.storeOf(key), key));
    await world.loop.pass(20_000);
    await restart(world, LAST);
    await settle(world);
    await converge(world);
    expect(readEverywhere(world, key, (store) => read(store, key)).map(({ value }) => value)).toEqual([
      expected,
      expected,
    ]);
  };
  const cluster = { nodes: 3, regions: ['eu', 'us'], partitions: 2, copies: 1, hasDisks: true, roomBytes: AMPLE_BYTES };
  const plan = { ...cluster, skewMs: 0, networkMs: 10, diskMs: 1, repairAfterMs: 0, idRetentionMs: 800 };
  expect((await runNodeSeed(1, newStatistics(), { lines: 0, program, plan, scenario }))?.message).toBeUndefined();
});
