/**
 * Transactions. The writes of a transaction are collected while its function runs, and sent as one operation, which the
 * node executes as a whole or not at all. Example of a function with two writes:
 *
 *     (tx) => {
 *       tx.counter('sold').increment();
 *       tx.set('free seats').delete('A7');
 *     }
 *
 * `runTransaction` is the entry point. A transaction reuses the ordinary handles, and replaces the layers around them:
 *
 *   role                          usually      in a transaction
 *   opens handles                 `Database`   `CollectingHandles`, the `tx` above
 *   validates arguments           `Calls`      `CollectedCalls`, which throws instead of rejecting
 *   receives the valid writes     `Session`    `TransactionWrites`, which sends them as one
 */
import { checkFunction, isThenable } from '../base/argument.js';
import { MerganserError } from '../base/error.js';
import type { NoOptions } from '../base/known-options.js';
import { checkVersions, type Versions } from '../base/transaction-conditions.js';
import type { AnyDocument } from '../store/features/collections/collection.js';
import type { List } from '../store/data-types/handles/list.js';
import type { Log } from '../store/data-types/handles/log.js';
import type { Register } from '../store/data-types/handles/register.js';
import type { Stream } from '../store/data-types/handles/stream.js';
import type { ExpiryOptions } from '../base/expiry-time.js';
import type { TypeName } from '../crdt/crdt.js';
import type { HandleOptions } from '../protocol/key-target.js';
import type { Operation } from '../protocol/operands.js';
import type { RightsOptions } from './bounded-handle.js';
import { checkWriteOptions, type SendOptions, WRITE_OPTIONS, type WriteOptions } from './call-options.js';
import { CollectionWrites } from './collection.js';
import { Calls, withCallerErrors } from './calls.js';
import type { Handle } from './handle.js';
import type { OpenHandle } from './handle-source.js';
import { newHandle, type ClientHandle, type HandleMethods, type LogHandle } from './handles.js';
import { KeyWrites } from './key-writes.js';
import { TransactionWrites } from './transaction-writes.js';
import { newTarget } from './target.js';
import type { Duration } from '../base/units.js';
import type { IdOption } from '../base/write-id.js';

export interface TransactionOptions extends WriteOptions, IdOption, Pick<RightsOptions, 'timeoutMs' | 'failFast'> {
  /** Keys with the versions that they must still have; see `Database.version`. */
  readonly if?: Versions | undefined;
  /** Checks conditions and unique values only at the client's node, so that several nodes can each accept them. */
  readonly local?: boolean | undefined;
}

const TRANSACTION_OPTIONS: Readonly<Record<keyof TransactionOptions, true>> = {
  ...WRITE_OPTIONS,
  timeoutMs: true,
  failFast: true,
  if: true,
  local: true,
  id: true,
  scope: true,
};

/**
 * The write methods of handles must return a promise, and within a transaction they all return this placeholder. It
 * never settles, because only the transaction as a whole has an outcome.
 */
const COLLECTED = new Promise<never>(() => undefined);

/** The `Calls` of a transaction. Errors are thrown synchronously, so that an invalid write aborts the transaction. */
class CollectedCalls extends Calls {
  override joinOr<T>(operation: Operation, options: SendOptions | undefined): Promise<T> {
    return this.sink.write(this.target, operation, options);
  }

  override read(): never {
    return withCallerErrors(() => (this.sink as TransactionWrites).read());
  }

  override promisedWrite<T>(call: () => Promise<T>): Promise<T> {
    return this.promised(call);
  }

  /** Runs the body of a write method. `withCallerErrors` converts any thrown error to a `MerganserError`. */
  override promised<T>(call: () => Promise<T>): Promise<T> {
    void withCallerErrors(call);
    return COLLECTED;
  }
}

/**
 * Keeps only the write methods of the handle `H`, which are the methods that return `Promise<Result>`, and makes them
 * return `R`. For a counter, `increment(n): Promise<void>` becomes `increment(n): R`, and reads are omitted.
 */
