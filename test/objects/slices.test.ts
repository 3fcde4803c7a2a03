/** Tests slices that are read or written twice. */
import { expect, it, vi } from 'vitest';
import { ALONE, Copies } from '../../src/objects/blobs/copies.js';
import { seal, sliceName } from '../../src/objects/slices/slice.js';
import { Slices } from '../../src/objects/slices/slices.js';

const BYTES = Buffer.from('slice');
const BLOB = { id: '0'.repeat(32), size: BYTES.length };
const NAME = sliceName(BLOB.id, 0);

it.each(['near', 'far'])(
  'a search of all nodes finds a %s slice while only the owners are searched',
  async (holder) => {
    const transfer = vi.fn(() => Buffer.concat(seal(NAME, BYTES)));
    const cluster = {
      ...ALONE,
      others: () => ['near', 'far'].map((name) => ({ name, isNear: name === 'near' })),
      hasAddress: () => true,
      read: (node: string) => Promise.resolve(node === holder ? transfer() : undefined),
    };
    const copies = new Copies(cluster, 2, () => Promise.resolve());
    const searches = ['owners in this region', 'all nodes', 'all nodes'] as const;
    const results = await Promise.all(searches.map((search) => copies.read(BLOB, NAME, search)));
    expect(results).toEqual([holder === 'near' ? BYTES : undefined, BYTES, BYTES]);
    expect(transfer).toHaveBeenCalledOnce();
  },
);

it.each(['kept', 'cached'] as const)('full memory accepts a slice again, and retains a %s one', async (retention) => {
  const slices = new Slices({ disk: undefined, memoryBytes: 2 * BYTES.length, maxCached: 10 });
  await slices.write(sliceName(BLOB.id, 1), BYTES, retention);
  await slices.write(NAME, BYTES, 'kept');
  await slices.write(NAME, BYTES, 'kept');
  expect(slices.bytesInMemory).toBe(2 * BYTES.length);
});
