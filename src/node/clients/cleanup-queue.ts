/**
 * Frees ended subscriptions and waits over several turns, because one client can have thousands.
 *
 * The budget for connections no longer counts this memory. It stays bounded because each new subscription or wait
 * first frees as many bytes from this queue as it takes (`free`).
 */
import type { InternalErrors } from '../internal-errors.js';
import { runInTurns, type TurnQueue } from './turn-queue.js';

/** So many items of each cleanup are freed at once. Most have no more. */
const ITEMS_AT_ONCE = 32;

/** Each step frees one item, and yields its size in bytes. */
export type Cleanup = Iterator<number, void>;

export class CleanupQueue {
  readonly #turns: TurnQueue;
  readonly #internalErrors: InternalErrors;
  readonly #cleanups: Cleanup[] = [];
  #isScheduled = false;

  constructor(turns: TurnQueue, internalErrors: InternalErrors) {
    this.#turns = turns;
    this.#internalErrors = internalErrors;
  }

  add(cleanup: Cleanup): void {
    for (let i = 0; i < ITEMS_AT_ONCE; i++) if (cleanup.next().done === true) return;
    this.#cleanups.push(cleanup);
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    runInTurns(this.#turns, this.#freeAll());
  }

  /** Frees at least so many bytes now, or all that is left. */
  free(bytes: number): void {
    let left = bytes;
    while (left > 0 && this.#cleanups.length > 0) {
      const step = (this.#cleanups[0] as Cleanup).next();
      if (step.done === true) this.#cleanups.shift();
      else left -= step.value;
    }
  }

  /** Frees all that is left, for work that must not find ended items. */
  *drain(): Generator<undefined, void> {
    while (this.#cleanups.length > 0) {
      this.#internalErrors.run(() => this.free(1));
      yield;
    }
  }

  *#freeAll(): Generator<void, void> {
    yield* this.drain();
    this.#isScheduled = false;
  }
}
