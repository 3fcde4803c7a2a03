import { execFile } from 'node:child_process';
import { mkdtemp, open, readdir, readFile, rm, truncate } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { extent } from '../../../property-tests/runs.js';
import { MerganserError } from '../../../src/base/error.js';
import { finish, type Steps } from '../../../src/base/steps.js';
import { Background, background } from '../../../src/node/runtime/background.js';
import { Folder } from '../../../src/node/storage/disk.js';
import { BulkSend } from '../../../src/sync/bulk/bulk-send.js';
import { JournalWriter } from '../../../src/sync/journal/journal-writer.js';
import { Random } from '../../../src/testing/random.js';

import { itAtSize } from '../../at-size.js';
import { ManualTimers } from '../manual-timers.js';
import { FailingDisk } from './failing-disk.js';
import { Machine } from './machine.js';

/** More than one step writes. */
const MANY = 10_000;

function fill({ store }: Machine, keys: number = MANY): void {
  for (let i = 0; i < keys; i++) store.increment(`calls ${i}`);
}

describe('a journal in a real folder', () => {
  let path: string;
  beforeEach(async () => {
    path = await mkdtemp(join(tmpdir(), 'merganser-'));
  });
  afterEach(() => rm(path, { recursive: true }));

  /** Starts on the folder, works, and stops. Returns the machine. */
  async function run(work: (machine: Machine) => void): Promise<Awaited<ReturnType<typeof Machine.start>>> {
    const folder = await Folder.open(path);
    const machine = await Machine.start(folder, { checkpointBytes: 2000 });
    work(machine);
    await machine.journal.close();
    await folder.close();
    return machine;
  }

  it('omits past writers, in format 2', async () => {
    const add = ({ store }) => {
      store.sorted('scores').increment('a', 1);
      store.quantiles('waits').add(1);
      store.top('callers').add('a');
    };
    async function writeTwice() {
      const folder = await Folder.open(path);
      const machine = await Machine.start(folder);
      const files = [];
      for (let i = 0; i < 2; i++) {
        add(machine);
        await machine.journal.save();
        const names = (await readdir(path)).filter((name) => name.endsWith('.journal'));
        files.push(await readFile(join(path, names.toSorted().at(-1)), 'latin1'));
      }
      await machine.journal.close();
      await folder.close();
      expect((await run(() => undefined)).store.digest()).toBe(machine.store.digest());
      return { format: /"merganser":(\d)/.exec(files[1])[1], bytes: files[1].length - files[0].length };
    }
    await run(add);
    const before = await writeTwice();
    for (let start = 0; start < extent(20, 30, 30); start++) await run(add);
    // So many files cause a checkpoint, which may fall between the two writes.
    await writeTwice();
    const after = await writeTwice();
    expect([before.format, after.format]).toEqual(['2', '2']);
    expect(after.bytes).toBeGreaterThan(0);
    expect(after.bytes).toBeLessThan(before.bytes * 2);
  });

  it('keeps the data of a store over restarts', async () => {
    const starts = extent(4, 12);
    const digests: string[] = [];
    for (let start = 0; start < starts; start++) {
      const { store } = await run(({ store }) => {
        expect([store.digest(), start]).toEqual([digests.at(-1) ?? store.digest(), start]);
        for (let i = 0; i < 300; i++) store.set(`agents ${start}`).add(`agent ${i}`);
        store.increment('starts');
      });
      digests.push(store.digest());
    }
    const { store, found } = await run(() => undefined);
    expect([store.counter('starts').value(), found.damage, found.torn]).toEqual([starts, undefined, []]);
  });

  it('reports damage in a checkpoint, and begins with a new one', async () => {
    await run((machine) => fill(machine));
    await run(() => undefined);
    const [name = ''] = (await readdir(path)).filter((file) => file.endsWith('.journal')).sort();
    const file = await open(join(path, name), 'r+');
    await file.write('damage', 5000);
    await file.close();
    const { found, journal } = await run((machine) => machine.store.increment('calls'));
    expect(found.damage).toContain(`${name} is damaged after`);
    expect(journal.status.damage).toBe(found.damage);
    const { found: later, store } = await run(() => undefined);
    expect([later.damage, store.counter('calls').value()]).toEqual([undefined, 1]);
  });

  it.each([
    ['empty', (file: string) => truncate(file)],
    ['deleted', (file: string) => rm(file)],
  ])('reports that its checkpoint is %s, and begins with a new one', async (_, damage) => {
    for (let start = 0; start < 2; start++) await run(({ store }) => store.increment('calls'));
    const files = (await readdir(path)).filter((file) => file.endsWith('.journal')).sort();
    expect(files).toEqual(['000001.journal', '000002.journal']);
    await damage(join(path, '000001.journal'));
    const { found } = await run((machine) => machine.store.increment('new calls'));
    expect(found.damage).toMatch(/^the beginning of .*, or a file before it, is missing$/);
    const { found: later, store } = await run(() => undefined);
    expect([later.damage, store.counter('new calls').value()]).toEqual([undefined, 1]);
  });

  it('reports a damaged header of its checkpoint, although no sync mark follows', async () => {
    await run(({ store }) => store.increment('calls'));
    const file = await open(join(path, '000001.journal'), 'r+');
    await file.write('damage', 20);
    await file.truncate(100);
    await file.close();
    const { found } = await run(() => undefined);
    expect(found.damage).toBe('000001.journal is damaged after 0 of 100 bytes');
  });

  it('gets all writes of a program that ends without closing its node', async () => {
    const program = `
      import { createNode } from 'merganser';
      const node = await createNode({ data: process.argv[1], cluster: 'c' });
      node.store.increment('first');
      await node.durable('disk');
      for (let i = 0; i < 30_000; i++) node.store.increment('calls ' + i);`;
    await promisify(execFile)(process.execPath, ['--input-type=module', '--eval', program, path]);
    const { store } = await run(() => undefined);
    expect(store.counter('calls 0').value()).toBe(1);
  });

  it('describes an incomplete record at the end, which a loss of power leaves', async () => {
    await run(({ store }) => store.increment('calls'));
    const [name = ''] = (await readdir(path)).filter((file) => file.endsWith('.journal'));
    const file = await open(join(path, name), 'a');
    await file.write('torn');
    await file.close();
    const { found, store } = await run(() => undefined);
    expect([found.damage, found.torn]).toEqual([undefined, [`${name} ends with 4 bytes of an incomplete record`]]);
    expect(store.counter('calls').value()).toBe(1);
  });
});

