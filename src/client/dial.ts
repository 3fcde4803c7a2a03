/**
 * Finds the nearest node that serves this client: it tries all addresses at once, and uses the first one that sends a
 * greeting. Each address is retried on its own, so an address that hangs does not hold up the others. The search fails
 * once every address has failed at least once. If the session was at one of the addresses before, that address gets a
 * head start, because other nodes may not have the last writes of the session yet.
 *
 * Example: node A greets the client after 40 ms, B after 10 ms, and C does not answer. The client stays at B and closes
 * the other connections. When the connection to B breaks, the client tries B first, and A and C a moment later.
 *
 * The state of an address follows from two maps:
 *
 *   in neither          not tried yet
 *   in `#opening`       an attempt is in flight; if it is a retry, the address is in `#errors` too
 *   only in `#errors`   failed, and waiting for its retry
 *
 * IN_PAGE is true in the browser build, which cannot resolve host names and so uses only the given URLs.
 *
 * Source: RFC 8305 (Happy Eyeballs), with the node's greeting as the sign of success, because a hanging process still
 * accepts connections.
 */
import { MerganserError } from '../base/error.js';
import { IN_PAGE } from '../base/in-page.js';
import { maskedAddress, maskedReason } from '../base/masked-address.js';
import { NEXT_ADDRESS_MS } from '../base/name-lookup.js';
import { readGreeting } from '../protocol/answer.js';
import { backoffMs } from './backoff.js';
import type { Settings } from './connect-options.js';
import { openByName, withoutIpAddress } from './further-nodes.js';
import { loadPlatform, type Platform } from './platform.js';
import { Socket } from './socket.js';

/** Attempts end after this time even with a longer `connectTimeout`, because a proxy may never answer a handshake. */
const MAX_ATTEMPT_MS = 30_000;

export interface DialEvents {
  /** Passes on the connected socket after its greeting. */
  found(url: string, socket: Socket): void;
  /** No address has a node that serves this client. @param errors one per given address */
  failed(errors: readonly MerganserError[]): void;
}

/** The address that is tried first, and how many milliseconds before the others. */
export interface HeadStart {
  readonly url: string;
  readonly ms: number;
}

export class Dial {
  /**
   * The given URLs. If a host name resolves to several nodes, `#addFurther` adds an entry of the form `URL at IP` for
   * each further node (further-nodes.ts).
   */
  #urls: readonly string[];
  readonly #events: DialEvents;
  /** The attempts that are under way, by address. */
  readonly #opening = new Map<string, Socket>();
  /** The last error of each address that has failed. */
  readonly #errors = new Map<string, MerganserError>();
  readonly #timers = new Set<ReturnType<typeof setTimeout>>();
  /** The WebSocket implementation, loaded by `#start`. Unused in the browser build (`IN_PAGE`). */
  #platform: Platform | undefined;
  /** Whether the search has succeeded, failed or been cancelled. */
  #isOver = false;

  /** Starts the search at once. @param urls without duplicates */
  constructor(urls: readonly string[], settings: Settings, headStart: HeadStart | undefined, events: DialEvents) {
    this.#urls = urls;
    this.#events = events;
    void this.#start(settings, headStart);
  }

