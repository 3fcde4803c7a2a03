import { createHash, randomBytes } from 'node:crypto';
import { Readable } from 'node:stream';
import * as sdk from '@aws-sdk/client-s3';
import {
  CopyObjectCommand,
  CreateBucketCommand,
  DeleteBucketCommand,
  DeleteObjectCommand,
  DeleteObjectsCommand,
  GetObjectAttributesCommand,
  GetObjectCommand,
  HeadObjectCommand,
  ListBucketsCommand,
  ListMultipartUploadsCommand,
  type ListMultipartUploadsOutput,
  ListObjectsCommand,
  ListObjectsV2Command,
  type ObjectAttributes,
  paginateListObjectsV2,
  PutObjectCommand,
  type S3Client,
  UploadPartCommand,
  UploadPartCopyCommand,
  CreateMultipartUploadCommand,
  CompleteMultipartUploadCommand,
  AbortMultipartUploadCommand,
  ListPartsCommand,
} from '@aws-sdk/client-s3';
import { Crc32, Crc32c, Crc64Nvme } from '@aws-sdk/checksums/crc';
import { Upload } from '@aws-sdk/lib-storage';
import { getSignedUrl } from '@aws-sdk/s3-request-presigner';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { withJoinedChecksum } from '../../../../src/node/frontends/s3/joined-checksum.js';
import { XmlReader } from '../../../../src/node/frontends/s3/xml.js';
import { FolderBacking } from '../../../../src/objects/backing/folder.js';
import { Objects as StoredObjects } from '../../../../src/objects/objects.js';
import { WorkQueue } from '../../../../src/system/work-queue.js';
import { testFolder } from '../../../objects/an-object-store.js';
import { aNode } from '../../nodes.js';
import { anS3Client } from './clients.js';

const Bucket = 'artefacts';

async function aBucket(): Promise<S3Client> {
  const s3 = anS3Client(await aNode());
  await s3.send(new CreateBucketCommand({ Bucket }));
  return s3;
}

async function put(s3: S3Client, ...keys: readonly string[]): Promise<void> {
  for (const Key of keys) await s3.send(new PutObjectCommand({ Bucket, Key, Body: Key }));
}

async function textOf(s3: S3Client, Key: string): Promise<string | undefined> {
  const { Body } = await s3.send(new GetObjectCommand({ Bucket, Key }));
  return Body?.transformToString();
}

