import { once } from 'node:events';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import { type AddressInfo, connect, type Socket } from 'node:net';
import { text } from 'node:stream/consumers';
import { expect, it, vi } from 'vitest';
import type { MerganserError } from '../../../src/base/error.js';
import { NewConnections } from '../../../src/node/http/new-connections.js';
import { inOrder, requestBytes } from '../../../src/node/http/request-order.js';
import { createHttpServer } from '../../../src/node/http/server.js';
import { closeWhenIdle } from '../../../src/node/http/refuse-connection.js';
import { silentLog } from '../../../src/node/runtime/log.js';
import { aClosedNode, aToken } from '../access/credentials.js';
import { aNode, atTheEnd, urlOf } from '../nodes.js';
import { TimedLoop } from '../timed-loop.js';

/** A busy machine may take long. */
const BUSY = { timeout: 100_000 };

/** Sends the same request several times at once, over a connection of its own. */
async function pipeline(
  url: string,
  count: number,
  lines: readonly string[],
  headers: readonly string[] = ['Host: localhost'],
): Promise<Socket> {
  const socket = connect(Number(new URL(url).port), '127.0.0.1');
  atTheEnd(() => void socket.destroy());
  socket.on('error', () => undefined);
  await new Promise<void>((sent) => {
    socket.write([...lines, ...headers, '', ''].join('\r\n').repeat(count), () => sent());
  });
  return socket;
}

it.each([
  { requestMs: 0, turns: 1 },
  { requestMs: 1.1, turns: 5 },
])('30 pipelined requests of $requestMs ms take $turns turns of the event loop', async ({ requestMs, turns }) => {
  const loop = new TimedLoop(20);
  const executedIn: number[] = [];
  const execute = (_: IncomingMessage, response: ServerResponse): void => {
    executedIn.push(loop.turn);
    loop.now += requestMs;
    response.end();
  };
  const server = createServer(inOrder(execute, () => undefined));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  atTheEnd(() => {
    server.closeAllConnections();
    server.close();
  });
  await pipeline(`http://127.0.0.1:${(server.address() as AddressInfo).port}`, 30, ['GET / HTTP/1.1']);
  await vi.waitFor(() => expect(executedIn).toHaveLength(30), BUSY);
  expect(new Set(executedIn).size).toBe(turns);
});

