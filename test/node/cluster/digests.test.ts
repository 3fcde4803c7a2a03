import { expect, it, onTestFinished, vi } from 'vitest';
import { Digests } from '../../../src/node/cluster/digests.js';
import { Engine } from '../../../src/store/engine.js';
import { DigestRun } from '../../../src/store/replica/digests/exact-digest.js';

it('a failed digest leaves no listener behind, and does not fail the next one', async () => {
  const store = new Engine({ node: 'a', incarnation: 1, clock: Date.now });
  const digests = new Digests(store);
  const listeners = store.replica.onDrop.size;
  const step = vi.spyOn(DigestRun.prototype, 'step').mockImplementationOnce(() => {
    throw new Error('unreadable');
  });
  onTestFinished(() => step.mockRestore());
  await expect(digests.compute()).rejects.toThrow('unreadable');
  await expect(digests.compute()).resolves.toHaveProperty('digest');
  expect(store.replica.onDrop.size).toBe(listeners);
});
