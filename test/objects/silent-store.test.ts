import { expect, it, vi } from 'vitest';
import type { BackingStore } from '../../src/objects/backing/backing-store.js';
import type { Objects } from '../../src/objects/objects.js';
import { aNode } from '../node/nodes.js';

vi.mock('../../src/node/memory/budgets.js', async (original) => ({
  ...(await original<object>()),
  backingRequestLimit: () => 100,
}));

it('a node refuses further reads while too many wait for a silent backing store', async () => {
  let answer = (): void => undefined;
  const silence = new Promise<undefined>((resolve) => (answer = () => resolve(undefined)));
  const read = vi.fn(() => silence);
  const store = { read, info: read, write: read, delete: read, list: read } as unknown as BackingStore;
  const node = await aNode({ objects: ['silent://box'], backingStores: { silent: () => store } });
  const objects = node.objects as Objects;
  node.store.collection('pages').configure({ backing: 'box' });
  const reads = Array.from({ length: 100 }, (_, i) => objects.open('box', `${i}`));
  await vi.waitFor(() => expect(read).toHaveBeenCalledTimes(100));
  await expect(objects.open('box', 'more')).rejects.toMatchObject({ code: 'OVER_BUDGET' });
  await expect(objects.collections.fresh('pages', 'home')).rejects.toMatchObject({ code: 'OVER_BUDGET' });
  answer();
  await Promise.all(reads);
  expect(await objects.open('box', 'more')).toBeUndefined();
});
