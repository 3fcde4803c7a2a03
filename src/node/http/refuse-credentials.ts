/** Answers HTTP requests whose credentials are missing, wrong or not sufficient. */
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { MerganserError } from '../../base/error.js';
import { type AccessControl, bearerOf } from '../access/access-control.js';
import type { NodeLog } from '../runtime/log.js';
import { administrativeAction, auditRefusal } from './audit.js';
import { sendError, sendProblem } from './problem.js';
import { closeWhenIdle } from './refuse-connection.js';

/**
 * Answers with 403 if the credentials lack a permission, and with 401 if they are wrong or missing. The answer to wrong
 * credentials is delayed, longer after each attempt, because the client may be guessing them.
 * @param unavailable set while the node serves no clients. An unknown token gets this error instead of 401, because the
 * token may be valid and not have replicated to this node yet
 */
export function refuseCredentials(
  request: IncomingMessage,
  response: ServerResponse,
  { code, message }: MerganserError,
  { access, log }: { readonly access: AccessControl; readonly log: NodeLog },
  unavailable?: MerganserError,
): void {
  // The name of the request in the audit log; undefined unless it is an administrative request.
  const action = administrativeAction(request.method, request.url);
  // Shorten the timeouts of the connection, so that a refused client cannot keep it open for long.
  closeWhenIdle(response);
  const hasToken = bearerOf(request.headers.authorization) !== undefined;
  // `noteFailure` counts the failed attempt for the client's address, and returns the delay for the answer.
  if (code === 'NOT_AUTHENTICATED' && hasToken && unavailable !== undefined) {
    const delayMs = access.failures.noteFailure(request.socket.remoteAddress ?? '', unavailable.code, action);
    access.timers.after(delayMs, () => sendError(response, unavailable));
  } else if (code === 'NOT_AUTHENTICATED') {
    const delayMs = access.failures.noteFailure(request.socket.remoteAddress ?? '', code, action);
    response.setHeader('www-authenticate', 'Bearer');
    const hasCredentials = request.headers.authorization !== undefined;
    access.timers.after(hasCredentials ? delayMs : 0, () => sendProblem(response, code, 401, message));
  } else {
    // The credentials are valid, but lack a permission.
    if (action !== undefined) auditRefusal(access, log, request, action);
    sendProblem(response, code, 403, message);
  }
}
