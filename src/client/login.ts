/**
 * Follows the token function of a client: renews its token, and notices a login, a logout or another user. The database
 * loads this file only for such a client.
 *
 * Invariant: a session belongs to one user. Every token passes `#adopt` before a node sees it, and that of another user
 * first resets the session. The client decides this itself, because the node of the next connection may not know the
 * session, and would execute its queued writes.
 */
import { backoff } from '../base/backoff.js';
import { MerganserError } from '../base/error.js';
import { MAX_TIMER_MS } from '../base/limits.js';
import { MAX_ACCESS_TOKEN_BYTES } from '../protocol/request.js';
import { type CallOptions, isFulfilledWithin, limitCall } from './call-options.js';
import type { Settings } from './connect-options.js';
import type { Connection } from './connection.js';
import type { Session } from './session.js';
import { type Token, type TokenUser, userOf } from './token-user.js';
import type { UserState } from './user-state.js';
import { utf8 } from '../base/text.js';

/** The public members of the database that a login uses. */
interface Database {
  status(): { readonly state: 'connecting' | 'connected' | 'signed-out' | 'closed'; readonly connected: unknown };
  on(name: 'connected' | 'disconnected' | 'closed', listener: () => void): unknown;
}

export interface LoginHost {
  /** Both are replaced if the cluster has partitions. The session then has `parts`. */
  session(): Session & { parts?(): Session[] };
  connection(): Connection;
  userChanged(user: string | null): void;
  report(error: MerganserError): void;
}

/** A function that returns the same token again is asked ever more often until the expiry, but not faster than this. */
const MIN_DELAY_MS = 250;
/** The longest interval at which a signed-out client asks, to notice a login in another tab. */
const MAX_POLL_MS = 30_000;
/** How long a token without an expiry outlives a `null` of the function. */
const MAX_DOUBT_MS = 300_000;
/** How long a change of the user waits for the answers to writes in flight. */
const DRAIN_MS = 1000;
/** So many failures in a row are reported. */
const REPORTED_FAILURES = 3;
/** The characters of stored tokens and of JWTs. */
const TOKEN = /^[\w.-]+$/;

export class Login {
  readonly #db: Database;
  readonly #settings: Settings;
  readonly #host: LoginHost;
  readonly #state: UserState;
  /** The calls of `reauthenticate` that wait for a node's verdict. */
  readonly #waiters = new Set<(error?: unknown) => void>();
  /** Null if signed out; undefined before the first token. */
  #user: TokenUser | null | undefined;
  #token: Token;
  /** The newest call of the function. Earlier ones take its result, because theirs may be of a former user. */
  #latest: Promise<Token> | undefined;
  /** The first call of the function, and the user whom it has named. The first calls of the client are that user's. */
  #firstCall: Promise<unknown> | undefined;
  #firstId: string | undefined;
  /** The token for the next connection. */
  #prepared: Promise<Token> | undefined;
  /** By `performance.now()`. Defined if the node of the open connection takes a renewal. */
  #expiresAt: number | undefined;
  #timer: ReturnType<typeof setTimeout> | undefined;
  /** The expiry of the accepted token, by a clock that keeps running while the machine sleeps. */
  #validUntil = 0;
  /** Whether the function has last returned null, and the client has kept its token. */
  #isInDoubt = false;
  #polls = 0;
  /** Since a node last accepted a token. */
  #failures = 0;
  #wasRefused = false;

