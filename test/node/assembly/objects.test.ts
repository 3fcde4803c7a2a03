import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { createInterface } from 'node:readline';
import { PassThrough, Readable } from 'node:stream';
import { promisify } from 'node:util';
import { DeleteObjectCommand, GetObjectCommand, ListObjectsV2Command, PutObjectCommand } from '@aws-sdk/client-s3';
import { expect, it, onTestFinished, vi } from 'vitest';
import { createNode } from '../../../src/node/create-node.js';
import { silentLog } from '../../../src/node/runtime/log.js';
import type { Objects } from '../../../src/objects/objects.js';
import { aServerWith } from '../../cli/run.js';
import { bytesOf, inChunks, md5, never, plain, readAll, testFolder } from '../../objects/an-object-store.js';
import { CREDENTIALS, startS3 } from '../../objects/minio.js';
import { startProxy } from '../../objects/proxy.js';
import { aNode, urlOf } from '../nodes.js';
import { anS3Client } from '../frontends/s3/clients.js';

/** Stores one object after the other, and prints the key of each one that the node has acknowledged. */
const WRITER = `
import { createNode } from 'merganser';
const node = await createNode({ node: 'a', data: process.argv[1] });
await node.objects.buckets.create('box');
const signal = new AbortController().signal;
for (let n = 0; ; n++) {
  const bytes = Buffer.alloc(1 + (n % 3) * 3_000_000, String(n));
  const body = async function* () { yield bytes; };
  await node.objects.put('box', String(n), body(), { headers: {}, signal });
  console.log(n);
}`;

const BOTO3 = `
import boto3, io, sys
from boto3.s3.transfer import TransferConfig
s3 = boto3.client('s3', endpoint_url=sys.argv[1], aws_access_key_id='a', aws_secret_access_key='b', region_name='us-east-1')
body = bytes(range(256)) * 24_000
s3.upload_fileobj(io.BytesIO(body), 'box', 'a b+c', Config=TransferConfig(5 << 20, multipart_chunksize=5 << 20))
s3.copy_object(Bucket='box', Key='copy', CopySource='box/a b+c')
s3.delete_object(Bucket='box', Key='a b+c')
print([(o['Key'], o['Size']) for o in s3.list_objects_v2(Bucket='box')['Contents']])
print(s3.get_object(Bucket='box', Key='copy')['Body'].read() == body)`;

it('serves boto3 when the command line has started it', async () => {
  const { url } = await aServerWith({}, '--objects', `file://${await testFolder()}/box`);
  const { stdout } = await promisify(execFile)('/usr/bin/python3', ['-c', BOTO3, url]);
  expect(stdout).toBe("[('copy', 6144000)]\nTrue\n");
});

