/**
 * Holds back the retries of writes whose bounded counter is exhausted. A refused write costs an error and a replicated
 * record of its session, so hundreds that retry would delay all other calls. They share a poll of the value instead.
 */
import { performance } from './real-time.js';
import { describeValue } from '../base/argument.js';
import type { MerganserError } from '../base/error.js';
import { exhaustedValueIn } from '../base/exhaustion.js';
import { Op } from '../protocol/methods.js';
import { operationOf } from '../protocol/operation-codec.js';
import type { CallSink } from './calls.js';
import type { Target } from './target.js';
import { pause } from './pause.js';

/** So few writes simply retry. */
const FEW_WRITES = 8;
const POLL_MS = 40;
/** A write is tried again after this time, because the value does not show a widened bound or a duplicate id. */
const MAX_HOLD_MS = 1_000;

/** The next poll of each client. Its reads leave in one batch. */
const POLLS = new WeakMap<
  CallSink,
  { readonly due: Promise<unknown>; readonly values: Map<string, Promise<unknown>> }
>();
/** The clients whose token may write a counter, but not read it. */
const UNABLE_TO_READ = new WeakSet<CallSink>();

/** Resolves once another attempt may have another result. @param deadline a time of `performance.now()` */
export async function whileExhausted(
  sink: CallSink,
  counters: readonly Target[],
  { message }: MerganserError,
  deadline: number,
  signal: AbortSignal | undefined,
): Promise<void> {
  const value = exhaustedValueIn(message);
  if (value === undefined || (sink.longWrites?.size ?? 0) <= FEW_WRITES || UNABLE_TO_READ.has(sink)) return;
  const refused = counters.filter(({ key }) => message.includes(describeValue(key)));
  const end = Math.min(deadline, performance.now() + MAX_HOLD_MS);
  while (refused.length > 0) {
    const leftMs = end - performance.now();
    // Timers can be a millisecond early, which would cost another attempt.
    if (leftMs < POLL_MS) return pause(Math.max(0, leftMs) + 2);
    const values = await Promise.all(refused.map((counter) => nextValue(sink, counter)));
    if (signal?.aborted === true || values.some((present) => present !== value)) return;
  }
}

/** Undefined if the read fails. */
function nextValue(sink: CallSink, counter: Target): Promise<unknown> {
  const poll = POLLS.get(sink) ?? {
    due: pause(POLL_MS).then(() => POLLS.delete(sink)),
    values: new Map<string, Promise<unknown>>(),
  };
  POLLS.set(sink, poll);
  const value =
    poll.values.get(counter.key) ??
    poll.due
      .then(() => sink.read(counter, operationOf(Op.bounded.value, []), { timeout: MAX_HOLD_MS }))
      .catch(({ code }: MerganserError) => {
        if (code === 'NOT_ALLOWED') UNABLE_TO_READ.add(sink);
      });
  poll.values.set(counter.key, value);
  return value;
}
