/**
 * Shares readings of the clocks among the commands of a pipeline, because a reading costs a tenth of a short command.
 * The end of one command is the beginning of the next. No command gets a time from before its request has arrived.
 */
import { performance } from 'node:perf_hooks';

const MAX_WALL_AGE_MS = 0.25;

export class CommandClock {
  /** The last reading of the monotonic clock. */
  last = 0;
  /** Whether no work has followed that reading. */
  isCurrent = false;
  /** A reading of the wall clock that the next command may use, or 0. */
  wallTime = 0;
  #wallValidUntil = 0;

  /** Begins a batch of requests. Returns the monotonic time. */
  restart(): number {
    this.#wallValidUntil = -1;
    return this.read();
  }

  read(): number {
    const now = (this.last = performance.now());
    this.isCurrent = true;
    if (now > this.#wallValidUntil) {
      this.wallTime = 0;
      this.#wallValidUntil = now + MAX_WALL_AGE_MS;
    }
    return now;
  }
}
