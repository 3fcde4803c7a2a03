import { Server } from 'node:http';
import { createConnection, type Socket } from 'node:net';
import { describe, expect, it, vi } from 'vitest';
import type { MerganserNode } from '../../../src/node/index.js';
import { aNode, atTheEnd, urlOf } from '../nodes.js';
import { nextTurn } from '../../next-turn.js';

/** Begins a request with a body of a megabyte, and stops the clock. Returns both ends of its connection. */
async function begin(node: MerganserNode, line: string): Promise<[client: Socket, server: Socket]> {
  const { host, hostname, port } = new URL(urlOf(node));
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  atTheEnd(() => void vi.useRealTimers());
  const emitted = vi.spyOn(Server.prototype, 'emit');
  const client = createConnection(Number(port), hostname).on('error', () => undefined);
  atTheEnd(() => void client.destroy());
  client.write(`${line} HTTP/1.1\r\nhost: ${host}\r\ncontent-length: 1000000\r\n\r\n`);
  for (; ; await nextTurn()) {
    const calls = emitted.mock.calls as unknown as [string, { readonly socket: Socket }][];
    const request = calls.find(([event]) => event === 'request')?.[1];
    if (request === undefined) continue;
    emitted.mockRestore();
    atTheEnd(() => void request.socket.destroy());
    return [client, request.socket];
  }
}

/** Sends bytes every ten seconds. Returns whether the connection is still open after 100 seconds. */
async function staysOpen([client, server]: [Socket, Socket], bytes: number): Promise<boolean> {
  for (let step = 0; step < 10 && !server.destroyed; step++) {
    const due = server.bytesRead + bytes;
    client.write(' '.repeat(bytes));
    while (server.bytesRead < due && !server.isPaused() && !server.destroyed) await nextTurn();
    vi.advanceTimersByTime(10_000);
  }
  vi.useRealTimers();
  return !server.destroyed;
}

describe('the body of a request', () => {
  it.each(['PUT /v1/collections/calls/a', 'POST /v1/backup', 'POST /v1/import', `PUT /v1/slices/${'0'.repeat(32)}.0`])(
    'ends its connection if it trickles: %s',
    async (line) => {
      const connection = await begin(await aNode(), line);
      expect(await staysOpen(connection, 1)).toBe(false);
    },
  );

  it('may take long if more than 64 kB arrive each minute', async () => {
    const connection = await begin(await aNode(), 'PUT /v1/collections/calls/a');
    expect(await staysOpen(connection, 15_000)).toBe(true);
  });

  it('may pause while the node does not read it', async () => {
    const node = await aNode();
    await node.objects.buckets.create('blobs');
    vi.spyOn(node.objects, 'put').mockReturnValue(new Promise(() => undefined));
    const connection = await begin(node, 'POST /v1/blobs');
    expect(await staysOpen(connection, 90_000)).toBe(true);
  });
});
