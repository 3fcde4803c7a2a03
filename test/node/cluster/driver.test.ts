import { createHook } from 'node:async_hooks';
import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { EncodedFrame } from '../../../property-tests/store/exchange.js';
import { MerganserError } from '../../../src/base/error.js';
import { Driver } from '../../../src/node/cluster/driver.js';
import type { MerganserNode } from '../../../src/node/assembly/node.js';
import type { DecodedFrame } from '../../../src/store/replica/frames/decoded-frame.js';
import { DigestWalk } from '../../../src/store/replica/digests/digest-walk.js';
import { BulkSend } from '../../../src/sync/bulk/bulk-send.js';
import { Replicator } from '../../../src/sync/replicator.js';
import { Random } from '../../../src/testing/random.js';
import { itAtSize } from '../../at-size.js';
import { store } from '../../store/a-store.js';
import { testIdentity } from '../../../src/testing/identity.js';
import { Engine } from '../../../src/store/engine.js';
import { aCluster } from '../nodes.js';
import { TimedLoop } from '../timed-loop.js';

const KEYS = 20_000;
const drivers: Driver[] = [];

afterEach(() => {
  for (const driver of drivers.splice(0)) driver.stop();
});

/** A driver without peers. */
function driverOf(db: Engine, onError: (error: unknown) => void = () => {}, flushMs = 0): Driver {
  const driver = new Driver({
    store: db,
    replicator: new Replicator(db, {
      identity: testIdentity('it'),
      cluster: 'c',
      region: 'r',
      wall: () => 1_700_000_000_000,
    }),
    flushMs,
    transport: { send: () => {}, close: () => {} },
    onEvent: () => {},
    relayEviction: () => {},
    fetchEvictions: () => {},
    onError,
    finishStep: () => {},
  });
  drivers.push(driver);
  driver.start();
  return driver;
}

/** As many counters as make a large frame. */
function largeFrame(to: Engine): DecodedFrame {
  const from = store('a');
  for (let i = 0; i < KEYS; i++) from.increment(`k${i}`);
  const parts = new EncodedFrame(from).decodeInSteps(to, Random.seeded(1));
  for (;;) {
    const part = parts.next();
    if (part.done === true) return part.value;
  }
}

