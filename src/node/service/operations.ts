/**
 * Executes the reads, writes and transactions of clients on the store, which validates their operands. A call on one key
 * takes effect at once. Queries, transactions and Yjs docs return steps, which the caller runs with pauses.
 *
 * An `Operation` is a decoded method call: its `code`, its operands and an optional `expiry`. Its `Target` is the key
 * with its type and options. `target.name` returns the key after validating it, and so can throw.
 */
import { finish, isSteps, LATER, ITEMS_PER_STEP, type Steps } from '../../base/steps.js';
import { describeValue } from '../../base/argument.js';
import { MerganserError } from '../../base/error.js';
import { NO_OPTIONS } from '../../base/known-options.js';
import { MAX_TRANSACTION_CHANGES, MAX_UNIQUE_LOOKUPS } from '../../base/limits.js';
import type { VersionCondition } from '../../base/transaction-conditions.js';
import type { Engine } from '../../store/engine.js';
import type { Register } from '../../store/handles/register.js';
import {
  isWait,
  addsContent,
  checkMayExpire,
  isLeaseWrite,
  isShare,
  Op,
  typeOf,
  entryOf,
} from '../../protocol/methods.js';
import { perform } from '../../protocol/operand-reader.js';
import type { Operation } from '../../protocol/operands.js';
import { commonPartition } from '../../protocol/partitions/scope.js';
import { reportsExistence, transactionOf, type TransactionReader } from '../../protocol/transaction.js';
import {
  declareCollection,
  isCollectionRead,
  isDocumentWrite,
  prepareDocumentWrites,
  readCollection,
  waitsForIndexes,
  writeDocument,
} from './collections.js';
import { checkType, Target } from './target.js';
import { writeLease } from './leases.js';
import { joinBytes } from '../../base/byte-array.js';
import { EncodedValue } from '../../base/encoded-value.js';
import { totalLength } from '../../protocol/pieces.js';
import { ValueEncoder } from '../../protocol/value-encoder.js';
import { Listing } from '../../store/handles/listing.js';
import { readChangesOperand } from '../../protocol/changes.js';
import { readTotalsOperand } from '../../protocol/totals.js';
import type { WriteName } from '../../store/ids/duplicates/write-name.js';
import { SKIPPED } from './once.js';
import { noteTransaction } from './spread-transactions.js';

interface Write {
  readonly target: Target;
  readonly operation: Operation;
  /** See protocol/transaction.ts. */
  readonly isOuter?: boolean;
}

/** How a transaction treats the update of a missing document: skip the update (SDK), or fail as a whole (HTTP). */
type IfMissing = 'ignore' | 'refuse';

/** Writes above this size may take long. */
const LARGE_WRITE_BYTES = 32 * 1024;

/** Whether a write is sure to be fast. One that removes may meet a large key, however small it is. */
export function isQuickWrite(code: number, bytes: number): boolean {
  if (bytes > LARGE_WRITE_BYTES) return false;
  return addsContent(code) || isDocumentWrite(code) || isShare(code) || isLeaseWrite(code);
}

/**
 * Executes a write, or returns its steps, of which only the last changes data.
 * Its result is false if there was nothing to change. Writes to gauges and
 * presences belong to the client's session, which executes them (session.ts).
 * @param call executes the operation on the handle of its key, the object with the methods of the key's type
 */
export function performWrite(
  store: Engine,
  target: Target,
  operation: Operation,
  call: typeof perform = perform,
): unknown {
  const { moment } = store.replica;
  moment.stopClock();
  try {
    return beginWrite(store, target, operation, call);
  } finally {
    moment.resumeClock();
  }
}

function beginWrite(store: Engine, target: Target, operation: Operation, call: typeof perform): unknown {
  const { code, expiry } = operation;
  if (code === Op.store.expire) return target.expire(store, expiry ?? NO_OPTIONS);
  if (code === Op.store.delete) return target.delete(store);
  if (isDocumentWrite(code)) return writeDocument(store, target.name, operation);
  if (code === Op.store.declareCollection) return declareCollection(store, operation);
  if (code === Op.store.transaction) return performTransaction(store, operation, 'ignore');
  if (expiry !== undefined) checkMayExpire(code);
  if (isLeaseWrite(code)) return writeLease(store, target.name, operation);
  const handle = target.handle(store);
  if (code === Op.counter.increment || code === Op.window.add) target.noteAddition(store);
  // `addContent` is a separate function, because its closure would cost an allocation in every call of this one.
  return expiry !== undefined && addsContent(code)
    ? addContent(store, target, operation, call)
    : call(handle, operation);
}

/** Executes a write that creates its key if that is missing or has expired, and sets the operation's expiry. */
function addContent(store: Engine, target: Target, operation: Operation, call: typeof perform): unknown {
  const { code, expiry = NO_OPTIONS } = operation;
  const handle = target.handle(store);
  // A fast path for the most frequent write with an expiry.
  if (code === Op.register.set) return (handle as Register).set(operation.value, expiry);
  return store.writeExpiring(target.type, target.key, expiry, () => call(handle, operation));
}

