/**
 * Lets many requests share the wait for the writes of the other nodes (`Waits.fresh`). Reads of objects wait in this
 * way before they answer that an object does not exist.
 *
 * A request cannot join a wait that has begun, because the other nodes may have answered it before the write that the
 * request looks for. So requests gather for the next wait, which begins when the present one ends,
 * or after a short pause.
 *
 * Cost: however many requests wait, one small message to each member per pause or round trip.
 */
import { setImmediate as nextTurn, setTimeout as delay } from 'node:timers/promises';
import type { Waits } from './waits.js';

/** The longest wait for a member that has a link, but is slow or silent. */
const TIMEOUT_MS = 2_000;
/** How long the next wait is put off while the present one continues. */
const PAUSE_MS = 10;

type Outcome = Awaited<ReturnType<Waits['catchUp']>>;

export class SharedFreshWait {
  readonly #waits: Pick<Waits, 'catchUp'>;
  /** Resolves when the next wait may begin. */
  #pause: Promise<unknown> = Promise.resolve();
  /** The wait that has not begun yet. */
  #next: Promise<Outcome> | undefined;

  constructor(waits: Pick<Waits, 'catchUp'>) {
    this.#waits = waits;
  }

  /** Resolves once this node has what the linked members have now, or after the timeout. Errors: SHUTTING_DOWN. */
  wait(): Promise<Outcome> {
    // The turn in between lets a request to a backing store go first.
    return (this.#next ??= this.#pause.then(() => nextTurn()).then(() => this.#begin()));
  }

  #begin(): Promise<Outcome> {
    this.#next = undefined;
    const fresh = this.#waits.catchUp({ timeoutMs: TIMEOUT_MS });
    this.#pause = Promise.race([fresh.catch(() => undefined), delay(PAUSE_MS, undefined, { ref: false })]);
    return fresh;
  }
}
