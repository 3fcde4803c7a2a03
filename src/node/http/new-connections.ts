/**
 * Detects the protocol of a new connection by its first byte, so that one port serves several protocols:
 *
 *   22        TLS
 *   `*`       a Redis client
 *   a letter  HTTP, or a Redis client that sends lines of text. Such clients need a port of their own (`redisPort`)
 */
import type { Socket } from 'node:net';
import { MEMBER_PROTOCOLS } from '../peers/peer-socket.js';

/** How long a client may take to send the first byte. */
const SILENT_MS = 10_000;
/** The first byte of a TLS connection. */
export const TLS_HANDSHAKE = 22;
/** The protocols as a TLS handshake lists them, each after its length. A host name cannot contain these bytes. */
const MEMBER_OFFER = MEMBER_PROTOCOLS.map((name) => String.fromCharCode(name.length) + name).join('');
/** The character `*`, with which the commands of Redis clients begin. */
const REDIS_ARRAY = 0x2a;

export class NewConnections {
  /** The port for Redis clients only, if there is one. */
  redisPort: number | undefined;
  /** Receives the address of a node that begins a TLS handshake, and says in it that it dials a member. */
  memberDialled: ((from: string) => void) | undefined;
  /** Connections of which nothing has arrived yet. */
  readonly #silent = new Set<Socket>();

  /** Whether a connection with this first byte is one of a Redis client. */
  isRedis(socket: Socket, first: number): boolean {
    return first === REDIS_ARRAY || this.isAtRedisPort(socket);
  }

  isAtRedisPort({ localPort }: Socket): boolean {
    return localPort !== undefined && localPort === this.redisPort;
  }

  /** Calls `decide` with the first byte when it has arrived. The byte can be read again after `socket.resume`. */
  awaitFirstByte(socket: Socket, decide: (first: number) => void): void {
    const timer = setTimeout(() => socket.destroy(), SILENT_MS);
    const stopWaiting = (): void => {
      clearTimeout(timer);
      this.#silent.delete(socket);
    };
    this.#silent.add(socket);
    // Node.js remembers the address when it is first read, and cannot find it after the client has disconnected.
    void socket.remoteAddress;
    socket.on('error', () => socket.destroy());
    socket.once('close', stopWaiting);
    socket.once('data', (received: Buffer) => {
      stopWaiting();
      socket.off('close', stopWaiting);
      socket.pause();
      socket.unshift(received);
      const first = received[0] as number;
      if (first === TLS_HANDSHAKE && received.includes(MEMBER_OFFER)) this.memberDialled?.(socket.remoteAddress ?? '?');
      decide(first);
    });
  }

  /** Closes the connections of which nothing has arrived yet. */
  destroy(): void {
    for (const socket of this.#silent) socket.destroy();
  }
}
