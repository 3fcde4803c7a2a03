/** Regions with partitions keep their data under faults, and the simulator finds the known bugs. */
import { describe, expect, it } from 'vitest';
import { newStatistics } from '../../src/testing/simulator/statistics.js';
import { extent, seeds, SOAK } from '../runs.js';
import { PARTITION_BREAKS } from './breaks.js';
import { loadProgram } from '../../scripts/simulated-program.js';
import { runPartitionSeed } from './simulation.js';

const WORLDS = { partitions: 4, lines: 60 };
/** Any change of a node's timing changes all worlds, so a bug has no fixed seed. */
const MAX_SEEDS = 500;
const program = await loadProgram();

describe('the simulator of partitions', { timeout: 900_000 * SOAK }, () => {
  it('finds no fault, and repeats a seed exactly', async () => {
    const worlds = { ...WORLDS, program };
    const chosen = seeds(extent(2, 200));
    const runs = [...chosen, chosen[0]!].map((seed) => ({ seed, statistics: newStatistics() }));
    for (const { seed, statistics } of runs) expect(await runPartitionSeed(seed, statistics, worlds)).toBeUndefined();
    expect(runs.at(-1)).toEqual(runs[0]);
  });

  it.each(['kill', 'pause', 'cut', 'halves', 'one left', 'all killed'])(
    'keeps all data if "%s" strikes a move',
    async (attack) => {
      const plan = {
        attack,
        regions: ['eu'],
        nodes: 3,
        copies: 2,
        hasDisks: true,
        repairAfterMs: 0,
        hasLargePartition: false,
      };
      const statistics = newStatistics();
      for (const seed of seeds(extent(1, 20)))
        expect(await runPartitionSeed(seed, statistics, { ...WORLDS, program, plan })).toBeUndefined();
      expect([...statistics.faults.keys()]).toContain(`${attack} in a move`);
    },
  );

  it.each(extent(['serve-unsupplied'], Object.keys(PARTITION_BREAKS)))('finds the bug %s', async (name) => {
    const { check: expected, edits, plan = {} } = PARTITION_BREAKS[name]!;
    const worlds = { ...WORLDS, plan, program: await loadProgram(edits) };
    let check: string | undefined;
    for (let seed = 1; seed <= MAX_SEEDS && check !== expected; seed++)
      check = (await runPartitionSeed(seed, newStatistics(), worlds))?.check;
    expect(check).toBe(expected);
  });
});
