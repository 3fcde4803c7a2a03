import { expect, it, vi } from 'vitest';
import { aNode, urlOf } from '../nodes.js';
import { RawClient } from '../raw-client.js';

it('a client receives signs of life while its long message is arriving', async () => {
  const client = await RawClient.to(urlOf(await aNode()));
  await vi.waitFor(() => {
    client.socket.send(new Uint8Array(500), { fin: false });
    expect(client.of('pong').length).toBeGreaterThan(1);
  });
});