it('has every object that it acknowledged before it was killed', async () => {
  const data = await testFolder();
  const writer = spawn(process.execPath, ['--input-type=module', '-e', WRITER, data], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const acknowledged: number[] = [];
  for await (const line of createInterface({ input: writer.stdout })) {
    acknowledged.push(Number(line));
    // Then the next object is on its way.
    if (acknowledged.length === 12) writer.kill('SIGKILL');
  }
  if (writer.signalCode === null) await once(writer, 'exit');
  const node = await createNode({ node: 'a', data });
  try {
    for (const n of acknowledged) {
      const reader = await node.objects.open('box', String(n));
      const bytes = await readAll(reader!.read(0, reader!.info.size, never));
      expect(bytes.equals(Buffer.alloc(1 + (n % 3) * 3_000_000, String(n)))).toBe(true);
    }
    expect(acknowledged.length).toBeGreaterThanOrEqual(12);
  } finally {
    await node.close();
  }
});

it('loses nothing with a node that is killed while it receives, sends, uploads and deletes objects', async () => {
  Object.assign(process.env, CREDENTIALS);
  const server = await startS3(await testFolder(), ['box']);
  onTestFinished(() => server.stop());
  const proxy = await startProxy(server.endpoint);
  onTestFinished(() => proxy.stop());
  await server.client.send(new PutObjectCommand({ Bucket: 'box', Key: 'deleted', Body: 'a' }));
  const address = `s3://box?endpoint=${proxy.endpoint}`;
  const survivor = await aNode({ region: 'us', objects: [address] });
  // The victim joins and dies between two ticks of the survivor.
  const objects = survivor.objects as Objects;
  await objects.tick();
  const tick = vi.spyOn(objects, 'tick').mockResolvedValue();
  const victim = await aServerWith(
    {},
    '--node',
    'v',
    '--region',
    'us',
    '--join',
    urlOf(survivor),
    '--objects',
    address,
  );
  await vi.waitFor(async () => expect((await fetch(`${victim.url}/readyz`)).status).toBe(200));
  const client = anS3Client(survivor, { endpoint: victim.url });
  const bytes = bytesOf(9_000_000);
  proxy.refusesWrites = true;
  await client.send(new PutObjectCommand({ Bucket: 'box', Key: 'kept', Body: bytes }));
  await client.send(new DeleteObjectCommand({ Bucket: 'box', Key: 'deleted' }));
  const download = await client.send(new GetObjectCommand({ Bucket: 'box', Key: 'kept' }));
  (download.Body as Readable).on('error', () => undefined);
  const Body = new PassThrough();
  const unfinished = client.send(new PutObjectCommand({ Bucket: 'box', Key: 'kept', Body, ContentLength: 2e7 }));
  Body.write(bytesOf(5_000_000, 2));
  while (survivor.status().objects.bytesInMemory <= bytes.length) await new Promise((resolve) => setImmediate(resolve));
  victim.child.kill('SIGKILL');
  await expect(unfinished).rejects.toBeInstanceOf(Error);
  // Otherwise the survivor would wait some seconds for the node to return.
  survivor.evict('v', { force: true });
  tick.mockRestore();
  proxy.refusesWrites = false;
  const stored = async (): Promise<unknown> =>
    (await server.client.send(new ListObjectsV2Command({ Bucket: 'box' }))).Contents?.map(({ Key, ETag }) => [
      Key,
      ETag,
    ]);
  await vi.waitFor(async () => expect(await stored()).toEqual([['kept', `"${md5(bytes)}"`]]));
  const reader = await survivor.objects.open('box', 'kept');
  expect((await readAll(reader!.read(0, bytes.length, never))).equals(bytes)).toBe(true);
});

it('stops without a data folder once its backing store has all changes', async () => {
  Object.assign(process.env, CREDENTIALS);
  const server = await startS3(await testFolder(), ['box']);
  onTestFinished(() => server.stop());
  const proxy = await startProxy(server.endpoint);
  onTestFinished(() => proxy.stop());
  const node = await createNode({ objects: [`s3://box?endpoint=${proxy.endpoint}&write=unsafe`], stopMs: 600_000 });
  proxy.status = 500;
  const keys = Array.from({ length: 20 }, (_, i) => `key-${i + 10}`);
  for (const key of keys) await node.objects.put('box', key, inChunks(bytesOf(10)), plain);
  while (node.status().objects.uploads['box']?.problem === undefined)
    await new Promise((resolve) => setImmediate(resolve));
  const closing = node.close();
  proxy.status = undefined;
  await closing;
  const { Contents = [] } = await server.client.send(new ListObjectsV2Command({ Bucket: 'box' }));
  expect(Contents.map(({ Key }) => Key)).toEqual(keys);
});

it('signs its requests to S3 with the keys in merganser.toml, and shows them nowhere', async () => {
  const server = await startS3(await testFolder(), ['blobs']);
  onTestFinished(() => server.stop());
  const { AWS_ACCESS_KEY_ID: accessKey, AWS_SECRET_ACCESS_KEY: secretKey } = CREDENTIALS;
  const config = `${await testFolder()}/merganser.toml`;
  const objects = `objects = ["s3://blobs?endpoint=${server.endpoint}&write=through"]`;
  await writeFile(config, `${objects}\nobjects-access-key = "${accessKey}"\nobjects-secret-key = "${secretKey}"`);
  const others = { AWS_ACCESS_KEY_ID: 'other', AWS_SECRET_ACCESS_KEY: 'other', AWS_SESSION_TOKEN: 'other' };
  const { url, log } = await aServerWith(others, '--config', config);
  const answer = await fetch(`${url}/v1/blobs`, { method: 'POST', body: 'written' });
  const { id: Key } = (await answer.json()) as { id: string };
  const { Body } = await server.client.send(new GetObjectCommand({ Bucket: 'blobs', Key }));
  expect(await Body!.transformToString()).toBe('written');
  expect(log()).toContain('objects-secret-key');
  const shown = log() + (await (await fetch(`${url}/status`)).text());
  for (const key of [accessKey, secretKey]) expect(shown).not.toContain(key);
});

it.each([
  [{ objectsAccessKey: 'do-not-show' }, 'BAD_CONFIG'],
  [{ objectsAccessKey: '', objectsSecretKey: 'do-not-show' }, 'BAD_CONFIG'],
  [{ objectsAccessKey: 'a', objectsSecretKey: ['do-not-show'] as never }, 'BAD_ARGUMENT'],
])('does not start with the credentials %j', async (options, code) => {
  const refusal = { code, message: expect.not.stringContaining('do-not-show') };
  await expect(createNode(options)).rejects.toMatchObject(refusal);
});

it('answers a write and a deletion only when the store has them, if it is alone and has no disk', async () => {
  const objects = [`file://${await testFolder()}/box`];
  const node = await aNode({ objects });
  const other = await aNode({ objects });
  const stored = async () =>
    (await other.objects.list('box', { prefix: '', delimiter: '', after: '', limit: 9 })).objects;
  await node.objects.put('box', 'a', inChunks(bytesOf(10)), plain);
  expect(node.status().objects.uploads['box']?.waiting).toBe(0);
  expect(await stored()).toMatchObject([{ key: 'a' }]);
  await node.objects.delete('box', 'a');
  expect(node.status().objects.uploads['box']?.waiting).toBe(0);
  expect(await stored()).toEqual([]);
});

it('sends the new version of an object that another program has replaced since it was described', async () => {
  const objects = [`file://${await testFolder()}/box?write=through`];
  const [node, other] = [await aNode({ objects }), await aNode({ objects })];
  await other.objects.put('box', 'a', inChunks(Buffer.from('old')), plain);
  await node.objects.open('box', 'a', 'describe');
  await other.objects.put('box', 'a', inChunks(Buffer.from('newer')), plain);
  const { Body } = await anS3Client(node).send(new GetObjectCommand({ Bucket: 'box', Key: 'a' }));
  expect(await Body!.transformToString()).toBe('newer');
});

it('logs why an object could not be sent completely', async () => {
  Object.assign(process.env, CREDENTIALS);
  const server = await startS3(await testFolder(), ['box']);
  onTestFinished(() => server.stop());
  await server.client.send(new PutObjectCommand({ Bucket: 'box', Key: 'a', Body: bytesOf(3_000_000) }));
  const proxy = await startProxy(server.endpoint);
  onTestFinished(() => proxy.stop());
  proxy.change = (chunk, position) => (position === 0 ? Buffer.alloc(chunk.length) : chunk);
  const errors: object[] = [];
  const log = { ...silentLog, error: (context: object) => void errors.push(context) };
  const node = await aNode({ log, objects: [`s3://box?endpoint=${proxy.endpoint}`] });
  const { Body } = await anS3Client(node).send(new GetObjectCommand({ Bucket: 'box', Key: 'a' }));
  await expect(Body!.transformToByteArray()).rejects.toMatchObject({ code: 'ECONNRESET' });
  expect(errors).toMatchObject([{ code: 'BAD_CHECKSUM' }]);
});

it.each([
  ['', 'served'],
  ['?verify=64mb', 'BAD_CHECKSUM'],
  ['?verify=all', 'BAD_CHECKSUM'],
  ['?verify=4mb', 'served'],
])('answers a range of a large damaged object in own://box%s with: %s', async (setting, outcome) => {
  const bytes = Buffer.alloc(5_000_000);
  const info = { key: 'a', size: bytes.length, etag: 'e', modified: 0, headers: {}, md5: md5(bytesOf(1)) };
  const read = async (_: string, start: number) => ({ info, body: Readable.from([bytes.subarray(start)]) });
  const node = await aNode({ objects: [`own://box${setting}`], backingStores: { own: () => ({ read }) as never } });
  const range = readAll((await node.objects.open('box', 'a'))!.read(0, 10, never));
  expect(await range.then(() => 'served').catch(({ code }: { code: string }) => code)).toBe(outcome);
});

it('reports changes that a backing store does not accept', async () => {
  const folder = await testFolder();
  const errors: string[] = [];
  const log = { ...silentLog, error: (_: object, message: string) => void errors.push(message) };
  const node = await createNode({ log, objects: ['s3://box?endpoint=http://127.0.0.1:1&write=unsafe'] });
  try {
    await node.objects.put('box', 'a', inChunks(bytesOf(10)), plain);
    while (node.status().objects.uploads['box']?.problem === undefined)
      await new Promise((resolve) => setImmediate(resolve));
    expect(node.status().problems.join()).toContain('BACKING_STORE_FAILED: 1 change of the bucket box');
  } finally {
    await node.close();
  }
  expect(errors.join()).toContain('stopping although backing stores lack 1 change of an object;');
  for (const address of [
    's3:',
    'http://a',
    'file:',
    's3://box?write=never',
    's3://box?fresh=1',
    's3://box?as=A',
    's3://box?verify=yes',
    `file://${folder}?x=1`,
  ])
    await expect(createNode({ objects: [address] })).rejects.toMatchObject({ code: 'BAD_CONFIG' });
});

it.each([
  [['s3://box/folder'], 'without a path'],
  [['s3://key:secret@box'], 's3://box cannot be used: credentials belong in'],
  [['s3://key:ab/c@d@box'], 'store s3://***@box cannot'],
  [['s3://key:secret@box?fresh=1'], 'store s3://***@box?fresh=1 cannot'],
  [['s3://box?secretKey=a@b&region=eu'], 'store s3://box?secretKey=***&region=eu cannot'],
  [['file:///a@b/box?fresh=1'], 'store file:///a@b/box?fresh=1 cannot'],
  [['s3://My_Box'], 'the name of a bucket'],
  [['file://srv/share'], 'host'],
  [['file:///srv/My Share'], 'the name of a bucket'],
  [['file:///srv/a%2Fbox'], 'encoded /'],
  [['file:///srv/box?region=eu'], 'no region'],
  [['file:///srv/box', 'file:///mnt/box'], 'already has another one'],
])('does not start with the backing stores %j, of which it would ignore a part', async (objects, reason) => {
  const refusal = { code: 'BAD_CONFIG', message: expect.stringContaining(reason) };
  await expect(createNode({ objects })).rejects.toMatchObject(refusal);
});

it.each([{ objectsMemory: Number.NaN }, { objectsDisk: -1 }])('does not start with %o', async (options) => {
  await expect(createNode(options)).rejects.toMatchObject({ code: 'BAD_ARGUMENT' });
});
