/**
 * Finds further nodes behind the name in a URL, so that a frozen or starting one does not get every attempt. Each becomes
 * an address of its own for dial.ts, such as `ws://db:7400/client at 10.0.0.2`. Its socket still has the name, for the
 * certificate and the `Host` header. Only for Node.js: browsers hide the addresses of a name.
 */
import { answerLookup, furtherAddresses, type IpAddress, type Lookup } from '../base/name-lookup.js';
import type { Platform } from './platform.js';
import { Socket, type SocketEvents } from './socket.js';

/** Separates the URL, which has no spaces, from the IP address. */
const AT = ' at ';

export function withoutIpAddress(address: string): string {
  return address.split(AT)[0] as string;
}

/** Opens a socket to a URL, or to an address that `onFound` has received. Throws like `Socket`. */
export function openByName(
  platform: Platform,
  address: string,
  events: SocketEvents,
  onFound: (addresses: string[]) => void,
): Socket {
  const { WebSocket, ws } = platform;
  if (ws?.dns === undefined) return new Socket(address, events, platform);
  const { dns } = ws;
  const [url = '', ip] = address.split(AT);
  const lookup: Lookup = (name, options, done) =>
    // An IP address is its own result.
    dns.lookup(ip ?? name, { ...options, all: true }, (error, found) => {
      if (error) return done(error, []);
      onFound(furtherAddresses(found as IpAddress[]).map((further) => url + AT + further.address));
      answerLookup(found as IpAddress[], name, options, done);
    });
  return new Socket(url, events, { WebSocket, ws: { ...ws, options: { ...ws.options, lookup } } });
}