/**
 * Executes all writes of a transaction, or none. The writes are decoded and validated over several steps, and then
 * applied in a single step. Errors: VERSION_CHANGED, NOT_FOUND, BAD_ARGUMENT if they change too much, and those of the
 * writes. The result is SKIPPED, or the indexes of the outer writes that have missed their keys, if there are any.
 */
export function performTransaction(
  store: Engine,
  operation: Operation,
  ifMissing: IfMissing,
  name?: WriteName,
): Steps<unknown> {
  // The decoder reuses the operation, so the steps must not refer to it.
  return runTransaction(store, transactionOf(operation), ifMissing, name);
}

function* runTransaction(
  store: Engine,
  transaction: TransactionReader,
  ifMissing: IfMissing,
  name: WriteName | undefined,
): Steps<unknown> {
  while (transaction.readPart()) yield;
  const { conditions } = transaction;
  checkPartition(store, transaction);
  const writes: Write[] = [];
  for (const { target: key, operation, isOuter } of transaction.writes) {
    const target = new Target(key.type, key.key, key.options, /* isOfSdk */ ifMissing === 'ignore');
    checkType(target, operation.code);
    if (isStoreMethod(operation)) target.checkKey();
    else target.checkOptions(store);
    if (writes.push({ target, operation, isOuter }) % ITEMS_PER_STEP === 0) yield;
  }
  // The writes cannot pause, so do the slow work first: wait for unique indexes to be built, and remove large expired
  // keys that the writes will recreate.
  const documents = writes.filter(({ operation }) => isDocumentWrite(operation.code));
  if (documents.some(({ target }) => waitsForIndexes(store, target.key)))
    yield* prepareDocumentWrites(store, keysOf(documents));
  const removal = store.mayHideKeys ? store.removeBeforeCreation(createdKeys(writes)) : undefined;
  if (removal !== undefined) {
    // The removal cannot be rolled back.
    store.checkConditions(conditions);
    yield* removal;
  }
  // A large transaction cannot be interrupted, so start it in a fresh turn of the event loop.
  if (writes.length >= ITEMS_PER_STEP) yield LATER;
  return commitTransaction(store, conditions, writes, ifMissing, name);
}

/** Errors: CROSS_PARTITION. */
function checkPartition(store: Engine, { conditions, writes }: TransactionReader): void {
  const { scope } = store.replica;
  if (scope !== undefined && writes.some(({ operation }) => operation.code === Op.store.declareCollection))
    throw new MerganserError(
      'CROSS_PARTITION',
      'with partitions, a transaction cannot set a policy; send the policy by itself',
    );
  if (scope === undefined && conditions.length + writes.length < 2) return;
  const keys = conditions.map(([key]) => key).concat(writes.map(({ target }) => target.key));
  if (scope !== undefined) commonPartition(keys, scope.count);
  noteTransaction(store, keys);
}

/** The last step of `performTransaction`, with its result. */
function commitTransaction(
  store: Engine,
  conditions: readonly VersionCondition[],
  writes: readonly Write[],
  ifMissing: IfMissing,
  name: WriteName | undefined,
): unknown {
  // The id refers to the keys of the transaction's own writes, or to all keys if it has only outer ones.
  const own = writes.filter(({ isOuter }) => isOuter !== true);
  let missed: number[] | undefined;
  const write = (): void => {
    store.checkConditions(conditions);
    missed = performWithinLimits(store, writes, ifMissing);
    if (own[0] !== undefined && own.length < writes.length) store.ids.tieReceiptTo(own[0].target.key);
  };
  if (name === undefined) store.atomically(write);
  else if (store.ids.once.execute(name, keysOf(own.length > 0 ? own : writes), write) === 'duplicate') return SKIPPED;
  return missed;
}

function keysOf(writes: readonly Write[]): string[] {
  return writes.map(({ target }) => target.key);
}

/** Like `performWrite`, but the result is SKIPPED for a duplicate. Further errors: BAD_ARGUMENT, UNSUPPORTED_VERSION. */
export function performOnce(store: Engine, target: Target, operation: Operation, name: WriteName): unknown {
  const { code } = operation;
  if (code === Op.store.transaction) return performTransaction(store, operation, 'ignore', name);
  // The decoder reuses the operation.
  if (isDocumentWrite(code)) return writeDocumentOnce(store, target, { ...operation }, name);
  if (isShare(code) || isStoreMethod(operation) || target.type === 'doc' || code === Op.counter.take)
    throw new MerganserError('BAD_ARGUMENT', `${entryOf(code).name} of a ${target.type} takes no id`);
  return commitSingle(store, { target, operation }, name);
}

