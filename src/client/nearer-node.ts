/**
 * Finds a node that is much nearer than the current one. In this way, a client returns to its own region after that
 * region has recovered from a failure. The nearer node must answer first in two searches in a row, so that a short
 * delay of the current node has no effect.
 *
 * Cost: a connection to each address, 15 seconds after the client has connected and then at intervals that double up to
 * ten minutes.
 */
import { MAX_TIMER_MS } from '../base/limits.js';
import type { Settings } from './connect-options.js';
import { Dial } from './dial.js';
import type { Socket } from './socket.js';

/**
 * Head start of the current node. A node's first message arrives after three or four round trips, so another node
 * must be nearer by at least five milliseconds.
 */
const HEAD_START_MS = 20;
/** The longest interval between two searches, as a multiple of the first one. */
const MAX_FACTOR = 40;

export class NearerNode {
  readonly #urls: readonly string[];
  readonly #settings: Settings;
  readonly #onFound: (url: string, socket: Socket) => void;
  #timer: ReturnType<typeof setTimeout> | undefined;
  #dial: Dial | undefined;
  /** The URL of the node that the client uses. */
  #current = '';
  /** The address that answered first in the last search. */
  #fastest = '';
  /** The interval before the next search, as a multiple of the first one. */
  #factor = 1;

  /** @param onFound receives the open connection to a nearer node. No further search is scheduled then */
  constructor(urls: readonly string[], settings: Settings, onFound: (url: string, socket: Socket) => void) {
    this.#urls = urls;
    this.#settings = settings;
    this.#onFound = onFound;
  }

  /** Starts the periodic searches. Called whenever a node accepts the session. @param current the URL of that node */
  start(current: string): void {
    this.#current = this.#fastest = current;
    this.#factor = 1;
    this.scheduleSearch();
  }

  stop(): void {
    clearTimeout(this.#timer);
    this.#dial?.stop();
  }

  /** Schedules the next search. The connection also calls this if moving the session to a found node has failed. */
  scheduleSearch(): void {
    // The option `recheck` is the first interval in milliseconds. Infinity disables the searches.
    const { recheck } = this.#settings;
    if (this.#urls.length === 1 || recheck === Number.POSITIVE_INFINITY) return;
    // Add jitter, so that the clients of a recovered region do not all return at the same moment.
    const pause = recheck * this.#factor * (0.5 + Math.random());
    this.#factor = Math.min(2 * this.#factor, MAX_FACTOR);
    this.#timer = setTimeout(() => this.#search(), Math.min(pause, MAX_TIMER_MS));
  }

  /** Races connections to all URLs (dial.ts), with a head start for the current node. */
  #search(): void {
    const headStart = { url: this.#current, ms: HEAD_START_MS };
    const searchLater = (): void => this.scheduleSearch();
    const found = (url: string, socket: Socket): void => {
      // Another node has won this race and the previous one.
      const isConfirmed = url !== this.#current && url === this.#fastest;
      // The winner has changed, so reset the interval to confirm the new winner soon.
      if (url !== this.#fastest) this.#factor = 1;
      this.#fastest = url;
      if (isConfirmed) return this.#onFound(url, socket);
      socket.close();
      this.scheduleSearch();
    };
    this.#dial = new Dial(this.#urls, this.#settings, headStart, { found, failed: searchLater });
  }
}
