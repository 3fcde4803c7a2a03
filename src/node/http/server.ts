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
 *
 * The rest of the file reports TLS failures, and sends refusals on raw sockets.
 */
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import { createServer as createTlsServer, type Server as TlsServer } from 'node:https';
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { CERTIFICATE_STATUS, TLS_REQUIRED_STATUS } from '../../base/handshake-failure.js';
import { type ErrorCode, MerganserError } from '../../base/error.js';
import { NODE_NAME } from '../access/certificates.js';
import type { Credentials } from '../access/credentials.js';
import { isWithinMachine } from '../access/recipient.js';
import { type NewConnections, TLS_HANDSHAKE } from './new-connections.js';
import { problemText } from './problem.js';
import { MAX_HEADER_BYTES } from './unfinished-head.js';
import { JoiningRequest } from './unread-body.js';

/** The longest time for receiving a request: a backup of many gigabytes over a slow connection. */
const REQUEST_TIMEOUT_MS = 21_600_000;
/** How long a client may take to send the headers of a request, and for the handshake of TLS. */
const HEADERS_MS = 10_000;
/** How long a client may take to read a refusal. */
const REFUSAL_MS = 2_000;
/**
 * How long a connection may be idle. Longer than common load balancers keep theirs (600 s): if the node closed the
 * connection first, a request in flight would fail.
 */
const IDLE_MS = 620_000;
/** The idle timeout after a refused request. It is short, so that unauthenticated clients cannot hoard connections. */
const IDLE_AFTER_REFUSAL_MS = 5_000;

/** The texts of HTTP status codes. */
const REASONS: Readonly<Record<number, string>> = {
  400: 'Bad Request',
  401: 'Unauthorized',
  403: 'Forbidden',
  404: 'Not Found',
  408: 'Request Timeout',
  431: 'Request Header Fields Too Large',
  [TLS_REQUIRED_STATUS]: 'Upgrade Required',
  [CERTIFICATE_STATUS]: 'SSL Certificate Error',
  503: 'Service Unavailable',
};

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

/** `_parent` is the TCP connection below TLS. After a disconnect, only it knows the address of the client. */
type EncryptedSocket = Socket & { readonly _parent?: Socket };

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
  credentials: Pick<Credentials, 'certificates' | 'renewed'> | undefined,
  connections: NewConnections,
  events: ServerEvents,
): Server {
  const certificates = credentials?.certificates;
  if (credentials === undefined || certificates === undefined)
    return answerParserErrors(routeByProtocol(createServer(OPTIONS), 'connection', connections, events));
  const server = createTlsServer({
    ...certificates.context,
    ...OPTIONS,
    handshakeTimeout: HEADERS_MS,
    // Request a client certificate, but do not require it. Only other nodes need one, and their endpoint checks it.
    requestCert: certificates.isMutual,
    rejectUnauthorized: false,
  });
  // Called again whenever the certificates are renewed.
  const installCertificates = (): void => {
    server.setSecureContext(certificates.context);
    // The command line on this machine connects with the server name NODE_NAME, which has a certificate of its own.
    const { commandContext } = certificates;
    if (commandContext !== undefined) server.addContext(NODE_NAME, commandContext);
  };
  installCertificates();
  credentials.renewed = installCertificates;
  routeByProtocol(server, 'secureConnection', connections, events);
  routeByEncryption(server, connections, events);
  reportTlsFailures(server, events);
  return answerParserErrors(server);
}

/**
 * Lets a TLS server look at the first byte of each connection before it begins a handshake. An unencrypted connection
 * from this machine skips the handshake, and one from the network is refused.
 */
function routeByEncryption(server: TlsServer, connections: NewConnections, { refused, handshake }: ServerEvents): void {
  // Take over the server's built-in listener, in order to call it only for TLS connections.
  const [beginHandshake] = server.listeners('connection') as [(socket: Socket) => void];
  /** By TCP connection: the function to call when its handshake has succeeded. */
  const handshakeCallbacks = new WeakMap<Socket, (() => void) | undefined>();
  server.on('secureConnection', ({ _parent: tcp }: EncryptedSocket) => {
    if (tcp) handshakeCallbacks.get(tcp)?.();
  });
  server.removeAllListeners('connection');
  server.on('connection', (socket: Socket) => {
    connections.awaitFirstByte(socket, (first) => {
      if (first === TLS_HANDSHAKE) {
        handshakeCallbacks.set(socket, handshake?.(socket));
        beginHandshake.call(server, socket);
      } else if (isWithinMachine(socket)) {
        // Skips the handshake: this event passes a connection on to the HTTP server.
        server.emit('secureConnection', socket);
        process.nextTick(() => socket.resume());
      } else {
        refused(new MerganserError('TLS_REQUIRED', `refused a connection without TLS from ${socket.remoteAddress}`));
        if (connections.isRedis(socket, first)) endWith(socket, '-ERR TLS_REQUIRED connect with TLS\r\n');
        else refuse(socket, TLS_REQUIRED_STATUS, 'TLS_REQUIRED', 'use https:// or wss:// for this address');
      }
    });
  });
}

