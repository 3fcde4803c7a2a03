import { once } from 'node:events';
import { expect, it, vi } from 'vitest';
import { WebSocket } from 'ws';
import { ClusterSecret } from '../../../../src/node/access/secret.js';
import { PacedSocket } from '../../../../src/node/runtime/websocket/paced-socket.js';
import { aClosedNode, SECRET } from '../../access/credentials.js';
import { aNode, atTheEnd, urlOf } from '../../nodes.js';

/** Masked frames that ask a room for its awareness states. */
const QUERIES = Buffer.concat(Array(9000).fill(Uint8Array.of(0x82, 0x81, 0, 0, 0, 0, 3)));
const PINGS = Buffer.concat(Array(100).fill(Uint8Array.of(0x89, 0x80, 0, 0, 0, 0)));

/** Returns the client's socket, its TCP connection, and counts of the messages at the node. */
async function aConnection(node, path, headers = {}) {
  const counts = { parsed: 0, emitted: 0, mostWaiting: 0 };
  const emit = Reflect.get(PacedSocket.prototype, 'emit');
  const sockets = new Set();
  vi.spyOn(PacedSocket.prototype, 'emit').mockImplementation(function (name, ...values) {
    if (name === 'message' && sockets.size < sockets.add(this).size) this.on('message', () => counts.emitted++);
    if (name === 'message') counts.mostWaiting = Math.max(counts.mostWaiting, ++counts.parsed - counts.emitted);
    return emit.call(this, name, ...values);
  });
  const socket = new WebSocket(urlOf(node) + path, { headers }).on('error', () => undefined);
  atTheEnd(() => {
    vi.restoreAllMocks();
    socket.terminate();
  });
  const [{ socket: tcp }] = await once(socket, 'upgrade');
  return { socket, tcp, counts };
}

it('few of the short messages in one read of an editor become objects at a time', async () => {
  const { tcp, counts } = await aConnection(await aNode(), '/doc/notes');
  tcp.write(QUERIES);
  await vi.waitUntil(() => counts.emitted === 9000);
  expect(counts.mostWaiting).toBeLessThan(300);
});

it('a stranger who pretends to be a node cannot make it keep thousands of messages', async () => {
  const headers = { 'merganser-proof': `nonce ${new ClusterSecret([SECRET]).fingerprints[0]}` };
  const { socket, tcp, counts } = await aConnection(await aClosedNode({ tls: false }), '/peer', headers);
  tcp.write(QUERIES);
  await once(socket, 'close');
  expect(counts).toMatchObject({ emitted: 0 });
  expect(counts.parsed).toBeGreaterThan(500);
});

it('a node answers the pings that have piled up on a link', async () => {
  const { socket, tcp } = await aConnection(await aNode(), '/peer');
  let pongs = 0;
  socket.on('pong', () => pongs++);
  tcp.write(PINGS);
  await vi.waitUntil(() => pongs === 100 || socket.readyState === socket.CLOSED);
  expect(pongs).toBe(100);
});
