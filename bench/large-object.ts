/**
 * Measures the memory of nodes with a limit of 1 GB while they serve an object of 10 GB. One node receives it in parts,
 * writes it behind to MinIO, and sends it from its disk. Another one, which has no disk and does not know the object,
 * fetches it from MinIO. The benchmark fails if a byte differs. It needs 21 GB in the folder for temporary files.
 */
import { createCipheriv } from 'node:crypto';
import { once } from 'node:events';
import { get, type IncomingMessage } from 'node:http';
import { setTimeout as pause } from 'node:timers/promises';
import {
  type CompletedPart,
  CompleteMultipartUploadCommand,
  CreateBucketCommand,
  CreateMultipartUploadCommand,
  S3Client,
  UploadPartCommand,
} from '@aws-sdk/client-s3';
import { freePort } from '../src/testing/real/free-port.js';
import type { RegionProcess } from '../src/testing/real/region-process.js';
import { startS3InNewFolder } from '../test/objects/minio.js';
import { cpuMs } from './cpu.js';
import type { Benchmark, Figure } from './figure.js';
import { memoryMb, startRegion, statusOf } from './peer.js';
import { inFolder } from './stored-node.js';

const OBJECT_BYTES = 10e9;
const MEMORY_MB = 1000;
/** The defaults of `aws s3 cp` and boto3. */
const PART_BYTES = 8 << 20;
const CONNECTIONS = 10;
const PARTS = Math.ceil(OBJECT_BYTES / PART_BYTES);
const TARGET = { Bucket: 'box', Key: 'large' };
const ZEROS = Buffer.alloc(PART_BYTES);

/** The bytes of a part. They look random, and can be made again. @param index from 0 */
function partAt(index: number): Buffer {
  const key = Buffer.alloc(16);
  key.writeUInt32LE(index);
  return createCipheriv('aes-128-ctr', key, Buffer.alloc(16)).update(
    ZEROS.subarray(0, OBJECT_BYTES - index * PART_BYTES),
  );
}

async function upload(endpoint: string): Promise<void> {
  const client = new S3Client({ endpoint, region: 'us-east-1', forcePathStyle: true, maxAttempts: 1 });
  const { UploadId } = await client.send(new CreateMultipartUploadCommand(TARGET));
  const Parts: CompletedPart[] = [];
  let next = 0;
  const sendRest = async (): Promise<void> => {
    for (let index = next++; index < PARTS; index = next++) {
      const part = { ...TARGET, UploadId, PartNumber: index + 1, Body: partAt(index) };
      Parts[index] = { PartNumber: index + 1, ETag: (await client.send(new UploadPartCommand(part))).ETag };
    }
  };
  await Promise.all(Array.from({ length: CONNECTIONS }, sendRest));
  await client.send(new CompleteMultipartUploadCommand({ ...TARGET, UploadId, MultipartUpload: { Parts } }));
}

async function writtenBehind(node: RegionProcess): Promise<void> {
  for (;;) {
    const { waiting, problem } = (await statusOf(node)).objects.uploads[TARGET.Bucket] ?? {};
    if (problem !== undefined) throw new Error(problem);
    if (waiting === 0) return;
    await pause(1000);
  }
}

/** Reads the object in one request, and compares each byte. */
async function download(endpoint: string): Promise<void> {
  const [answer] = (await once(get(`${endpoint}/${TARGET.Bucket}/${TARGET.Key}`), 'response')) as [IncomingMessage];
  if (answer.statusCode !== 200) throw new Error(`the node answered with ${answer.statusCode}`);
  let position = 0;
  let expected: Buffer = Buffer.alloc(0);
  for await (const chunk of answer as AsyncIterable<Buffer>)
    for (let at = 0; at < chunk.length;) {
      if (expected.length === 0) expected = partAt(position / PART_BYTES);
      const piece = chunk.subarray(at, at + expected.length);
      if (!piece.equals(expected.subarray(0, piece.length))) throw new Error(`a byte after ${position} is wrong`);
      expected = expected.subarray(piece.length);
      at += piece.length;
      position += piece.length;
    }
  if (position !== OBJECT_BYTES) throw new Error(`the object has ${position} bytes`);
}

type Step = (endpoint: string, node: RegionProcess) => Promise<void>;

/** Starts a node, and returns its highest memory so far after each step. */
async function measure(flags: readonly string[], steps: Readonly<Record<string, Step>>): Promise<Figure[]> {
  const port = await freePort(new Set());
  const node = await startRegion('us', [], [...flags, '--s3-port', `${port}`, '--max-memory', `${MEMORY_MB}mb`]);
  const figures: Figure[] = [];
  try {
    for (const [name, step] of Object.entries(steps)) {
      const [began, cpu] = [performance.now(), cpuMs(node.pid as number)];
      await step(`http://127.0.0.1:${port}`, node);
      const [all, used] = [performance.now() - began, cpuMs(node.pid as number) - cpu].map((ms) =>
        Math.round(ms / 1000),
      );
      const note = `${all} s, with ${used} s of CPU time in the node`;
      figures.push({ name: `10 GB: ${name}`, value: memoryMb(node, 'VmHWM'), unit: 'MB', atMost: MEMORY_MB, note });
    }
  } finally {
    await node.kill();
  }
  return figures;
}

async function run(): Promise<Figure[]> {
  const server = await startS3InNewFolder();
  try {
    await server.client.send(new CreateBucketCommand({ Bucket: TARGET.Bucket }));
    const backed = ['--objects', `s3://${TARGET.Bucket}?endpoint=${server.endpoint}`];
    const written = await inFolder((folder) =>
      measure([...backed, '--data', folder], {
        'upload in parts': upload,
        'writing it behind to S3': (_, node) => writtenBehind(node),
        'download from the disk': download,
      }),
    );
    return [...written, ...(await measure(backed, { 'download from S3, at a node without a disk': download }))];
  } finally {
    await server.stop();
  }
}

export const largeObject: Benchmark = { run };
