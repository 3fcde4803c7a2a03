import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { CreateBucketCommand, S3Client } from '@aws-sdk/client-s3';
import { freePort } from '../processes/free-port.js';

/** A real S3 server. */
export interface S3Server {
  readonly endpoint: string;
  readonly client: S3Client;
  stop(): Promise<void>;
}

/** The credentials of the server, for the environment of a process. */
export const CREDENTIALS = { AWS_ACCESS_KEY_ID: 'TESTKEY', AWS_SECRET_ACCESS_KEY: 'TESTSECRET' };

/** Starts MinIO, with a bucket for each name. @param folder for its data */
export async function startS3(folder: string, buckets: readonly string[]): Promise<S3Server> {
  const address = `127.0.0.1:${await freePort(new Set())}`;
  process.env['AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED'] = 'true';
  const server = spawn('minio', ['server', folder, '--address', address, '--json'], {
    env: { ...process.env, MINIO_ROOT_USER: 'TESTKEY', MINIO_ROOT_PASSWORD: 'TESTSECRET', MINIO_BROWSER: 'off' },
    stdio: ['ignore', 'ignore', 'pipe'],
  });
  await untilReady(server);
  const endpoint = `http://${address}`;
  const credentials = { accessKeyId: 'TESTKEY', secretAccessKey: 'TESTSECRET' };
  const client = new S3Client({ endpoint, region: 'us-east-1', forcePathStyle: true, credentials });
  for (const Bucket of buckets) await client.send(new CreateBucketCommand({ Bucket }));
  return {
    endpoint,
    client,
    stop: async () => {
      const ended = once(server, 'exit');
      server.kill('SIGKILL');
      await ended;
      client.destroy();
    },
  };
}

async function untilReady(server: ChildProcess): Promise<void> {
  for await (const line of createInterface({ input: server.stderr! })) if (line.includes('API: http')) break;
  server.stderr!.resume();
}

/** The same, with a folder that is deleted at the end. The environment of this process receives the credentials. */
export async function startS3InNewFolder(): Promise<S3Server> {
  Object.assign(process.env, CREDENTIALS);
  const folder = await mkdtemp(join(tmpdir(), 'merganser-'));
  const server = await startS3(folder, []);
  const stop = async (): Promise<void> => {
    await server.stop();
    await rm(folder, { recursive: true, force: true });
  };
  return { ...server, stop };
}
