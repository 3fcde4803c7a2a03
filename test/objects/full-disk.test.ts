import * as files from 'node:fs/promises';
import { expect, it, vi } from 'vitest';
import { DiskTier } from '../../src/objects/slices/disk-tier.js';
import { bytesOf, testFolder } from './an-object-store.js';

vi.mock('node:fs/promises', { spy: true });

it('the disk tier leaves a tenth of the file system free, except for slices that it must keep', async () => {
  const disk = await DiskTier.open(await testFolder(), Number.POSITIVE_INFINITY);
  vi.mocked(files.statfs).mockImplementation(
    async () => ({ bsize: 1, blocks: 1000, bavail: 1000 - disk.bytes }) as never,
  );
  const write = (n: number, retention: 'cached' | 'kept'): Promise<boolean> =>
    disk.write(`${String(n).repeat(32)}.0`, bytesOf(320), retention);
  for (const n of [0, 1, 2]) expect(await write(n, 'cached')).toBe(true);
  expect(disk.bytes).toBe(640);
  for (const n of [3, 4]) await write(n, 'kept');
  expect([await write(5, 'cached'), await write(6, 'kept'), disk.bytes]).toEqual([false, true, 960]);
});
