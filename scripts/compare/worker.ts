/** A worker process of campaign.ts: does the job of its one message, and answers for each program. */
import { pathToFileURL } from 'node:url';
import type * as intended from '../../test/release/intended-differences.js';
import { falsify } from './falsify.js';
import type { Order } from './order.js';
import type { Program } from './programs.js';
import { type Outcome, run } from './run.js';
import { judge, type Runner, type Sides } from './verdict.js';
import { replaceDisks } from './virtual-disks.js';
import { replaceMemory } from './virtual-memory.js';
import { replaceNetwork } from './virtual-network.js';
import { drive, replaceTimeAndChance } from './virtual-time.js';
import { type Build, loadBuild } from './world.js';

const play = ({ present }: Sides, program: Program): Promise<Outcome> => present(program);
const JOBS = { judge, falsify, play };
export type Jobs = typeof JOBS;

replaceTimeAndChance();
replaceNetwork();
replaceMemory();
replaceDisks();

/** Shrinking asks for many programs more than once. */
function runnerOf(build: Build): Runner {
  const known = new Map<string, Outcome>();
  return async (program) => {
    const name = JSON.stringify(program);
    if (!known.has(name)) known.set(name, await run(build, program));
    return known.get(name)!;
  };
}

async function work(job: keyof Jobs, order: Required<Order>): Promise<void> {
  const { INTENDED_DIFFERENCES: table } = (await import(pathToFileURL(order.table).href)) as typeof intended;
  const builds = [loadBuild(order.previous), loadBuild(order.present)] as const;
  for (const program of order.programs) {
    const sides = { previous: runnerOf(builds[0]), present: runnerOf(builds[1]), table };
    process.send?.(await drive<unknown>(JOBS[job](sides, program)));
  }
}

process.once('message', ([job, order]: Parameters<typeof work>) => void work(job, order));
process.on('disconnect', () => process.exit());