describe('a checkpoint', () => {
  it('is written before the removed keys of the journal would need too much memory at the next start', async () => {
    const disk = new FailingDisk(Random.seeded(1));
    const { store, journal } = await Machine.start(disk, { ghostBytes: 100_000 });
    const { replica } = store;
    for (let round = 0; round < 50; round++) {
      for (let i = 0; i < 100; i++) {
        store.register(`job ${round} ${i}`).set(1);
        store.delete(`job ${round} ${i}`);
      }
      await journal.save();
      replica.ghosts.collect(journal.encodedRemovals, journal.encodedRemovals);
    }
    await journal.close();
    expect((await Machine.start(disk)).store.replica.cells.end).toBeLessThan(1500);
  });

  it('is due after as many changes as without a restart in between', async () => {
    const disk = new FailingDisk(Random.seeded(1));
    const rewrite = async (machine: Machine): Promise<void> => {
      for (let i = 0; i < 6; i++) machine.store.register(`${i}`).set('x'.repeat(1000));
      await machine.settle();
    };
    const first = await Machine.start(disk, { checkpointBytes: 0 });
    first.store.register('constant').set('x'.repeat(3000));
    await rewrite(first);
    await rewrite(first);
    await first.journal.close();
    expect(await disk.names()).toEqual(['000001.journal']);
    await rewrite(await Machine.start(disk, { checkpointBytes: 0 }));
    expect(await disk.names()).toEqual(['000003.journal']);
  });

  it('is synced in parts, because the journal waits for each sync', async () => {
    const disk = new FailingDisk(Random.seeded(1));
    /** The bytes between two syncs. */
    const parts = [0];
    const create = disk.create.bind(disk);
    disk.create = async (name) => ({
      ...(await create(name)),
      append: async (pieces) => void parts.push(pieces.reduce((sum, { length }) => sum + length, parts.pop() ?? 0)),
      sync: async () => void parts.push(0),
    });
    const { store, journal } = await Machine.start(disk);
    for (let i = 0; i < 60; i++) store.register(`${i}`).set(new Uint8Array(500_000));
    await journal.close();
    expect(Math.max(...parts)).toBeLessThan(20e6);
  });

  it('does not delay new writes while the earlier files are removed', async () => {
    const disk = new FailingDisk(Random.seeded(1));
    const machine = await Machine.start(disk, { checkpointBytes: 0 });
    const remove = vi.spyOn(disk, 'remove').mockReturnValue(new Promise(() => undefined));
    while (remove.mock.calls.length === 0) {
      fill(machine, 100);
      await machine.settle();
    }
    machine.store.increment('calls');
    await machine.settle();
    expect(machine.journal.synced.covers(machine.store.replica.vv)).toBe(true);
  });
});

