/** A balance can be sold, and only once, while its nodes leave or are split. */
import { expect, it } from 'vitest';
import { newStatistics } from '../../src/testing/simulator/statistics.js';
import { Program } from './environment/program.js';
import { strike } from './faults.js';
import { AMPLE_BYTES } from './plan.js';
import { settle } from './settling.js';
import { runNodeSeed } from './simulation.js';
import { hasCode } from './world.js';

const program = await Program.load();
const [EU, US, KEY, CREDIT] = ['eu-1', 'us-2', 'balance', 600];

function at(world, name, work) {
  const process = world.processes.get(name);
  return world.loop.call(process, async () => work(process.node));
}

function balanceAt(node) {
  return node.storeOf(KEY).bounded(KEY, { min: 0 });
}

function sell(node) {
  let sold = 0;
  try {
    for (; ; sold++) balanceAt(node).decrement();
  } catch (error) {
    if (!hasCode(error)) throw error;
  }
  return sold;
}

async function sellAll(world, ...names) {
  let sold = 0;
  for (let round = 0; round < 40; round++, await world.loop.pass(200))
    for (const name of names) sold += await at(world, name, sell);
  return sold;
}

async function restart(world, name) {
  const before = world.processes.get(name);
  strike(world, 'stop', before, 0);
  while (world.processes.get(name) === before || !world.processes.get(name).isReady) await world.loop.pass(100);
}

/** The story begins with five sixths of the rights in `eu`, if there are two regions. */
async function failureOf(settings, story) {
  const cluster = { nodes: 2, regions: ['eu', 'us'], partitions: 1, copies: 1, hasDisks: true };
  const plan = { ...cluster, networkMs: 10, diskMs: 1, roomBytes: AMPLE_BYTES, ...settings };
  const scenario = async (world) => {
    await at(world, EU, (node) => balanceAt(node).increment(CREDIT));
    await world.loop.pass(3000);
    await story(world);
  };
  return (await runNodeSeed(1, newStatistics(), { lines: 0, program, plan, scenario }))?.message;
}

it.each([1, 2])('a node with %d partitions that restarts and leaves in a cut freezes nothing', async (partitions) => {
  const story = async (world) => {
    const next = world.newName('eu');
    world.network.cuts.add([[EU, next], [US]]);
    await world.loop.pass(12_000);
    await restart(world, EU);
    world.start(next);
    await world.loop.pass(15_000);
    strike(world, 'leave', world.processes.get(EU), 0);
    await world.eventually('leaves', () => (world.processes.has(EU) ? 'it is still there' : undefined));
    world.network.cuts.clear();
    await settle(world);
    expect(await sellAll(world, next, US)).toBe(CREDIT);
  };
  expect(await failureOf({ partitions }, story)).toBeUndefined();
});
