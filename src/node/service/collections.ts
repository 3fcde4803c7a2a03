/**
 * Executes the operations of clients on collections and documents (protocol/collections.ts).
 *
 * An operation on a whole collection has one operand with the collection's name and all arguments
 * (`readCollectionOperand`). A write of one document names it by its key, which contains the collection and the id.
 * Long work is returned as `Steps`, a generator that the caller runs with pauses for other clients.
 */
import { isDeepStrictEqual } from 'node:util';
import { checkPolicy } from '../../store/features/collections/policy.js';
import type { Permissions } from '../access/permissions.js';
import type { Claim } from '../../base/claims.js';
import { documentPrefix } from '../../base/collection-name.js';
import { isPlainObject } from '../../base/argument.js';
import { openValue } from '../../base/encoded-items.js';
import { MerganserError } from '../../base/error.js';
import { NO_OPTIONS } from '../../base/known-options.js';
import { decoded } from '../../base/limited-decoding.js';
import type { Steps } from '../../base/steps.js';
import { type CollectionOperand, readCollectionOperand, readFields } from '../../protocol/collections.js';
import { Op } from '../../protocol/methods.js';
import type { Operation } from '../../protocol/operands.js';
import type { AnyDocument, Collection, Entry } from '../../store/features/collections/collection.js';
import type { Follower } from '../../store/features/collections/followers.js';
import type { CollectionPolicy } from '../../store/features/collections/policy.js';
import { checkCountQuery, type Query } from '../../store/features/collections/query.js';
import { SnapshotCollection } from '../../store/features/collections/snapshot-collection.js';
import type { Waiter } from '../../store/features/collections/waiters.js';
import { WrittenFields } from '../../store/writes/elements/written-fields.js';
import type { Engine } from '../../store/engine.js';
import type { Synchronous } from '../../store/api/store.js';
import type { SnapshotView } from '../../store/features/snapshots/snapshot-view.js';

const READS: readonly number[] = [
  Op.store.find,
  Op.store.findUnique,
  Op.store.count,
  Op.store.explain,
  Op.store.ids,
  Op.store.policy,
];

export function isCollectionRead(code: number): boolean {
  return READS.includes(code);
}

export function isDocumentWrite(code: number): boolean {
  return code === Op.store.setDocument || code === Op.store.updateDocument;
}

/**
 * Executes a read of a collection. Returns the result, or a generator (`Steps`) that the caller runs to get it.
 * Errors: those of the collection; MALFORMED_MESSAGE.
 * @param follower for a subscription: the live query from `followCollection`, which tracks the result of this read
 */
export function readCollection(store: Engine, operation: Operation, follower?: Follower): unknown {
  const { name, query = {}, prefix, options } = readCollectionOperand(operation);
  const collection = store.collection(name);
  switch (operation.code) {
    case Op.store.find:
      return collection.findInSteps(query, follower);
    case Op.store.findUnique:
      return collection.findUniqueInSteps(query, follower);
    case Op.store.count:
      return collection.countInSteps(query, follower);
    case Op.store.explain:
      return explain(collection, query);
    case Op.store.ids:
      return collection.keysInSteps(prefix, options);
    default:
      return collection.policy();
  }
}

/** Executes a read of a collection in a snapshot. Errors: as `readCollection`, and SNAPSHOT_CLOSED. */
export function* readSnapshotCollection(view: SnapshotView, operation: Operation): Steps<unknown> {
  const { name, query = {}, prefix, options } = readCollectionOperand(operation);
  const collection = new SnapshotCollection(view, name);
  if (operation.code === Op.store.ids) return yield* collection.keysInSteps(prefix, options);
  if (operation.code === Op.store.findUnique) return yield* collection.findUniqueInSteps(query);
  if (operation.code === Op.store.count) checkCountQuery(query);
  const found = yield* collection.findInSteps(query);
  return operation.code === Op.store.count ? found.length : found;
}

/**
 * Turns a read into a live query: calls `changed` whenever its result may have changed. Errors: those of
 * `Collection.follow`; MALFORMED_MESSAGE.
 */
export function followCollection(store: Engine, operation: Operation, changed: () => void): Follower {
  const { name, query = {} } = readCollectionOperand(operation);
  return store.collection(name).follow(query, changed);
}

