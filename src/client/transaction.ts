/**
 * Transactions. The writes of a transaction are collected while its function runs, and sent as one operation, which the
 * node executes as a whole or not at all. Example of a function with two writes:
 *
 *     (tx) => {
 *       tx.counter('sold').increment();
 *       tx.set('free seats').delete('A7');
 *     }
 *
 * `collectWrites` is the entry point. A transaction reuses the ordinary handles, and replaces the layers around them:
 *
 *   role                          usually      in a transaction
 *   opens handles                 `Database`   `CollectingHandles`, the `tx` above
 *   validates arguments           `Calls`      `CollectedCalls`, which throws instead of rejecting
 *   receives the valid writes     `Session`    `WriteCollector`, which encodes them instead of sending them
 */
import { checkFunction } from '../base/argument.js';
import { MerganserError } from '../base/error.js';
import { IN_PAGE } from '../base/in-page.js';
import { checkKnown, NO_OPTIONS } from '../base/known-options.js';
import { checkVersions, type VersionCondition, type Versions } from '../base/transaction-conditions.js';
import type { AnyDocument } from '../store/collections/collection.js';
import type { TypeName } from '../crdt/crdt.js';
import type { HandleOptions } from '../protocol/key-target.js';
import type { Operation } from '../protocol/operands.js';
import { TransactionWriter } from '../protocol/transaction.js';
import type { RightsOptions } from './bounded-handle.js';
import { checkWriteOptions, type KeyWriteOptions, WRITE_OPTIONS, type WriteOptions } from './call-options.js';
import { CollectionWrites } from './collection.js';
import { Calls, type CallSink, withCallerErrors } from './calls.js';
import type { Handle } from './handle.js';
import type { OpenHandle } from './handle-source.js';
import { newHandle, type HandleMethods } from './handles.js';
import { KeyWrites } from './key-writes.js';
import { expiryIn } from './session.js';
import { newTarget, type Target } from './target.js';
import type { Duration } from '../base/units.js';
import type { IdOption } from '../base/write-id.js';

export interface TransactionOptions extends WriteOptions, IdOption, Pick<RightsOptions, 'timeoutMs'> {
  /** Keys with the versions that they must still have; see `Database.version`. */
  readonly if?: Versions | undefined;
}

const TRANSACTION_OPTIONS: Readonly<Record<keyof TransactionOptions, true>> = {
  ...WRITE_OPTIONS,
  timeoutMs: true,
  if: true,
  id: true,
};

interface CheckedOptions {
  readonly conditions: readonly VersionCondition[];
  /** How long to retry while the node lacks the rights (the escrow quota) to change a bounded counter. */
  readonly timeoutMs: number | undefined;
  /** The options for sending the transaction as one write. */
  readonly write: WriteOptions & IdOption;
}

/** Errors: BAD_ARGUMENT, BAD_KEY, KEY_TOO_LONG. */
export function checkTransactionOptions(options: TransactionOptions | undefined): CheckedOptions {
  return withCallerErrors(() => {
    const { if: versions, timeoutMs, ...write } = checkWriteOptions(options, TRANSACTION_OPTIONS) ?? {};
    return { conditions: checkVersions(versions), timeoutMs, write };
  });
}

/**
 * The write methods of handles must return a promise, and within a transaction they all return this placeholder. It
 * never settles, because only the transaction as a whole has an outcome.
 */
const COLLECTED = new Promise<never>(() => undefined);

/** Collects writes in place of a session. */
class WriteCollector implements CallSink {
  readonly #writer: TransactionWriter;
  #isOver = false;

  constructor(conditions: readonly VersionCondition[]) {
    this.#writer = new TransactionWriter(conditions);
  }

