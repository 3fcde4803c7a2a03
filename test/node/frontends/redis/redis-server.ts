/** Starts `redis-server` on loopback for one test. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { onTestFinished, vi } from 'vitest';
import { RawClient } from './raw-client.js';

export async function aRedis(): Promise<RawClient> {
  const free = createServer().listen(0, '127.0.0.1');
  await once(free, 'listening');
  const { port } = free.address() as AddressInfo;
  await once(free.close(), 'close');
  const server = spawn('redis-server', ['--bind', '127.0.0.1', '--port', `${port}`, '--save', ''], {
    cwd: tmpdir(),
    stdio: 'ignore',
  });
  onTestFinished(() => void server.kill());
  await once(server, 'spawn');
  return vi.waitFor(() => RawClient.open(`redis://127.0.0.1:${port}`));
}
