import { expect, it } from 'vitest';
import { BlobChecks, type SliceCheck } from '../../src/objects/blob-checks.js';
import { SLICE_BYTES } from '../../src/objects/slices/slice.js';
import { bytesOf, md5 } from './an-object-store.js';

const origin = {
  partSizes: () => Promise.resolve(undefined),
  discard: () => Promise.resolve(),
  maxVerifiedBytes: 0,
  readFrom: () => expect.unreachable(),
};
const id = '1'.repeat(32);

it('counts only the copy of a slice as correct that has passed the check', async () => {
  const checks = new BlobChecks();
  const bytes = bytesOf(10);
  const blob = { id, size: bytes.length, md5: md5(bytes) };
  await checks.checkFor(blob, true, origin)!(0, bytes);
  expect([bytes, Buffer.alloc(10)].map((copy) => checks.isCorrect(blob, copy))).toEqual([true, false]);
});

it.each(['before', 'after'])('refuses another copy of a slice %s a faster reader has ended', async (moment) => {
  const checks = new BlobChecks();
  const [first, last] = [bytesOf(SLICE_BYTES), bytesOf(1)];
  const blob = { id, size: SLICE_BYTES + 1, md5: md5(Buffer.concat([first, last])) };
  const [fast, slow] = [1, 2].map(() => checks.checkFor(blob, true, origin)) as [SliceCheck, SliceCheck];
  await fast(0, first);
  if (moment === 'after') await fast(1, last);
  await expect(slow(0, Buffer.alloc(SLICE_BYTES))).rejects.toMatchObject({ code: 'BAD_CHECKSUM' });
});
