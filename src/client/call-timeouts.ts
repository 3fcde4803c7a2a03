/**
 * Rejects calls with TIMEOUT if the node does not answer in time.
 *
 * Cost: one timer for all calls. When the timer expires, each unanswered call is examined, and the timer is set for the
 * earliest remaining deadline.
 */
import { MAX_TIMER_MS } from '../base/limits.js';
import { ON_DISK, ON_REPLICA } from '../protocol/request.js';
import { type Call, rejectAll } from './pending.js';
import { Op } from '../protocol/methods.js';

/** The shortest interval between two checks. */
const MIN_CHECK_MS = 10;
/** A stalled node may still execute a take that it was sent. Giving up at once would then destroy the amount. */
const TAKE_GRACE_MS = 30_000;

/** The functions of the session that its timeouts use. */
export interface TimedSession {
  /** The calls that wait for an answer. */
  unanswered(): Call[];
  /** Whether a node has accepted the session on the current connection. */
  isConnected(): boolean;
  /** Explains why queued calls have not been sent, for the error message. */
  whyUnsent(): string;
  /** Whether an overdue call must still be sent. */
  outlastsTimeout(call: Call): boolean;
  /** Removes a call that was rejected. */
  cancel(call: Call): void;
}

export class CallTimeouts {
  readonly #session: TimedSession;
  #timer: ReturnType<typeof setTimeout> | undefined;
  /** When the timer expires; Infinity while it is not set. */
  #checkAt: number = Number.POSITIVE_INFINITY;

  constructor(session: TimedSession) {
    this.#session = session;
  }

  /** Sets the timer for the deadline of a call, unless the timer is already set for an earlier time. */
  watch({ calledAt, timeout }: Pick<Call, 'calledAt' | 'timeout'>): void {
    const deadline = calledAt + timeout;
    if (deadline >= this.#checkAt) return;
    this.stop();
    this.#checkAt = deadline;
    const ms = Math.max(deadline - performance.now(), MIN_CHECK_MS);
    this.#timer = setTimeout(() => this.#check(), Math.min(ms, MAX_TIMER_MS));
  }

  stop(): void {
    clearTimeout(this.#timer);
  }

  /** Rejects the overdue calls, and sets the timer for the earliest deadline of the remaining calls. */
  #check(): void {
    const now = performance.now();
    const calls = this.#session.unanswered().filter(({ isCancelled }) => !isCancelled);
    for (const call of calls)
      if (
        call.calledAt + call.timeout <= now &&
        call.operation.code === Op.counter.take &&
        call.sent &&
        call.result === undefined &&
        now < (call.deadline ??= now + TAKE_GRACE_MS)
      )
        call.calledAt = now;
    const overdue = calls.filter(({ calledAt, timeout }) => calledAt + timeout <= now);
    for (const call of overdue) if (this.#session.outlastsTimeout(call)) call.isKept = true;
    const isConnected = this.#session.isConnected();
    const whyUnsent = this.#session.whyUnsent();
    rejectAll(overdue, 'TIMEOUT', (call) => timeoutMessage(call, isConnected, whyUnsent));
    for (const call of overdue)
      if (call.isKept) {
        call.timeout = Number.POSITIVE_INFINITY;
        // Its promise is settled, so a second rejection would stay unhandled, and end the process.
        call.settle = (outcome) => void Promise.allSettled([outcome]);
      } else this.#session.cancel(call);
    this.#checkAt = Number.POSITIVE_INFINITY;
    for (const call of calls) if (!call.isCancelled) this.watch(call);
  }
}

/** Names the cause of a timeout, and whether the call may have had an effect. */
function timeoutMessage(
  { kind, sent, durable, timeout, isKept }: Call,
  isConnected: boolean,
  whyUnsent: string,
): string {
  const after = `after ${timeout} ms`;
  if (!sent) return `${after} ${whyUnsent}; ${isKept ? 'it is sent later' : 'nothing was done'}`;
  const mayBeDone = kind === 'write' ? '; the write may be done' : '';
  if (!isConnected) return `${after} the connection to the node is lost${mayBeDone}`;
  // `durable` is the number of other regions that must have a write before it is answered, or ON_DISK.
  if (durable === 0) return `${after} the node has not answered${mayBeDone}`;
  if (durable === ON_DISK) return `${after} the write is not on disk; it may be done`;
  if (durable === ON_REPLICA) return `${after} the write still waits for a second node; it may be done`;
  return `${after} the write still waits for other regions (durable: ${durable}); it may be done`;
}
