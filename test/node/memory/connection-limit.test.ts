/** Tests that idle connections cannot fill the memory of a node, and that strangers cannot take the places of clients. */
import { once } from 'node:events';
import { connect, Socket } from 'node:net';
import { connect as connectTls } from 'node:tls';
import { ListBucketsCommand, S3Client } from '@aws-sdk/client-s3';
import { getSignedUrl } from '@aws-sdk/s3-request-presigner';
import { beforeEach, expect, it, vi } from 'vitest';
import { WebSocket } from 'ws';
import { ConnectionMemory } from '../../../src/node/memory/connection-memory.js';
import { Strangers } from '../../../src/node/access/strangers.js';
import { silentLog } from '../../../src/node/runtime/log.js';
import { CLIENT_PROTOCOL, encodeHello } from '../../../src/protocol/request.js';
import { administer, aClosedNode, aToken } from '../access/credentials.js';
import { aClient, aNode, atTheEnd, urlOf } from '../nodes.js';
import { RawClient } from '../raw-client.js';
import { requestOf } from '../frontends/redis/raw-client.js';

const limit = vi.hoisted(() => ({ count: 0, cause: 'memory', remedy: 'wait' }));
vi.mock('../../../src/node/memory/budgets.js', async (original) => ({
  ...(await original<object>()),
  connectionLimit: () => limit,
}));
beforeEach(() => void (limit.count = 40));

it('a node with too many connections refuses new clients with the reason, until others have left', async () => {
  limit.count = 10;
  const url = urlOf(await aNode());
  const clients: RawClient[] = [];
  const arrive = async (): Promise<RawClient> => {
    const client = await RawClient.returns(url, 0, `session-of-client-number-${clients.length}`);
    await vi.waitFor(() =>
      expect(client.answers.some(([kind]) => kind === 'welcome' || kind === 'closingError')).toBe(true),
    );
    clients.push(client);
    return client;
  };
  let last = await arrive();
  while (last.of('closingError').length === 0) last = await arrive();
  expect(clients.length).toBeGreaterThan(5);
  expect(last.of('closingError')).toMatchObject([
    ['closingError', 'OVER_BUDGET', expect.stringContaining('10 connections')],
  ]);
  await last.breaks().catch(() => undefined);
  await clients[0]?.breaks();
  await vi.waitFor(async () => expect((await arrive()).of('welcome')).toHaveLength(1));
});

const ATTACKER = '127.0.0.9';
const UPGRADE = 'Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13';
const KEY = 'Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==';

async function dial(url: string, localAddress = '127.0.0.1'): Promise<Socket> {
  const socket = connect({ port: Number(new URL(url).port), host: '127.0.0.1', localAddress });
  atTheEnd(() => void socket.destroy());
  await once(socket, 'connect');
  return socket.on('error', () => undefined);
}

/** Opens 60 connections that send this text, and waits until the node has kept no more than half of its places. */
async function flood(url: string, text: string, from?: string): Promise<void> {
  const sockets: Socket[] = [];
  for (let i = 0; i < 60; i++) {
    sockets.push((await dial(url, from)).resume());
    sockets[i]?.write(text);
  }
  await vi.waitFor(() => expect(sockets.filter(({ closed }) => !closed).length).toBeLessThanOrEqual(20));
  expect([sockets[0]?.closed, sockets[59]?.closed]).toEqual([true, false]);
}

it.each([
  ['nothing', ''],
  ['a health check', 'GET /livez HTTP/1.1\r\nHost: x\r\n\r\n'],
  ['a request for a WebSocket', `GET /client HTTP/1.1\r\nHost: x\r\n${UPGRADE}\r\n${KEY}\r\n\r\n`],
  ['a Redis command', '*1\r\n$4\r\nPING\r\n'],
])('connections that send %s displace neither a client nor a stranger from another address', async (_, text) => {
  const warn = vi.fn();
  const node = await aClosedNode({ log: { ...silentLog, warn } });
  const token = await aToken(node, 'web', ['read,write:*']);
  const slow = await dial(urlOf(node));
  await flood(urlOf(node), text, ATTACKER);
  slow.write(requestOf(['AUTH', token]));
  expect(String(await once(slow, 'data'))).toBe('+OK\r\n');
  await (await aClient(urlOf(node), { token })).counter('calls').increment();
  expect(warn).toHaveBeenCalledWith({ code: 'OVER_BUDGET' }, expect.stringContaining(ATTACKER));
});

it('connections with credentials stay, also if strangers have the same address', async () => {
  const node = await aClosedNode();
  const url = urlOf(node);
  const token = await aToken(node, 'web', ['read,write:*']);
  const lost = vi.fn();
  const peer = await aClosedNode({ region: 'us', advertise: [], join: [url], log: { ...silentLog, warn: lost } });
  const client = await aClient(url, { token });
  await client.counter('calls').increment();
  client.on('disconnected', lost);
  const editor = new WebSocket(`${url}/doc/notes`, ['merganser', token]).on('close', lost);
  atTheEnd(() => editor.terminate());
  await once(editor, 'open');
  const redis = connectTls({ socket: await dial(url), rejectUnauthorized: false }).on('close', lost);
  redis.write(requestOf(['AUTH', token]));
  await once(redis, 'data');
  const http = (await dial(url)).on('close', lost);
  http.write(`GET /v1/counters/calls HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer ${token}\r\n\r\n`);
  await once(http, 'data');
  await flood(url, '');
  expect(lost).not.toHaveBeenCalled();
  expect(peer.status().peers).toMatchObject([{ state: 'live' }]);
});

