/**
 * Executes a client's transaction: all its writes, or none. It is decoded and checked first, and then written in one
 * step. A usual transaction does both at once. Only a large one, or one that must wait, returns steps.
 *
 * A single write with an id is a transaction of one write.
 */
import { describeValue } from '../../base/argument.js';
import { MerganserError } from '../../base/error.js';
import { MAX_TRANSACTION_CHANGES, MAX_UNIQUE_LOOKUPS } from '../../base/limits.js';
import { finish, isSteps, ITEMS_PER_STEP, LATER, type Steps } from '../../base/steps.js';
import type { VersionCondition } from '../../base/transaction-conditions.js';
import { addsContent, entryOf, isShare, Op } from '../../protocol/methods.js';
import { perform } from '../../protocol/operand-reader.js';
import type { Operation } from '../../protocol/operands.js';
import { commonPartition } from '../../protocol/partitions/scope.js';
import {
  reportsExistence,
  transactionOf,
  type TransactionReader,
  type TransactionWrite,
} from '../../protocol/transaction.js';
import type { Engine } from '../../store/engine.js';
import { NO_CONTENT, type WriteContent, type WriteName } from '../../store/features/ids/duplicates/write-name.js';
import { hasUniqueIndex, isDocumentWrite, prepareDocumentWrites, waitsForIndexes } from './collections.js';
import { contentOfWrite, operationOn, SKIPPED } from './once.js';
import { beginWrite, isStoreMethod, performWrite } from './operations.js';
import { noteTransaction } from './spread-transactions.js';
import { checkType, Target } from './target.js';
import { kindOfWrite } from './write-kinds.js';

/** Thrown to roll a transaction back. */
const UNDO = new Error('the transaction is undone');

interface Write {
  readonly target: Target;
  readonly operation: Operation;
  /** See protocol/transaction.ts. */
  readonly isOuter: boolean;
}

/** How a transaction treats the update of a missing document: skip the update (SDK), or fail as a whole (HTTP). */
export type IfMissing = 'ignore' | 'refuse';

/**
 * Returns the result, or steps that lead to it. The result is SKIPPED for a duplicate, or else the indexes of the outer
 * writes that have missed their keys, if there are any. Errors: VERSION_CHANGED, NOT_FOUND, BAD_ARGUMENT if the writes
 * change too much, ID_REUSED, and those of the writes.
 * @param content what the id refers to, if that is not simply the writes
 */
export function performTransaction(
  store: Engine,
  operation: Operation,
  ifMissing: IfMissing,
  name?: WriteName,
  content?: WriteContent,
): unknown {
  // The decoder reuses the operation, so the steps must not refer to it.
  const reader = transactionOf(operation);
  const transaction = new Transaction(store, reader.conditions, ifMissing, name, content);
  const isReady = !reader.readPart() && !transaction.addPart(reader) && transaction.needsNoWait();
  return isReady ? transaction.commit() : transaction.commitInSteps(reader);
}

/**
 * Checks the conditions of a transaction, and tries its writes to collections with unique indexes. Changes nothing.
 * Errors: as `performTransaction`.
 */
export function tryTransaction(store: Engine, reader: TransactionReader, ifMissing: IfMissing): void {
  const transaction = new Transaction(store, reader.conditions, ifMissing);
  while (transaction.addPart(reader));
  transaction.try();
}

/** What the id of a transaction refers to. */
export function contentOfTransaction(writes: readonly TransactionWrite[]): WriteContent {
  const own = ownWrites(writes);
  return { operations: own.map(({ target, operation }) => operationOn(target.key, operation)), keys: own.map(keyOf) };
}

/** The id refers to the transaction's own writes, or to all if it has only outer ones. */
function ownWrites<W extends TransactionWrite>(writes: readonly W[]): readonly W[] {
  const own = writes.some(({ isOuter }) => isOuter) ? writes.filter(({ isOuter }) => !isOuter) : writes;
  return own.length > 0 ? own : writes;
}

/** Like `performWrite`, but the result is SKIPPED for a duplicate. Further errors: BAD_ARGUMENT, ID_REUSED. */
export function performOnce(store: Engine, target: Target, operation: Operation, name: WriteName): unknown {
  const { code } = operation;
  const isDocument = isDocumentWrite(code);
  const concernsKey = isDocument || code === Op.store.delete || code === Op.store.expire;
  if (!concernsKey && (isShare(code) || isStoreMethod(operation) || target.type === 'doc' || code === Op.counter.take))
    throw new MerganserError('BAD_ARGUMENT', `${entryOf(code).name} of a ${target.type} takes no id`);
  const content = contentOfWrite(operationOn(target.name, operation));
  if (kindOfWrite(code).isRemoval === true) {
    const remove = (): void => void performWrite(store, target, operation);
    return store.ids.once.executeRemoval(name, content, remove) === 'duplicate' ? SKIPPED : undefined;
  }
  const waits = isDocument && waitsForIndexes(store, target.key);
  const transaction = new Transaction(store, [], 'refuse', name, content);
  // The decoder reuses the operation.
  transaction.writes.push({ target, operation: waits ? { ...operation } : operation, isOuter: false });
  return waits ? commitAfter(prepareDocumentWrites(store, [target.key]), transaction) : transaction.commit();
}

function* commitAfter(wait: Steps<void>, transaction: Transaction): Steps<unknown> {
  yield* wait;
  return transaction.commit();
}

class Transaction {
  /** The writes that are checked so far. */
  readonly writes: Write[] = [];
  readonly #store: Engine;
  readonly #conditions: readonly VersionCondition[];
  readonly #ifMissing: IfMissing;
  readonly #name: WriteName | undefined;
  readonly #content: WriteContent | undefined;
  /** The indexes of the outer writes that have missed their keys. */
  #missed: number[] | undefined;

