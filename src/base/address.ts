/** Addresses of nodes: expands a user's short form into a URL, and validates the URLs that peers send. */
import type { Reader } from './bytes.js';
import { MerganserError } from './error.js';
import { MAX_ADDRESS_BYTES } from './limits.js';
import { readName } from './name.js';

export const DEFAULT_PORT = 7400;

/** Whether an address is a port without a host. URL parsers read it as an IPv4 address: 7400 becomes 0.0.28.232. */
export function lacksHost(address: string): boolean {
  return /^(?:\w+:\/\/)?\d+\/?$/.test(address);
}

/**
 * Completes a host with the scheme and, if it has none, the default port: `db` becomes `ws://db:7400`. An address with
 * a scheme stays as it is, even without a port, because proxies listen on the default ports of HTTP.
 */
export function withScheme(address: string, scheme: string): string {
  if (address.includes('://')) return address;
  // The host is an IPv6 address in brackets, or else everything before the port, path, query or fragment.
  const [host = ''] = /^(?:\[[^\]]*\]|[^:/?#]*)/.exec(address) ?? [];
  const rest = address.slice(host.length);
  return `${scheme}://${host}${rest.startsWith(':') ? '' : `:${DEFAULT_PORT}`}${rest}`;
}

/** A ws:// or wss:// URL. It must not have a fragment, which WebSocket URLs do not allow. */
const PEER_ADDRESS = /^wss?:\/\/[^\s#/]+(?:\/[^\s#]*)?$/;

/** Whether the address has the form of a peer address. */
export function isPeerAddress(address: string): boolean {
  return address.length <= MAX_ADDRESS_BYTES && PEER_ADDRESS.test(address);
}

/** Reads the address of a peer. Errors: MALFORMED_MESSAGE. */
export function readAddress(r: Reader): string {
  const address = readName(r, MAX_ADDRESS_BYTES);
  if (isPeerAddress(address)) return address;
  throw new MerganserError('MALFORMED_MESSAGE', `invalid node address "${address}"`);
}
