/**
 * A host name can resolve to several nodes. This module reports the nodes after the first one to dial.ts, so that a
 * frozen or starting node does not receive every attempt. Each further node gets an address of the form
 * `ws://db:7400/client at 10.0.0.2`. A socket for it connects to that IP address, but still uses the host name for the
 * certificate check and the `Host` header. Only for Node.js, because browsers do not expose DNS results.
 */
import { answerLookup, furtherAddresses, type IpAddress, type Lookup } from '../base/name-lookup.js';
import type { Platform } from './platform.js';
import { Socket, type SocketEvents } from './socket.js';

/** Separates the URL, which has no spaces, from the IP address. */
const AT = ' at ';

export function withoutIpAddress(address: string): string {
  return address.split(AT)[0] as string;
}

/**
 * Opens a socket, and intercepts its DNS lookup. Throws like the constructor of `Socket`.
 * @param address a URL, or `URL at IP`
 * @param onFound receives the further nodes that the lookup finds, each as `URL at IP`
 */
export function openByName(
  platform: Platform,
  address: string,
  events: SocketEvents,
  onFound: (addresses: string[]) => void,
): Socket {
  const { WebSocket, ws } = platform;
  // Without the Node.js package "ws" and a DNS resolver, the lookup cannot be intercepted.
  if (ws?.dns === undefined) return new Socket(address, events, platform);
  const { dns } = ws;
  const [url = '', ip] = address.split(AT);
  const lookup: Lookup = (name, options, done) =>
    // Looking up an IP address returns just that address, which pins the socket to it.
    dns.lookup(ip ?? name, { ...options, all: true }, (error, found) => {
      if (error) return done(error, []);
      onFound(furtherAddresses(found as IpAddress[]).map((further) => url + AT + further.address));
      // Pass the result to `done` in the form that the socket has requested: all addresses, or only the first.
      answerLookup(found as IpAddress[], name, options, done);
    });
  return new Socket(url, events, { WebSocket, ws: { ...ws, options: { ...ws.options, lookup } } });
}
