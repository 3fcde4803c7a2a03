/** What Node.js knows about sockets, and offers through no documented API. */
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';

/**
 * When `parser.onIncoming` returns this value, the parser treats the remaining bytes as another protocol, and stops.
 */
const OTHER_PROTOCOL = 2;

/** The TCP socket below a TLS socket, or else the socket itself. After a disconnect, only it knows the peer's address. */
export function tcpOf(socket: object): Socket {
  return (socket as { readonly _parent?: Socket | null })._parent ?? (socket as Socket);
}

/** The request that an HTTP server is answering on this socket. */
export function requestBeingAnswered(socket: Socket): IncomingMessage | undefined {
  return (socket as { readonly _httpMessage?: ServerResponse | null })._httpMessage?.req;
}

/**
 * Stops the parser of Node.js, which would otherwise report all requests that it has received, although the connection
 * is closed. Node.js has no documented way to do so.
 */
export function stopParser(socket: Socket & { readonly parser?: { onIncoming: () => number } }): void {
  if (socket.parser !== undefined) socket.parser.onIncoming = () => OTHER_PROTOCOL;
}

/** Writes to a terminal block the whole process by default. Returns whether the stream has the switch. */
export function stopBlocking(stream: Socket): boolean {
  const { _handle: handle } = stream as { readonly _handle?: { setBlocking?(isBlocking: boolean): number } | null };
  return handle?.setBlocking?.(false) === 0;
}
