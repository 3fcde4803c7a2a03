/**
 * Makes sure that an administrative request, such as one to drain a node, is carried out by the intended node only.
 *
 * A hostile program on an operator's machine can take a free port, or the port of a node at another address such as
 * `[::1]`, and relay connections to a different node of the cluster. Credentials do not prevent this, because all nodes
 * accept the same credentials. So the request names its recipient: the node whose status the sender has read. On the
 * same machine, it also names the address to which the sender has connected. A node refuses a request that has reached
 * it at another address, because that request was relayed.
 */
import { createHash } from 'node:crypto';
import type { Socket } from 'node:net';
import { networkInterfaces } from 'node:os';
import { urlHost } from '../runtime/config.js';
import { isLoopback } from '../runtime/reachability.js';

/** One run of a node. The incarnation is a number that differs for each run. */
export interface Process {
  readonly node: string;
  readonly incarnation: number;
}

export interface Recipient extends Process {
  /** The IP address and port to which the sender has connected. Omitted for a remote node, because of NAT. */
  readonly address?: string;
  /** The sender's `ownNetwork()`. `address` alone is ambiguous: every machine and container has a `127.0.0.1`. */
  readonly network?: string;
}

/** For the sender: builds the recipient to name in a request that it sends over `socket`. */
export function recipientOver(socket: Socket, { node, incarnation }: Process): Recipient {
  if (!isWithinMachine(socket)) return { node, incarnation };
  return { node, incarnation, address: addressOf(socket.remoteAddress, socket.remotePort), network: ownNetwork() };
}

/**
 * For the receiving node, `own`: returns why it must refuse a request, or undefined if it is the named recipient.
 * @param socket the connection of the request; undefined to skip the address check
 */
export function recipientRefusal(
  { node, incarnation, address, network }: Partial<Recipient>,
  own: Process,
  socket: Socket | undefined,
): string | undefined {
  const name = `${own.node}, incarnation ${own.incarnation}`;
  if (node !== own.node || incarnation !== own.incarnation)
    return `this is ${name}, but the request is for ${node}, incarnation ${incarnation}; check what listens at the address`;
  if (socket === undefined || address === undefined) return undefined;
  const ownAddress = addressOf(socket.localAddress, socket.localPort);
  if (address === ownAddress && network === ownNetwork()) return undefined;
  const place = address === ownAddress ? 'on another machine' : `at ${ownAddress}`;
  return `another program has passed the request for ${address} on to ${name}, ${place}. Run the command where the node runs, for example in its container, and with the address on which it listens`;
}

/** Whether both ends of a connection are on this machine, so that no network sees its data. */
export function isWithinMachine({ remoteAddress = '', localAddress }: Socket): boolean {
  return remoteAddress === localAddress || isLoopback(withoutIPv6Prefix(remoteAddress));
}

function addressOf(host = '', port = 0): string {
  return urlHost({ host: withoutIPv6Prefix(host), port });
}

/** Turns an IPv4-mapped address, as a dual-stack listener reports it, into plain IPv4: `::ffff:1.2.3.4` → `1.2.3.4`. */
export function withoutIPv6Prefix(address: string): string {
  return address.replace(/^::ffff:/, '');
}

/** A hash of all local IP addresses, which identifies the machine or container of this process. */
function ownNetwork(): string {
  const addresses = Object.values(networkInterfaces()).flatMap((all = []) => all.map(({ address }) => address));
  return createHash('sha256').update(addresses.sort().join()).digest('base64url');
}