describe('a driver', () => {
  it('merges a large frame over several turns, and notifies watchers', async () => {
    const db = store('b');
    const driver = driverOf(db);
    const told = new Set<string>();
    for (const key of ['k0', `k${KEYS - 1}`]) db.watch('counter', key, () => told.add(key));
    db.replica.apply([largeFrame(db)]);
    const advance = vi.spyOn(db.replica, 'runDeferredWork');
    driver.step();
    await vi.waitFor(() => expect(told.size).toBe(2));
    await vi.waitFor(() => expect(db.replica.hasDeferredWork).toBe(false));
    expect([advance.mock.calls.length > 1, db.replica.keyCounts.total]).toEqual([true, KEYS]);
  });

  it.each([
    [0, 1],
    [20, 3],
    [1000, 4],
  ])('merges for about as long as other work takes, but for 25 ms at most: after %i ms', async (otherMs, slices) => {
    const loop = new TimedLoop(otherMs);
    const db = store('b');
    const turns: number[] = [];
    vi.spyOn(db.replica, 'hasDeferredWork', 'get').mockImplementation(() => turns.length < 20);
    vi.spyOn(db.replica, 'runDeferredWork').mockImplementation(() => {
      loop.now += 5;
      return turns.push(loop.turn) < 20;
    });
    driverOf(db).step();
    while (turns.length < 20) await new Promise(setImmediate);
    expect(turns.filter((turn) => turn === turns[10]).length).toBe(slices);
  });

  it('runs the periodic tasks in few of its steps, unless one has work left', () => {
    const loop = new TimedLoop();
    const db = store();
    const [periodic, prompt] = [vi.spyOn(db.frontier, 'run'), vi.spyOn(db.rights, 'run')];
    const driver = driverOf(db);
    driver.step();
    for (let step = 1; step < 100; step++) {
      loop.now += 5;
      driver.step();
    }
    expect([periodic.mock.calls.length, prompt.mock.calls.length]).toEqual([10, 100]);
    db.replica.changes.requestStep();
    driver.step();
    expect(periodic).toHaveBeenCalledTimes(11);
  });

  it('keeps its turns short if it has only large frames and a backlog of the cleanup', async () => {
    const loop = new TimedLoop();
    const db = store('b');
    const work = (): boolean => (loop.now += 6) > 0;
    vi.spyOn(db.replica, 'hasDeferredWork', 'get').mockReturnValue(true);
    vi.spyOn(db.replica, 'runDeferredWork').mockImplementation(work);
    vi.spyOn(db, 'hasDueKeys', 'get').mockReturnValue(true);
    vi.spyOn(db, 'hasExpiryBacklog', 'get').mockReturnValue(true);
    vi.spyOn(db, 'removeExpiredKeys').mockImplementation(() => void work());
    const driver = driverOf(db);
    driver.step();
    loop.now += 1000;
    driver.step();
    const times: number[] = [];
    loop.afterTurn = () => times.push(loop.now);
    while (times.length < 40) await new Promise(setImmediate);
    expect((times[39] as number) - (times[29] as number)).toBeLessThan(10 * 20);
  });

  itAtSize('completes bulk transfers although each turn adds more keys than a slice sends', async () => {
    const [eu] = (await aCluster('eu', 'us')) as [MerganserNode];
    const loop = new TimedLoop(20);
    const encodeChunk = Reflect.get(BulkSend.prototype, 'encodeChunk');
    const chunks = vi.spyOn(BulkSend.prototype, 'encodeChunk').mockImplementation(function (this: BulkSend, ...all) {
      loop.now += 8;
      return encodeChunk.apply(this, all);
    });
    const commits = vi.spyOn(BulkSend.prototype, 'encodeCommit');
    onTestFinished(() => [chunks, commits].forEach((spy) => spy.mockRestore()));
    for (let turn = 0; turn < 12 && commits.mock.calls.length === 0; turn++) {
      for (let i = 0; i < 8500; i++) eu.store.increment(`${turn} ${i}`);
      await new Promise(setImmediate);
    }
    expect(commits).toHaveBeenCalled();
  });

  it('reports the removal of an element that a watcher has made, before it drops the cell', () => {
    const db = store();
    const driver = driverOf(db);
    const jobs = db.set('jobs');
    for (const job of ['a', 'b']) jobs.add(job);
    const sizes: number[] = [];
    db.watch('set', 'jobs', () => sizes.push(jobs.size()));
    db.watch('counter', 'done', () => jobs.delete('a'));
    db.increment('done');
    // Ghosts are collected once per heartbeat.
    vi.spyOn(driver, 'now').mockReturnValue(driver.now() + 60_000);
    driver.step();
    driver.step();
    expect(sizes).toEqual([1]);
  });

  it('drops many ghosts without waiting for the steps of an idle node', async () => {
    // Fake timers do not reach the driver, so catch its idle timer and clear it.
    const timers: object[] = [];
    const hook = createHook({ init: (_id, type, _trigger, one) => type === 'Timeout' && timers.push(one) }).enable();
    const loop = new TimedLoop();
    const db = store();
    const driver = driverOf(db);
    hook.disable();
    expect(timers).toHaveLength(1);
    clearInterval(timers[0] as NodeJS.Timeout);
    for (let i = 0; i < KEYS; i++) db.register(`k${i}`).set(i);
    for (let i = 0; i < KEYS; i++) db.delete(`k${i}`);
    vi.spyOn(driver, 'now').mockReturnValue(driver.now() + 60_000);
    while (loop.turn < 200) await new Promise(setImmediate);
    expect(db.replica.ghosts.count).toBe(0);
  });

  itAtSize('inspects ghosts that must stay less often the more there are', async () => {
    const db = store();
    const driver = driverOf(db);
    db.replica.backups.add(() => true);
    for (let i = 0; i < 10 * KEYS; i++) db.register(`k${i}`).set(i);
    for (let i = 0; i < 10 * KEYS; i++) db.delete(`k${i}`);
    const [now, collect] = [vi.spyOn(driver, 'now'), vi.spyOn(db.replica.ghosts, 'collect')];
    const inspectsAt = async (ms: number): Promise<boolean> => {
      now.mockReturnValue(1e9 + ms);
      collect.mockClear();
      driver.step();
      const inspects = collect.mock.calls.length > 0;
      for (let calls = 0; calls < collect.mock.calls.length; await new Promise(setImmediate))
        calls = collect.mock.calls.length;
      return inspects;
    };
    expect([await inspectsAt(0), await inspectsAt(1500), await inspectsAt(2000)]).toEqual([true, false, true]);
  });

  it('drops ghosts as fast as a client creates them', () => {
    const db = store();
    const driver = driverOf(db);
    const now = vi.spyOn(driver, 'now');
    for (let step = 0; step < 30; step++) {
      for (let i = 0; i < 1000; i++) {
        db.register(`${step} ${i}`).set(i);
        db.delete(`${step} ${i}`);
      }
      now.mockReturnValue(1e9 + step * 500);
      driver.step();
    }
    expect(db.replica.ghosts.count).toBeLessThan(5000);
  });

  itAtSize.each([
    ['deletes', undefined],
    ['lets expire', { ttl: 1 }],
  ])('keeps up with an application that %s more keys in each turn than a step removes', async (_, options) => {
    const [turns, perTurn, turnMs] = [20, 5000, 500];
    const loop = new TimedLoop(turnMs);
    const db = new Engine({ node: 'a', incarnation: 1, clock: () => 1_700_000_000_000 + loop.now });
    driverOf(db);
    for (let i = 0; i < turns * perTurn; i++) {
      db.register(`k${i}`).set(i, options);
      if (options === undefined) db.delete(`k${i}`);
      if (i % perTurn === 0) await new Promise(setImmediate);
    }
    const { expiryIndex, ghosts } = db.replica;
    expect(expiryIndex.count + ghosts.count).toBeLessThanOrEqual((turns / 2) * perTurn);
  });

  it('reports an error of the background work, and completes the step', () => {
    const db = store();
    const errors: unknown[] = [];
    const driver = driverOf(db, (error) => errors.push(error));
    const error = new MerganserError('BAD_ARGUMENT', 'a value of another region');
    vi.spyOn(db, 'runBackgroundWork').mockImplementation(() => {
      throw error;
    });
    const told: string[] = [];
    db.watch('counter', 'k', () => told.push('k'));
    db.increment('k');
    driver.step();
    expect([errors, told]).toEqual([[error], ['k']]);
  });

  it('counts its pause from when a step was due, although the timer was late', async () => {
    const loop = new TimedLoop();
    const driver = driverOf(store(), undefined, 12);
    driver.step();
    driver.wake(10_000);
    loop.now += 20_000;
    driver.step();
    const step = vi.spyOn(driver, 'step');
    driver.wake(10_000);
    await new Promise(setImmediate);
    expect(step).toHaveBeenCalled();
  });

  it('leaves the reading of a comparison to short slices between its steps', async () => {
    const [us] = await aCluster('us', 'eu');
    for (let i = 0; i < 5000; i++) us.store.increment(`k${i}`);
    const reads = vi.spyOn(DigestWalk.prototype, 'step');
    onTestFinished(() => reads.mockRestore());
    expect(await us.verify()).toMatchObject([{ differing: [] }]);
    expect(Math.max(...reads.mock.calls.map(([cells]) => cells))).toBe(100);
  });

  it('stops merging when it is stopped', async () => {
    const db = store('b');
    const driver = driverOf(db);
    db.replica.apply([largeFrame(db)]);
    driver.step();
    driver.stop();
    const { unmergedCells } = db.replica;
    await new Promise((turn) => {
      setImmediate(turn);
    });
    expect([unmergedCells > 0, db.replica.unmergedCells]).toEqual([true, unmergedCells]);
  });
});
