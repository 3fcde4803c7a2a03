/**
 * Channel binding: identifies a TLS session by a value derived from its keys (RFC 5705, RFC 9266). Only the two ends
 * can compute the value, so a proof that covers it is worthless on any other connection, such as that of a man in the
 * middle.
 */
import type { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';

/** Returns the identifier of the socket's TLS session, or an empty string without TLS. */
export function channelId(socket: Socket): string {
  if (!(socket instanceof TLSSocket)) return '';
  return socket.exportKeyingMaterial(32, 'EXPORTER-merganser', Buffer.alloc(0)).toString('base64url');
}
