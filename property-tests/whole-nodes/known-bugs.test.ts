/** The checks of the simulator of whole nodes find the known bugs. */
import { expect, it } from 'vitest';
import { newStatistics } from '../../src/testing/simulator/statistics.js';
import { extent, SOAK } from '../runs.js';
import { NODE_BREAKS } from './breaks.js';
import { Program } from './environment/program.js';
import { runNodeSeed } from './simulation.js';

/** Any change of a node's timing changes all worlds, so a bug has no fixed seed. */
const MAX_SEEDS = 500;
const SLOWLY_FOUND = new Set([
  'unconfirmed-drop',
  'recreate-lost',
  'unsynced-folder',
  'found-alone',
  'found-together',
  'unfenced-drop',
  'keep-ended-copies',
]);
const names = Object.keys(NODE_BREAKS).filter((name) => extent(!SLOWLY_FOUND.has(name), true));
const program = await Program.withBugs(NODE_BREAKS);

it.each(names)('finds the bug %s', { timeout: 3_600_000 * SOAK }, async (name) => {
  const { check: expected, plan } = NODE_BREAKS[name]!;
  program.bug = name;
  let check: string | undefined;
  let seed = 0;
  while (seed < MAX_SEEDS && check !== expected)
    check = (await runNodeSeed(++seed, newStatistics(), { lines: 0, plan, program }))?.check;
  expect(check).toBe(expected);
  program.bug = '';
  expect(await runNodeSeed(seed, newStatistics(), { lines: 60, plan, program })).toBeUndefined();
});
