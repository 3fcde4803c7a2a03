import { expect, it, vi } from 'vitest';
import { silentLog } from '../../src/node/runtime/log.js';
import { FolderBacking } from '../../src/objects/backing/folder.js';
import type { Objects } from '../../src/objects/objects.js';
import { aNode, atTheEnd, urlOf } from '../node/nodes.js';
import { bytesOf, inChunks, plain, read, testFolder } from '../objects/an-object-store.js';
import { run } from './run.js';

it('lists the changes that a backing store refuses, and discards only the version that has failed', async () => {
  const info = vi.fn();
  const node = await aNode({ objects: [`file://${await testFolder()}/box?write=unsafe`], log: { ...silentLog, info } });
  const objects = node.objects as Objects;
  const put = (key: string, seed: number) => objects.put('box', key, inChunks(bytesOf(10, seed)), plain);
  await put('a', 1);
  await vi.waitUntil(() => objects.status.uploads['box']!.waiting === 0);
  const write = vi.spyOn(FolderBacking.prototype, 'write').mockRejectedValue(new Error('forbidden'));
  atTheEnd(() => write.mockRestore());
  await Promise.all([put('a', 2), put('b\u001B', 2)]);
  await vi.waitUntil(() => objects.failedUploads().length === 2);

  const at = ['--at', urlOf(node)];
  const { out } = await run(['failed-uploads', ...at]);
  for (const line of [/box +"a" .*forbidden\n/, /box +"b\\u001b" .*forbidden\n/]) expect(out).toMatch(line);
  expect(await run(['discard-upload', 'box', 'a', '--yes', ...at])).toMatchObject({ code: 0 });
  expect(await read(objects, 'a')).toEqual(bytesOf(10, 1));
  expect(objects.failedUploads()).toMatchObject([{ key: 'b\u001B' }]);
  expect(info.mock.calls.flat()).toContainEqual(expect.objectContaining({ audit: 'discard-upload', key: 'a' }));

  await put('b\u001B', 3);
  expect(() => objects.discardUpload('box', 'b\u001B')).toThrow('no upload of the present version');
});
