/**
 * Decides whether a client may execute an operation. Most operations concern one key, which the caller passes.
 * Operations of the store itself, such as transactions and queries, name their keys in their operands.
 *
 * `permissions.check` requires a permission for one key, and `permissions.checkAll` for all keys with a prefix. Each
 * document is a key that begins with the `documentPrefix` of its collection, so that prefix stands for the collection.
 *
 * Invariant: the keys that are checked are the ones that the operation uses.
 */
import { checkBucket } from '../../base/bucket-name.js';
import {
  type BackingRequest,
  checkCollectionName,
  documentKey,
  documentPrefix,
  folderOf,
} from '../../base/collection-name.js';
import { readBackingRequest, readCollectionOperand } from '../../protocol/collections.js';
import { leasedJoinOf } from '../../protocol/leases.js';
import { effectOf, Op } from '../../protocol/methods.js';
import type { Operation } from '../../protocol/operands.js';
import { readSnapshotRead } from '../../protocol/snapshot-read.js';
import { transactionOf } from '../../protocol/transaction.js';
import { permissionKey } from './permission-key.js';
import type { Permissions } from './permissions.js';
import { readChangesOperand } from '../../protocol/changes.js';
import { MerganserError } from '../../base/error.js';
import { readPrefixDeletion } from '../../protocol/prefix-deletion.js';
import { readSettledOperand } from '../../protocol/settled.js';
import { readTotalsOperand } from '../../protocol/totals.js';

const NO_BYTES = new Uint8Array();

/** Errors: NOT_ALLOWED; MALFORMED_MESSAGE if the operands cannot be read. */
export function checkOperation(permissions: Permissions, key: string, operation: Operation): void {
  // Separate from `checkKeys`, so that V8 can inline this test for the usual client, which has all permissions.
  if (!permissions.isAdmin) checkKeys(permissions, key, operation);
}

/** A wait for all keys reveals no data. */
function checkSettled(permissions: Permissions, operation: Operation): void {
  const { key } = readSettledOperand(operation);
  if (key !== undefined) permissions.check('read', key);
}

function checkKeys(permissions: Permissions, key: string, operation: Operation): void {
  const { code, value, expiry } = operation;
  switch (code) {
    case Op.store.transaction: {
      const { conditions, writes } = transactionOf(operation).readAll();
      // A condition needs the permission to read: its outcome reveals whether the key has changed.
      for (const [name] of conditions) permissions.check('read', name);
      for (const write of writes) checkKeys(permissions, write.target.key, write.operation);
      return;
    }
    case Op.store.snapshotRead: {
      const read = readSnapshotRead((value as Uint8Array | undefined) ?? NO_BYTES);
      checkKeys(permissions, read.target.key, read.operation);
      return;
    }
    case Op.store.keys:
    case Op.store.leases:
      // `value` is the prefix of the names to list.
      return permissions.checkAll('read', value as string);
    case Op.store.changes:
      return permissions.checkAll('read', readChangesOperand(operation).prefix);
    case Op.store.totals:
      return permissions.checkAll('read', readTotalsOperand(operation).prefix);
    case Op.store.deletePrefix:
      return permissions.checkAll('delete', readPrefixDeletion(operation).prefix);
    case Op.store.settled:
      return checkSettled(permissions, operation);
    case Op.store.version:
    case Op.store.elementVersion:
    case Op.store.ttl:
    case Op.store.settings:
      // `value` is the key.
      return permissions.check('read', value as string);
    case Op.store.find:
    case Op.store.findUnique:
    case Op.store.count:
    case Op.store.explain:
    case Op.store.ids:
    case Op.store.policy:
      permissions.checkAll('read', documentPrefix(readCollectionOperand(operation).name));
      return;
    case Op.store.declareCollection:
      return checkDeclaration(permissions, operation);
    case Op.store.backing:
      return checkBackingRequest(permissions, readBackingRequest(operation));
    case Op.store.joinLeased:
      permissions.checkMember(key, operation.name);
      return permissions.check('write', leasedJoinOf(operation).lease);
    case Op.store.leaveLeased:
      return permissions.checkMember(key, value);
    case Op.store.take:
      // `take` finds a document, returns it, and deletes or updates it.
      for (const effect of ['read', 'write', 'delete'] as const)
        permissions.checkAll(effect, documentPrefix(readCollectionOperand(operation).name));
      return;
    case Op.store.snapshot:
    case Op.store.closeSnapshot:
    case Op.store.unreceived:
    case Op.store.token:
    case Op.store.waitFor:
    case Op.store.fresh:
      // Everyone may execute these, because they reveal no data. Each read from a snapshot is checked by itself.
      return;
    default:
      // An operation on `key`. Its *effect* is the permission that it needs, such as `read` or `write`.
      if (code === Op.presence.join) permissions.checkMember(key, operation.name);
      else if (code === Op.presence.leave) permissions.checkMember(key, value);
      else permissions.check(effectOf(code), key);
      if (code === Op.counter.take) permissions.check('read', key);
      if (expiry !== undefined) checkExpiry(() => permissions.check('delete', key));
  }
}

/** An expiry needs the permission to delete, because it also ends the data that other writers have put into the key. */
function checkExpiry(checkDeletion: () => void): void {
  try {
    checkDeletion();
  } catch (error) {
    const remedy = "omit it, and have the operator set --ttl PREFIX=TIME at the nodes, or the collection's ttl";
    throw new MerganserError('NOT_ALLOWED', `${(error as Error).message}, which a ttl needs; ${remedy}`);
  }
}

/** Checks a collection's policy: its indexes, TTL and backing store. `replaces` overwrites an existing policy. */
function checkDeclaration(permissions: Permissions, operation: Operation): void {
  const { name, ttl, backing, unique, replaces = false } = readCollectionOperand(operation);
  const prefix = documentPrefix(name);
  permissions.checkAll('write', prefix);
  // A unique index needs `read`, because a uniqueness violation reveals the values of other documents.
  const declaresUnique = Array.isArray(unique) ? unique.length > 0 : unique !== undefined;
  if (declaresUnique) permissions.checkAll('read', prefix);
  // Replacing a policy can remove a TTL or a backing store.
  if (replaces) permissions.checkAll('delete', prefix);
  if (ttl !== undefined) checkExpiry(() => permissions.checkAll('delete', prefix));
  if (backing !== undefined) checkBacking(permissions, name, backing);
}

/**
 * A backing store copies the documents of a collection to objects in a bucket, and back. Configuring one therefore
 * needs all permissions, both for the documents and for the objects.
 */
function checkBacking(permissions: Permissions, collection: string, bucket: string): void {
  const objects = permissionKey(checkBucket(bucket), folderOf(checkCollectionName(collection)));
  for (const effect of ['read', 'write', 'delete'] as const)
    for (const prefix of [documentPrefix(collection), objects]) permissions.checkAll(effect, prefix);
}

/**
 * Checks a request to save documents to a backing store, or to load them from it. Only `fresh`, which reloads one
 * document and returns it, counts as a read. Without `id`, the request covers the whole collection.
 * Errors: NOT_ALLOWED, BAD_KEY.
 */
export function checkBackingRequest(permissions: Permissions, { method, name, id }: BackingRequest): void {
  const effect = method === 'fresh' ? 'read' : 'write';
  if (id === undefined) permissions.checkAll(effect, documentPrefix(name));
  else permissions.check(effect, documentKey(documentPrefix(name), id));
}
