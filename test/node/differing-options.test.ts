import { readdir } from 'node:fs/promises';
import { expect, it, vi } from 'vitest';
import type { MerganserNode, NodeOptions } from '../../src/node/index.js';
import { silentLog } from '../../src/node/log.js';
import type { Objects } from '../../src/objects/objects.js';
import { engineOf } from '../../src/store/engine.js';
import { bytesOf, inChunks, plain, testFolder } from '../objects/an-object-store.js';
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

it('a node refuses a bucket whose backing store only another member has', async () => {
  const first = await aNode({ node: 'a' });
  const { objects } = first;
  await objects.buckets.create('box');
  await aNodeAt(await testFolder(), { node: 'b', join: [urlOf(first)] });
  await vi.waitUntil(() => first.members().length === 2);
  for (const request of [
    () => objects.open('box', 'a'),
    () => objects.delete('box', 'a'),
    () => objects.put('box', 'a', inChunks(bytesOf(1)), { ...plain, ifNoneMatch: ['*'] }),
    () => objects.list('box', { prefix: '', delimiter: '', after: '', limit: 1 }),
    () => objects.buckets.find('box'),
    () => objects.buckets.create('box'),
    () => objects.buckets.delete('box'),
  ])
    await expect(request()).rejects.toMatchObject({ code: 'BACKING_STORE_FAILED' });
  await objects.buckets.create('other');
  await (objects as Objects).maintain(0);
});

it.each([
  [{ ttl: { '': 1000 } }, true],
  [{ cache: [''] }, true],
  [{ ttl: { a: 1000 }, cache: ['a'] }, false],
])('a node with %j warns of an empty prefix: %s', async (options, warns) => {
  const warnings: string[] = [];
  await aNode({ ...options, log: { ...silentLog, warn: (_, message) => void warnings.push(message) } });
  expect(warnings.join().includes('empty beginning')).toBe(warns);
});
