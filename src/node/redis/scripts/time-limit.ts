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
/** Other clients are answered at this interval, or at ten times the duration of answering them if that is longer. */
const ANSWER_MS = 5;
const ANSWER_FACTOR = 10;

/** How the node answers other clients during a long script (../busy-replies.ts). */
export interface BusyReplies {
  /** 0: never. */
  readonly busyAfterMs: number;
  readonly answerOthers: () => void;
}

export class TimeLimit {
  /** Ends the time at once. */
  isKilled = false;
  readonly #busy: BusyReplies | undefined;
  /** The value of `performance.now()` at which other clients are answered next. */
  #answerAt = Number.POSITIVE_INFINITY;
  /** The value of `performance.now()` before which the time cannot be used up. */
  #checkAt = performance.now() + UNMEASURED_MS;
  #endsAtProcessorMs: number | undefined;

  constructor(busy?: BusyReplies) {
    this.#busy = busy;
    if (busy !== undefined && busy.busyAfterMs > 0) this.#answerAt = performance.now() + busy.busyAfterMs;
  }

  isOver(): boolean {
    const now = performance.now();
    if (now >= this.#answerAt) {
      this.#busy?.answerOthers();
      const answeringMs = performance.now() - now;
      this.#answerAt = now + Math.max(ANSWER_MS, ANSWER_FACTOR * answeringMs);
      // The answers must not use up the time of the script.
      if (this.#endsAtProcessorMs !== undefined) this.#endsAtProcessorMs += answeringMs;
    }
    if (this.isKilled) return true;
    if (now <= this.#checkAt) return false;
    const { user, system } = process.cpuUsage();
    const processorMs = (user + system) / 1000;
    this.#endsAtProcessorMs ??= processorMs + MAX_MS - UNMEASURED_MS;
    const leftMs = this.#endsAtProcessorMs - processorMs;
    this.#checkAt = now + leftMs;
    return leftMs <= 0;
  }
}