describe('an S3 client', () => {
  it('reads the object that it has written, with its headers', async () => {
    const s3 = await aBucket();
    const Key = 'ci/../ü +&?%2F#.txt';
    const written = await s3.send(
      new PutObjectCommand({
        Bucket,
        Key,
        Body: 'hello',
        ContentType: 'text/plain',
        CacheControl: 'no-store',
        Metadata: { author: 'Ada' },
      }),
    );
    const read = await s3.send(new GetObjectCommand({ Bucket, Key, ChecksumMode: 'ENABLED' }));
    expect(await read.Body?.transformToString()).toBe('hello');
    expect(read).toMatchObject({
      ETag: '"5d41402abc4b2a76b9719d911017c592"',
      ContentType: 'text/plain',
      CacheControl: 'no-store',
      ContentLength: 5,
      Metadata: { author: 'Ada' },
      ChecksumCRC32: written.ChecksumCRC32,
    });
    expect(written.ChecksumCRC32).toBe('NhCmhg==');
    const ObjectAttributes: ObjectAttributes[] = ['ETag', 'Checksum', 'ObjectSize'];
    expect(await s3.send(new GetObjectAttributesCommand({ Bucket, Key, ObjectAttributes }))).toMatchObject({
      ETag: '5d41402abc4b2a76b9719d911017c592',
      Checksum: { ChecksumCRC32: 'NhCmhg==' },
      ObjectSize: 5,
    });
  });

  it('reads a range, and nothing if it has the present version', async () => {
    const s3 = await aBucket();
    await put(s3, '0123456789');
    const read = (options: object) => s3.send(new GetObjectCommand({ Bucket, Key: '0123456789', ...options }));
    const ranges = { 'bytes=2-4': '234', 'bytes=7-': '789', 'bytes=-2': '89', 'bytes=8-99': '89' };
    for (const [Range, expected] of Object.entries(ranges))
      expect(await (await read({ Range })).Body?.transformToString()).toBe(expected);
    await expect(read({ Range: 'bytes=10-' })).rejects.toMatchObject({ name: 'InvalidRange' });
    const { ETag } = await read({});
    await expect(read({ IfNoneMatch: ETag })).rejects.toMatchObject({ $metadata: { httpStatusCode: 304 } });
    await expect(read({ IfMatch: '"other"' })).rejects.toMatchObject({ name: 'PreconditionFailed' });
  });

  it('replaces an object only if its condition holds', async () => {
    const s3 = await aBucket();
    const write = (options: object) => s3.send(new PutObjectCommand({ Bucket, Key: 'lock', Body: 'mine', ...options }));
    await expect(write({ IfMatch: '"any"' })).rejects.toMatchObject({ name: 'NoSuchKey' });
    const { ETag } = await write({ IfNoneMatch: '*' });
    await expect(write({ IfNoneMatch: '*' })).rejects.toMatchObject({ name: 'PreconditionFailed' });
    await write({ IfMatch: ETag });
  });

  it('lists keys in pages, and joins those with a common beginning', async () => {
    const s3 = await aBucket();
    await put(s3, 'a', 'b/1', 'b/2', 'c/1', 'd');
    const pages = [];
    for await (const { Contents = [], CommonPrefixes = [] } of paginateListObjectsV2(
      { client: s3, pageSize: 2 },
      { Bucket, Delimiter: '/' },
    ))
      pages.push([...Contents.map(({ Key }) => Key), ...CommonPrefixes.map(({ Prefix }) => Prefix)]);
    expect(pages).toEqual([
      ['a', 'b/'],
      ['d', 'c/'],
    ]);
    const first = await s3.send(new ListObjectsCommand({ Bucket, Prefix: 'b', MaxKeys: 1 }));
    expect([first.IsTruncated, first.NextMarker]).toEqual([true, 'b/1']);
    const second = await s3.send(new ListObjectsV2Command({ Bucket, StartAfter: 'b/2' }));
    expect(second.Contents?.map(({ Key }) => Key)).toEqual(['c/1', 'd']);
  });

  it('lists uploads in pages, and joins keys with a common beginning', async () => {
    const s3 = await aBucket();
    const expected = ['a/'];
    for (const Key of ['a/1', 'a/2', 'b', 'b', 'b', 'b', 'b', 'b']) {
      const { UploadId = '' } = await s3.send(new CreateMultipartUploadCommand({ Bucket, Key }));
      if (Key === 'b') expected.push(UploadId);
    }
    const found: unknown[] = [];
    for (let markers: object | undefined = {}; markers !== undefined;) {
      const command = new ListMultipartUploadsCommand({ Bucket, Delimiter: '/', MaxUploads: 1, ...markers });
      const page: ListMultipartUploadsOutput = await s3.send(command);
      found.push(page.CommonPrefixes?.[0]?.Prefix ?? page.Uploads?.[0]?.UploadId);
      markers = page.IsTruncated
        ? { KeyMarker: page.NextKeyMarker, UploadIdMarker: page.NextUploadIdMarker }
        : undefined;
    }
    expect(found).toHaveLength(expected.length);
    expect(new Set(found)).toEqual(new Set(expected));
  });

  it('cannot append to an object, which would replace it', async () => {
    const s3 = await aBucket();
    await put(s3, 'a');
    const append = new PutObjectCommand({ Bucket, Key: 'a', Body: 'b', WriteOffsetBytes: 1 });
    await expect(s3.send(append)).rejects.toMatchObject({ name: 'NotImplemented' });
  });

  it('refuses an object, a part and a document that do not match their Content-MD5', async () => {
    const s3 = await aBucket();
    const target = { Bucket, Key: 'a' };
    const ContentMD5 = createHash('md5').update('sent').digest('base64');
    const refusal = { name: 'BadDigest' };
    await s3.send(new PutObjectCommand({ ...target, Body: 'sent', ContentMD5 }));
    await expect(s3.send(new PutObjectCommand({ ...target, Body: 'other', ContentMD5 }))).rejects.toMatchObject(
      refusal,
    );
    const { UploadId } = await s3.send(new CreateMultipartUploadCommand(target));
    const part = new UploadPartCommand({ ...target, UploadId, PartNumber: 1, Body: 'other', ContentMD5 });
    await expect(s3.send(part)).rejects.toMatchObject(refusal);
    const deletion = new DeleteObjectsCommand({ Bucket, Delete: { Objects: [{ Key: 'a' }] } });
    deletion.middlewareStack.add(
      (next) => (args) => {
        (args.request as { headers: Record<string, string> }).headers['content-md5'] = ContentMD5;
        return next(args);
      },
      { step: 'build' },
    );
    await expect(s3.send(deletion)).rejects.toMatchObject(refusal);
    expect(await textOf(s3, 'a')).toBe('sent');
  });

  it('deletes on condition, and refuses that if a backing store would have to decide', async () => {
    const s3 = anS3Client(await aNode({ objects: [`file://${await testFolder()}/backed`] }));
    await s3.send(new CreateBucketCommand({ Bucket }));
    const target = { Bucket, Key: 'c' };
    const remove = (condition: object) => s3.send(new DeleteObjectCommand({ ...target, ...condition }));
    const removeListed = async (condition: object) =>
      (await s3.send(new DeleteObjectsCommand({ Bucket, Delete: { Objects: [{ Key: 'c', ...condition }] } }))).Errors;
    for (const isListed of [false, true]) {
      await put(s3, 'c');
      for (const wrong of [{ IfMatch: '"other"' }, { IfMatchSize: 0 }, { IfMatchLastModifiedTime: new Date(0) }])
        await expect(remove(wrong)).rejects.toMatchObject({ name: 'PreconditionFailed' });
      for (const wrong of [{ ETag: '"other"' }, { Size: 0 }, { LastModifiedTime: new Date(0) }])
        expect(await removeListed(wrong)).toMatchObject([{ Key: 'c', Code: 'PreconditionFailed' }]);
      const { ETag, LastModified } = await s3.send(new HeadObjectCommand(target));
      if (isListed) await removeListed({ ETag, Size: 1, LastModifiedTime: LastModified });
      else await remove({ IfMatch: ETag, IfMatchSize: 1, IfMatchLastModifiedTime: LastModified });
      await expect(s3.send(new HeadObjectCommand(target))).rejects.toMatchObject({ name: 'NotFound' });
    }
    await remove({ IfMatch: '"other"' });
    await expect(remove({ Bucket: 'backed', IfMatch: '*' })).rejects.toMatchObject({ name: 'NotImplemented' });
  });

  it('copies and deletes objects', async () => {
    const s3 = await aBucket();
    await put(s3, 'a b', 'c', 'd');
    await s3.send(new CopyObjectCommand({ Bucket, Key: 'copy', CopySource: `${Bucket}/a%20b` }));
    expect(await textOf(s3, 'copy')).toBe('a b');
    await s3.send(new DeleteObjectCommand({ Bucket, Key: 'copy' }));
    await expect(textOf(s3, 'copy')).rejects.toMatchObject({ name: 'NoSuchKey' });
    await expect(s3.send(new HeadObjectCommand({ Bucket, Key: 'copy' }))).rejects.toMatchObject({ name: 'NotFound' });
    await expect(s3.send(new DeleteBucketCommand({ Bucket }))).rejects.toMatchObject({ name: 'BucketNotEmpty' });
    const Objects = ['a b', 'c', 'd', 'never written'].map((Key) => ({ Key }));
    const { Deleted = [] } = await s3.send(new DeleteObjectsCommand({ Bucket, Delete: { Objects } }));
    expect(Deleted).toHaveLength(4);
    // Clients write such characters as numbers in XML.
    await put(s3, '"\r\n&#34;"');
    await s3.send(new DeleteObjectsCommand({ Bucket, Delete: { Objects: [{ Key: '"\r\n&#34;"' }] } }));
    await s3.send(new DeleteBucketCommand({ Bucket }));
    expect((await s3.send(new ListBucketsCommand({}))).Buckets ?? []).toEqual([]);
  });

  it('queues copies of objects and parts by their size', async () => {
    const s3 = anS3Client(await aNode());
    await s3.send(new CreateBucketCommand({ Bucket }));
    await s3.send(new PutObjectCommand({ Bucket, Key: 'source', Body: new Uint8Array(100_000) }));
    const { UploadId } = await s3.send(new CreateMultipartUploadCommand({ Bucket, Key: 'parts' }));
    const queued = vi.spyOn(WorkQueue.prototype, 'run');
    onTestFinished(() => queued.mockRestore());
    const CopySource = `${Bucket}/source`;
    await s3.send(new CopyObjectCommand({ Bucket, Key: 'copy', CopySource }));
    await s3.send(new UploadPartCopyCommand({ Bucket, Key: 'parts', CopySource, UploadId, PartNumber: 1 }));
    expect(queued.mock.calls.map(([weight]) => weight)).toEqual([100_000, 100_000]);
  });

  it('serves others while it deletes many objects', async () => {
    const node = await aNode();
    const s3 = anS3Client(node);
    await s3.send(new CreateBucketCommand({ Bucket }));
    const deletions = vi.spyOn(StoredObjects.prototype, 'delete');
    onTestFinished(() => deletions.mockRestore());
    const counts = new Set<number>();
    const look = (): void => {
      counts.add(deletions.mock.calls.length);
      looking = setImmediate(look);
    };
    let looking = setImmediate(look);
    const Objects = Array.from({ length: 1000 }, (_, i) => ({ Key: `${i}` }));
    const answer = s3.send(new DeleteObjectsCommand({ Bucket, Delete: { Objects } }));
    expect((await answer.finally(() => clearImmediate(looking))).Deleted).toHaveLength(1000);
    expect(counts.size).toBeGreaterThan(5);
  });

  it('serves others while it parses a long document', async () => {
    const s3 = await aBucket();
    const parts = vi.spyOn(XmlReader.prototype, 'write');
    onTestFinished(() => parts.mockRestore());
    let most = 0;
    const look = (): void => {
      most = Math.max(
        most,
        parts.mock.calls.reduce((length, [text]) => length + text.length, 0),
      );
      parts.mockClear();
      looking = setImmediate(look);
    };
    let looking = setImmediate(look);
    const Objects = Array.from({ length: 200 }, (_, i) => ({ Key: `${i}`.padEnd(900, 'x') }));
    await s3.send(new DeleteObjectsCommand({ Bucket, Delete: { Objects } })).finally(() => clearImmediate(looking));
    expect(most).toBeGreaterThan(0);
    expect(most).toBeLessThan(40_000);
  });

  it('uploads a stream of unknown length in parts', async () => {
    const s3 = await aBucket();
    const bytes = randomBytes(11 << 20);
    const Body = Readable.from([bytes.subarray(0, 7_000_000), bytes.subarray(7_000_000)]);
    const { ETag } = await new Upload({ client: s3, params: { Bucket, Key: 'large', Body } }).done();
    expect(ETag).toMatch(/^"[\da-f]{32}-3"$/);
    const { Body: read } = await s3.send(new GetObjectCommand({ Bucket, Key: 'large' }));
    expect(Buffer.from((await read?.transformToByteArray()) ?? []).equals(bytes)).toBe(true);
  });

  it('completes an upload only with the parts that have arrived', async () => {
    const s3 = await aBucket();
    const part = { Bucket, Key: 'joined', UploadId: '' };
    part.UploadId = (await s3.send(new CreateMultipartUploadCommand(part))).UploadId as string;
    await s3.send(new PutObjectCommand({ Bucket, Key: 'source', Body: Buffer.alloc(6 << 20, 'a') }));
    const copied = await s3.send(
      new UploadPartCopyCommand({
        ...part,
        PartNumber: 1,
        CopySource: `${Bucket}/source`,
        CopySourceRange: `bytes=0-${(5 << 20) - 1}`,
      }),
    );
    const sent = await s3.send(new UploadPartCommand({ ...part, PartNumber: 2, Body: 'the end' }));
    const complete = (...Parts: { PartNumber: number; ETag: string | undefined }[]) =>
      s3.send(new CompleteMultipartUploadCommand({ ...part, MultipartUpload: { Parts } }));
    const [first, last] = [
      { PartNumber: 1, ETag: copied.CopyPartResult?.ETag },
      { PartNumber: 2, ETag: sent.ETag },
    ] as const;
    await expect(complete(last, first)).rejects.toMatchObject({ name: 'InvalidPartOrder' });
    await expect(complete(first, { ...last, PartNumber: 3 })).rejects.toMatchObject({ name: 'InvalidPart' });
    expect((await s3.send(new ListPartsCommand(part))).Parts?.map(({ Size }) => Size)).toEqual([5 << 20, 7]);
    // Whoever may write another key must not change this upload.
    const other = { ...part, Key: 'other' };
    const requests = [
      s3.send(new UploadPartCommand({ ...other, PartNumber: 1, Body: 'changed' })),
      s3.send(new CompleteMultipartUploadCommand({ ...other, MultipartUpload: { Parts: [first, last] } })),
      s3.send(new ListPartsCommand(other)),
      s3.send(new AbortMultipartUploadCommand(other)),
    ];
    await Promise.all(requests.map((request) => expect(request).rejects.toMatchObject({ name: 'NoSuchUpload' })));
    await complete(first, last);
    expect(await textOf(s3, 'joined')).toMatch(/^a+the end$/);
    const readPart = (PartNumber: number) => s3.send(new GetObjectCommand({ Bucket, Key: 'joined', PartNumber }));
    const { Body, ...second } = await readPart(2);
    expect(await Body?.transformToString()).toBe('the end');
    expect(second).toMatchObject({ PartsCount: 2, ContentRange: 'bytes 5242880-5242886/5242887' });
    await expect(readPart(3)).rejects.toMatchObject({ name: 'InvalidPart' });
    const page = new GetObjectAttributesCommand({
      Bucket,
      Key: 'joined',
      ObjectAttributes: ['ObjectParts'],
      MaxParts: 1,
    });
    const firstPage = { TotalPartsCount: 2, IsTruncated: true, Parts: [{ PartNumber: 1, Size: 5 << 20 }] };
    expect((await s3.send(page)).ObjectParts).toMatchObject(firstPage);
    await expect(s3.send(new AbortMultipartUploadCommand(part))).rejects.toMatchObject({ name: 'NoSuchUpload' });
    expect((await s3.send(new ListMultipartUploadsCommand({ Bucket }))).Uploads ?? []).toEqual([]);
  });

  it('completes an upload only with the right checksum, which the object keeps and its copy loses', async () => {
    const s3 = await aBucket();
    await put(s3, 'source');
    const target = { Bucket, Key: 'joined' };
    const { UploadId } = await s3.send(new CreateMultipartUploadCommand({ ...target, ChecksumAlgorithm: 'SHA256' }));
    const upload = { ...target, UploadId };
    const copy = new UploadPartCopyCommand({ ...upload, PartNumber: 1, CopySource: `${Bucket}/source` });
    const { ETag } = (await s3.send(copy)).CopyPartResult!;
    const complete = (ofPart: Buffer, ChecksumSHA256: string) => {
      const Parts = [{ PartNumber: 1, ETag, ChecksumSHA256: ofPart.toString('base64') }];
      return s3.send(new CompleteMultipartUploadCommand({ ...upload, ChecksumSHA256, MultipartUpload: { Parts } }));
    };
    const ofPart = createHash('sha256').update('source').digest();
    const joined = {
      ChecksumSHA256: `${createHash('sha256').update(ofPart).digest('base64')}-1`,
      ChecksumType: 'COMPOSITE',
    };
    await expect(complete(ofPart, `${ofPart.toString('base64')}-1`)).rejects.toMatchObject({ name: 'BadDigest' });
    await expect(complete(Buffer.alloc(32), joined.ChecksumSHA256)).rejects.toMatchObject({ name: 'InvalidPart' });
    expect(await complete(ofPart, joined.ChecksumSHA256)).toMatchObject(joined);
    const head = (Key: string) => s3.send(new HeadObjectCommand({ Bucket, Key, ChecksumMode: 'ENABLED' }));
    expect(await head('joined')).toMatchObject(joined);
    const part = await s3.send(new HeadObjectCommand({ ...target, ChecksumMode: 'ENABLED', PartNumber: 1 }));
    expect(part.ChecksumSHA256).toBe(ofPart.toString('base64'));
    await s3.send(new CopyObjectCommand({ Bucket, Key: 'copy', CopySource: `${Bucket}/joined` }));
    expect((await head('copy')).ChecksumSHA256).toBeUndefined();
  });
});

