/** The initial rights of a counter that began during an eviction can all be sold afterwards, and only once. */
import { expect, it } from 'vitest';
import { newStatistics } from '../../../src/testing/simulator/statistics.js';
import { Program } from '../environment/program.js';
import { strike } from '../faults.js';
import { AMPLE_BYTES } from '../plan.js';
import { runNodeSeed } from '../simulation.js';
import { hasCode } from '../world.js';

const program = await Program.load();
const [EU, US] = ['eu-1', 'us-2'];

function at(world, name, work, key = 'stock') {
  const process = world.processes.get(name);
  return world.loop.call(process, async () => work(process.node.storeOf(key).bounded(key, { min: 0, initial: 1000 })));
}

function sell(stock) {
  let sold = 0;
  try {
    for (; ; sold++) stock.decrement();
  } catch (error) {
    if (!hasCode(error)) throw error;
  }
  return sold;
}

async function sellAll(world, names, key?) {
  let sold = 0;
  for (let round = 0; round < 30; round++, await world.loop.pass(200))
    for (const n of await Promise.all(names.map((name) => at(world, name, sell, key)))) sold += n;
  return sold;
}

async function failureOf(hasDisks, story, partitions = 1) {
  const plan = {
    nodes: 2,
    regions: ['eu', 'us'],
    partitions,
    hasDisks,
    networkMs: 10,
    diskMs: 1,
    roomBytes: AMPLE_BYTES,
  };
  const scenario = async (world) => {
    // The copies of a partition divide their initial rights more slowly.
    await world.loop.pass(partitions === 1 ? 3000 : 15_000);
    await story(world);
  };
  return (await runNodeSeed(1, newStatistics(), { lines: 0, program, plan, scenario }))?.message;
}

it.each([
  [EU, 0, 1, US],
  [EU, 40, 1, US],
  [US, 40, 1, EU],
  [EU, 0, 4, US],
  [US, 40, 4, EU],
])(
  'the reserve of %s thaws when it returns, having sold %d (partitions: %d)',
  async (evicted, sold, partitions, heir) => {
    const story = async (world) => {
      strike(world, 'eviction', world.processes.get(evicted), 10_000);
      if (sold > 0) await at(world, evicted, (stock) => stock.decrement(sold));
      await world.loop.pass(13_000);
      expect(await sellAll(world, [heir])).toBe(875);
      await world.loop.pass(25_000);
      expect(await sellAll(world, [EU, US])).toBe(125 - sold);
      expect(await sellAll(world, [EU, US], 'later')).toBe(1000);
    };
    expect(await failureOf(false, story, partitions)).toBeUndefined();
  },
);

it.each([1, 4])('no reserve is frozen if the evicted node returns at once (partitions: %d)', async (partitions) => {
  const story = async (world) => {
    const us = world.processes.get(US);
    await world.loop.call(us, () => us.node.evict(EU, { force: true }));
    await world.loop.pass(15_000);
    expect(await sellAll(world, [EU, US])).toBe(1000);
  };
  expect(await failureOf(false, story, partitions)).toBeUndefined();
});

it.each([
  ['thaws if its log shows no lost use', true, 125],
  ['stays frozen if it has lost its data', false, 0],
])('the reserve of a killed and evicted node %s', async (_, hasDisks, thawed) => {
  const story = async (world) => {
    const us = world.processes.get(US);
    world.kill(world.processes.get(EU), false);
    await world.loop.call(us, () => us.node.evict(EU, { force: true }));
    await world.loop.pass(4000);
    expect(await sellAll(world, [US])).toBe(875);
    world.start(EU);
    await world.loop.pass(10_000);
    expect(await sellAll(world, [EU, US])).toBe(thawed);
  };
  expect(await failureOf(hasDisks, story)).toBeUndefined();
});
