/**
 * Chooses the pause between the steps of a driver (driver.ts).
 *
 * A step has a fixed cost of some hundred microseconds: two system calls, an acknowledgement, and code that has left the
 * CPU cache. So a node under heavy write load collects writes for the whole of `flushMs`. Any other node has CPU time to
 * spare, and prefers a short lag.
 */
import { pauseAfter } from './driver-group.js';

/** The load is heavy from this many local writes per millisecond. */
const HEAVY_WRITES_PER_MS = 5;
/** The weight of a millisecond in the moving average of that rate, so that a single batch is no heavy load. */
const WEIGHT_PER_MS = 1 / 100;
/** Without heavy load, the pause is at most this long, or this share of a long `flushMs`. */
const LIGHT_MS = 4;
const LIGHT_SHARE = 1 / 3;
/** This many writes amortise the fixed cost. More might not fit into one frame. */
const FULL_STEP_WRITES = 6000;

export class StepPace {
  /** Whether the last step found heavy load. */
  isHeavy = false;
  readonly #flushMs: number;
  #writesPerMs = 0;

  constructor(flushMs: number) {
    this.#flushMs = flushMs;
  }

  /**
   * Returns the shortest time from the beginning of a step to the next one.
   * @param writes the local writes during `intervalMs`, the time since the previous step began
   * @param isAwaited whether a client waits for the next steps
   */
  afterStep(tookMs: number, writes: number, intervalMs: number, isAwaited: boolean): number {
    const flushMs = this.#flushMs;
    const rate = writes / Math.max(intervalMs, 1);
    this.#writesPerMs +=
      Math.min(intervalMs * WEIGHT_PER_MS, 1 / 4) * (Math.min(rate, 3 * HEAVY_WRITES_PER_MS) - this.#writesPerMs);
    const lightMs = pauseAfter(tookMs, Math.min(flushMs, Math.max(LIGHT_MS, flushMs * LIGHT_SHARE)));
    this.isHeavy = Math.min(rate, this.#writesPerMs) >= HEAVY_WRITES_PER_MS;
    if (isAwaited || !this.isHeavy) return lightMs;
    return Math.min(flushMs, Math.max(lightMs, FULL_STEP_WRITES / rate));
  }
}
