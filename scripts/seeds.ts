/**
 * Runs seeds of the simulator on all cores. The result does not depend on the number of processes, because a seed determines its
 * world completely. A run that stops at the first failure reports the lowest failing seed, and ignores all seeds above it.
 */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import { addCounts, type ExcuseCounts } from '../property-tests/whole-nodes/excuses.js';
import type { Plan } from '../property-tests/whole-nodes/plan.js';
import { addTrials, type Trials } from '../property-tests/whole-nodes/promises.js';
import type { Failure } from '../src/testing/index.js';
import { addStatistics, newStatistics, type Statistics } from '../src/testing/simulator/statistics.js';
import { buildOf } from './previous.js';

const WORKER = fileURLToPath(new URL('seed-worker.ts', import.meta.url));
/** Each core has a worker, and rarely used code runs again in a later world. */
const WORKER_FLAGS = ['--single-threaded-gc', '--min-semi-space-size=32', '--no-flush-bytecode'];

/** The options that determine a world, together with its seed. */
export interface Worlds {
  /** Name of the known bug to reintroduce. */
  readonly breakage: string | undefined;
  /** Another release that some of the nodes run: a revision, or the folder of a build. */
  readonly previous: string | undefined;
  /** Selects the simulator of whole nodes, with these settings in all worlds. */
  readonly plan?: Partial<Plan> | undefined;
  /** Length of the transcript of a failure. */
  readonly lines: number;
}

export interface Result {
  readonly seed: number;
  readonly statistics: Statistics;
  readonly trials: Trials;
  readonly excuses: ExcuseCounts;
  readonly failure: Failure | undefined;
}

export interface Seeds extends Worlds {
  readonly first: number;
  readonly seeds: number;
  /** Continue after a failure. */
  readonly all: boolean;
  readonly workers: number;
}

export interface Outcome {
  readonly statistics: Statistics;
  /** Empty unless whole nodes were simulated. */
  readonly trials: Trials;
  readonly excuses: ExcuseCounts;
  /** Ascending by seed. */
  readonly failures: readonly Failure[];
}

/** Returns the command that runs one world again, with its complete transcript. */
export function replayCommand(seed: number, { previous, breakage, plan }: Partial<Worlds>): string {
  const options = [
    ...(plan === undefined ? [] : ['--nodes']),
    ...(Object.keys(plan ?? {}).length === 0 ? [] : ['--plan', `'${JSON.stringify(plan)}'`]),
    ...(previous === undefined ? [] : ['--previous', previous]),
    ...(breakage === undefined ? [] : ['--break', breakage]),
  ];
  return ['npm run --silent sim --', '--first', seed, '--seeds 1 --verbose', ...options].join(' ');
}

/** Calls `progress` after each seed, with the total numbers of seeds and steps, and its failure. */
export async function runSeeds(
  { first, seeds, all, workers, ...worlds }: Seeds,
  progress: (done: number, steps: number, failure: Failure | undefined) => void,
): Promise<Outcome> {
  const previous = worlds.previous === undefined ? undefined : buildOf(worlds.previous);
  const results: Result[] = [];
  let end = first + seeds;
  let next = first;
  let steps = 0;
  const processes = Array.from({ length: Math.min(workers, seeds) }, async () => {
    const worker = fork(WORKER, [JSON.stringify({ ...worlds, previous })], {
      serialization: 'advanced',
      execArgv: [...process.execArgv, ...WORKER_FLAGS],
    });
    const died = once(worker, 'exit').then(([status, signal]) => {
      throw new Error(`a worker of the simulator ended with ${String(status ?? signal)}`);
    });
    // The `finally` below kills the worker, which rejects this promise when nothing awaits it.
    died.catch(() => undefined);
    try {
      while (next < end) {
        const answer = once(worker, 'message') as Promise<[Result]>;
        worker.send(next++);
        const [result] = await Promise.race([answer, died]);
        results.push(result);
        progress(results.length, (steps += result.statistics.steps), result.failure);
        if (result.failure !== undefined && !all) end = Math.min(end, result.seed + 1);
      }
    } finally {
      worker.kill('SIGKILL');
    }
  });
  await Promise.all(processes);
  const counted = results.filter(({ seed }) => seed < end).sort((a, b) => a.seed - b.seed);
  const statistics = newStatistics();
  for (const result of counted) addStatistics(statistics, result.statistics);
  const trials: Trials = new Map();
  for (const result of counted) addTrials(trials, result.trials);
  const excuses: ExcuseCounts = new Map();
  for (const result of counted) addCounts(excuses, result.excuses);
  return { statistics, trials, excuses, failures: counted.flatMap(({ failure }) => failure ?? []) };
}
