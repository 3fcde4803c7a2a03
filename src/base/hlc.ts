/**
 * Hybrid logical clock: timestamps that follow the wall clock and never run backwards. They order concurrent writes
 * only; a write always replaces the writes that it has observed, regardless of timestamps.
 *
 * Example: a node receives a write with the timestamp 500, and its own wall clock shows 480. Its next write gets the
 * timestamp 501.
 *
 * A timestamp is one safe integer: milliseconds since 2020 times 4096, plus a counter. More than 4,096 events in a
 * millisecond borrow from the next one. 53 bits last until 2089.
 *
 * Invariants: a timestamp is larger than all previous and observed ones, but at most one minute ahead of the wall
 * clock. If the wall clock is set back further, the hybrid clock follows, so that it recovers from a clock that was
 * ahead. A timestamp from a wrong clock stays wrong, which matters wherever timestamps alone decide an order.
 * Source: Kulkarni et al. 2014.
 * Cost: one clock call per event.
 */
import { DEFAULT_MAX_SKEW_MS } from './limits.js';

/** The start of 2020, in milliseconds since 1970. */
const EPOCH_MS = 1_577_836_800_000;
const TICKS_PER_MS = 4096;
/** How far a timestamp may lie ahead of the wall clock: twice the clock difference that the handshake permits. */
export const MAX_LEAD_MS: number = 2 * DEFAULT_MAX_SKEW_MS;
const MAX_AHEAD_TICKS: number = MAX_LEAD_MS * TICKS_PER_MS;
const YEAR_TICKS = 365 * 86_400_000 * TICKS_PER_MS;
/**
 * The smallest timestamp. Smaller numbers are reserved: crdt/register/register-codec.ts writes them as markers in the field that
 * otherwise holds a timestamp.
 */
export const FIRST_TIMESTAMP = 16;
/**
 * The wall clock is clamped to this time, in 2088. The remaining year of timestamps is left for the counter, so that
 * later writes still get rising safe integers.
 */
const LATEST: number = Number.MAX_SAFE_INTEGER - 2 ** 47;

export class HybridClock {
  #wall: () => number;
  /** The latest timestamp that was issued or observed. */
  #last = 0;
  /** The timestamp of all writes while `backdated` runs, otherwise 0. */
  #backdated = 0;

  /** @param wall milliseconds since 1970 */
  constructor(wall: () => number) {
    this.#wall = wall;
  }

  /**
   * Returns the next timestamp: larger than all previous and observed ones, unless the wall clock was set back by more
   * than a minute.
   */
  next(): number {
    const now = this.#now();
    const wasSetBack = isFarAhead(this.#last, now);
    this.#last = now > this.#last || wasSetBack ? now : this.#last + 1;
    return this.#backdated === 0 ? this.#last : this.#backdated;
  }

  /**
   * Runs `work` with timestamps from a year ago, so that its writes lose against concurrent writes. Used when documents
   * are loaded from a backing store.
   * @param version a timestamp of the loaded content. Nodes that pass the same one make the same writes, so that their
   *   concurrent increments of these writes add up (crdt/register/register-sums.ts)
   */
  backdated(work: () => void, version: number = Infinity): void {
    const now = this.next();
    this.#backdated = Math.max(
      FIRST_TIMESTAMP + 1,
      (isFarAhead(version, now) ? now : Math.floor(version)) - YEAR_TICKS,
    );
    try {
      work();
    } finally {
      this.#backdated = 0;
    }
  }

  /**
   * A faster `next` for an event directly after another one. It does not read the wall clock.
   */
  nextAtOnce(): number {
    return this.#backdated === 0 ? ++this.#last : this.#backdated;
  }

  get last(): number {
    return this.#last;
  }

  /** The wall clock, in milliseconds since 1970. */
  get wall(): number {
    return this.#wall();
  }

  /**
   * Advances the clock beyond an observed timestamp. Timestamps too far in the future are ignored, so that a peer's
   * wrong clock does not affect this one.
   */
  observe(timestamp: number): void {
    if (timestamp > this.#last && timestamp <= this.#now() + MAX_AHEAD_TICKS) this.#last = timestamp;
  }

  /** The wall clock as a timestamp, clamped to the years 2020 to 2088. */
  #now(): number {
    return Math.min(LATEST, Math.max(FIRST_TIMESTAMP, Math.floor(toTimestamp(this.#wall()))));
  }
}

/** Whether a timestamp is so far ahead of the timestamp `now` that one of them comes from a wrong clock. */
export function isFarAhead(timestamp: number, now: number): boolean {
  return timestamp > now + MAX_AHEAD_TICKS;
}

/** Converts milliseconds since 1970 to a timestamp. */
export function toTimestamp(ms: number): number {
  return (ms - EPOCH_MS) * TICKS_PER_MS;
}

/** Converts a timestamp to milliseconds since 1970, with the counter as a fraction, so that the order is kept. */
export function toMilliseconds(timestamp: number): number {
  return timestamp / TICKS_PER_MS + EPOCH_MS;
}
