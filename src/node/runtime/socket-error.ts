/**
 * Translates errors of the WebSocket library into error codes. If a message is too large or malformed, the library
 * closes the connection by itself, before the node receives any part of the message.
 */
import type { ErrorCode } from '../../base/error.js';
import type { NodeLog } from './log.js';

export interface SocketError {
  readonly error: string;
  /** Absent for a network error, as opposed to a violation of the protocol. */
  readonly code?: ErrorCode;
}

export function socketError(error: Error & { readonly code?: string }): SocketError {
  const { message, code } = error;
  if (code === 'WS_ERR_UNSUPPORTED_MESSAGE_LENGTH') return { error: message, code: 'MESSAGE_TOO_LARGE' };
  if (code?.startsWith('WS_ERR_') === true) return { error: message, code: 'MALFORMED_MESSAGE' };
  return { error: message };
}

/**
 * Logs why a connection failed. Errors of unauthenticated clients get the debug level, so they cannot flood the log.
 * @param isAccepted whether the node has accepted the credentials of the client
 */
export function logSocketError(
  log: NodeLog,
  isAccepted: boolean,
  context: object,
  error: Error,
  message: string,
): void {
  log[isAccepted ? 'warn' : 'debug']({ ...context, ...socketError(error) }, message);
}
