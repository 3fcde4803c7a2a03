/**
 * Warns the operator before access tokens expire, in the log and in the status. The warning period is a tenth of the
 * token's lifetime, at most ten days, and applies both before and after the expiry. Example: a token for 30 days is
 * reported from day 27 to day 33. Tokens for less than a day are meant to be temporary, and cause no warning.
 *
 * A search for expiring tokens reads all keys, so it runs only at the start and every hour. The status looks up only
 * the tokens that the last search found.
 */
import type { NodeLog } from '../runtime/log.js';
import { lifetimeOf, type Tokens, type TokenStatus, warningMs } from './tokens.js';

const HOUR_MS = 3_600_000;
/** The maximum number of token names in the status warning. */
const MAX_NAMES = 5;

export class ExpiringTokens {
  readonly #tokens: Tokens;
  readonly #wall: () => number;
  readonly #log: NodeLog;
  /** The names of the tokens that the last search found. */
  #found: ReadonlySet<string> = new Set();
  #hourly: NodeJS.Timeout | undefined;

  /** @param wall milliseconds since 1970 */
  constructor(tokens: Tokens, wall: () => number, log: NodeLog) {
    this.#tokens = tokens;
    this.#wall = wall;
    this.#log = log;
  }

  /** Searches now and every hour. Also deletes expired tokens every hour. */
  watch(): void {
    this.#search();
    this.#hourly = setInterval(() => {
      this.#search();
      this.#deleteExpired();
    }, HOUR_MS).unref();
  }

  #deleteExpired(): void {
    try {
      this.#tokens.deleteExpired();
    } catch (error) {
      this.#log.warn({ code: (error as { code?: string }).code }, 'expired access tokens stay for another hour');
    }
  }

  unwatch(): void {
    clearInterval(this.#hourly);
  }

  /** The warning for the node's status, if any. Rechecks each token, which may have been rotated since the search. */
  problems(): string[] {
    const expiring = [...this.#found]
      .flatMap((name) => this.#tokens.status(name) ?? [])
      .filter((token) => this.#isExpiring(token));
    if (expiring.length === 0) return [];
    const named = expiring.slice(0, MAX_NAMES).map(({ name, until }) => `${name} on ${dayOf(until)}`);
    const more = expiring.length > MAX_NAMES ? ` and ${expiring.length - MAX_NAMES} more` : '';
    return [`NOT_AUTHENTICATED: access tokens expire: ${named.join(', ')}${more}; rotate them, or revoke unused ones`];
  }

  /** Refreshes `#found`, and logs the tokens that are new in it. */
  #search(): void {
    const expiring = this.#tokens.list().filter((token) => this.#isExpiring(token));
    for (const { name, until } of expiring)
      if (!this.#found.has(name)) this.#log.warn({ token: name, expires: dayOf(until) }, 'an access token expires');
    this.#found = new Set(expiring.map(({ name }) => name));
  }

  /** Whether the token is in its warning period. `until` is its expiry time; undefined if it never expires. */
  #isExpiring({ created, until }: TokenStatus): boolean {
    const lifetimeMs = lifetimeOf(created, until);
    if (until === undefined || lifetimeMs === undefined) return false;
    return Math.abs(until - this.#wall()) < warningMs(lifetimeMs);
  }
}

function dayOf(time = 0): string {
  return new Date(time).toISOString().slice(0, 10);
}
