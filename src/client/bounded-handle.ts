/**
 * The client's handle for a bounded counter, which stays within its bounds even if regions change it concurrently. A
 * *right* permits a node to change the counter by one, and the rights are divided among the nodes. If the node has too
 * few rights for a change, it requests more from other regions, and the client retries for a limited time.
 *
 * Example: ten seats are free, and the node has the rights for four of them. A client that buys five waits until the
 * node has received one more right.
 */
import { performance, setTimeout } from './real-time.js';
import { wrongArgument } from '../base/argument.js';
import { MerganserError } from '../base/error.js';
import { Op } from '../protocol/methods.js';
import { checkWriteOptions, KEY_WRITE_OPTIONS, type KeyWriteOptions, type WithId } from './call-options.js';
import type { Calls } from './calls.js';
import { Handle } from './handle.js';
import { isFinalRefusal } from '../base/rights-refusal.js';
import { REFUSED_REPETITIONS } from './pending.js';
import type { WriteOutcome } from '../base/write-id.js';

export interface RightsOptions extends KeyWriteOptions {
  /** How long to retry the change while rights are missing, in milliseconds. By default 2,000, and 0 if their owner is down. */
  readonly timeoutMs?: number | undefined;
}

const RIGHTS_OPTIONS: Readonly<Record<keyof RightsOptions, true>> = { ...KEY_WRITE_OPTIONS, timeoutMs: true };
export const DEFAULT_RIGHTS_MS = 2_000;
/** Exponential backoff: the pause between attempts starts at FIRST_PAUSE_MS, and doubles up to MAX_PAUSE_MS. */
const FIRST_PAUSE_MS = 10;
const MAX_PAUSE_MS = 160;

export class BoundedHandle extends Handle {
  /** With an id, it counts once. */
  increment(n: number, options: WithId<RightsOptions>): Promise<WriteOutcome>;
  /**
   * Adds a whole number above zero. Rejects with INSUFFICIENT_RIGHTS if no rights arrive in time; then nothing has
   * changed.
   */
  increment(n?: number, options?: RightsOptions): Promise<void>;
  increment(n?: number, options?: RightsOptions): Promise<unknown> {
    return this.#change(Op.bounded.increment, n, options);
  }

  /** With an id, it counts once. */
  decrement(n: number, options: WithId<RightsOptions>): Promise<WriteOutcome>;
  /**
   * Subtracts a whole number above zero. Rejects with INSUFFICIENT_RIGHTS if no rights arrive in time; then nothing has
   * changed.
   */
  decrement(n?: number, options?: RightsOptions): Promise<void>;
  decrement(n?: number, options?: RightsOptions): Promise<unknown> {
    return this.#change(Op.bounded.decrement, n, options);
  }

  #change(code: number, n = 1, options?: RightsOptions): Promise<void> {
    // `promised` turns a thrown error, such as for an invalid option, into a rejection.
    return this.calls.promised(() => {
      const { timeoutMs, ...writeOptions } = checkWriteOptions(options, RIGHTS_OPTIONS) ?? {};
      const send = (repeats?: number): Promise<void> => this.calls.send(code, { ...writeOptions, repeats }, n);
      // Inside a transaction (`isCollected`), do not retry this write, because the whole transaction is retried.
      return this.calls.isCollected ? send() : retryWhileRightsLack(this.calls, timeoutMs, send);
    });
  }
}

/**
 * Calls `send`, and retries while it rejects with INSUFFICIENT_RIGHTS. Errors: those of `send`; BAD_ARGUMENT.
 * @param given how long to keep retrying; 2,000 by default
 */
export function retryWhileRightsLack<R>(
  { sink: { user } }: Calls,
  given: number | undefined,
  send: (repeats?: number) => Promise<R>,
): Promise<R> {
  const timeoutMs = given === undefined ? DEFAULT_RIGHTS_MS : given;
  // Timers accept less than 2^31 milliseconds. The negation also refuses NaN.
  if (typeof timeoutMs !== 'number' || !(timeoutMs >= 0 && timeoutMs < 2 ** 31))
    throw wrongArgument('timeoutMs must be a number of milliseconds', timeoutMs);
  const change = user?.lastChange;
  const sendAsSameUser = (repeats?: number): Promise<R> =>
    user?.lastChange === change ? send(repeats) : Promise.reject(user?.lastChange);
  return retryUntil(sendAsSameUser, performance.now() + timeoutMs, given !== undefined);
}

/** @param deadline a time of `performance.now()` */
async function retryUntil<R>(
  send: (repeats?: number) => Promise<R>,
  deadline: number,
  waitsForMembers: boolean,
): Promise<R> {
  let repeats: number | undefined;
  for (let pause = FIRST_PAUSE_MS; ; pause = Math.min(2 * pause, MAX_PAUSE_MS)) {
    try {
      return await send(repeats);
    } catch (error) {
      const remainingMs = deadline - performance.now();
      if (!(error instanceof MerganserError) || error.code !== 'INSUFFICIENT_RIGHTS' || !(remainingMs > 0)) throw error;
      if (!waitsForMembers && isFinalRefusal(error)) throw error;
      repeats = REFUSED_REPETITIONS.get(error);
      await new Promise<void>((resolve) => setTimeout(resolve, Math.min(pause, remainingMs)));
    }
  }
}
