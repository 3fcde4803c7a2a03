/**
 * Serves `/doc/KEY` at a node with partitions: hands the editor to the local copy of the key, or relays its messages to
 * a node that has one. The connection ends with that copy, or once a nearer one serves. The provider then reconnects, and
 * sends its edits again, which Yjs applies only once.
 */
import type { WebSocket } from 'ws';
import { noteCredentials } from '../../access/strangers.js';
import { limitStranger } from '../../access/stranger-limit.js';
import type { ListenerHandlers } from '../../assembly/listener.js';
import type { Partitions } from '../partitions.js';
import { dialWebSocket } from './relay.js';

/** The subprotocol of a relayed editor, which is never relayed again. */
const RELAYED = 'merganser-relay';
/** The close status after which a provider reconnects. */
const RESTARTING = 1012;
/** The statuses of connections that have ended without one. They cannot be sent. */
const NO_STATUS: readonly number[] = [1005, 1006];
const FULL_BYTES = 256 << 10;

/** @param handlers those of the node itself. They only refuse editors */
export function routeEditors(partitions: Partitions, handlers: ListenerHandlers): ListenerHandlers['doc'] {
  const { access, connectionMemory } = partitions.host;
  return (socket, given, tcp, key, token) => {
    const refusal = given ?? connectionMemory.refusal;
    const partition = partitions.of(key);
    const copy = partitions.local(partition);
    if (copy !== undefined) return copy.handlers.doc(socket, refusal, tcp, key, token);
    if (refusal !== undefined) return handlers.doc(socket, refusal, tcp, key, token);
    try {
      access.identify(token);
    } catch {
      // The node's handler fails in the same way, and slows down a caller that guesses tokens.
      return handlers.doc(socket, undefined, tcp, key, token);
    }
    let upstream: WebSocket | undefined;
    socket.on('error', () => undefined);
    connectionMemory.countSocket('documents', `editor of ${key}`, socket, tcp, {
      usedBytes: () => upstream?.bufferedAmount ?? 0,
    });
    const holders = partitions.remote(partition);
    if (holders.length === 0 || socket.protocol === RELAYED || handlers.unavailable() !== undefined) {
      limitStranger(socket, tcp, () => false);
      return end(socket, RESTARTING, 'PARTITION_UNAVAILABLE');
    }
    noteCredentials(tcp);
    socket.pause();
    const protocols = token === undefined ? [RELAYED] : [RELAYED, token];
    const tryNextHolder = (): void => {
      const holder = holders.shift();
      if (holder === undefined || socket.readyState !== socket.OPEN)
        return end(socket, RESTARTING, 'PARTITION_UNAVAILABLE');
      dialWebSocket(partitions.requests, holder.node, `/doc/${encodeURIComponent(key)}`, protocols).then(
        (other) =>
          other.once('close', tryNextHolder).once('open', () => {
            other.off('close', tryNextHolder);
            if (socket.readyState !== socket.OPEN) return other.terminate();
            upstream = other;
            relay(socket, other);
            const leave = (): void => end(socket, RESTARTING, 'WRONG_NODE');
            socket.once('close', partitions.remoteRoutes.add(partition, holder.node, leave));
          }),
        tryNextHolder,
      );
    };
    tryNextHolder();
  };
}

/** @param socket the editor's, which was paused until `other` opened */
function relay(socket: WebSocket, other: WebSocket): void {
  socket.resume();
  forward(socket, other);
  forward(other, socket);
  // The editor itself must answer the holder's pings.
  other.on('ping', (content) => socket.ping(content));
  socket.on('pong', (content) => other.readyState === other.OPEN && other.pong(content));
}

function forward(from: WebSocket, to: WebSocket): void {
  const sent = (): void => {
    if (from.isPaused && to.bufferedAmount < FULL_BYTES) from.resume();
  };
  from.on('message', (message) => {
    if (to.readyState !== to.OPEN) return end(from, RESTARTING, 'NOT_READY');
    const fragments = Array.isArray(message) ? message : [message];
    for (const [i, fragment] of fragments.entries()) to.send(fragment, { fin: i === fragments.length - 1 }, sent);
    if (to.bufferedAmount >= FULL_BYTES) from.pause();
  });
  from.on('close', (status, reason) => end(to, NO_STATUS.includes(status) ? RESTARTING : status, reason));
}

function end(socket: WebSocket, status: number, reason: string | Buffer): void {
  socket.close(status, reason);
  // A paused socket would not read the answer to its close frame.
  socket.resume();
}
