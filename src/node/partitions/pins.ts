/** Delays the drop of a copy while long work uses it, such as a backup or an import (whole-region/parts.ts). */
import { setTimeout as pause } from 'node:timers/promises';

/** How long a reservation waits for its work. */
const RESERVATION_MS = 10_000;
const POLL_MS = 20;

export class Pins {
  /** When each reservation ends. */
  #reservations: number[] = [];
  #running = 0;

  reserve(): void {
    this.#forgetExpired();
    this.#reservations.push(performance.now() + RESERVATION_MS);
  }

  /** Replaces a reservation by its work. The caller must call `end`. */
  begin(): void {
    this.#forgetExpired();
    this.#reservations.shift();
    this.#running++;
  }

  end(): void {
    this.#running--;
  }

  /** Resolves once no work runs or is reserved and `isUsed` returns false, or the signal is aborted. */
  async released(signal: AbortSignal, isUsed: () => boolean): Promise<void> {
    while ((this.#running + this.#reservations.length > 0 || isUsed()) && !signal.aborted) {
      await pause(POLL_MS);
      this.#forgetExpired();
    }
  }

  #forgetExpired(): void {
    this.#reservations = this.#reservations.filter((end) => end > performance.now());
  }
}
