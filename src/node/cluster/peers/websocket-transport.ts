/**
 * The transport between nodes: one WebSocket per link, and one WebSocket message per message of the protocol, which the
 * replicator interprets. The dialler opens links to other nodes, and the listener accepts theirs.
 *
 * Back-pressure: a socket with more than `FULL_BYTES` of unsent data is reported as not writable until half of it has
 * drained. A link is also not writable while it has used up its bandwidth limit (throttle.ts).
 *
 * A `link` is the number of a connection. The replicator learns of links and their messages through `TransportEvents`.
 *
 * Duplicate links: if two nodes dial each other, the replicator closes one of the two links with DUPLICATE_LINK. The
 * dialler then puts off redialling that address, because the other link serves the same node. When the surviving link
 * ends, this class notifies the dialler, so that it redials soon.
 */
import { WebSocket } from 'ws';
import { MAX_STAGED_FRAME_BYTES } from '../../../base/limits.js';
import type { NodeLog } from '../../runtime/log.js';
import { MessagePace } from '../../runtime/websocket/message-pace.js';
import { socketError } from '../../runtime/socket-error.js';
import type { Timers } from '../../runtime/timers.js';
import type { DialCredentials } from './dial-attempt.js';
import type { DialTarget } from './dial-target.js';
import { Dialler } from './dialler.js';
import { SURPLUS_CODES, Refusals } from './refusals.js';
import { BUSY, signalPauses } from './busy-signal.js';
import { Throttle } from './throttle.js';
import type { Transport, TransportEvents } from './transport.js';

/** A socket with more unsent data is full. */
const FULL_BYTES = 1024 * 1024;
/** If more data than this (the largest frame) is queued for a peer, the peer is not reading and is disconnected. */
const MAX_UNREAD_BYTES = MAX_STAGED_FRAME_BYTES;
/** WebSocket close codes. */
const GOING_AWAY = 1001;
const POLICY_VIOLATION = 1008;
/** The reason in a close frame may have at most 123 bytes. */
const MAX_REASON_LENGTH = 120;

export interface TransportOptions {
  /** Bytes per second and link. */
  readonly maxBandwidth?: number | undefined;
  /** The most time per turn for received messages (message-pace.ts). */
  readonly maxShareMs?: number | undefined;
  readonly credentials?: DialCredentials;
}

interface Connection {
  readonly socket: WebSocket;
  /** The address that this node dialled; undefined if the other side opened the connection. */
  readonly target: DialTarget | undefined;
  /** Address of the other side. */
  readonly from: string;
  /** Whether the socket has too much unsent data. */
  isFull: boolean;
  /** Whether the bandwidth limit is used up. */
  isThrottled: boolean;
  throttle: Throttle | undefined;
  /** Whether it was closed as unwanted: a second link to the same node, or one to this node or another cluster. */
  isSurplus: boolean;
  /** Whether the reason for its end was logged. Both sides may close it, and only the first reason needs a warning. */
  isReasonLogged: boolean;
  /** Whether all of the peer's data has arrived over this connection. Set by `noteSynced`. */
  hasDeliveredData: boolean;
}