it('a journal writes the changes that arrive during a run, without a further step', async () => {
  const timers = new ManualTimers();
  const { store, journal } = await Machine.start(new FailingDisk(Random.seeded(1)), { timers });
  store.increment('calls');
  await journal.save();
  for (let i = 0; i < 2; i++) {
    store.increment('calls');
    journal.step();
  }
  await vi.waitFor(() => {
    timers.pass(1000);
    expect(journal.synced.covers(store.replica.vv)).toBe(true);
  });
});

describe('a journal of an application that writes in long turns', () => {
  itAtSize('is at most a few turns behind', async () => {
    let now = 0;
    const machine = await Machine.start(new FailingDisk(Random.seeded(1)), { now: () => (now += 4) });
    const { store, journal } = machine;
    const behind: number[] = [];
    for (let turn = 0; turn < 40; turn++) {
      for (let i = 0; i < 4000; i++) store.increment(`calls ${turn} ${i}`);
      now += 500;
      await machine.turn();
      behind.push((store.dot - journal.synced.get(store.replica.self)) / 4000);
    }
    expect(Math.max(...behind.slice(10))).toBeLessThan(10);
  });

  it('completes a checkpoint, which keeps all tombstones in memory meanwhile', async () => {
    let now = 0;
    const options = { now: () => (now += 4), checkpointBytes: 0 };
    const machine = await Machine.start(new FailingDisk(Random.seeded(1)), options);
    const { store, journal } = machine;
    let turns = '';
    for (let turn = 0; turn < 14; turn++) {
      for (let i = 0; i < 6000; i++) store.increment(`calls ${turn} ${i}`);
      now += 500;
      await machine.turn();
      turns += journal.status.checkpoint === undefined ? '-' : 'C';
    }
    // The first checkpoint is that of the empty folder. The second one runs beside the writes.
    expect(turns).toMatch(/^C-+C+-/);
  });
});

