import { expect, it } from 'vitest';
import { newStatistics } from '../../src/testing/simulator/statistics.js';
import { extent, seeds } from '../runs.js';
import { campaign } from './campaign.js';
import { Program } from './environment/program.js';
import { runNodeSeed } from './simulation.js';

const program = await Program.load();
const findSurprise = campaign('invoices', program);

const CUTS = { severity: 'cuts', regions: ['eu', 'us', 'ap'], faults: ['region cut'] } as const;

it.each(seeds(extent(3, 100)))('invoices are right through network partitions, with seed %i', async (seed) => {
  expect(await findSurprise(seed, { plan: { ...CUTS, workloads: ['invoices'] } })).toBeUndefined();
});

it.each(seeds(extent(2, 100)))('an invoice lacks only the calls that a fault has cost, with seed %i', async (seed) => {
  const faults = ['kill', 'isolation', 'eviction'];
  expect(await findSurprise(seed, { plan: { severity: 'any', faults, workloads: ['invoices'] } })).toBeUndefined();
});

it('a fresh read in place of the settled one bills duplicates', async () => {
  const plan = { ...CUTS, workloads: ['freshInvoices'] };
  let failure;
  for (let seed = 3; seed < 20 && failure === undefined; seed++)
    failure = await runNodeSeed(seed, newStatistics(), { program, lines: 60, plan });
  expect(JSON.stringify(failure)).toMatch(/invoiced: .* but its calls cost only/);
});
