/** Nodes in front of a store that rejects their writes. A node of another cluster stands in for S3. */
import { once } from 'node:events';
import { createServer, request as forward } from 'node:http';
import type { AddressInfo } from 'node:net';
import { S3 } from '@aws-sdk/client-s3';
import { expect, it, onTestFinished } from 'vitest';
import { aFolder, aNode, urlOf } from '../node/nodes.js';
import { freePort } from '../processes/free-port.js';

const KEYS = { objectsAccessKey: 'dummy', objectsSecretKey: 'dummy' };
const DENIED = { name: 'AccessDenied' };
const Bucket = 'box';

function clientOf(endpoint: string): S3 {
  const credentials = { accessKeyId: 'dummy', secretAccessKey: 'dummy' };
  const client = new S3({ endpoint, region: 'us-east-1', forcePathStyle: true, credentials, maxAttempts: 1 });
  onTestFinished(() => client.destroy());
  return client;
}

/** @param refuses returns the status with which a write to this path is refused */
async function inFrontOfS3(refuses: (path: string) => number | undefined) {
  const store = urlOf(await aNode({ cluster: 'store' }));
  const direct = clientOf(store);
  await direct.createBucket({ Bucket });
  const proxy = createServer((request, response) => {
    const { method = '', url = '', headers } = request;
    const status = ['GET', 'HEAD'].includes(method) ? undefined : refuses(url);
    const code = status === 403 ? 'AccessDenied' : 'ServiceUnavailable';
    if (status !== undefined)
      request.resume().on('end', () => response.writeHead(status).end(`<Error><Code>${code}</Code></Error>`));
    else
      request.pipe(
        forward(store + url, { method, headers }, (answer) =>
          answer.pipe(response.writeHead(answer.statusCode!, answer.headers)),
        ).on('error', () => response.destroy()),
      );
  });
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => proxy.close().closeAllConnections());
  const objects = [`s3://box?endpoint=http://127.0.0.1:${(proxy.address() as AddressInfo).port}`];
  const node = await aNode({ data: await aFolder(), objects, ...KEYS });
  const stored = async () => ((await direct.listObjectsV2({ Bucket })).Contents ?? []).map(({ Key }) => Key);
  const client = clientOf(urlOf(node));
  return { node, client, direct, stored, put: (Key: string) => client.putObject({ Bucket, Key, Body: 'sound' }) };
}

it('refuses uploads and deletions while the credentials may only read', async () => {
  let status: number | undefined = 403;
  const { node, client, direct, stored, put } = await inFrontOfS3(() => status);
  await direct.putObject({ Bucket, Key: 'old', Body: 'old' });
  await expect.poll(() => node.status().problems.join()).toMatch(/bucket box rejects writes.*AccessDenied/);
  await expect(put('a')).rejects.toMatchObject(DENIED);
  await expect(client.deleteObject({ Bucket, Key: 'old' })).rejects.toMatchObject(DENIED);
  expect(await (await client.getObject({ Bucket, Key: 'old' })).Body?.transformToString()).toBe('old');

  status = undefined;
  await put('b');
  expect([await stored(), node.status().problems]).toEqual([['b', 'old'], []]);
});

it('refuses further uploads once the permission has ended, and delivers the earlier ones when it returns', async () => {
  let status: number | undefined;
  const { node, stored, put } = await inFrontOfS3(() => status);
  await put('a');
  await expect.poll(stored).toEqual(['a']);
  status = 403;
  await put('b');
  await expect.poll(() => node.status().problems.join()).toContain('rejects writes');
  await expect(put('c')).rejects.toThrow('BACKING_STORE_FAILED');
  status = undefined;
  await put('d');
  expect(await stored()).toEqual(['a', 'b', 'd']);
});

it('refuses uploads while the store has never accepted the credentials', async () => {
  const { node, put } = await inFrontOfS3(() => 401);
  await expect.poll(() => node.status().problems.join()).toContain('bucket box rejects writes');
  await expect(put('a')).rejects.toThrow('401');
});

it('serves credentials that may write only some keys', async () => {
  const { node, stored, put } = await inFrontOfS3((path) => (path.startsWith('/box/calls/') ? undefined : 403));
  await put('calls/a');
  await expect.poll(stored).toEqual(['calls/a']);
  expect(node.status().problems).toEqual([]);
});

it('writes behind during an outage, also at its start, and its test leaves nothing', async () => {
  let status: number | undefined = 503;
  const { stored, put } = await inFrontOfS3(() => status);
  await put('a');
  status = undefined;
  await expect.poll(stored).toEqual(['a']);
});

it.each(['itself', 'another member'])('refuses %s as its store', async (target) => {
  const port = await freePort(new Set());
  const other = await aNode({ node: 'other' });
  const endpoint = target === 'itself' ? `http://127.0.0.1:${port}` : urlOf(other);
  const options = { listen: `127.0.0.1:${port}`, join: [urlOf(other)], data: await aFolder(), ...KEYS };
  const node = await aNode({ ...options, objects: [`s3://box?endpoint=${endpoint}`] });
  await expect.poll(() => node.status().problems.join()).toMatch(/its own backing store.*AWS_ENDPOINT_URL/);
  const upload = clientOf(urlOf(node)).putObject({ Bucket, Key: 'a', Body: 'sound' });
  await expect(upload).rejects.toThrow('its own backing store');
});
