/**
 * A clock that measures only foreground work, such as serving clients.
 *
 * Background work must keep up with the load. So its time budget per turn of the event loop, its *share*, grows with
 * the time that the other work has taken. If two kinds of background work counted each other as other work, both shares
 * would grow to their limits, even on an idle node. So they measure the other work with a clock that stands still
 * during background work.
 *
 * Example: a million keys expire. Their removal takes 5 ms in a turn, and sending the removals takes 6 ms. With a
 * normal clock, each task would take the other for load, and claim more time. With this clock, both see 0 ms of load.
 *
 * All nodes of a process use the same clock, as they use the same event loop.
 */
import type { HasTime } from '../../base/steps.js';
import { performance } from './real-time.js';

/** The longest share per turn for work that is not urgent. */
const MAX_SHARE_MS = 25;
const URGENT_FACTOR = 3;

/** The total time that this process has spent in `runAsBackground`. */
let backgroundMs = 0;
/** The frozen value of `foregroundNow` while background work runs; undefined at all other times. */
let stoppedAt: number | undefined;

/** A monotonic clock in milliseconds that does not advance during background work. */
export function foregroundNow(): number {
  return stoppedAt ?? performance.now() - backgroundMs;
}

/** For work that must be done at once, but only for about this long. */
export function timeFor(ms: number): HasTime {
  const end = performance.now() + ms;
  return () => performance.now() < end;
}

/** Runs synchronous work that must not enlarge the share of other background work. */
export function runAsBackground<T>(work: () => T): T {
  // A nested call: the outer call has already stopped the clock.
  if (stoppedAt !== undefined) return work();
  const began = performance.now();
  stoppedAt = began - backgroundMs;
  try {
    return work();
  } finally {
    backgroundMs += performance.now() - began;
    stoppedAt = undefined;
  }
}

/**
 * Returns the milliseconds per turn for work on large frames (big batches of changes that take many turns). It gets as
 * much time as other work took (`otherMs`), up to MAX_SHARE_MS.
 * @param isUrgent whether a transfer or backup must outpace writers. It then gets URGENT_FACTOR times as much, because
 *   encoding a cell can take longer than writing it
 */
export function shareOfLargeFrames(otherMs: number, isUrgent: boolean): number {
  return Math.min(otherMs, MAX_SHARE_MS) * (isUrgent ? URGENT_FACTOR : 1);
}
