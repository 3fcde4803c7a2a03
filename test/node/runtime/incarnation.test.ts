import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, vi } from 'vitest';
import { aNode, atTheEnd } from '../nodes.js';

it('a node continues after its previous incarnation if the clock was set back', async () => {
  const data = await mkdtemp(join(tmpdir(), 'merganser-'));
  atTheEnd(() => rm(data, { recursive: true }));
  const first = await aNode({ data, node: 'us' });
  const { incarnation } = first;
  await first.close();
  // Like another process, which does not remember the incarnations of this one.
  vi.resetModules();
  const { createNode } = await import('../../../src/node/index.js');
  const clock = vi.spyOn(Date, 'now').mockReturnValue(incarnation - 100 * 86_400_000);
  atTheEnd(() => clock.mockRestore());
  const second = await createNode({ data, node: 'us' });
  atTheEnd(() => second.close());
  expect(second.incarnation).toBe(incarnation + 1);
});
