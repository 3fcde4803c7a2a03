/**
 * The shared path of all SDK methods, from a handle, a collection or the database to the session. `Calls` validates the
 * options, copies the arguments into an operation (`operationOf`), and passes the operation on.
 *
 * A write resolves once it is as durable as the option `durable` demands. A read sees all earlier writes of this
 * client. A subscription repeats a read after every change.
 *
 * Invariant: a method that returns a promise does not throw, and every error is a `MerganserError`.
 */
import { checkFunction } from '../base/argument.js';
import { MerganserError } from '../base/error.js';
import { checkKey } from '../base/key.js';
import { isShare, Op } from '../protocol/methods.js';
import { operationOf } from '../protocol/operation-codec.js';
import {
  type CallOptions,
  checkCallOptions,
  checkThrottle,
  SUBSCRIBE_OPTIONS,
  type SubscribeOptions,
  checkWriteOptions,
  KEY_WRITE_OPTIONS,
  type KeyWriteOptions,
  WRITE_OPTIONS,
  type SendOptions,
} from './call-options.js';
import type { Operation } from '../protocol/operands.js';
import type { Session } from './session.js';
import { STORE_TARGET, type Target } from './target.js';
import { asError } from './emitter.js';
import { deepCopy } from './same.js';
import { Throttle } from './throttle.js';
import { IN_PAGE } from '../base/in-page.js';
import { fitsTransaction } from '../protocol/transaction.js';
import { usesOf, type HeldWrites } from './held-writes.js';

export type Unsubscribe = () => void;

/** The function that ends a subscription, as the React hooks (react/live-value.ts) use it. */
export type OpenSubscription = Unsubscribe & {
  /** Whether it was ended, has timed out or was refused. */
  hasEnded?: () => boolean | undefined;
  /** Can be set to receive its errors. Returns false if the error must be reported as an event. */
  handleError?: (error: MerganserError) => boolean;
};

/** Receives the operations: the session, a snapshot, or a transaction that collects them. */
export type CallSink = Pick<
  Session,
  | 'write'
  | 'read'
  | 'subscribe'
  | 'partsForNewIds'
  | 'partitionOf'
  | 'longWrites'
  | 'warnedTypes'
  | 'failFast'
  | 'durable'
  | 'exactlyOnce'
> &
  Partial<Pick<Session, 'report' | 'user' | 'limits' | 'queuedCount' | 'isConnected'>> & { heldWrites?: HeldWrites };

/** A transaction, as the handles from outside see it while its function runs (transaction-writes.ts). */
export interface OpenTransaction {
  readonly options: SendOptions;
  join<T>(calls: Calls, operation: Operation, options: SendOptions | undefined, alone: () => Promise<T>): Promise<T>;
  runWrite<T>(calls: Calls, call: () => Promise<T>): Promise<T>;
  runRead<T>(read: () => Promise<T>): Promise<T>;
  runAlone<T>(calls: Calls, write: () => T): T;
}

export class Calls {
  /** The transaction whose function is running. That is synchronous, so all calls meanwhile are its own. */
  static transaction: OpenTransaction | undefined;
  declare readonly sink: CallSink;
  /** The key of the operations, or the store as a whole. */
  declare readonly target: Target;
  /** The handles that totals.ts has made, by their operands. */
  declare totals?: Map<string, object>;

  constructor(sink: CallSink, target: Target = STORE_TARGET) {
    this.sink = sink;
    this.target = target;
  }

  /** Returns an instance of the same class, with the same sink, for another target. */
  on(target: Target): this {
    return new (this.constructor as new (sink: CallSink, target: Target) => this)(this.sink, target);
  }

  /** Runs the body of a public method that returns a promise. An error that the body throws becomes a rejection. */
  promised<T>(call: () => Promise<T>): Promise<T> {
    try {
      return call();
    } catch (error) {
      return Promise.reject(toCallerError(error));
    }
  }

  /** Like `promised`, for a write that can be part of a transaction. */
  promisedWrite<T>(call: () => Promise<T>): Promise<T> {
    return Calls.transaction?.runWrite(this, call) ?? this.promised(call);
  }

  /** Adds a write to the open transaction. Calls `alone` if there is none, or if it cannot take the write. */
  joinOr<T>(operation: Operation, options: SendOptions | undefined, alone: () => Promise<T>): Promise<T> {
    return Calls.transaction?.join(this, operation, options, alone) ?? alone();
  }

  /** Makes `close` wait for a write that takes several calls. */
  async delayClose<T>(write: Promise<T>): Promise<T> {
    const writes = (this.sink.longWrites ??= new Set());
    writes.add(write);
    try {
      return await write;
    } finally {
      writes.delete(write);
    }
  }

  /** Checks the options, and sends a write. In all methods of this class, `code` is an operation code from `Op`. */
  write<T = void>(code: number, options: KeyWriteOptions | undefined, ...operands: unknown[]): Promise<T> {
    // Gauges and presences (`isShare`) cannot expire, so their writes accept neither `ttl` nor `expireAt`.
    const knownOptions: Readonly<Record<string, true>> = isShare(code) ? WRITE_OPTIONS : KEY_WRITE_OPTIONS;
    const call = (): Promise<T> => this.send(code, checkWriteOptions(options, knownOptions), ...operands);
    return Calls.transaction && fitsTransaction(this.target, code) ? this.promisedWrite(call) : this.promised(call);
  }

