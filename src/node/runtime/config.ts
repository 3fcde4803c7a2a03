/**
 * The defaults of settings that servers and embedded nodes share, and functions that parse and check their values:
 * names, addresses and amounts.
 */
import { lacksHost, withScheme, isPeerAddress } from '../../base/address.js';
import { MerganserError } from '../../base/error.js';
import { MAX_ADDRESSES, MAX_NAME_BYTES, MAX_PARTITIONS } from '../../base/limits.js';
import { maskedAddress } from '../../base/masked-address.js';
import type { FsyncPolicy } from './fsync-policy.js';

export interface ListenAddress {
  readonly host: string;
  readonly port: number;
}

/** Once a second: after a loss of power, at most the last second is missing. */
export const DEFAULT_FSYNC: FsyncPolicy = '1s';
export const DEFAULT_REGION = 'local';
export const DEFAULT_CLUSTER = 'merganser';
export const DEFAULT_HOST = '127.0.0.1';
/** Listening on one of these accepts connections on every interface. */
export const WILDCARD_HOSTS: ReadonlySet<string> = new Set(['0.0.0.0', '::', '']);
/** Under load, the longest delay for collecting writes into one frame, in milliseconds. */
export const DEFAULT_FLUSH_MS = 12;
/** Each partition has frames of its own. Steps of 64 copies every 4 ms would take a third of the node's time. */
export const PARTITIONED_FLUSH_MS = 25;
/** The most time per turn for the clients of an overloaded node with partitions, and for the messages of its peers. */
export const PARTITIONED_SHARE_MS = 200;
/** How long a lost client's gauge shares and presences are kept. */
export const DEFAULT_GRACE_MS = 10_000;
/** How long a joining node waits for its seeds, the nodes in `join`, before it serves without them. */
export const DEFAULT_JOIN_MS = 5_000;

/** The number of nodes in each region that have the bytes of an object. */
export const DEFAULT_COPIES = 2;
/** How long a node may be down before others take its partitions. Longer than a restart, so that one moves nothing. */
export const DEFAULT_REPAIR_AFTER_MS = 60_000;
/** The bytes per second with which a node sends partitions to their new holders: 40 % of a gigabit network. */
export const DEFAULT_MOVE_RATE = 50_000_000;
/** Client commands that take at least this many milliseconds appear in the slow log. */
export const DEFAULT_SLOW_MS = 10;

/** How long a node that reaches no peer delays its readiness, so that members from before its restart can dial it. */
export const DEFAULT_RETURN_MS = 1_000;
/** How long a stopping node waits for another node to have all data. Docker kills a container after 10 s. */
export const DEFAULT_STOP_MS = 8_000;

/** A node that has been down for longer is not listed among the peers or dialled. */
export const DEFAULT_DROP_AFTER_MS = 3_600_000;

/** Validates the name of a node, region or cluster. Errors: BAD_CONFIG. */
export function checkName(name: string): string {
  if (!/^[\w.-]+$/.test(name) || name.length > MAX_NAME_BYTES) {
    throw new MerganserError(
      'BAD_CONFIG',
      `invalid name "${name}": use up to ${MAX_NAME_BYTES} letters, digits, dots, dashes, underscores`,
    );
  }
  return name;
}

/** Errors: BAD_CONFIG. */
export function checkPartitions(count: number): number {
  if (Number.isInteger(count) && count >= 1 && count <= MAX_PARTITIONS) return count;
  throw new MerganserError('BAD_CONFIG', `the number of partitions must be a whole number from 1 to ${MAX_PARTITIONS}`);
}

export const MIN_WEIGHT = 0.001;

/** Errors: BAD_CONFIG. */
export function checkWeight(weight: number): number {
  if (weight >= MIN_WEIGHT && weight <= 1e6) return weight;
  throw new MerganserError('BAD_CONFIG', 'the weight must be a number from 0.001 to 1000000');
}

/**
 * Validates a key prefix in the options `ttl` and `cache`. Rejects `*`, because prefixes are compared literally, so a
 * glob pattern would not match the intended keys. Errors: BAD_CONFIG.
 */
export function checkPrefix(prefix: string): string {
  if (!prefix.includes('*')) return prefix;
  const beginning = prefix.slice(0, prefix.indexOf('*'));
  throw new MerganserError(
    'BAD_CONFIG',
    `"${prefix}" has a *; name the beginning of keys, not a pattern: "${beginning}" matches all keys that begin so`,
  );
}

/** Loopback and wildcard addresses. They do not identify a node, so `defaultName` leaves them out. */
const COMMON_HOSTS: ReadonlySet<string> = new Set(['127.0.0.1', '::1', 'localhost', '0.0.0.0', '::', '']);

