/** The name and the content under which a client's write counts once (store/features/ids/duplicates/once.ts). */
import { hash } from 'node:crypto';
import { checkIdOption, type ScopedId } from '../../base/write-id.js';
import { entryOf, Op, typeOf } from '../../protocol/methods.js';
import type { Operation } from '../../protocol/operands.js';
import { keysOfSingleWrite } from '../../store/features/ids/duplicates/former-names.js';
import type { IdName, WriteContent } from '../../store/features/ids/duplicates/write-name.js';
import { placeIn, type WriteOperation } from '../../store/writes/write-operations.js';
import type { Permissions } from '../access/permissions.js';
import { namesOfChanges } from './collections.js';
import { kindOfWrite } from './write-kinds.js';

/** The result of a write that was skipped. */
export const SKIPPED: unique symbol = Symbol('skipped');

/** Errors: BAD_ARGUMENT; NOT_ALLOWED, because even an empty transaction writes a receipt. */
export function nameOfId(permissions: Permissions, { id, scope }: ScopedId): IdName {
  checkIdOption({ id, scope });
  permissions.checkAny(['write', 'delete']);
  return uncheckedName(permissions, id, scope);
}

export function uncheckedName({ isAdmin, owner }: Permissions, id: string, scope: string | undefined): IdName {
  return { kind: 'id', owner: isAdmin ? '' : owner, id, scope, sha256 };
}

export function operationOn(key: string, operation: Operation): WriteOperation {
  const { code, name, value } = operation;
  if (code === Op.store.updateDocument || code === Op.map.assign)
    return { code, key, fields: namesOfChanges(operation) };
  if (typeOf(code) === undefined) return { code, key };
  const { takes = '' } = entryOf(code).method;
  const { amount } = kindOfWrite(code);
  const place = placeIn(takes, takes.startsWith('named') ? name : value, value);
  return { code, key, name: place.name, element: place.element, amount: amount && operation[amount] };
}

/** That of a write outside a transaction. */
export function contentOfWrite(operation: WriteOperation): WriteContent {
  return { operations: [operation], keys: keysOfSingleWrite(operation) };
}

export function sha256(text: string): string {
  return hash('sha256', text, 'binary');
}
