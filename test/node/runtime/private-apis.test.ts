/** Fails when Node.js, ws or Yjs changes a private API on which Merganser relies. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import { connect, createServer as createTcpServer } from 'node:net';
import { TLSSocket } from 'node:tls';
import { describe, expect, it, vi } from 'vitest';
import { WebSocket, WebSocketServer } from 'ws';
import * as Y from 'yjs';
import { DirectSocket } from '../../../src/node/runtime/private-apis/node/direct-socket.js';
import {
  requestBeingAnswered,
  stopBlocking,
  stopParser,
  tcpOf,
} from '../../../src/node/runtime/private-apis/node/sockets.js';
import { unfinishedHeadBytes } from '../../../src/node/runtime/private-apis/node/unfinished-head.js';
import { JoiningRequest, PIECE_BYTES, unreadBytes } from '../../../src/node/runtime/private-apis/node/unread-body.js';
import { atTheEnd } from '../nodes.js';

async function aConnection(server) {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const client = connect(server.address().port, '127.0.0.1').on('error', () => undefined);
  const [socket] = await once(server, 'connection');
  atTheEnd(() => {
    client.destroy();
    socket.destroy();
    server.close();
  });
  return { client, socket };
}

const HEAD = 'PUT / HTTP/1.1\r\nHost: a\r\n';

describe('Node.js', () => {
  it('keeps the TCP socket below TLS, and can stop blocking', async () => {
    const { socket } = await aConnection(createTcpServer());
    expect(stopBlocking(socket)).toBe(true);
    expect(tcpOf(socket)).toBe(socket);
    expect(tcpOf(new TLSSocket(socket, { isServer: true }))).toBe(socket);
  });

  it('reads and writes past the stream', async () => {
    const { client, socket } = await aConnection(createTcpServer());
    const [receive, data] = [vi.fn(), vi.fn()];
    const direct = new DirectSocket(socket.on('data', data), receive);
    for (const text of ['first', 'second']) {
      client.write(text);
      await vi.waitFor(() => expect(receive).toHaveBeenLastCalledWith(Buffer.from(text)));
    }
    expect(data).toHaveBeenCalledOnce();
    expect(direct.write(Buffer.from('reply'))).toBe(true);
    expect(await once(client, 'data')).toEqual([Buffer.from('reply')]);
  });

  it('shows unfinished headers, the current request and its unread pieces, and lets the request decline an upgrade', async () => {
    const server = createServer({ IncomingMessage: JoiningRequest }).on('upgrade', () => undefined);
    const { client, socket } = await aConnection(server);
    const head = HEAD + 'a: b\r\n'.repeat(100);
    client.write(head);
    await expect.poll(() => unfinishedHeadBytes(socket)).toBeGreaterThan(head.length);
    client.write('Connection: upgrade\r\nUpgrade: h2c\r\nContent-Length: 9\r\n\r\nabc');
    const [request] = await once(server, 'request');
    expect(requestBeingAnswered(socket)).toBe(request);
    await expect.poll(() => unreadBytes(request)).toBe(3 + PIECE_BYTES);
  });

  it('stops parsing pipelined requests', async () => {
    const answer = vi.fn((request) => stopParser(request.socket));
    const { client } = await aConnection(createServer(answer));
    client.write(`${HEAD}\r\n`.repeat(3));
    await vi.waitFor(() => expect(answer).toHaveBeenCalled());
    expect(answer).toHaveBeenCalledOnce();
  });
});

it('ws shows an unfinished message in its receiver', async () => {
  const server = new WebSocketServer({ port: 0, host: '127.0.0.1', allowSynchronousEvents: false });
  await once(server, 'listening');
  const client = new WebSocket(`ws://127.0.0.1:${server.address().port}`);
  atTheEnd(() => {
    client.terminate();
    server.close();
  });
  const [[{ _receiver: receiver }], [response]] = await Promise.all([
    once(server, 'connection'),
    once(client, 'upgrade'),
  ]);
  client.send('abc', { fin: false });
  // A masked continuation of five bytes, of which two arrive.
  response.socket.write(Uint8Array.of(0x80, 0x85, 1, 2, 3, 4, 8, 9));
  await expect.poll(() => receiver._bufferedBytes).toBe(2);
  expect(receiver).toMatchObject({
    _messageLength: 3,
    _payloadLength: 5,
    _opcode: 1,
    _fragmented: 1,
    _allowSynchronousEvents: false,
    writableNeedDrain: false,
  });
  expect([...receiver._fragments, receiver._mask, ...receiver._buffers].map((bytes) => [...bytes])).toEqual([
    [97, 98, 99],
    [1, 2, 3, 4],
    [8, 9],
  ]);
  expect([...receiver.consume(2)]).toEqual([8, 9]);
});

it('Yjs shows the items of a type, and the pending work of a transaction', () => {
  const doc = new Y.Doc();
  const text = doc.getMap('root').set('text', new Y.Text('abcd'));
  expect(doc.getMap('root')._map.get('text')).toBe(text._item);
  expect(text._start.content.str).toBe('abcd');
  doc.transact((transaction) => {
    text.insert(2, 'x');
    expect(doc._transactionCleanups[0]).toBe(transaction);
    expect(transaction._mergeStructs.map(({ content }) => content.str)).toEqual(['cd']);
  });
  expect(text._searchMarker).toHaveLength(1);
});
