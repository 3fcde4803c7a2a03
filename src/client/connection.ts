/**
 * Keeps a session connected. When an attempt fails, or the connection ends or falls silent (heartbeat.ts), the client
 * tries again after a pause. It gives up only after a permanent error, which no retry can fix.
 *
 * The session (session.ts) owns the calls and the content of the messages; this class owns the socket. The handshake:
 *
 *   1. `Dial` tries the URLs until a node sends its greeting. `#useSocket` adopts that socket.
 *   2. `#attach` hands the socket to the session, which sends HELLO with the *access token*, the client's credentials.
 *   3. The node sends a welcome or an error. The session reports that by calling `welcomed` or `refused`.
 *
 * If a node with a much lower latency answers (nearer-node.ts), the session *moves* there between two calls. It leaves
 * its node only after a *probe* has shown that the nearer node accepts the access token, and has the same data. It
 * also moves if only another node can confirm its `durable` writes (confirming-node.ts).
 */
import { clearTimeout, setTimeout } from './real-time.js';
import { MerganserError } from '../base/error.js';
import { IN_PAGE } from '../base/in-page.js';
import { maskedAddress } from '../base/masked-address.js';
import { readNodeMessage, type Welcome } from '../protocol/answer.js';
import { backoffMs } from './backoff.js';
import type { Settings } from './connect-options.js';
import { ConfirmingNode } from './confirming-node.js';
import { Dial } from './dial.js';
import { Heartbeat } from './heartbeat.js';
import { type MovingConnection, NearerNode } from './nearer-node.js';
import type { Session } from './session.js';
import type { Socket } from './socket.js';
import { watchPageCache } from './page-cache.js';

export interface ConnectionEvents {
  /** @param missing number of acknowledged writes of this session that the node lacks */
  connected(url: string, welcome: Welcome, missing: number): void;
  disconnected(reason: string): void;
  reconnecting(url: string, attempt: number, delayMs: number): void;
  started(): unknown;
  /** The access token for a HELLO. */
  token(): Promise<string | undefined>;
  /** A node has refused a token of the function `token`. The attempts continue. */
  tokenRefused(error: MerganserError): void;
  /** Called when no further attempt is made. */
  failed(error: MerganserError): unknown;
}

/**
 * The states of the connection:
 *
 *   new        the client has not been used yet
 *   dialling   looks for a node that answers (dial.ts)
 *   greeted    has an open socket on which a node has sent its greeting, and sends HELLO
 *   accepted   the node has welcomed the session. Requests are sent only in this state
 *   pausing    waits for the next attempt, or after `suspend` for `connect`
 *   stopped    closed for good
 */
type State = 'new' | 'dialling' | 'greeted' | 'accepted' | 'pausing' | 'stopped';

/** Permanent errors: if a node closes the connection with one of them, the client ends without a retry. */
const FATAL_SESSION_CODES: ReadonlySet<string> = new Set([
  'UNSUPPORTED_VERSION',
  'SESSION_TAKEN',
  'MALFORMED_MESSAGE',
  'MESSAGE_TOO_LARGE',
  'BAD_ARGUMENT',
  'NOT_ALLOWED',
  'UNKNOWN_TYPE',
]);

/** Permanent errors of dialling: if every URL fails with one of them, the client ends without a retry. */
const FATAL_DIAL_CODES: ReadonlySet<string> = new Set(['ORIGIN_REFUSED', 'HOST_REFUSED', 'BAD_ARGUMENT']);
/**
 * Replaces FATAL_DIAL_CODES for a client that has never been connected. Once a client has been connected, the three
 * additional errors count as transient, because a proxy can answer in place of the node for a while.
 */
const FATAL_FIRST_DIAL_CODES: ReadonlySet<string> = new Set([
  ...FATAL_DIAL_CODES,
  'NOT_A_NODE',
  // The browser build (`IN_PAGE`) omits these codes, because browsers do not reveal why a connection failed.
  ...(IN_PAGE ? [] : ['BAD_CERTIFICATE', 'TLS_REQUIRED']),
]);

