/** A worker process of seeds.ts: runs the seeds that it receives, one after another. */
import { breakNamed } from '../src/testing/simulator/breaks.js';
import { type Failure, runSeed } from '../src/testing/simulator/run.js';
import { newStatistics, type Statistics } from '../src/testing/simulator/statistics.js';
import { releaseOf } from './previous.js';
import type { Result, Worlds } from './seeds.js';

const { breakage, previous, partitions, lines } = JSON.parse(process.argv[2] as string) as Worlds;

async function loadSimulator(): Promise<(seed: number, statistics: Statistics) => Promise<Failure | undefined>> {
  if (partitions === undefined) {
    const options = {
      breakage: breakage === undefined ? undefined : breakNamed(breakage),
      previous: previous === undefined ? undefined : await releaseOf(previous),
      lines,
    };
    return async (seed, statistics) => runSeed(seed, statistics, options);
  }
  const { PARTITION_BREAKS } = await import('../property-tests/partitions/breaks.js');
  const { loadProgram } = await import('./simulated-program.js');
  const { runPartitionSeed } = await import('../property-tests/partitions/simulation.js');
  const program = await loadProgram(breakage === undefined ? [] : PARTITION_BREAKS[breakage]?.edits);
  return (seed, statistics) => runPartitionSeed(seed, statistics, { program, partitions, lines });
}

const run = await loadSimulator();

process.on('message', (seed: number) => {
  const statistics = newStatistics();
  void run(seed, statistics).then((failure) => process.send?.({ seed, statistics, failure } satisfies Result));
});

process.on('disconnect', () => process.exit());
