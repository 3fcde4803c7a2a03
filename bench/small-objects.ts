/**
 * Measures a million small objects on two nodes. A node in this process receives them. A second one joins, lists and
 * reads them, restarts after SIGKILL, and copies them all. The benchmark fails if an object is missing or wrong.
 */
import { once } from 'node:events';
import { Agent, type IncomingMessage, request } from 'node:http';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { setImmediate as nextTurn, setTimeout as pause } from 'node:timers/promises';
import { createNode, type MerganserNode } from 'merganser';
import { freePort } from '../src/testing/real/free-port.js';
import { RegionProcess } from '../src/testing/real/region-process.js';
import { cpuMs } from './cpu.js';
import type { Benchmark, Figure } from './figure.js';
import { memoryMb, statusOf } from './peer.js';
import { Stall } from './stall.js';
import { inFolder } from './stored-node.js';

const OBJECTS = Number(process.argv.find((word) => word.startsWith('--keys='))?.slice('--keys='.length) ?? 1_000_000);
/** With `--large`, the nodes have data folders, which take 8 kB for each object. */
const HAS_DISK = process.argv.includes('--large');
const OBJECT_BYTES = 100;
const CONNECTIONS = 64;
/** The number of objects that are written or read over HTTP in a step, spread over all of them. */
const SAMPLE = Math.min(OBJECTS, 2000);
/** A node that takes no further object for so long has stopped copying. It looks for missing ones once a minute. */
const STANDSTILL_MS = 300_000;
/** Makes a node print the pauses of its event loop, as stall.ts measures them. */
const PRINT_PAUSES = `import { readFileSync } from 'node:fs';
const cpuMs = () => readFileSync('/proc/thread-self/schedstat', 'utf8').split(' ')[0] / 1e6;
let last = cpuMs();
setInterval(() => {
  const now = cpuMs();
  if (now - last > 15) console.log('paused', Math.round(now - last - 5));
  last = now;
}, 5).unref();`;

const agent = new Agent({ keepAlive: true });
const stall = new Stall();
/** The longest pause of the second node since the present step began. */
let longestPauseMs = 0;
/** The number of requests that the present step has repeated. */
let repeated = 0;

interface Node {
  readonly process: RegionProcess;
  readonly s3Port: number;
}

/** The second node, whose process has not started. */
async function secondNode(folder: string, seedPort: number): Promise<Node> {
  const [port, s3Port] = [await freePort(new Set()), await freePort(new Set())];
  const data = HAS_DISK ? ['--data', join(folder, 'second')] : [];
  const options = {
    region: 'us',
    port,
    cluster: 'bench',
    join: [`ws://127.0.0.1:${seedPort}/peer`],
    flags: [...data, '--s3-port', `${s3Port}`, '--advertise', `ws://127.0.0.1:${port}/peer`],
    nodeFlags: [`--import=data:text/javascript,${encodeURIComponent(PRINT_PAUSES)}`],
    onOutput: (_: string, output: string) => {
      for (const [, ms] of output.matchAll(/^paused (\d+)/gm)) longestPauseMs = Math.max(longestPauseMs, Number(ms));
    },
  };
  const second = new RegionProcess(options, (reason) => {
    console.error(reason.message);
    process.exit(1);
  });
  process.once('exit', () => second.abandon());
  return { process: second, s3Port };
}

/** Starts a node, and waits without the usual limit, because it needs all records. */
async function start({ process: node }: Node): Promise<void> {
  node.spawn();
  while ((await fetch(`${node.url}/readyz`).catch(() => undefined))?.ok !== true) await pause(200);
}

/** Repeats a request that a busy node refuses, as S3 clients do. */
async function send(node: Node, method: string, path: string, body?: string, attempts = 10): Promise<string> {
  const sent = request({ host: '127.0.0.1', port: node.s3Port, method, path, agent }).end(body);
  const [answer] = (await once(sent, 'response')) as [IncomingMessage];
  const content = await text(answer);
  if (answer.statusCode === 503 && attempts > 1) {
    repeated++;
    return send(node, method, path, body, attempts - 1);
  }
  if (answer.statusCode !== 200) throw new Error(`${method} ${path} answered with ${answer.statusCode}: ${content}`);
  return content;
}

function keyOf(n: number): string {
  return `folder-${n % 1000}/object-${n}`;
}

function bodyOf(n: number): string {
  return String(n).padEnd(OBJECT_BYTES, '.');
}

async function inParallel(count: number, work: (n: number) => Promise<unknown>): Promise<void> {
  let next = 0;
  const doRest = async (): Promise<void> => {
    while (next < count) await work(next++);
  };
  await Promise.all(Array.from({ length: CONNECTIONS }, doRest));
}

