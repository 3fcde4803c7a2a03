/** A restarted node returns to service without an operator, whatever its clock and its seeds are like. */
import { describe, expect, it } from 'vitest';
import { newStatistics } from '../../src/testing/simulator/statistics.js';
import { Client } from './clients.js';
import { folderOf, snapshotOf } from './environment/file-system.js';
import { Program } from './environment/program.js';
import { cut } from './faults.js';
import { AMPLE_BYTES, type Plan } from './plan.js';
import { converge, settle } from './settling.js';
import { runNodeSeed } from './simulation.js';
import type { World } from './world.js';

const program = await Program.load();

async function play(plan: Partial<Plan>, scenario: (world: World) => Promise<void>): Promise<void> {
  const usual = {
    partitions: 1,
    nodes: 2,
    regions: ['eu', 'us'],
    copies: 1,
    roomBytes: AMPLE_BYTES,
    hasOneSeed: false,
  };
  const whole = { ...usual, networkMs: 10, diskMs: 1, skewMs: 0, failoverAfterMs: 0, hasKnobs: false, ...plan };
  const failure = await runNodeSeed(1, newStatistics(), { program, lines: 0, plan: whole, scenario });
  expect(failure?.message).toBeUndefined();
}

async function at(world: World, node: string, work) {
  const client = new Client(world, 'client');
  const db = await client.connect({}, node);
  return client.run(() => work(db).finally(() => db.close()));
}

const book = (world, node, n) => at(world, node, (db) => db.counter('calls').increment(n));
const kill = (world, ...names) => names.forEach((name) => world.kill(world.processes.get(name), false));

function start(world: World, name: string, skewMs = 0): void {
  world.start(name);
  Object.assign(world.processes.get(name)!, { skewMs });
}

const serving = (world: World, ...names: string[]) =>
  world.eventually('serves', () => {
    const late = names.map((name) => world.processes.get(name)!).find(({ isReady }) => isReady !== true);
    return late && `${late.name}: ${world.loop.inspect(late, () => late.node?.joiningReason)}`;
  });

describe('a node without a folder that restarts in a network partition, with its clock set back,', () => {
  it.each([
    { partitions: 1, meetsNewNode: false },
    { partitions: 1, meetsNewNode: true },
    { partitions: 4, meetsNewNode: true },
  ])('returns with its writes: %o', ({ partitions, meetsNewNode }) =>
    play({ partitions, hasDisks: false }, async (world) => {
      kill(world, 'us-2');
      start(world, 'us-2', 25_000);
      await settle(world);
      await book(world, 'us-2', 1);
      await world.loop.pass(500);

      cut(world, ['eu-1'], ['us-2', 'us-3'], 15_000);
      kill(world, 'us-2');
      start(world, 'us-2');
      if (meetsNewNode) start(world, 'us-3');
      await serving(world, 'us-2');
      // With partitions, the node has no copy that could take a write.
      if (partitions === 1) await book(world, 'us-2', 10);
      await world.loop.pass(15_000);

      await settle(world);
      await converge(world);
      expect(await at(world, 'eu-1', (db) => db.counter('calls').value())).toBe(partitions === 1 ? 11 : 1);
    }),
  );
});

describe('restarted nodes become ready beside a node with diverged writes', () => {
  const restored = ['eu-1', 'us-2'];

  function restart(world: World, whileDown = () => undefined): Promise<void> {
    kill(world, ...restored);
    whileDown();
    for (const name of restored) start(world, name);
    return serving(world, ...restored);
  }

  /** Only `eu-3` keeps a write, because the others return to snapshots from before it joined. */
  async function diverge(world: World): Promise<void> {
    await book(world, 'eu-1', 1);
    await world.loop.pass(3_000);
    const rollBacks = restored.map((name) => snapshotOf(world.files.get(folderOf(name))));
    start(world, 'eu-3');
    await settle(world);
    await book(world, 'eu-1', 10);
    await world.loop.pass(3_000);
    cut(world, ['eu-3'], restored, 20_000);
    await restart(world, () => rollBacks.forEach((rollBack) => rollBack()));
    await book(world, 'eu-1', 100);
    await world.loop.pass(25_000);
  }

  it.each([1, 4])('with %i partitions', (partitions) =>
    play({ hasDisks: true, partitions, copies: 2 }, async (world) => {
      await diverge(world);
      await restart(world);
      expect(await at(world, 'us-2', (db) => db.counter('calls').value())).toBe(101);
      const diverged = world.processes.get('eu-3')!;
      expect(world.loop.inspect(diverged, () => diverged.node!.status().problems.join())).toContain('DIVERGED_WRITES');
    }),
  );

  it('which does not become ready itself', () =>
    play({ hasDisks: true }, async (world) => {
      await diverge(world);
      kill(world, 'eu-3');
      start(world, 'eu-3');
      await world.loop.pass(3_000);
      await restart(world);
      await world.loop.pass(10_000);
      expect(world.processes.get('eu-3')!.isReady).toBeUndefined();
    }));
});
