/**
 * Measures objects: in memory, from an S3 server that is 50 ms away, and written to two nodes. The S3 server is MinIO, which must be on the PATH.
 * Comparisons with a bare server of `node:http` use CPU time, which other processes affect little.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { createCipheriv } from 'node:crypto';
import { once } from 'node:events';
import { type IncomingMessage, request } from 'node:http';
import { connect } from 'node:net';
import { setTimeout as pause } from 'node:timers/promises';
import { CreateBucketCommand, GetObjectCommand, PutObjectCommand, S3Client } from '@aws-sdk/client-s3';
import { getSignedUrl } from '@aws-sdk/s3-request-presigner';
import { DelayedLink } from 'merganser';
import { freePort } from '../src/testing/real/free-port.js';
import type { RegionProcess } from '../src/testing/real/region-process.js';
import { type S3Server, startS3InNewFolder } from '../test/objects/minio.js';
import { startProxy } from '../test/objects/proxy.js';
import { cpuMs } from './cpu.js';
import { type Benchmark, type Figure, median } from './figure.js';
import { HTTP_ROUNDS, measure, WARM_UP_ROUNDS } from './http.js';
import { memoryMb, startRegion, statusOf } from './peer.js';

const MB = 1_000_000;
const LARGE_BYTES = 100 * MB;
const DELAY_MS = 50;
/** The number of single requests in a measurement. */
const ROUNDS = 40;
/** V8 optimises code that runs once per request only after this many requests. They have small bodies. */
const WARM_UP_REQUESTS = 2000;
const WARM_UP_CONNECTIONS = 20;
const LARGE_ROUNDS = 10;
const READERS = 1000;
/** All of them together read 100 GB, which takes a minute. Without `--large`, the others leave after a tenth. */
const WHOLE_READERS = process.argv.includes('--large') ? READERS : 50;
const MEMORY_MB = 1000;
/** After this time without an answer, the benchmark fails. */
const SILENCE_MS = 120_000;
/** Ends with a line feed, by which the client recognises its end. */
const SMALL = Buffer.from(`${'a'.repeat(999)}\n`);
const BARE = `const body = Buffer.from('a'.repeat(999) + String.fromCharCode(10));
require('node:http')
  .createServer((_, response) => response.writeHead(200, { 'content-length': body.length }).end(body))
  .listen(0, '127.0.0.1', function () { console.log(this.address().port); });`;
/**
 * The least that two processes of Node.js can do for a write: the first passes the body on to the port in its argument,
 * and computes the MD5 meanwhile. They compare no checksum, and replicate no record.
 */
const RELAY = `const http = require('node:http');
const [, port] = process.argv;
const kept = [];
http.createServer((request, response) => {
  const chunks = [];
  kept.push(chunks);
  request.on('data', (chunk) => chunks.push(chunk)).on('end', () => {
    if (port === undefined) return response.end();
    const hash = require('node:crypto').createHash('md5');
    const options = { host: '127.0.0.1', port, method: 'PUT', headers: request.headers };
    const copy = http.request(options, (answer) => answer.resume().on('end', () => response.end(hash.digest('hex'))));
    for (const chunk of chunks) copy.write(chunk);
    copy.end(() => chunks.forEach((chunk) => hash.update(chunk)));
  });
}).listen(0, '127.0.0.1', function () { console.log(this.address().port); });`;
/** Receives the bytes of all downloads, so that the client takes little of the machine. */
const SINK = Buffer.alloc(1 << 20);

function randomBytes(length: number, seed: number): Buffer {
  return createCipheriv('aes-128-ctr', Buffer.alloc(16, seed), Buffer.alloc(16)).update(Buffer.alloc(length));
}

/** Sends a request over a connection that stays open. Returns the milliseconds until the first byte of the answer. */
async function firstByteMs(url: string, body?: Buffer): Promise<number> {
  const began = performance.now();
  const sent = request(url, { method: body === undefined ? 'GET' : 'PUT', signal: AbortSignal.timeout(SILENCE_MS) });
  const [response] = (await once(sent.end(body), 'response')) as [IncomingMessage];
  const ended = once(response, 'end');
  await Promise.race([once(response, 'data'), ended]);
  const ms = performance.now() - began;
  await ended;
  if (response.statusCode !== 200) throw new Error(`${url} answered with ${response.statusCode}`);
  return ms;
}

/** Reads so many bytes of an answer, and closes the connection. */
function download(url: string, bytes: number): Promise<void> {
  const { host, hostname, port, pathname } = new URL(url);
  return new Promise((resolve, reject) => {
    let left = bytes;
    const callback = (length: number): boolean => {
      left -= length;
      if (left <= 0) socket.destroy();
      return true;
    };
    const socket = connect({ host: hostname, port: Number(port), onread: { buffer: SINK, callback } });
    socket.setTimeout(SILENCE_MS, () => socket.destroy(new Error(`${url} is silent, ${left} bytes before the end`)));
    socket
      .on('error', reject)
      .on('close', () => (left <= 0 ? resolve() : reject(new Error(`${url} ended ${left} bytes early`))));
    socket.write(`GET ${pathname} HTTP/1.1\r\nHost: ${host}\r\n\r\n`);
  });
}

