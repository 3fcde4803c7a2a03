/** Repeats a write while its node lacks the rights for a bounded counter, or a document to take. */
import { performance } from './real-time.js';
import { MerganserError } from '../base/error.js';
import { describeUnconfirmed, isFinalRefusal } from '../base/rights-refusal.js';
import { Op } from '../protocol/methods.js';
import { operationOf } from '../protocol/operation-codec.js';
import { isFulfilledWithin, type SendOptions } from './call-options.js';
import type { CallSink } from './calls.js';
import { whileExhausted } from './exhausted-counters.js';
import { REFUSED_REPETITIONS } from './pending.js';
import { STORE_TARGET, type Target } from './target.js';
import { pause } from './pause.js';

/** Exponential backoff: the pause between attempts starts at FIRST_PAUSE_MS, and doubles up to MAX_PAUSE_MS. */
const FIRST_PAUSE_MS = 10;
const MAX_PAUSE_MS = 160;
/** The longest time for which one catch-up delays the next. It keeps them within a node's limit of 100 waits. */
const CATCH_UP_INTERVAL_MS = 25;
const CATCH_UP_TIMEOUT_MS = 2_000;

export interface RefusedWrite<R> {
  readonly sink: CallSink;
  readonly options: SendOptions;
  readonly targets: readonly Target[];
  readonly send: (repeats?: number) => Promise<R>;
  /** The last change of the user before the first attempt. */
  readonly change: MerganserError | undefined;
}

/**
 * A write may be held (held-writes.ts) before its first attempt. It still gets its whole time to fetch rights. But a
 * deposit, or a member that is down, has had time to come since the call. If each write waited anew for those, a queue
 * of refused writes would grow without bound, and delay the covered ones.
 */
interface Deadlines {
  readonly forRights: number;
  readonly ofCall: number;
}

/** What the last catch-up of a write has brought. */
interface Word {
  /** The other regions whose writes the node has; undefined until a catch-up has been answered. */
  regions?: number;
}

/**
 * With `durable: n`, a counter counts as exhausted only with word from `n` other regions, where a deposit may lie.
 * Errors: the last refusal, and those of `send`.
 */
export async function retryAfter<R>(refusal: unknown, deadlines: Deadlines, write: RefusedWrite<R>): Promise<R> {
  const { sink, options, send, change } = write;
  const { durable = sink.durable } = options;
  const word: Word = {};
  try {
    return await retryUntil(refusal, deadlines, write, word);
  } catch (error) {
    if (!(error instanceof MerganserError) || !error.exhausted || typeof durable !== 'number' || durable === 0)
      throw error;
    const isUnasked = word.regions === undefined;
    if (isUnasked) await catchUpWithin(CATCH_UP_TIMEOUT_MS, write, word);
    if ((word.regions ?? 0) < durable) throw new MerganserError(error.code, describeUnconfirmed(error, durable));
    if (!isUnasked) throw error;
    if (sink.user?.lastChange !== change) throw sink.user?.lastChange as MerganserError;
    return await send(REFUSED_REPETITIONS.get(error));
  }
}

/** Returns whether the node has answered in time. */
async function catchUpWithin(
  timeout: number,
  { sink, options, targets }: RefusedWrite<unknown>,
  word: Word,
): Promise<boolean> {
  const answer = catchUp(sink, targets.find(({ type }) => type === 'bounded')?.key);
  if (!(await isFulfilledWithin({ timeout, signal: options.signal }, answer))) return false;
  // A node may omit `reached` if no region is unreachable.
  const { unreachable, reached = 0 } = (await answer) as { unreachable: string[]; reached?: number };
  word.regions = unreachable.length === 0 ? Number.POSITIVE_INFINITY : reached;
  return true;
}

async function retryUntil<R>(refusal: unknown, deadlines: Deadlines, write: RefusedWrite<R>, word: Word): Promise<R> {
  const { sink, options, targets, send, change } = write;
  const { timeoutMs, failFast = sink.failFast, signal } = options;
  const counters = targets.filter(({ type }) => type === 'bounded');
  let error = refusal;
  let hasCaughtUp: boolean | undefined;
  for (let pauseMs = FIRST_PAUSE_MS; ; pauseMs = Math.min(2 * pauseMs, MAX_PAUSE_MS)) {
    if (!(error instanceof MerganserError) || error.code !== 'INSUFFICIENT_RIGHTS') throw error;
    const deadline = error.exhausted || isFinalRefusal(error) ? deadlines.ofCall : deadlines.forRights;
    const timeout = deadline - performance.now();
    if (!(timeout > 0)) throw error;
    const repeats = REFUSED_REPETITIONS.get(error);
    const isFinal = timeoutMs === undefined && isFinalRefusal(error);
    // Another region may just have answered a deposit.
    if (failFast && (isFinal ? hasCaughtUp === undefined : !hasCaughtUp && error.exhausted)) {
      hasCaughtUp = await catchUpWithin(timeout, write, word);
      // A catch-up can also fail at once.
      if (!hasCaughtUp) await pause(Math.max(0, Math.min(pauseMs, deadline - performance.now())));
    } else if (isFinal || (hasCaughtUp && error.exhausted)) throw error;
    else
      await Promise.all([pause(Math.min(pauseMs, timeout)), whileExhausted(sink, counters, error, deadline, signal)]);
    if (sink.user?.lastChange !== change) throw sink.user?.lastChange as MerganserError;
    try {
      return await send(repeats);
    } catch (next) {
      error = next;
    }
  }
}

interface CatchUps {
  next?: Promise<unknown> | undefined;
  mayBeginNext?: Promise<unknown>;
}

/** By client and partition. */
const CATCH_UPS = new WeakMap<CallSink, CatchUps[]>();

/**
 * Like `fresh`, for the partition of a key. Callers share the next request, since one that is under way may have passed
 * the write that they must see.
 */
function catchUp(sink: CallSink, key = ''): Promise<unknown> {
  const byPartition = CATCH_UPS.get(sink) ?? [];
  CATCH_UPS.set(sink, byPartition);
  const shared = (byPartition[sink.partitionOf?.(key) ?? 0] ??= {});
  return (shared.next ??= Promise.resolve(shared.mayBeginNext).then(() => {
    const answered = sink.read(
      STORE_TARGET,
      { ...operationOf(Op.store.fresh, []), name: key },
      { timeout: CATCH_UP_TIMEOUT_MS },
    );
    shared.next = undefined;
    shared.mayBeginNext = Promise.race([Promise.allSettled([answered]), pause(CATCH_UP_INTERVAL_MS)]);
    return answered;
  }));
}
