import { readdir, rename, rm, symlink, writeFile } from 'node:fs/promises';
import { expect, it, vi } from 'vitest';
import type { MerganserNode, NodeOptions } from '../../../src/node/index.js';
import { silentLog } from '../../../src/node/runtime/log.js';
import { FolderBacking } from '../../../src/objects/backing/folder.js';
import type { Objects } from '../../../src/objects/objects.js';
import { engineOf } from '../../../src/store/engine.js';
import { bytesOf, inChunks, md5, never, plain, testFolder } from '../../objects/an-object-store.js';
import { aNode, urlOf } from '../nodes.js';

/** A node that saves the collection `calls` in the bucket `box` within a folder. */
async function aNodeAt(folder: string, options: NodeOptions = {}): Promise<MerganserNode> {
  const node = await aNode({ objects: [`file://${folder}/box`], ...options });
  node.store.collection('calls', { backing: 'box' });
  return node;
}

function follow(node: MerganserNode): Promise<void> {
  return (node.objects as Objects).tick();
}

it.each(['saved', 'written again'])('a node without a cache keeps the object of a value %s in it', async (how) => {
  const folder = await testFolder();
  const first = await aNodeAt(folder, { node: 'a', cache: ['calls:'] });
  const caches = engineOf(first.store).replica.caches!;
  const holds = vi.spyOn(caches, 'isCacheKey').mockReturnValue(how === 'saved');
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

it.each(['running', 'stopped'])('a node refuses a bucket whose backing store only a %s member has', async (state) => {
  const first = await aNode({ node: 'a' });
  const { objects } = first;
  await objects.buckets.create('box');
  const second = await aNodeAt(await testFolder(), { node: 'b', join: [urlOf(first)] });
  await vi.waitUntil(() => first.members().length === 2);
  if (state === 'stopped') await second.close();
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

const FAILED = { code: 'BACKING_STORE_FAILED' };

/** A node that has saved the documents `a` and `b`. */
async function withSavedCalls(folder: string): Promise<MerganserNode> {
  const node = await aNodeAt(folder, { node: 'a' });
  for (const id of ['a', 'b']) node.store.collection('calls').set(id, { n: 1 });
  await node.backing('calls').save();
  return node;
}

it('nodes with different stores report that, and lose no document by loading it', async () => {
  const first = await withSavedCalls(await testFolder());
  const second = await aNodeAt(await testFolder(), { node: 'b', join: [urlOf(first)] });
  await expect(second.backing('calls').fresh('a')).rejects.toMatchObject(FAILED);
  await second.backing('calls').save('a');
  await first.waitFor(second.store.token());
  await vi.waitFor(async () => {
    await follow(first);
    expect(first.status().problems.join()).toContain('BACKING_STORE_FAILED: "calls:a" was saved at another address');
  });
  await expect(first.backing('calls').fresh('a')).rejects.toMatchObject(FAILED);
  await first.backing('calls').save();
  expect(await first.backing('calls').fresh('a')).toEqual({ n: 1 });
  expect(first.status().objects.storeProblem).toBeUndefined();
});

it('a node with another address of the same store loads a deletion', async () => {
  const folder = await testFolder();
  const first = await withSavedCalls(folder);
  await symlink(folder, `${folder}/link`);
  await rm(`${folder}/box/calls%2Fa%2Ejson`);
  const second = await aNodeAt(`${folder}/link`, { node: 'b', join: [urlOf(first)] });
  await follow(second);
  expect(await second.backing('calls').fresh('a')).toBeUndefined();
  expect(second.status().objects.storeProblem).toBeUndefined();
});

/** Writes the document `c` as another program would. */
async function writeForeign(folder: string, n: number): Promise<void> {
  const bytes = Buffer.from(`{ "n": ${n} }`);
  const part = { size: bytes.length, md5: md5(bytes), read: () => inChunks(bytes) };
  await new FolderBacking(`${folder}/box`).write('calls/c.json', [part], { headers: {}, signal: never });
}

it.each([true, false])('an object of another program proves a store only by its bytes (equal: %s)', async (isEqual) => {
  const [folder, other] = [await testFolder(), await testFolder()];
  await writeForeign(folder, 1);
  await writeForeign(other, isEqual ? 1 : 2);
  const first = await withSavedCalls(folder);
  await first.backing('calls').fresh('c');
  const second = await aNodeAt(other, { node: 'b', join: [urlOf(first)] });
  await second.backing('calls').fresh('c');
  const [{ status }] = await Promise.allSettled([second.backing('calls').fresh('a')]);
  expect(status).toBe(isEqual ? 'fulfilled' : 'rejected');
});

it('a damaged object of one address keeps no other address in doubt', async () => {
  const folder = await testFolder();
  for (const name of ['x', 'y']) await symlink(folder, `${folder}/${name}`);
  const first = await withSavedCalls(folder);
  first.store.collection('calls').set('c', { n: 1 });
  await first.backing('calls').save();
  const second = await aNodeAt(`${folder}/x`, { node: 'b', join: [urlOf(first)] });
  await second.backing('calls').save('a');
  await first.waitFor(second.store.token());
  await writeFile(`${folder}/box/calls%2Fa%2Ejson`, '');
  await rm(`${folder}/box/calls%2Fb%2Ejson`);
  const third = await aNodeAt(`${folder}/y`, { node: 'c', join: [urlOf(first)] });
  await follow(third);
  expect(await third.backing('calls').fresh('b')).toBeUndefined();
});

it('a folder that has disappeared, or another one at its path, deletes no document', async () => {
  const folder = await testFolder();
  const node = await withSavedCalls(folder);
  await rename(`${folder}/box`, `${folder}/away`);
  await expect(node.backing('calls').fresh('a')).rejects.toMatchObject(FAILED);
  await expect(node.objects.put('box', 'x', inChunks(bytesOf(1)), plain)).rejects.toMatchObject(FAILED);
  await aNodeAt(folder);
  await expect(node.backing('calls').fresh('a')).rejects.toThrow('another address');
});

it('a node does not start without the parent of its backing folder', async () => {
  await expect(aNodeAt(`${await testFolder()}/typo`)).rejects.toMatchObject({ code: 'BAD_CONFIG' });
});
