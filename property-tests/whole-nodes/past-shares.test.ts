import { expect, it } from 'vitest';
import { newStatistics } from '../../src/testing/simulator/statistics.js';
import { Client } from './clients.js';
import { Program } from './environment/program.js';
import { AMPLE_BYTES } from './plan.js';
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

async function startEu(world: World) {
  world.start('eu-1');
  const eu = world.running.find(({ name }) => name === 'eu-1')!;
  await world.eventually('starts', () => (eu.isReady === true ? undefined : 'not ready'));
  return eu;
}

function shownAt(world: World, process: World['running'][number]) {
  const { store } = process.node!;
  return world.loop.call(process, () => [store.gauge('calls').value(), store.presence('agents').count()]);
}

async function runScenario(scenario: (world: World) => Promise<void>) {
  const plan = { partitions: 1, regions: ['eu', 'us'], nodes: 2, hasDisks: true, skewMs: 0, roomBytes: AMPLE_BYTES };
  expect(await runNodeSeed(1, newStatistics(), { program, lines: 20, plan, scenario })).toBeUndefined();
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