async function store(node: RegionProcess, bytes: Buffer): Promise<string> {
  const answer = await fetch(`${node.url}/v1/blobs`, { method: 'POST', body: new Uint8Array(bytes) });
  if (!answer.ok) throw new Error(await answer.text());
  return node.url + answer.headers.get('location');
}

/** Runs a script that prints its port. */
async function startBare(script: string, ...args: string[]): Promise<[ChildProcess, number]> {
  const child = spawn(process.execPath, ['-e', script, ...args], { stdio: ['ignore', 'pipe', 'inherit'] });
  const [port] = (await once(child.stdout, 'data')) as [Buffer];
  return [child, Number(port)];
}

async function smallInMemory(): Promise<Figure> {
  const node = await startRegion('us');
  const [bare, port] = await startBare(BARE);
  const { pathname } = new URL(await store(node, SMALL));
  const rates: [number[], number[]] = [[], []];
  for (let round = 0; round < HTTP_ROUNDS; round++) {
    rates[0].push(await measure({ port: node.port, pid: node.pid as number }, pathname));
    rates[1].push(await measure({ port, pid: bare.pid as number }, '/'));
  }
  bare.kill();
  await node.stop();
  const [value, theirs] = rates.map((all) => median(all.slice(WARM_UP_ROUNDS))) as [number, number];
  const name = 'object of 1 kB in memory, 50 connections';
  return { name, value, unit: '/s', rivals: { 'node:http': theirs }, atLeast: 0.8 * theirs };
}

async function largeInMemory(): Promise<Figure> {
  const node = await startRegion('us', [], ['--max-memory', `${MEMORY_MB}mb`]);
  const url = await store(node, randomBytes(LARGE_BYTES, 2));
  const [memory, cpu] = [memoryMb(node, 'VmRSS'), cpuMs(node.pid as number)];
  const speeds: number[] = [];
  for (let round = 0; round < LARGE_ROUNDS; round++) {
    const began = performance.now();
    await download(url, LARGE_BYTES);
    speeds.push(LARGE_BYTES / MB / (performance.now() - began));
  }
  const perCpu = (LARGE_ROUNDS * LARGE_BYTES) / MB / (cpuMs(node.pid as number) - cpu);
  const note = `${perCpu.toFixed(2)} GB per second of CPU time; memory ${memory} MB before, ${memoryMb(node, 'VmRSS')} MB after`;
  await node.stop();
  return { name: 'object of 100 MB in memory', value: median(speeds), unit: 'GB/s', atLeast: 1, note };
}

/** A node with the bucket `box` of an S3 server. Returns it with the address of the bucket there. */
async function inFrontOf(endpoint: string, region = 'us', join: string[] = []): Promise<[RegionProcess, string]> {
  const port = await freePort(new Set());
  const flags = [
    '--objects',
    `s3://box?endpoint=${endpoint}`,
    '--s3-port',
    `${port}`,
    '--max-memory',
    `${MEMORY_MB}mb`,
  ];
  return [await startRegion(region, join, flags), `http://127.0.0.1:${port}/box`];
}

/** Calls `send` WARM_UP_REQUESTS times. */
async function warmUp(send: (n: number) => Promise<unknown>): Promise<void> {
  let next = 0;
  const sendRest = async (): Promise<void> => {
    while (next < WARM_UP_REQUESTS) await send(next++);
  };
  await Promise.all(Array.from({ length: WARM_UP_CONNECTIONS }, sendRest));
}

/** The median times of the node and its rival, in the rounds from `first` on. */
async function medianTimes(first: number, round: (n: number) => Promise<[number, number]>): Promise<[number, number]> {
  const times: [number, number][] = [];
  for (let n = first; n < first + ROUNDS; n++) times.push(await round(n));
  return [median(times.map(([ours]) => ours)), median(times.map(([, theirs]) => theirs))];
}

/** Measures processes that have just started, for the note, and again after the warm-up, for the result. */
async function beforeAndAfter(
  warm: () => Promise<void>,
  round: (n: number) => Promise<[ours: number, theirs: number]>,
): Promise<{ value: number; theirs: number; note: string }> {
  const [oursAtStart, theirsAtStart] = await medianTimes(0, round);
  await warm();
  const [value, theirs] = await medianTimes(ROUNDS, round);
  const note = `the first ${ROUNDS} requests: ${oursAtStart.toFixed(1)} ms, beside ${theirsAtStart.toFixed(1)} ms`;
  return { value, theirs, note };
}

