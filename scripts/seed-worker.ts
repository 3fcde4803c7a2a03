/** A worker process of seeds.ts: runs the seeds that it receives, one after another. */
import type { ExcuseCounts } from '../property-tests/whole-nodes/excuses.js';
import type { Trials } from '../property-tests/whole-nodes/promises.js';
import { breakNamed } from '../src/testing/simulator/breaks.js';
import { type Failure, runSeed } from '../src/testing/simulator/run.js';
import { newStatistics, type Statistics } from '../src/testing/simulator/statistics.js';
import { releaseOf } from './previous.js';
import type { Result, Worlds } from './seeds.js';

const { breakage, previous, plan, lines } = JSON.parse(process.argv[2] as string) as Worlds;

async function loadSimulator(): Promise<
  (seed: number, statistics: Statistics, trials: Trials, excuses: ExcuseCounts) => Promise<Failure | undefined>
> {
  if (plan === undefined) {
    const options = {
      breakage: breakage === undefined ? undefined : breakNamed(breakage),
      previous: previous === undefined ? undefined : await releaseOf(previous),
      lines,
    };
    return async (seed, statistics) => runSeed(seed, statistics, options);
  }
  const { NODE_BREAKS } = await import('../property-tests/whole-nodes/breaks.js');
  const { Program } = await import('../property-tests/whole-nodes/environment/program.js');
  const { runNodeSeed } = await import('../property-tests/whole-nodes/simulation.js');
  const bug = breakage === undefined ? undefined : NODE_BREAKS[breakage];
  const program = await Program.load(bug?.edits);
  return (seed, statistics, trials, excuses) =>
    runNodeSeed(seed, statistics, { program, plan: { ...bug?.plan, ...plan }, lines, trials, excuses });
}

const run = await loadSimulator();

process.on('message', (seed: number) => {
  const statistics = newStatistics();
  const trials: Trials = new Map();
  const excuses: ExcuseCounts = new Map();
  void run(seed, statistics, trials, excuses).then((failure) =>
    process.send?.({ seed, statistics, trials, excuses, failure } satisfies Result),
  );
});

process.on('disconnect', () => process.exit());