/**
 * The name of a node without a configured one: `<region>-<host>-<port>`. It is stable over restarts and differs between
 * hosts. Nodes on one host can listen on the same port at different addresses, so an unusual address becomes part of
 * the name. Examples on the host "db1": `eu-db1-7400`, and `eu-db1-10.0.0.2-7400`. Without a host name: `eu-7400`.
 */
export function defaultName(region: string, hostName: string | undefined, { host, port }: ListenAddress): string {
  const place = [hostName, COMMON_HOSTS.has(host) ? undefined : host].filter((part) => part !== undefined).join('-');
  if (hostName === undefined && place === '') return `${region}-${port}`;
  const maxPlaceLength = MAX_NAME_BYTES - `${region}--${port}`.length;
  return `${region}-${place.replaceAll(/[^\w.-]/g, '-').slice(0, Math.max(0, maxPlaceLength))}-${port}`;
}

/** Heartbeats and acknowledgements need at least this much, in bytes per second. */
export const MIN_BANDWIDTH = 10_000;

/** Returns the bandwidth if a link can work with it. Errors: BAD_CONFIG. */
export function checkBandwidth(bytesPerSecond: number): number {
  if (bytesPerSecond >= MIN_BANDWIDTH) return bytesPerSecond;
  throw new MerganserError(
    'BAD_CONFIG',
    `a bandwidth of ${bytesPerSecond} bytes per second is too low; the minimum is ${MIN_BANDWIDTH}`,
  );
}

/** The lowest memory limit, in bytes. A node without data takes about half of it. */
export const MIN_MEMORY = 128e6;

/** Returns the memory limit if a node can work with it. Errors: BAD_CONFIG. */
export function checkMemory(bytes: number): number {
  if (bytes >= MIN_MEMORY) return bytes;
  throw new MerganserError('BAD_CONFIG', `a node needs at least ${MIN_MEMORY / 1e6}mb of memory, not ${bytes} bytes`);
}

/** Parses `HOST:PORT`, `:PORT` or a port alone. An IPv6 host is enclosed in brackets. Errors: BAD_CONFIG. */
export function parseListen(text: string): ListenAddress {
  const match = /^(?:(?<host>\[[\da-f:.]+\]|[^:[\]]*):)?(?<port>\d{1,5})$/i.exec(text);
  const port = Number(match?.groups?.port);
  if (match === null || port > 65_535) {
    throw new MerganserError(
      'BAD_CONFIG',
      `"${text}" is not an address to listen on; it looks like 127.0.0.1:7400, with a port up to 65535`,
    );
  }
  const host = match.groups?.host?.replaceAll(/[[\]]/g, '');
  return { host: host === undefined || host === '' ? DEFAULT_HOST : host, port };
}

/** Converts `host:port` or a URL into the URL of a node's peer endpoint. Errors: BAD_CONFIG. */
export function peerAddress(text: string): string {
  const shown = maskedAddress(text);
  if (lacksHost(text)) {
    throw new MerganserError('BAD_CONFIG', `"${shown}" has no host; a node's address looks like ws://10.0.0.2:7400`);
  }
  let address: URL;
  try {
    address = new URL(withScheme(text, 'ws'));
  } catch {
    throw new MerganserError('BAD_CONFIG', `"${shown}" is not a node's address; it looks like ws://10.0.0.2:7400`);
  }
  if (address.protocol === 'http:') address.protocol = 'ws:';
  if (address.protocol === 'https:') address.protocol = 'wss:';
  if (address.pathname === '/') address.pathname = '/peer';
  if (address.hash !== '') {
    // In an address with credentials, the fragment may be the rest of a password that contains `#`.
    const detail = shown === text ? `, ${address.hash}` : '';
    throw new MerganserError('BAD_CONFIG', `"${shown}" is not a node's address: it has a fragment${detail}`);
  }
  if (!isPeerAddress(address.href)) {
    throw new MerganserError('BAD_CONFIG', `"${shown}" is not a WebSocket address; it looks like ws://10.0.0.2:7400`);
  }
  return address.href;
}

/** The URL of a path at a node: `wss://eu:7400/peer` and `/status` give `https://eu:7400/status`. */
export function httpUrlAt(peerEndpoint: string, path: string): URL {
  const url = new URL(peerEndpoint);
  url.protocol = url.protocol === 'wss:' ? 'https:' : 'http:';
  url.pathname = url.pathname.replace(/\/peer$/, '') + path;
  return url;
}

/** Limits the number of advertised addresses, because other nodes refuse a member with more. Errors: BAD_CONFIG. */
export function checkAddresses(addresses: readonly string[]): readonly string[] {
  if (addresses.length <= MAX_ADDRESSES) return addresses;
  throw new MerganserError('BAD_CONFIG', `${addresses.length} advertised addresses; the limit is ${MAX_ADDRESSES}`);
}

/** Formats an address for use in a URL. */
export function urlHost({ host, port }: ListenAddress): string {
  return `${host.includes(':') ? `[${host}]` : host}:${port}`;
}
