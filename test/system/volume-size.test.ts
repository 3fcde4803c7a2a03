import { expect, it } from 'vitest';
import { volumeSizeOf } from '../../src/system/volume-size.js';

it('counts blocks in frsize, and in bsize only where Node.js reports no other', () => {
  const volume = { bsize: 1 << 20, blocks: 10, bavail: 2 };
  expect(volumeSizeOf({ ...volume, frsize: 4096 })).toEqual({ totalBytes: 40_960, freeBytes: 8192 });
  expect(volumeSizeOf(volume)).toEqual({ totalBytes: 10 << 20, freeBytes: 2 << 20 });
  expect(volumeSizeOf({ ...volume, blocks: 0 })).toBeUndefined();
});