async function firstByte({ client }: S3Server, far: string): Promise<Figure> {
  const [node, bucket] = await inFrontOf(far);
  const signer = new S3Client({ endpoint: far, region: 'us-east-1', forcePathStyle: true });
  const save = (Key: string, Body: Buffer) => client.send(new PutObjectCommand({ Bucket: 'box', Key, Body }));
  // Each read has an object of its own, because S3 answers a second read sooner. They are all stored before, so that
  // this work delays no read.
  const directUrls: string[] = [];
  await warmUp((n) => save(`small${n}`, SMALL));
  for (let n = 0; n < 2 * ROUNDS; n++) {
    for (const key of [`cold${n}`, `direct${n}`]) await save(key, randomBytes(MB, n));
    directUrls.push(await getSignedUrl(signer, new GetObjectCommand({ Bucket: 'box', Key: `direct${n}` })));
  }
  const { value, theirs, note } = await beforeAndAfter(
    () => warmUp((n) => firstByteMs(`${bucket}/small${n}`)),
    async (n) => [await firstByteMs(`${bucket}/cold${n}`), await firstByteMs(directUrls[n] as string)],
  );
  await node.stop();
  const name = `first byte of an object in S3, ${DELAY_MS} ms away`;
  return { name, value, unit: 'ms', rivals: { S3: theirs }, atMost: theirs + 2, note };
}

async function manyReaders({ client }: S3Server, far: string): Promise<Figure[]> {
  await client.send(new PutObjectCommand({ Bucket: 'box', Key: 'shared', Body: randomBytes(LARGE_BYTES, 9) }));
  const proxy = await startProxy(far);
  const [node, bucket] = await inFrontOf(proxy.endpoint);
  const began = performance.now();
  const lengths = Array.from({ length: READERS }, (_, i) => (i < WHOLE_READERS ? LARGE_BYTES : LARGE_BYTES / 10));
  await Promise.all(lengths.map((bytes) => download(`${bucket}/shared`, bytes)));
  const note = `${WHOLE_READERS} read all of it; ${((performance.now() - began) / 1000).toFixed(1)} s`;
  const memory = memoryMb(node, 'VmHWM');
  await node.stop();
  await proxy.stop();
  const fetches = proxy.requests.filter((line) => line.startsWith('GET')).length;
  const name = `${READERS} readers of one object of 100 MB in S3`;
  return [
    { name: `${name}: fetches`, value: fetches, unit: '', atMost: 1, note },
    { name: `${name}: memory`, value: memory, unit: 'MB', atMost: MEMORY_MB },
  ];
}

/** Writes of 1 MB that two nodes have when they are acknowledged, and S3 later. */
async function onTwoNodes(far: string): Promise<Figure> {
  const [first] = await inFrontOf(far);
  const [second, bucket] = await inFrontOf(far, 'eu', [`ws://127.0.0.1:${first.port}/peer`]);
  const [keeper, keeperPort] = await startBare(RELAY);
  const [relay, relayPort] = await startBare(RELAY, `${keeperPort}`);
  const relayUrl = `http://127.0.0.1:${relayPort}/`;
  // An upload would take the processor from the next write.
  const uploaded = async (): Promise<void> => {
    do await pause(DELAY_MS);
    while ((await statusOf(second)).objects.uploads['box']?.waiting !== 0);
  };
  const warm = async (): Promise<void> => {
    await warmUp((n) => Promise.all([`${bucket}/warm${n}`, relayUrl].map((url) => firstByteMs(url, SMALL))));
    await uploaded();
  };
  const { value, theirs, note } = await beforeAndAfter(warm, async (n) => {
    const body = randomBytes(MB, n);
    const ours = await firstByteMs(`${bucket}/written${n}`, body);
    await uploaded();
    const bare = await firstByteMs(relayUrl, body);
    await pause(DELAY_MS);
    return [ours, bare];
  });
  relay.kill();
  keeper.kill();
  const writtenBytes = 2 * ROUNDS * MB + WARM_UP_REQUESTS * SMALL.length;
  if ((await statusOf(first)).objects.bytesInMemory !== writtenBytes) throw new Error('the second node lacks objects');
  await second.stop();
  await first.stop();
  return { name: 'write of 1 MB to two nodes', value, unit: 'ms', rivals: { 'node:http': theirs }, note };
}

async function run(): Promise<Figure[]> {
  const figures = [await smallInMemory(), await largeInMemory()];
  const server = await startS3InNewFolder();
  const link = new DelayedLink({ oneWayMs: DELAY_MS / 2 });
  try {
    await server.client.send(new CreateBucketCommand({ Bucket: 'box' }));
    const far = (await link.urlTo(server.endpoint)).replace('ws:', 'http:');
    return [...figures, await firstByte(server, far), ...(await manyReaders(server, far)), await onTwoNodes(far)];
  } finally {
    await link.close();
    await server.stop();
  }
}

export const objects: Benchmark = { run };
