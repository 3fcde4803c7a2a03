/** Options of single calls: timeout, cancellation, and the number of regions that must hold a write. */
import { onAbort } from '../base/abort.js';
import { checkBoolean, wrongArgument } from '../base/argument.js';
import type { MerganserError } from '../base/error.js';
import { checkExpiry, type ExpiryOptions } from '../base/expiry-time.js';
import { checkKnown } from '../base/known-options.js';
import { MAX_TIMER_MS } from '../base/limits.js';
import { type Durability, ON_REPLICA } from '../protocol/request.js';
import { type Duration, inMs } from '../base/units.js';
import { checkIdOption, checkWriteId, type IdOption, type WriteId } from '../base/write-id.js';

export interface CallOptions {
  /**
   * The call rejects with TIMEOUT after this many milliseconds. By default the `timeout` of `connect`; Infinity for
   * never. A subscription ends if its first value takes longer; by default it waits for ever.
   */
  readonly timeout?: number | undefined;
  /** Cancels the call, which rejects with the signal's reason. A subscription ends. */
  readonly signal?: AbortSignal | undefined;
}

export interface SubscribeOptions extends CallOptions {
  /** The shortest time between two values, such as 500 or `'2s'`. The latest value always arrives. */
  readonly throttle?: Duration | undefined;
  /** Receives the errors of this subscription, instead of the client's event `error`. */
  readonly onError?: ((error: MerganserError) => void) | undefined;
}

/** The checked options of a subscription. */
export interface SubscriptionSettings extends CallOptions {
  readonly throttleMs?: number;
  /** The client's own throttle, for which a test cluster waits. */
  readonly limited?: { readonly isHolding: boolean } | undefined;
  /** Returns false if the error must be reported as an event. */
  readonly handleError?: (error: MerganserError) => boolean;
}

/** A number of other regions, or the disk of the node. */
export type { Durability };

export interface WriteOptions extends CallOptions {
  /** Who must hold the write before it is answered: this many other regions, the 'disk', or a 'replica' in the region. */
  readonly durable?: Durability | undefined;
}

/** Options of a write to a key. The expiry begins when the node executes the write. */
export interface KeyWriteOptions extends WriteOptions, ExpiryOptions, IdOption {}

export type WithId<Options> = Options & { readonly id: WriteId };

/** `repeats` is set for the retry of a refused write that another node may have executed: its number. */
export interface SendOptions extends KeyWriteOptions {
  readonly repeats?: number | undefined;
  /** The writes of a transaction. */
  readonly parts?:
    | readonly { readonly target: { readonly key: string }; readonly operation: { readonly code: number } }[]
    | undefined;
  readonly timeoutMs?: number | undefined;
  readonly failFast?: boolean | undefined;
  readonly local?: boolean | undefined;
}

export interface WriteAtOptions extends KeyWriteOptions {
  /** Time of the event in milliseconds since 1970, at most five minutes ahead of the node's clock; now by default. */
  readonly at?: number | undefined;
}

// The option names that each kind of call accepts. `checkWriteOptions` refuses all other names.
const CALL_OPTIONS: Readonly<Record<keyof CallOptions, true>> = { timeout: true, signal: true };
export const SUBSCRIBE_OPTIONS: Readonly<Record<keyof SubscribeOptions, true>> = {
  ...CALL_OPTIONS,
  throttle: true,
  onError: true,
};
export const WRITE_OPTIONS: Readonly<Record<keyof WriteOptions, true>> = { ...CALL_OPTIONS, durable: true };
export const KEY_WRITE_OPTIONS: Readonly<Record<keyof KeyWriteOptions, true>> = {
  ...WRITE_OPTIONS,
  ttl: true,
  expireAt: true,
  id: true,
  scope: true,
};
export const WRITE_AT_OPTIONS: Readonly<Record<keyof WriteAtOptions, true>> = { ...KEY_WRITE_OPTIONS, at: true };

/** Returns a checked copy. Errors: BAD_ARGUMENT. */
export function checkCallOptions(options: CallOptions | undefined): CallOptions | undefined {
  return checkWriteOptions(options, CALL_OPTIONS);
}

/**
 * Returns a checked copy. Errors: BAD_ARGUMENT.
 * @param names the names of the options that the method accepts
 */
