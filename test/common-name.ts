/** A name for two servers on one port, like a service of Kubernetes. */
import dns from 'node:dns';
import { once } from 'node:events';
import { createServer, type Socket } from 'node:net';
import { vi } from 'vitest';
import { atTheEnd } from './node/nodes.js';

const NAME = 'localhost';

/**
 * Returns a URL whose name leads to another server first, and then to the one at `url`.
 * @param answer what the first server sends; nothing by default, like a frozen node
 */
export async function behindAnother(url: string, answer?: string): Promise<{ url: string; sockets: Socket[] }> {
  const { hostname, port } = new URL(url);
  const sockets: Socket[] = [];
  const server = createServer((socket) => {
    sockets.push(socket.on('error', () => undefined).resume());
    if (answer !== undefined) socket.end(answer);
  }).listen(Number(port), '127.0.0.2');
  await once(server, 'listening');
  const found = ['127.0.0.2', hostname].map((address) => ({ address, family: 4 }));
  const { lookup } = dns;
  const fake = (name: string, options: object, done: (...result: unknown[]) => void): unknown =>
    name === NAME ? setImmediate(done, null, found) : lookup(name, options, done);
  const spy = vi.spyOn(dns, 'lookup').mockImplementation(fake as never);
  atTheEnd(() => {
    spy.mockRestore();
    for (const socket of sockets) socket.destroy();
    server.close();
  });
  return { url: url.replace(hostname, NAME), sockets };
}
