import { readdir } from 'node:fs/promises';
import { expect, it, vi } from 'vitest';
import type { MerganserNode, NodeOptions } from '../../src/node/index.js';
import type { Objects } from '../../src/objects/objects.js';
import { engineOf } from '../../src/store/engine.js';
import { testFolder } from '../objects/an-object-store.js';
import { aNode, urlOf } from './nodes.js';

/** A node that saves the collection `calls` in the bucket `box` within a folder. */
async function aNodeAt(folder: string, options: NodeOptions = {}): Promise<MerganserNode> {
  const node = await aNode({ objects: [`file://${folder}/box`], ...options });
  node.store.collection('calls', { backing: 'box' });
  return node;
}

function follow(node: MerganserNode): Promise<void> {
  return (node.objects as Objects).follow();
}

it.each(['saved', 'written again'])('a node without a cache keeps the object of a value %s in it', async (how) => {
  const folder = await testFolder();
  const first = await aNodeAt(folder, { node: 'a', cache: ['calls:'] });
  const caches = engineOf(first.store).replica.caches!;
  const holds = vi.spyOn(caches, 'holds').mockReturnValue(how === 'saved');
  first.store.register('calls:a').set(1);
  await first.backing('calls').save();
  holds.mockRestore();
  if (how === 'written again') {
    first.store.delete('calls:a');
    first.store.register('calls:a').set(1);
    await follow(first);
  }
  caches.evict();
  const second = await aNodeAt(folder, { node: 'b', join: [urlOf(first)] });
  expect(second.store.register('calls:a').get()).toBeUndefined();
  await second.backing('calls').save();
  expect(await readdir(`${folder}/box`)).toHaveLength(1);
});
