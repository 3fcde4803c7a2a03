/** Fills a cache in a large and a small region, in separate processes, with far more than the small one can hold. */
import { expect, it, vi } from 'vitest';
import type { NodeStatus } from '../../../src/node/index.js';
import { CacheEviction } from '../../../src/node/memory/cache-eviction.js';
import type { MemoryLimit } from '../../../src/node/memory/memory-limit.js';
import type { MemoryUse } from '../../../src/node/memory/process-memory.js';
import { Cluster } from '../../processes/cluster.js';
import { store } from '../../store/a-store.js';
import { aClient, atTheEnd } from '../nodes.js';

const DOCUMENTS = 1500;
const AT_ONCE = 20;
const TEXT = 'x'.repeat(100_000);

it('a small region evicts from its cache, while a large one keeps everything and both accept writes', async () => {
  const died = vi.fn();
  const limits = { us: '2gb', eu: '192mb' };
  const cluster = await Cluster.start({
    name: `cache-${process.pid}`,
    regions: ['us', 'eu'] as const,
    oneWayMs: () => 1,
    flags: ['--cache', 'cache:'],
    regionFlags: (region) => ['--max-memory', limits[region]],
    died,
  });
  atTheEnd(() => cluster.stop());
  const statusOf = async (region: 'us' | 'eu'): Promise<NodeStatus> =>
    (await (await fetch(`${cluster.region(region).url}/status?digest`)).json()) as NodeStatus;
  const [us, eu] = [await aClient(cluster.region('us').clientUrl), await aClient(cluster.region('eu').clientUrl)];

  // Each write waits for the other region, so that none of them is behind.
  for (let first = 0; first < DOCUMENTS; first += AT_ONCE) {
    const keys = Array.from({ length: AT_ONCE }, (_, i) => `cache:${first + i}`);
    await Promise.all(
      keys.map((key, i) => (i % 2 === 0 ? us : eu).register(key).set(key + TEXT, { durable: 1, timeout: 60_000 })),
    );
  }
  const [large, small] = [await statusOf('us'), await statusOf('eu')];
  expect(large).toMatchObject({ keys: DOCUMENTS, problems: [], memory: { caches: { evicted: 0 } } });
  expect(small).toMatchObject({ problems: [] });
  expect(small.keys).toBeGreaterThan(DOCUMENTS / 20);
  expect(small.keys).toBeLessThan(DOCUMENTS / 2);
  expect((small as { digest?: string }).digest).toBe((large as { digest?: string }).digest);
  expect(await us.register('cache:0').get()).toBe(`cache:0${TEXT}`);
  expect(await eu.register('cache:0').get()).toBeUndefined();
  expect(died).not.toHaveBeenCalled();
}, 600_000);

it('a cache fills again after a shortage of memory, although the heap is now the closest limit', () => {
  const db = store();
  db.cachePrefixes = ['cache:'];
  const memory: { use: MemoryUse } = { use: { kind: 'process', usedBytes: 100e6, limitBytes: 110e6, roomBytes: 10e6 } };
  const eviction = new CacheEviction(db, memory as MemoryLimit, false);
  const isKept = (): boolean => {
    db.register('cache:page').set(TEXT);
    eviction.admit();
    return db.register('cache:page').get() !== undefined;
  };
  expect(isKept()).toBe(false);
  memory.use = { kind: 'heap', usedBytes: 20e6, limitBytes: 4e9, roomBytes: 3e9 };
  expect(isKept()).toBe(true);
});
