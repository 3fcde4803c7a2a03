/**
 * The time that one command may spend in Lua. It is time of the processor: an interrupted script leaves a part of its
 * writes behind, which must not happen to a short script because the system has paused the process.
 *
 * Cost: a reading of the clock per check. Only a long script also asks the system for the processor's time.
 */

/** The longest time of a command, with the compiling of its script and the conversion of its arguments and result. */
export const MAX_MS = 1000;
/** The first milliseconds count without being measured. */
const UNMEASURED_MS = 10;

export class TimeLimit {
  /** The value of `performance.now()` before which the time cannot be used up. */
  #checkAt = performance.now() + UNMEASURED_MS;
  #endsAtProcessorMs: number | undefined;

  isOver(): boolean {
    const now = performance.now();
    if (now <= this.#checkAt) return false;
    const { user, system } = process.cpuUsage();
    const processorMs = (user + system) / 1000;
    this.#endsAtProcessorMs ??= processorMs + MAX_MS - UNMEASURED_MS;
    const leftMs = this.#endsAtProcessorMs - processorMs;
    this.#checkAt = now + leftMs;
    return leftMs <= 0;
  }
}
