/**
 * Ten programs in two regions share build artefacts: each build is uploaded once, and all ten download it. The example
 * measures this twice: all programs use S3, or they use a Merganser node in their region, with the same S3 behind it. Only the
 * address of their clients differs.
 *
 * S3 is 50 ms away, and each connection to it transfers 20 MB per second. The regions are 40 ms apart.
 *
 * Run it in a clone, after `npm run build`, with `node examples/objects/build-artefacts.mjs`. It needs `minio`, an S3 server.
 */
import { fileURLToPath } from 'node:url';
import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { CreateBucketCommand, GetObjectCommand, PutObjectCommand, S3Client } from '@aws-sdk/client-s3';
import { DelayedLink } from 'merganser';

const BUILDS = Number(process.argv[2] ?? 10);
const BYTES = 5_000_000;
const PROGRAMS_PER_REGION = 5;
const [S3_PORT, US_PORT, EU_PORT] = [19_000, 19_400, 19_401];
const MERGANSER = fileURLToPath(new URL('../../dist/cli/merganser.js', import.meta.url));

const credentials = { accessKeyId: 'minioadmin', secretAccessKey: 'minioadmin' };
const environment = {
  ...process.env,
  AWS_ACCESS_KEY_ID: credentials.accessKeyId,
  AWS_SECRET_ACCESS_KEY: credentials.secretAccessKey,
  AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED: 'true',
};
Object.assign(process.env, environment);

const clientOf = (endpoint) => new S3Client({ endpoint, region: 'us-east-1', forcePathStyle: true, credentials });

/** Downloads a build, as soon as the region of the program has it. */
async function download(program, Bucket, Key) {
  for (;;) {
    try {
      const { Body } = await program.send(new GetObjectCommand({ Bucket, Key }));
      const { length } = await Body.transformToByteArray();
      if (length !== BYTES) throw new Error(`${Key} has ${length} bytes`);
      return;
    } catch (error) {
      if (error.name !== 'NoSuchKey') throw error;
    }
  }
}

/** Prints how long it takes until all programs have a build. @param endpoints an address for the programs of each region */
async function measure(name, Bucket, endpoints, link) {
  const programs = endpoints.flatMap((endpoint) =>
    Array.from({ length: PROGRAMS_PER_REGION }, () => clientOf(endpoint)),
  );
  const times = [];
  for (let build = 0; build < BUILDS; build++) {
    const Key = `build-${build}.tar.gz`;
    const Body = randomBytes(BYTES);
    const begin = performance.now();
    await programs[build % programs.length].send(new PutObjectCommand({ Bucket, Key, Body }));
    await Promise.all(programs.map((program) => download(program, Bucket, Key)));
    times.push(performance.now() - begin);
  }
  for (const program of programs) program.destroy();
  const median = times.sort((a, b) => a - b)[Math.floor(BUILDS / 2)];
  const megabytes = Math.round(link.status().carriedBytes / 1e6);
  console.log(`${name} ${(median / 1000).toFixed(1)} s until all have a build, ${megabytes} MB to and from S3`);
}

/** Starts a program, and resolves when a line of its output contains this text. */
async function start(command, args, text) {
  const child = spawn(command, args, { env: environment, stdio: ['ignore', 'pipe', 'pipe'] });
  for await (const line of createInterface({ input: text.startsWith('API') ? child.stderr : child.stdout }))
    if (line.includes(text)) break;
  child.stdout.resume();
  child.stderr.resume();
  return child;
}

/** Returns an address that leads to the S3 server over a link of its own, whose traffic is counted. */
async function farS3() {
  const link = new DelayedLink({ oneWayMs: 25 });
  const endpoint = `http://127.0.0.1:${await link.portTo(S3_PORT)}`;
  link.throttle(20_000_000);
  return { endpoint, link };
}

const folder = await mkdtemp(join(tmpdir(), 'build-artefacts-'));
const children = [await start('minio', ['server', folder, '--address', `127.0.0.1:${S3_PORT}`, '--json'], 'API: http')];
const [direct, behind, regions] = [await farS3(), await farS3(), new DelayedLink({ oneWayMs: 20 })];
try {
  const admin = clientOf(direct.endpoint);
  for (const Bucket of ['direct', 'shared']) await admin.send(new CreateBucketCommand({ Bucket }));
  admin.destroy();
  await measure('S3 only:       ', 'direct', [direct.endpoint, direct.endpoint], direct.link);

  const join = `ws://127.0.0.1:${await regions.portTo(US_PORT)}`;
  const objects = ['--objects', `s3://shared?endpoint=${behind.endpoint}`];
  const us = [
    'start',
    '--data',
    'none',
    '--region',
    'us',
    '--listen',
    `127.0.0.1:${US_PORT}`,
    '--join',
    'none',
    ...objects,
  ];
  const eu = [
    'start',
    '--data',
    'none',
    '--region',
    'eu',
    '--listen',
    `127.0.0.1:${EU_PORT}`,
    '--join',
    join,
    ...objects,
  ];
  for (const node of [us, eu]) children.push(await start(process.execPath, [MERGANSER, ...node], 'clients'));
  const nodes = [`http://127.0.0.1:${US_PORT}`, `http://127.0.0.1:${EU_PORT}`];
  for (const node of nodes) while ((await fetch(`${node}/readyz`)).status !== 200);
  await measure('with Merganser:', 'shared', nodes, behind.link);
} finally {
  for (const child of children.reverse()) {
    child.kill();
    await once(child, 'exit');
  }
  await Promise.all([direct.link, behind.link, regions].map((link) => link.close()));
  await rm(folder, { recursive: true });
}
