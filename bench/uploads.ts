/** Measures how a bucket keeps up with a client that writes small objects. S3 is MinIO, which must be on the PATH. */
import { setTimeout as pause } from 'node:timers/promises';
import { CreateBucketCommand } from '@aws-sdk/client-s3';
import { DelayedLink } from 'merganser';
import { freePort } from '../test/processes/free-port.js';
import { startS3InNewFolder } from '../test/objects/minio.js';
import type { Benchmark, Figure } from './figure.js';
import { startRegion, statusOf } from './peer.js';

const ROUND_TRIP_MS = 100;
const SECONDS = 20;
const OFFERED = 200;

/** One client writes up to OFFERED objects a second, one after the other. */
async function write(endpoint: string, order: string): Promise<{ rate: number; lateSeconds: number }> {
  const port = await freePort(new Set());
  const address = `s3://box?endpoint=${endpoint}&write=unsafe&order=${order}`;
  const node = await startRegion('us', [], ['--objects', address, '--s3-port', `${port}`]);
  const began = performance.now();
  let written = 0;
  while (performance.now() - began < 1000 * SECONDS) {
    const answer = await fetch(`http://127.0.0.1:${port}/box/${order}/${written++}`, { method: 'PUT', body: 'a line' });
    if (!answer.ok) throw new Error(await answer.text());
    const earlyMs = began + (1000 * written) / OFFERED - performance.now();
    if (earlyMs > 0) await pause(earlyMs);
  }
  const ended = performance.now();
  while ((await statusOf(node)).objects.uploads['box']?.waiting !== 0) await pause(50);
  const now = performance.now();
  await node.stop();
  return { rate: (1000 * written) / (now - began), lateSeconds: (now - ended) / 1000 };
}

async function run(): Promise<Figure[]> {
  const server = await startS3InNewFolder();
  const link = new DelayedLink({ oneWayMs: ROUND_TRIP_MS / 2 });
  try {
    await server.client.send(new CreateBucketCommand({ Bucket: 'box' }));
    const far = (await link.urlTo(server.endpoint)).replace('ws:', 'http:');
    const figures: Figure[] = [];
    for (const order of ['strict', 'deletions'] as const) {
      const { rate, lateSeconds } = await write(far, order);
      figures.push(
        { name: `order=${order}: objects that reach S3`, value: rate, unit: '/s' },
        { name: `order=${order}: from the last answer to the last upload`, value: lateSeconds, unit: 's' },
      );
    }
    return figures;
  } finally {
    await link.close();
    await server.stop();
  }
}

export const uploads: Benchmark = { run };
