import { once } from 'node:events';
import { connect, Server, type Socket } from 'node:net';
import { expect, it, vi } from 'vitest';
import { Listener } from '../../../src/node/assembly/listener.js';
import type { MerganserNode } from '../../../src/node/index.js';
import { aClosedNode } from '../access/credentials.js';
import { aNode, atTheEnd, urlOf } from '../nodes.js';
import { httpTo } from '../frontends/rest/http.js';

/** Sends the head of a request, and resolves when the answer begins. */
async function answered(node: MerganserNode, ...lines: string[]): Promise<Socket> {
  const socket = connect(Number(new URL(urlOf(node)).port), '127.0.0.1').on('error', () => undefined);
  atTheEnd(() => void socket.destroy());
  socket.write([...lines, 'Host: localhost', '', ''].join('\r\n'));
  await once(socket, 'data');
  return socket;
}

it('lets thousands of connections wait until it accepts them', async () => {
  const listening = vi.spyOn(Server.prototype, 'listen');
  atTheEnd(() => listening.mockRestore());
  await aNode();
  expect(listening.mock.calls).toMatchObject([[{ backlog: 4096 }, expect.anything()]]);
});

it('ignores an offer to continue with HTTP/2', async () => {
  const http = httpTo(urlOf(await aNode()));
  const offer = { connection: 'Upgrade, HTTP2-Settings', upgrade: 'h2c', 'http2-settings': '' };
  expect((await http('PUT /v1/registers/a', '5', offer)).status).toBe(204);
  expect((await http('GET /v1/registers/a', undefined, offer)).json).toBe(5);
});

it('closes the connection of a stranger who keeps sending a body after the refusal', async () => {
  const socket = await answered(await aClosedNode(), 'PUT /v1/registers/a HTTP/1.1', 'Content-Length: 9000000000');
  const isClosedAfterSending = (): boolean => {
    socket.write(Buffer.alloc(10_000));
    return socket.destroyed;
  };
  await expect.poll(isClosedAfterSending).toBe(true);
});

it('stops without waiting for a refused WebSocket that does not answer its close frame', async () => {
  const node = await aClosedNode();
  const upgrade = ['Connection: Upgrade', 'Upgrade: websocket', 'Sec-WebSocket-Version: 13'];
  // Without this timer, the library would never give up the socket.
  const timers = vi.spyOn(globalThis, 'setTimeout');
  await answered(node, 'GET /doc/k HTTP/1.1', ...upgrade, `Sec-WebSocket-Key: ${'A'.repeat(22)}==`);
  const closeTimer = (): unknown => timers.mock.results[timers.mock.calls.findIndex(([, ms]) => ms === 30_000)]?.value;
  await expect.poll(closeTimer).toBeDefined();
  clearTimeout(closeTimer() as never);
  timers.mockRestore();
  await node.close();
});

it('answers health checks while the node reads its data', async () => {
  const listener = await Listener.open({ host: '127.0.0.1', port: 0 });
  atTheEnd(() => listener.close());
  let share = 0;
  listener.answerJoining(() => `reading /data (${(share += 10)} %)`);
  const answer = async (path: string): Promise<readonly [number, string]> => {
    const response = await fetch(`${listener.url}${path}`);
    return [response.status, await response.text()];
  };
  expect(await answer('/livez')).toEqual([200, 'ok\n']);
  expect(await answer('/readyz')).toEqual([503, 'joining: reading /data (20 %)\n']);
  expect(await answer('/readyz?verbose')).toEqual([503, '{"ready":false,"joining":"reading /data (30 %)"}']);
  const [status, text] = await answer('/status');
  expect([status, JSON.parse(text)]).toMatchObject([503, { code: 'NOT_READY', detail: 'reading /data (40 %)' }]);
});
