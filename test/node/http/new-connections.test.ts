import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { connect } from 'node:tls';
import { expect, it, onTestFinished, vi } from 'vitest';
import { NewConnections } from '../../../src/node/http/new-connections.js';
import { MEMBER_PROTOCOLS } from '../../../src/node/cluster/peers/peer-socket.js';

it.each([
  ['offers the protocols of a member', { ALPNProtocols: [...MEMBER_PROTOCOLS] }, 1],
  ['only has their name in its host name', { servername: 'merganser-member-0.example' }, 0],
])('a TLS handshake that %s', async (_, options, reports) => {
  const connections = new NewConnections();
  const memberDialled = vi.fn<(from: string) => void>();
  connections.memberDialled = memberDialled;
  const server = createServer((socket) => connections.awaitFirstByte(socket, () => socket.destroy()));
  onTestFinished(() => void server.close());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  await once(connect({ host: '127.0.0.1', port: (server.address() as AddressInfo).port, ...options }), 'error');
  expect(memberDialled).toHaveBeenCalledTimes(reports);
});