function reportTlsFailures(server: TlsServer, { refused }: ServerEvents): void {
  const report = (error: Error, socket: EncryptedSocket): void => {
    const failure = tlsFailure(error, socket.remoteAddress ?? socket._parent?.remoteAddress);
    if (failure !== undefined) refused(failure);
  };
  server.on('tlsClientError', (error, socket: EncryptedSocket) => {
    if (!hasLeftAfterCertificate(error, socket)) return report(error, socket);
    const cause = `a client at ${socket._parent?.remoteAddress} disconnected when it had received the certificate of this node`;
    refused(new MerganserError('BAD_CERTIFICATE', `${cause}; if that repeats, check its authority (ca) and its clock`));
  });
  // Keep listening after the handshake, because a client's rejection of the certificate can arrive that late.
  server.on('secureConnection', (socket) => socket.on('error', (error) => report(error, socket)));
}

/**
 * Whether the client has disconnected in mid-handshake, after this node had sent its certificate. Node.js clients
 * reject a certificate in this way, without a TLS alert. Health checks do not match, because they either complete the
 * handshake or never begin it.
 */
function hasLeftAfterCertificate({ code, syscall }: NodeJS.ErrnoException, socket: EncryptedSocket): boolean {
  const isClosedByClient = code === 'ECONNRESET' && (socket.readableEnded || syscall === 'read');
  return isClosedByClient && (socket._parent?.bytesWritten ?? 0) > 0;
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
      process.nextTick(() => socket.resume());
    };
    // A node can also have a port for Redis only. There, skip the wait for the first byte and its timeout, because a
    // pooled connection may stay idle for long.
    if (connections.isAtRedisPort(socket)) serve(true);
    else connections.awaitFirstByte(socket, (first) => serve(connections.isRedis(socket, first)));
  });
}

/** The reason why a client and the node do not agree on TLS; undefined for an error that is not one of TLS. */
function tlsFailure(
  error: Error & { code?: string; reason?: string },
  from = 'an unknown address',
): MerganserError | undefined {
  const { code = '', reason = error.message } = error;
  if (!code.startsWith('ERR_SSL_')) return undefined;
  return /CERT|UNKNOWN_CA/.test(code)
    ? new MerganserError(
        'BAD_CERTIFICATE',
        `a client at ${from} does not accept the certificate of this node: ${reason}`,
      )
    : new MerganserError('TLS_REQUIRED', `a client at ${from} has no version or cipher of TLS that is safe: ${reason}`);
}

/**
 * Limits how long a refused request keeps its connection. After the response, the idle timeout becomes short. If the
 * body is still arriving after REFUSAL_MS, the connection is destroyed, because Node.js would read it for hours.
 */
export function closeWhenIdle(response: ServerResponse): void {
  const { req: request } = response;
  const { socket } = request;
  response.once('close', () => {
    socket.setTimeout(IDLE_AFTER_REFUSAL_MS);
    if (!request.complete) setTimeout(() => request.complete || socket.destroy(), REFUSAL_MS).unref();
  });
}

/** Writes an HTTP error response with a JSON body to a raw socket, and closes the connection. */
export function refuse(
  socket: Duplex,
  status: number,
  code: ErrorCode,
  detail: string,
  headers: readonly string[] = [],
): void {
  const body = problemText(code, status, detail);
  const head = [
    `HTTP/1.1 ${status} ${REASONS[status] ?? 'Error'}`,
    'Content-Type: application/problem+json',
    `Content-Length: ${Buffer.byteLength(body)}`,
    'Connection: close',
    ...headers,
    ...(status === 401 ? ['WWW-Authenticate: Bearer'] : []),
    ...(status === TLS_REQUIRED_STATUS ? ['Upgrade: TLS/1.2'] : []),
  ];
  endWith(socket, `${head.join('\r\n')}\r\n\r\n${body}`);
}

/** Sends a refusal in any protocol, and closes the connection, even if the other side does not cooperate. */
export function endWith(socket: Duplex, refusal: string): void {
  socket.end(refusal);
  // Destroys the socket if the other side does not close its half of the connection.
  const timer = setTimeout(() => socket.destroy(), REFUSAL_MS);
  socket.once('close', () => clearTimeout(timer));
  // Discard further input. A paused socket would not notice that the other side has closed.
  socket.resume();
}