it.each(Object.entries({ crc32: Crc32, crc32c: Crc32c, crc64nvme: Crc64Nvme }))(
  'joins the %s of parts to that of all their bytes',
  async (algorithm, Crc) => {
    const header = `x-amz-checksum-${algorithm}`;
    const headersOf = async (bytes: Buffer): Promise<Record<string, string>> => {
      const crc = new Crc();
      crc.update(bytes);
      return { [header]: Buffer.from(await crc.digest()).toString('base64') };
    };
    const bodies = [1000, 1000, 0, 70_001, 1].map((size) => randomBytes(size));
    const parts = await Promise.all(
      bodies.map(async (bytes, i) => ({
        number: i + 1,
        size: bytes.length,
        etag: '',
        modified: 0,
        headers: await headersOf(bytes),
      })),
    );
    const whole = await headersOf(Buffer.concat(bodies));
    expect(await withJoinedChecksum({}, parts, whole)).toEqual(whole);
    await expect(withJoinedChecksum({}, parts.slice(1), whole)).rejects.toMatchObject({ code: 'BadDigest' });
    const unverifiable = withJoinedChecksum({}, [{ ...parts[0]!, headers: {} }], whole);
    await expect(unverifiable).rejects.toMatchObject({ code: 'InvalidRequest' });
  },
);

