/**
 * Collects the writes of a transaction, and sends them as one. They come from the handles of `tx`, for which it stands
 * in for the session, and from *outer* handles: those of the database that the function uses.
 *
 * An outer write settles with the transaction. If the transaction cannot take it, it runs alone, with a warning.
 */
import { describeValue } from '../base/argument.js';
import { MerganserError } from '../base/error.js';
import { IN_PAGE } from '../base/in-page.js';
import { MAX_TRANSACTION_WRITES } from '../base/limits.js';
import type { VersionCondition } from '../base/transaction-conditions.js';
import { Op } from '../protocol/methods.js';
import type { Operation } from '../protocol/operands.js';
import { checkWrite, fitsTransaction, TransactionWriter } from '../protocol/transaction.js';
import type { SendOptions } from './call-options.js';
import { Calls, type CallSink, type OpenTransaction, toCallerError } from './calls.js';
import { retryWhileRightsLack } from './with-rights.js';
import { expiryIn } from './session.js';
import type { Target } from './target.js';
import { warn } from './warn.js';

interface Write {
  readonly target: Target;
  readonly operation: Operation;
  /** Only outer writes have these two. */
  readonly settle?: (outcome: unknown) => void;
  readonly alone?: () => Promise<unknown>;
  /** For an outer write whose caller learns whether the key existed. */
  readonly existed?: Promise<boolean> | boolean | undefined;
}

/** The options that hold for a transaction as a whole. */
const COMMON_OPTIONS = ['durable', 'timeout', 'signal'] as const;

export class TransactionWrites implements CallSink, OpenTransaction {
  readonly options: { -readonly [Name in keyof SendOptions]: SendOptions[Name] };
  /** What the outer writes have returned to the application. */
  readonly promises: Set<unknown> = new Set();
  #isOver = false;
  readonly #calls: Calls;
  readonly #conditions: readonly VersionCondition[];
  readonly #reads: (() => void)[] = [];
  #writes: Write[] = [];
  #ownCount = 0;
  /** The error of the first invalid outer write. */
  #error: MerganserError | undefined;

  constructor(calls: Calls, conditions: readonly VersionCondition[], options: SendOptions) {
    this.#calls = calls;
    this.#conditions = conditions;
    this.options = options;
  }

