/** Sends refusals on raw sockets, and limits how long a refused client keeps its connection. */
import type { ServerResponse } from 'node:http';
import type { Duplex } from 'node:stream';
import { CERTIFICATE_STATUS, TLS_REQUIRED_STATUS } from '../../base/handshake-failure.js';
import type { ErrorCode } from '../../base/error.js';
import { problemText } from './problem.js';

/** How long a client may take to read a refusal. */
const REFUSAL_MS = 2_000;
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

/**
 * Limits how long a refused request keeps its connection. After the response, the idle timeout becomes short. If the
 * body is still arriving after REFUSAL_MS, the connection is destroyed, because Node.js would read it for hours.
 */
export function closeWhenIdle(response: ServerResponse): void {
  const { req: request } = response;
  const { socket } = request;
  response.once('close', () => {
    socket.setTimeout(IDLE_AFTER_REFUSAL_MS);
    if (!request.complete)
      setTimeout(() => {
        if (!request.complete) socket.destroy();
      }, REFUSAL_MS).unref();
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
