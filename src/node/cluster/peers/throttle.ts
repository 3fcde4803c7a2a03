/**
 * Limits the bytes per second on one link with a token bucket. Each sent byte takes a token, even from an empty bucket:
 * existing messages are never delayed, so heartbeats, acknowledgements and the rest of a frame are sent at once and in
 * order. An empty bucket stops new frames (batches of changes) until it is half full again; writes made meanwhile go
 * into the next frame. In any time t, a link therefore sends at most rate × t, plus one full bucket, plus the messages
 * that emptied the bucket.
 *
 * Example: at 1 MB/s the bucket holds 100 kB. A frame of 300 kB is sent at once and leaves −200 kB. After 250 ms the
 * bucket is half full, and the next frame is built.
 */
import type { Timers } from '../../runtime/timers.js';

/** The capacity of the bucket, in milliseconds of sending at the full rate. */
const BURST_MS = 100;

export class Throttle {
  readonly #tokensPerMs: number;
  readonly #capacity: number;
  readonly #timers: Timers;
  readonly #clock: () => number;
  readonly #onChange: (isOpen: boolean) => void;
  #tokens: number;
  #refilledAt: number;
  /** Cancels the wait for a half-full bucket; undefined while new frames may be built. */
  #cancelWait: (() => void) | undefined;

  /**
   * @param rate bytes per second
   * @param clock milliseconds, never backwards
   * @param onChange called with whether new frames may be built
   */
  constructor(rate: number, timers: Timers, clock: () => number, onChange: (isOpen: boolean) => void) {
    this.#tokensPerMs = rate / 1000;
    this.#capacity = this.#tokensPerMs * BURST_MS;
    this.#timers = timers;
    this.#clock = clock;
    this.#onChange = onChange;
    this.#tokens = this.#capacity;
    this.#refilledAt = clock();
  }

  /** Takes tokens for sent bytes. Calls `onChange(false)` if that empties the bucket. */
  spend(bytes: number): void {
    this.#refill();
    this.#tokens -= bytes;
    if (this.#tokens > 0 || this.#cancelWait !== undefined) return;
    this.#waitUntilHalfFull();
    this.#onChange(false);
  }

  /** Stops the timer, when the link has closed or the limit is lifted. */
  stop(): void {
    this.#cancelWait?.();
  }

  #waitUntilHalfFull(): void {
    const ms = Math.ceil((this.#capacity / 2 - this.#tokens) / this.#tokensPerMs);
    this.#cancelWait = this.#timers.after(ms, () => {
      this.#refill();
      // Waits again if other messages have taken tokens meanwhile, or if the timer fired early.
      if (this.#tokens < this.#capacity / 2) return this.#waitUntilHalfFull();
      this.#cancelWait = undefined;
      this.#onChange(true);
    });
  }

  #refill(): void {
    const now = this.#clock();
    this.#tokens = Math.min(this.#capacity, this.#tokens + (now - this.#refilledAt) * this.#tokensPerMs);
    this.#refilledAt = now;
  }
}