  constructor(
    store: Engine,
    conditions: readonly VersionCondition[],
    ifMissing: IfMissing,
    name?: WriteName,
    content?: WriteContent,
  ) {
    this.#store = store;
    this.#conditions = conditions;
    this.#ifMissing = ifMissing;
    this.#name = name;
    this.#content = content;
  }

  /** Checks the next writes of a transaction that is decoded. Returns whether any are left. */
  addPart(reader: TransactionReader): boolean {
    const { writes } = this;
    if (writes.length === 0) checkPartition(this.#store, reader);
    const end = Math.min(reader.writes.length, writes.length + ITEMS_PER_STEP);
    while (writes.length < end) {
      const { target: key, operation, isOuter } = reader.writes[writes.length] as (typeof reader.writes)[number];
      const target = new Target(key.type, key.key, key.options);
      checkType(target, operation.code);
      if (isStoreMethod(operation)) target.checkKey();
      else target.checkOptions(this.#store);
      writes.push({ target, operation, isOuter });
    }
    return end < reader.writes.length;
  }

  /** Whether `commitInSteps` would have nothing to do before the commit. */
  needsNoWait(): boolean {
    return this.writes.length < ITEMS_PER_STEP && !this.#waitsForIndexes() && this.#removal() === undefined;
  }

  /** The writes cannot pause, so the slow work comes first. */
  *commitInSteps(reader: TransactionReader): Steps<unknown> {
    yield;
    while (reader.readPart()) yield;
    while (this.addPart(reader)) yield;
    const documents = this.writes.filter(({ operation }) => isDocumentWrite(operation.code));
    if (this.#waitsForIndexes()) yield* prepareDocumentWrites(this.#store, documents.map(keyOf));
    const removal = this.#removal();
    if (removal !== undefined) {
      // The removal cannot be rolled back.
      this.#store.checkConditions(this.#conditions);
      yield* removal;
    }
    // A large transaction cannot be interrupted, so start it in a fresh turn of the event loop.
    if (this.writes.length >= ITEMS_PER_STEP) yield LATER;
    return this.commit();
  }

  /** Whether a unique index that a write needs is still being built. */
  #waitsForIndexes(): boolean {
    for (const { target, operation } of this.writes)
      if (isDocumentWrite(operation.code) && waitsForIndexes(this.#store, target.key)) return true;
    return false;
  }

  /** Steps that remove the large expired keys which the writes will create again, if there are any. */
  #removal(): Steps<void> | undefined {
    if (!this.#store.mayHideKeys) return undefined;
    const creating = this.writes.filter(({ operation }) =>
      isStoreMethod(operation) ? operation.code === Op.store.setDocument : addsContent(operation.code),
    );
    return this.#store.removeBeforeCreation([...new Set(creating.map(keyOf))]);
  }

  commit(): unknown {
    const [store, name] = [this.#store, this.#name];
    if (name === undefined) store.atomically(this.#write);
    else if (
      store.ids.once.execute(name, name.kind === 'id' ? this.#describe() : NO_CONTENT, this.#write) === 'duplicate'
    )
      return SKIPPED;
    return this.#missed;
  }

  #describe(): WriteContent {
    return this.#content ?? contentOfTransaction(this.writes);
  }

  /** The other writes are left out, because their outcome can depend on the node, as that of a debit does. */
  try(): void {
    const store = this.#store;
    const tried = this.writes.splice(0).filter(({ target }) => hasUniqueIndex(store, target.key));
    this.writes.push(...tried);
    if (tried.length === 0) return store.checkConditions(this.#conditions);
    try {
      store.atomically(() => {
        this.#write();
        throw UNDO;
      });
    } catch (error) {
      if (error !== UNDO) throw error;
    }
  }

  /** Executes the writes without a pause. Errors: NOT_FOUND; BAD_ARGUMENT if they exceed a limit of transactions. */
  readonly #write = (): void => {
    const [store, { writes }] = [this.#store, this];
    store.checkConditions(this.#conditions);
    store.limitTransaction(MAX_TRANSACTION_CHANGES);
    // `uniqueLookups` is the store's running total of look-ups in unique indexes.
    const maxLookups = store.uniqueLookups + MAX_UNIQUE_LOOKUPS;
    for (let i = 0; i < writes.length; i++) {
      const { target, operation, isOuter } = writes[i] as Write;
      const isUpdate = operation.code === Op.store.updateDocument;
      if (isUpdate && this.#ifMissing === 'refuse' && store.type(target.name) === undefined)
        throw new MerganserError('NOT_FOUND', `the document ${describeValue(target.key)} does not exist`);
      if (isUpdate && isOuter) store.ids.order.checkReceived(target.name);
      const result = beginWrite(store, target, operation, perform);
      const outcome = isSteps(result) ? finish(result as Steps<unknown>) : result;
      if (outcome === false && isUpdate) store.ids.order.noteMissedUpdate();
      if (outcome === false && isOuter && reportsExistence(operation.code)) (this.#missed ??= []).push(i);
      if (store.uniqueLookups > maxLookups)
        throw new MerganserError(
          'BAD_ARGUMENT',
          `a transaction can add ${MAX_UNIQUE_LOOKUPS} values to unique indexes; divide it`,
        );
    }
    const own = ownWrites(writes);
    if (own !== writes) store.ids.tieReceiptTo(keyOf(own[0] as Write));
  };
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

function keyOf({ target }: TransactionWrite): string {
  return target.key;
}
