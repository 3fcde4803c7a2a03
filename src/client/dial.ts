/**
 * Finds the nearest node that serves this client: it tries all addresses at once, and uses the first one that sends a
 * greeting. An address that fails is tried again while others hang, so these delay nothing but the report that all have
 * failed. If the session was at one of the addresses before, that one gets a head start, because other nodes may not
 * have the last writes of the session yet.
 *
 * Example: node A greets the client after 40 ms, B after 10 ms, and C does not answer. The client stays at B and closes
 * the other connections. When the connection to B breaks, the client tries B first, and A and C a moment later.
 *
 * Source: RFC 8305 (Happy Eyeballs), with the node's greeting as the sign of success, because a hanging process still
 * accepts connections.
 */
import { MerganserError } from '../base/error.js';
import { IN_PAGE } from '../base/in-page.js';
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
  /** The given addresses, and those of further nodes behind their names (further-nodes.ts). */
  #urls: readonly string[];
  readonly #events: DialEvents;
  /** The attempts that are under way, by address. */
  readonly #opening = new Map<string, Socket>();
  /** The last error of each address that has failed. */
  readonly #errors = new Map<string, MerganserError>();
  readonly #timers = new Set<ReturnType<typeof setTimeout>>();
  #platform: Platform | undefined;
  #isOver = false;

  /** @param urls without duplicates */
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
      this.#errors.get(url)?.message ?? `${url} ${this.#opening.has(url) ? 'does not answer' : 'was not tried yet'}`;
    return this.#urls.map(problemOf).join('; ');
  }

  async #start(settings: Settings, headStart: HeadStart | undefined): Promise<void> {
    const limitMs = Math.min(settings.connectTimeout, MAX_ATTEMPT_MS);
    this.#after(limitMs, () => this.#failAll(`no answer within ${limitMs} ms`));
    // A page has nothing to load, but no event may occur before the constructor has returned.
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

  #after(ms: number, work: () => void): void {
    if (this.#isOver) return;
    const timer = setTimeout(() => {
      this.#timers.delete(timer);
      work();
    }, ms);
    this.#timers.add(timer);
  }

  /** Gives the reason to the addresses that have not failed yet, which ends all attempts. */
  #failAll(reason: string): void {
    for (const url of this.#urls) if (!this.#errors.has(url)) this.#noteError(url, reason, 'CONNECT_FAILED');
  }

  /** Tries the addresses that were not tried yet. */
  #tryAll(urls = this.#urls): void {
    for (const url of urls) if (!this.#opening.has(url) && !this.#errors.has(url)) this.#try(url);
  }

  /** Tries further nodes one after the other, so that a healthy first node gets the only connection. */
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
        const refusal = readGreeting(bytes);
        if (refusal !== undefined) return failed(`${refusal.code}: ${refusal.message}`, refusal.code);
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
      // For example, a page from an https address may not open a ws address.
      failed(String(error), 'BAD_ARGUMENT');
    }
  }

  /** Ends all attempts once each address has failed. */
  #noteError(url: string, reason: string, code: MerganserError['code']): void {
    if (this.#isOver) return;
    this.#errors.set(url, new MerganserError(code, `${url}: ${reason}`));
    if (this.#errors.size < this.#urls.length) return;
    this.stop();
    // A further address may be unreachable from here, which must not hide that the client is refused for good.
    this.#events.failed(
      IN_PAGE
        ? [...this.#errors.values()]
        : [...this.#errors].flatMap(([address, error]) => (address === withoutIpAddress(address) ? [error] : [])),
    );
  }
}
