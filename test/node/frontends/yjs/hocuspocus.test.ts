import { once } from 'node:events';
import { expect, it } from 'vitest';
import { WebSocket } from 'ws';
import { aNode, urlOf } from '../../nodes.js';

const text = (value: string) => [value.length, ...Buffer.from(value)];
/** What may follow the name of the doc in a first message: an access token, or a request for the doc. */
const [TOKEN, REQUEST] = [
  [2, 0, ...text('token'), ...text('4.5.0')],
  [0, 0, 1, 0],
];

it.each([
  ['/', 'notes', TOKEN],
  ['/doc', 'notes', TOKEN],
  ['/doc/notes', 'notes', TOKEN],
  ['/doc/faq', 'faq', REQUEST],
])('tells the provider of Hocuspocus at %s why it cannot work', async (path, name, rest) => {
  const socket = new WebSocket(urlOf(await aNode()) + path);
  socket.on('open', () => socket.send(Uint8Array.from([...text(name), ...rest])));
  const [code, reason] = await once(socket, 'close');
  expect([code, String(reason)]).toEqual([4400, expect.stringMatching(/only the protocol of y-websocket.*Hocuspocus/)]);
});
