import { randomUUID } from 'node:crypto';
import {
  CompleteMultipartUploadCommand,
  CreateBucketCommand,
  CreateMultipartUploadCommand,
  DeleteBucketCommand,
  DeleteObjectCommand,
  GetObjectCommand,
  PutObjectCommand,
  UploadPartCommand,
  CopyObjectCommand,
  GetObjectTaggingCommand,
  PutObjectTaggingCommand,
  UploadPartCopyCommand,
} from '@aws-sdk/client-s3';
import { beforeAll, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { MerganserError } from '../../src/base/error.js';
import type { BackedBucketOptions } from '../../src/objects/buckets/backed-bucket.js';
import { S3Backing } from '../../src/objects/backing/s3.js';
import { readWhole } from '../../src/objects/backing/whole-object.js';
import { ALONE } from '../../src/objects/blobs/copies.js';
import { Fetches } from '../../src/objects/blobs/fetches.js';
import type { Objects } from '../../src/objects/objects.js';
import { Records } from '../../src/objects/records/records.js';
import type { ArrivingSlice } from '../../src/objects/slices/arriving-slice.js';
import { seal, SLICE_BYTES } from '../../src/objects/slices/slice.js';
import { Slices } from '../../src/objects/slices/slices.js';
import { Engine } from '../../src/store/engine.js';
import {
  bytesOf,
  inChunks,
  md5,
  never,
  objectStore,
  plain,
  readAll,
  type Storage,
  testFolder,
} from './an-object-store.js';
import { type S3Server, startS3InNewFolder } from './minio.js';
import { holdNext, type Proxy, startProxy } from './proxy.js';
import { aNode } from '../node/nodes.js';
import { anS3Client } from '../node/frontends/s3/clients.js';

let server: S3Server;
let proxy: Proxy;
let bucket: string;

beforeAll(async () => {
  server = await startS3InNewFolder();
  return () => server.stop();
});
beforeEach(async () => {
  bucket = `test-${randomUUID()}`;
  await server.client.send(new CreateBucketCommand({ Bucket: bucket }));
  proxy = await startProxy(server.endpoint);
  onTestFinished(() => proxy.stop());
});

/** The storage of a node in front of S3. */
async function backed(storage: Storage & Partial<BackedBucketOptions> = {}): Promise<Objects> {
  const { isWriteThrough = false, freshMs = 60_000, maxVerifiedBytes = 0 } = storage;
  const backing = new S3Backing({ bucket, endpoint: proxy.endpoint, region: undefined });
  const objects = await objectStore({
    ...storage,
    backed: [{ bucket, backing, isWriteThrough, freshMs, maxVerifiedBytes, isUnsafe: true }],
  });
  await objects.start();
  onTestFinished(() => objects.stop());
  return objects;
}

function put(objects: Objects, key: string, bytes: Uint8Array, condition = {}): Promise<unknown> {
  return objects.put(bucket, key, inChunks(bytes), { ...plain, ...condition });
}

async function read(objects: Objects, key: string): Promise<Buffer | undefined> {
  const reader = await objects.open(bucket, key);
  return reader && readAll(reader.read(0, reader.info.size, never));
}

/** The bytes in S3 itself. */
async function stored(key: string): Promise<Buffer | undefined> {
  const answer = await server.client.send(new GetObjectCommand({ Bucket: bucket, Key: key })).catch(() => undefined);
  return answer && Buffer.from(await answer.Body!.transformToByteArray());
}

async function storeElsewhere(key: string, bytes: Buffer): Promise<void> {
  await server.client.send(new PutObjectCommand({ Bucket: bucket, Key: key, Body: bytes, ContentType: 'text/plain' }));
}

async function storeInParts(key: string, parts: readonly Buffer[], ChecksumAlgorithm?: 'SHA256'): Promise<void> {
  const target = { Bucket: bucket, Key: key, ...(ChecksumAlgorithm && { ChecksumAlgorithm }) };
  const { UploadId } = await server.client.send(new CreateMultipartUploadCommand(target));
  const Parts = [];
  for (const [i, Body] of parts.entries()) {
    const part = new UploadPartCommand({ ...target, UploadId, PartNumber: i + 1, Body });
    const { ETag, ChecksumSHA256 } = await server.client.send(part);
    Parts.push({ ETag, ChecksumSHA256, PartNumber: i + 1 });
  }
  await server.client.send(new CompleteMultipartUploadCommand({ ...target, UploadId, MultipartUpload: { Parts } }));
}

/** Makes the proxy change one byte at the beginning of each answer with bytes, or end that. */
function damageAnswers(isOn = true): void {
  proxy.change = (chunk, position) => {
    if (isOn && position === 0) chunk[7] = chunk[7]! ^ 1;
    return chunk;
  };
}

/** Resolves once the node has cached an object that no reader has verified. */
async function cacheUnread(objects: Objects, key: string): Promise<void> {
  const received = vi.spyOn(Slices.prototype, 'write');
  const reader = (await objects.open(bucket, key))!;
  await vi.waitUntil(() => received.mock.results[0], { interval: 1, timeout: 60_000 });
  await received.mock.results[0]!.value;
  received.mockRestore();
  expect(reader.readNow?.(0, reader.info.size)).toBeUndefined();
}

/** Resolves once S3 has all changes. */
async function uploaded(objects: Objects): Promise<void> {
  while (objects.status.uploads[bucket]!.waiting > 0) await new Promise((resolve) => setImmediate(resolve));
}

describe('a bucket in front of S3', () => {
  it('reads what S3 has, with one request for many concurrent readers', async () => {
    const bytes = bytesOf(3 * SLICE_BYTES + 5);
    await storeElsewhere('a', bytes);
    const objects = await backed();
    const readers = Array.from({ length: 50 }, () => read(objects, 'a'));
    for (const found of await Promise.all(readers)) expect(found?.equals(bytes)).toBe(true);
    expect((await read(objects, 'a'))?.equals(bytes)).toBe(true);
    expect(proxy.requests).toEqual([`GET /${bucket}/a`]);
    expect((await objects.open(bucket, 'a'))?.info.headers).toEqual({ 'content-type': 'text/plain' });
  });

  it('passes on bytes while the rest is still on its way', async () => {
    const bytes = bytesOf(SLICE_BYTES);
    await storeElsewhere('a', bytes);
    const objects = await backed();
    let received = 0;
    // The last byte arrives only when the reader has others.
    proxy.change = (chunk, position) => chunk.subarray(0, bytes.length - 1 - position);
    proxy.tail = () => vi.waitUntil(() => received > 0 && bytes.subarray(-1), { timeout: 60_000 });
    const reader = (await objects.open(bucket, 'a'))!;
    for await (const chunk of reader.read(0, bytes.length, never)) received += chunk.length;
    expect(received).toBe(bytes.length);
  });

  it('continues where an answer of S3 was cut off', async () => {
    const bytes = bytesOf(2 * SLICE_BYTES);
    await storeElsewhere('a', bytes);
    const objects = await backed();
    let cuts = 0;
    proxy.change = (chunk, position) => (position > 1_000_000 && cuts++ < 4 ? undefined : chunk);
    expect((await read(objects, 'a'))?.equals(bytes)).toBe(true);
    expect(cuts).toBeGreaterThanOrEqual(4);
  });

  it('never serves a whole object with a wrong byte', async () => {
    const bytes = bytesOf(SLICE_BYTES + 100_000);
    await storeElsewhere('a', bytes);
    const objects = await backed();
    proxy.change = (chunk, position) => {
      if (position === 0) chunk[7] = chunk[7]! ^ 1;
      return chunk;
    };
    await expect(read(objects, 'a')).rejects.toMatchObject({ code: 'BAD_CHECKSUM' });
    proxy.change = (chunk) => chunk;
    expect((await read(objects, 'a'))?.equals(bytes)).toBe(true);
  });

  it('never serves a whole object with a wrong byte that arrived when a part was read', async () => {
    for (const size of [1000, 2 * SLICE_BYTES]) {
      const bytes = bytesOf(size);
      await storeElsewhere('a', bytes);
      const objects = await backed();
      proxy.change = (chunk, position) => {
        if (position === 0) chunk[7] = chunk[7]! ^ 1;
        return chunk;
      };
      const reader = (await objects.open(bucket, 'a'))!;
      // A range of a single slice would be refused already.
      if (size > SLICE_BYTES) await readAll(reader.read(0, 100, never));
      else await vi.waitUntil(() => objects.status.bytesInMemory > 0, { interval: 1, timeout: 60_000 });
      proxy.change = (chunk) => chunk;
      expect(reader.readNow?.(0, size)).toBeUndefined();
      const readers = Array.from({ length: 5 }, () => read(objects, 'a'));
      for (const { status } of await Promise.allSettled(readers)) expect(status).toBe('rejected');
      expect((await read(objects, 'a'))?.equals(bytes)).toBe(true);
    }
  });

  it('reads objects whatever their keys, and asks once for a missing one', async () => {
    const keys = ['first', 'a b+c', "é/(x)!*'~", '%2F?#&=', 'folder/'];
    for (const key of keys) await storeElsewhere(key, key.endsWith('/') ? Buffer.alloc(0) : Buffer.from(key));
    const objects = await backed();

    for (const key of keys) expect(String(await read(objects, key))).toBe(key.endsWith('/') ? '' : key);
    expect(await read(objects, 'missing')).toBeUndefined();
    expect(proxy.requests).toHaveLength(keys.length + 1);
  });

  it('reads on condition, and takes no missing bucket for a missing object', async () => {
    await storeElsewhere('a', bytesOf(10));
    const backing = new S3Backing({ bucket, endpoint: proxy.endpoint, region: undefined });
    const bytesFrom = async (start: number, etag?: string): Promise<Buffer> =>
      readAll((await backing.read('a', start, etag, never))!.body);
    await bytesFrom(0);
    await expect(bytesFrom(0, 'other')).rejects.toMatchObject({ code: 'VERSION_CHANGED' });
    await bytesFrom(0);
    expect(await bytesFrom(4, md5(bytesOf(10)))).toEqual(bytesOf(10).subarray(4));
    expect(proxy.requests).toHaveLength(4);
    await backing.delete('a', never);
    await server.client.send(new DeleteBucketCommand({ Bucket: bucket }));
    await expect(bytesFrom(0)).rejects.toMatchObject({ name: 'NoSuchBucket' });
  });

  it('answers a write before it begins the upload', async () => {
    const write = vi.spyOn(S3Backing.prototype, 'write');
    onTestFinished(() => write.mockRestore());
    const objects = await backed();
    await put(objects, 'a', bytesOf(10));
    expect(write).not.toHaveBeenCalled();
    await uploaded(objects);
    expect(await stored('a')).toEqual(bytesOf(10));
  });

  it('acknowledges writes while S3 fails, and writes the last version when it is back', async () => {
    const objects = await backed();
    proxy.status = 500;
    await put(objects, 'a', bytesOf(10, 1));
    await put(objects, 'a', bytesOf(10, 2));
    await put(objects, 'b', bytesOf(10));
    await objects.delete(bucket, 'b');
    expect(await read(objects, 'a')).toEqual(bytesOf(10, 2));
    expect(await read(objects, 'b')).toBeUndefined();
    expect(objects.status.uploads[bucket]).toMatchObject({ waiting: 2 });
    proxy.status = undefined;
    await uploaded(objects);
    expect(await stored('a')).toEqual(bytesOf(10, 2));
    expect(await stored('b')).toBeUndefined();
    expect(await read(objects, 'a')).toEqual(bytesOf(10, 2));
    expect(objects.status.uploads[bucket]).toEqual({ waiting: 0, oldest: undefined, problem: undefined });
  });

  it('writes changes to S3 that it had acknowledged before a crash', async () => {
    const store = new Engine({ node: 'a', incarnation: 1, clock: Date.now });
    const data = await testFolder();
    proxy.status = 500;
    const bytes = bytesOf(SLICE_BYTES + 1);
    const first = await backed({ store, folder: data });
    await put(first, 'a', bytes);
    first.stop();
    proxy.status = undefined;
    const second = await backed({ store, folder: data });
    await uploaded(second);
    expect((await stored('a'))?.equals(bytes)).toBe(true);
  });

  it('keeps the ETag of an object that was uploaded in parts', async () => {
    const objects = await backed();
    const { id } = await objects.uploads.create(bucket, 'a', {});
    const parts = [bytesOf(6 << 20, 1), bytesOf(9, 2)];
    for (const [i, part] of parts.entries()) await objects.uploads.putPart(bucket, id, i + 1, inChunks(part), plain);
    const { etag } = await objects.uploads.complete(bucket, id, await objects.uploads.parts(bucket, id), {});
    await uploaded(objects);
    const answer = await server.client.send(new GetObjectCommand({ Bucket: bucket, Key: 'a' }));
    expect(answer.ETag).toBe(`"${etag}"`);
    expect((await stored('a'))?.equals(Buffer.concat(parts))).toBe(true);
  });

  it('lets S3 decide about conditions', async () => {
    const objects = await backed();
    await storeElsewhere('a', bytesOf(10, 1));
    await expect(put(objects, 'a', bytesOf(10, 2), { ifNoneMatch: ['*'] })).rejects.toMatchObject({
      code: 'VERSION_CHANGED',
    });
    expect(await read(objects, 'a')).toEqual(bytesOf(10, 1));
    await put(objects, 'b', bytesOf(10, 3), { ifNoneMatch: ['*'] });
    expect(await stored('b')).toEqual(bytesOf(10, 3));
  });

  it('acknowledges a write only when S3 has it, if that is required', async () => {
    const objects = await backed({ isWriteThrough: true });
    await put(objects, 'a', bytesOf(10));
    expect(await stored('a')).toEqual(bytesOf(10));
    expect(objects.status).toMatchObject({ hits: 0, misses: 0 });
    proxy.status = 403;
    await expect(put(objects, 'b', bytesOf(10))).rejects.toMatchObject({ code: 'BACKING_STORE_FAILED' });
  });

  it('notices changes by other programs, and serves what it has while S3 cannot be reached', async () => {
    const objects = await backed({ freshMs: 0 });
    await storeElsewhere('a', bytesOf(10, 1));
    expect(await read(objects, 'a')).toEqual(bytesOf(10, 1));
    await storeElsewhere('a', bytesOf(10, 2));
    expect(await read(objects, 'a')).toEqual(bytesOf(10, 2));
    proxy.status = 403;
    expect(await read(objects, 'a')).toEqual(bytesOf(10, 2));
    await expect(read(objects, 'b')).rejects.toMatchObject({ code: 'BACKING_STORE_FAILED' });
  });

  it('notices changes by other programs although its clock was once far ahead', async () => {
    const objects = await backed();
    await storeElsewhere('a', bytesOf(10, 1));
    vi.spyOn(S3Backing.prototype, 'info').mockResolvedValueOnce({
      key: 'a',
      size: 1,
      etag: 'old',
      modified: 0,
      headers: {},
    });
    const clock = vi.spyOn(Date, 'now').mockReturnValue(Date.now() + 365 * 86_400_000);
    const reader = await objects.open(bucket, 'a', 'describe');
    expect(reader?.info.etag).toBe('old');
    clock.mockRestore();
    expect(reader?.isCurrent?.()).toBe(false);
    expect(await read(objects, 'a')).toEqual(bytesOf(10, 1));
  });

  it('lists the objects of S3 with the changes that S3 lacks', async () => {
    const objects = await backed();
    for (const key of ['a', 'b/1', 'b/2', 'c', 'd']) await storeElsewhere(key, bytesOf(1));
    proxy.refusesWrites = true;
    await put(objects, 'a0', bytesOf(2));
    await put(objects, 'c', bytesOf(3));
    await put(objects, 'e/1', bytesOf(3));
    await objects.delete(bucket, 'd');
    for (const limit of [1, 2, 100]) {
      const names: string[] = [];
      for (let after: string | undefined = ''; after !== undefined;) {
        const page = await objects.list(bucket, { prefix: '', delimiter: '/', after, limit });
        names.push(...page.objects.map(({ key, size }) => `${key} ${size}`), ...page.prefixes);
        after = page.next;
      }
      expect(names.toSorted()).toEqual(['a 1', 'a0 2', 'b/', 'c 3', 'e/']);
    }
  });
});

describe('a bucket whose objects change in S3', () => {
  it('does not remember an answer that S3 sent before the object was replaced or deleted', async () => {
    const objects = await backed();
    for (const [key, later] of [['a', bytesOf(10, 2)] as const, ['b', undefined] as const]) {
      await storeElsewhere(key, bytesOf(10, 1));
      const holding = holdNext(proxy, 'GET');
      const early = read(objects, key);
      const resume = await holding;
      await (later === undefined ? objects.delete(bucket, key) : put(objects, key, later));
      await uploaded(objects);
      const late = read(objects, key);
      resume();
      await early;
      expect([await late, await read(objects, key)]).toEqual([later, later]);
    }
  });

  it('asks S3 again if the bytes that it has described are no longer there', async () => {
    const objects = await backed();
    for (const key of ['a', 'b']) {
      await storeElsewhere(key, bytesOf(10, 1));
      await objects.open(bucket, key, 'describe');
    }
    await storeElsewhere('a', bytesOf(20, 2));
    await server.client.send(new DeleteObjectCommand({ Bucket: bucket, Key: 'b' }));
    for (const key of ['a', 'b'])
      await expect(read(objects, key)).rejects.toMatchObject({ code: 'OBJECT_UNAVAILABLE' });
    expect([await read(objects, 'a'), await read(objects, 'b')]).toEqual([bytesOf(20, 2), undefined]);
  });

  it('notices new headers of the same bytes', async () => {
    const objects = await backed({ freshMs: 0 });
    await storeElsewhere('a', bytesOf(10));
    await read(objects, 'a');
    await server.client.send(new PutObjectCommand({ Bucket: bucket, Key: 'a', Body: bytesOf(10), ContentType: 'a/b' }));
    // The first reader does not wait for a slow answer.
    while ((await objects.open(bucket, 'a'))?.info.headers['content-type'] !== 'a/b');
    expect(await read(objects, 'a')).toEqual(bytesOf(10));
  });

  it('continues a read from S3 if the object was uploaded and evicted meanwhile', async () => {
    const objects = await backed({ memoryBytes: 1000 });
    const holding = holdNext(proxy, 'PUT');
    await put(objects, 'a', bytesOf(1000, 1));
    const reader = (await objects.open(bucket, 'a'))!;
    (await holding)();
    await uploaded(objects);
    await put(objects, 'b', bytesOf(1000, 2));
    expect(await readAll(reader.read(0, 1000, never))).toEqual(bytesOf(1000, 1));
  });
});

describe('a bucket in front of an S3 that misbehaves', () => {
  it('serves no object whose length S3 omits, or states as too short', async () => {
    await storeElsewhere('a', bytesOf(1000));
    const objects = await backed();
    for (const length of [undefined, 0, 500]) {
      proxy.head = (headers) => {
        if (length === undefined) delete headers['content-length'];
        else headers['content-length'] = `${length}`;
      };
      proxy.change = (chunk, position) => chunk.subarray(0, length === undefined ? undefined : length - position);
      const code = length === 500 ? 'BAD_CHECKSUM' : 'BACKING_STORE_FAILED';
      await expect(read(objects, 'a')).rejects.toMatchObject({ code });
    }
    proxy.head = () => undefined;
    proxy.change = (chunk) => chunk;
    expect(await read(objects, 'a')).toEqual(bytesOf(1000));
  });

  it('serves no range that S3 has answered with other bytes', async () => {
    await storeElsewhere('a', bytesOf(SLICE_BYTES + 10));
    const objects = await backed();
    const reader = (await objects.open(bucket, 'a', 'describe'))!;
    proxy.head = (headers) => (headers['content-range'] = 'bytes 0-9/10');
    const range = readAll(reader.read(SLICE_BYTES, SLICE_BYTES + 10, never));
    await expect(range).rejects.toMatchObject({ code: 'BACKING_STORE_FAILED' });
  });

  it('checks the bytes of an object again after they were evicted', async () => {
    const objects = await backed({ memoryBytes: 1000 });
    for (const key of ['a', 'b']) await storeElsewhere(key, bytesOf(2000));
    await read(objects, 'a');
    proxy.change = (chunk) => Buffer.alloc(chunk.length);
    await expect(read(objects, 'a')).rejects.toMatchObject({ code: 'BAD_CHECKSUM' });
  });

  it('checks an object again whose wrong bytes arrived while a reader checked the evicted ones', async () => {
    const bytes = bytesOf(200_000);
    const objects = await backed({ memoryBytes: bytes.length });
    for (const key of ['a', 'b']) await storeElsewhere(key, bytes);
    const reader = (await objects.open(bucket, 'a'))!;
    const checking = reader.read(0, bytes.length, never)[Symbol.asyncIterator]();
    await checking.next();
    await readAll(reader.read(1, bytes.length, never));
    await read(objects, 'b');
    proxy.change = (chunk) => Buffer.alloc(chunk.length);
    await expect(readAll(reader.read(1, bytes.length, never))).rejects.toMatchObject({ code: 'BAD_CHECKSUM' });
    await readAll({ [Symbol.asyncIterator]: () => checking });
    await expect(read(objects, 'a').then(() => 'served')).rejects.toMatchObject({ code: 'BAD_CHECKSUM' });
  });

  it('checks the bytes on its disk, and not another copy that S3 has sent later', async () => {
    const storage = { folder: await testFolder(), memoryBytes: 1000 };
    await storeElsewhere('a', bytesOf(1000));
    proxy.change = (chunk) => Buffer.alloc(chunk.length);
    await cacheUnread(await backed(storage), 'a');
    proxy.change = (chunk) => chunk;
    // After a restart without its records, the node requests the object again.
    const objects = await backed(storage);
    const fetched = vi.spyOn(Fetches.prototype, 'slice');
    onTestFinished(() => fetched.mockRestore());
    await objects.open(bucket, 'a');
    await readAll((fetched.mock.results[0]!.value as ArrivingSlice).read(0, 1000, never));
    await read(objects, 'a').catch(() => undefined);
    await put(objects, 'evicts a from memory', bytesOf(1000));
    expect(md5((await read(objects, 'a'))!)).toBe(md5(bytesOf(1000)));
  });

  it('serves what it has while S3 is silent, and gives up requests for the rest', async () => {
    await storeElsewhere('a', bytesOf(10));
    const objects = await backed({ freshMs: 0 });
    await read(objects, 'a');
    proxy.head = () => new Promise(() => undefined);
    const impatient = new S3Backing({ bucket, endpoint: proxy.endpoint, region: undefined, silenceMs: 10 });
    const [bytes] = await Promise.all([
      read(objects, 'a'),
      expect(impatient.info('a', never)).rejects.toMatchObject({ name: 'TimeoutError' }),
    ]);
    expect(bytes).toEqual(bytesOf(10));
  });

  it('keeps changes while S3 is full, and reports why', async () => {
    const objects = await backed();
    proxy.status = 507;
    await put(objects, 'a', bytesOf(10));
    while (objects.status.uploads[bucket]!.problem === undefined) await new Promise((resolve) => setImmediate(resolve));
    expect(objects.status.uploads[bucket]).toMatchObject({ waiting: 1, oldest: expect.any(Number) });
    proxy.status = undefined;
    await objects.hastenUploads();
    await uploaded(objects);
    expect(await stored('a')).toEqual(bytesOf(10));
  });

  it('keeps the bytes of a key that S3 always refuses, and holds later keys back until it is discarded', async () => {
    const objects = await backed({ memoryBytes: 2000 });
    // MinIO keeps the description of `a` in a file with this name.
    await storeElsewhere('a', bytesOf(1));
    const refusal = holdNext(proxy, 'PUT');
    await put(objects, 'a/xl.meta', bytesOf(1000));
    await put(objects, 'c', bytesOf(1000, 2));
    (await refusal)();
    await vi.waitUntil(() => objects.status.uploads[bucket]!.problem);
    await expect(put(objects, 'd', bytesOf(0))).rejects.toMatchObject({ code: 'BACKING_STORE_FAILED' });
    await vi.waitFor(() => expect(objects.status.uploads[bucket]!.blocking).toEqual({ key: 'a/xl.meta', held: 1 }));
    for (const hours of [0, 2]) await objects.maintain(hours * 3_600_000);
    expect(await read(objects, 'a/xl.meta')).toEqual(bytesOf(1000));
    const problem = expect.stringContaining('Access Denied');
    expect(objects.status.uploads[bucket]).toMatchObject({ failedKey: 'a/xl.meta', problem });
    expect(await stored('c')).toBeUndefined();
    objects.discardUpload(bucket, 'a/xl.meta');
    await uploaded(objects);
    expect(await stored('c')).toEqual(bytesOf(1000, 2));
  });

  it('passes on the refusal of an unusual object, and leaves no change that waits for ever', async () => {
    const objects = await backed();
    for (const key of ['a//b', 'a\0b', 'a/ .. /b', 'ä'.repeat(128)]) {
      await expect(put(objects, key, bytesOf(1))).rejects.toMatchObject({ code: 'BAD_KEY' });
      await expect(objects.open(bucket, key, 'describe')).rejects.toMatchObject({ code: 'BAD_KEY' });
      await objects.delete(bucket, key);
    }
    for (const headers of [{ 'x-amz-meta-a': 'ä'.repeat(1600) }, { 'content-disposition': 'a'.repeat(9000) }])
      await expect(put(objects, 'a', bytesOf(1), { headers })).rejects.toMatchObject({ code: 'BAD_ARGUMENT' });
    await expect(objects.uploads.create(bucket, 'a/../b', {})).rejects.toMatchObject({ code: 'BAD_KEY' });
    const { id } = await objects.uploads.create(bucket, 'a', {});
    const parts = await Promise.all(
      [1, 2].map((n) => objects.uploads.putPart(bucket, id, n, inChunks(bytesOf(1)), plain)),
    );
    await expect(objects.uploads.complete(bucket, id, parts, {})).rejects.toMatchObject({ code: 'BAD_ARGUMENT' });
    await put(objects, 'a\nb', bytesOf(1));
    expect(await stored('a\nb')).toEqual(bytesOf(1));
    await uploaded(objects);
  });

  it('acknowledges no write that S3 would refuse at each attempt', async () => {
    const objects = await backed({ isWriteThrough: true });
    await expect(put(objects, 'a/../b', bytesOf(1))).rejects.toMatchObject({ code: 'BAD_KEY' });
    await expect(objects.delete(bucket, '..')).rejects.toMatchObject({ code: 'BAD_KEY' });
    expect(objects.status.uploads[bucket]).toMatchObject({ waiting: 0 });
    const name = Buffer.from('groß').toString('latin1');
    const headers = { 'x-amz-meta-name': name, 'content-disposition': `inline; filename=${name}`, expires: 'never' };
    await objects.put(bucket, 'a', inChunks(bytesOf(1)), { ...plain, headers });
    expect(await server.client.send(new GetObjectCommand({ Bucket: bucket, Key: 'a' }))).toMatchObject({
      Metadata: { name: '=?UTF-8?B?Z3Jvw58=?=' },
      ContentDisposition: 'inline; filename=gro%C3%9F',
    });
  });
});

describe('a wrong byte from S3', () => {
  const refused = { code: 'BAD_CHECKSUM' };
  const found = ['BAD_CHECKSUM', 'BAD_CHECKSUM', 'right'];
  const parts = [bytesOf(5 << 20, 1), bytesOf((5 << 20) + 3, 2), bytesOf(99, 3)];

  /** Reads a range twice up to its first byte while S3 damages it, and then again. Returns the three outcomes. */
  async function readDamagedRange(objects: Objects, bytes: Buffer, start: number): Promise<unknown[]> {
    const range = async () => (await objects.open(bucket, 'a', 'describe'))!.read(start, start + 50, never);
    const firstByte = async (): Promise<string> => {
      const chunks = (await range())[Symbol.asyncIterator]();
      return chunks.next().then(
        () => 'served',
        ({ code }: MerganserError) => code,
      );
    };
    damageAnswers();
    const outcomes = [await firstByte(), await firstByte()];
    damageAnswers(false);
    return [...outcomes, (await readAll(await range())).equals(bytes.subarray(start, start + 50)) ? 'right' : 'wrong'];
  }

  it('is found in a range of an object with a single slice', async () => {
    await storeElsewhere('a', bytesOf(1000));
    expect(await readDamagedRange(await backed(), bytesOf(1000), 1)).toEqual(found);
  });

  it.each([1, SLICE_BYTES])('is found in a range from %i on of a large object of another program', async (start) => {
    const bytes = bytesOf(SLICE_BYTES + 100);
    await storeElsewhere('a', bytes);
    expect(await readDamagedRange(await backed({ maxVerifiedBytes: bytes.length }), bytes, start)).toEqual(found);
  });

  it('is sought with one fetch for concurrent ranges, and not in an object beyond the limit', async () => {
    const bytes = bytesOf(2 * SLICE_BYTES + 100);
    await storeElsewhere('a', bytes);
    const reader = (await (await backed({ maxVerifiedBytes: bytes.length })).open(bucket, 'a'))!;
    for (const range of await Promise.all([1, 2, 3].map(() => readAll(reader.read(5, 50, never)))))
      expect(range).toEqual(bytes.subarray(5, 50));
    expect(proxy.requests).toHaveLength(1);
    const objects = await backed({ maxVerifiedBytes: bytes.length - 1 });
    await readAll((await objects.open(bucket, 'a'))!.read(5, 50, never));
    expect(objects.status.bytesInMemory).toBeLessThanOrEqual(SLICE_BYTES);
  });

  it('is found in a range of an object that the node has verified and evicted', async () => {
    const bytes = bytesOf(SLICE_BYTES + 100);
    await storeElsewhere('a', bytes);
    const objects = await backed({ memoryBytes: 1 });
    await read(objects, 'a');
    expect(await readDamagedRange(objects, bytes, SLICE_BYTES)).toEqual(found);
  });

  it('is found in a range of an object that another node has written in parts', async () => {
    const store = new Engine({ node: 'a', incarnation: 1, clock: Date.now });
    const writer = await backed({ store, isWriteThrough: true });
    const { id } = await writer.uploads.create(bucket, 'a', {});
    for (const n of [1, 2]) await writer.uploads.putPart(bucket, id, n, inChunks(parts[n]!), plain);
    await writer.uploads.complete(bucket, id, await writer.uploads.parts(bucket, id), {});
    expect(await readDamagedRange(await backed({ store }), Buffer.concat(parts.slice(1)), SLICE_BYTES)).toEqual(found);
  });

  it.each([undefined, 'SHA256' as const])('is found in unequal parts with the checksum %s', async (algorithm) => {
    await storeInParts('a', parts, algorithm);
    const objects = await backed();
    // Only the checksum remains for an object that S3 encrypts like this.
    if (algorithm !== undefined) proxy.head = (headers) => (headers['x-amz-server-side-encryption'] = 'aws:kms');
    damageAnswers();
    await expect(read(objects, 'a').then(() => 'served')).rejects.toMatchObject(refused);
    damageAnswers(false);
    expect((await read(objects, 'a'))?.equals(Buffer.concat(parts))).toBe(true);
  });

  it('is found in an encrypted object by its checksum, also if the object is a document', async () => {
    await storeElsewhere('a', bytesOf(1000));
    proxy.head = (headers) => (headers['x-amz-server-side-encryption'] = 'aws:kms');
    expect(await readDamagedRange(await backed(), bytesOf(1000), 1)).toEqual(found);
    const backing = new S3Backing({ bucket, endpoint: proxy.endpoint, region: undefined });
    expect((await readWhole(backing, 'a', 1000, never))?.bytes).toEqual(bytesOf(1000));
    damageAnswers();
    await expect(readWhole(backing, 'a', 1000, never)).rejects.toMatchObject(refused);
  });

  it('is found in an object in parts that arrives shorter, with a matching length', async () => {
    await storeInParts('a', parts.slice(1));
    const objects = await backed();
    proxy.head = (headers, { method }) =>
      method === 'GET' && Object.assign(headers, { 'content-length': '500', connection: 'close' });
    proxy.change = (chunk, position) => chunk.subarray(0, Math.max(0, 500 - position));
    await expect(read(objects, 'a').then(() => 'served')).rejects.toMatchObject(refused);
    const backing = new S3Backing({ bucket, endpoint: proxy.endpoint, region: undefined });
    await expect(readWhole(backing, 'a', 1000, never)).rejects.toMatchObject(refused);
    proxy.head = () => undefined;
    proxy.change = (chunk) => chunk;
    expect((await read(objects, 'a'))?.length).toBe((5 << 20) + 102);
  });

  it('is not suspected if S3 does not tell the sizes of the parts, or fails to', async () => {
    await storeInParts('a', parts.slice(1));
    const faults: Proxy['head'][] = [
      (headers) => delete headers['x-amz-mp-parts-count'],
      (headers, { method }) => method === 'HEAD' && (headers['content-length'] = `${(5 << 20) + 102}`),
      (headers, { method }) => method === 'HEAD' && delete headers.etag,
      (headers) => 'x-amz-mp-parts-count' in headers && (headers['content-length'] = '77'),
    ];
    for (proxy.head of faults) expect((await read(await backed(), 'a'))?.length).toBe((5 << 20) + 102);
  });

  it.each([
    ['an unknown server', 'other', 2, 0],
    // One request confirms the size of the object.
    ['a known server, with too many parts', 'AmazonS3', 257, 1],
    ['a known server', 'AmazonS3', 2, 3],
  ])('is sought by the ETag of parts from %s (%s, %i) with %i requests', async (_, name, count, heads) => {
    await storeElsewhere('a', bytesOf(1000));
    proxy.head = (headers) => Object.assign(headers, { server: name, etag: `"${'0'.repeat(32)}-${count}"` });
    expect(await read(await backed(), 'a')).toEqual(bytesOf(1000));
    expect(proxy.requests.filter((request) => request.startsWith('HEAD'))).toHaveLength(heads);
  });

  it('is not read again from another node that has cached it', async () => {
    await storeElsewhere('a', bytesOf(10));
    const cluster = {
      ...ALONE,
      others: () => [{ name: 'b', isNear: true }],
      hasAddress: () => true,
      read: async (_: string, name: string) => Buffer.concat(seal(name, bytesOf(10, 2))),
    };
    const reader = (await (await backed({ cluster })).open(bucket, 'a', 'describe'))!;
    await expect(readAll(reader.read(0, 10, never))).rejects.toMatchObject(refused);
    expect(await readAll(reader.read(0, 10, never))).toEqual(bytesOf(10));
  });
});

describe('a bucket with more small objects than fit into memory', () => {
  it('forgets those that were read least, also after a restart', async () => {
    const store = new Engine({ node: 'a', incarnation: 1, clock: Date.now });
    const known = (): Promise<string[]> => new Records(store).backedKeys(bucket);
    const keys = Array.from({ length: 20 }, (_, i) => `key-${i}`);
    await Promise.all(['hot', ...keys].map((key) => storeElsewhere(key, bytesOf(10))));
    const objects = await backed({ store, maxCached: 8, folder: await testFolder() });
    for (const key of keys)
      for (const one of ['hot', 'hot', key]) expect(await read(objects, one)).toEqual(bytesOf(10));
    expect(await known()).toHaveLength(8);
    expect(objects.status).toMatchObject({ bytesInMemory: 80, bytesOnDisk: 80 });
    expect(proxy.requests.filter((request) => request.endsWith('/hot'))).toHaveLength(1);
    objects.stop();
    await backed({ store, maxCached: 3 });
    expect(await known()).toHaveLength(3);
  });

  it('finishes its uploads while the node has no memory for writes', async () => {
    const store = new Engine({ node: 'a', incarnation: 1, clock: Date.now });
    const objects = await backed({ store });
    const holding = holdNext(proxy, 'PUT');
    await put(objects, 'a', bytesOf(10));
    store.admitWrites = () => {
      throw new MerganserError('OUT_OF_MEMORY', 'full');
    };
    (await holding)();
    await uploaded(objects);
    expect(await read(objects, 'a')).toEqual(bytesOf(10));
  });
});

describe('a document in a backing store', () => {
  it('does not count as deleted if it expires while other documents wait for their uploads', async () => {
    let ahead = 0;
    const store = new Engine({ node: 'a', incarnation: 1, clock: () => Date.now() + ahead });
    const objects = await backed({ store });
    const calls = store.collection('calls', { backing: bucket });
    calls.set('a', { n: 1 });
    await objects.collections.save('calls', 'a');
    proxy.head = (_, { method }) => (method === 'PUT' ? new Promise(() => undefined) : undefined);
    // More than a bucket takes at once.
    for (let n = 0; n < 1020; n++) calls.set(`other${n}`, { n });
    await objects.tick();
    store.expire('calls:a', 3_600_000);
    await objects.tick();
    ahead = 7_200_000;
    await vi.waitFor(() => expect(calls.get('a')).toBeUndefined());
    expect(await objects.collections.fresh('calls', 'a')).toEqual({ n: 1 });
  });
});

it('a node with a small cache passes options, large bodies, copies, ranges and no-cache on to S3', async () => {
  const s3 = anS3Client(
    await aNode({ objects: [`s3://${bucket}?endpoint=${proxy.endpoint}`], objectsMemory: 5 << 20 }),
  );
  const at = (Key: string) => ({ Bucket: bucket, Key });
  const [Body, CopySource] = [bytesOf(9 << 20), `${bucket}/a`];
  await s3.send(new PutObjectCommand({ ...at('a'), Body, Tagging: 'k=a%20b', StorageClass: 'REDUCED_REDUNDANCY' }));
  expect(await server.client.send(new GetObjectCommand({ ...at('a'), Range: 'bytes=0-0' }))).toMatchObject({
    ETag: `"${md5(Body)}"`,
    StorageClass: 'REDUCED_REDUNDANCY',
  });
  await s3.send(new CopyObjectCommand({ ...at('b'), CopySource }));
  const { UploadId } = await s3.send(new CreateMultipartUploadCommand(at('c')));
  const { CopyPartResult } = await s3.send(
    new UploadPartCopyCommand({ ...at('c'), UploadId, PartNumber: 1, CopySource }),
  );
  await s3.send(
    new CompleteMultipartUploadCommand({
      ...at('c'),
      UploadId,
      MultipartUpload: { Parts: [{ PartNumber: 1, ETag: CopyPartResult!.ETag }] },
    }),
  );
  expect(proxy.requests.filter((line) => line.startsWith('GET'))).toEqual([]);
  expect((await stored('c'))?.equals(Body)).toBe(true);
  const TagSet = [{ Key: 'k', Value: 'a b' }];
  await s3.send(new PutObjectTaggingCommand({ ...at('c'), Tagging: { TagSet } }));
  for (const key of ['b', 'c']) expect(await s3.send(new GetObjectTaggingCommand(at(key)))).toMatchObject({ TagSet });

  const ranges: unknown[] = [];
  proxy.head = (_, { headers }) => ranges.push(headers.range);
  await (await s3.send(new GetObjectCommand({ ...at('b'), Range: 'bytes=1-9' }))).Body!.transformToString();
  expect(ranges).toEqual([`bytes=0-${SLICE_BYTES - 1}`]);
  await storeElsewhere('b', Buffer.from('new'));
  s3.middlewareStack.add(
    (next) => (args) => {
      Object.assign((args.request as { headers: object }).headers, { 'cache-control': 'no-cache' });
      return next(args);
    },
    { step: 'build' },
  );
  expect(
    await (await s3.send(new GetObjectCommand({ ...at('b'), Range: 'bytes=1-9' }))).Body!.transformToString(),
  ).toBe('ew');
});
