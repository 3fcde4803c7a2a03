/** Runs many programs on two builds, in worker processes, and tells a failure as a story. */
import { fork } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { buildOf } from '../previous.js';
import type { Order } from './order.js';
import { CLIENTS, linesOf } from './programs.js';
import type { Failure } from './verdict.js';
import type { Jobs } from './worker.js';

const WORKER = fileURLToPath(new URL('worker.ts', import.meta.url));
const WORKER_FLAGS = ['--import=tsx', '--single-threaded-gc', '--min-semi-space-size=32', '--no-flush-bytecode'];
const TABLE = fileURLToPath(new URL('../../test/release/intended-differences.ts', import.meta.url));

/** @param heard gets each result as it arrives, with the index of its program, and returns whether to go on */
export async function inWorkers<Job extends keyof Jobs>(
  job: Job,
  order: Order,
  workers: number,
  heard: (result: Awaited<ReturnType<Jobs[Job]>>, index: number) => boolean,
): Promise<void> {
  const files = { previous: buildOf(order.previous), present: buildOf(order.present), table: order.table ?? TABLE };
  const children = order.programs
    .slice(0, workers)
    .map(() => fork(WORKER, { serialization: 'advanced', execArgv: WORKER_FLAGS }));
  let left = order.programs.length;
  try {
    await new Promise<void>((resolve, reject) => {
      if (left === 0) resolve();
      for (const [i, child] of children.entries()) {
        let index = i;
        child.send([job, { ...files, programs: order.programs.filter((_, at) => at % children.length === i) }]);
        child.on('exit', (status, signal) =>
          reject(new Error(`a worker ended with ${status ?? signal} after ${index} programs`)),
        );
        child.on('message', (result: Awaited<ReturnType<Jobs[Job]>>) => {
          if (left > 0) left = heard(result, index) ? left - 1 : 0;
          index += children.length;
          if (left === 0) resolve();
        });
      }
    });
  } finally {
    for (const child of children) child.kill('SIGKILL');
  }
}

export function reportOf(seed: number, { program, difference }: Failure, { previous, present }: Order): string {
  const clients = program.regions.map((region, i) => `${CLIENTS[i]} in ${region}`).join(', ');
  const disks = program.hasDisks ? ' The nodes have disks.' : '';
  const lines = linesOf(program).map((line, i) => {
    const { id, second } = program.steps[i]!;
    return `${String(id).padStart(5)}. at ${String(second).padStart(4)} s  ${line}`;
  });
  return [
    `seed ${seed}: ${difference.subject} differs. The clients begin as ${clients}.${disks}`,
    ...lines,
    `  All faults end, and the data is read, at ${program.end} s.`,
    `  before: ${difference.before}`,
    `  now:    ${difference.now}`,
    `  repeat: npm run --silent compare -- --first ${seed} --seeds 1 --previous ${previous} --present ${present}`,
  ].join('\n');
}