describe('a checkpoint', () => {
  it('begins at another time at each node, and never later than is due', async () => {
    const checkpointBytes = 40_000;
    const sizes: number[] = [];
    for (const node of ['eu', 'us', 'ap']) {
      const machine = await Machine.start(new FailingDisk(Random.seeded(1)), { node, checkpointBytes });
      await machine.settle();
      let bytes = 0;
      for (let i = 0; machine.journal.status.checkpoint === undefined; i++) {
        bytes = machine.journal.status.bytes;
        machine.store.register('state').set(`${i}`.repeat(100).slice(0, 100));
        await machine.journal.save();
      }
      sizes.push(bytes);
    }
    const [first = 0, second = 0, third = 0] = sizes.sort((a, b) => a - b);
    expect(Math.min(second - first, third - second)).toBeGreaterThan(500);
    expect([first > 0.75 * checkpointBytes, third < checkpointBytes + 200]).toEqual([true, true]);
  });

  it('is encoded in slices of a few hundred cells while the node has time to spare', async () => {
    const start = 1e9;
    let now = start;
    const machine = await Machine.start(new FailingDisk(Random.seeded(1)), { now: () => now, checkpointBytes: 0 });
    await machine.settle();
    fill(machine, 20_000);
    const tasks = vi.spyOn(background, 'add').mockReturnValue();
    await machine.journal.save();
    const encodeChunk = Reflect.get(BulkSend.prototype, 'encodeChunk');
    // Each cell takes two microseconds. Earlier tests may have left checkpoints running, whose cells do not count.
    const chunks = vi.spyOn(BulkSend.prototype, 'encodeChunk').mockImplementation(function (this: BulkSend, ...all) {
      if (this.startedAt >= start) now += all[3] / 500;
      return encodeChunk.apply(this, all);
    });
    const origin = performance.now() - start;
    const clock = vi.spyOn(performance, 'now').mockImplementation(() => origin + now);
    onTestFinished(() => [tasks, chunks, clock].forEach((spy) => spy.mockRestore()));
    // The scheduler of the process remembers real turns, also of other tests, and lengthens its slices after long ones.
    const idle = new Background();
    tasks.mockImplementation((task) => idle.add(task));
    const runsMs: number[] = [];
    while (machine.journal.status.checkpoint !== undefined) {
      const began = ++now;
      await machine.turn();
      runsMs.push(now - began);
    }
    // The last step has a whole slice, so that the checkpoint can end while clients write.
    expect([runsMs.length > 20, Math.max(...runsMs.slice(0, -1)) < 1]).toEqual([true, true]);
  });

  it('continues in the background, but ends only with the writes of the journal', async () => {
    const disk = new FailingDisk(Random.seeded(1));
    const machine = await Machine.start(disk, { checkpointBytes: 0 });
    const { store, journal } = machine;
    await machine.settle();
    fill(machine, 20_000);
    await journal.save();
    await machine.turn();
    // The timers of the journal do not fire here.
    await vi.waitFor(() => expect(journal.status.checkpoint).toBeGreaterThan(0.85));
    store.increment('calls 0');
    await journal.save();
    await machine.settle();
    expect(journal.status).toMatchObject({ checkpoint: undefined, problem: undefined });
    const restarted = (await Machine.start(disk.restarted())).store;
    expect([restarted.counter('calls 0').value(), restarted.replica.keyCounts.total]).toEqual([2, 20_000]);
  });

  it('continues a few long logs in the background', async () => {
    const machine = await Machine.start(new FailingDisk(Random.seeded(1)), { checkpointBytes: 0 });
    await machine.settle();
    for (let i = 0; i < 400; i++) machine.store.log(`calls ${i % 2}`, { cap: 200 }).append(`${i}`.padEnd(10_000));
    await machine.journal.save();
    await machine.turn();
    expect(machine.journal.status.checkpoint).toBeDefined();
    const chunks = vi.spyOn(BulkSend.prototype, 'encodeChunk');
    onTestFinished(() => chunks.mockRestore());
    // The timers of the journal do not fire here.
    await vi.waitFor(() => expect(chunks.mock.calls.length).toBeGreaterThan(2));
  });

  it('reports a read that fails in the background, and then begins again', async () => {
    const disk = new FailingDisk(Random.seeded(1));
    const machine = await Machine.start(disk, { checkpointBytes: 0 });
    const { journal } = machine;
    await machine.settle();
    fill(machine, 20_000);
    await journal.save();
    await machine.turn();
    const encodeChunk = Reflect.get(BulkSend.prototype, 'encodeChunk');
    const chunks = vi.spyOn(BulkSend.prototype, 'encodeChunk').mockImplementationOnce(function (...all) {
      encodeChunk.apply(this, all);
      throw new MerganserError('DISK_FAILED', 'cannot read a spilled value');
    });
    onTestFinished(() => chunks.mockRestore());
    await vi.waitFor(() => expect(chunks).toHaveBeenCalled());
    await machine.turn();
    expect(journal.status.problem).toContain('cannot read a spilled value');
    expect(await journal.save()).toBe(true);
    await machine.settle();
    expect((await Machine.start(disk.restarted())).store.replica.keyCounts.total).toBe(20_000);
  });
});

