/** The login of all protocols: identifies a client, or decides with which error and after what delay to refuse it. */
import type { IncomingMessage } from 'node:http';
import { MerganserError } from '../../base/error.js';
import { type AccessControl, bearerOf, type Identity } from '../access/access-control.js';
import type { Permissions } from '../access/permissions.js';

export class RefusedLogin {
  readonly error: MerganserError;
  /** How long the front end must hold back its answer, because the client may be guessing. */
  readonly delayMs: number;

  constructor(error: MerganserError, delayMs: number) {
    this.error = error;
    this.delayMs = delayMs;
  }
}

interface Attempt {
  readonly from: string | undefined;
  readonly offered: 'token' | 'secret' | 'nothing';
  /** The administrative action that was attempted, for the log. */
  readonly action?: string | undefined;
}

export class Login {
  readonly #access: AccessControl;
  readonly #unavailable: () => MerganserError | undefined;

  /** @param unavailable returns the reason why the node serves no clients, if there is one */
  constructor(access: AccessControl, unavailable: () => MerganserError | undefined) {
    this.#access = access;
    this.#unavailable = unavailable;
  }

  withToken(token: string | undefined, from: string | undefined): Identity | RefusedLogin {
    try {
      return this.#access.identify(token);
    } catch (error) {
      return this.refuse(error, { from, offered: token === undefined ? 'nothing' : 'token' });
    }
  }

  withHeaders(request: IncomingMessage): Permissions | RefusedLogin {
    try {
      return this.#access.identifyRequest(request);
    } catch (error) {
      return this.refuseRequest(error, request);
    }
  }

  refuseRequest(error: unknown, request: IncomingMessage, action?: string): RefusedLogin {
    const { authorization } = request.headers;
    const kind = bearerOf(authorization) === undefined ? 'secret' : 'token';
    return this.refuse(error, {
      from: this.#access.addressOf(request),
      offered: authorization === undefined ? 'nothing' : kind,
      action,
    });
  }

  /** Counts a failed attempt. */
  refuse(error: unknown, { from = '', offered, action }: Attempt): RefusedLogin {
    const wrong =
      error instanceof MerganserError
        ? error
        : new MerganserError('NOT_AUTHENTICATED', 'the credentials cannot be verified');
    // A node that does not serve may not have received the token yet, so it reports its own state. It accepts known
    // tokens, so this answer too reveals a wrong guess, and is delayed.
    const reason = (offered === 'token' ? this.#unavailable() : undefined) ?? wrong;
    const delayMs = this.#access.failures.noteFailure(from, reason.code, action);
    return new RefusedLogin(reason, offered === 'nothing' ? 0 : delayMs);
  }
}
