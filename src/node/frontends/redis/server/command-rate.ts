/**
 * The number of commands per second, for INFO. Tools read INFO every few seconds, so the rate is measured between their
 * requests, and needs neither a timer nor work for each command.
 */

/** The rate over a shorter period would be too noisy. */
const MIN_PERIOD_MS = 1000;

export class CommandRate {
  #periodStart: { readonly count: number; readonly at: number };
  #rate = 0;

  /** @param now milliseconds of a monotonic clock */
  constructor(now: number) {
    this.#periodStart = { count: 0, at: now };
  }

  /**
   * Returns the rate in the last completed period. First completes the current period if it is long enough.
   * @param count the total number of commands so far
   */
  perSecond(count: number, now: number): number {
    const periodMs = now - this.#periodStart.at;
    if (periodMs >= MIN_PERIOD_MS) {
      this.#rate = Math.round((1000 * (count - this.#periodStart.count)) / periodMs);
      this.#periodStart = { count, at: now };
    }
    return this.#rate;
  }
}