  /** Cancels all attempts. */
  stop(): void {
    this.#isOver = true;
    for (const timer of this.#timers) clearTimeout(timer);
    for (const socket of this.#opening.values()) socket.abandon();
    this.#opening.clear();
  }

  /** Describes for each address why there is no connection yet. */
  get problems(): string {
    const problemOf = (url: string): string =>
      this.#errors.get(url)?.message ??
      `${maskedAddress(url)} ${this.#opening.has(url) ? 'does not answer' : 'was not tried yet'}`;
    return this.#urls.map(problemOf).join('; ');
  }

  async #start(settings: Settings, headStart: HeadStart | undefined): Promise<void> {
    const limitMs = Math.min(settings.connectTimeout, MAX_ATTEMPT_MS);
    this.#after(limitMs, () => this.#failAll(`no answer within ${limitMs} ms`));
    // The browser build has nothing to load. It still awaits, so that no callback runs before the constructor returns.
    if (IN_PAGE) await Promise.resolve();
    else {
      try {
        this.#platform = await loadPlatform(settings.ca);
      } catch (error) {
        return this.#failAll(String(error));
      }
    }
    if (headStart === undefined) return this.#tryAll();
    this.#after(headStart.ms, () => this.#tryAll());
    this.#try(headStart.url);
  }

  /** Sets a timer that `stop` cancels. */
  #after(ms: number, work: () => void): void {
    if (this.#isOver) return;
    const timer = setTimeout(() => {
      this.#timers.delete(timer);
      work();
    }, ms);
    this.#timers.add(timer);
  }

  /** Fails the search, by recording `reason` as the error of every address that has no error yet. */
  #failAll(reason: string): void {
    for (const url of this.#urls) if (!this.#errors.has(url)) this.#noteError(url, reason, 'CONNECT_FAILED');
  }

  /** Tries the addresses that were not tried yet. */
  #tryAll(urls = this.#urls): void {
    for (const url of urls) if (!this.#opening.has(url) && !this.#errors.has(url)) this.#try(url);
  }

  /**
   * Called when DNS returns further nodes for a host name. Their attempts are staggered, so that only one connection is
   * opened if the first node is healthy.
   */
  #addFurther(addresses: readonly string[]): void {
    this.#urls = [...new Set([...this.#urls, ...addresses])];
    for (const [i, address] of addresses.entries())
      this.#after((i + 1) * NEXT_ADDRESS_MS, () => this.#tryAll([address]));
  }

  /** @param failures the number of earlier attempts at this address */
  #try(url: string, failures = 0): void {
    if (this.#isOver) return;
    const failed = (reason: string, code: MerganserError['code']): void => {
      const socket = this.#opening.get(url);
      // Detach the listeners before closing the socket, so that its close event does not call `failed` again.
      socket?.ignore();
      socket?.abandon();
      this.#opening.delete(url);
      this.#noteError(url, reason, code);
      this.#after(backoffMs(failures), () => this.#try(url, failures + 1));
      // The failure of the preferred address ends its head start.
      this.#tryAll();
    };
    try {
      const received = (bytes: Uint8Array): void => {
        if (this.#isOver) return;
        // The first message is the greeting. It contains an error if the node refuses this client.
        const refusal = readGreeting(bytes);
        if (refusal !== undefined) return failed(`${refusal.code}: ${refusal.message}`, refusal.code);
        // Remove the winner first, because `stop` closes all sockets in `#opening`.
        this.#opening.delete(url);
        this.stop();
        this.#events.found(IN_PAGE ? url : withoutIpAddress(url), socket);
      };
      const events = { received, closed: failed };
      const socket = IN_PAGE
        ? new Socket(url, events)
        : openByName(this.#platform as Platform, url, events, (addresses) => this.#addFurther(addresses));
      this.#opening.set(url, socket);
    } catch (error) {
      // The WebSocket constructor has thrown, for example because an https page may not open a ws URL.
      failed(String(error), 'BAD_ARGUMENT');
    }
  }

  /** Records the error of an address. Once every address has an error, stops the search and reports its failure. */
  #noteError(url: string, reason: string, code: MerganserError['code']): void {
    if (this.#isOver) return;
    this.#errors.set(url, new MerganserError(code, `${maskedAddress(url)}: ${maskedReason(reason, url)}`));
    if (this.#errors.size < this.#urls.length) return;
    this.stop();
    // Leave out the `URL at IP` entries. The client gives up only if all reported errors are permanent, so a single
    // unreachable IP address would make it retry even after a permanent refusal.
    this.#events.failed(
      IN_PAGE
        ? [...this.#errors.values()]
        : [...this.#errors].flatMap(([address, error]) => (address === withoutIpAddress(address) ? [error] : [])),
    );
  }
}
