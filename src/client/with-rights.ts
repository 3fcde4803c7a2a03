/** Sends a write that may need rights. Only a refusal needs the code that retries it (rights-retry.ts). */
import { performance } from './real-time.js';
import { wrongArgument } from '../base/argument.js';
import type { MerganserError } from '../base/error.js';
import type { SendOptions } from './call-options.js';
import type { Calls } from './calls.js';
import { retryAfter } from './rights-retry.js';
import type { Target } from './target.js';

export const DEFAULT_RIGHTS_MS = 2_000;

/**
 * Calls `send`, and retries while it rejects with INSUFFICIENT_RIGHTS. Errors: those of `send`; BAD_ARGUMENT.
 * @param targets the keys that the write changes
 */
export async function retryWhileRightsLack<R>(
  { sink }: Calls,
  options: SendOptions,
  targets: readonly Target[],
  send: (repeats?: number) => Promise<R>,
): Promise<R> {
  const { timeoutMs = DEFAULT_RIGHTS_MS } = options;
  // Timers accept less than 2^31 milliseconds. The negation also refuses NaN.
  if (typeof timeoutMs !== 'number' || !(timeoutMs >= 0 && timeoutMs < 2 ** 31))
    throw wrongArgument('timeoutMs must be a number of milliseconds', timeoutMs);
  const change = sink.user?.lastChange;
  const calledAt = performance.now();
  try {
    return await send();
  } catch (error) {
    if ((error as MerganserError | undefined)?.code !== 'INSUFFICIENT_RIGHTS') throw error;
    const deadlines = { forRights: performance.now() + timeoutMs, ofCall: calledAt + timeoutMs };
    return await retryAfter(error, deadlines, { sink, options, targets, send, change });
  }
}