  constructor(db: Database, settings: Settings, host: LoginHost) {
    if (typeof settings.token !== 'function')
      throw new MerganserError('BAD_ARGUMENT', 'reauthenticate needs a function as the option token');
    this.#db = db;
    this.#settings = settings;
    this.#state = settings.user;
    this.#host = host;
    db.on('connected', () => {
      if (this.#isInDoubt) this.#schedule();
      else if (this.#expiresAt === undefined) this.#validUntil = Number.POSITIVE_INFINITY;
      this.#accepted();
    });
    db.on('disconnected', () => {
      this.#stopRenewal();
      if (this.#isInDoubt) this.#schedule();
    });
    db.on('closed', () => {
      this.#stopRenewal();
      this.#settle(this.#state.problem);
    });
  }

  /** Asks while the client dials, so that the user of queued calls is known even if no node answers. */
  prepare(): void {
    const prepared = (this.#prepared ??= this.#ask());
    prepared.catch(() => this.#prepared === prepared && (this.#prepared = undefined));
  }

  /** The token for a HELLO. If the user has changed, the connection is replaced before this resolves. */
  async token(): Promise<string | undefined> {
    const token = this.#prepared ?? this.#ask();
    this.#prepared = undefined;
    return (await token) ?? undefined;
  }

  reauthenticate({ timeout = this.#settings.connectTimeout, signal }: CallOptions = {}): Promise<void> {
    if (this.#db.status().state === 'closed') throw (this.#state.problem as MerganserError).withNewStack();
    this.#hold();
    this.#state.refusal = undefined;
    this.#polls = 0;
    this.#prepared = undefined;
    this.prepare();
    this.#host.connection().start();
    return new Promise((resolve, reject) => {
      let cancelLimits: (() => void) | undefined = undefined;
      const settle = (error?: unknown): void => {
        this.#waiters.delete(settle);
        cancelLimits?.();
        if (error === undefined) resolve();
        else reject(error);
      };
      this.#waiters.add(settle);
      const message = `after ${timeout} ms no node has accepted a token; the client keeps trying`;
      cancelLimits = limitCall({ timeout, signal }, () => settle(new MerganserError('TIMEOUT', message)), settle);
    });
  }

  /** Called when the node has accepted a token that expires. */
  expires(leftMs: number): void {
    this.#expiresAt = performance.now() + leftMs;
    this.#validUntil = Date.now() + leftMs;
    this.#user = this.#userOf(this.#token);
    this.#accepted();
    this.#schedule();
  }

  /** Called when a node has refused or ended the token. */
  refused(error: MerganserError): void {
    this.#wasRefused = true;
    this.#validUntil = 0;
    this.#noteFailure(error);
    // Otherwise the verdict concerns the previous token.
    if (!this.#state.isHeld) this.#settle(error);
  }

  #ask(): Promise<Token> {
    const isLatest = (): boolean => this.#latest === asking;
    const call = this.#state.isHeld ? this.#limited(this.#callFunction()) : this.#callFunction();
    const firstCall = (this.#firstCall ??= call
      .then((token) => (this.#firstId = this.#userOf(token)?.id))
      .catch(() => undefined));
    const asking: Promise<Token> = call.then(
      async (token) => {
        if (isLatest() && this.#db.status().state !== 'closed' && this.#mayBeOffline(token)) {
          this.#isInDoubt = true;
          if (this.#validUntil === Number.POSITIVE_INFINITY) this.#validUntil = Date.now() + MAX_DOUBT_MS;
          this.#schedule();
          return this.#token;
        }
        if (this.#user === undefined && this.#state.isHeld) await isFulfilledWithin({ timeout: DRAIN_MS }, firstCall);
        if (isLatest() && this.#isOtherUser(this.#userOf(token))) await this.#drain();
        if (!isLatest()) return this.#latest;
        if (this.#db.status().state !== 'closed') this.#adopt(token);
        return token;
      },
      (cause: unknown) => (isLatest() ? this.#fail(cause) : this.#latest),
    );
    return (this.#latest = asking);
  }

  /** A function that never answers must not hold the client for ever. */
  #limited(call: Promise<Token>): Promise<Token> {
    return new Promise((resolve, reject) => {
      const fail = (ms: number): void => reject(new Error(`it has not answered within ${ms} ms`));
      void call.then(resolve, reject).then(limitCall({ timeout: this.#settings.connectTimeout }, fail, reject));
    });
  }

  async #callFunction(): Promise<Token> {
    const token = await (this.#settings.token as () => unknown)();
    // A node without a secret needs no token. Otherwise an error page must not count as another user.
    const needsToken = this.#user === null || Boolean(this.#user?.id);
    if (token === null || (token === undefined && !needsToken)) return token;
    if (typeof token !== 'string') throw new TypeError('it returned no string');
    // The node would answer MALFORMED_MESSAGE, which ends the client.
    if (utf8(token).length > MAX_ACCESS_TOKEN_BYTES)
      throw new TypeError(`it returned more than ${MAX_ACCESS_TOKEN_BYTES} bytes`);
    const text = token.trim();
    if (needsToken && !(TOKEN.test(text) && (this.#user === null || this.#userOf(text)?.id)))
      throw new TypeError('it returned no token');
    return text;
  }

  #userOf(token: Token): TokenUser | null {
    return userOf(token, this.#settings.sameIssuers);
  }

  /** Login libraries return null while they are offline, so only `reauthenticate` ends a token before its time. */
  #mayBeOffline(token: Token): boolean {
    return token === null && !this.#state.isHeld && Boolean(this.#user?.id) && Date.now() < this.#validUntil;
  }

  #isOtherUser(next: TokenUser | null): boolean {
    const user = this.#user;
    if (next === null || user === null) return next !== user;
    const isAnnounced = this.#state.isHeld === true;
    if (user === undefined || user.id === '') return isAnnounced && next.id !== this.#firstId;
    // A login service may give each stored token a new name. The node decides whether it succeeds the present one.
    const maySucceed = this.#expiresAt !== undefined || this.#db.status().connected === undefined;
    return next.id !== user.id && (isAnnounced || !maySucceed || user.isJwt || next.isJwt);
  }

  #adopt(token: Token): void {
    const [state, user] = [this.#state, this.#userOf(token)];
    const [isOtherUser, isSameToken, wasHeld] = [this.#isOtherUser(user), token === this.#token, state.isHeld];
    const isConnected = this.#db.status().state === 'connected';
    this.#token = token;
    this.#isInDoubt = false;
    state.isHeld = false;
    if (isOtherUser || user === null) return this.#changeUser(user);
    const isFirst = !isConnected && !this.#user?.id && user.name !== state.name;
    if (isConnected) this.#prepared = undefined;
    else this.#user = user;
    state.name = user.name;
    // The node executes later calls only after it has accepted the renewal. A stored token may get no answer.
    if (this.#expiresAt !== undefined && (user.isJwt || !wasHeld)) this.#host.session().renew(token as string);
    else if (wasHeld && isConnected && isSameToken) this.#settle();
    else if (wasHeld) this.#reconnect();
    if (wasHeld) this.#flush();
    if (isFirst) this.#host.userChanged(user.name);
  }

  #changeUser(user: TokenUser | null): void {
    const [state, session, former] = [this.#state, this.#host.session(), this.#user];
    const message = user === null ? 'nobody is signed in' : 'the user has changed';
    const error = new MerganserError('NOT_AUTHENTICATED', message);
    session.sendBye();
    this.#host.connection().suspend(message);
    this.#stopRenewal();
    this.#validUntil = 0;
    // The only calls of a signed-out client are those since `reauthenticate`, which are meant for the next user.
    if (former !== null || user === null) session.reset((state.lastChange = error));
    this.#user = user;
    this.#prepared = undefined;
    state.name = user && user.name;
    state.refusal = user === null ? error : undefined;
    if (user === null) this.#schedule();
    else this.#reconnect();
    if (user !== former) {
      this.#dropValues(state.refusal);
      this.#host.userChanged(state.name);
    }
    if (user === null) this.#settle();
  }

  #reconnect(): void {
    this.#prepared = Promise.resolve(this.#token);
    this.#host.connection().suspend('the token has changed');
    this.#host.connection().connect();
  }

  #fail(cause: unknown): never {
    const error = new MerganserError('NOT_AUTHENTICATED', `the function for the access token failed: ${String(cause)}`);
    if (this.#db.status().state === 'closed') throw error;
    const state = this.#state;
    this.#settle(error);
    if (this.#user === null) this.#adopt(null);
    else if (state.isHeld && this.#db.status().state === 'connected') {
      // The user is unknown, so the connection of the previous one must not go on.
      this.#host.connection().suspend(error.message);
      this.#host.connection().connect();
    } else this.#schedule();
    if (state.isHeld) this.#dropValues(error);
    this.#noteFailure(error);
    throw error;
  }

  /** Sends the calls so far, and holds back later ones. */
  #hold(): void {
    this.#flush();
    this.#state.isHeld = true;
  }

  #flush(): void {
    for (const session of this.#sessions()) session.flush();
  }

  async #drain(): Promise<void> {
    this.#state.isHeld = true;
    if (this.#db.status().state !== 'connected') return;
    const calls = this.#sessions().flatMap((session) => session.all());
    const answers = calls.flatMap((call) => (call.kind === 'write' && call.sent ? [call.promise] : []));
    await isFulfilledWithin({ timeout: DRAIN_MS }, Promise.allSettled(answers));
  }

  #sessions(): Session[] {
    const session = this.#host.session();
    return session.parts?.() ?? [session];
  }

  /** Plans the next poll, or the renewal: when a third of the time is left, and at most a minute. */
  #schedule(): void {
    const isPolling = this.#user === null || this.#isInDoubt;
    if (!isPolling && this.#expiresAt === undefined) return;
    const leftMs = (this.#expiresAt ?? 0) - performance.now();
    const maxPollMs = this.#isInDoubt ? Math.min(MAX_POLL_MS, (this.#validUntil - Date.now()) / 2) : MAX_POLL_MS;
    const delayMs = isPolling ? backoff(this.#polls++, MIN_DELAY_MS, maxPollMs) : leftMs - Math.min(leftMs / 3, 60_000);
    const ask = (): void => void this.#ask().catch(() => undefined);
    clearTimeout(this.#timer);
    this.#timer = setTimeout(ask, Math.min(MAX_TIMER_MS, Math.max(MIN_DELAY_MS, delayMs)));
  }

  #stopRenewal(): void {
    clearTimeout(this.#timer);
    this.#expiresAt = undefined;
  }

  #accepted(): void {
    this.#failures = this.#polls = 0;
    this.#wasRefused = false;
    if (this.#state.isHeld) return;
    this.#prepared = undefined;
    this.#settle();
  }

  #noteFailure(error: MerganserError): void {
    if (++this.#failures === REPORTED_FAILURES) this.#host.report(error);
    if (this.#failures >= REPORTED_FAILURES && this.#wasRefused && !this.#state.problem) this.#dropValues(error);
  }

  #dropValues(problem: MerganserError | undefined): void {
    this.#state.problem = problem;
    for (const listener of this.#state.listeners) listener(false);
  }

  #settle(error?: MerganserError): void {
    for (const settle of this.#waiters) settle(error);
  }
}
