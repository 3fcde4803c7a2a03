import { expect, it } from 'vitest';
import { volumeSizeOf } from '../../src/system/volume-size.js';

it('counts blocks in frsize, not in bsize', () => {
  const volume = { bsize: 1 << 20, frsize: 4096, blocks: 10, bavail: 2 };
  expect(volumeSizeOf(volume)).toEqual({ totalBytes: 40_960, freeBytes: 8192 });
  expect(volumeSizeOf({ ...volume, blocks: 0 })).toBeUndefined();
});
