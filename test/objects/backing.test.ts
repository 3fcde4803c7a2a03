import { randomUUID } from 'node:crypto';
import { link, mkdir, readdir, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { CreateBucketCommand } from '@aws-sdk/client-s3';
import { beforeAll, describe, expect, it } from 'vitest';
import { FolderBacking } from '../../src/objects/backing/folder.js';
import { S3Backing } from '../../src/objects/backing/s3.js';
import { backingContract } from '../../src/testing/contracts/backing.js';
import { bytesOf, inChunks, md5, never, testFolder } from './an-object-store.js';
import { type S3Server, startS3InNewFolder } from './minio.js';

let server: S3Server;

beforeAll(async () => {
  server = await startS3InNewFolder();
  return () => server.stop();
});

describe.each(
  Object.entries({
    S3: async () => {
      const bucket = `test-${randomUUID()}`;
      await server.client.send(new CreateBucketCommand({ Bucket: bucket }));
      return new S3Backing({ bucket, endpoint: server.endpoint, region: undefined });
    },
    folder: async () => new FolderBacking(join(await testFolder(), 'box')),
  }),
)('the backing store %s', (_, open) => {
  it.each(backingContract(open))('$law', async ({ check }) => {
    await expect(check()).resolves.toBeUndefined();
  });
});

it('keeps every key within the folder of the backing store, where other users cannot read it', async () => {
  const folder = await testFolder();
  const store = new FolderBacking(join(folder, 'box'));
  const bytes = bytesOf(5);
  const part = { size: 5, md5: md5(bytes), read: () => inChunks(bytes) };
  const keys = ['..', '../../a', '/etc/passwd', '.', 'a', 'a/', 'a/b', '~new-x', 'C:\\a', 'é'.repeat(512)];
  for (const key of keys) await store.write(key, [part], { headers: {}, signal: never });
  const { objects } = await store.list({ prefix: '', delimiter: '', after: '', limit: 99 });
  expect(objects.map(({ key }) => key).toSorted()).toEqual(keys.toSorted());
  expect(await readdir(folder)).toEqual(['box']);
  for (const name of await readdir(folder, { recursive: true }))
    expect([name, (await stat(join(folder, name))).mode & 0o077]).toEqual([name, 0]);
});

it('lists no files of other programs in a folder', async () => {
  const folder = await testFolder();
  const store = new FolderBacking(folder);
  const bytes = bytesOf(5);
  await store.write('a.txt', [{ size: 5, md5: md5(bytes), read: () => inChunks(bytes) }], {
    headers: {},
    signal: never,
  });
  await mkdir(join(folder, 'trash'));
  for (const name of ['.DS_Store', '._img%2Fa', 'trash/img%2Fa']) await writeFile(join(folder, name), 'x');
  const page = await store.list({ prefix: '', delimiter: '/', after: '', limit: 1 });
  expect(page).toEqual({ objects: [expect.objectContaining({ key: 'a.txt' })], prefixes: [] });
});

it('neither serves, replaces nor deletes the object of another key in a folder that ignores case', async () => {
  const folder = join(await testFolder(), 'box');
  const store = new FolderBacking(folder);
  const bytes = bytesOf(5);
  const parts = [{ size: 5, md5: md5(bytes), read: () => inChunks(bytes) }];
  const etag = await store.write('a', parts, { headers: {}, signal: never });
  // Both names lead to one file, on any file system.
  await stat(join(folder, 'A')).catch(() => link(join(folder, 'a'), join(folder, 'A')));
  expect(await store.read('A', 0, undefined)).toBeUndefined();
  expect((await store.list({ prefix: 'A', delimiter: '', after: '', limit: 9 })).objects).toEqual([]);
  for (const condition of [{}, { ifNoneMatch: ['*'] }, { ifMatch: [etag] }])
    await expect(store.write('A', parts, { headers: {}, signal: never, ...condition })).rejects.toThrow('only in case');
  for (const condition of [undefined, etag]) await store.delete('A', never, condition);
  expect((await stat(join(folder, 'A'))).ino).toBe((await stat(join(folder, 'a'))).ino);
});

it('sends S3 no key that a server could resolve to another bucket or key', async () => {
  const store = new S3Backing({ bucket: 'box', endpoint: server.endpoint, region: undefined });
  for (const key of ['../other/secret', 'a/../../other/secret', './a', '/a'])
    await expect(store.info(key, never)).rejects.toMatchObject({ code: 'BAD_KEY' });
});