/** After an interruption, the node that was used last is tried this long before the others. */
const HEAD_START_MS = 250;

/** Interval for checking whether a full socket has room again. */
const ROOM_CHECK_MS = 2;

export class Connection {
  readonly #urls: readonly string[];
  readonly #session: Session;
  readonly #settings: Settings;
  readonly #events: ConnectionEvents;
  readonly #heartbeat: Heartbeat;
  #nearer: NearerNode | undefined;
  #confirming: ConfirmingNode | undefined;
  #lacksRegions = false;
  #state: State = 'new';
  /** The search for a node, during the state `dialling`. */
  #dial: Dial | undefined;
  #socket: Socket | undefined;
  /** Parts of a large message that has not arrived completely. */
  #parts: Uint8Array[] = [];
  /** The URL of the current connection. While there is none: the URL that the next attempt tries first. */
  #url: string;
  /** The URL to fall back to. Cleared when the move succeeds or fails. */
  #urlBeforeMove: string | undefined;
  /** The furthest state ever reached. Decides whether `#url` gets a head start, and which errors are permanent. */
  #furthestState: 'new' | 'greeted' | 'accepted' = 'new';
  /** Number of failed attempts since a node last accepted the session. */
  #failures = 0;
  /**
   * Whether a connection has ended before its welcome. Its HELLO may still reach the node late and take over the
   * session, in which case the node closes this client's newer connection with SESSION_TAKEN.
   */
  #hasAbandonedHello = false;
  #retryTimer: ReturnType<typeof setTimeout> | undefined;
  #roomTimer: ReturnType<typeof setTimeout> | undefined;
  #unwatchPage: (() => void) | undefined;
  /** The reason why there is no connection, unless `#dial` has a newer one. */
  #problem = 'no attempt was made';
  /** Why the last attempt had no valid access token. The next attempt must not hide that while it is under way. */
  #tokenProblem: string | undefined;

