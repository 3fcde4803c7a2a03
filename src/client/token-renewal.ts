/** Replaces the access token of an open connection before it expires, and reports a token that keeps failing. */
import { MerganserError } from '../base/error.js';
import { MAX_TIMER_MS } from '../base/limits.js';
import { MAX_ACCESS_TOKEN_BYTES } from '../protocol/request.js';

/** A function that returns the same token again is asked ever more often until the expiry, but not faster than this. */
const MIN_DELAY_MS = 250;
/** So many failures in a row are reported. */
const REPORTED_FAILURES = 3;
/** The characters of stored tokens and of JWTs. */
const TOKEN = /^[\w.-]+$/;

export class TokenRenewal {
  readonly #token: unknown;
  readonly #send: (token: string) => void;
  readonly #report: (error: MerganserError) => void;
  #timer: ReturnType<typeof setTimeout> | undefined;
  #failures = 0;

  /** @param token the option `token` */
  constructor(token: unknown, send: (token: string) => void, report: (error: MerganserError) => void) {
    this.#token = token;
    this.#send = send;
    this.#report = report;
  }

  /** Renews when a third of the time is left, and at most a minute. The node answers with the next time. */
  schedule(leftMs: number): void {
    const token = this.#token;
    if (typeof token !== 'function') return;
    this.stop();
    const delayMs = Math.min(MAX_TIMER_MS, Math.max(MIN_DELAY_MS, leftMs - Math.min(leftMs / 3, 60_000)));
    const renew = async (): Promise<void> => {
      try {
        const renewed: unknown = await token();
        if (typeof renewed !== 'string') throw new TypeError('it returned no string');
        const text = renewed.trim();
        // The node would end the connection for an error page, although the present token is still valid.
        if (text.length > MAX_ACCESS_TOKEN_BYTES || !TOKEN.test(text)) throw new TypeError('it returned no token');
        if (this.#timer === timer) this.#send(text);
      } catch (error) {
        if (this.#timer !== timer) return;
        this.schedule(leftMs - delayMs);
        this.noteFailure(`the function for the access token failed: ${String(error)}`);
      }
    };
    const timer = (this.#timer = setTimeout(() => void renew(), delayMs));
  }

  stop(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
  }

  noteFailure(message: string): void {
    if (++this.#failures === REPORTED_FAILURES) this.#report(new MerganserError('NOT_AUTHENTICATED', message));
  }

  noteSuccess(): void {
    this.#failures = 0;
  }
}