/** Opens 60 connections, one after the other, each of which sends a request that succeeds. */
async function occupy(url: string, target: string, headers: string): Promise<() => number> {
  const sockets: Socket[] = [];
  for (let i = 0; i < 60; i++) {
    const socket = await dial(url, ATTACKER);
    sockets.push(socket);
    socket.write(`GET ${target} HTTP/1.1\r\n${headers}\r\n\r\n`);
    expect(String(await once(socket, 'data'))).toMatch(/^HTTP\/1.1 200/);
  }
  return () => sockets.filter(({ closed }) => !closed).length;
}

it('the HTTP connections of a token leave room for operators, and lose their places when it is revoked', async () => {
  const node = await aClosedNode();
  const url = urlOf(node);
  const [token, other] = [await aToken(node, 'web', ['read:*']), await aToken(node, 'other', ['read:*'])];
  const open = await occupy(url, '/v1/keys', `Host: x\r\nAuthorization: Bearer ${token}`);
  await vi.waitFor(() => expect(open()).toBeLessThanOrEqual(limit.count + 16));
  await administer(node, '/v1/admin/tokens/revoke', { name: 'web' });
  await vi.waitFor(() => expect(open()).toBeLessThanOrEqual(limit.count / 2));
  expect(await (await aClient(url, { token: other })).keys()).toEqual([]);
});

/** A binary WebSocket message of less than 126 bytes, masked with zeros. */
function frameOf(message: Uint8Array): Buffer {
  return Buffer.concat([Buffer.of(0x82, 0x80 + message.length, 0, 0, 0, 0), message]);
}

/** For each protocol: what client number `i` sends to show a token. */
const LOGINS: Readonly<Record<string, (token: string, i: number) => string | Buffer>> = {
  'Redis clients': (token) => requestOf(['AUTH', token]),
  editors: (token) =>
    `GET /doc/notes HTTP/1.1\r\nHost: x\r\n${UPGRADE}\r\n${KEY}\r\nSec-WebSocket-Protocol: merganser, ${token}\r\n\r\n`,
  'SDK clients': (token, i) => {
    const hello = { version: CLIENT_PROTOCOL, session: `session-of-client-${i}`, acked: 0, isResumed: false, token };
    const upgrade = `GET /client HTTP/1.1\r\nHost: x\r\n${UPGRADE}\r\n${KEY}\r\n\r\n`;
    return Buffer.concat([Buffer.from(upgrade), frameOf(encodeHello(hello))]);
  },
};

it.each(Object.keys(LOGINS))('%s of a revoked token lose their places, even if they never close', async (kind) => {
  const warn = vi.fn();
  const node = await aClosedNode({ log: { ...silentLog, warn } });
  const url = urlOf(node);
  const [token, other] = [await aToken(node, 'web', ['read,write:*']), await aToken(node, 'other', ['read:*'])];
  const port = Number(new URL(url).port);
  for (let i = 0; i < limit.count; i++) {
    const socket = connect({ port, host: '127.0.0.1', localAddress: ATTACKER, allowHalfOpen: true });
    atTheEnd(() => void socket.destroy());
    socket.on('error', () => undefined).write(LOGINS[kind]!(token, i));
    await once(socket, 'data');
  }
  const logIn = async (): Promise<string> => {
    const socket = await dial(url);
    socket.end(requestOf(['AUTH', other]));
    return String(await once(socket, 'data'));
  };
  expect(await logIn()).toContain('OVER_BUDGET');
  await administer(node, '/v1/admin/tokens/revoke', { name: 'web' });
  await vi.waitFor(() => expect(warn).toHaveBeenCalledWith({ code: 'OVER_BUDGET' }, expect.stringContaining(ATTACKER)));
  await vi.waitFor(async () => expect(await logIn()).toBe('+OK\r\n'));
});

it('connections with a presigned URL are those of strangers', async () => {
  const node = await aClosedNode();
  const url = urlOf(node);
  await aToken(node, 'web', ['read:*']);
  const { body } = await administer(node, '/v1/admin/tokens/s3', { name: 'web' });
  const credentials = { accessKeyId: 'web', secretAccessKey: String(body.secretKey) };
  const s3 = new S3Client({ endpoint: url, region: 'us-east-1', credentials });
  const { host, search } = new URL(await getSignedUrl(s3, new ListBucketsCommand() as never));
  const open = await occupy(url, `/${search}`, `Host: ${host}`);
  await vi.waitFor(() => expect(open()).toBeLessThanOrEqual(limit.count / 2));
});

it('many small strangers are released before a larger client, those of the largest crowd first', () => {
  const memory = new ConnectionMemory(() => 160, silentLog);
  const strangers = new Strangers(100, () => undefined);
  const released: string[] = [];
  const add = (name: string, bytes: number, connection: object): void =>
    void memory.add({
      purpose: 'clients',
      name,
      connection,
      usedBytes: () => bytes,
      release: () => released.push(name),
    });
  add('client', 100, {});
  for (const [name, remoteAddress] of [
    ['visitor', '10.0.0.1'],
    ...Array.from({ length: 8 }, () => ['attacker', ATTACKER]),
  ]) {
    const socket = Object.defineProperty(new Socket(), 'remoteAddress', { value: remoteAddress });
    strangers.add(socket);
    add(name as string, 10, socket);
  }
  memory.check(0);
  expect(released).toEqual(['attacker', 'attacker', 'attacker']);
});
