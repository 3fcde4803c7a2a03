/**
 * Frees ended subscriptions and the waits of blocking commands in the background, over several turns of the event loop,
 * because one client can leave thousands behind.
 *
 * Queued items no longer count towards the memory budget for connections. Their memory is still bounded, because each
 * new subscription or wait first calls `free` with its own size.
 */
import type { HasTime } from '../../base/steps.js';
import { background, type BackgroundTask } from './background.js';
import type { InternalErrors } from './internal-errors.js';

/** `add` frees this many items immediately. Most cleanups have fewer, and so never enter the queue. */
const ITEMS_AT_ONCE = 32;

/** Each step frees one item, and yields its size in bytes. */
export type Cleanup = Iterator<number, void>;

export class CleanupQueue implements BackgroundTask {
  readonly #internalErrors: InternalErrors;
  readonly #cleanups: Cleanup[] = [];

  constructor(internalErrors: InternalErrors) {
    this.#internalErrors = internalErrors;
  }

  add(cleanup: Cleanup): void {
    for (let i = 0; i < ITEMS_AT_ONCE; i++) if (cleanup.next().done === true) return;
    this.#cleanups.push(cleanup);
    background.add(this);
  }

  run(hasTime: HasTime): boolean {
    for (const _ of this.drain()) if (!hasTime()) return true;
    return false;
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
}
