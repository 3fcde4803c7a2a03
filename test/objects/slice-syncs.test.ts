import { type FileHandle, open } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { closeFailureOf } from '../../src/node/create-node.js';
import { Journal } from '../../src/node/storage/journal.js';
import { DiskTier } from '../../src/objects/slices/disk-tier.js';
import { MAX_UNSYNCED, SliceSyncs, type SyncOptions } from '../../src/objects/slices/slice-syncs.js';
import { aNode, urlOf } from '../node/nodes.js';
import { bytesOf, inChunks, plain, testFolder } from './an-object-store.js';

const BYTES = bytesOf(50_000);
const nameOf = (n: number): string => `${String(n).repeat(32)}.0`;

/** Returns a mock that is called for each sync of a slice. No other file is as large. */
async function watchSyncs() {
  const file = await open(import.meta.filename);
  await file.close();
  const synced = vi.fn<() => Promise<void>>();
  const spy = vi.spyOn(Object.getPrototypeOf(file) as FileHandle, 'datasync');
  spy.mockImplementation(async function (this: FileHandle) {
    if ((await this.stat()).size >= BYTES.length) await synced();
  });
  onTestFinished(() => spy.mockRestore());
  return synced;
}

async function aDisk(options: SyncOptions): Promise<DiskTier> {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  onTestFinished(() => void vi.useRealTimers());
  return DiskTier.open(join(await testFolder(), 'objects'), 1e9, 100, options);
}

it.each(['always', '1s', 'off'] as const)('both copies of an object follow the policy %s', async (fsync) => {
  const synced = await watchSyncs();
  const a = await aNode({ node: 'a', fsync, data: await testFolder() });
  const b = await aNode({ node: 'b', fsync, data: await testFolder(), join: [urlOf(a)] });
  await b.objects.buckets.create('box');
  await b.objects.put('box', 'k', inChunks(BYTES), plain);
  if (fsync !== 'always') await Promise.all([a.close(), b.close()]);
  // A round can repeat a sync that is in progress.
  expect(Math.min(2, synced.mock.calls.length)).toBe(fsync === 'off' ? 0 : 2);
});

it('kept slices are synced in the background, and again after a failure', async () => {
  const [synced, onFailure] = [await watchSyncs(), vi.fn<() => void>()];
  const disk = await aDisk({ fsync: '1s', onFailure });
  for (const n of [0, 1, 2, 3]) await disk.write(nameOf(n), BYTES, n < 2 ? 'kept' : 'cached');
  await disk.delete(nameOf(1));
  disk.keep(nameOf(2));
  expect(synced).not.toHaveBeenCalled();
  synced.mockRejectedValueOnce(new Error('EIO'));
  await new Promise<void>((resolve) => {
    onFailure.mockImplementation(resolve);
    vi.advanceTimersByTime(1000);
  });
  expect([synced.mock.calls.length, vi.getTimerCount()]).toEqual([2, 1]);
  await disk.close();
  expect([synced.mock.calls.length, vi.getTimerCount()]).toEqual([3, 0]);
});

it('with the policy always, a cached slice is synced once before it is confirmed as kept', async () => {
  const synced = await watchSyncs();
  const disk = await aDisk({ fsync: 'always' });
  await disk.write(nameOf(0), BYTES, 'cached');
  for (let i = 0; i < 2; i++) {
    expect(synced).toHaveBeenCalledTimes(i);
    disk.keep(nameOf(0));
    await disk.syncIfDue(nameOf(0));
  }
  expect(synced).toHaveBeenCalledOnce();
});

it('the syncs for which writes wait leave a thread to the journal', async () => {
  const disk = await aDisk({ fsync: 'always' });
  const names = [0, 1, 2, 3, 4].map(nameOf);
  for (const name of names) await disk.write(name, BYTES, 'cached');
  const sync = vi.spyOn(SliceSyncs.prototype, 'sync').mockResolvedValue();
  onTestFinished(() => sync.mockRestore());
  for (const name of names) disk.keep(name);
  const synced = Promise.all(names.map((name) => disk.syncIfDue(name)));
  expect(sync).toHaveBeenCalledTimes(3);
  await synced;
  expect(sync).toHaveBeenCalledTimes(5);
});

it('a stop closes the journal without waiting for the slices', async () => {
  const node = await aNode({ data: await testFolder() });
  const journal = vi.spyOn(Journal.prototype, 'close');
  const slices = vi.spyOn(SliceSyncs.prototype, 'close');
  onTestFinished(() => void vi.restoreAllMocks());
  await node.close();
  expect(journal).toHaveBeenCalledBefore(slices);
});

it('a stop fails if the disk does not sync the slices', async () => {
  (await watchSyncs()).mockRejectedValue(new Error('EIO'));
  const node = await aNode({ data: await testFolder() });
  // With a second copy, the write does not wait for its sync.
  const other = await aNode({ join: [urlOf(node)] });
  await other.objects.buckets.create('box');
  await other.objects.put('box', 'k', inChunks(BYTES), plain);
  await node.close();
  expect(closeFailureOf(node)).toMatchObject({ code: 'DISK_FAILED' });
});

it('writes wait for their sync once the disk has fallen behind', () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const syncs = new SliceSyncs({ fsync: '1s' });
  for (let i = 0; i < MAX_UNSYNCED; i++) syncs.add(`${i}`);
  expect(syncs.isDue('0')).toBe(false);
  syncs.add('next');
  expect(syncs.isDue('next')).toBe(true);
});
