/** The simulator of replication, with transfers and journals that go to files at random moments. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { FrameMerger } from '../src/store/replica/frames/frame-merger.js';
import { Random } from '../src/testing/random.js';
import { EPOCH_MS } from '../src/testing/simulator/process.js';
import { CURRENT } from '../src/testing/simulator/release.js';
import { runSeed } from '../src/testing/simulator/run.js';
import { newStatistics } from '../src/testing/simulator/statistics.js';
import { MemorySpools } from '../test/sync/memory-spools.js';
import { extent, seeds } from './runs.js';

const SHORTAGES_END = EPOCH_MS + 10_000;

it('spooled frames of all types keep the properties of replication', () => {
  onTestFinished(() => void vi.restoreAllMocks());
  const newStore = CURRENT.store.bind(CURRENT);
  const stores = vi.spyOn(CURRENT, 'store');
  const freeAhead = vi.spyOn(FrameMerger.prototype, 'freeAhead');
  const failures = [];
  let [spooled, cramped] = [0, 0];
  for (const seed of seeds(extent(30, 1000))) {
    const random = Random.seeded(seed);
    const spools = new MemorySpools();
    let hadMemory = true;
    let clock = () => 0;
    spools.isDue = () => random.chance(50);
    // Memory that ran out stays short only for a moment, so that most frames fit in the end. A very long frame may
    // fit only once the shortages are over.
    spools.hasMemoryFor = (bytes) =>
      (hadMemory = !hadMemory || bytes % 16 !== 0 || random.chance(80) || clock() > SHORTAGES_END);
    if (random.chance(20)) spools.diskBytes = 200;
    stores.mockImplementation((options) => {
      const store = newStore(options);
      store.host.spools = spools;
      clock = options.clock;
      return store;
    });
    const failure = runSeed(seed, newStatistics(), { lines: 0 });
    if (failure !== undefined) failures.push(`${seed}: ${failure.message}`);
    spooled += spools.opened;
    cramped += freeAhead.mock.calls.length;
    vi.clearAllMocks();
  }
  expect(failures).toEqual([]);
  expect(Math.min(spooled, cramped)).toBeGreaterThan(20);
});
