/** Converts the addresses that a user passes to `connect` into URLs of the client endpoint. */
import { lacksHost, withScheme } from '../base/address.js';
import { describeValue, wrongArgument } from '../base/argument.js';
import { MerganserError } from '../base/error.js';
import { maskedAddress } from '../base/masked-address.js';
import { withCallerErrors } from './calls.js';

/** Returns the URLs of the addresses, without duplicates. Errors: BAD_ARGUMENT. */
export function clientUrls(addresses: readonly string[]): string[] {
  // The wrapper gives errors the stack trace of the user's call.
  return withCallerErrors(() => {
    if (Array.isArray(addresses) && addresses.length > 0) return [...new Set(addresses.flatMap(urlsOf))];
    throw wrongArgument('connect needs the address of a node, or an array of addresses', addresses);
  });
}

/**
 * Like `clientUrls`, but the default scheme is `wss`. Used if the caller has passed a certificate authority (`ca`).
 * Validate the addresses with `clientUrls` first, because this function assumes an array of strings.
 */
export function encryptedClientUrls(addresses: readonly string[]): string[] {
  return clientUrls(addresses.map((address) => withScheme(address, 'wss')));
}

/** An address that begins like this is relative to the page. */
const RELATIVE = /^(\/(?!\/)|\.\.?(\/|$))/;

/** Converts a host, an http URL, a ws URL or a path into the URLs of a node's client endpoint. Errors: BAD_ARGUMENT. */
function urlsOf(given: unknown): string[] {
  let address = given;
  if (typeof given === 'string' && RELATIVE.test(given)) {
    const { location } = globalThis as { location?: { href: string } };
    // A server that renders the page creates the client too. Only an attempt to connect fails there.
    if (location === undefined) return [given];
    address = new URL(given, location.href).href;
  }
  const url = typeof address === 'string' && !lacksHost(address) ? parseWebSocketUrl(address) : undefined;
  if (url === undefined || url.hash !== '') {
    const fault = url === undefined ? 'is not the address of a node, or has no host' : 'has a fragment';
    const message = `${describeValue(typeof address === 'string' ? maskedAddress(address) : address)} ${fault}; an address looks like ws://127.0.0.1:7400`;
    throw new MerganserError('BAD_ARGUMENT', message);
  }
  const { href, pathname } = url;
  if (pathname.endsWith('/client')) return [href];
  url.pathname = `${pathname.replace(/\/$/, '')}/client`;
  // A proxy may serve the whole node under this path, or only its client endpoint.
  return pathname === '/' ? [url.href] : [url.href, href];
}

/** Adds a missing scheme, and turns http(s) into ws(s). Returns undefined if the result is no URL of a WebSocket. */
function parseWebSocketUrl(address: string): URL | undefined {
  try {
    const url = new URL(withScheme(address, 'ws').replace(/^http/i, 'ws'));
    return /^wss?:$/.test(url.protocol) ? url : undefined;
  } catch {
    return undefined;
  }
}
