import { expect, it } from 'vitest';
import { newStatistics } from '../../src/testing/simulator/statistics.js';
import { extent, seeds } from '../runs.js';
import { Client } from './clients.js';
import { Program } from './environment/program.js';
import { strike } from './faults.js';
import { AMPLE_BYTES, type Plan } from './plan.js';
import { runNodeSeed } from './simulation.js';
import type { World } from './world.js';

const program = await Program.load();

async function callAtEachNode(world: World) {
  for (const { name } of world.running) {
    const client = new Client(world, 'phone');
    const db = await client.connect({}, name);
    await client.run(() => Promise.all([db.gauge('calls').set(5), db.presence('agents').join(name)]));
  }
  await world.loop.pass(30_000);
}

async function crashAll(world: World, downMs: number) {
  for (const client of world.clients) client.isAlive = false;
  for (const process of world.running) world.kill(process, /* losesPower */ false);
  await world.loop.pass(downMs);
}

function startEu(world: World) {
  return start(world, 'eu-1');
}

function shownAt(world: World, process: World['running'][number]) {
  const { store } = process.node!;
  return world.loop.call(process, () => [store.gauge('calls').value(), store.presence('agents').count()]);
}

async function runScenario(scenario: (world: World) => Promise<void>, fixed: Partial<Plan> = {}) {
  const plan = { partitions: 1, regions: ['eu', 'us'], nodes: 2, hasDisks: true, skewMs: 0, roomBytes: AMPLE_BYTES };
  expect(
    await runNodeSeed(1, newStatistics(), { program, lines: 20, plan: { ...plan, ...fixed }, scenario }),
  ).toBeUndefined();
}

it.each([
  [1_000, [10, 2]],
  [60_000, [0, 0]],
])('a node that restarts %i ms after its idle cluster has crashed shows %j calls and agents', (downMs, shown) =>
  runScenario(async (world) => {
    await callAtEachNode(world);
    await crashAll(world, downMs);
    const eu = await startEu(world);
    for (let i = 0; i < 5; i++, await world.loop.pass(2000)) expect(await shownAt(world, eu)).toEqual(shown);
  }),
);

it.each([
  [1_000, [10, 2]],
  [60_000, [0, 0]],
])('a second, quick restart after an outage of %i ms still shows %j calls and agents', (downMs, shown) =>
  runScenario(async (world) => {
    await callAtEachNode(world);
    await crashAll(world, downMs);
    const eu = await startEu(world);
    await world.loop.call(eu, () => eu.node!.store.counter('starts').increment());
    await world.loop.pass(2000);
    await crashAll(world, 500);
    expect(await shownAt(world, await startEu(world))).toEqual(shown);
  }),
);

it('a node that was away for long shows the calls of a peer that has run since, after both have crashed', () =>
  runScenario(async (world) => {
    await callAtEachNode(world);
    world.clients[0]!.isAlive = false;
    world.kill(
      world.running.find(({ name }) => name === 'eu-1')!,
      /* losesPower */ false,
    );
    await world.loop.pass(60_000);
    const eu = await startEu(world);
    await world.loop.pass(20_000);
    expect(await shownAt(world, eu)).toEqual([5, 1]);
    await crashAll(world, 500);
    expect(await shownAt(world, await startEu(world))).toEqual([5, 1]);
  }));

/** Kills `us-2` with its client. */
async function loseUs(world: World, downMs: number) {
  await callAtEachNode(world);
  world.clients[1]!.isAlive = false;
  world.kill(world.processes.get('us-2')!, /* losesPower */ false);
  await world.loop.pass(downMs);
}

async function start(world: World, name: string) {
  world.start(name);
  const process = world.processes.get(name)!;
  await world.eventually('starts', () => (process.isReady === true ? undefined : 'not ready'));
  return process;
}

it.each([
  [4_000, [10, 2]],
  [30_000, [5, 1]],
])('a node that joins %i ms after the crash of a member shows %j calls and agents', (downMs, shown) =>
  runScenario(async (world) => {
    await loseUs(world, downMs);
    const joiner = await start(world, 'ap-3');
    expect(await shownAt(world, joiner)).toEqual(shown);
    // The grace period ends when it does at the other node.
    await world.loop.pass(10_000);
    expect(await shownAt(world, joiner)).toEqual([5, 1]);
    const [here, there] = [joiner, world.processes.get('eu-1')!].map((process) =>
      world.loop.inspect(process, () => {
        const { driver, replicator } = process.node!.parts;
        return driver.now() - replicator.membership.members.get('us-2')!.downAt;
      }),
    );
    expect(Math.abs(here! - there!)).toBeLessThan(500);
  }),
);

it('a node that restarts alone remembers whose grace period has ended', () =>
  runScenario(async (world) => {
    await loseUs(world, 30_000);
    await crashAll(world, 500);
    expect(await shownAt(world, await startEu(world))).toEqual([5, 1]);
  }));

it('a node that returns without its data does not revive its own agents', () =>
  runScenario(
    async (world) => {
      await loseUs(world, 30_000);
      expect(await shownAt(world, await start(world, 'us-2'))).toEqual([5, 1]);
    },
    { hasDisks: false },
  ));

it('a joining node shows the agents of a member that only its peer cannot reach', () =>
  runScenario(async (world) => {
    await callAtEachNode(world);
    strike(world, 'cut', world.processes.get('us-2')!, 120_000);
    await world.loop.pass(30_000);
    expect(await shownAt(world, world.processes.get('eu-1')!)).toEqual([5, 1]);
    const joiner = await start(world, 'ap-3');
    await world.loop.pass(2_000);
    expect(await shownAt(world, joiner)).toEqual([10, 2]);
  }));

it('a new copy of a partition revives no agent, although its only peer has restarted', async () => {
  const plan = { workloads: ['billing', 'admissions', 'deadAgents'] };
  expect(await runNodeSeed(363, newStatistics(), { program, lines: 60, plan })).toBeUndefined();
});

it.each(seeds(extent(3, 100)))('no start revives the agent of a dead node, with seed %i', async (seed) => {
  const plan = { workloads: ['deadAgents'] };
  expect(await runNodeSeed(seed, newStatistics(), { program, lines: 60, plan })).toBeUndefined();
});
