/**
 * The HTTP server of a node, whose port also serves Redis clients (new-connections.ts). With a certificate it uses
 * TLS. It then accepts unencrypted connections only from this machine, so that commands and health checks there need no
 * certificate, and refuses them from the network with TLS_REQUIRED.
 *
 * A new connection passes two stages. Each replaces a built-in listener of the Node.js server, and peeks at one byte:
 *
 *   1. `routeByEncryption`   only with a certificate: begins the TLS handshake, skips it, or refuses the connection
 *   2. `routeByProtocol`     passes the (decrypted) connection to the Redis server or to the HTTP parser
 *
 * Peeking (`awaitFirstByte`) leaves the socket paused, so the socket is resumed once its next reader is attached.
 */
import { createServer, type IncomingMessage, type Server } from 'node:http';
import { createServer as createTlsServer, type Server as TlsServer } from 'node:https';
import type { Socket } from 'node:net';
import { nextTick } from '../runtime/real-time.js';
import { TLS_REQUIRED_STATUS } from '../../base/handshake-failure.js';
import { MerganserError } from '../../base/error.js';
import type { Credentials } from '../access/credentials.js';
import { isWithinMachine } from '../access/recipient.js';
import { CertificateChoice } from './certificate-choice.js';
import { type NewConnections, TLS_HANDSHAKE } from './new-connections.js';
import { MAX_HEADER_BYTES } from '../runtime/private-apis/node/unfinished-head.js';
import { JoiningRequest } from '../runtime/private-apis/node/unread-body.js';
import { reportTlsFailures } from './tls-failures.js';
import { endWith, refuse } from './refuse-connection.js';
import { tcpOf } from '../runtime/private-apis/node/sockets.js';

/** The longest time for receiving a request: a backup of many gigabytes over a slow connection. */
const REQUEST_TIMEOUT_MS = 21_600_000;
/** How long a client may take to send the headers of a request, and for the handshake of TLS. */
const HEADERS_MS = 10_000;
/**
 * How long a connection may be idle. Longer than common load balancers keep theirs (600 s): if the node closed the
 * connection first, a request in flight would fail.
 */
const IDLE_MS = 620_000;

/** The status for errors of the parser of Node.js; 400 for all others. */
const STATUS_OF_ERROR: Readonly<Record<string, number>> = { HPE_HEADER_OVERFLOW: 431, ERR_HTTP_REQUEST_TIMEOUT: 408 };
const PERCENT_ENCODE = '; percent-encode the address';
/** Advice that is appended to the message of a parser error. */
const REMEDY_OF_ERROR: Readonly<Record<string, string>> = {
  HPE_HEADER_OVERFLOW: '; the address and the headers are too long',
  HPE_INVALID_URL: PERCENT_ENCODE,
  // The URL contains a space, after which the parser expects the version of HTTP.
  HPE_INVALID_CONSTANT: PERCENT_ENCODE,
};

const OPTIONS = {
  // This subclass coalesces the small chunks of a request body.
  IncomingMessage: JoiningRequest as typeof IncomingMessage,
  maxHeaderSize: MAX_HEADER_BYTES,
  requestTimeout: REQUEST_TIMEOUT_MS,
  headersTimeout: HEADERS_MS,
  keepAliveTimeout: IDLE_MS,
  connectionsCheckingInterval: HEADERS_MS / 2,
  // listener.ts refuses requests without `Host` itself. If Node.js did, they would bypass the limit on pipelined
  // requests (request-order.ts).
  requireHostHeader: false,
};

/** Callbacks for new connections. */
export interface ServerEvents {
  /** Receives the reason for each connection that fails because of TLS. */
  refused(this: void, error: MerganserError): void;
  /** Receives each connection before its TLS handshake. Returns a callback for a successful handshake. */
  handshake?(this: void, socket: Socket): (() => void) | undefined;
  /** Receives each connection of the HTTP server, before its first request is read. */
  http?(this: void, socket: Socket): void;
  /** Serves a Redis client. */
  redis(this: void, socket: Socket): void;
}

