/**
 * Frees ended subscriptions and the waits of blocking commands in the background, over several turns of the event loop,
 * because one client can leave thousands behind.
 *
 * Queued items no longer count towards the memory budget for connections. Their memory is still bounded, because each
 * new subscription or wait first calls `free` with its own size.
 */
import type { InternalErrors } from './internal-errors.js';
import { runInTurns, type TurnQueue } from './turn-queue.js';

/** `add` frees this many items immediately. Most cleanups have fewer, and so never enter the queue. */
const ITEMS_AT_ONCE = 32;

/** Each step frees one item, and yields its size in bytes. */
export type Cleanup = Iterator<number, void>;

export class CleanupQueue {
  readonly #turns: TurnQueue;
  readonly #internalErrors: InternalErrors;
  readonly #cleanups: Cleanup[] = [];
  /** Whether `#drainInBackground` is scheduled or running. */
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
    runInTurns(this.#turns, this.#drainInBackground());
  }

  /** Frees queued items now, until at least `bytes` are freed or the queue is empty. */
  free(bytes: number): void {
    let left = bytes;
    while (left > 0 && this.#cleanups.length > 0) {
      const step = (this.#cleanups[0] as Cleanup).next();
      if (step.done === true) this.#cleanups.shift();
      else left -= step.value;
    }
  }

  /**
   * Empties the queue, one item per step. Run it before work that must not see ended items, such as listing channels.
   */
  *drain(): Generator<undefined, void> {
    while (this.#cleanups.length > 0) {
      // Requesting a single byte frees one item. An exception is reported, and does not stop the loop.
      this.#internalErrors.run(() => this.free(1));
      yield;
    }
  }

  *#drainInBackground(): Generator<void, void> {
    yield* this.drain();
    this.#isScheduled = false;
  }
}
