/** A balance can be sold, and only once, while its nodes leave or are split. */
import { describe, expect, it, vi } from 'vitest';
import { newStatistics } from '../../src/testing/simulator/statistics.js';
import { folderOf, snapshotOf } from './environment/file-system.js';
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

function stockAt(node) {
  return node.storeOf('stock').bounded('stock', { min: 0, initial: 300 });
}

function sell(node, counterAt = balanceAt) {
  let sold = 0;
  try {
    for (; ; sold++) counterAt(node).decrement();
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

it('an evicted copy does not count as running once its node has left', async () => {
  const story = async (world) => {
    const leaver = 'eu-3';
    await at(world, EU, (node) => node.parts.partitions.partitions.pause(true));
    await world.loop.pass(1000);
    world.kill(world.processes.get(leaver), true);
    await start(world, leaver);
    await world.loop.pass(15_000);
    await at(world, leaver, (node) => node.leave({ force: true, timeoutMs: 1000 }));
    await world.loop.pass(5000);
    const suspects = (node) =>
      node.parts.partitions.partitions.copies().flatMap(({ parts }) => parts.engine.rights.evicted.suspects);
    expect(await at(world, US, suspects)).toEqual([]);
  };
  expect(await failureOf({ partitions: 2, nodes: 3, copies: 2, hasDisks: false }, story)).toBeUndefined();
});

function beginSplit(world) {
  world.plan.partitions *= 2;
  world.faults.push('split');
}

async function start(world, name) {
  world.start(name);
  while (!world.processes.get(name).isReady) await world.loop.pass(100);
}

async function stop(world, name) {
  world.end(world.processes.get(name), 'close');
  while (world.processes.get(name).isAlive) await world.loop.pass(100);
}

async function sellInSplitAndRollBack(world) {
  await stop(world, EU);
  const rollBack = snapshotOf(world.files.get(folderOf(EU)));
  beginSplit(world);
  await start(world, EU);
  expect(await sellAll(world, EU)).toBe(250);
  await stop(world, EU);
  rollBack();
}

describe.each([1, 2])('in a split of %d partitions', (partitions) => {
  const afterFirstSales = (story) =>
    failureOf({ partitions }, async (world) => {
      beginSplit(world);
      await restart(world, EU);
      expect(await sellAll(world, EU)).toBe(250);
      await story(world);
    });

  it('a node sells half of its rights, and the rest afterwards', async () => {
    const story = async (world) => {
      await restart(world, US);
      expect(await sellAll(world, EU, US)).toBe(350);
    };
    expect(await afterFirstSales(story)).toBeUndefined();
  });

  it('the second of three nodes keeps its rights', async () => {
    const story = async (world) => {
      beginSplit(world);
      await restart(world, US);
      await world.loop.pass(3000);
      await restart(world, EU);
      expect(await sellAll(world, EU)).toBe(500);
    };
    expect(await failureOf({ partitions, nodes: 3, regions: ['eu', 'us', 'ap'] }, story)).toBeUndefined();
  });

  it('a node that stops before it has used its notice freezes nothing', async () => {
    const story = async (world) => {
      beginSplit(world);
      const { prototype } = program.import('store/data-types/escrow/previous-actors.js').PreviousActors;
      await stop(world, EU);
      const takeover = vi.spyOn(prototype, 'update').mockReturnValue(false);
      try {
        await start(world, EU);
        await world.loop.pass(3000);
        await stop(world, EU);
      } finally {
        takeover.mockRestore();
      }
      await start(world, EU);
      await restart(world, US);
      expect(await sellAll(world, EU, US)).toBe(CREDIT);
    };
    expect(await failureOf({ partitions }, story)).toBeUndefined();
  });

  it.each(['stops', 'is killed'])('a node that %s before it has opened its partitions freezes nothing', async (how) => {
    const story = async (world) => {
      beginSplit(world);
      await stop(world, EU);
      world.start(EU);
      const notices = (node) => node.parts.engine.rights.splitNotices.after(EU, 0).length;
      while ((await at(world, US, notices)) === 0) await world.loop.pass(10);
      expect(world.processes.get(EU).partitions.copies()).toEqual([]);
      if (how === 'stops') await stop(world, EU);
      else world.kill(world.processes.get(EU), false);
      await start(world, EU);
      await restart(world, US);
      expect(await sellAll(world, EU, US)).toBe(CREDIT);
    };
    expect(await failureOf({ partitions }, story)).toBeUndefined();
  });

  it('the heir of a split node does not sell its rights again', async () => {
    const story = async (world) => {
      await at(world, US, (node) => node.evict(EU, { force: true }));
      expect(await sellAll(world, US)).toBe(100);
    };
    expect(await afterFirstSales(story)).toBeUndefined();
  });

  it('a split node that loses its disk does not sell them again', async () => {
    const story = async (world) => {
      world.kill(world.processes.get(EU), true);
      await restart(world, US);
      world.plan.hasDisks = false;
      world.faults.length = 0;
      world.start(EU);
      await settle(world);
      const sold = await sellAll(world, EU, US);
      const lost = await Promise.all([EU, US].map((name) => at(world, name, (node) => balanceAt(node).lost().down)));
      expect(sold).toBeLessThanOrEqual(350);
      expect(sold + lost[0] + lost[1]).toBe(CREDIT);
    };
    expect(await afterFirstSales(story)).toBeUndefined();
  });

  it('a deposit before the first rebalance does not free what a lost disk has sold', async () => {
    const story = async (world) => {
      world.kill(world.processes.get(EU), true);
      world.faults.length = 0;
      Object.assign(world.plan, { hasDisks: false, partitions });
      // As in a large store, whose scan reaches the key late.
      const { prototype } = program.import('store/data-types/escrow/rights.js').Rights;
      const background = vi.spyOn(prototype, 'run').mockReturnValue(undefined);
      try {
        await start(world, EU);
        await world.loop.pass(3000);
        await at(world, EU, (node) => balanceAt(node).increment());
      } finally {
        background.mockRestore();
      }
      expect(await sellAll(world, EU, US)).toBe(351);
    };
    expect(await afterFirstSales(story)).toBeUndefined();
  });

  it('a notice does not cover a counter that no other node knows', async () => {
    const story = async (world) => {
      let sold = 0;
      const sellStock = async (name) => {
        for (let round = 0; round < 40; round++, await world.loop.pass(200))
          sold += await at(world, name, (node) => sell(node, stockAt));
      };
      await world.loop.pass(10_000);
      world.network.cuts.add([[EU], [US]]);
      await sellStock(EU);
      expect(sold).toBeGreaterThan(0);
      await stop(world, EU);
      await world.loop.pass(30_000);
      world.network.cuts.clear();
      beginSplit(world);
      await start(world, EU);
      await sellStock(EU);
      await at(world, US, (node) => node.evict(EU, { force: true }));
      await sellStock(US);
      expect(sold).toBeLessThanOrEqual(300);
    };
    expect(await failureOf({ partitions }, story)).toBeUndefined();
  });

  it.each([0, 1, 2])('a snapshot from before sells nothing twice, after %d starts with a split', async (starts) => {
    const story = async (world) => {
      await sellInSplitAndRollBack(world);
      if (starts === 0) world.plan.partitions = partitions;
      await start(world, EU);
      expect(starts > 0 ? await sellAll(world, EU) : 0).toBe(0);
      if (starts > 1) await restart(world, EU);
      if (starts > 0) await restart(world, US);
      expect(await sellAll(world, EU, US)).toBe(350);
    };
    expect(await failureOf({ partitions }, story)).toBeUndefined();
  });

  it('a node that was evicted before its start sells nothing', async () => {
    const story = async (world) => {
      strike(world, 'stop', world.processes.get(EU), 15_000);
      await world.loop.pass(3000);
      await at(world, US, (node) => node.evict(EU, { force: true }));
      beginSplit(world);
      expect(await sellAll(world, US)).toBe(CREDIT);
      await world.loop.pass(15_000);
      expect(await sellAll(world, EU)).toBe(0);
    };
    expect(await failureOf({ partitions }, story)).toBeUndefined();
  });
});

it.each(['linked', 'cut off'])('a snapshot that starts %s waits for the notice in the cluster store', async (how) => {
  const story = async (world) => {
    await sellInSplitAndRollBack(world);
    world.plan.partitions = 2;
    // As behind a large transfer, which the frames of partitions overtake.
    const { prototype } = program.import('sync/replicator.js').Replicator;
    const { tick } = prototype;
    const held = new Map();
    const ticks = vi.spyOn(prototype, 'tick').mockImplementation(function (...args) {
      if (this.membership.own.node === EU && this.carrier === undefined && !held.has(this))
        held.set(this, vi.spyOn(this.receiver, 'apply').mockReturnValue([]));
      return tick.apply(this, args);
    });
    try {
      if (how === 'cut off') world.network.cuts.add([[EU], [US]]);
      world.start(EU);
      await world.loop.pass(30_000);
      world.network.cuts.clear();
      await world.loop.pass(15_000);
      expect(held.size).toBe(1);
    } finally {
      for (const spy of [ticks, ...held.values()]) spy.mockRestore();
    }
    await settle(world);
    expect(await sellAll(world, EU, US)).toBe(350);
  };
  expect(await failureOf({ partitions: 2 }, story)).toBeUndefined();
});
