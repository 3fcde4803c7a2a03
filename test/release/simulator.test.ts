import { expect, it } from 'vitest';
import { extent } from '../../property-tests/runs.js';
import { buildOf, PREVIOUS, releaseOf } from '../../scripts/previous.js';
import { replayCommand } from '../../scripts/seeds.js';
import { runSeed } from '../../src/testing/simulator/run.js';
import { newStatistics } from '../../src/testing/simulator/statistics.js';

it('a simulated cluster converges while its nodes are upgraded from the previous release and back', async () => {
  const previous = await releaseOf(buildOf(PREVIOUS));
  for (let seed = 1; seed <= extent(30, 200); seed++) {
    const failure = runSeed(seed, newStatistics(), { previous });
    expect(failure && `${failure.message}\n${replayCommand(seed, { previous: PREVIOUS })}`).toBeUndefined();
  }
}, 600_000);