/**
 * Sets or updates a document. Returns false if an update finds no document. While a unique index is being built,
 * returns steps that wait for it and then write. Errors: those of the collection; MALFORMED_MESSAGE.
 */
export function writeDocument(store: Engine, key: string, operation: Operation): boolean | Steps<boolean> {
  const collection = store.collectionOf(key);
  if (collection === undefined)
    throw new MerganserError('MALFORMED_MESSAGE', 'the key of a document lacks its collection');
  const preparation = collection.prepareWriteInSteps();
  return preparation === undefined
    ? writeNow(store, collection, key, operation)
    : writeAfter(preparation, store, collection, key, operation);
}

/** Whether `prepareDocumentWrites` has work for this document. */
export function waitsForIndexes(store: Engine, key: string): boolean {
  return store.collectionOf(key)?.prepareWriteInSteps() !== undefined;
}

/**
 * Waits until the unique indexes of these documents' collections are built. Call it before a transaction, because a
 * transaction cannot pause to wait for them.
 */
export function* prepareDocumentWrites(store: Engine, keys: readonly string[]): Steps<void> {
  for (const collection of new Set(keys.map((key) => store.collectionOf(key))))
    yield* collection?.prepareWriteInSteps() ?? [];
}

function* writeAfter(preparation: Steps<void>, ...write: Parameters<typeof writeNow>): Steps<boolean> {
  yield* preparation;
  return writeNow(...write);
}

function writeNow(store: Engine, collection: Collection, key: string, operation: Operation): boolean {
  const expiry = operation.expiry ?? NO_OPTIONS;
  if (operation.code === Op.store.updateDocument)
    return collection.updateForClient(key, changesOfUpdate(operation), expiry);
  collection.setForClient(key, fieldsOfSet(operation), expiry);
  store.keyWatches.onReplacement?.(key);
  return true;
}

function fieldsOfSet(operation: Operation): WrittenFields {
  return WrittenFields.inOperand(operation.value) ?? WrittenFields.of(readFields(operation));
}

export function hasUniqueIndex(store: Engine, key: string): boolean {
  return store.hasUniqueIndexes && store.collectionOf(key)?.hasUniqueIndex === true;
}

/** The claims of a write on unique values. Errors: those of its fields. */
export function uniqueClaimsOf(store: Engine, key: string, operation: Operation): Claim[] {
  if (!isDocumentWrite(operation.code) || !hasUniqueIndex(store, key)) return [];
  const isUpdate = operation.code === Op.store.updateDocument;
  const fields = isUpdate ? changesOfUpdate(operation) : fieldsOfSet(operation);
  return (store.collectionOf(key) as Collection).claimsOf(fields, isUpdate);
}

/** An update has two operands, which may still be encoded: the fields to set, and the names of the fields to remove. */
function changesOfUpdate(operation: Operation): WrittenFields {
  const { set, remove: encoded } = readFields(operation);
  const remove = decoded(encoded);
  const removesNone = !Array.isArray(remove) || remove.length === 0;
  return (
    (removesNone ? WrittenFields.inOperand(set) : undefined) ??
    WrittenFields.of(changesIn({ set: openValue(set), remove }))
  );
}

/**
 * Claims one document that matches a query, as from a job queue: deletes the document, or updates it if the operation
 * has `set`. The steps wait for indexes as `find` does, and return the result of `keep`. Errors: those of the
 * collection and of `keep`; MALFORMED_MESSAGE.
 * @param keep saves the result for the client. Receives the document (undefined if none matches) and the key prefix of
 *   the collection
 * @param waiter a take is retried while its document must first be handed over by another node. `waiter` identifies the
 *   caller across the retries, if this node makes them. The SDK retries by itself, and sends a waiter in the operation
 */