it('a request is executed when the earlier ones of its connection are answered', async () => {
  const executed: ServerResponse[] = [];
  const refused: MerganserError[] = [];
  const order = inOrder(
    (_, response) => void executed.push(response),
    (error) => refused.push(error),
  );
  const arrived = new Set<unknown>();
  const server = createServer((request, response) => {
    arrived.add(request);
    order(request, response);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  atTheEnd(() => {
    server.closeAllConnections();
    server.close();
  });
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const socket = await pipeline(url, 3, ['GET / HTTP/1.1']);
  await vi.waitFor(() => expect(arrived.size).toBe(3), BUSY);
  for (const count of [1, 2]) {
    expect(executed.length).toBe(count);
    const response = executed.at(-1) as ServerResponse;
    closeWhenIdle(response);
    response.end();
    await vi.waitFor(() => expect(executed.length).toBe(count + 1), BUSY);
    // The idle time after a refused request does not limit the next one.
    expect(response.req.socket.timeout).toBe(0);
  }
  const closed = once(executed[2] as ServerResponse, 'close');
  socket.destroy();
  await closed;

  const greedy = await pipeline(url, 5000, ['GET / HTTP/1.1']);
  const answers = text(greedy);
  await vi.waitFor(() => expect(refused).toHaveLength(1), BUSY);
  expect([executed.length, refused[0]?.code]).toEqual([4, 'QUEUE_FULL']);
  for (let answered = 3; answered < 3 + 101; answered++) {
    await vi.waitFor(() => expect(executed.length).toBe(answered + 1), { interval: 1 });
    executed[answered]?.end();
  }
  // Each executed request has its answer, and the next one an error.
  expect((await answers).match(/(?<=HTTP\/1\.1 )\d+/g)).toEqual([...Array(101).fill('200'), '503']);
  expect(await answers).toMatch(/QUEUE_FULL/);
  expect(await answers).toMatch(/more than 100 unanswered requests/);
  // The parser has read no more after the one that was refused.
  expect([arrived.size, executed.length, refused.length]).toEqual([3 + 102, 3 + 101, 1]);
});

it.each([
  ['with an unknown expectation', ['Host: localhost', 'Expect: something']],
  ['without a host', []],
])('requests %s count towards the limit too', async (_, headers) => {
  const warn = vi.fn();
  const node = await aNode({ log: { ...silentLog, warn } });
  const socket = await pipeline(urlOf(node), 1000, ['GET /livez HTTP/1.1'], headers);
  await once(socket.resume(), 'close');
  expect(JSON.stringify(warn.mock.calls)).toContain('more than 100 unanswered requests');
});

it('a request without a host is refused, except with HTTP/1.0', async () => {
  const node = await aNode();
  const answer = async (line: string): Promise<string> => {
    const socket = await pipeline(urlOf(node), 1, [line], []);
    return String(await once(socket, 'data'));
  };
  expect(await answer('GET /livez HTTP/1.1')).toMatch(/^HTTP\/1\.1 400 .*lacks the header Host/s);
  expect(await answer('GET /livez HTTP/1.0')).toMatch(/^HTTP\/1\.1 200 /);
});

it('nothing remains of event streams after their connection has closed', async () => {
  const node = await aNode();
  const subscribed = (): unknown => node.status().clients?.topics;
  for (const lines of [
    ['GET /v1/counters/a?watch HTTP/1.1'],
    ['GET /v1/counters/a?watch HTTP/1.1', 'Cache-Control: no-cache'],
  ]) {
    const socket = await pipeline(urlOf(node), 50, lines);
    await once(socket, 'data');
    expect(subscribed()).toBe(1);
    socket.destroy();
    await vi.waitFor(() => expect([subscribed(), node.status().memory.connections.heldBytes]).toEqual([0, 0]), BUSY);
  }
});

it('answers that a client does not read count towards the memory of connections', async () => {
  const node = await aNode();
  const [text, documents] = ['x'.repeat(1_000_000), 20];
  for (let i = 0; i < documents; i++) node.store.collection('cart').set(`${i}`, { text });
  const socket = await pipeline(urlOf(node), 50, ['GET /v1/collections/cart HTTP/1.1']);
  socket.pause();
  const held = (): number => node.status().memory.connections.heldBytes;
  await vi.waitFor(() => expect(held()).toBeGreaterThan(5_000_000), BUSY);
  expect(held()).toBeLessThan(documents * 1_100_000);
});

it('a revoked token ends uploads and downloads that have begun', async () => {
  const node = await aClosedNode();
  const token = await aToken(node, 'web', ['admin']);
  const headers = [`Authorization: Bearer ${token}`, 'Content-Length: 5', 'Expect: 100-continue'];
  const start = async (line: string): Promise<Socket> => {
    const socket = await pipeline(urlOf(node), 1, [line, ...headers]);
    expect(String(await once(socket, 'data'))).toMatch(/^HTTP\/1\.1 100 /);
    return socket;
  };
  const [put, imported] = [await start('PUT /v1/registers/a HTTP/1.1'), await start('POST /v1/import HTTP/1.1')];
  await fetch(`${urlOf(node)}/v1/admin/tokens/revoke`, {
    method: 'POST',
    headers: { authorization: `Bearer ${token}` },
    body: '{"name":"web"}',
  });
  const closed = once(imported.resume(), 'close');
  put.write('12345');
  expect(String(await once(put, 'data'))).toMatch(/^HTTP\/1\.1 401 /);
  await closed;
  expect(node.store.register('a').get()).toBeUndefined();
});

/** A server that answers no request. Returns its address, the requests that have arrived, and its refusals. */
async function aSilentServer(): Promise<{ url: string; arrived: IncomingMessage[]; refused: MerganserError[] }> {
  const arrived: IncomingMessage[] = [];
  const refused: MerganserError[] = [];
  const order = inOrder(
    () => undefined,
    (error) => refused.push(error),
  );
  const server = createHttpServer(undefined, new NewConnections(), {
    refused: () => undefined,
    redis: () => undefined,
  });
  server.on('request', (request, response) => {
    arrived.push(request);
    order(request, response);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  atTheEnd(() => server.close().closeAllConnections());
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, arrived, refused };
}

it('a connection is closed if the headers of its waiting requests are too long', async () => {
  const { url, arrived, refused } = await aSilentServer();
  await pipeline(url, 10, ['GET / HTTP/1.1', `Cookie: ${'x'.repeat(60_000)}`]);
  await vi.waitFor(() => expect(refused).toMatchObject([{ code: 'QUEUE_FULL' }]), BUSY);
  expect(arrived).toHaveLength(6);
});

it('unread bodies in chunks of one byte take little more memory than their bytes, which is counted', async () => {
  const { url, arrived } = await aSilentServer();
  const body = '0123456789'.repeat(1000);
  const chunks = `${body.replaceAll(/./g, '1\r\n$&\r\n')}0`;
  await pipeline(url, 3, ['PUT / HTTP/1.1', 'Transfer-Encoding: chunked'], ['Host: localhost', '', chunks]);
  await vi.waitFor(() => expect(arrived[2]?.complete).toBe(true), BUSY);
  const bytes = requestBytes((arrived[0] as IncomingMessage).socket);
  expect(bytes).toBeGreaterThan(3 * body.length);
  expect(bytes).toBeLessThan(12 * body.length);
  for (const request of arrived) expect(await text(request)).toBe(body);
});
