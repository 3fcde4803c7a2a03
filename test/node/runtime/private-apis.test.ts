/** Fails when Node.js or Yjs changes a private API on which Merganser relies. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import { connect, createServer as createTcpServer } from 'node:net';
import { TLSSocket } from 'node:tls';
import { describe, expect, it, vi } from 'vitest';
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

it('Yjs follows what a node writes into its private fields', () => {
  const doc = new Y.Doc();
  const [map, text, list] = [doc.getMap('map'), doc.getText('text'), doc.getArray('list')];
  map.set('a', 1);
  text.insert(0, 'abc');
  [map._map, text._start] = [new Map(), null];
  text._searchMarker.splice(0);
  expect([map.toJSON(), text.toJSON()]).toEqual([{}, '']);

  // An entry that an error has left keeps later transactions from completing.
  const updated = vi.fn();
  doc.on('update', updated);
  doc._transactionCleanups = [new Y.Transaction(doc, null, true)];
  list.push([1]);
  expect(updated).not.toHaveBeenCalled();
  doc._transactionCleanups = [];
  list.push([2, 3]);
  expect(updated).toHaveBeenCalledOnce();

  // It merges the parts of a split item again only if they are listed.
  const other = new Y.Doc();
  other.getText().insert(0, 'abcd');
  const items = () => other.store.clients.get(other.clientID).length;
  const split = (transaction) => Y.getItemCleanStart(transaction, Y.createID(other.clientID, 2));
  other.transact((transaction) => {
    split(transaction);
    transaction._mergeStructs.length = 0;
  });
  expect(items()).toBe(2);
  other.transact((transaction) => transaction._mergeStructs.push(split(transaction)));
  expect(items()).toBe(1);
});
