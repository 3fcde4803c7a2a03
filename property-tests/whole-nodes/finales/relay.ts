/** A new node receives long keys in whole chunks, and passes their last changes on to a node that has missed these. */
import type { Store } from '../../../src/store/api/store.js';
import { DEFAULTS } from '../../../src/sync/options.js';
import { converge } from '../settling.js';
import { describeDifference, readEverywhere, writeManyKeys } from '../workloads/workload.js';
import type { World } from '../world.js';

const BUCKETS = 400;
const BUCKET = { bucket: 1_000 };
const CAP = { cap: 300 };

export async function relay(world: World): Promise<void> {
  const { loop, network, random, running } = world;
  const behind = random.pick(running);
  const others = running.filter((one) => one !== behind);
  const from = (Math.floor(loop.wall / BUCKET.bucket) - BUCKETS) * BUCKET.bucket;
  const series = Array<number>(BUCKETS).fill(0);
  const times: number[] = [];
  const write = (buckets: readonly number[]): Promise<void> =>
    loop.call(others[0]!, () => {
      const { store } = others[0]!.node!;
      for (const bucket of buckets) {
        const at = from + bucket * BUCKET.bucket + series[bucket]!++;
        store.window('relayed/sums', BUCKET).add(1, at);
        store.log('relayed/times', CAP).append(at, { at });
        times.push(at);
      }
    });
  await writeManyKeys(world, 'relayed');
  await write([...series.keys()]);
  await converge(world);
  network.cuts.add([[behind.name], others.map(({ name }) => name)]);
  await write(Array.from({ length: random.between(1, 6) }, () => random.below(BUCKETS)));
  const name = world.newName();
  const apart = [[behind.name], [name]] as const;
  network.cuts.add(apart);
  world.start(name);
  await loop.pass(2_000);
  network.cuts.delete(apart);
  await world.eventually('starts', () =>
    world.processes.get(name)!.isReady === true ? undefined : `${name} is not ready`,
  );
  const expected = { series, times: times.sort((a, b) => a - b).slice(-CAP.cap) };
  const read = (store: Store): object => ({
    series: store.window('relayed/sums', BUCKET).series(from, from + BUCKETS * BUCKET.bucket, BUCKET.bucket),
    times: store
      .log('relayed/times')
      .last(CAP.cap)
      .map(({ value }) => value),
  });
  // A node distrusts a newcomer's removals if their tombstones were dropped early (frame-claims.ts).
  const { maxGhosts, newcomerMs = DEFAULTS.newcomerMs } = world.plan.replication;
  const distrustMs = maxGhosts === undefined ? 0 : newcomerMs;
  // A longer wait would let the comparison of replicas repair the damage.
  await world.eventually(
    'relayed',
    () =>
      readEverywhere(world, 'relayed', read)
        .map(({ value }) => describeDifference(value, expected))
        .find(Boolean),
    20_000 + distrustMs,
  );
  world.noteTrial('relayed chunks');
}
