/**
 * A weighted semaphore. Each piece of work has a weight, and waits until that weight fits into the free capacity. Work
 * begins in the order of its arrival.
 *
 * It protects the node where a small request can start work that takes megabytes. A memory budget that is checked at
 * intervals would react too late, because hundreds of requests can arrive in one turn of the event loop.
 *
 * If work can stall, on a client or on a backing store, set `leaseMs` so that it cannot block the queue for ever.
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

  /**
   * Runs `work` once its weight fits. Errors: those of `work`, and the reason of the signal if it is aborted before the
   * work begins.
   */
  async run<T>(weight: number, signal: AbortSignal | undefined, work: () => Promise<T>): Promise<T> {
    const isAcquired = this.#waiting.size === 0 && this.#tryAcquire(weight);
    if (!isAcquired) await this.#wait(weight, signal);
    // `release` runs twice if the lease expires, and must return the weight only once.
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
      // Release in the next turn of the event loop. Otherwise queued work that never waits for I/O would all run in
      // this turn, and its results would pile up in memory.
      void nextTurn().then(release);
    }
  }

  /** Joins the queue. Resolves once `#beginWaiting` has acquired the weight on behalf of the caller. */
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

  #tryAcquire(weight: number): boolean {
    if (this.#used > 0 && this.#used + weight > this.#capacity) return false;
    this.#used += weight;
    return true;
  }

  #beginWaiting(): void {
    for (const waiting of this.#waiting) {
      if (!this.#tryAcquire(waiting.weight)) return;
      this.#waiting.delete(waiting);
      waiting.begin();
    }
  }
}
