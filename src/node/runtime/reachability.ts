/**
 * Detects two configuration mistakes: other nodes cannot reach this one, or it is alone although it was probably meant
 * to join others. Neither causes an error by itself: each node serves its clients, and two regions never link.
 */
import { isIPv4 } from 'node:net';
import { hostname, networkInterfaces } from 'node:os';
import { type ListenAddress, urlHost, WILDCARD_HOSTS } from './config.js';

export interface NetworkSettings {
  readonly listening: ListenAddress | undefined;
  /** The addresses at which other nodes should dial this node. Undefined if not set; empty if it only dials others. */
  readonly advertise: readonly string[] | undefined;
  /** The URLs of the nodes to join. Undefined if not set; empty if the node is meant to stay alone. */
  readonly join: readonly string[] | undefined;
  /** Whether the member table contains another node. */
  readonly hasMembers: boolean;
}

/** Returns the problems with their remedies. */
export function reachabilityProblems({ listening, advertise, join, hasMembers }: NetworkSettings): string[] {
  if (listening === undefined) return [];
  const { host, port } = listening;
  const isLocal = isLoopback(host);
  const problems: string[] = [];
  // The address that the messages suggest. It has no scheme, because following the advice may turn on TLS.
  const address = urlHost({ host: isLocal ? ownHost() : hostForOthers(host), port });
  const expectsOthers = hasMembers || (join ?? []).length > 0;
  if (advertise === undefined && WILDCARD_HOSTS.has(host) && expectsOthers)
    problems.push(
      `other nodes cannot find this one: it listens on all interfaces. Start it with --advertise ${address}`,
    );
  if (advertise === undefined && isLocal && joinsOtherHosts(join)) {
    const flags = `--listen 0.0.0.0:${port} --advertise ${address}`;
    problems.push(`other nodes cannot find this one: it listens on ${host} only. Start it with ${flags}`);
  }
  if (!isLocal && join === undefined && !hasMembers) {
    const remedy = `Add others with merganser invite or --join ${address}, or start this one with --join none if it is to stay alone`;
    problems.push(`this node is alone: no other node has its data. ${remedy}`);
  }
  return problems;
}

export function isLoopback(host: string): boolean {
  return host === 'localhost' || host === '::1' || host === '[::1]' || (host.startsWith('127.') && isIPv4(host));
}

/** Whether one of the nodes to join is on another machine. */
export function joinsOtherHosts(join: readonly string[] = []): boolean {
  return join.some((url) => !isLoopback(new URL(url).hostname));
}

/**
 * The host at which other machines reach a listener on `host`. A wildcard such as 0.0.0.0 is replaced by an address of
 * this machine, because it would lead each machine to itself.
 */
export function hostForOthers(host: string): string {
  return WILDCARD_HOSTS.has(host) ? ownHost() : host;
}

/** The names of this machine, at which any listener of it may be dialled. */
export function machineNames(): string[] {
  return ['localhost', '127.0.0.1', '::1', hostname()];
}

/** The addresses on which a listener of this machine accepts connections. */
export function addressesOf({ host }: ListenAddress): string[] {
  const interfaces = Object.values(networkInterfaces()).flatMap((addresses = []) => addresses);
  // Leave out link-local IPv6 addresses (`scopeid` is not 0): they need an interface name, which a URL cannot contain.
  // A listener on IPv4 has no use for the other ones either, and temporary ones would change its certificate daily.
  const hasIpv6 = host !== '0.0.0.0';
  const reachable = interfaces.filter(({ family, scopeid }) => family === 'IPv4' || (hasIpv6 && scopeid === 0));
  return WILDCARD_HOSTS.has(host) ? reachable.map(({ address }) => address) : [host];
}

/** The address at which other machines can probably reach this one. */
function ownHost(): string {
  const addresses = Object.values(networkInterfaces()).flat();
  return addresses.find((address) => address?.internal === false && address.family === 'IPv4')?.address ?? hostname();
}
