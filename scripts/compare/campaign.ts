/** Compares the programs of many seeds on two builds, in worker processes, and tells a failure as a story. */
import { fork } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import type { IntendedDifference } from '../../test/release/intended-differences.js';
import { buildOf } from '../previous.js';
import { CLIENTS, linesOf } from './programs.js';
import type { Failure, Verdict } from './verdict.js';

const WORKER = fileURLToPath(new URL('worker.ts', import.meta.url));
const WORKER_FLAGS = ['--import=tsx', '--single-threaded-gc', '--min-semi-space-size=32', '--no-flush-bytecode'];

export interface Order {
  /** Each is a revision, or the folder of a build. */
  readonly previous: string;
  readonly present: string;
  readonly seeds: readonly number[];
  readonly table: readonly IntendedDifference[];
}

/** @param heard gets each verdict as it arrives, and returns whether to go on */
export async function compareSeeds(
  order: Order,
  workers: number,
  heard: (seed: number, verdict: Verdict) => boolean,
): Promise<void> {
  const builds = { previous: buildOf(order.previous), present: buildOf(order.present) };
  const children = order.seeds
    .slice(0, workers)
    .map(() => fork(WORKER, { serialization: 'advanced', execArgv: WORKER_FLAGS }));
  let left = order.seeds.length;
  try {
    await new Promise<void>((resolve, reject) => {
      for (const [i, child] of children.entries()) {
        const seeds = order.seeds.filter((_, at) => at % children.length === i);
        let done = 0;
        child.send({ ...order, ...builds, seeds } satisfies Order);
        child.on('exit', (status, signal) =>
          reject(new Error(`a worker ended with ${status ?? signal} at seed ${seeds[done]}`)),
        );
        child.on('message', ([seed, verdict]: [number, Verdict]) => {
          done++;
          if (left > 0) left = heard(seed, verdict) ? left - 1 : 0;
          if (left === 0) resolve();
        });
      }
    });
  } finally {
    for (const child of children) child.kill('SIGKILL');
  }
}

export function storyOf(seed: number, { program, difference }: Failure, { previous, present }: Order): string {
  const clients = program.regions.map((region, i) => `${CLIENTS[i]} in ${region}`).join(', ');
  const lines = linesOf(program).map((line, i) => {
    const { id, second } = program.steps[i]!;
    return `${String(id).padStart(5)}. at ${String(second).padStart(4)} s  ${line}`;
  });
  return [
    `seed ${seed}: ${difference.subject} differs. The clients begin as ${clients}.`,
    ...lines,
    `  After all faults have ended, at ${program.end} s:`,
    `  before: ${difference.before}`,
    `  now:    ${difference.now}`,
    `  repeat: npm run --silent compare -- --first ${seed} --seeds 1 --previous ${previous} --present ${present}`,
  ].join('\n');
}
