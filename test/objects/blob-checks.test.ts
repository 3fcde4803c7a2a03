import { expect, it } from 'vitest';
import { BlobChecks } from '../../src/objects/blob-checks.js';
import { sliceName } from '../../src/objects/slices/slice.js';
import { bytesOf, md5, readAll } from './an-object-store.js';

it.each([
  ['counts a blob as correct if its stored slice is', true],
  ['checks a blob again if its stored slice is not', false],
])('%s the copy that was read ahead', async (_, isSame) => {
  const checks = new BlobChecks();
  const bytes = bytesOf(10);
  const blobs = ['1', '2'].map((digit) => ({ id: digit.repeat(32), size: bytes.length, md5: md5(bytes) }));
  async function* slices(): AsyncGenerator<Uint8Array, void, undefined> {
    checks.noteArrival(sliceName(blobs[1]!.id, 0), isSame ? bytes : Buffer.alloc(bytes.length));
    yield* [bytes, bytes];
  }
  await readAll(checks.check(blobs, slices(), () => Promise.resolve()));
  expect(blobs.map((blob) => checks.isCorrect(blob))).toEqual([true, isSame]);
});
