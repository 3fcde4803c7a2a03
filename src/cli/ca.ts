/**
 * `merganser ca`: prints the authority of the cluster. A browser trusts an installed authority for all sites, so the
 * one for browsers has name constraints. These must cover every name in a node's certificate, not only the dialled one.
 */
import { once } from 'node:events';
import { isIP } from 'node:net';
import { connect } from 'node:tls';
import { MerganserError } from '../base/error.js';
import { authorityCertificates } from '../node/access/authority.js';
import { ALL_NAMES } from '../node/access/certificates.js';
import { secretInEnvironment } from './environment-credentials.js';
import { DEFAULT_ADDRESS, get, portOf } from './request.js';
import { timeoutMs } from './silence.js';

export interface CaFlags {
  readonly at?: string;
  readonly browser?: boolean;
  readonly permit?: readonly string[];
}

/** Errors: BAD_ARGUMENT; with `--browser`, also those of requests. */
export async function ca({ at = DEFAULT_ADDRESS, browser = false, permit = [] }: CaFlags): Promise<void> {
  const secret = secretInEnvironment();
  if (secret === undefined) throw new MerganserError('BAD_ARGUMENT', 'name the file of the secret with --secret-file');
  const authorities = await authorityCertificates(secret);
  if (!browser) {
    if (permit.length > 0) throw new MerganserError('BAD_ARGUMENT', '--permit needs --browser');
    return void process.stdout.write(authorities);
  }
  const ranges = permit.map(checkRange);
  const { members } = await get<{ members: string[] }>(at, '/console/cluster');
  const urls = [...members, at.includes('://') ? at : `https://${at}`].map((address) => new URL(address));
  const hosts = [...new Set((await Promise.all(urls.map((url) => hostsAt(url, authorities)))).flat())].sort();
  if (hosts.length === 0)
    throw new MerganserError('BAD_CERTIFICATE', 'no node uses a certificate of the cluster, so browsers need none');
  process.stdout.write(await authorityCertificates(secret, { hosts, ranges }));
  process.stderr.write(`this authority is valid only for ${[...hosts, ...ranges].join(', ')}\n`);
}

function checkRange(text: string): string {
  const [address = '', bits, rest] = text.toLowerCase().split('/');
  const version = isIP(address);
  const isSubnet = version !== 0 && /^[1-9]\d*$/.test(bits ?? '1') && Number(bits ?? 1) <= (version === 4 ? 32 : 128);
  const isDomain = version === 0 && bits === undefined && /^(?:[a-z\d-]+\.)*[a-z][a-z\d-]*$/.test(address);
  if (rest === undefined && (isSubnet || isDomain)) return text.toLowerCase();
  throw new MerganserError('BAD_ARGUMENT', `--permit takes a subnet like 10.0.0.0/24, or a domain, not ${text}`);
}

/** The names in the certificate at this address. None, with a warning, unless the authority has issued it. */
async function hostsAt(url: URL, authorities: string): Promise<string[]> {
  const host = url.hostname.replaceAll(/[[\]]/g, '');
  const socket = connect({
    host,
    port: portOf(url),
    servername: ALL_NAMES,
    ca: authorities,
    checkServerIdentity: () => undefined,
  });
  try {
    await once(socket, 'secureConnect', { signal: AbortSignal.timeout(timeoutMs()) });
    const names = socket.getPeerX509Certificate()?.subjectAltName ?? '';
    return Array.from(names.matchAll(/(?:DNS|IP Address):([^,]+)/g), ([, name = '']) => shortest(name.toLowerCase()));
  } catch (error) {
    process.stderr.write(`warning: ${url.host} is left out: ${(error as Error).message}\n`);
    return [];
  } finally {
    socket.destroy();
  }
}

function shortest(host: string): string {
  return isIP(host) === 6 ? new URL(`http://[${host}]`).hostname.slice(1, -1) : host;
}