  write(target: Target, operation: Operation, options?: KeyWriteOptions): Promise<never> {
    if (this.#isOver) throw new MerganserError('BAD_ARGUMENT', 'the transaction has already ended');
    if ((options?.durable ?? options?.timeout ?? options?.signal ?? options?.id) !== undefined)
      throw new MerganserError('BAD_ARGUMENT', 'pass the options to the transaction, not to one of its writes');
    this.#writer.add(target, { ...operation, expiry: expiryIn(options) });
    // Only the code of the handle sees this promise; the application receives COLLECTED. Do not return COLLECTED here:
    // some handles attach callbacks to the result, and a global promise that never settles would leak them.
    return new Promise(() => undefined);
  }

  read(): never {
    throw new MerganserError('BAD_ARGUMENT', 'a transaction cannot read; read before it, and pass versions in `if`');
  }

  subscribe(): never {
    return this.read();
  }

  /** Refuses further writes. */
  end(): void {
    this.#isOver = true;
  }

  get bytes(): Uint8Array {
    return this.#writer.finish();
  }
}

/** The `Calls` of a transaction. Errors are thrown synchronously, so that an invalid write aborts the transaction. */
class CollectedCalls extends Calls {
  override get isCollected(): boolean {
    return true;
  }

  /** Runs the body of a write method. `withCallerErrors` converts any thrown error to a `MerganserError`. */
  override promised<T>(call: () => Promise<T>): Promise<T> {
    void withCallerErrors(call);
    return COLLECTED;
  }
}

/**
 * Keeps only the write methods of the handle `H`, which are the methods that return `Promise<Result>`, and makes them
 * return nothing. For a counter, `increment(n): Promise<void>` becomes `increment(n): void`, and reads are omitted.
 */
type Writes<H, Result = void> = {
  readonly [Name in keyof H as H[Name] extends (...given: never[]) => Promise<Result> ? Name : never]: (
    ...given: H[Name] extends (...given: infer Given) => unknown ? Given : never
  ) => void;
};

/** Handles whose writes belong to one transaction. */
export type Transaction = {
  readonly [Type in keyof HandleMethods]: (
    ...given: Parameters<HandleMethods[Type]>
  ) => Writes<ReturnType<HandleMethods[Type]>>;
} & {
  /** The handle of a key of any type, including a custom type. */
  open<H = OpenHandle>(type: TypeName, key: string, options?: HandleOptions): Writes<H>;
  /** The writes of a collection. */
  collection<T extends object = AnyDocument>(name: string): Writes<CollectionWrites<T>, unknown>;
  /** Deletes the visible value of a key, whatever its type. */
  delete(key: string): void;
  /** Lets a key expire, as `Database.expire`. */
  expire(key: string, ttl: Duration): void;
  expireAt(key: string, time: number): void;
  persist(key: string): void;
};

/** The `tx` that the function of a transaction receives. */
class CollectingHandles extends KeyWrites {
  protected override readonly calls: Calls;

  constructor(collector: WriteCollector) {
    super();
    this.calls = new CollectedCalls(collector);
  }

  collection<T extends object>(name: string, ...surplus: unknown[]): CollectionWrites<T> {
    // Unlike `Database.collection`, this method takes no options. Both branches refuse them; the browser build
    // (IN_PAGE) uses the generic error message, to stay small.
    if (IN_PAGE) checkKnown(surplus[0] ?? NO_OPTIONS, NO_OPTIONS);
    else if (surplus[0] !== undefined)
      throw new MerganserError(
        'BAD_ARGUMENT',
        'a transaction cannot declare a policy or a schema; call tx.collection(name)',
      );
    return new CollectionWrites<T>(this.calls, name);
  }

  protected handle(type: TypeName, key: string, options: object | undefined): Handle {
    return newHandle(this.calls, newTarget(type, key, options));
  }
}

/** Runs `work`, and returns its writes, encoded. Errors: those of `work`, BAD_ARGUMENT, TRANSACTION_ASYNC. */
export function collectWrites(work: (tx: Transaction) => void, conditions: readonly VersionCondition[]): Uint8Array {
  checkFunction('a transaction', work);
  const collector = new WriteCollector(conditions);
  try {
    const result: unknown = work(new CollectingHandles(collector));
    // Refuse a `work` that returns a promise. COLLECTED is exempt, because a synchronous arrow
    // function such as `(tx) => tx.set(key).add(1)` returns it.
    if (typeof (result as Partial<PromiseLike<unknown>> | undefined)?.then === 'function' && result !== COLLECTED) {
      // `work` keeps running, and its later writes throw. Swallow that rejection, so that it does not end the process.
      Promise.resolve(result).catch(() => undefined);
      throw new MerganserError('TRANSACTION_ASYNC', 'the transaction function returned a promise');
    }
  } finally {
    collector.end();
  }
  return collector.bytes;
}
