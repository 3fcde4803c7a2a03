/** Sends a settled read (protocol/settled.ts). */
import { MAX_TIMER_MS } from '../base/limits.js';
import { Op } from '../protocol/methods.js';
import type { SettledOperand } from '../protocol/settled.js';
import { type CallOptions, checkCallOptions } from './call-options.js';
import type { Calls } from './calls.js';

const DEFAULT_MS = 10_000;
/** The node gives up before the client does, because its error says what is missing. */
const SHARE_OF_NODE = 0.9;

export function readSettled<T>(
  calls: Calls,
  options: CallOptions | undefined,
  counter?: Omit<SettledOperand, 'timeoutMs'>,
): Promise<T> {
  return calls.promised(() => {
    const timeoutMs = Math.min(
      MAX_TIMER_MS,
      Math.ceil(SHARE_OF_NODE * (checkCallOptions(options)?.timeout ?? DEFAULT_MS)),
    );
    return calls.read(Op.store.settled, options, { ...counter, timeoutMs });
  });
}
