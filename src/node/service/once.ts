/** The names and hashes under which a client's write counts once (store/features/ids/duplicates/once.ts). */
import { hash } from 'node:crypto';
import { checkIdOption, type ScopedId } from '../../base/write-id.js';
import { hashOfParts, hashOfScope, hashOfWrite } from '../../store/writes/id-hash.js';
import type { WriteName } from '../../store/features/ids/duplicates/write-name.js';
import type { Permissions } from '../access/permissions.js';

/** The result of a write that was skipped. */
export const SKIPPED: unique symbol = Symbol('skipped');

/** Errors: BAD_ARGUMENT; NOT_ALLOWED, because even an empty transaction writes a receipt. */
export function nameOfId(permissions: Permissions, { id, scope }: ScopedId): WriteName {
  checkIdOption({ id, scope });
  permissions.checkAny(['write', 'delete']);
  return { kind: 'id', owner: permissions.isAdmin ? '' : permissions.owner, id, scope, sha256 };
}

/** The identity of a write, in all front ends. */
export function hashOfId({ isAdmin, owner }: Permissions, id: string, keys: readonly string[]): string {
  return hashOfWrite(isAdmin ? '' : owner, id, keys, sha256);
}

export function hashOfScopedId({ isAdmin, owner }: Permissions, id: string, scope: string): string {
  return hashOfScope(isAdmin ? '' : owner, id, scope, sha256);
}

/** One operation of the writes with this identity. */
export function hashOfOperation(identity: string, operation: readonly unknown[]): string {
  return hashOfParts(['operation', identity, ...operation], sha256);
}

function sha256(text: string): string {
  return hash('sha256', text, 'binary');
}