  constructor(urls: readonly string[], session: Session, settings: Settings, events: ConnectionEvents) {
    this.#urls = urls;
    this.#url = urls[0] as string;
    this.#session = session;
    this.#settings = settings;
    this.#events = events;
    this.#heartbeat = new Heartbeat(settings.heartbeat, {
      ping: () => session.ping(),
      silent: (ms) => this.#abandon(`the node sent nothing for ${ms} ms`),
      isBusy: () => session.queuedCount > 0,
      buffered: () => this.#socket?.buffered ?? 0,
    });
  }

  /** The reason why there is no connection. */
  get lastProblem(): string {
    return this.#tokenProblem ?? this.#dial?.problems ?? this.#problem;
  }

  /** Begins to connect, unless the client was used before. */
  start(): void {
    if (this.#state !== 'new') return;
    this.#unwatchPage = watchPageCache((isCached) => (isCached ? this.suspend('the page was left') : this.connect()));
    this.#events.started();
    this.connect();
  }

  /** Disconnects, and makes no attempt until `connect`. */
  suspend(reason: string): void {
    if (this.#state === 'stopped') return;
    this.#dial?.stop();
    this.#dial = undefined;
    const socket = this.#socket;
    if (socket !== undefined) {
      socket.ignore();
      // Unlike `abandon`, this delivers a BYE.
      socket.close();
      this.#onClosed(reason, true);
    }
    clearTimeout(this.#retryTimer);
  }

  /** Finds a node: the nearest one at first, and the last one again after an interruption. */
  connect(): void {
    if (this.#state === 'stopped') return;
    this.#dial?.stop();
    this.#state = 'dialling';
    const headStart = this.#furthestState === 'new' ? undefined : { url: this.#url, ms: HEAD_START_MS };
    this.#dial = new Dial(this.#urls, this.#settings, headStart, {
      found: (url, socket) => this.#useSocket(url, socket),
      failed: (errors) => this.#onDialFailed(errors),
    });
  }

  /** Closes the connection for good. */
  stop(): void {
    this.#state = 'stopped';
    this.#unwatchPage?.();
    clearTimeout(this.#retryTimer);
    clearTimeout(this.#roomTimer);
    this.#nearer?.stop();
    this.#confirming?.stop();
    this.#heartbeat.stop();
    this.#dial?.stop();
    this.#socket?.close();
    this.#session.detach();
  }

  /** Backpressure: the session calls this when the socket's buffer is full, to retry the flush after a short delay. */
  waitForRoom(): void {
    this.#roomTimer ??= setTimeout(() => {
      this.#roomTimer = undefined;
      this.#session.flush();
    }, ROOM_CHECK_MS);
  }

  /** Called when the node has accepted the session. @param missing number of acknowledged writes that the node lacks */
  welcomed(welcome: Welcome, missing: number): void {
    this.#state = this.#furthestState = 'accepted';
    this.#failures = 0;
    this.#tokenProblem = undefined;
    this.#urlBeforeMove = undefined;
    this.#seekNearer();
    this.#seekConfirming();
    this.#events.connected(this.#url, welcome, missing);
  }

  /** Called with the error that a node sends before it closes the connection. Ends the client if it is permanent. */
  refused(error: MerganserError): void {
    this.#problem = `${error.code}: ${error.message}`;
    this.#tokenProblem = error.code === 'NOT_AUTHENTICATED' ? this.#problem : undefined;
    // During a move to a nearer node, no error is fatal, because the client can return to its former node.
    if (this.#urlBeforeMove !== undefined) return;
    // This client's own late HELLO may have caused SESSION_TAKEN, so ignore the error and reconnect. Do so only once:
    // two clones of a process share a session id, and would otherwise take the session from each other for ever.
    if (error.code === 'SESSION_TAKEN' && this.#hasAbandonedHello) return void (this.#hasAbandonedHello = false);
    // If the option `token` is a function, it may return a valid token next time.
    const isTokenRefusedForGood = error.code === 'NOT_AUTHENTICATED' && typeof this.#settings.token !== 'function';
    if (isTokenRefusedForGood || FATAL_SESSION_CODES.has(error.code)) this.#fail(error);
    else if (error.code === 'NOT_AUTHENTICATED') this.#events.tokenRefused(error);
  }

  #fail(error: MerganserError): void {
    if (this.#state === 'stopped') return;
    this.stop();
    this.#events.failed(error);
  }

  /** Adopts a socket on which a node has sent its greeting, and begins the handshake of the session. */
  #useSocket(url: string, socket: Socket): void {
    this.#dial = undefined;
    this.#problem = `${maskedAddress(url)} has not accepted the session yet`;
    this.#url = url;
    this.#state = 'greeted';
    if (this.#furthestState === 'new') this.#furthestState = 'greeted';
    this.#socket = socket;
    this.#parts = [];
    socket.events = {
      received: (bytes) => this.#onMessage(bytes),
      closed: (reason) => this.#onClosed(reason),
    };
    this.#heartbeat.start();
    void this.#attach(socket);
  }

  /** Starts the searches for a nearer node. */
  #seekNearer(): void {
    this.#nearer ??= new NearerNode(this.#urls, this.#settings, this.#session, this.#moving);
    this.#nearer.start(this.#url);
  }

  /** Called when a node reports the regions that it cannot reach, which it also does just before its welcome. */
  noteUnreachable(regions: readonly string[]): void {
    this.#lacksRegions = regions.length > 0;
    this.#seekConfirming();
  }

  #seekConfirming(): void {
    this.#confirming?.stop();
    if (!this.#lacksRegions || this.#state !== 'accepted') return;
    this.#confirming ??= new ConfirmingNode(this.#urls, this.#settings, this.#session, this.#moving);
    this.#confirming.start(this.#url);
  }

  readonly #moving: MovingConnection = {
    token: () => this.#events.token(),
    // Check the state, because `stop` keeps `#socket`.
    socket: () => (this.#state === 'accepted' ? this.#socket : undefined),
    moveTo: (url, socket) => {
      this.#nearer?.stop();
      this.#confirming?.stop();
      // Ignore the events of the old socket, so that closing it does not trigger a reconnect.
      this.#socket?.ignore();
      this.#socket?.close();
      this.#session.detach();
      this.#urlBeforeMove = this.#url;
      this.#useSocket(url, socket);
    },
  };

  /** Requests the access token from the application, and sends HELLO if the socket is still in use by then. */
  async #attach(socket: Socket): Promise<void> {
    try {
      const accessToken = await this.#events.token();
      if (this.#socket === socket && this.#state === 'greeted') this.#session.attach(socket, accessToken);
    } catch (error) {
      if (this.#socket !== socket) return;
      this.#tokenProblem = (error as Error).message;
      this.#abandon(this.#tokenProblem);
    }
  }

  /** Called when the attempts at all URLs have failed. Gives up if all errors are permanent, or else retries. */
  #onDialFailed(errors: readonly MerganserError[]): void {
    this.#tokenProblem = undefined;
    // Save the problems of `#dial` before dropping it.
    this.#problem = this.lastProblem;
    this.#dial = undefined;
    const permanentCodes = this.#furthestState === 'accepted' ? FATAL_DIAL_CODES : FATAL_FIRST_DIAL_CODES;
    const [first] = errors;
    if (first !== undefined && errors.every(({ code }) => permanentCodes.has(code)))
      this.#fail(new MerganserError(first.code, this.#problem));
    else this.#scheduleRetry();
  }

  #onMessage(bytes: Uint8Array): void {
    this.#heartbeat.noteReceived();
    if (this.#state === 'stopped') return;
    try {
      // Decodes the message, and passes its content to the session.
      readNodeMessage(bytes, this.#session, this.#parts);
      this.#session.noteReceived();
      if (this.#session.queuedCount + this.#session.subscriptionCount === 0) this.#heartbeat.noteIdle();
    } catch (error) {
      if (!(error instanceof MerganserError)) throw error;
      if (error.code === 'UNSUPPORTED_VERSION') this.refused(error);
      this.#abandon(`${error.code}: ${error.message}`);
    }
  }

  /** Abandons the connection without waiting for its end, because a browser's close handshake can take minutes. */
  #abandon(reason: string): void {
    const socket = this.#socket;
    if (socket === undefined) return;
    socket.ignore();
    socket.abandon(/* hasRequests */ true);
    this.#problem = reason;
    this.#onClosed(reason);
  }

  /** Cleans up after the connection has ended, chooses the URL to try first, and schedules the next attempt. */
  #onClosed(reason: string, isSuspended?: boolean): void {
    this.#heartbeat.stop();
    this.#nearer?.stop();
    this.#confirming?.stop();
    this.#socket = undefined;
    this.#session.detach();
    const urlBeforeMove = this.#urlBeforeMove;
    this.#urlBeforeMove = undefined;
    if (this.#state === 'accepted') this.#problem = reason;
    else {
      this.#hasAbandonedHello = true;
      // This node has not accepted the session, so prefer another: the node before the move, or else the next URL.
      this.#url = urlBeforeMove ?? (this.#urls[(this.#urls.indexOf(this.#url) + 1) % this.#urls.length] as string);
    }
    // The application still considers itself connected during a move, so a failed move counts as a disconnect too.
    const wasConnected = this.#state === 'accepted' || (this.#state === 'greeted' && urlBeforeMove !== undefined);
    if (isSuspended) this.#state = 'pausing';
    if (wasConnected) this.#events.disconnected(reason);
    if (!isSuspended) this.#scheduleRetry();
  }

  /** Schedules the next attempt, with exponential backoff. */
  #scheduleRetry(): void {
    if (this.#state === 'stopped') return;
    if (this.#state !== 'accepted') this.#failures += 1;
    this.#state = 'pausing';
    const delayMs = backoffMs(this.#failures);
    this.#retryTimer = setTimeout(() => this.connect(), delayMs);
    // Emit the event last, because a listener may close the client, which must cancel the timer above.
    this.#events.reconnecting(this.#url, this.#failures + 1, delayMs);
  }
}
