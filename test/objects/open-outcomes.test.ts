/** Conditional writes to MinIO whose outcome the node cannot know. */
import { randomUUID } from 'node:crypto';
import {
  CompleteMultipartUploadCommand,
  CreateBucketCommand,
  CreateMultipartUploadCommand,
  GetObjectCommand,
  ListObjectsV2Command,
  PutObjectCommand,
  type S3Client,
  UploadPartCommand,
} from '@aws-sdk/client-s3';
import { beforeAll, expect, it, onTestFinished } from 'vitest';
import { S3Backing } from '../../src/objects/backing/s3.js';
import { never } from './an-object-store.js';
import { anS3Client } from '../node/frontends/s3/clients.js';
import { aFolder, aNode } from '../node/nodes.js';
import { type S3Server, startS3InNewFolder } from './minio.js';
import { startProxy } from './proxy.js';

const Key = 'log/1.json';
let server: S3Server;

beforeAll(async () => {
  server = await startS3InNewFolder();
  return () => server.stop();
});

async function inFrontOfMinio() {
  const Bucket = `test-${randomUUID()}`;
  await server.client.send(new CreateBucketCommand({ Bucket }));
  const proxy = await startProxy(server.endpoint);
  onTestFinished(() => proxy.stop());
  const client = anS3Client(
    await aNode({ data: await aFolder(), objects: [`s3://${Bucket}?endpoint=${proxy.endpoint}`] }),
  );
  /** MinIO executes the next request that creates the object, and its answer is lost. */
  const loseAnswer = (): void => {
    proxy.head = (_, { method, url = '', socket }) => {
      if (url.includes('uploadId') ? method !== 'POST' : method !== 'PUT') return;
      proxy.head = () => undefined;
      socket.destroy();
    };
  };
  const read = async (from: S3Client) =>
    (await from.send(new GetObjectCommand({ Bucket, Key }))).Body!.transformToString();
  return { Bucket, proxy, client, loseAnswer, read };
}

function statusOf(request: Promise<unknown>): Promise<number> {
  return request.then(
    () => 200,
    (error) => error.$metadata.httpStatusCode,
  );
}

const WRITES = {
  'a short write': (client, Bucket, text, condition) =>
    client.send(new PutObjectCommand({ Bucket, Key, Body: text, ...condition })),
  'a long write': (client, Bucket, text, condition) =>
    client.send(new PutObjectCommand({ Bucket, Key, Body: text.padEnd(5 << 20), ...condition })),
  async 'an upload in parts'(client, Bucket, text, condition) {
    const { UploadId } = await client.send(new CreateMultipartUploadCommand({ Bucket, Key }));
    const Parts = [];
    for (const [i, Body] of [text.padEnd(5 << 20), ' '].entries()) {
      const { ETag } = await client.send(new UploadPartCommand({ Bucket, Key, UploadId, PartNumber: i + 1, Body }));
      Parts.push({ ETag, PartNumber: i + 1 });
    }
    const MultipartUpload = { Parts };
    return client.send(new CompleteMultipartUploadCommand({ Bucket, Key, UploadId, MultipartUpload, ...condition }));
  },
};

it.each(Object.entries(WRITES))('does not report %s as refused if it is stored', async (name, write) => {
  const { Bucket, client, loseAnswer, read } = await inFrontOfMinio();
  loseAnswer();
  expect(await statusOf(write(client, Bucket, 'first', { IfNoneMatch: '*' }))).toBe(503);
  // MinIO often resets the connection when it refuses a long body.
  const second = name === 'a long write' ? WRITES['a short write'] : write;
  expect(await statusOf(second(client, Bucket, 'second', { IfNoneMatch: '*' }))).toBe(412);
  expect((await read(server.client)).trim()).toBe('first');
});

it('recognises by its test at the start whether MinIO lets it write, and leaves nothing there', async () => {
  const Bucket = `test-${randomUUID()}`;
  await server.client.send(new CreateBucketCommand({ Bucket }));
  const test = (options = {}) =>
    new S3Backing({ bucket: Bucket, endpoint: server.endpoint, region: undefined, ...options }).testWrite(never);
  await test();
  expect((await server.client.send(new ListObjectsV2Command({ Bucket }))).KeyCount).toBe(0);
  await expect(test({ bucket: 'missing' })).rejects.toMatchObject({ name: 'NoSuchBucket' });
  const credentials = { accessKeyId: 'dummy', secretAccessKey: 'dummy' };
  await expect(test({ credentials })).rejects.toMatchObject({ name: 'InvalidAccessKeyId' });
});

it('serves no cached version that a write with a lost answer has replaced', async () => {
  const { Bucket, client, loseAnswer, read } = await inFrontOfMinio();
  const write = WRITES['a short write'];
  const { ETag } = await write(client, Bucket, 'first', { IfNoneMatch: '*' });
  loseAnswer();
  expect(await statusOf(write(client, Bucket, 'second', { IfMatch: ETag }))).toBe(503);
  expect(await read(client)).toBe('second');
});

it.each(Object.entries(WRITES))('does not report %s as refused after a conflict of requests', async (_, write) => {
  const { Bucket, proxy, client } = await inFrontOfMinio();
  proxy.conflictsOnce = true;
  expect(await statusOf(write(client, Bucket, 'first', { IfNoneMatch: '*' }))).toBe(503);
  expect(await statusOf(write(client, Bucket, 'first', { IfNoneMatch: '*' }))).toBe(200);
});