  /** Sends a write with checked options. Throws for an invalid operand, so call it inside `promised`. */
  send<T = void>(code: number, options: SendOptions | undefined, ...operands: unknown[]): Promise<T> {
    const operation = operationOf(code, operands);
    if (!IN_PAGE && Calls.transaction === undefined) return this.#write(operation, options);
    return this.joinOr(operation, options, () => this.#write(operation, options));
  }

  #write<T>(operation: Operation, options: SendOptions | undefined): Promise<T> {
    const { sink, target } = this;
    const order = sink.heldWrites;
    // A transaction has waited for its turn already (transaction-writes.ts).
    if (order?.isBusy !== true || operation.code === Op.store.transaction)
      return sink.write(target, operation, options);
    const send = (): Promise<T> => sink.write(target, operation, options);
    if (operation.code === Op.store.take) return order.take(target, options, send);
    return order.write(usesOf(target, operation, options), options, send);
  }

  read<T>(code: number, options: CallOptions | undefined, ...operands: unknown[]): Promise<T> {
    return this.promised(() => {
      const checked = checkCallOptions(options);
      const operation = operationOf(code, operands);
      const send = (): Promise<T> => this.sink.read(this.target, operation, checked);
      const read = (): Promise<T> => this.sink.heldWrites?.read(this.target, checked, send) ?? send();
      return Calls.transaction?.runRead(read) ?? read();
    });
  }

  /** Sends a store-level read that takes a key as its operand, such as `ttl`. An invalid key becomes a rejection. */
  readOfKey<T>(code: number, options: CallOptions | undefined, key: string): Promise<T> {
    return this.promised(() => this.read(code, options, checkKey(key)));
  }

  /** Errors: BAD_ARGUMENT for an invalid listener or options, those of the operands, TOO_MANY_SUBSCRIPTIONS. */
  subscribe<T>(
    code: number,
    listener: (value: T) => void,
    options: SubscribeOptions | undefined,
    ...operands: unknown[]
  ): Unsubscribe {
    checkFunction('the listener', listener);
    return this.follow(code, (value: T) => listener(Array.isArray(value) ? deepCopy(value) : value), options, operands);
  }

  /** Like `subscribe`, but successive lists share their unchanged items, which the listener must not modify. */
  follow<T>(
    code: number,
    listener: (value: T) => void,
    options: SubscribeOptions | undefined,
    operands: readonly unknown[],
  ): Unsubscribe {
    return withCallerErrors(() => {
      const { throttle, onError, ...limits } = checkWriteOptions(options, SUBSCRIBE_OPTIONS) ?? {};
      if (onError !== undefined) checkFunction('onError', onError);
      const throttleMs = checkThrottle(throttle);
      const handleError = (error: MerganserError): boolean => {
        onError?.(error);
        return end.handleError?.(error) === true || onError !== undefined;
      };
      const deliver = ([value, lastChange]: [T, unknown]): void => {
        try {
          if (end.hasEnded?.() !== true && lastChange === this.sink.user?.lastChange) listener(value);
        } catch (error) {
          this.sink.report?.(asError(error));
        }
      };
      const limited = throttleMs === 0 ? undefined : new Throttle(throttleMs, deliver);
      const received =
        limited === undefined ? listener : (value: T): void => limited.offer([value, this.sink.user?.lastChange]);
      const settings = { ...limits, throttleMs, limited, handleError };
      const end: OpenSubscription = this.sink.subscribe(this.target, operationOf(code, operands), received, settings);
      return end;
    });
  }
}

/** Runs the body of a synchronous public method. Every error becomes a `MerganserError` with the caller's stack. */
export function withCallerErrors<T>(call: () => T): T {
  try {
    return call();
  } catch (error) {
    throw toCallerError(error);
  }
}

/** A rejection handler that rethrows the error with a new stack trace, which includes the application's `await`. */
export function throwWithNewStack(error: unknown): never {
  throw error instanceof MerganserError ? error.withNewStack() : error;
}

/**
 * Returns a `MerganserError` with the caller's stack. Errors of other classes become BAD_ARGUMENT, because they come
 * from the application's own code: a getter or a proxy among the arguments has thrown.
 */
export function toCallerError(error: unknown): MerganserError {
  return error instanceof MerganserError
    ? error.withNewStack()
    : new MerganserError('BAD_ARGUMENT', 'an argument cannot be read');
}

/**
 * Resolves with true if the write succeeds, and with false if it fails with NOT_FOUND. A node reports a missing key as
 * an error to save memory: it keeps each answer in case of a reconnect, and errors are smaller there than results.
 */
export async function whetherExisted(write: Promise<unknown>): Promise<boolean> {
  try {
    // A write that has joined a transaction resolves with the answer.
    return (await write) !== false;
  } catch (error) {
    if (error instanceof MerganserError && error.code === 'NOT_FOUND') return false;
    throw error;
  }
}