describe.each([false, true])('a journal while an import replaces a large key (has a file: %s)', (hasFile) => {
  /** Its clock throws if the journal keeps running without a turn of the event loop. */
  async function replacing(): Promise<{ disk: FailingDisk; machine: Machine; steps: Steps<void> }> {
    let callsInTurn = 0;
    const now = (): number => {
      if (callsInTurn++ === 0) setImmediate(() => (callsInTurn = 0));
      if (callsInTurn === 10_000) throw new Error('the journal has blocked the event loop');
      return 0;
    };
    const disk = new FailingDisk(Random.seeded(1));
    const machine = await Machine.start(disk, { now });
    if (hasFile) await machine.settle();
    const { store } = machine;
    for (let i = 0; i < 2500; i++) store.set('k').add(`${i}`);
    const steps = store.importKeys(true, false).add({ key: 'k', type: 'set', value: ['new'] });
    while (store.set('k').size() === 2500) steps.next();
    return { disk, machine, steps };
  }

  it('lets the import continue after a request to sync, and then syncs', async () => {
    const { machine, steps } = await replacing();
    const { journal, store } = machine;
    journal.requestSync();
    await machine.settle();
    expect(journal.status.problem).toBeUndefined();
    finish(steps);
    await machine.settle();
    expect(journal.synced.covers(store.replica.vv)).toBe(true);
  });

  it('has the new content after it is closed', async () => {
    const { disk, machine } = await replacing();
    await machine.journal.close();
    expect((await Machine.start(disk)).store.set('k').values()).toEqual(['new']);
  });
});

describe('a journal on a disk that fails', () => {
  it('reports the problem until all data is on the disk again', async () => {
    const disk = new FailingDisk(Random.seeded(1));
    let now = 0;
    const machine = await Machine.start(disk, { now: () => (now += 1) });
    const { store, journal } = machine;
    fill(machine);
    await machine.settle();
    disk.error = new Error('no space left');
    store.increment('calls');
    await machine.settle();
    expect(journal.status.problem).toBe('no space left');

    disk.error = undefined;
    now += 10_000;
    let checkpoints = 0;
    while (!journal.synced.covers(store.replica.vv)) {
      expect(journal.status.problem).toBe('no space left');
      if (journal.status.checkpoint !== undefined) checkpoints++;
      await machine.turn();
    }
    expect(checkpoints).toBeGreaterThan(0);
    expect(journal.status.problem).toBeUndefined();
  });

  it('reports a disk that does not answer, unless the process was busy itself', async () => {
    const disk = new FailingDisk(Random.seeded(1));
    let now = 0;
    const { store, journal } = await Machine.start(disk, { now: () => now });
    let answer = (): void => undefined;
    disk.silence = new Promise((resolve) => (answer = resolve));
    store.increment('calls');
    const saved = journal.save();
    now = 7000;
    expect(journal.status.problem).toBeUndefined();
    journal.step();
    expect(journal.status.problem).toBe('the disk has not answered for 7 s');
    answer();
    expect([await saved, journal.status.problem]).toEqual([true, undefined]);
  });

  it('continues in memory if the disk can be read but not written at the start', async () => {
    const disk = new FailingDisk(Random.seeded(1));
    const first = await Machine.start(disk);
    first.store.increment('calls', 3);
    await first.journal.close();
    disk.error = new Error('read-only');
    const { store, journal } = await Machine.start(disk);
    expect([store.counter('calls').value(), journal.status.problem]).toEqual([3, 'read-only']);
  });

  it('syncs everything that was written before a request, even if that takes several turns', async () => {
    let now = 0;
    const machine = await Machine.start(new FailingDisk(Random.seeded(1)), { fsync: 'off', now: () => (now += 4) });
    await machine.settle();
    fill(machine);
    machine.journal.requestSync();
    await machine.settle();
    expect(machine.journal.synced.covers(machine.store.replica.vv)).toBe(true);
  });

  it('syncs everything when it is closed', async () => {
    const machine = await Machine.start(new FailingDisk(Random.seeded(1)), { fsync: 'off' });
    await machine.settle();
    machine.store.increment('calls');
    await machine.settle();
    expect(machine.journal.synced.covers(machine.store.replica.vv)).toBe(false);
    await machine.journal.close();
    expect(machine.journal.synced.covers(machine.store.replica.vv)).toBe(true);
  });

  it('leaves no file open, and none behind, that it could not begin', async () => {
    const disk = new FailingDisk(Random.seeded(1));
    let open = 0;
    const create = disk.create.bind(disk);
    disk.create = async (name) => {
      const file = await create(name);
      open++;
      const append = (): Promise<void> => Promise.reject(new Error('no space left'));
      return { ...file, append, close: () => (open--, file.close()) };
    };
    const { journal } = await Machine.start(disk);
    expect([journal.status.problem, open, await disk.names()]).toEqual(['no space left', 0, []]);
  });

  it('writes everything when it is closed after the disk has recovered', async () => {
    const disk = new FailingDisk(Random.seeded(1));
    const machine = await Machine.start(disk);
    const { store, journal } = machine;
    disk.error = new Error('no space left');
    store.increment('calls');
    await machine.settle();
    disk.error = undefined;
    await journal.close();
    const again = await Machine.start(disk);
    expect(again.store.counter('calls').value()).toBe(1);
  });
});