export function createHttpServer(
  credentials: Pick<Credentials, 'certificates'> | undefined,
  connections: NewConnections,
  events: ServerEvents,
): Server {
  const certificates = credentials?.certificates;
  if (certificates === undefined)
    return answerParserErrors(routeByProtocol(createServer(OPTIONS), 'connection', connections, events));
  const choice = new CertificateChoice(certificates);
  const server = createTlsServer({
    ...certificates.context,
    ...OPTIONS,
    SNICallback: (name, done) => done(null, choice.ofName(name)),
    handshakeTimeout: HEADERS_MS,
    // Request a client certificate, but do not require it. Only other nodes need one, and their endpoint checks it.
    requestCert: certificates.isMutual,
    rejectUnauthorized: false,
  });
  routeByProtocol(server, 'secureConnection', connections, events);
  routeByEncryption(server, choice, connections, events);
  reportTlsFailures(server, events.refused);
  return answerParserErrors(server);
}

/**
 * Lets a TLS server look at the first byte of each connection before it begins a handshake. An unencrypted connection
 * from this machine skips the handshake, and one from the network is refused, unless `--plain-redis` allows it.
 */
function routeByEncryption(
  server: TlsServer,
  choice: CertificateChoice,
  connections: NewConnections,
  { refused, handshake }: ServerEvents,
): void {
  // Take over the server's built-in listener, in order to call it only for TLS connections.
  const [beginHandshake] = server.listeners('connection') as [(socket: Socket) => void];
  /** By TCP connection: the function to call when its handshake has succeeded. */
  const handshakeCallbacks = new WeakMap<Socket, (() => void) | undefined>();
  server.on('secureConnection', (socket) => handshakeCallbacks.get(tcpOf(socket))?.());
  server.removeAllListeners('connection');
  server.on('connection', (socket: Socket) => {
    connections.awaitFirstByte(socket, (first) => {
      if (first === TLS_HANDSHAKE) {
        handshakeCallbacks.set(socket, handshake?.(socket));
        choice.prepare(server, socket);
        beginHandshake.call(server, socket);
      } else if (
        isWithinMachine(socket) ||
        (connections.isRedis(socket, first) && connections.allowsPlainRedis(socket))
      ) {
        // Skips the handshake: this event passes a connection on to the HTTP server.
        server.emit('secureConnection', socket);
        nextTick(() => socket.resume());
      } else {
        refused(new MerganserError('TLS_REQUIRED', `refused a connection without TLS from ${socket.remoteAddress}`));
        if (connections.isRedis(socket, first))
          endWith(socket, '-ERR TLS_REQUIRED connect with TLS, or start the node with --plain-redis\r\n');
        else refuse(socket, TLS_REQUIRED_STATUS, 'TLS_REQUIRED', 'use https:// or wss:// for this address');
      }
    });
  });
}

/** Answers requests that are not valid HTTP with the reason. */
function answerParserErrors<S extends Server>(server: S): S {
  return server.on('clientError', (error: Error & { code?: string; reason?: string }, socket: Socket) => {
    const { code = '', reason = error.message } = error;
    if (!socket.writable || code === 'ECONNRESET') socket.destroy();
    else refuse(socket, STATUS_OF_ERROR[code] ?? 400, 'MALFORMED_MESSAGE', `${reason}${REMEDY_OF_ERROR[code] ?? ''}`);
  });
}

/**
 * Passes connections of Redis clients on to `redis`, and all others to the server's own listener, which speaks HTTP.
 * @param event the event that delivers plaintext sockets: 'secureConnection' for a TLS server, else 'connection'
 */
function routeByProtocol<S extends Server>(
  server: S,
  event: 'connection' | 'secureConnection',
  connections: NewConnections,
  { http, redis }: ServerEvents,
): S {
  const [serveHttp] = server.listeners(event) as [(socket: Socket) => void];
  server.removeAllListeners(event);
  return server.on(event, (socket: Socket) => {
    const serve = (isRedis: boolean): void => {
      if (isRedis) redis(socket);
      else {
        http?.(socket);
        serveHttp.call(server, socket);
      }
      nextTick(() => socket.resume());
    };
    // A node can also have a port for Redis only. There, skip the wait for the first byte and its timeout, because a
    // pooled connection may stay idle for long.
    if (connections.isAtRedisPort(socket)) serve(true);
    else connections.awaitFirstByte(socket, (first) => serve(connections.isRedis(socket, first)));
  });
}
