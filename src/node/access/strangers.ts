/**
 * Keeps strangers from taking the places of clients. A connection to a node with a secret is a stranger from its
 * beginning until the node accepts its credentials, whatever its protocol.
 *
 * Strangers may take half of the places that clients leave free. Each further one closes the oldest stranger of the
 * network that has the most. Example: of 1,000 places, clients have 200, and an attacker opens 400 connections. A client
 * from another address closes one of these, and none of the attacker's next connections closes that client.
 *
 * No connection is refused, so a client that shares the attacker's address, as behind a proxy, is served too if it shows
 * its credentials before it is the oldest. Cost: constant for each connection.
 *
 * An HTTP connection is never refused either, so it is a stranger while clients have all places. Otherwise one access
 * token could take all files that the process may open, and no operator could connect to revoke it.
 *
 * Each connection is a stranger again when its credentials end, because its client can ignore the request to close it.
 */
import type { Socket } from 'node:net';
import { MerganserError } from '../../base/error.js';
import { networkOf } from './failed-attempts.js';

/** So many strangers are allowed even if clients have all places, because other nodes and operators begin as strangers. */
const MIN_STRANGERS = 16;

/** The strangers of one network, the oldest first. */
type Crowd = Set<Socket>;

/** The strangers of all listeners, by their TCP connection. */
const known = new WeakMap<object, { readonly crowd: Crowd; readonly strangers: Strangers }>();

/** The connections with accepted credentials of all listeners, by their TCP connection. */
const accepted = new WeakMap<object, Strangers>();

/** A TCP connection, or a TLS connection on top of one. */
type Connection = object & { readonly _parent?: object | null };

/** The part of an identity (access-control.ts) that decides whether, and how long, an HTTP connection is a client. */
interface RequestCredentials {
  readonly permissions: { readonly isAdmin: boolean };
  follow(dependant: 'HTTP connection', end: () => void): () => void;
}

/** Records that the node has accepted credentials on this connection. */
export function noteCredentials(connection: Connection): void {
  const socket = (connection._parent ?? connection) as Socket;
  known.get(socket)?.strangers.accept(socket);
}

/** Like `noteCredentials`, for the credentials of one HTTP request. */
export function noteRequestCredentials(connection: Connection, credentials: RequestCredentials): void {
  const socket = (connection._parent ?? connection) as Socket;
  known.get(socket)?.strangers.acceptUntilEnd(socket, credentials);
}

/** Records that the credentials of this connection have expired or were revoked. */
export function noteCredentialsEnd(connection: Connection): void {
  const socket = (connection._parent ?? connection) as Socket;
  accepted.get(socket)?.dismiss(socket);
}

/** The number of strangers from the network of a stranger; 0 if the connection is no stranger. */
export function crowdOf(connection: Connection): number {
  return known.get(connection._parent ?? connection)?.crowd.size ?? 0;
}

export class Strangers {
  readonly #places: number;
  readonly #closed: (reason: MerganserError) => void;
  readonly #byNetwork = new Map<string, Crowd>();
  /** Has the crowds of n strangers at index n - 1. The last set is never empty. */
  readonly #bySize: Set<Crowd>[] = [];
  #strangers = 0;
  /** The open connections with credentials. */
  readonly #clients = new Set<Socket>();

  /**
   * @param places the number of connections that the node can have
   * @param closed called for each stranger that is closed to make room
   */
  constructor(places: number, closed: (reason: MerganserError) => void) {
    this.#places = places;
    this.#closed = closed;
  }

  /** Adds a new TCP connection, and closes a stranger if there are too many. */
  add(socket: Socket): void {
    socket.once('close', () => {
      this.#remove(socket);
      this.#clients.delete(socket);
    });
    this.#addStranger(socket);
  }

  /** Makes a stranger a client. */
  accept(socket: Socket): void {
    this.#remove(socket);
    this.#clients.add(socket);
    accepted.set(socket, this);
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
    this.#change(crowd, () => crowd.add(socket));
    known.set(socket, { crowd, strangers: this });
    while (this.#strangers > Math.max(MIN_STRANGERS, (this.#places - this.#clients.size) / 2)) this.#closeOne();
  }

  #closeOne(): void {
    const [largest] = this.#bySize.at(-1) as Set<Crowd>;
    const [oldest] = largest as Crowd;
    const socket = oldest as Socket;
    const message = `too many connections have shown no credentials: closed the oldest ones from ${socket.remoteAddress}`;
    // Not left to the event `close`, which comes later: more connections may have arrived by then.
    this.#remove(socket);
    socket.destroy();
    this.#closed(new MerganserError('OVER_BUDGET', message));
  }

  #remove(socket: Socket): void {
    const crowd = known.get(socket)?.crowd;
    if (crowd === undefined) return;
    known.delete(socket);
    this.#change(crowd, () => crowd.delete(socket));
    if (crowd.size === 0) this.#byNetwork.delete(networkOf(socket.remoteAddress ?? ''));
  }

  /** Adds a stranger to a crowd or removes one, and keeps the counts right. */
  #change(crowd: Crowd, change: () => unknown): void {
    this.#bySize[crowd.size - 1]?.delete(crowd);
    this.#strangers -= crowd.size;
    change();
    this.#strangers += crowd.size;
    if (crowd.size > 0) (this.#bySize[crowd.size - 1] ??= new Set()).add(crowd);
    if (this.#bySize.at(-1)?.size === 0) this.#bySize.pop();
  }
}