async function fill({ objects }: MerganserNode): Promise<void> {
  await objects.buckets.create('box');
  const options = { headers: { 'content-type': 'text/plain' }, size: OBJECT_BYTES };
  await inParallel(OBJECTS - SAMPLE, async (n) => {
    async function* body(): AsyncGenerator<Buffer> {
      yield Buffer.from(bodyOf(n));
    }
    await objects.put('box', keyOf(n), body(), { ...options, signal: new AbortController().signal });
    await nextTurn();
  });
}

function writeLast(node: Node): Promise<void> {
  return inParallel(SAMPLE, (i) => send(node, 'PUT', `/box/${keyOf(OBJECTS - 1 - i)}`, bodyOf(OBJECTS - 1 - i)));
}

function readSample(node: Node): Promise<void> {
  return inParallel(SAMPLE, async (i) => {
    const n = Math.floor((i * OBJECTS) / SAMPLE);
    if ((await send(node, 'GET', `/box/${keyOf(n)}`)) !== bodyOf(n)) throw new Error(`${keyOf(n)} has other bytes`);
  });
}

async function listAll(node: Node): Promise<void> {
  let count = 0;
  for (let token: string | undefined = ''; token !== undefined;) {
    const rest: string = token === '' ? '' : `&continuation-token=${encodeURIComponent(token)}`;
    const page = await send(node, 'GET', `/box?list-type=2${rest}`);
    count += page.split('<Key>').length - 1;
    token = /<NextContinuationToken>([^<]+)/.exec(page)?.[1];
  }
  if (count !== OBJECTS) throw new Error(`the listing has ${count} of ${OBJECTS} objects`);
}

async function waitForAllBytes(node: Node): Promise<void> {
  for (let [bytes, grownAt] = [0, performance.now()]; bytes < OBJECTS * OBJECT_BYTES; await pause(1000)) {
    const present = (await statusOf(node.process)).objects[HAS_DISK ? 'bytesOnDisk' : 'bytesInMemory'];
    if (present > bytes) [bytes, grownAt] = [present, performance.now()];
    if (performance.now() - grownAt > STANDSTILL_MS) throw new Error(`a node has only ${bytes} bytes of the objects`);
  }
}

/** Measures one step, and both nodes during it. */
async function step(name: string, second: Node, work: () => Promise<unknown>): Promise<Figure> {
  const pids = (): number[] => [process.pid, second.process.pid].filter((pid) => pid !== undefined);
  const [began, cpuBefore] = [performance.now(), pids().map(cpuMs)];
  [longestPauseMs, repeated] = [0, 0];
  stall.take();
  await work();
  const value = (performance.now() - began) / 1000;
  const pauses = [Math.round(stall.take()), longestPauseMs];
  const notes = pids().map((pid, i) => {
    const cpu = ((cpuMs(pid) - (cpuBefore[i] ?? 0)) / 1000).toFixed(1);
    const memory = `${memoryMb({ pid }, 'VmRSS')} MB, at most ${memoryMb({ pid }, 'VmHWM')} MB`;
    return `node ${i + 1}: CPU time ${cpu} s, longest pause ${pauses[i]} ms, ${memory}`;
  });
  if (repeated > 0) notes.push(`${repeated} requests repeated`);
  // The steps take minutes, so each one reports at once.
  console.error(`${name}: ${value.toFixed(1)} s; ${notes.join('; ')}`);
  return { name, value, unit: 's', note: notes.join('; ') };
}

async function measure(folder: string): Promise<Figure[]> {
  const port = await freePort(new Set());
  const data = HAS_DISK && { data: join(folder, 'first') };
  const first = await createNode({ region: 'us', cluster: 'bench', listen: `127.0.0.1:${port}`, stopMs: 0, ...data });
  const second = await secondNode(folder, port);
  const figures = [
    await step(`a node receives ${OBJECTS - SAMPLE} objects of ${OBJECT_BYTES} bytes`, second, () => fill(first)),
    // A node searches all records for garbage once a minute.
    await step('a minute without requests', second, () => pause(60_000)),
    await step('a second node joins, until it is ready', second, () => start(second)),
    await step(`it receives ${SAMPLE} further objects`, second, () => writeLast(second)),
    await step('it lists all', second, () => listAll(second)),
    await step(`it serves ${SAMPLE}`, second, () => readSample(second)),
  ];
  await second.process.kill();
  figures.push(await step('it restarts after SIGKILL, until it is ready', second, () => start(second)));
  await readSample(second);
  figures.push(await step('it copies all objects', second, () => waitForAllBytes(second)));
  await second.process.kill();
  await first.close();
  return figures;
}

export const smallObjects: Benchmark = { run: () => inFolder(measure) };
