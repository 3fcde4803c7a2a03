/**
 * The clock by which keys expire. It follows the wall clock, but not its jumps: if an operator or a wrong time server
 * sets the wall clock, keys must not expire early, and expired keys must not return.
 *
 * After a jump, this clock keeps the *old time*, and advances it by the monotonic clock. Each `update` then decides
 * whether to adopt the *new time* of the wall clock:
 *
 *   another node shows the new time   adopt it at once
 *   another node shows the old time   the jump is *contradicted*; restart the wait
 *   neither, for ten minutes          adopt the new time
 *
 * Expiries that are set during the wait follow the wall clock (expiry-index.ts).
 *
 * Example: at 12:00, the wall clock is set to 13:00 by mistake. For this clock it is still 12:00, so a key that expires
 * at 12:30 stays for half an hour. If the clock of another node also shows 13:00, this clock adopts 13:00.
 *
 * Before the first `update` there is no monotonic time, so a jump is adopted at once: time servers often correct the
 * wall clock while a node starts.
 *
 * Invariant: the time never decreases, except when a new time is adopted.
 * Cost: one call of the wall clock per reading.
 */
import { DEFAULT_MAX_SKEW_MS } from '../../../base/limits.js';

/** The wall clock has *jumped* if it differs from the expected time by more than this. */
const JUMP_MS: number = DEFAULT_MAX_SKEW_MS;
/** A time that no other node confirms or contradicts is adopted after this long. */
const ADOPTED_AFTER_MS = 600_000;

export class SteadyClock {
  readonly #wall: () => number;
  /** The time of this clock at the last update; undefined before the first one. */
  #timeAtUpdate: number | undefined;
  /** The monotonic clock at the last update. */
  #monotonicAtUpdate = 0;
  /**
   * The monotonic time from which ADOPTED_AFTER_MS counts: when the jump was noticed, or when another node last
   * contradicted the new time. Undefined while the wall clock runs normally.
   */
  #waitingSince: number | undefined;
  /** Whether another node has reported the old time since the jump, which suggests that the jump is a mistake. */
  isContradicted = false;
  /** Whether jumps are intended, as in a test, and so adopted at once. */
  followsJumps: () => boolean = () => false;
  /** The last result of `now`, which keeps this clock from running backwards. */
  #latest = 0;
  /** The wall clock when this clock was created. */
  readonly createdAt: number;

  /** @param wall milliseconds since 1970 */
  constructor(wall: () => number) {
    this.#wall = wall;
    this.createdAt = wall();
  }

  /** Milliseconds since 1970. */
  now(): number {
    const wall = this.#wall();
    // After a jump of the wall clock, this clock advances only with each `update`.
    const time =
      this.#timeAtUpdate === undefined || isNear(wall, this.#timeAtUpdate) || this.followsJumps()
        ? wall
        : this.#timeAtUpdate;
    if (time > this.#latest) this.#latest = time;
    return this.#latest;
  }

  /** The best guess of the real time: the wall clock, unless another node contradicts its jump. */
  likelyTime(): number {
    return this.isContradicted ? this.now() : this.#wall();
  }

  /** How far the wall clock is ahead, in milliseconds, while its new time is not adopted; otherwise 0. */
  get offset(): number {
    const wall = this.#wall();
    return this.#timeAtUpdate === undefined || isNear(wall, this.#timeAtUpdate) ? 0 : wall - this.now();
  }

  /** Converts an earlier time of this clock into the time that the monotonic clock showed then. */
  monotonicAt(time: number): number {
    return this.#monotonicAtUpdate - ((this.#timeAtUpdate ?? this.now()) - time);
  }

  /**
   * Detects jumps, by comparing the progress of the wall clock with that of the monotonic clock. Must be called several
   * times per second. Returns whether a new time was adopted, so that the caller must reschedule its keys.
   * @param monotonic milliseconds of a monotonic clock
   * @param isShownByPeer tests whether another node's clock shows about `time`, in milliseconds since 1970. It ignores
   *   reports from before the monotonic time `since`
   */
  update(monotonic: number, isShownByPeer: (time: number, since?: number) => boolean): boolean {
    const wall = this.#wall();
    // The time that the wall clock should show if it has not jumped since the last update.
    const expected =
      this.#timeAtUpdate === undefined ? undefined : this.#timeAtUpdate + monotonic - this.#monotonicAtUpdate;
    this.#monotonicAtUpdate = monotonic;
    this.#timeAtUpdate = wall;
    if (expected === undefined) {
      // This is the first update. Suspect a jump if the wall clock is far from the creation time, or far behind an
      // earlier result of `now`. A slow start looks like a jump too, but that only causes needless rescheduling.
      const mayHaveJumped = !isNear(wall, this.createdAt) || this.#latest > wall + JUMP_MS;
      if (mayHaveJumped) this.#latest = wall;
      return mayHaveJumped;
    }
    if (isNear(wall, expected)) {
      this.#waitingSince = undefined;
      this.isContradicted = false;
      return false;
    }
    this.#waitingSince ??= monotonic;
    // If another node still shows the old time, restart the wait. Ignore reports from before the wait, because of
    // machines that sleep: the monotonic clock stands still during sleep, so the correct time looks like a jump on
    // waking, and a report from before the sleep would contradict it.
    if (isShownByPeer(expected, this.#waitingSince)) {
      this.#waitingSince = monotonic;
      this.isContradicted = true;
    }
    const adoptsNewTime =
      monotonic - this.#waitingSince >= ADOPTED_AFTER_MS || isShownByPeer(wall) || this.followsJumps();
    if (!adoptsNewTime) {
      this.#timeAtUpdate = expected;
      return false;
    }
    this.#latest = wall;
    this.#waitingSince = undefined;
    this.isContradicted = false;
    return true;
  }
}

function isNear(a: number, b: number): boolean {
  return Math.abs(a - b) <= JUMP_MS;
}
