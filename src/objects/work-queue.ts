/**
 * Limits how much work runs at a time, if short requests can start work that takes megabytes. A budget that is checked
 * at intervals comes too late for that: hundreds of such requests can arrive in one turn of the event loop.
 *
 * Each piece of work has a weight, and waits until it fits beside those that run. Work begins in the order of its
 * arrival. Work that can stall, on a client or on a backing store, needs a queue with `leaseMs`.
 */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { onAbort } from '../base/abort.js';

interface Waiting {
  readonly weight: number;
  readonly begin: () => void;
}

export class WorkQueue {
  readonly #capacity: number;
  readonly #leaseMs: number | undefined;
  /** In the order of their arrival. */
  readonly #waiting = new Set<Waiting>();
  /** The weight of the work that runs. */
  #used = 0;

  /**
   * @param capacity the most weight that runs at a time. Heavier work runs alone
   * @param leaseMs work that takes longer continues, but its weight no longer counts
   */
  constructor(capacity: number, leaseMs?: number) {
    this.#leaseMs = leaseMs;
    this.#capacity = capacity;
  }

  /** Errors: those of `work`, and the reason of the signal if it is aborted before the work begins. */
  async run<T>(weight: number, signal: AbortSignal | undefined, work: () => Promise<T>): Promise<T> {
    if (this.#waiting.size > 0 || !this.#tryTake(weight)) await this.#wait(weight, signal);
    let heldWeight = weight;
    const release = (): void => {
      this.#used -= heldWeight;
      heldWeight = 0;
      this.#beginWaiting();
    };
    const lease = this.#leaseMs === undefined ? undefined : setTimeout(release, this.#leaseMs).unref();
    try {
      return await work();
    } finally {
      clearTimeout(lease);
      // In the next turn, because the results of work without pauses would otherwise pile up within this one.
      void nextTurn().then(release);
    }
  }

  async #wait(weight: number, signal: AbortSignal | undefined): Promise<void> {
    let removeAbortListener: (() => void) | undefined;
    await new Promise<void>((begin, reject) => {
      const waiting = { weight, begin };
      this.#waiting.add(waiting);
      removeAbortListener =
        signal &&
        onAbort(signal, () => {
          this.#waiting.delete(waiting);
          reject(signal.reason as Error);
          this.#beginWaiting();
        });
    }).finally(() => removeAbortListener?.());
  }

  #tryTake(weight: number): boolean {
    if (this.#used > 0 && this.#used + weight > this.#capacity) return false;
    this.#used += weight;
    return true;
  }

  #beginWaiting(): void {
    for (const waiting of this.#waiting) {
      if (!this.#tryTake(waiting.weight)) return;
      this.#waiting.delete(waiting);
      waiting.begin();
    }
  }
}
