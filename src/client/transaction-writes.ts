/**
 * Collects the writes of a transaction, and sends them as one. They come from the handles of `tx`, for which it stands
 * in for the session, and from *outer* handles: those of the database that the function uses.
 *
 * An outer write settles with the transaction. If the transaction cannot take it, it runs alone, with a warning. It
 * then precedes the transaction, so the earlier outer writes to its key run alone too, to keep their order.
 */
import { describeValue } from '../base/argument.js';
import { MerganserError } from '../base/error.js';
import { IN_PAGE } from '../base/in-page.js';
import { MAX_TRANSACTION_WRITES } from '../base/limits.js';
import type { VersionCondition } from '../base/transaction-conditions.js';
import { Op } from '../protocol/methods.js';
import type { Operation } from '../protocol/operands.js';
import { checkWrite, fitsTransaction, reportsExistence, TransactionWriter } from '../protocol/transaction.js';
import type { SendOptions } from './call-options.js';
import { Calls, type CallSink, type OpenTransaction, toCallerError } from './calls.js';
import { retryWhileRightsLack } from './with-rights.js';
import { expiryIn } from './session.js';
import { SUM_CODES } from './shares.js';
import { type Target, withLocal } from './target.js';
import { warn } from './warn.js';
import { needsRights, type Use, usesOf, heldWritesOf } from './held-writes.js';

interface Write {
  readonly target: Target;
  readonly operation: Operation;
  /** Only outer writes have these two. */
  readonly settle?: (outcome: unknown) => void;
  readonly alone?: () => Promise<unknown>;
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

  join<T>(calls: Calls, operation: Operation, options: SendOptions = {}, alone: () => Promise<T>): Promise<T> {
    const { sink, target } = calls;
    const { code } = operation;
    // A collection declares its policy by itself, ahead of its writes.
    if (code === Op.store.declareCollection) return alone();
    const hasOwnOptions =
      options.id !== undefined ||
      COMMON_OPTIONS.some((name) => ![undefined, this.options[name]].includes(options[name]));
    // The sums that a session restores do not cover transactions.
    const changesSum = sink.exactlyOnce && this.options.id === undefined && SUM_CODES.includes(code);
    if (sink !== this.#calls.sink || hasOwnOptions || changesSum || !fitsTransaction(target, code))
      return this.runAlone(calls, alone, code);
    this.options.timeoutMs ??= options.timeoutMs;
    return new Promise<unknown>((settle) => this.#add({ target, operation, settle, alone }, options)) as Promise<T>;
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

  runAlone<T>({ sink, target }: Calls, write: () => T, code?: number): T {
    // The target of a `take` is its collection. A nested transaction can write any key.
    if (sink === this.#calls.sink)
      this.#separate(
        (key) =>
          code === Op.store.transaction ||
          (code === Op.store.take ? key.startsWith(`${target.key}:`) : key === target.key),
      );
    return this.#runWithWarning(target, write);
  }

  #runWithWarning<T>({ type, key }: Target, write: () => T): T {
    const warned = (this.#calls.sink.warnedTypes ??= new Set());
    if (!warned.has(type))
      warn(`a write to ${describeValue(key)} cannot be part of the transaction, and runs by itself; move it out`);
    warned.add(type);
    return runIn(undefined, write);
  }

  /** Calls `collect`, sends the writes, and settles the outer ones. */
  async run(collect: () => void): Promise<unknown> {
    try {
      runIn(this, collect);
      this.#isOver = true;
      if (this.#error !== undefined) throw this.#error;
      this.#separateOtherPartitions();
      this.#separate(() => this.#writes.length > MAX_TRANSACTION_WRITES);
      const outcome = await this.#send();
      const missed = Array.isArray(outcome) ? outcome : [];
      for (const [i, { settle }] of this.#writes.entries()) settle?.(missed.includes(i) ? false : undefined);
      if (this.options.id === undefined) return undefined;
      return outcome === missed ? { duplicate: false } : outcome;
    } catch (error) {
      this.#isOver = true;
      // The caller of the transaction handles the error, so it is no unhandled rejection of an outer write.
      void Promise.allSettled(this.promises);
      for (const { settle } of this.#writes) settle?.(Promise.reject(error));
      throw error;
    } finally {
      for (const read of this.#reads) read();
    }
  }

  /** Sends the outer writes to the selected keys alone, in their order. Returns whether there were any. */
  #separate(isSelected: (key: string) => boolean): boolean {
    const all = this.#writes;
    this.#writes = all.filter(({ target, settle, alone }) => {
      if (!alone || !isSelected(target.key)) return true;
      settle?.(this.#runWithWarning(target, alone));
      return false;
    });
    return this.#writes.length < all.length;
  }

  #separateOtherPartitions(): boolean {
    const { partitionOf } = this.#calls.sink;
    const home = this.#conditions[0]?.[0] ?? (this.#writes.find(({ alone }) => !alone) ?? this.#writes[0])?.target.key;
    return this.#separate((key) => partitionOf?.(key) !== partitionOf?.(home as string));
  }

  /** Sends the outer writes alone that may have caused a refusal. Returns whether there were any. */
  #separateAfter({ code, message, mayBeDone }: MerganserError): boolean {
    // The client has learnt of the partitions only since: it was still connecting, or the cluster was split.
    if (code === 'CROSS_PARTITION') return this.#separateOtherPartitions();
    // The outer writes change too much. If another node may have executed the transaction, they could count twice.
    return this.#separate(() => !mayBeDone && message.startsWith('a transaction can '));
  }

  async #send(): Promise<unknown> {
    const writer = new TransactionWriter(this.#conditions);
    const needsMarks =
      (this.options.id !== undefined && this.#ownCount > 0) ||
      this.#writes.some(({ operation, alone }) => alone && reportsExistence(operation.code));
    for (const { target, operation, alone } of this.#writes) writer.add(target, operation, alone && needsMarks);
    const targets = this.#writes.map(({ target }) => target);
    // With this target, the transaction fails if the policy of the collection is refused, as the write alone would.
    const declaring = targets.find(({ declaration }) => declaration !== undefined);
    const calls = this.#calls.on(withLocal(declaring ?? this.#calls.target, this.options.local));
    try {
      return await this.#sendInOrder(calls, targets, (repeats) =>
        calls.send(Op.store.transaction, { ...this.options, repeats, parts: this.#writes }, writer.finish()),
      );
    } catch (error) {
      if (error instanceof MerganserError && this.#separateAfter(error)) return this.#send();
      throw error;
    }
  }

  #sendInOrder(calls: Calls, targets: Target[], send: (repeats?: number) => Promise<unknown>): Promise<unknown> {
    const { options } = this;
    const order = heldWritesOf(calls.sink);
    const debits = this.#writes.filter(({ operation }) => needsRights(operation));
    if (debits.length > 0)
      return order.repeatable(debits, this.#uses(), options, (attempt) =>
        retryWhileRightsLack(calls, options, targets, (repeats) => attempt(() => send(repeats))),
      );
    const run = (): Promise<unknown> => retryWhileRightsLack(calls, options, targets, send);
    return order.isBusy ? order.write(this.#uses(), options, run) : run();
  }

  #uses(): Use[] {
    // Only the last expiry of each key takes effect.
    const expiring = this.#writes.filter(({ operation }) => operation.expiry !== undefined);
    const expiries = new Map(expiring.map(({ target, operation }) => [target.key, operation.expiry]));
    return [
      // A condition holds back no addition.
      ...this.#conditions.map(([key]): Use => [key, true]),
      ...this.#writes.flatMap(({ target, operation }) => usesOf(target, operation, expiries.get(target.key))),
    ];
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
