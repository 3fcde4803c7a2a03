/** Whole nodes keep their promises under faults. */
import { describe, expect, it } from 'vitest';
import { newStatistics } from '../../src/testing/simulator/statistics.js';
import { extent, seeds, SOAK } from '../runs.js';
import { AIMED_PLANS } from './aimed-plans.js';
import { campaign } from './campaign.js';
import { Client } from './clients.js';
import { Program } from './environment/program.js';
import { SPLIT } from './plan.js';
import { TRIALS, type Trials } from './promises.js';
import { runNodeSeed } from './simulation.js';
import type { World } from './world.js';

const WORLDS = { lines: 60 };
/** Any change of a node's timing changes all worlds, so a trial has no fixed seed. */
const MAX_SEEDS = 50;
const program = await Program.load();
const findSurprise = campaign('simulation', program);

describe('the simulator of whole nodes', { timeout: 3_600_000 * SOAK }, () => {
  const trials: Trials = new Map();

  it.each(seeds(extent(20, 1_000)))('finds no fault with seed %i', async (seed) => {
    expect(await findSurprise(seed, { trials })).toBeUndefined();
  });

  it.each(seeds(extent(2, 500)))('finds no fault in a split with seed %i', async (seed) => {
    const plan = { ...SPLIT, hasKnobs: seed % 2 === 0 };
    expect(await findSurprise(seed, { plan, trials })).toBeUndefined();
  });

  it.each(TRIALS)('has put each promise to the test, in these seeds or further ones: %s', async (trial) => {
    const worlds = { plan: AIMED_PLANS[trial] ?? {}, trials };
    for (let seed = 1_001; seed <= 1_000 + MAX_SEEDS && !trials.has(trial); seed++)
      expect(await findSurprise(seed, worlds)).toBeUndefined();
    expect(trials.get(trial)).toBeGreaterThan(0);
  });

  it.each(extent([2], [1, 2]))(
    'repeats a seed exactly, also if processes share no module: %i partitions',
    async (partitions) => {
      const workloads = ['calls', 'embedded', 'totals', 'live', 'gauges', 'stock', 'queues'];
      const plan = { severity: 'handovers', partitions, nodes: 2, regions: ['eu'], hasDisks: true, workloads } as const;
      const runs = [];
      for (const one of [program, program.isolatesAll()]) {
        const statistics = newStatistics();
        expect(await runNodeSeed(1, statistics, { ...WORLDS, program: one, plan })).toBeUndefined();
        runs.push({ statistics, transcript: (one.environment as World).transcript });
      }
      expect(runs[1]).toEqual(runs[0]);
    },
  );

  it('runs the stores in the verifying mode', async () => {
    const scenario = async ({ running }: World): Promise<void> => {
      expect(running.map(({ node }) => node?.parts.engine.replica.verifies)).toEqual([true, true]);
    };
    expect(await runNodeSeed(1, newStatistics(), { ...WORLDS, program, plan: { nodes: 2 }, scenario })).toBeUndefined();
  });

  it.each(['full', 'broken', 'hung'] as const)('confirms no write on a %s disk, until it works again', async (kind) => {
    const scenario = async (world: World): Promise<void> => {
      const client = new Client(world, 'writer');
      const db = await client.connect({ durable: 'disk' });
      const write = (): Promise<unknown> => client.run(() => db.counter('calls').increment()).catch(({ code }) => code);
      world.files.faults.set('eu-1', { kind, since: world.loop.now });
      expect(await write()).toMatch(/DISK_FAILED|TIMEOUT/);
      world.files.faults.clear();
      await world.eventually('recovers', async () => (await write()) as string | undefined);
    };
    const plan = { nodes: 1, regions: ['eu'], partitions: 1, hasDisks: true };
    expect(await runNodeSeed(1, newStatistics(), { ...WORLDS, program, plan, scenario })).toBeUndefined();
  });

  it.each(['kill', 'pause', 'cut', 'halves', 'one left', 'all killed'])(
    'keeps all data if "%s" strikes a move',
    async (attack) => {
      const plan = {
        attack,
        severity: 'any' as const,
        partitions: 4,
        workloads: ['embedded'],
        regions: ['eu'],
        nodes: 3,
        copies: 2,
        hasDisks: true,
        repairAfterMs: 0,
        hasLargePartition: false,
      };
      const statistics = newStatistics();
      for (const seed of seeds(extent(1, 20)))
        expect(await runNodeSeed(seed, statistics, { ...WORLDS, program, plan })).toBeUndefined();
      expect([...statistics.faults.keys()]).toContain(`${attack} in a move`);
    },
  );
});