describe('a program that writes all the time', () => {
  it('makes no step of a checkpoint long when it is ahead of it', () => {
    const { store } = new Machine(new FailingDisk(Random.seeded(1)));
    for (let i = 0; i < 100_000; i++) store.increment(`${i}`);
    const writer = new JournalWriter(store.replica);
    writer.next(0);
    for (let i = 0; i < 100_000; i++) store.increment(`${i}`);
    const visited = vi.spyOn(store.replica.cells, 'exists');
    const steps: number[] = [];
    while (!writer.isComplete) {
      visited.mockClear();
      writer.next(0);
      steps.push(visited.mock.calls.length);
    }
    expect(Math.max(...steps)).toBeLessThan(25_000);
    expect(writer.top.covers(store.replica.vv)).toBe(true);
  });
});

describe('reading a data folder', () => {
  it('reserves memory for the keys that it has read, not for the size of later values', async () => {
    const disk = new FailingDisk(Random.seeded(1));
    const first = await Machine.start(disk);
    for (let i = 0; i < 4000; i++) {
      first.store.increment(`${i}`);
      if (i % 500 === 0) await first.journal.save();
    }
    await first.journal.save();
    for (let i = 0; i < 8; i++) first.store.register(`value ${i}`).set(new Uint8Array(500_000));
    await first.journal.close();
    const { cells } = (await Machine.start(disk)).store.replica;
    expect(cells.bytes - first.store.replica.cells.bytes).toBeLessThan(100_000);
  });

  it('lets the event loop serve others meanwhile, and reports its progress', async () => {
    const disk = new FailingDisk(Random.seeded(1));
    const first = await Machine.start(disk);
    fill(first);
    await first.journal.close();
    let now = 0;
    const machine = new Machine(disk, { now: () => (now += 10) });
    const seen: number[] = [];
    let next;
    const look = (): void => {
      seen.push(machine.recovery.progress);
      next = setImmediate(look);
    };
    const recovered = machine.recovery.run();
    look();
    await recovered.finally(() => clearImmediate(next));
    expect(seen.some((share) => share > 0 && share < 1)).toBe(true);
    expect(seen).toEqual(seen.toSorted((a, b) => a - b));
  });
});