it('refuses options that it cannot obey, and keeps the object', async () => {
  const s3 = await aBucket();
  await put(s3, 'a', 'b');
  const Objects = [
    { Key: 'a', VersionId: 'older' },
    { Key: 'b', VersionId: 'null' },
  ];
  expect(await s3.send(new DeleteObjectsCommand({ Bucket, Delete: { Objects } }))).toMatchObject({
    Errors: [{ Key: 'a', Code: 'NotImplemented' }],
    Deleted: [{ Key: 'b' }],
  });
  const copy = { Bucket, Key: 'c', CopySource: `${Bucket}/a`, MetadataDirective: 'replace' as never };
  await expect(s3.send(new CopyObjectCommand(copy))).rejects.toMatchObject({ name: 'InvalidArgument' });
  const locked = new CreateBucketCommand({ Bucket: 'locked', ObjectLockEnabledForBucket: true });
  await expect(s3.send(locked)).rejects.toMatchObject({ name: 'NotImplemented' });
  expect(await textOf(s3, 'a')).toBe('a');
});

it('takes no other operation of the SDK for one that deletes or replaces', async () => {
  const s3 = await aBucket();
  await put(s3, 'a');
  await s3.send(new CreateBucketCommand({ Bucket: 'empty' }));
  const others = /^(?!(?:DeleteBucket|DeleteObject|PutObject)Command)(?:Delete|Put|Rename|Update)\w+Command$/;
  const accepted: string[] = [];
  for (const name of Object.keys(sdk).filter((one) => others.test(one))) {
    const Command = Reflect.get(sdk, name) as typeof DeleteObjectCommand;
    const input = { Bucket: /Object/.test(name) ? Bucket : 'empty', Key: 'a', RenameSource: 'b', AnnotationName: 'n' };
    await s3.send(new Command(input)).then(
      () => accepted.push(name),
      () => undefined,
    );
  }
  expect(accepted).toEqual(['DeleteObjectTaggingCommand']);
  expect(await textOf(s3, 'a')).toBe('a');
});