export function takeDocument<R>(
  store: Engine,
  operation: Operation,
  keep: (taken: Entry<AnyDocument> | undefined, prefix: string) => Synchronous<R>,
  waiter?: Waiter,
): Steps<R> {
  const { name, query = {}, atLeastOnce = false, waiter: sdkWaiter, ...changes } = readCollectionOperand(operation);
  const options = changes.set === undefined ? { atLeastOnce } : { atLeastOnce, set: changesIn(changes) };
  const collection = store.collection(name);
  // Use a transaction, so that the take is rolled back if `keep` throws because the document is too large.
  const complete = (take: () => Entry<AnyDocument> | undefined): R =>
    store.transaction<R>(() => keep(take(), documentPrefix(name)));
  const caller = sdkWaiter === undefined ? waiter : { id: sdkWaiter[0], timeoutMs: sdkWaiter[1] };
  return collection.takeInSteps(query, options, complete, caller);
}

/** The fields that the update of a document, or the `assign` of a map, sets or removes. */
export function namesOfChanges(operation: Operation): string[] {
  if (operation.code !== Op.store.updateDocument) return Object.keys(readFields(operation));
  const { names, removed } = changesOfUpdate(operation);
  return [...names, ...removed];
}

/** The changes in the form of `Collection.update`: a field with the value `undefined` is removed. */
function changesIn({ set, remove }: { readonly set?: unknown; readonly remove?: unknown }): AnyDocument {
  const removed = Array.isArray(remove) ? remove.map((field): [string, undefined] => [field, undefined]) : [];
  if (removed.length === 0 && isPlainObject(set)) return set as AnyDocument;
  return { ...(set as object | undefined), ...Object.fromEntries(removed) } as Partial<AnyDocument> as AnyDocument;
}

/**
 * Declares the policy of a collection: its indexes, TTL and backing store. With `replaces`, overwrites the existing
 * policy. Errors: those of the policy; MALFORMED_MESSAGE.
 */
export function declareCollection(store: Engine, operation: Operation): void {
  const operand = readCollectionOperand(operation);
  if (operand.replaces) store.collection(operand.name).configure(policyIn(operand));
  else store.collection(operand.name, policyIn(operand));
}

/** Whether a client that may read a collection declares only what the collection has. That changes nothing. */
export function declaresExistingPolicy(store: Engine, permissions: Permissions, operation: Operation): boolean {
  if (operation.code !== Op.store.declareCollection || permissions.isAdmin) return false;
  const operand = readCollectionOperand(operation);
  const prefix = documentPrefix(operand.name);
  if (operand.replaces || !permissions.allowsAll('read', prefix) || permissions.allowsAll('write', prefix))
    return false;
  const needed = checkPolicy(policyIn(operand));
  const present = store.collection(operand.name).policy();
  const has = (kind: 'indexes' | 'unique' | 'local'): boolean =>
    (needed[kind] ?? []).every((index) => present[kind]?.some((other) => isDeepStrictEqual(index, other)));
  const hasTtl = needed.ttl === undefined || needed.ttl === (present.ttl ?? Number.POSITIVE_INFINITY);
  return (
    has('indexes') && has('unique') && has('local') && hasTtl && (needed.backing ?? present.backing) === present.backing
  );
}

/** Applies a declaration that a client repeats after a reconnect. Errors: those of the policy; MALFORMED_MESSAGE. */
export function restorePolicy(store: Engine, operation: Operation): void {
  const operand = readCollectionOperand(operation);
  // A missing `ttl` means "never expire" if the client called `configure` (`replaces`), but "unspecified" in a plain
  // declaration. So make the first meaning explicit.
  const defaults = operand.replaces ? { ttl: Number.POSITIVE_INFINITY } : {};
  store.restorePolicy(operand.name, { ...defaults, ...policyIn(operand) });
}

function policyIn({ indexes = [], unique = [], local = false, ttl, backing }: CollectionOperand): CollectionPolicy {
  // A `ttl` of null means that documents never expire.
  return {
    indexes,
    unique,
    local,
    ...(ttl !== undefined && { ttl: ttl ?? Number.POSITIVE_INFINITY }),
    ...(backing !== undefined && { backing }),
  };
}

function* explain(collection: Collection, query: Query<AnyDocument>): Steps<object> {
  const explanation = yield* collection.explainInSteps(query);
  // Drop undefined fields, because the protocol cannot encode undefined.
  return Object.fromEntries(Object.entries(explanation).filter(([, value]) => value !== undefined));
}
