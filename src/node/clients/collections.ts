/** Executes the operations of clients on collections and documents (protocol/collections.ts). */
import { documentKey, documentPrefix, readDocumentKey } from '../../base/collection-name.js';
import { openValue } from '../../base/encoded-items.js';
import { MerganserError } from '../../base/error.js';
import { NO_OPTIONS } from '../../base/known-options.js';
import { decoded } from '../../base/limited-decoding.js';
import type { Steps } from '../../base/steps.js';
import { type CollectionOperand, readCollectionOperand, readFields } from '../../protocol/collections.js';
import { Op } from '../../protocol/methods.js';
import type { Operation } from '../../protocol/operands.js';
import type { AnyDocument, Collection, Entry } from '../../store/collections/collection.js';
import type { Follower } from '../../store/collections/followers.js';
import type { CollectionPolicy } from '../../store/collections/policy.js';
import { checkCountQuery, type Query } from '../../store/collections/query.js';
import { SnapshotCollection } from '../../store/collections/snapshot-collection.js';
import type { Waiter } from '../../store/collections/waiters.js';
import type { Engine } from '../../store/engine.js';
import type { Synchronous } from '../../store/store.js';
import type { SnapshotView } from '../../store/snapshots/snapshot-view.js';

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

/** Executes a read. The result may be steps that produce it. Errors: those of the collection; MALFORMED_MESSAGE. */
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

/** Follows the query of a read. Errors: those of `Collection.follow`; MALFORMED_MESSAGE. */
export function followCollection(store: Engine, operation: Operation, changed: () => void): Follower {
  const { name, query = {} } = readCollectionOperand(operation);
  return store.collection(name).follow(query, changed);
}

/**
 * Sets or updates a document. Returns false if an update finds no document. While a unique index is being built, returns
 * steps that wait for it and then write. Errors: those of the collection; MALFORMED_MESSAGE.
 */
export function writeDocument(store: Engine, key: string, operation: Operation): boolean | Steps<boolean> {
  const [name, id] = readDocumentKey(key) ?? [];
  if (name === undefined || id === undefined)
    throw new MerganserError('MALFORMED_MESSAGE', 'the key of a document lacks its collection');
  const collection = store.collection(name);
  const preparation = collection.prepareWriteInSteps();
  const write = (): boolean => writeNow(store, collection, id, operation);
  return preparation === undefined ? write() : writeAfter(preparation, write);
}

/** Before a transaction, which cannot pause: waits for the unique indexes that writes of these documents need. */
export function* prepareDocumentWrites(store: Engine, keys: Iterable<string>): Steps<void> {
  for (const name of new Set(Array.from(keys, (key) => readDocumentKey(key)?.[0])))
    if (name !== undefined) yield* store.collection(name).prepareWriteInSteps() ?? [];
}

function* writeAfter(preparation: Steps<void>, write: () => boolean): Steps<boolean> {
  yield* preparation;
  return write();
}

function writeNow(store: Engine, collection: Collection, id: string, operation: Operation): boolean {
  const key = documentKey(documentPrefix(collection.name), id);
  const fields = readFields(operation);
  const expiry = operation.expiry ?? NO_OPTIONS;
  if (operation.code === Op.store.setDocument) {
    store.checkDocumentWrite(key, fields, 'set');
    collection.set(id, fields as never, expiry);
    return true;
  }
  const { set, remove } = fields;
  const changes = changesIn({ set: openValue(set), remove: decoded(remove) });
  store.checkDocumentWrite(key, changes, 'update');
  return collection.update(id, changes, expiry);
}

/**
 * Takes a document that matches a query (`Collection.take`), in steps, which wait for indexes as `find` does. Returns
 * the result of `keep`. Errors: those of the collection and of `keep`; MALFORMED_MESSAGE.
 * @param keep receives the document with its id, undefined if none matches, and the prefix of the collection's keys
 * @param waiter for a request that this node repeats; the SDK names its waiter in the operand
 */
export function takeDocument<R>(
  store: Engine,
  operation: Operation,
  keep: (taken: Entry<AnyDocument> | undefined, prefix: string) => Synchronous<R>,
  waiter?: Waiter,
): Steps<R> {
  const { name, query = {}, atLeastOnce = false, waiter: sent, ...changes } = readCollectionOperand(operation);
  const options = changes.set === undefined ? { atLeastOnce } : { atLeastOnce, set: changesIn(changes) };
  const collection = store.collection(name);
  // A transaction, so that the document stays if its result is too large to keep.
  const complete = (take: () => Entry<AnyDocument> | undefined): R =>
    store.transaction<R>(() => keep(take(), documentPrefix(name)));
  return collection.takeInSteps(
    query,
    options,
    complete,
    sent === undefined ? waiter : { id: sent[0], timeoutMs: sent[1] },
  );
}

/** The changes in the form of `Collection.update`: a field with the value `undefined` is removed. */
function changesIn({ set, remove }: { readonly set?: unknown; readonly remove?: unknown }): AnyDocument {
  const removed = Array.isArray(remove) ? remove.map((field): [string, undefined] => [field, undefined]) : [];
  return { ...(set as object | undefined), ...Object.fromEntries(removed) } as Partial<AnyDocument> as AnyDocument;
}

/** Declares the policy of a collection. Errors: those of the policy; MALFORMED_MESSAGE. */
export function declareCollection(store: Engine, operation: Operation): void {
  const operand = readCollectionOperand(operation);
  if (operand.replaces) store.collection(operand.name).configure(policyIn(operand));
  else store.collection(operand.name, policyIn(operand));
}

/** Applies a declaration that a client repeats after a reconnect. Errors: those of the policy; MALFORMED_MESSAGE. */
export function restorePolicy(store: Engine, operation: Operation): void {
  const operand = readCollectionOperand(operation);
  // A `configure` without a `ttl` has ended the expiry, whereas such a declaration leaves it open.
  store.restorePolicy(operand.name, {
    ...(operand.replaces && { ttl: Number.POSITIVE_INFINITY }),
    ...policyIn(operand),
  });
}

function policyIn({ indexes = [], unique = [], ttl, backing }: CollectionOperand): CollectionPolicy {
  // A `ttl` of null means that documents never expire.
  return {
    indexes,
    unique,
    ...(ttl !== undefined && { ttl: ttl ?? Number.POSITIVE_INFINITY }),
    ...(backing !== undefined && { backing }),
  };
}

function* explain(collection: Collection, query: Query<AnyDocument>): Steps<object> {
  const explanation = yield* collection.explainInSteps(query);
  // Without undefined fields, because undefined has no encoding.
  return Object.fromEntries(Object.entries(explanation).filter(([, value]) => value !== undefined));
}