it('keeps an object if a write has a parameter or header that restricts it, and cannot be obeyed', async () => {
  const s3 = await aBucket();
  await put(s3, 'a');
  const { origin, search } = new URL(await getSignedUrl(s3, new sdk.HeadBucketCommand({ Bucket })));
  const send = async (method: string, path: string, headers = {}, body = ''): Promise<string> => {
    const signature = path.includes('?') ? search.replace('?', '&') : search;
    return (await fetch(`${origin}/${Bucket}${path}${signature}`, { method, headers, body })).text();
  };
  const unmodified = { 'if-unmodified-since': new Date(0).toUTCString() };
  const answers = [
    await send('PUT', '/a?partNumber=2'),
    await send('PUT', '/a?UploadId=7'),
    await send('PUT', '/a', { 'content-range': 'bytes 1-1/2' }, 'b'),
    await send('PUT', '/a', { 'x-amz-rename-source': 'b' }),
    await send('PUT', '/a', unmodified),
    await send('DELETE', '/a', unmodified),
    await send('DELETE', '/a', { 'if-none-match': '*' }),
    await send('DELETE', '/a?uploadid=7'),
    await send('DELETE', '/a?versionid=7'),
    await send('POST', '?delete', {}, '<Delete><Object><Key>a</Key><VersionID>7</VersionID></Object></Delete>'),
  ];
  expect(answers).toEqual(answers.map(() => expect.stringContaining('NotImplemented')));
  expect(await textOf(s3, 'a')).toBe('a');
});

