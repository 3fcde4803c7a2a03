import { once } from 'node:events';
import { connect } from 'node:net';
import { Redis } from 'ioredis';
import { describe, expect, it, vi } from 'vitest';
import { extent } from '../../../../property-tests/runs.js';
import { realTimers } from '../../../../src/node/runtime/timers.js';
import { freePort } from '../../../processes/free-port.js';
import { aClosedNode, administer, aToken } from '../../access/credentials.js';
import { aNode, atTheEnd, urlOf } from '../../nodes.js';
import { aSilentSeed } from '../../silent-seed.js';
import { RawClient, requestOf } from './raw-client.js';

describe('a Redis client', () => {
  it('uses the port that also serves HTTP', async () => {
    const url = urlOf(await aNode());
    const redis = new Redis({ port: Number(new URL(url).port) });
    atTheEnd(() => redis.disconnect());
    expect(await redis.set('greeting', 'hello')).toBe('OK');
    expect(await (await fetch(`${url}/v1/registers/greeting`)).json()).toBe('hello');
  });

  it('can use a port of its own, also with lines of text', async () => {
    const port = await freePort(new Set());
    await aNode({ redisPort: port });
    const client = await RawClient.open(`http://127.0.0.1:${port}`);
    client.send('SET "a key" \'a value\'\r\n\r\nGET "a\\x20key"\n');
    expect([await client.reply(), await client.reply()]).toEqual(['OK', 'a value']);
  });

  it('is accepted at that port before it sends anything, so that it can stay idle', async () => {
    const port = await freePort(new Set());
    const other = await RawClient.open(urlOf(await aNode({ redisPort: port })));
    const silent = await RawClient.open(`http://127.0.0.1:${port}`);
    await vi.waitFor(async () => expect(await other.call('CLIENT', 'LIST')).toContain(`:${silent.socket.localPort} `));
    expect(await silent.call('PING')).toBe('PONG');
  });

  it('cannot be a web page that sends commands in the body of a request, or through TLS or WebRTC', async () => {
    const port = await freePort(new Set());
    const node = await aNode({ redisPort: port });
    const [tls, turn] = ['\u0016\u0003\u0001', '\u0000\u0003\u0000\u0008'];
    // A request of ICE begins with its length, which the page chooses.
    const ice = ['\u0000d', '\n\n', 'ab'].map((length) => `${length}\u0000\u0001`);
    // A server that fetches addresses for its users may let them add lines before the header `Host`.
    const http = ['POST / HTTP/1.1', 'GET / HTTP/1.1\r\nHost: localhost', 'GET /a HTTP/1.1', 'GET\r\nhost:localhost'];
    for (const first of [...http, tls, turn, ...ice]) {
      const page = await RawClient.open(`http://127.0.0.1:${port}`);
      page.send(`${first}\r\nAccept: */*\r\n\r\nSET owned yes\r\nQUIT\r\n`);
      await once(page.socket, 'close');
      expect(node.store.register('owned').get()).toBeUndefined();
    }
  });

  it('shows an access token as its password', async () => {
    const node = await aClosedNode();
    const token = await aToken(node, 'reader', ['read:public/*']);
    node.store.register('public/greeting').set('hello');
    const client = await RawClient.open(urlOf(node));
    expect(await client.call('GET', 'public/greeting')).toEqual(new Error('NOAUTH Authentication required.'));
    expect(await client.call('AUTH', 'wrong')).toMatchObject({ message: expect.stringMatching(/^WRONGPASS /) });
    expect(await client.call('AUTH', 'default', token)).toBe('OK');
    expect(await client.call('GET', 'public/greeting')).toBe('hello');
    expect(await client.call('GET', 'secret')).toMatchObject({
      message: expect.stringMatching(/^NOPERM .*read:secret/),
    });
    expect(await client.call('SET', 'public/greeting', 'x')).toMatchObject({
      message: expect.stringMatching(/^NOPERM/),
    });
  });

  it('receives the replies of many requests in their order', async () => {
    const count = extent(3000, 20_000, 20_000);
    const client = await RawClient.open(urlOf(await aNode()));
    client.send(Buffer.concat(Array.from({ length: count }, () => requestOf(['INCR', 'n']))));
    for (let n = 1; n <= count; n++) expect(await client.reply()).toBe(n);
  });

  it('receives no replies that it has turned off, also from a command that waits', async () => {
    const node = await aNode();
    const [client, other] = [await RawClient.open(urlOf(node)), await RawClient.open(urlOf(node))];
    const send = (...commands: string[]): void =>
      client.send(Buffer.concat(commands.map((command) => requestOf(command.split(' ')))));
    send('CLIENT REPLY SKIP', 'BLPOP jobs 0', 'PING');
    while (!String(await other.call('INFO', 'clients')).includes('blocked_clients:1'));
    node.store.list('jobs').append('job');
    expect(await client.reply()).toBe('PONG');
    send('CLIENT REPLY OFF', 'CLIENT REPLY SKIP', 'PING', 'PING', 'CLIENT REPLY ON');
    expect(await client.reply()).toBe('OK');
    send('CLIENT REPLY SKIP', 'CLIENT REPLY OFF', 'PING', 'CLIENT REPLY ON');
    expect(await client.reply()).toBe('OK');
  });

  it('learns that the node is still joining its cluster, and keeps its commands until then', async () => {
    const seed = await aSilentSeed();
    const node = await aNode({ join: [seed.address], eager: true });
    const redis = new Redis({ port: Number(new URL(urlOf(node)).port), maxLoadingRetryTime: 10 });
    atTheEnd(() => redis.disconnect());
    const reply = redis.set('greeting', 'hello');
    await once(redis, 'connect');
    const client = await RawClient.open(urlOf(node));
    expect(await client.call('GET', 'greeting')).toEqual(new Error('LOADING the node is still joining its cluster'));
    expect(await client.call('INFO', 'persistence')).toContain('loading:1');
    seed.die();
    expect(await reply).toBe('OK');
    expect(await client.call('INFO', 'persistence')).toContain('loading:0');
  });

  it('can send a request in any pieces', async () => {
    const client = await RawClient.open(urlOf(await aNode()));
    const value = 'é'.repeat(100);
    const request = Buffer.concat([requestOf(['SET', 'k', value]), requestOf(['GET', 'k'])]);
    for (const byte of request) {
      client.send(Uint8Array.of(byte));
      await new Promise((resolve) => setImmediate(resolve));
    }
    expect([await client.reply(), await client.reply()]).toEqual(['OK', value]);
  });

  it.each([
    ['*1\r\n$-5\r\n', 'invalid bulk length'],
    ['*1\r\n$99999999999\r\n', 'invalid bulk length'],
    ['*1\r\n:1\r\n', "expected '$', got ':'"],
    ['*99999999\r\n', 'invalid multibulk length'],
    ['*1x\r\n', 'invalid multibulk length'],
  ])('is disconnected after bytes that are no request: %j', async (bytes, cause) => {
    const client = await RawClient.open(urlOf(await aNode()));
    client.send(bytes);
    expect(await client.reply()).toEqual(new Error(`ERR Protocol error: ${cause}`));
    if (!client.socket.destroyed) await once(client.socket, 'close');
  });

  it('without credentials cannot keep its connection', async () => {
    const tasks = new Map<() => void, number>();
    const node = await aClosedNode();
    const token = await aToken(node, 'reader', ['read:*']);
    const timers = vi.spyOn(realTimers, 'after').mockImplementation((ms, task) => {
      tasks.set(task, ms);
      return () => tasks.delete(task);
    });
    atTheEnd(() => timers.mockRestore());
    const [stranger, reader] = [await RawClient.open(urlOf(node)), await RawClient.open(urlOf(node))];
    for (const client of [stranger, reader]) await client.call('GET', 'k');
    expect(await reader.call('AUTH', token)).toBe('OK');
    for (const [task, ms] of tasks) if (ms <= 10_000) task();
    await once(stranger.socket, 'close');
    expect(await reader.call('GET', 'k')).toBeNull();
  });

  it('whose token was revoked takes nothing more, even if it keeps its half of the connection open', async () => {
    const node = await aClosedNode();
    const token = await aToken(node, 'worker', ['read:*', 'write:*', 'delete:*']);
    const socket = connect({ port: Number(new URL(urlOf(node)).port), allowHalfOpen: true });
    atTheEnd(() => void socket.destroy());
    socket.write(
      Buffer.concat([requestOf(['AUTH', token]), requestOf(['PING']), requestOf(['BZPOPMIN', 'jobs', '0'])]),
    );
    expect(String(await once(socket, 'data'))).toBe('+OK\r\n+PONG\r\n');
    await administer(node, '/v1/admin/tokens/revoke', { name: 'worker' });
    socket.resume();
    await once(socket, 'end');
    const administrator = await RawClient.open(urlOf(node));
    await administrator.call('AUTH', await aToken(node, 'administrator', ['admin']));
    expect(await administrator.call('ZADD', 'jobs', '1', 'job')).toBe(1);
    await administrator.call('PING');
    expect(await administrator.call('ZCARD', 'jobs')).toBe(1);
    socket.destroy();
  });
});

it('a client that blocks after a pause and then leaves pops nothing', async () => {
  const url = urlOf(await aNode());
  const [worker, other] = [await RawClient.open(url), await RawClient.open(url)];
  await worker.call('PING');
  worker.send('EVAL "for i=1,3e6 do end" 0\r\nBLPOP jobs 0\r\n');
  await worker.reply();
  await vi.waitFor(async () => expect(await other.call('INFO', 'clients')).toContain('blocked_clients:1'));
  await once(worker.socket.end(), 'close');
  await other.call('RPUSH', 'jobs', 'job');
  expect(await other.call('LLEN', 'jobs')).toBe(1);
});
