/** Answers HTTP requests whose credentials are missing, wrong or not sufficient. */
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { MerganserError } from '../../base/error.js';
import type { AccessControl } from '../access/access-control.js';
import type { NodeLog } from '../runtime/log.js';
import { administrativeAction, auditRefusal } from './audit.js';
import { sendError, sendProblem } from './problem.js';
import { closeWhenIdle } from './refuse-connection.js';
import type { Login, RefusedLogin } from '../service/login.js';
import type { Timers } from '../runtime/timers.js';

interface Guards {
  readonly access: AccessControl;
  readonly login: Login;
  readonly log: NodeLog;
}

export function sendRefusedLogin(response: ServerResponse, { error, delayMs }: RefusedLogin, timers: Timers): void {
  // Shorten the timeouts of the connection, so that a refused client cannot keep it open for long.
  closeWhenIdle(response);
  timers.after(delayMs, () => {
    if (error.code !== 'NOT_AUTHENTICATED') return sendError(response, error);
    sendProblem(response.setHeader('www-authenticate', 'Bearer'), error.code, 401, error.message);
  });
}

/** Refuses an operator: with 403 if the credentials lack a permission, and else as a failed login. */
export function refuseCredentials(
  request: IncomingMessage,
  response: ServerResponse,
  error: MerganserError,
  { access, login, log }: Guards,
): void {
  const action = administrativeAction(request.method, request.url);
  if (error.code !== 'NOT_ALLOWED')
    return sendRefusedLogin(response, login.refuseRequest(error, request, action), access.timers);
  closeWhenIdle(response);
  if (action !== undefined) auditRefusal(access, log, request, action);
  sendProblem(response, error.code, 403, error.message);
}
