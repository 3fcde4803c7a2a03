/** The work for very many records, which must neither stop a node nor delay its writes. */
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { EncodedFrame } from '../../property-tests/store/exchange.js';
import { finish } from '../../src/base/steps.js';
import type { MerganserNode } from '../../src/node/index.js';
import { type Replication, Waits } from '../../src/node/cluster/waits.js';
import { Records } from '../../src/objects/records/records.js';
import { type Engine, engineOf } from '../../src/store/engine.js';
import { Random } from '../../src/testing/random.js';
import { aCluster } from '../node/nodes.js';
import { TimedLoop } from '../node/timed-loop.js';
import { store } from '../store/a-store.js';
import { inChunks, never, plain } from './an-object-store.js';

vi.mock('../../src/node/runtime/real-time.js', async (original) =>
  (await import('../global-timers.js')).withGlobalTimers(await original()),
);

function withRecords(count: number): Engine {
  const engine = store('other');
  const records = new Records(engine);
  for (let n = 0; n < count; n++) records.object('box', `${n}`).set({ isDeleted: true, modified: 0 });
  return engine;
}

/** Applies a frame of records as a large one, and does not merge it. */
function applyLargeFrame(engine: Engine, count: number): void {
  const frame = new EncodedFrame(withRecords(count), undefined, false);
  engine.replica.apply([finish(frame.decodeInSteps(engine, Random.seeded(1)))]);
  expect(engine.replica.overlay).toBeDefined();
}

function watched(engine: Engine): [Records, string[]] {
  const [records, keys] = [new Records(engine), [] as string[]];
  records.watchObjects((_kind, _bucket, key) => keys.push(key), never);
  return [records, keys];
}

describe('a node that merges a large frame', () => {
  it('begins no work for its records before the merge has ended', async () => {
    const engine = store('a');
    const [records, keys] = watched(engine);
    applyLargeFrame(engine, 10);
    for (let turn = 0; turn < 3; turn++) await new Promise((resolve) => setImmediate(resolve));
    expect(keys).toEqual([]);
    engine.replica.finishMerging();
    // The search for garbage relies on the reports of the records that it has missed.
    await records.eachBlobThenAwaitWatcher(() => undefined);
    expect(new Set(keys).size).toBe(10);
  });

  it('answers a write afterwards, however long the merge takes', async () => {
    const [node, other] = (await aCluster('us', 'eu')) as [MerganserNode, MerganserNode];
    await Promise.all([node.ready(), other.ready()]);
    await node.objects.buckets.create('box');
    const engine = engineOf(node.store);
    const merging = vi.spyOn(engine.replica, 'runDeferredWork').mockReturnValue(false);
    applyLargeFrame(engine, 10);
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
    onTestFinished(() => void vi.useRealTimers());
    const outcome = node.objects.put('box', 'k', inChunks(Buffer.alloc(0)), plain).catch((error: unknown) => error);
    await vi.advanceTimersByTimeAsync(60_000);
    vi.useRealTimers();
    merging.mockRestore();
    expect(await outcome).toMatchObject({ key: 'k' });
  });

  it('does not count the time of a merge that begins while a write waits', async () => {
    vi.useFakeTimers();
    onTestFinished(() => void vi.useRealTimers());
    const engine = store('a');
    const waits = new Waits(engine, {} as Replication, () => []);
    const ended = vi.fn<() => void>();
    void waits.waitUntilSent(() => false, 10_000).then(ended);
    await vi.advanceTimersByTimeAsync(4000);
    applyLargeFrame(engine, 10);
    waits.check();
    await vi.advanceTimersByTimeAsync(60_000);
    engine.replica.finishMerging();
    waits.check();
    await vi.advanceTimersByTimeAsync(5000);
    expect(ended).not.toHaveBeenCalled();
    await vi.advanceTimersByTimeAsync(1000);
    expect(ended).toHaveBeenCalled();
  });
});

it('the changed records wait in small sets, and each is reported', async () => {
  const engine = store('a');
  const [records, keys] = watched(engine);
  const { add } = Set.prototype as { add: (this: Set<unknown>, item: unknown) => Set<unknown> };
  let largest = 0;
  const adding = vi.spyOn(Set.prototype, 'add').mockImplementation(function (this: Set<unknown>, item) {
    largest = Math.max(largest, this.size);
    return add.call(this, item);
  });
  onTestFinished(() => adding.mockRestore());
  for (let n = 0; n < 5000; n++) records.tombstone('box', `${n}`).set(1);
  adding.mockRestore();
  await records.eachBlobThenAwaitWatcher(() => undefined);
  expect(largest).toBeLessThanOrEqual(4096);
  expect(new Set(keys).size).toBe(5000);
});

it('a record that changes many times waits for one report', async () => {
  const engine = store('a');
  const [records, keys] = watched(engine);
  for (let round = 0; round < 2; round++) {
    for (let n = 0; n < 10_000; n++) records.tombstone('box', `${n % 5000}`).set(n);
    await records.eachBlobThenAwaitWatcher(() => undefined);
    expect(keys.splice(0)).toHaveLength(5000);
  }
});

it('a node that stops reads its blobs without waiting for a backlog of reports', async () => {
  const loop = new TimedLoop();
  const records = new Records(store('a'));
  const report = vi.fn<() => void>(() => void (loop.now += 5));
  records.watchObjects(report, never);
  for (let n = 0; n < 100; n++) records.tombstone('box', `${n}`).set(1);
  await records.eachBlob(() => undefined);
  expect(report.mock.calls.length).toBeLessThan(100);
  await records.eachBlobThenAwaitWatcher(() => undefined);
  expect(report).toHaveBeenCalledTimes(100);
});

it.each([499, 500, 1000, Number.POSITIVE_INFINITY])('up to %d keys are read in short pages', async (limit) => {
  const engine = withRecords(1100);
  const pages = vi.spyOn(engine, 'reservedNamesInSteps');
  const all = Array.from({ length: 1100 }, (_, n) => `${n}`).sort();
  expect(await new Records(engine).objectKeys('box', '', '', limit)).toEqual(all.slice(0, limit));
  expect(Math.max(...pages.mock.calls.map(([, , wanted]) => wanted))).toBeLessThanOrEqual(500);
});
