/** A self-issued certificate names only what its client may have dialled. */
import type { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { syncBuiltinESMExports } from 'node:module';
import { type AddressInfo, createServer } from 'node:net';
import os from 'node:os';
import { connect } from 'node:tls';
import { expect, it, onTestFinished, vi } from 'vitest';
import { ALL_NAMES, Certificates } from '../../src/node/access/certificates.js';
import { authorityCertificates } from '../../src/node/access/authority.js';
import { ClusterSecret } from '../../src/node/access/secret.js';
import { NewConnections } from '../../src/node/http/new-connections.js';
import { createHttpServer } from '../../src/node/http/server.js';
import { SECRET } from '../node/access/credentials.js';

/** Addresses of loopback stand for those of the office, of a VPN and of Docker. */
const [OFFICE, VPN, DOCKER] = ['127.0.1.2', '127.0.2.2', '127.0.3.1'];

function withInterfaces(...addresses: string[]): void {
  const spy = vi.spyOn(os, 'networkInterfaces');
  spy.mockReturnValue({ eth: addresses.map((address) => ({ address, family: 'IPv4' }) as os.NetworkInterfaceInfo) });
  syncBuiltinESMExports();
  onTestFinished(() => {
    spy.mockRestore();
    syncBuiltinESMExports();
  });
}

it('a client with the authority for browsers still connects after the machine has gained an address', async () => {
  withInterfaces(OFFICE, VPN);
  const secret = new ClusterSecret([SECRET]);
  const certificates = await Certificates.open({ allowHosts: ['wall.example'] }, secret, { host: '0.0.0.0', port: 0 });
  const server = createHttpServer({ certificates }, new NewConnections(), { refused: vi.fn(), redis: vi.fn() });
  const hosts = ['localhost', '127.0.0.1', '::1', os.hostname(), 'wall.example', OFFICE, VPN];
  const ca = await authorityCertificates(secret, { hosts, ranges: [] });
  async function visit(host: string, options: object = {}): Promise<X509Certificate> {
    // One listener for each address, because one for all would be open to the network.
    const listener = createServer((accepted) => server.emit('connection', accepted)).listen(0, host);
    await once(listener, 'listening');
    const socket = connect({ host, port: (listener.address() as AddressInfo).port, ca, ...options });
    onTestFinished(() => {
      socket.destroy();
      listener.close();
    });
    await once(socket, 'secureConnect');
    return socket.getPeerX509Certificate() as X509Certificate;
  }
  const before = await visit(OFFICE);
  withInterfaces(OFFICE, VPN, DOCKER);
  await certificates?.renew();

  const [office, vpn, named] = await Promise.all([
    visit(OFFICE),
    visit(VPN),
    visit(VPN, { servername: 'wall.example' }),
  ]);
  expect(office.fingerprint256).toBe(before.fingerprint256);
  expect(named.subjectAltName).toBe('DNS:wall.example');
  // Many Redis clients dial a name without requesting it.
  expect(office.checkHost('wall.example')).toBe('wall.example');
  const all = await visit(OFFICE, { servername: ALL_NAMES, rejectUnauthorized: false });
  expect([OFFICE, VPN, DOCKER].map((address) => all.checkIP(address))).toEqual([OFFICE, VPN, DOCKER]);
  // Firefox refuses two certificates with one serial number.
  expect(new Set([office, vpn, named, all].map(({ serialNumber }) => serialNumber)).size).toBe(4);
});
