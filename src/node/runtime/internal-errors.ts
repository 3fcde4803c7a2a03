/**
 * Handles unexpected exceptions in requests and background tasks. The caller receives INTERNAL_ERROR and the node keeps
 * running, so that one client cannot end the service for all others. Errors are counted, reported by status for a
 * while, and logged with their stack at most once per second.
 *
 * Use this only for work that validates everything before it changes state: a partial change would be replicated.
 */
import { MerganserError } from '../../base/error.js';
import type { NodeLog } from './log.js';

/** How long `status` reports an internal error, in milliseconds. */
const REPORTED_MS = 600_000;
/** The shortest time between two log lines of the same kind. */
const LOG_MS = 1_000;

export class InternalErrors {
  readonly #log: NodeLog;
  #count = 0;
  #lastAt = Number.NEGATIVE_INFINITY;
  #loggedAt = Number.NEGATIVE_INFINITY;
  #brokenAnswerLoggedAt = Number.NEGATIVE_INFINITY;

  constructor(log: NodeLog) {
    this.#log = log;
  }

  /** Number of errors so far. */
  get count(): number {
    return this.#count;
  }

  /** Problems for the operator. */
  problems(): string[] {
    if (performance.now() - this.#lastAt > REPORTED_MS) return [];
    return [`INTERNAL_ERROR: ${this.#count} requests failed with an unexpected error; see this node's log`];
  }

  /**
   * Returns the error to send to the client. A MerganserError is expected, and is returned unchanged. Any other error
   * is counted, logged, and replaced by INTERNAL_ERROR.
   */
  report(error: unknown): MerganserError {
    if (error instanceof MerganserError) return error;
    this.#countAndLog(error, 'a request failed');
    return new MerganserError('INTERNAL_ERROR', "internal error; see the node's log");
  }

  /** Logs why a response was cut off, at most once per second. The client sees only a closed connection. */
  reportBrokenAnswer(error: unknown): void {
    const { code, message } = this.report(error);
    // Skip unexpected errors, which `report` has already logged, and disconnects, which are not the node's fault.
    if (!(error instanceof MerganserError) || code === 'DISCONNECTED') return;
    if (performance.now() - this.#brokenAnswerLoggedAt < LOG_MS) return;
    this.#brokenAnswerLoggedAt = performance.now();
    this.#log.error({ code, error: message }, 'an answer ended early');
  }

  /** Counts and logs an error of a background task. This includes a MerganserError, because no client would see it. */
  reportTask(error: unknown): void {
    this.#countAndLog(error, 'a background task failed');
  }

  #countAndLog(error: unknown, message: string): void {
    this.#count++;
    this.#lastAt = performance.now();
    if (this.#lastAt - this.#loggedAt >= LOG_MS) {
      this.#loggedAt = this.#lastAt;
      this.#log.error({ code: 'INTERNAL_ERROR', error: textOf(error), count: this.#count }, message);
    }
  }

  /** Reports the error of a promise that no caller awaits. An unhandled rejection would end the process. */
  reportRejection(work: Promise<unknown>): void {
    work.catch((error: unknown) => this.report(error));
  }

  /** Runs a task that has no caller to receive an error, and reports the error instead. */
  run(work: () => void): void {
    try {
      work();
    } catch (error) {
      this.report(error);
    }
  }
}

/** The stack of an Error. For any other thrown value, only its type: the value may be large or contain user data. */
function textOf(error: unknown): string {
  return error instanceof Error ? (error.stack ?? error.message) : typeof error;
}
