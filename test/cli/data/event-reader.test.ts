import { connect, createServer, type Socket } from 'node:net';
import type { AddressInfo } from 'node:net';
import { expect, it, vi } from 'vitest';
import { keysAfter } from '../../../src/cli/data/data.js';
import { terminalAt } from '../../../src/cli/data/process-terminal.js';
import { readEvents } from '../../../src/cli/data/event-reader.js';
import { Listener } from '../../../src/node/assembly/listener.js';
import { aNode, atTheEnd, urlOf } from '../../node/nodes.js';

it('a live value continues after its connection has become silent without an error', async () => {
  const node = await aNode();
  const value = node.store.register('r');
  value.set(1);
  const { hostname, port } = new URL(urlOf(node));
  const sockets: Socket[] = [];
  const relay = createServer((client) => {
    const server = connect(Number(port), hostname);
    sockets.push(client, server);
    for (const socket of [client, server]) socket.on('error', () => undefined);
    client.pipe(server).pipe(client);
  }).listen(0, '127.0.0.1');
  atTheEnd(() => {
    relay.close();
    for (const socket of sockets) socket.destroy();
  });
  await new Promise((resolve) => void relay.once('listening', resolve));
  const at = `http://127.0.0.1:${(relay.address() as AddressInfo).port}`;
  // A busy machine can take longer than this limit for the first answer.
  const values = await vi.waitFor(async () => {
    const attempt = readEvents(terminalAt(at), '/v1/registers/r', 500);
    expect((await attempt.next()).value).toBe(1);
    return attempt;
  });
  const [client, server] = sockets.slice(-2) as [Socket, Socket];
  server.unpipe(client);
  value.set(2);
  expect((await values.next()).value).toBe(2);
  await values.return(undefined);
});

it('a live value can contain the line separator of Unicode', async () => {
  const node = await aNode();
  node.store.register('r').set('a\u2028b');
  const values = readEvents(terminalAt(urlOf(node)), '/v1/registers/r');
  expect((await values.next()).value).toBe('a\u2028b');
  await values.return(undefined);
});

it('an answer that breaks off is reported as a failed connection', async () => {
  const server = createServer((socket) =>
    socket.once('data', () => socket.end('HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\n[')),
  ).listen(0, '127.0.0.1');
  atTheEnd(() => void server.close());
  await new Promise((resolve) => void server.once('listening', resolve));
  const at = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  await expect(keysAfter('', '', 10, terminalAt(at))).rejects.toMatchObject({ code: 'CONNECT_FAILED' });
});

it('a live value is refused by a node that is not ready', async () => {
  const listener = await Listener.open({ host: '127.0.0.1', port: 0 });
  atTheEnd(() => listener.close());
  await expect(readEvents(terminalAt(listener.url), '/v1/registers/r').next()).rejects.toThrow('starting or stopping');
});

it('a live value continues after its node has refused it for a while', async () => {
  const answers = [
    ['200 OK', 'data: 1\n\n'],
    ['503 Unavailable', '{"code":"SHUTTING_DOWN","detail":"it stops"}'],
    ['200 OK', 'data: 2\n\n'],
  ];
  const server = createServer((socket) =>
    socket.once('data', () => socket.end(`HTTP/1.1 ${answers.shift()?.join('\r\nconnection: close\r\n\r\n')}`)),
  ).listen(0, '127.0.0.1');
  atTheEnd(() => void server.close());
  await new Promise((resolve) => void server.once('listening', resolve));
  const warn = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  atTheEnd(() => warn.mockRestore());
  const values = readEvents(
    terminalAt(`http://127.0.0.1:${(server.address() as AddressInfo).port}`),
    '/v1/registers/r',
  );
  expect([(await values.next()).value, (await values.next()).value]).toEqual([1, 2]);
  expect(warn).toHaveBeenCalledWith('SHUTTING_DOWN it stops; trying again\n');
  await values.return(undefined);
});
