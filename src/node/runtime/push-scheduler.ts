/**
 * Pushes changed values in short *slices*, one per turn of the event loop. A request so waits for one slice at most,
 * while an idle node, whose turns follow each other at once, gives the pushes all its time. Receivers wait in a FIFO
 * queue, and read the values only when their turn comes, so a longer wait skips more values.
 *
 * Example: serving all receivers once takes 10 ms. Each waits that long on an idle node, and 40 ms on a busy one.
 */
import { performance, setImmediate, setTimeout } from './real-time.js';

export interface Receiver {
  /** Sends all changed values, in one write if they fit. */
  pushChanges(): void;
}

/** A slice takes this multiple of the other work since the last one, within these limits. */
const FACTOR = 1 / 3;
const MIN_SLICE_MS = 0.05;
const MAX_SLICE_MS = 2;
/**
 * One push can take much longer than a slice. If two slices in a row overrun by this much, a pause as long as the smaller
 * excess follows, or else a client that awaits each answer would get one request per push. A single overrun is often
 * a garbage collection.
 */
const MIN_PAUSE_MS = 1;
const MAX_PAUSE_MS = 100;

let pushingMs = 0;

/** The time that this process has spent on pushes. They fill its idle time, so they say nothing about its load. */
export function totalPushingMs(): number {
  return pushingMs;
}

export class PushScheduler {
  readonly #waiting = new Set<Receiver>();
  #isScheduled = false;
  #lastExcessMs = 0;

  add(receiver: Receiver): void {
    this.#waiting.add(receiver);
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    setImmediate(this.#runSlice, performance.now());
  }

  delete(receiver: Receiver): void {
    this.#waiting.delete(receiver);
  }

  /** @param scheduledAt undefined after a pause, which says nothing about the other work */
  readonly #runSlice = (scheduledAt?: number): void => {
    const isEmpty = this.#waiting.size === 0;
    const began = performance.now();
    let now = began;
    const otherMs = now - (scheduledAt ?? now);
    const end = now + Math.min(MAX_SLICE_MS, Math.max(MIN_SLICE_MS, FACTOR * otherMs));
    try {
      for (const receiver of this.#waiting) {
        this.#waiting.delete(receiver);
        receiver.pushChanges();
        now = performance.now();
        if (now >= end) break;
      }
    } finally {
      pushingMs += now - began;
      const pauseMs = Math.min(now - end, this.#lastExcessMs, MAX_PAUSE_MS);
      if (!isEmpty) this.#lastExcessMs = now - end;
      if (pauseMs >= MIN_PAUSE_MS) setTimeout(this.#runSlice, pauseMs).unref();
      else if (this.#waiting.size > 0) setImmediate(this.#runSlice, now);
      else this.#isScheduled = false;
    }
  };
}