export function checkWriteOptions<O extends WriteOptions = WriteOptions>(
  options: O | undefined,
  names: Readonly<Record<keyof O & string, true>> = WRITE_OPTIONS as Readonly<Record<keyof O & string, true>>,
): O | undefined {
  if (options === undefined) return undefined;
  const copy = { ...checkKnown(options, names) };
  checkTimeout('timeout', copy.timeout);
  checkSignal(copy.signal);
  const { id, scope } = copy as IdOption;
  if (id !== undefined || scope !== undefined) checkWriteId(id);
  checkIdOption({ id, scope });
  if ((copy as SendOptions).failFast !== undefined) checkBoolean('failFast', (copy as SendOptions).failFast);
  if (copy.durable !== undefined) checkDurability(copy.durable);
  // Validate `ttl` and `expireAt`, but discard the result, because the node computes the expiry time.
  checkExpiry(copy as ExpiryOptions);
  return copy;
}

/** Returns milliseconds; 0 for no limit. Errors: BAD_ARGUMENT. */
export function checkThrottle(throttle: Duration = 0): number {
  const ms = inMs(throttle);
  if (typeof ms === 'number' && ms >= 0 && ms <= MAX_TIMER_MS) return Math.ceil(ms);
  throw wrongArgument("throttle must be a duration, such as 500 or '2s'", throttle);
}

/** Errors: BAD_ARGUMENT. */
export function checkDurability(durable: Durability): Durability {
  if (durable === 'disk' || durable === 'replica') return durable;
  // Higher numbers stand for these names in messages.
  if (Number.isSafeInteger(durable) && durable >= 0 && durable < ON_REPLICA) return durable;
  throw wrongArgument("durable must be a number of regions, 'replica' or 'disk'", durable);
}

/** Errors: BAD_ARGUMENT. */
export function checkTimeout<T extends number | undefined>(name: string, ms: T): T {
  if (ms === undefined || (typeof ms === 'number' && ms > 0)) return ms;
  throw wrongArgument(`${name} must be a positive number of milliseconds, or Infinity for never`, ms);
}

/** Checks an AbortSignal, which may come from another realm or a polyfill. Errors: BAD_ARGUMENT. */
export function checkSignal(signal: AbortSignal | undefined): AbortSignal | undefined {
  if (signal === undefined) return undefined;
  try {
    if (typeof signal.addEventListener === 'function' && typeof signal.aborted === 'boolean') return signal;
  } catch {
    // `signal` is null or a revoked proxy. Fall through to the error below.
  }
  throw wrongArgument('signal must be an AbortSignal', signal);
}

/**
 * Calls `onTimeout` after the timeout, or `onAborted` when the signal is aborted, which can be at once. Returns a
 * function that cancels both.
 */
export function limitCall(
  { timeout = Number.POSITIVE_INFINITY, signal }: CallOptions,
  onTimeout: (ms: number) => void,
  onAborted: (reason: unknown) => void,
): () => void {
  const timer =
    timeout === Number.POSITIVE_INFINITY
      ? undefined
      : setTimeout(
          () => {
            stop();
            onTimeout(timeout);
          },
          Math.min(timeout, MAX_TIMER_MS),
        );
  let removeAbortListener: (() => void) | undefined;
  const stop = (): void => {
    clearTimeout(timer);
    removeAbortListener?.();
  };
  if (signal !== undefined) {
    removeAbortListener = onAbort(signal, () => {
      stop();
      onAborted(signal.reason);
    });
  }
  return stop;
}

/** Waits for a promise, but not longer than the limits allow. Returns whether it was fulfilled by then. */
export function isFulfilledWithin(limits: CallOptions, promise: Promise<unknown>): Promise<boolean> {
  return new Promise((resolve) => {
    const fail = (): void => resolve(false);
    const stop = limitCall(limits, fail, fail);
    void promise.then(() => resolve(true), fail).then(stop);
  });
}

/**
 * Returns a promise that rejects with an error whose stack trace includes the application's `await`. An error created
 * directly in a socket or timer callback would lack that line. Successful calls pay nothing for this.
 *
 * The caller must resolve the application's promise with the returned promise. The error is created only after the two
 * are chained, so that V8 can follow the chain and add the awaiting functions to the async stack trace.
 */
export async function rejectLater(createError: () => MerganserError): Promise<never> {
  // Wait two microtask rounds, until the application's promise is chained to the returned promise.
  await Promise.resolve();
  await Promise.resolve();
  throw createError();
}
