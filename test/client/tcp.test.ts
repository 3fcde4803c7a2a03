import { once } from 'node:events';
import * as http from 'node:http';
import * as https from 'node:https';
import { type AddressInfo, connect, createServer, type Server } from 'node:net';
import { describe, expect, it, onTestFinished } from 'vitest';
import { WebSocketServer } from 'ws';
import { loadPlatform } from '../../src/client/platform.js';
import { Socket } from '../../src/client/socket.js';
import { authorityCertificates, issueCertificate } from '../../src/node/access/authority.js';
import { ClusterSecret } from '../../src/node/access/secret.js';

const secret = new ClusterSecret(['a secret that is long enough for this test']);

async function listen(server: Server) {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  return (server.address() as AddressInfo).port;
}

/** A server that greets, behind a proxy that tells how its connection has ended. */
async function serve(scheme: string) {
  const certificate = await issueCertificate(secret, ['localhost'], Date.now());
  const server = scheme === 'wss' ? https.createServer(certificate) : http.createServer();
  new WebSocketServer({ server }).on('connection', (socket) => socket.send('hello'));
  const target = await listen(server);
  const proxy = createServer((client) => {
    const onward = connect(target, '127.0.0.1').on('error', () => undefined);
    client.pipe(onward).pipe(client);
    client.on('end', () => proxy.emit('ended', 'FIN')).on('close', () => onward.destroy());
    client.on('error', ({ code }: NodeJS.ErrnoException) => proxy.emit('ended', code));
  });
  return { port: await listen(proxy), proxy };
}

async function dial(url: string, greeted: (socket: Socket) => void = () => undefined) {
  const platform = await loadPlatform(await authorityCertificates(secret));
  let socket!: Socket;
  const closed = new Promise<string>((resolve) => {
    socket = new Socket(url, { received: () => greeted(socket), closed: resolve }, platform);
  });
  return { socket, closed };
}

describe.each(['ws', 'wss'])('a connection with %s', (scheme) => {
  it('is reset when it is abandoned, so that the kernel retransmits no request', async () => {
    const { port, proxy } = await serve(scheme);
    const ended = once(proxy, 'ended');
    const { closed } = await dial(`${scheme}://localhost:${port}`, (socket) =>
      setImmediate(() => socket.abandon(true)),
    );
    expect(await ended).toEqual(['ECONNRESET']);
    await closed;
  });

  it('can be reset while a message is handled and others are written', async () => {
    const { port } = await serve(scheme);
    const { closed } = await dial(`${scheme}://localhost:${port}`, (socket) => {
      for (let i = 0; i < 3; i++) socket.send(new Uint8Array(8e6));
      socket.abandon(true);
    });
    expect(await closed).toMatch(/1006/);
  });

  it('reports a refusal', async () => {
    const { port, proxy } = await serve(scheme);
    await once(proxy.close(), 'close');
    expect(await (await dial(`${scheme}://localhost:${port}`)).closed).toMatch(/refused/i);
  });

  it('can be abandoned while it connects', async () => {
    const { socket, closed } = await dial(`${scheme}://localhost:${(await serve(scheme)).port}`);
    socket.abandon(true);
    expect(await closed).toMatch(/closed/);
  });
});

it('refuses the certificate of another host', async () => {
  const { closed } = await dial(`wss://127.0.0.1:${(await serve('wss')).port}`);
  expect(await closed).toMatch(/cert/);
});
