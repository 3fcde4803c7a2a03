/** Lets a login wait for a stored token that another region may have created a moment ago. */
import type { Timers } from '../runtime/timers.js';
import type { Tokens } from './tokens.js';

const WAIT_MS = 2000;
/** Further logins are refused at once. */
const MAX_WAITING = 1000;

export class TokenArrivals {
  readonly #tokens: Tokens;
  readonly #timers: Timers;
  readonly #hasPeers: () => boolean;
  #waiting = 0;

  constructor(tokens: Tokens, timers: Timers, hasPeers: () => boolean) {
    this.#tokens = tokens;
    this.#timers = timers;
    this.#hasPeers = hasPeers;
  }

  /** Resolves when the token has arrived, or after a short time. Undefined if waiting is pointless. */
  wait(text: string): Promise<void> | undefined {
    const name = this.#tokens.nameIfUnknown(text);
    if (name === undefined || this.#waiting >= MAX_WAITING || !this.#hasPeers()) return undefined;
    this.#waiting++;
    return new Promise<void>((resolve) => {
      const end = (): void => {
        cancel();
        unwatch();
        resolve();
      };
      const cancel = this.#timers.after(WAIT_MS, end);
      const unwatch = this.#tokens.watch(name, () => {
        if (this.#tokens.nameIfUnknown(text) === undefined) end();
      });
    }).finally(() => this.#waiting--);
  }
}
