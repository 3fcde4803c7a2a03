import { expect, it, vi } from 'vitest';
import { BlobChecks, type SliceCheck } from '../../src/objects/blobs/blob-checks.js';
import { SLICE_BYTES } from '../../src/objects/slices/slice.js';
import { bytesOf, md5, never } from './an-object-store.js';

const origin = {
  partSizes: () => Promise.resolve(undefined),
  storedSize: () => Promise.resolve(undefined),
  discard: () => Promise.resolve(),
  maxVerifiedBytes: 0,
  signal: never,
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

/** Begins the checks of three ranges of one blob. No slice arrives before a function in `reads` is called. */
function threeRanges() {
  const checks = new BlobChecks();
  const slices = [bytesOf(SLICE_BYTES), bytesOf(1)];
  const blob = { id, size: SLICE_BYTES + 1, md5: md5(Buffer.concat(slices)) };
  const reads: ((error?: Error) => void)[] = [];
  async function* readFrom(first: number, check: SliceCheck): AsyncGenerator<void> {
    await new Promise<void>((resolve, reject) => reads.push((error) => (error ? reject(error) : resolve())));
    for (const [index, bytes] of slices.entries()) if (index >= first) yield check(index, bytes);
  }
  const readers = [1, 2, 3].map(() => new AbortController());
  const results = readers.map(({ signal }) =>
    checks.checkFor(blob, false, { ...origin, maxVerifiedBytes: blob.size, signal, readFrom })!(1, slices[1]!).then(
      () => 'correct',
      ({ name }: Error) => name,
    ),
  );
  return { reads, readers, results };
}

it.each([undefined, new RangeError('down')])(
  'reads a blob once for all its ranges, with the error %s',
  async (failure) => {
    const { reads, results } = threeRanges();
    expect(reads).toHaveLength(1);
    reads[0]!(failure);
    expect(new Set(await Promise.all(results))).toEqual(new Set([failure?.name ?? 'correct']));
  },
);

it('verifies a range although the other readers leave', async () => {
  const { reads, readers, results } = threeRanges();
  readers[1]!.abort();
  expect(await results[1]).toBe('AbortError');
  readers[0]!.abort();
  reads[0]!(readers[0]!.signal.reason as Error);
  await vi.waitUntil(() => reads.length === 2, { interval: 1 });
  reads[1]!();
  expect(await Promise.all(results)).toEqual(['AbortError', 'AbortError', 'correct']);
});