it('refuses a request that expects another owner or size', async () => {
  const s3 = await aBucket();
  await s3.send(new PutObjectCommand({ Bucket, Key: 'a', Body: 'a', ExpectedBucketOwner: 'merganser' }));
  const denied = { name: 'AccessDenied' };
  const deletion = new DeleteObjectCommand({ Bucket, Key: 'a', ExpectedBucketOwner: '111122223333' });
  await expect(s3.send(deletion)).rejects.toMatchObject(denied);
  const copy = { Bucket, Key: 'b', CopySource: `${Bucket}/a`, ExpectedSourceBucketOwner: '111122223333' };
  await expect(s3.send(new CopyObjectCommand(copy))).rejects.toMatchObject(denied);
  const { UploadId } = await s3.send(new CreateMultipartUploadCommand({ Bucket, Key: 'c' }));
  const upload = { Bucket, Key: 'c', UploadId };
  const { ETag } = await s3.send(new UploadPartCommand({ ...upload, PartNumber: 1, Body: 'abc' }));
  const MultipartUpload = { Parts: [{ PartNumber: 1, ETag }] };
  const complete = (MpuObjectSize: number): Promise<unknown> =>
    s3.send(new CompleteMultipartUploadCommand({ ...upload, MultipartUpload, MpuObjectSize }));
  await expect(complete(4)).rejects.toMatchObject({ name: 'InvalidRequest' });
  await complete(3);
});

