/**
 * Finds a node that is much nearer than the current one, and moves there. So a client returns to its region after that
 * region has recovered from a failure. The nearer node must answer first in two searches in a row, so that a short
 * delay of the current node has no effect.
 *
 * Cost: a connection to each address, 15 seconds after the client has connected and then at intervals that double up to
 * ten minutes.
 */
import { MAX_TIMER_MS } from '../base/limits.js';
import type { Settings } from './connect-options.js';
import { Dial } from './dial.js';
import type { Session } from './session.js';
import type { Socket } from './socket.js';
import { readGreeting } from '../protocol/answer.js';
import { isFulfilledWithin } from './call-options.js';

/**
 * Head start of the current node. A node's first message arrives after three or four round trips, so another node
 * must be nearer by at least five milliseconds.
 */
const HEAD_START_MS = 20;
/** The longest interval between two searches, as a multiple of the first one. */
const MAX_FACTOR = 40;

/** How long each probe of a nearer node may take, including the wait for the calls in flight. */
const MOVE_TIMEOUT_MS = 1_000;

export interface MovingConnection {
  /** The access token for a HELLO. */
  token(): Promise<string | undefined>;
  /** The socket on which a node has accepted the session, if there is one. */
  socket(): Socket | undefined;
  /** Leaves the present node for one that has answered a probe on this socket. */
  moveTo(url: string, socket: Socket): void;
}

/** Runs searches at intervals that double. */
export class SearchTimer {
  readonly #firstMs: number;
  readonly #search: () => void;
  #timer: ReturnType<typeof setTimeout> | undefined;
  /** The interval before the next search, as a multiple of the first one. */
  #factor = 1;

  /** @param firstMs the option `recheck`. Infinity disables the searches */
  constructor(firstMs: number, search: () => void) {
    this.#firstMs = firstMs;
    this.#search = search;
  }

  schedule(): void {
    this.stop();
    if (this.#firstMs === Number.POSITIVE_INFINITY) return;
    // Add jitter, so that the clients of a recovered region do not all return at the same moment.
    const pause = this.#firstMs * this.#factor * (0.5 + Math.random());
    this.#factor = Math.min(2 * this.#factor, MAX_FACTOR);
    this.#timer = setTimeout(this.#search, Math.min(pause, MAX_TIMER_MS));
  }

  /** Lets `schedule` begin with the first interval again. */
  reset(): void {
    this.#factor = 1;
  }

  stop(): void {
    clearTimeout(this.#timer);
  }
}

/**
 * Probes twice. The session keeps running during the first probe, so a nearer node that is cut off from the others
 * delays no call. The second probe pauses the session, to confirm that the node has the very last writes too.
 */
export async function isReadyForMove(
  probe: (pausesSession: boolean) => Promise<unknown>,
  isCurrent: () => boolean,
): Promise<boolean> {
  const succeeds = async (pausesSession: boolean): Promise<boolean> =>
    isCurrent() && isFulfilledWithin({ timeout: MOVE_TIMEOUT_MS }, probe(pausesSession));
  return (await succeeds(/* pausesSession */ false)) && succeeds(/* pausesSession */ true);
}

export class NearerNode {
  readonly #urls: readonly string[];
  readonly #settings: Settings;
  readonly #session: Session;
  readonly #connection: MovingConnection;
  readonly #timer: SearchTimer;
  #dial: Dial | undefined;
  /** The URL of the node that the client uses. */
  #current = '';
  /** The address that answered first in the last search. */
  #fastest = '';

  constructor(urls: readonly string[], settings: Settings, session: Session, connection: MovingConnection) {
    this.#urls = urls;
    this.#settings = settings;
    this.#session = session;
    this.#connection = connection;
    this.#timer = new SearchTimer(urls.length === 1 ? Number.POSITIVE_INFINITY : settings.recheck, () =>
      this.#search(),
    );
  }

  /** Starts the periodic searches. Called whenever a node accepts the session. @param current the URL of that node */
  start(current: string): void {
    // While a page loads this code, its connection can end or be replaced.
    this.stop();
    if (this.#connection.socket() === undefined) return;
    this.#current = this.#fastest = current;
    this.#timer.reset();
    this.#timer.schedule();
  }

  stop(): void {
    this.#timer.stop();
    this.#dial?.stop();
  }

  /** Races connections to all URLs (dial.ts), with a head start for the current node. */
  #search(): void {
    const headStart = { url: this.#current, ms: HEAD_START_MS };
    const searchLater = (): void => this.#timer.schedule();
    const found = (url: string, socket: Socket): void => {
      // Another node has won this race and the previous one.
      const isConfirmed = url !== this.#current && url === this.#fastest;
      // The winner has changed, so reset the interval to confirm the new winner soon.
      if (url !== this.#fastest) this.#timer.reset();
      this.#fastest = url;
      if (isConfirmed) return void this.#moveTo(url, socket);
      socket.close();
      this.#timer.schedule();
    };
    this.#dial = new Dial(this.#urls, this.#settings, headStart, { found, failed: searchLater });
  }

  /** Moves the session to a nearer node, if that node has all the data that the client may have seen so far. */
  async #moveTo(url: string, socket: Socket): Promise<void> {
    const oldSocket = this.#connection.socket();
    // The connection may end or be replaced during an `await`.
    const isCurrent = (): boolean => oldSocket !== undefined && this.#connection.socket() === oldSocket;
    const token = this.#connection.token();
    const probe = (pausesSession: boolean): Promise<void> => this.#probe(socket, token, pausesSession);
    if ((await isReadyForMove(probe, isCurrent)) && isCurrent()) return this.#connection.moveTo(url, socket);
    // The move has failed, so the session stays at its node.
    socket.abandon();
    if (!isCurrent()) return;
    this.#session.unpause();
    this.#timer.schedule();
  }

  /**
   * Sends a probe: a HELLO that opens no session. It carries a session token, which stands for the data that the
   * current node shows. Resolves once the probed node has accepted the access token and has that data. Otherwise the
   * promise rejects or never settles, so the caller must apply a timeout.
   */
  async #probe(socket: Socket, token: Promise<string | undefined>, pausesSession: boolean): Promise<void> {
    const [sessionToken, accessToken] = await Promise.all([this.#session.prepareMove(pausesSession), token]);
    return new Promise((resolve, reject) => {
      // There is no token if the session cannot move now, for example because it contributes to a gauge.
      if (sessionToken === undefined) return reject();
      // `readGreeting` returns the node's error, or undefined if the node is ready.
      socket.events = { received: (bytes) => (readGreeting(bytes) ? reject() : resolve()), closed: reject };
      socket.send(this.#session.hello(accessToken, sessionToken));
    });
  }
}
