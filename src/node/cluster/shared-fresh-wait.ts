/**
 * Batches calls of `Waits.catchUp`, which requests each member's version vector and waits until this node has those
 * writes. A read of an object waits like this before it answers that the object does not exist.
 *
 * A request cannot join a wait in progress: the members may have reported their vectors before the write that the
 * request must see. So requests share the next wait, which begins when the current wait ends or has run for PAUSE_MS.
 *
 * Example: request A begins wait 1. B and C arrive 2 and 3 ms later. They share wait 2, which begins as soon as wait 1
 * ends, but at most 10 ms after wait 1 began.
 *
 * Cost: however many requests wait, one small message to each member per pause or round trip.
 */
import { setImmediate as nextTurn, setTimeout as delay } from 'node:timers/promises';
import type { Waits } from './waits.js';

/** The longest wait for a member that has a link, but is slow or silent. */
const TIMEOUT_MS = 2_000;
/** The longest time for which a running wait delays the next one. */
const PAUSE_MS = 10;

type Outcome = Awaited<ReturnType<Waits['catchUp']>>;

export class SharedFreshWait {
  readonly #waits: Pick<Waits, 'catchUp'>;
  /** Resolves when the next wait may begin. */
  #mayBeginNext: Promise<unknown> = Promise.resolve();
  /** The next wait, shared by all callers until it begins. */
  #next: Promise<Outcome> | undefined;

  constructor(waits: Pick<Waits, 'catchUp'>) {
    this.#waits = waits;
  }

  /** Resolves once this node has the linked members' current writes, or after the timeout. Errors: SHUTTING_DOWN. */
  wait(): Promise<Outcome> {
    // Wait one more turn of the event loop, so that a caller's request to a backing store is sent first.
    this.#next ??= this.#mayBeginNext.then(() => nextTurn()).then(() => this.#begin());
    return this.#next;
  }

  #begin(): Promise<Outcome> {
    this.#next = undefined;
    const fresh = this.#waits.catchUp({ timeoutMs: TIMEOUT_MS });
    this.#mayBeginNext = Promise.race([fresh.catch(() => undefined), delay(PAUSE_MS, undefined, { ref: false })]);
    return fresh;
  }
}