it('obeys the headers in the query of a presigned URL', async () => {
  const s3 = await aBucket();
  await put(s3, 'a');
  const send = async (command: object, body = ''): Promise<number> =>
    (await fetch(await getSignedUrl(s3, command as PutObjectCommand), { method: 'PUT', body })).status;
  expect(await send(new PutObjectCommand({ Bucket, Key: 'b', Metadata: { by: 'ann' } }), 'b')).toBe(200);
  expect((await s3.send(new HeadObjectCommand({ Bucket, Key: 'b' }))).Metadata).toEqual({ by: 'ann' });
  expect(await send(new CopyObjectCommand({ Bucket, Key: 'b', CopySource: `${Bucket}/a` }))).toBe(200);
  const ChecksumSHA256 = Buffer.alloc(32).toString('base64');
  expect(await send(new PutObjectCommand({ Bucket, Key: 'b', ChecksumSHA256 }), 'damaged')).toBe(400);
  expect(await send(new PutObjectCommand({ Bucket, Key: 'b', Metadata: { by: 'a\nb' } }))).toBe(400);
  expect(await textOf(s3, 'b')).toBe('a');
});

it('decodes and verifies a body in chunks that only the query of a presigned URL announces', async () => {
  const s3 = await aBucket();
  const url = new URL(await getSignedUrl(s3, new PutObjectCommand({ Bucket, Key: 'a' })));
  url.searchParams.set('X-Amz-Content-Sha256', 'STREAMING-UNSIGNED-PAYLOAD-TRAILER');
  url.searchParams.set('x-amz-decoded-content-length', '5');
  url.searchParams.set('x-amz-trailer', 'x-amz-checksum-sha256');
  const trailer = `x-amz-checksum-sha256:${createHash('sha256').update('hello').digest('base64')}`;
  const send = async (text: string): Promise<number> =>
    (await fetch(url, { method: 'PUT', body: `5\r\n${text}\r\n0\r\n${trailer}\r\n\r\n` })).status;
  expect([await send('hello'), await send('wrong'), await textOf(s3, 'a')]).toEqual([200, 400, 'hello']);
});

