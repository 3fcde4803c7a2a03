import { expect, it, vi } from 'vitest';
import { WebSocket } from 'ws';
import { aClient, aNode, atTheEnd, urlOf } from '../../nodes.js';
import { RawClient } from '../../raw-client.js';

it('a client receives signs of life while its long message is arriving', async () => {
  const client = await RawClient.to(urlOf(await aNode()));
  await vi.waitFor(() => {
    client.socket.send(new Uint8Array(500), { fin: false });
    expect(client.of('pong').length).toBeGreaterThan(1);
  });
});

it('a client sends signs of life while it reads a long answer', async () => {
  const node = await aNode();
  node.store.register('long').set('x'.repeat(900_000));
  const db = await aClient(urlOf(node));
  const pong = vi.spyOn(WebSocket.prototype, 'pong');
  atTheEnd(() => pong.mockRestore());
  await db.register('long').get();
  expect(pong.mock.calls.length).toBeGreaterThan(2);
});
