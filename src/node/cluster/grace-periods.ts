/**
 * The grace periods of ended nodes (base/node-states.ts). They give clients the time to restore their shares, so they
 * count only from the moment at which this node serves, however long it has loaded.
 */
import type { Timers } from '../runtime/timers.js';

export class GracePeriods {
  readonly #timers: Timers;
  readonly #graceMs: number;
  readonly #onEnd: () => void;
  readonly #cancels: Set<() => void> = new Set();
  /** Undefined once the node serves. */
  #deferred: (() => void)[] | undefined = [];

  constructor(timers: Timers, graceMs: number, onEnd: () => void) {
    this.#timers = timers;
    this.#graceMs = graceMs;
    this.#onEnd = onEnd;
  }

  /** Runs `end` after a grace period. */
  add(end: () => void): void {
    if (this.#deferred !== undefined) return void this.#deferred.push(end);
    const cancel = this.#timers.after(this.#graceMs, () => {
      this.#cancels.delete(cancel);
      end();
      this.#onEnd();
    });
    this.#cancels.add(cancel);
  }

  beginServing(): void {
    const deferred = this.#deferred ?? [];
    this.#deferred = undefined;
    for (const end of deferred) this.add(end);
  }

  /** The timers would keep the store of a closed node in memory, beside that of its successor. */
  stop(): void {
    for (const cancel of this.#cancels) cancel();
  }
}