it('refuses names that are not UTF-8, which would concern other objects', async () => {
  const s3 = await aBucket();
  await put(s3, '\ufffd');
  const url = await getSignedUrl(s3, new sdk.HeadBucketCommand({ Bucket }));
  expect(await (await fetch(`${url}&prefix=%FF`)).text()).toContain('InvalidURI');
  const body = Buffer.from('<Delete><Object><Key>\xff</Key></Object></Delete>', 'latin1');
  expect(await (await fetch(`${url}&delete`, { method: 'POST', body })).text()).toContain('MalformedXML');
});

it('refuses a damaged continuation token, and ignores an empty replacement of a header', async () => {
  const s3 = await aBucket();
  const listing = new ListObjectsV2Command({ Bucket, ContinuationToken: 'main/build.tar' });
  await expect(s3.send(listing)).rejects.toMatchObject({ name: 'InvalidArgument' });
  await s3.send(new PutObjectCommand({ Bucket, Key: 'a', Body: '', ContentType: 'text/plain' }));
  const head = new HeadObjectCommand({ Bucket, Key: 'a', ResponseContentType: '' });
  expect(await s3.send(head)).toMatchObject({ ContentType: 'text/plain' });
});

it('a repeated completion succeeds only once a write-through store has the object', async () => {
  const store = new FolderBacking(await testFolder());
  const write = vi.spyOn(store, 'write').mockRejectedValue(new Error('down'));
  const node = await aNode({ objects: [`test://${Bucket}?write=through`], backingStores: { test: () => store } });
  const s3 = anS3Client(node);
  const target = { Bucket, Key: 'k' };
  const upload = { ...target, UploadId: (await s3.send(new CreateMultipartUploadCommand(target))).UploadId };
  const { ETag } = await s3.send(new UploadPartCommand({ ...upload, PartNumber: 1, Body: 'x' }));
  const complete = (): Promise<unknown> =>
    s3.send(new CompleteMultipartUploadCommand({ ...upload, MultipartUpload: { Parts: [{ PartNumber: 1, ETag }] } }));
  for (let n = 0; n < 2; n++) await expect(complete()).rejects.toThrow('down');
  write.mockRestore();
  await complete();
  expect(await store.info('k')).toMatchObject({ size: 1 });
});
