/** A start that outlasts the node's timers, fails, or is killed leaves the data as it was. */
import { cp, readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, vi } from 'vitest';
import { createNode } from '../../../src/node/index.js';
import { realTimers } from '../../../src/node/runtime/timers.js';
import { Folder } from '../../../src/node/storage/disk.js';
import { Recovery } from '../../../src/node/storage/recovery.js';
import { Random } from '../../../src/testing/random.js';
import { aClient, aFolder, aNode, atTheEnd, urlOf } from '../nodes.js';
import { FailingDisk } from './failing-disk.js';
import { Machine } from './machine.js';

const GRACE_MS = 543_210;

function spyOn(object, method) {
  const spy = vi.spyOn(object, method);
  atTheEnd(() => spy.mockRestore());
  return spy;
}

function beforeRecovery(work) {
  const run = Reflect.get(Recovery.prototype, 'run');
  const spy = vi.spyOn(Recovery.prototype, 'run').mockImplementation(function (this: Recovery) {
    work();
    return run.call(this);
  });
  atTheEnd(() => spy.mockRestore());
}

it.each([
  [1, 1],
  [2, 2],
  [1, 2],
])('keeps all calls if loading outlasts the grace period, from %i to %i partitions', async (from, partitions) => {
  const data = await aFolder();
  const first = await aNode({ data, partitions: from });
  first.storeOf('calls').increment('calls', 500);
  await first.close();
  const after = spyOn(realTimers, 'after');
  beforeRecovery(() => {
    for (const [ms, task] of after.mock.calls.splice(0)) if (ms === GRACE_MS) task();
  });
  for (let start = 0; start < 2; start++) {
    const node = await aNode({ data, partitions, repartition: partitions > from, graceMs: GRACE_MS });
    expect(node.storeOf('calls').counter('calls').value()).toBe(500);
    expect(node.storage).toMatchObject({ problem: undefined, damage: undefined });
    await node.close();
  }
});

it('arms no timer before it has loaded, and begins the grace period when it serves', async () => {
  const [data, copy] = [await aFolder(), await aFolder()];
  const first = await aNode({ data });
  await (await aClient(urlOf(first))).gauge('lines').set(3);
  await first.durable('disk');
  // Without this file, the copy would start under another generated name.
  await vi.waitFor(() => readFile(join(data, 'members')));
  await cp(data, copy, { recursive: true, filter: (file) => /\.journal$|members$/.test(file) || file === data });
  const after = spyOn(realTimers, 'after');
  const graceTimers = () => after.mock.calls.filter(([ms]) => ms === GRACE_MS);
  let early;
  beforeRecovery(() => (early = graceTimers()));
  const node = await aNode({ data: copy, graceMs: GRACE_MS });
  await node.ready();
  expect([early, node.store.gauge('lines').value()]).toEqual([[], 3]);
  for (const [, task] of graceTimers()) task();
  expect(node.store.gauge('lines').value()).toBe(0);
});

it('stops its driver if the start fails after loading', async () => {
  const data = await aFolder();
  const first = await aNode({ data });
  await first.close();
  const joining = spyOn(Object.getPrototypeOf(first), 'join').mockRejectedValue(new Error('no route'));
  await expect(createNode({ data, join: ['ws://127.0.0.1:1'] })).rejects.toThrow('no route');
  expect(joining.mock.contexts[0].parts.driver.isStopped).toBe(true);
});

it('keeps all data, at whichever operation of a start the power fails', async () => {
  const disk = new FailingDisk(Random.seeded(1));
  const first = await Machine.start(disk);
  await first.settle();
  first.store.increment('calls', 500);
  await first.journal.close();
  for (let left = 0, isThrough = false; !isThrough; left++) {
    const failing = Object.assign(disk.restarted(), { left });
    await (await Machine.start(failing, { checkpointBytes: 0 })).settle();
    isThrough = failing.left > 0;
    const { store, found } = await Machine.start(failing.restarted());
    expect([store.counter('calls').value(), found.damage]).toEqual([500, undefined]);
  }
});

async function inFolder(path, work, options = {}) {
  const folder = await Folder.open(path);
  const machine = await Machine.start(folder, options);
  await work(machine, folder);
  await machine.journal.close();
  await folder.close();
}

const count = ({ store }) => store.increment('calls');

it('never renames a file over a journal', async () => {
  const path = await aFolder();
  await inFolder(path, count);
  await writeFile(join(path, 'other'), '');
  await inFolder(path, (_, folder) => expect(folder.rename('other', '000001.journal')).rejects.toThrow('invariant'));
  await inFolder(path, ({ store }) => expect(store.counter('calls').value()).toBe(1));
});

it('deletes no journal for a checkpoint that lacks its writes', async () => {
  const disk = new FailingDisk(Random.seeded(1));
  const { store, journal } = await Machine.start(disk);
  store.increment('calls', 500);
  await journal.save();
  disk.error = new Error('broken');
  store.increment('calls');
  await journal.save();
  disk.error = undefined;
  const { vv } = store.replica;
  spyOn(vv, 'clone').mockImplementation(() => Reflect.construct(vv.constructor, []));
  await vi.waitFor(async () => {
    await journal.save();
    journal.step();
    expect(journal.status.problem).toContain('a checkpoint has all writes');
  });
  expect((await Machine.start(disk.restarted())).store.counter('calls').value()).toBe(500);
});

it.each([
  ['that replaces it', 0, []],
  ['that is damaged', 300, ['000001.damaged']],
])('at a start, deletes or keeps the journal before a checkpoint %s', async (_, cutAt, kept) => {
  const path = await aFolder();
  const first = join(path, '000001.journal');
  await inFolder(path, ({ store }) => store.register('note').set('x'.repeat(1000)));
  const bytes = await readFile(first);
  const compact = (machine) =>
    vi.waitFor(async () => {
      machine.store.register('more').set('y'.repeat(5000));
      await machine.journal.save();
      expect(await readdir(path)).not.toContain('000001.journal');
    });
  await inFolder(path, compact, { checkpointBytes: 0 });
  const checkpoint = join(
    path,
    (await readdir(path)).find((name) => name.endsWith('.journal'))!,
  );
  if (cutAt > 0) await writeFile(checkpoint, (await readFile(checkpoint)).subarray(0, cutAt));
  await writeFile(first, bytes);
  await inFolder(path, count);
  expect((await readdir(path)).filter((name) => name.startsWith('000001'))).toEqual(kept);
});
