/**
 * Limits the time that one command may spend in Lua. The limit is on CPU time, not elapsed time. An interrupted script
 * leaves partial writes behind, so a short script must not time out just because the system has paused the process.
 *
 * Cost: one clock reading per check. Only a long script also makes a system call for the CPU time.
 */
import { MAX_SCRIPT_MS } from '../../../../base/limits.js';
import { longWork } from '../../../../base/long-work.js';
import { performance } from 'node:perf_hooks';

/** The limit for one command. It includes compiling the script, and converting its arguments and result. */
export const SCRIPT_TIME: { maxMs: number } = { maxMs: MAX_SCRIPT_MS };
/** To spare short scripts the system call, this first part of the elapsed time simply counts as CPU time. */
const UNMEASURED_MS = 10;
/** Other clients are answered every `ANSWER_MS`, or less often if that would take over a tenth of the time. */
const ANSWER_MS = 5;
const ANSWER_FACTOR = 10;

/** How the node answers other clients during a long script (../connections/busy-replies.ts). */
export interface BusyReplies {
  /** Once a script has run this long, `answerOthers` is called regularly to send BUSY errors. 0 means never. */
  readonly busyAfterMs: number;
  readonly answerOthers: () => void;
}

export class TimeLimit {
  /** Set by SCRIPT KILL. Makes `isOver` return true. */
  isKilled = false;
  readonly maxMs: number;
  readonly #busy: BusyReplies | undefined;
  /** The value of `performance.now()` at which other clients are answered next. */
  #answerAt = Number.POSITIVE_INFINITY;
  /** The value of `performance.now()` at which the CPU time is read next. Until then, the script has time left. */
  #checkAt = 0;
  /** The CPU time of the process at which the script times out. Undefined until the first reading. */
  #cpuDeadlineMs: number | undefined;

  constructor(busy?: BusyReplies, maxMs: number = SCRIPT_TIME.maxMs) {
    this.maxMs = maxMs;
    const now = performance.now();
    this.#busy = busy;
    this.#checkAt = now + UNMEASURED_MS;
    if (busy !== undefined && busy.busyAfterMs > 0) this.#answerAt = now + busy.busyAfterMs;
  }

  /** Whether the script must stop. The interpreter calls this regularly, so it also answers other clients when due. */
  isOver(): boolean {
    longWork.noteProgress();
    const now = performance.now();
    if (now >= this.#answerAt) {
      this.#busy?.answerOthers();
      const answeringMs = performance.now() - now;
      this.#answerAt = now + Math.max(ANSWER_MS, ANSWER_FACTOR * answeringMs);
      // The answers must not use up the time of the script.
      if (this.#cpuDeadlineMs !== undefined) this.#cpuDeadlineMs += answeringMs;
    }
    if (this.isKilled) return true;
    if (now <= this.#checkAt) return false;
    const { user, system } = process.cpuUsage();
    const cpuMs = (user + system) / 1000;
    this.#cpuDeadlineMs ??= cpuMs + this.maxMs - UNMEASURED_MS;
    const leftMs = this.#cpuDeadlineMs - cpuMs;
    // The script cannot use up its remaining CPU time in less elapsed time, so no reading is needed before then.
    this.#checkAt = now + leftMs;
    return leftMs <= 0;
  }
}