function commitSingle(store: Engine, write: Write, name: WriteName): unknown {
  const keys = keysOfId(write.target, write.operation);
  const outcome = store.ids.once.execute(name, keys, () => void performWithinLimits(store, [write], 'refuse'));
  return outcome === 'duplicate' ? SKIPPED : undefined;
}

/** What the id of a single write refers to: its key, and its field or member. */
export function keysOfId(target: Target, operation: Operation): string[] {
  if (isStoreMethod(operation)) return [target.name];
  const { takes = '' } = entryOf(operation.code).method;
  const keys = [target.name];
  if (takes.startsWith('named')) keys.push(`\u0000field ${operation.name}`);
  if (takes.endsWith('element')) keys.push(`\u0000element ${operation.value as string}`);
  return keys;
}

function* writeDocumentOnce(store: Engine, target: Target, operation: Operation, name: WriteName): Steps<unknown> {
  yield* prepareDocumentWrites(store, [target.name]);
  return commitSingle(store, { target, operation }, name);
}

/** The keys that these writes create if they do not exist. */
function createdKeys(writes: readonly Write[]): string[] {
  const creating = writes.filter(({ operation }) =>
    isStoreMethod(operation) ? operation.code === Op.store.setDocument : addsContent(operation.code),
  );
  return [...new Set(keysOf(creating))];
}

/**
 * Executes the writes without a pause, and enforces the size limits of a transaction. Errors: NOT_FOUND; BAD_ARGUMENT
 * if a limit is exceeded. Returns the indexes of the outer writes that have missed their keys, if there are any.
 */
function performWithinLimits(store: Engine, writes: readonly Write[], ifMissing: IfMissing): number[] | undefined {
  store.limitTransaction(MAX_TRANSACTION_CHANGES);
  // `uniqueLookups` is the store's running total of look-ups in unique indexes.
  const maxLookups = store.uniqueLookups + MAX_UNIQUE_LOOKUPS;
  let missed: number[] | undefined;
  for (let i = 0; i < writes.length; i++) {
    const { target, operation, isOuter } = writes[i] as Write;
    if (ifMissing === 'refuse' && operation.code === Op.store.updateDocument && store.type(target.name) === undefined)
      throw new MerganserError('NOT_FOUND', `the document ${describeValue(target.key)} does not exist`);
    const result = beginWrite(store, target, operation, perform);
    const outcome = isSteps(result) ? finish(result as Steps<unknown>) : result;
    if (outcome === false && operation.code === Op.store.updateDocument) store.ids.order.missedUpdates++;
    if (outcome === false && isOuter === true && reportsExistence(operation.code)) (missed ??= []).push(i);
    if (store.uniqueLookups > maxLookups)
      throw new MerganserError(
        'BAD_ARGUMENT',
        `a transaction can add ${MAX_UNIQUE_LOOKUPS} values to unique indexes; divide it`,
      );
  }
  return missed;
}

/** Whether the operation takes, reads or closes a snapshot. The session executes such operations (snapshots.ts). */
export function concernsSnapshots({ code }: Operation): boolean {
  return code === Op.store.snapshot || code === Op.store.snapshotRead || code === Op.store.closeSnapshot;
}

/**
 * Executes a read, for a request or a subscription. Snapshots and waits for replication are handled by requests.ts,
 * so they get here only if a client tries to subscribe to them.
 * Errors: those of the read; MALFORMED_MESSAGE for a subscription to a snapshot, or to a wait for replication.
 */
export function performRead(store: Engine, target: Target, operation: Operation): unknown {
  if (concernsSnapshots(operation)) throw new MerganserError('MALFORMED_MESSAGE', 'a snapshot has no subscriptions');
  if (isWait(operation)) throw new MerganserError('MALFORMED_MESSAGE', 'a wait for replication has no subscriptions');
  if (isCollectionRead(operation.code)) return readCollection(store, operation);
  if (operation.code === Op.store.totals) return store.openTotals.read(readTotalsOperand(operation));
  if (operation.code === Op.store.changes) {
    const { prefix, cursor } = readChangesOperand(operation);
    return store.feeds.page(prefix, cursor);
  }
  const { moment } = store.replica;
  return moment.run(() => {
    const result = perform(isStoreMethod(operation) ? store : target.handle(store), operation);
    if (!(result instanceof Listing) && operation.code !== Op.log.since) return result;
    // A listing ends with the next write, so it is encoded before other clients are served.
    const pieces = finish(new ValueEncoder().encode(result instanceof Listing ? result.batches() : result));
    moment.checkRoom(totalLength(pieces));
    return new EncodedValue(joinBytes(pieces));
  });
}

/** Whether the operation is a method of the store itself, such as `delete`, and not of a data type. */
function isStoreMethod({ code }: Operation): boolean {
  return typeOf(code) === undefined;
}
