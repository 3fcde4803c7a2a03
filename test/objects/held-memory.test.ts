import { expect, it } from 'vitest';
import { joinSlices } from '../../src/objects/blobs/join-slices.js';
import { heldBytes, SliceReaders } from '../../src/objects/blobs/held-memory.js';
import { SLICE_BYTES } from '../../src/objects/slices/slice.js';

it('readers hold a share of the slices that the node does not keep in memory, until they end', async () => {
  const [slice, last] = [Buffer.alloc(SLICE_BYTES), Buffer.alloc(1000)];
  const size = slice.length + last.length;
  let isInMemory = false;
  const readers = new SliceReaders(() => isInMemory);
  const [first, second] = [new AbortController().signal, new AbortController().signal];
  const begin = async (signal: AbortSignal): Promise<AsyncGenerator> => {
    const read = (_: unknown, index: number): Promise<Buffer> => Promise.resolve(index === 0 ? slice : last);
    const bytes = joinSlices([{ id: 'a', size }], 0, size, signal, read, readers);
    await bytes.next();
    return bytes;
  };
  await begin(first);
  expect(heldBytes(first)).toBe(size);
  const reader = await begin(second);
  expect([heldBytes(first), heldBytes(second)]).toEqual([size / 2, size / 2]);
  await reader.return(undefined);
  expect([heldBytes(first), heldBytes(second)]).toEqual([size, 0]);
  isInMemory = true;
  expect(heldBytes(first)).toBe(0);
});