export class WebSocketTransport implements Transport {
  readonly dialler: Dialler;
  /** Records why links were closed, for `status`, and limits the rate of the warnings about them. */
  readonly refusals: Refusals = new Refusals();
  readonly #events: TransportEvents;
  readonly #timers: Timers;
  readonly #log: NodeLog;
  readonly #maxBandwidth: number | undefined;
  /** The number of calls of `liftBandwidthLimit` that are still in effect. */
  #lifts = 0;
  readonly #connections = new Map<number, Connection>();
  /** Limits how many received messages are processed in one turn of the event loop. */
  readonly #pace: MessagePace;
  #lastLink = 0;
  #isRetired = false;
  readonly #stopSignals = signalPauses((signal) => {
    for (const { socket } of this.#connections.values()) if (socket.readyState === WebSocket.OPEN) socket.ping(signal);
  });

  constructor(events: TransportEvents, timers: Timers, log: NodeLog, options: TransportOptions = {}) {
    this.#events = events;
    this.#timers = timers;
    this.#log = log;
    this.#maxBandwidth = options.maxBandwidth;
    this.#pace = new MessagePace(options.maxShareMs);
    this.dialler = new Dialler({
      timers,
      log,
      credentials: options.credentials,
      opened: (socket, target, certifiedNodes) => this.#open(socket, target, target.url, certifiedNodes),
      hasLinks: () => [...this.#connections.values()].some(mayBeSurvivingLink),
    });
  }

  /** Records that all data of the peer at this link has arrived. */
  noteSynced(link: number): void {
    const connection = this.#connections.get(link);
    if (connection === undefined) return;
    connection.hasDeliveredData = true;
    this.refusals.noteNewLink();
    connection.target?.noteSynced();
  }

  /** Logs why this node or the peer closes a link. If this node has dialled, also passes the reason to the dialler. */
  noteRefusal(link: number, code: string, message: string): void {
    const connection = this.#connections.get(link);
    this.refusals.note(code, message);
    connection?.target?.noteRefusal(code, message);
    const from = connection?.from ?? '';
    const isReasonLogged = connection?.isReasonLogged ?? false;
    const needsWarning = !isReasonLogged && this.refusals.needsWarning(code, from);
    if (needsWarning) this.#log.warn({ link, code, from }, message);
    else this.#log.debug({ link, code, from }, message);
    if (connection !== undefined) connection.isReasonLogged = true;
  }

  /** The URL that this node dialled for a link, with wss:// if it uses TLS; undefined for an incoming link. */
  dialledUrl(link: number): string | undefined {
    return this.#connections.get(link)?.target?.actualUrl;
  }

  /**
   * Accepts a connection of another node.
   * @param from its address
   * @param certifiedNodes the names of the nodes that its certificate is for; undefined: it is for every node
   */
  accept(socket: WebSocket, from: string, certifiedNodes?: ReadonlySet<string>): void {
    this.#open(socket, /* target */ undefined, from, certifiedNodes);
  }

  /** Suspends the bandwidth limit for all present and later links, until the returned function is called. */
  liftBandwidthLimit(): () => void {
    this.#lifts++;
    for (const [link, connection] of this.#connections) {
      const { throttle, isThrottled, isFull } = connection;
      throttle?.stop();
      connection.throttle = undefined;
      connection.isThrottled = false;
      if (isThrottled && !isFull) this.#events.writable(link, true);
    }
    return () => {
      this.#lifts--;
      for (const [link, connection] of this.#connections) this.#limitBandwidth(link, connection);
    };
  }

  send(link: number, bytes: Uint8Array): void {
    const connection = this.#connections.get(link);
    if (connection === undefined || connection.socket.readyState !== WebSocket.OPEN) return;
    if (connection.socket.bufferedAmount > MAX_UNREAD_BYTES) {
      this.#noteLocalClose(link, connection, 'PEER_SILENT', 'the peer sends requests without reading the answers');
      connection.socket.terminate();
      return;
    }
    connection.socket.send(bytes, () => this.#noteDrained(link, connection));
    connection.throttle?.spend(bytes.length);
    if (connection.isFull || connection.socket.bufferedAmount < FULL_BYTES) return;
    connection.isFull = true;
    if (!connection.isThrottled) this.#events.writable(link, false);
  }

  close(link: number, code: string, message: string): void {
    const connection = this.#connections.get(link);
    if (connection === undefined) return;
    connection.isSurplus = SURPLUS_CODES.has(code);
    this.#noteLocalClose(link, connection, code, message);
    // A silent peer would not answer a close frame.
    if (code === 'PEER_SILENT') return connection.socket.terminate();
    const status = code === 'PEER_LEFT' ? GOING_AWAY : POLICY_VIOLATION;
    connection.socket.close(status, code.slice(0, MAX_REASON_LENGTH));
  }

  /** Opens no further links, in either direction. Open ones continue. */
  retire(): void {
    this.#isRetired = true;
    this.dialler.stop();
  }

  /** Sends pending messages, closes every connection, and stops dialling. */
  async stop(timeoutMs: number): Promise<void> {
    this.#stopSignals();
    this.dialler.stop();
    await Promise.all(Array.from(this.#connections.values(), ({ socket }) => closeGracefully(socket, timeoutMs)));
  }

  /** Records why this node closes a connection. For an incoming connection, `status` shows the reason too. */
  #noteLocalClose(link: number, { target, from }: Connection, code: string, message: string): void {
    this.noteRefusal(link, code, message);
    if (target === undefined) this.refusals.noteIncoming(code, message, from);
  }

  /** Registers an open socket as a new link, and reports it. `target` is undefined for an incoming connection. */
  #open(
    socket: WebSocket,
    target: DialTarget | undefined,
    from: string,
    certifiedNodes: ReadonlySet<string> | undefined,
  ): void {
    // The empty listener keeps a late error of the socket from becoming an uncaught exception.
    if (this.#isRetired) return socket.on('error', () => undefined).terminate();
    const link = ++this.#lastLink;
    const connection: Connection = {
      socket,
      target,
      from,
      isFull: false,
      isThrottled: false,
      throttle: undefined,
      isSurplus: false,
      isReasonLogged: false,
      hasDeliveredData: false,
    };
    this.#limitBandwidth(link, connection);
    this.#connections.set(link, connection);
    this.#listen(link, connection);
    const isDialled = target !== undefined;
    const isSeed = isDialled && this.dialler.isSeed(target);
    this.#events.opened(link, isDialled, isSeed, certifiedNodes, target?.url);
  }

  /** Passes on the events of a connection's socket. */
  #listen(link: number, connection: Connection): void {
    const { socket } = connection;
    this.#pace.listen(socket, (data) => this.#events.received(link, data as Buffer));
    socket.on('ping', (signal) => this.#events.busy?.(link, signal.toString() === BUSY));
    socket.on('error', (error) => {
      // A network error has no code. A code means an oversized or malformed message, for which "ws" closes the socket.
      const { code, error: message } = socketError(error);
      if (code === undefined) this.#log.warn({ link, error: message }, 'a connection to a peer failed');
      else this.#noteLocalClose(link, connection, code, message);
    });
    socket.once('close', () => {
      this.#connections.delete(link);
      connection.throttle?.stop();
      this.#events.closed(link);
      // Trigger the redial of duplicates. The end of a surplus connection must not trigger it, or two nodes would dial
      // each other for ever.
      if (mayBeSurvivingLink(connection) && !connection.isSurplus) this.dialler.noteLinkEnd();
    });
  }

  /** Reports a link as writable again once half of a full socket's data was sent. */
  #noteDrained(link: number, connection: Connection): void {
    if (!connection.isFull || connection.socket.bufferedAmount > FULL_BYTES / 2) return;
    connection.isFull = false;
    if (this.#connections.get(link) === connection && !connection.isThrottled) this.#events.writable(link, true);
  }

  #limitBandwidth(link: number, connection: Connection): void {
    if (this.#maxBandwidth === undefined || this.#lifts > 0) return;
    const clock = (): number => performance.now();
    connection.throttle = new Throttle(this.#maxBandwidth, this.#timers, clock, (maySend) => {
      connection.isThrottled = !maySend;
      if (!connection.isFull) this.#events.writable(link, maySend);
    });
  }
}

/**
 * Whether this connection may be the survivor of two duplicate links (see the header). Any incoming connection may be.
 * A dialled connection counts only once it has delivered the peer's data. Otherwise an address that keeps failing would
 * trigger a redial of other addresses at each failure.
 */
function mayBeSurvivingLink({ target, hasDeliveredData }: Connection): boolean {
  return target === undefined || hasDeliveredData;
}

/** Closes a connection with the WebSocket close handshake, or terminates it after the timeout. */
function closeGracefully(socket: WebSocket, timeoutMs: number): Promise<void> {
  return new Promise((resolve) => {
    const timer = setTimeout(() => socket.terminate(), timeoutMs);
    socket.once('close', () => {
      clearTimeout(timer);
      resolve();
    });
    socket.close(GOING_AWAY, 'SHUTTING_DOWN');
  });
}
