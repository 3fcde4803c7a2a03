/**
 * The calls of a client that wait for an answer. A session has one table for its reads and one for its writes
 * (pending-writes.ts). Each table numbers its calls from 1.
 *
 * Cost: one object and one promise per call.
 */
import { type ErrorCode, MerganserError } from '../base/error.js';
import { IN_PAGE } from '../base/in-page.js';
import type { Operation } from '../protocol/operands.js';
import { rejectLater } from './call-options.js';
import type { Target } from './target.js';

/** Settles the promise of a call: with its answer, or with a rejected promise. */
type Settle = (outcome?: unknown) => void;

/** The function that resolves the promise created last. */
let resolveLast: Settle;
/** A single executor for all promises, to avoid a closure per call. `new Promise` runs it at once. */
function captureResolve(resolve: (outcome: never) => void): void {
  resolveLast = resolve as Settle;
}

export class Call {
  readonly kind: 'write' | 'read';
  /** The number of a write, or the id of a read. */
  readonly id: number;
  readonly target: Target;
  readonly operation: Operation;
  /** Number of other regions that must hold a write before it is answered, or ON_DISK. */
  readonly durable: number;
  readonly promise: Promise<unknown> = new Promise(captureResolve);
  /** Must follow `promise`, whose creation has just set `resolveLast`. */
  settle: Settle = resolveLast;
  /** Position among all calls of this session. Reads and writes keep it after a reconnect. */
  sequence = 0;
  /** The turn of the event loop of the call. All calls of one turn are executed together. */
  turn = 0;
  /** Time of the call, in milliseconds of `performance.now()`. */
  calledAt = 0;
  /** How many milliseconds the call may take. */
  timeout: number = Number.POSITIVE_INFINITY;
  /** Whether the call was ever passed to a socket. */
  sent = false;
  /** Whether an earlier connection has carried this write. Its node may have executed it, even if the next refuses. */
  mayBeDone = false;
  /** Whether the call was rejected before its answer, so that it is not sent again. */
  isCancelled = false;
  /** Whether this is a read that the session makes for its own use (session-reads.ts), not one of the application. */
  isInternal = false;
  /** The result of a write, which arrives before the answer. */
  result: unknown;

  constructor(kind: Call['kind'], id: number, target: Target, operation: Operation, durable: number) {
    this.kind = kind;
    this.id = id;
    this.target = target;
    this.operation = operation;
    this.durable = durable;
  }

  reject(error: () => MerganserError): void {
    if (!this.isCancelled) this.settle(rejectLater(error));
  }
}

/**
 * When many calls fail at once, this many get an error of their own, with the stack of the caller. The other calls
 * share errors, because creating an error takes microseconds.
 */
const MAX_SEPARATE_ERRORS = 100;

/** Rejects calls for a reason other than the node's answer. */
export function rejectAll(calls: readonly Call[], code: ErrorCode, message: (call: Call) => string): void {
  const shared = new Map<string, Promise<never>>();
  for (const [i, call] of calls.entries()) {
    if (call.isCancelled) continue;
    const text = message(call);
    // The third argument is `mayBeDone`: a node may have executed a write that was sent.
    const error = (): MerganserError => new MerganserError(code, text, call.kind === 'write' && call.sent);
    if (IN_PAGE || i < MAX_SEPARATE_ERRORS) call.reject(error);
    else {
      const rejection = shared.get(text) ?? Promise.reject(error());
      shared.set(text, rejection);
      call.settle(rejection);
    }
  }
}

/**
 * The map of the calls is replaced by a copy after this many calls, unless it has more entries. A map rebuilds its hash
 * table whenever it grows or shrinks. Once the table is in V8's old generation, so are all its successors, and the
 * abandoned ones keep their calls until a full garbage collection. Each minor collection would then copy thousands of
 * answered calls. The table of a new map is young again.
 */
const CALLS_PER_MAP = 4096;

export class PendingCalls {
  /** In the order of the calls. */
  #calls = new Map<number, Call>();
  /** The number of the last call. */
  lastId = 0;

  get size(): number {
    return this.#calls.size;
  }

  /** No call up to this number waits for an answer. For writes, the protocol calls it `acked`. */
  get answeredUpTo(): number {
    const [oldest = this.lastId + 1] = this.#calls.keys();
    return oldest - 1;
  }

  /** All calls without an answer, oldest first. */
  all(): Call[] {
    return [...this.#calls.values()];
  }

  add(kind: Call['kind'], target: Target, operation: Operation, durable = 0): Call {
    const call = new Call(kind, (this.lastId += 1), target, operation, durable);
    if (!IN_PAGE && call.id % CALLS_PER_MAP === 0 && this.size < CALLS_PER_MAP) this.#calls = new Map(this.#calls);
    this.#calls.set(call.id, call);
    return call;
  }

  get(id: number): Call | undefined {
    return this.#calls.get(id);
  }

  /** Removes and returns a call that is answered or will not be sent again; undefined if it was removed before. */
  removeCall(id: number): Call | undefined {
    const call = this.#calls.get(id);
    this.#calls.delete(id);
    return call;
  }

  /** Rejects and removes the selected calls, which will not be sent again. */
  drop(code: ErrorCode, message: string, isSelected: (call: Call) => boolean): void {
    const calls = this.all().filter(isSelected);
    rejectAll(calls, code, () => message);
    for (const call of calls) this.removeCall(call.id);
  }
}
