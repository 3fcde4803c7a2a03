/** A worker process of seeds.ts: runs the seeds that it receives, one after another. */
import { breakNamed } from '../src/testing/simulator/breaks.js';
import { runSeed } from '../src/testing/simulator/run.js';
import { newStatistics } from '../src/testing/simulator/statistics.js';
import { releaseOf } from './previous.js';
import type { Result, Worlds } from './seeds.js';

const { breakage, previous, lines } = JSON.parse(process.argv[2] as string) as Worlds;
const options = {
  breakage: breakage === undefined ? undefined : breakNamed(breakage),
  previous: previous === undefined ? undefined : await releaseOf(previous),
  lines,
};

process.on('message', (seed: number) => {
  const statistics = newStatistics();
  const failure = runSeed(seed, statistics, options);
  process.send?.({ seed, statistics, failure } satisfies Result);
});

process.on('disconnect', () => process.exit());
