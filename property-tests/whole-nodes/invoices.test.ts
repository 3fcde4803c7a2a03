import { expect, it } from 'vitest';
import { newStatistics } from '../../src/testing/simulator/statistics.js';
import { extent, seeds } from '../runs.js';
import { Program } from './environment/program.js';
import { runNodeSeed } from './simulation.js';

const program = await Program.load();

function run(seed: number, workload: string) {
  const plan = {
    workloads: [workload],
    severity: 'cuts',
    regions: ['eu', 'us', 'ap'],
    faults: ['region cut'],
  } as const;
  return runNodeSeed(seed, newStatistics(), { program, lines: 60, plan });
}

it.each(seeds(extent(3, 100)))('invoices are right through network partitions, with seed %i', async (seed) => {
  expect(await run(seed, 'invoices')).toBeUndefined();
});

it('a fresh read in place of the settled one bills duplicates', async () => {
  let failure;
  for (let seed = 3; seed < 20 && failure === undefined; seed++) failure = await run(seed, 'freshInvoices');
  expect(JSON.stringify(failure)).toMatch(/invoiced: .* but its calls cost only/);
});
