/**
 * A rate-limited log of refused requests. In each period of ten minutes, it logs each distinct message once, and at
 * most 100 messages. So an attacker can neither flood the log nor silence it permanently.
 */
import type { MerganserError } from '../../base/error.js';

const MAX_LOGGED = 100;
const PERIOD_MS = 600_000;

export class RefusalLog {
  /** The messages logged in the current period. */
  readonly #logged = new Set<string>();
  readonly #log: (error: MerganserError) => void;
  readonly #now: () => number;
  #periodEnd = Number.NEGATIVE_INFINITY;

  /** @param now milliseconds of a steady clock */
  constructor(log: (error: MerganserError) => void, now: () => number) {
    this.#log = log;
    this.#now = now;
  }

  note(error: MerganserError): void {
    if (this.#now() >= this.#periodEnd) {
      this.#logged.clear();
      this.#periodEnd = this.#now() + PERIOD_MS;
    }
    if (this.#logged.has(error.message) || this.#logged.size >= MAX_LOGGED) return;
    this.#logged.add(error.message);
    this.#log(error);
  }
}
