import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { type AddressInfo, createServer } from 'node:net';
import { expect, it } from 'vitest';
import { requestNode } from '../../../src/node/cluster/node-request.js';
import { aNode, atTheEnd, urlOf } from '../nodes.js';

it('the system probes the connection of a long answer, so that it ends if the machine of the node fails', async () => {
  const node = await aNode();
  node.store.register('r').set(1);
  const url = new URL('/v1/registers/r', urlOf(node));
  const headers = { accept: 'text/event-stream' };
  const { body } = await requestNode(url, { headers, authorise: () => undefined }, () => ({}));
  const port = Number(url.port).toString(16).toUpperCase().padStart(4, '0');
  const connections = (await readFile('/proc/net/tcp', 'utf8')).split('\n');
  // The end that dialled the node.
  const ofClient = connections.find((line) => line.includes(` 0100007F:${port} 01 `));
  // The kind of the active timer: 02 is that of the probes.
  expect(ofClient).toMatch(/ 00000000:00000000 02:/);
  await body?.cancel();
});

/** Requests something from a stranger who answers with this text, and keeps the connection. */
async function askStranger(answer: string): Promise<Response> {
  const server = createServer((socket) => {
    atTheEnd(() => void socket.destroy());
    socket.on('error', () => undefined).once('data', () => socket.write(answer));
  });
  atTheEnd(() => void server.close());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const url = new URL(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
  return requestNode(url, { authorise: () => undefined }, () => ({}));
}

it.each(['205 A', '304 A', '999 A', '101 A\r\nConnection: upgrade\r\nUpgrade: a'])(
  'the answer %j of a stranger at the address of a node ends the request, not the process',
  async (status) => {
    await expect(askStranger(`HTTP/1.1 ${status}\r\n\r\n`)).rejects.toThrow(/^the server has/);
  },
);
