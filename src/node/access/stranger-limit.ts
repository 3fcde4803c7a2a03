/**
 * Limits how much a WebSocket may send before the node has accepted its credentials. Otherwise strangers
 * (unauthenticated connections) could fill the memory with messages that the node never reads.
 */
import type { Socket } from 'node:net';
import type { WebSocket } from 'ws';

/** Large enough for one read of the socket, which can contain the credentials and the first messages after them. */
const MAX_BYTES = 1 << 20;

/**
 * Closes a connection that exceeds the limit. Must be called before the node reads from it.
 * @param tcp the TCP connection of the WebSocket
 */
export function limitStranger(socket: WebSocket, tcp: Socket, isAccepted: () => boolean): void {
  const before = tcp.bytesRead;
  const check = (): void => {
    if (isAccepted()) tcp.off('data', check);
    else if (tcp.bytesRead - before > MAX_BYTES) socket.terminate();
  };
  tcp.on('data', check);
}
