/** Runs the seeds of a test file, and prints how often each excuse has applied in them. */
import { isDeepStrictEqual } from 'node:util';
import { afterAll } from 'vitest';
import type { Failure } from '../../src/testing/simulator/run.js';
import { newStatistics } from '../../src/testing/simulator/statistics.js';
import { NODE_FAILURES } from '../expected-failures.js';
import type { Program } from './environment/program.js';
import { describeExcuses, type ExcuseCounts } from './excuses.js';
import { type NodeWorlds, runNodeSeed } from './simulation.js';

type Search = (seed: number, worlds?: Partial<NodeWorlds>) => Promise<Failure | string | undefined>;

/** The search returns nothing if a world passes, or else if it fails exactly as `NODE_FAILURES` lists it. */
export function campaign(name: string, program: Program): Search {
  const excuses: ExcuseCounts = new Map();
  // The reporter hides the console of tests that pass.
  afterAll(() => void process.stdout.write(`${name}: ${describeExcuses(excuses)}\n`));
  return async (seed, worlds = {}) => {
    const failure = await runNodeSeed(seed, newStatistics(), { lines: 60, ...worlds, program, excuses });
    const listed = NODE_FAILURES.find((one) => one.seed === seed && isDeepStrictEqual(one.plan, worlds.plan ?? {}));
    if (listed === undefined) return failure;
    if (failure === undefined) return `seed ${seed} passes, so take it off the list: ${listed.description}`;
    return failure.message.includes(listed.message) ? undefined : failure;
  };
}
