/**
 * Keeps unauthenticated connections from crowding out clients. At a node with a secret, every connection starts as a
 * *stranger*, and becomes a *client* when the node accepts its credentials. Each connection takes one of a limited
 * number of *places*.
 *
 * Strangers may take half of the places that clients leave free. Beyond that, each new stranger evicts the oldest
 * stranger of the network (IPv4 address or IPv6 /64) with the most strangers. Example: clients have 200 of 1,000
 * places, and an attacker opens 400 connections. A new connection from another address evicts one of the attacker's.
 * The attacker's further connections evict only its own.
 *
 * New connections are never refused. So a client that shares the attacker's address, as behind a proxy, is still served
 * if it authenticates before it becomes the oldest stranger.
 *
 * While clients have all places, an HTTP connection with valid credentials is served but remains a stranger, so it can
 * be evicted. Otherwise one access token could use up all file descriptors, and no operator could connect to revoke it.
 *
 * A client becomes a stranger again when its credentials expire or are revoked, because it may ignore the request to
 * close the connection.
 *
 * Cost: constant for each connection.
 */
import type { Socket } from 'node:net';
import { MerganserError } from '../../base/error.js';
import { networkOf } from './failed-attempts.js';
import { tcpOf } from '../runtime/private-apis/node/sockets.js';

/** This many strangers are allowed even if clients have all places, so that peers and operators can still connect. */
const MIN_STRANGERS = 16;

/** The strangers of one network, the oldest first. */
type Crowd = Set<Socket>;

/**
 * The TCP socket of a stranger → its crowd, and the `Strangers` of its listener. This map and the next are global, so
 * that the code that checks credentials needs only the socket.
 */
const strangerSockets = new WeakMap<object, { readonly crowd: Crowd; readonly strangers: Strangers }>();

/** The TCP socket of a client → the `Strangers` of its listener. */
const clientSockets = new WeakMap<object, Strangers>();

/** A TCP socket or a TLS socket. */
type Connection = object;

/** The part of an identity (access-control.ts) that decides whether, and how long, an HTTP connection is a client. */
interface RequestCredentials {
  readonly permissions: { readonly isAdmin: boolean };
  /** Calls `end` when the credentials expire or are revoked. Returns a function that unregisters the callback. */
  follow(dependant: 'HTTP connection', end: () => void): () => void;
}

/** Makes a connection a client, after the node has accepted its credentials. Undone by `noteCredentialsEnd`. */
export function noteCredentials(connection: Connection): void {
  const socket = tcpOf(connection);
  strangerSockets.get(socket)?.strangers.accept(socket);
}

/** Like `noteCredentials`, for an HTTP request. Needs a free place, and undoes itself when the credentials end. */
export function noteRequestCredentials(connection: Connection, credentials: RequestCredentials): void {
  const socket = tcpOf(connection);
  strangerSockets.get(socket)?.strangers.acceptUntilEnd(socket, credentials);
}

/** Records that the credentials of this connection have expired or were revoked. */
export function noteCredentialsEnd(connection: Connection): void {
  const socket = tcpOf(connection);
  clientSockets.get(socket)?.dismiss(socket);
}

/** The number of strangers from the network of a stranger; 0 if the connection is no stranger. */
export function crowdSizeOf(connection: Connection): number {
  return strangerSockets.get(tcpOf(connection))?.crowd.size ?? 0;
}

export class Strangers {
  readonly #places: number;
  readonly #onEvicted: (reason: MerganserError) => void;
  readonly #byNetwork = new Map<string, Crowd>();
  /** Finds the largest crowd in constant time: index n - 1 holds the crowds of size n. The last set is never empty. */
  readonly #bySize: Set<Crowd>[] = [];
  #strangerCount = 0;
  /** The open connections with credentials. */
  readonly #clients = new Set<Socket>();

  /**
   * @param places the number of connections that the node can have
   * @param onEvicted called for each stranger that is closed to make room
   */
  constructor(places: number, onEvicted: (reason: MerganserError) => void) {
    this.#places = places;
    this.#onEvicted = onEvicted;
  }

  /** Adds a new TCP connection, and closes a stranger if there are too many. */
  add(socket: Socket): void {
    socket.once('close', () => {
      this.#removeStranger(socket);
      this.#clients.delete(socket);
    });
    this.#addStranger(socket);
  }

  /** Makes a stranger a client. */
  accept(socket: Socket): void {
    this.#removeStranger(socket);
    this.#clients.add(socket);
    clientSockets.set(socket, this);
  }

  /** Makes a client a stranger again. */
  dismiss(socket: Socket): void {
    if (this.#clients.delete(socket)) this.#addStranger(socket);
  }

  /** Makes a stranger a client until its credentials end, if a place is free. Administrators need no place. */
  acceptUntilEnd(socket: Socket, credentials: RequestCredentials): void {
    if (this.#clients.size >= this.#places && !credentials.permissions.isAdmin) return;
    this.accept(socket);
    const unfollow = credentials.follow('HTTP connection', () => {
      socket.off('close', unfollow);
      this.dismiss(socket);
    });
    socket.once('close', unfollow);
  }

  #addStranger(socket: Socket): void {
    if (socket.destroyed) return;
    const network = networkOf(socket.remoteAddress ?? '');
    const crowd = this.#byNetwork.get(network) ?? new Set();
    this.#byNetwork.set(network, crowd);
    this.#resizeCrowd(crowd, () => crowd.add(socket));
    strangerSockets.set(socket, { crowd, strangers: this });
    while (this.#strangerCount > this.#maxStrangers) this.#evictOne();
  }

  get #maxStrangers(): number {
    return Math.max(MIN_STRANGERS, (this.#places - this.#clients.size) / 2);
  }

  /** Evicts the oldest stranger of the largest crowd. */
  #evictOne(): void {
    const [largest] = this.#bySize.at(-1) as Set<Crowd>;
    const [oldest] = largest as Crowd;
    const socket = oldest as Socket;
    const message = `too many connections have shown no credentials: closed the oldest ones from ${socket.remoteAddress}`;
    // Remove the socket now. Its `close` event comes later, and more connections may have arrived by then.
    this.#removeStranger(socket);
    socket.destroy();
    this.#onEvicted(new MerganserError('OVER_BUDGET', message));
  }

  #removeStranger(socket: Socket): void {
    const crowd = strangerSockets.get(socket)?.crowd;
    if (crowd === undefined) return;
    strangerSockets.delete(socket);
    this.#resizeCrowd(crowd, () => crowd.delete(socket));
    if (crowd.size === 0) this.#byNetwork.delete(networkOf(socket.remoteAddress ?? ''));
  }

  /** Runs `change`, which adds or removes one stranger of `crowd`, and updates `#bySize` and `#strangerCount`. */
  #resizeCrowd(crowd: Crowd, change: () => unknown): void {
    this.#bySize[crowd.size - 1]?.delete(crowd);
    this.#strangerCount -= crowd.size;
    change();
    this.#strangerCount += crowd.size;
    if (crowd.size > 0) (this.#bySize[crowd.size - 1] ??= new Set()).add(crowd);
    if (this.#bySize.at(-1)?.size === 0) this.#bySize.pop();
  }
}