  write(target: Target, operation: Operation, options?: SendOptions): Promise<never> {
    if (this.#isOver) throw new MerganserError('BAD_ARGUMENT', 'the transaction has already ended');
    if ((options?.durable ?? options?.timeout ?? options?.signal ?? options?.id) !== undefined)
      throw new MerganserError('BAD_ARGUMENT', 'pass the options to the transaction, not to one of its writes');
    // The browser build leaves the check to the node.
    if (!IN_PAGE) checkWrite(operation.code, this.#ownCount + 1);
    this.#ownCount++;
    this.#add({ target, operation }, options);
    // A new promise, because handles attach callbacks, which a shared one that never settles would leak.
    return new Promise(() => undefined);
  }

  #add(write: Write, options: SendOptions | undefined): void {
    write.operation.expiry = expiryIn(options);
    this.options.failFast ??= options?.failFast;
    this.#writes.push(write);
  }

  read(): never {
    throw new MerganserError('BAD_ARGUMENT', 'a transaction cannot read; read before it, and pass versions in `if`');
  }

  subscribe(): never {
    return this.read();
  }

  join<T>(
    { sink, target }: Calls,
    operation: Operation,
    options: SendOptions = {},
    alone: () => Promise<T>,
  ): Promise<T> {
    const { code } = operation;
    // A collection declares its policy by itself, ahead of its writes.
    if (code === Op.store.declareCollection) return alone();
    const hasOwnOptions =
      options.id !== undefined ||
      COMMON_OPTIONS.some((name) => ![undefined, this.options[name]].includes(options[name]));
    if (sink !== this.#calls.sink || hasOwnOptions || !fitsTransaction(target, code))
      return this.runAlone(target, alone);
    this.options.timeoutMs ??= options.timeoutMs;
    const existed = code === Op.store.delete || code === Op.store.updateDocument ? this.#exists(target.key) : undefined;
    return new Promise<unknown>((settle) =>
      this.#add({ target, operation, settle, alone, existed }, options),
    ) as Promise<T>;
  }

  /** The answer to a transaction has no results, so a read just ahead of it finds this one. */
  #exists(key: string): Promise<boolean> | boolean {
    const earlier = this.#writes.findLast(({ target }) => target.key === key);
    if (earlier !== undefined) return earlier.operation.code !== Op.store.delete && (earlier.existed ?? true);
    return runIn(undefined, () => this.#calls.read(Op.store.ttl, undefined, key)).then(
      (ttl) => ttl !== undefined,
      () => true,
    );
  }

  /** Runs the body of an outer write. An invalid argument fails the transaction, which would otherwise lack a part. */
  runWrite<T>(calls: Calls, call: () => Promise<T>): Promise<T> {
    if (calls.sink !== this.#calls.sink) return calls.promised(call);
    const { length } = this.#writes;
    let promise: Promise<T>;
    try {
      promise = call();
    } catch (error) {
      promise = Promise.reject((this.#error ??= toCallerError(error)));
    }
    if (this.#error !== undefined || this.#writes.length > length) this.promises.add(promise);
    return promise;
  }

  /** A read sees the client's earlier writes, so after an outer write it follows the transaction. */
  runRead<T>(read: () => Promise<T>): Promise<T> {
    return this.promises.size === 0
      ? read()
      : new Promise((resolve) => this.#reads.push(() => resolve(this.#calls.promised(read))));
  }

  runAlone<T>({ type, key }: Target, write: () => T): T {
    const warned = (this.#calls.sink.warnedTypes ??= new Set());
    if (!warned.has(type))
      warn(`a write to ${describeValue(key)} cannot be part of the transaction, and runs by itself; move it out`);
    warned.add(type);
    return runIn(undefined, write);
  }

  /** Calls `collect`, sends the writes, and settles the outer ones. */
  async run(collect: () => void): Promise<unknown> {
    try {
      let sent: Promise<unknown>;
      try {
        runIn(this, collect);
        if (this.#error !== undefined) throw this.#error;
        this.#separate();
        sent = this.#send();
      } finally {
        this.#isOver = true;
        for (const read of this.#reads) read();
      }
      const outcome = await sent;
      for (const { settle, existed } of this.#writes) settle?.(existed);
      return outcome;
    } catch (error) {
      // The caller of the transaction handles the error, so it is no unhandled rejection of an outer write.
      void Promise.allSettled(this.promises);
      for (const { settle } of this.#writes) settle?.(Promise.reject(error));
      throw error;
    }
  }

  /** Sends the outer writes alone that are in another partition, or too many. Returns whether there were any. */
  #separate(): boolean {
    const { partitionOf } = this.#calls.sink;
    const all = this.#writes;
    const home = this.#conditions[0]?.[0] ?? (all.find(({ alone }) => !alone) ?? all[0])?.target.key;
    let count = this.#ownCount;
    this.#writes = all.filter(({ target, settle, alone }) => {
      if (!alone || (partitionOf?.(target.key) === partitionOf?.(home as string) && count++ < MAX_TRANSACTION_WRITES))
        return true;
      settle?.(this.runAlone(target, alone));
      return false;
    });
    return this.#writes.length < all.length;
  }

  async #send(): Promise<unknown> {
    const writer = new TransactionWriter(this.#conditions);
    for (const { target, operation } of this.#writes) writer.add(target, operation);
    const targets = this.#writes.map(({ target }) => target);
    // With this target, the transaction fails if the policy of the collection is refused, as the write alone would.
    const calls = this.#calls.on(targets.find(({ declaration }) => declaration !== undefined) ?? this.#calls.target);
    try {
      return await retryWhileRightsLack(calls, this.options, targets, (repeats) =>
        calls.send(Op.store.transaction, { ...this.options, repeats }, writer.finish()),
      );
    } catch (error) {
      // The client has learnt of the partitions only since: it was still connecting, or the cluster was split.
      if (error instanceof MerganserError && error.code === 'CROSS_PARTITION' && this.#separate()) return this.#send();
      throw error;
    }
  }
}

function runIn<T>(transaction: OpenTransaction | undefined, work: () => T): T {
  const before = Calls.transaction;
  Calls.transaction = transaction;
  try {
    return work();
  } finally {
    Calls.transaction = before;
  }
}
