/** Where the certificate of a node comes from: configured files, or the node itself (authority.ts). */
import { readFile } from 'node:fs/promises';
import { isIP } from 'node:net';
import { MerganserError } from '../../base/error.js';
import { type ListenAddress, peerAddress, WILDCARD_HOSTS } from '../runtime/config.js';
import type { CredentialOptions } from './credential-options.js';
import { addressesOf, isLoopback, machineNames } from '../runtime/reachability.js';
import { issueCertificate } from './authority.js';
import type { ClusterSecret } from './secret.js';
import { FileDecoder } from '../../base/file-decoder.js';

/** In the PEM format. */
interface PemFiles {
  readonly cert: string | Buffer;
  readonly key: string | Buffer;
  readonly ca?: string | Buffer;
}

/**
 * Certificates with fewer names than the main one. The name constraints of `merganser ca --browser` apply to every name
 * in a certificate (RFC 5280, 4.2.1.10), so the address of a new interface would lock out browsers that never dial it.
 */
interface NarrowCertificates {
  /** By the name that a client requests (SNI). Each has only this name. */
  readonly byName: ReadonlyMap<string, PemFiles>;
  /**
   * For other clients, by the local address of their connection, or `OTHER_ADDRESS`. Each has that address and the
   * configured names, because a port mapping hides what was dialled, and many Redis clients request no name.
   */
  readonly byAddress: ReadonlyMap<string, PemFiles>;
}

/** Stands for the local addresses without a certificate of their own. */
export const OTHER_ADDRESS = '';

export interface CertificateSource {
  /** Names of the files that are read. */
  readonly files: readonly string[];
  /** Whether all connections need TLS. If not, only the command line uses it. */
  readonly isRequired: boolean;
  readPem(): Promise<PemFiles>;
  /** Missing for a certificate from a file. */
  issueNarrow?(): Promise<NarrowCertificates>;
}

/** PEM is ASCII, but the comments between its blocks can be in any encoding. */
async function readPemFile(file: string): Promise<string> {
  return new FileDecoder({ isLenient: true }).decode(await readFile(file), true);
}

/** A source that reads the configured certificate files; undefined if there are none. Errors: BAD_CONFIG. */
export function fileSource({ tls, tlsCert, tlsKey, tlsCa }: CredentialOptions): CertificateSource | undefined {
  if ((tlsCert ?? tlsKey ?? tlsCa) === undefined) return undefined;
  if (tlsCert === undefined || tlsKey === undefined)
    throw new MerganserError('BAD_CONFIG', 'a certificate needs both --tls-cert and --tls-key');
  if (tls === false) throw new MerganserError('BAD_CONFIG', '--no-tls contradicts --tls-cert; remove one of them');
  return {
    files: tlsCa === undefined ? [tlsCert, tlsKey] : [tlsCert, tlsKey, tlsCa],
    isRequired: true,
    async readPem() {
      const [cert, key] = await Promise.all([readPemFile(tlsCert), readPemFile(tlsKey)]);
      return tlsCa === undefined ? { cert, key } : { cert, key, ca: await readPemFile(tlsCa) };
    },
  };
}

/**
 * A source that issues certificates from the cluster secret; undefined if the node has no listener or TLS is off. TLS
 * is on by default if the node has a secret. Errors: BAD_CONFIG.
 */
export function selfIssuedSource(
  { tls, advertise = [], allowHosts = [] }: CredentialOptions,
  secret: ClusterSecret | undefined,
  listen: ListenAddress | undefined,
): CertificateSource | undefined {
  const wantsTls = tls ?? secret !== undefined;
  if (listen === undefined || !wantsTls) return undefined;
  if (secret === undefined) throw new MerganserError('BAD_CONFIG', 'TLS needs a certificate or a cluster secret');
  const others = [...allowHosts, ...advertise.map((url) => new URL(peerAddress(url)).hostname)];
  const configured = (): string[] =>
    certifiable([...machineNames(), ...others, ...(WILDCARD_HOSTS.has(listen.host) ? [] : [listen.host])]);
  const issue = (hosts: readonly string[]): Promise<PemFiles> =>
    issueCertificate(secret, certifiable(hosts), Date.now());
  return {
    files: [],
    // By default, a node that only its own machine can reach also accepts plain connections.
    isRequired: tls ?? !isLoopback(listen.host),
    readPem: () => issue([...configured(), ...addressesOf(listen)]),
    async issueNarrow() {
      const hosts = configured();
      const [byName, byAddress] = [new Map<string, PemFiles>(), new Map([[OTHER_ADDRESS, await issue(hosts)]])];
      for (const name of hosts) if (isIP(name) === 0) byName.set(name.toLowerCase(), await issue([name]));
      for (const address of certifiable(addressesOf(listen)))
        if (!hosts.includes(address)) byAddress.set(address, await issue([...hosts, address]));
      return { byName, byAddress };
    },
  };
}

/** The hosts that a certificate can name, sorted: IP addresses without brackets, and names in ASCII. */
function certifiable(hosts: readonly string[]): string[] {
  const bare = new Set(hosts.map((host) => host.replaceAll(/[[\]]/g, '')));
  return [...bare].filter((host) => isIP(host) !== 0 || /^[\w.-]+$/.test(host)).sort();
}
