/** Tests whether a loopback port is free by briefly listening on it. The port may be taken again afterwards. */
import { once } from 'node:events';
import { createServer } from 'node:net';

export async function canListen(port: number): Promise<boolean> {
  const server = createServer();
  try {
    server.listen(port, '127.0.0.1');
    await once(server, 'listening');
    return true;
  } catch {
    return false; // in use, or not permitted
  } finally {
    if (server.listening) await new Promise((resolve) => server.close(resolve));
  }
}
