import { expect, it } from 'vitest';
import { CopyQueue } from '../../src/objects/blobs/copy-queue.js';

it.each([
  [32, 100],
  [1, 100 << 20],
])('a node copies %i blobs of %i bytes at a time, each once, also if copies fail', async (expected, size) => {
  let [begun, running, most] = [0, 0, 0];
  const queue = new CopyQueue(async () => {
    begun++;
    most = Math.max(most, ++running);
    await new Promise((resolve) => setImmediate(resolve));
    if (--running % 2 === 0) throw new Error('no node has the blob');
  });
  for (let n = 0; n < 200; n++) queue.add({ id: String(n % 100), size });
  await queue.attempted();
  expect([begun, running, most]).toEqual([100, 0, expected]);
});