type Writes<H, R, Result = void> = {
  readonly [Name in keyof H as H[Name] extends (...given: never[]) => Promise<Result> ? Name : never]: (
    ...given: H[Name] extends (...given: infer Given) => unknown ? Given : never
  ) => R;
};

type TypedMapWrites<T, R> = Omit<Writes<ClientHandle<'map'>, R>, 'set' | 'assign'> & {
  set<Field extends keyof T & string>(field: Field, value: T[Field], options?: ExpiryOptions): R;
  assign(fields: Partial<T>, options?: ExpiryOptions): R;
};

/** Handles that can only write, and whose writes return `R`. */
type WriteHandles<R> = {
  readonly [Type in Exclude<keyof HandleMethods, 'register' | 'list' | 'stream' | 'log' | 'map'>]: (
    ...given: Parameters<HandleMethods[Type]>
  ) => Writes<ReturnType<HandleMethods[Type]>, R>;
} & {
  // A mapped type would lose the type parameters.
  register<T = unknown>(key: string, options?: NoOptions): Writes<ClientHandle<'register', Register<T>>, R>;
  list<T = unknown>(key: string, options?: NoOptions): Writes<ClientHandle<'list', List<T>>, R>;
  stream<T = unknown>(key: string, options?: NoOptions): Writes<ClientHandle<'stream', Stream<T>>, R>;
  log<T = unknown>(...given: Parameters<HandleMethods['log']>): Writes<ClientHandle<'log', Log<T>, LogHandle<T>>, R>;
  map(key: string, options?: NoOptions): Writes<ClientHandle<'map'>, R>;
  map<T>(key: string, options?: NoOptions): TypedMapWrites<T, R>;
  // `ReturnType` reads the last overload.
  map(key: string, options?: NoOptions): Writes<ClientHandle<'map'>, R>;
  /** The handle of a key of any type, including a custom type. */
  open<H = OpenHandle>(type: TypeName, key: string, options?: HandleOptions): Writes<H, R>;
  /** The writes of a collection. */
  collection<T extends object = AnyDocument>(name: string): Writes<CollectionWrites<T>, R, unknown>;
  /** Deletes the visible value of a key, whatever its type. */
  delete(key: string): R;
  /** Lets a key expire, as `Database.expire`. */
  expire(key: string, ttl: Duration): R;
  expireAt(key: string, time: number): R;
  persist(key: string): R;
};

/** Handles whose writes belong to one transaction. */
export type Transaction = WriteHandles<void>;

/**
 * The writes that a `Database` and a `Transaction` have in common, for a function that accepts either. Await a write
 * of a `Database`. Never await one of a `Transaction`, because only the whole transaction has an outcome.
 */
export type Writer = WriteHandles<Promise<unknown> | void>;

/** The `tx` that the function of a transaction receives. */
class CollectingHandles extends KeyWrites {
  protected override readonly calls: Calls;

  constructor(collector: TransactionWrites) {
    super();
    this.calls = new CollectedCalls(collector);
  }

  collection<T extends object>(name: string, ...surplus: unknown[]): CollectionWrites<T> {
    // Unlike `Database.collection`, this method takes no options.
    if (surplus[0] !== undefined)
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

/** Runs `work`, and sends its writes. Errors: those of `work` and of the writes, BAD_ARGUMENT, TRANSACTION_ASYNC. */
export function runTransaction(
  calls: Calls,
  work: (tx: Transaction) => void,
  options?: TransactionOptions,
): Promise<unknown> {
  const { if: versions, ...rest } = checkWriteOptions(options, TRANSACTION_OPTIONS) ?? {};
  const writes = new TransactionWrites(calls, checkVersions(versions), rest);
  checkFunction('a transaction', work);
  return writes.run(() => {
    const result: unknown = work(new CollectingHandles(writes));
    // A synchronous arrow function such as `(tx) => tx.set(key).add(1)` returns the promise of its write.
    if (!isThenable(result) || result === COLLECTED || writes.promises.has(result)) return;
    // `work` keeps running, and its later writes throw. Swallow that rejection, so that it does not end the process.
    void Promise.allSettled([result]);
    throw new MerganserError('TRANSACTION_ASYNC', 'the transaction function returned a promise');
  });
}
