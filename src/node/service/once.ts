/** The ways in which a client's write counts once (store/ids/write-ids.ts). */
import { hash } from 'node:crypto';
import { checkWriteId } from '../../base/write-id.js';
import { Op } from '../../protocol/methods.js';
import type { Engine } from '../../store/engine.js';
import { hashOfWrite } from '../../store/ids/id-hash.js';
import type { Permissions } from '../access/permissions.js';

/** Runs `write` as a transaction, or returns false if it is a duplicate. */
export type Once = (keys: readonly string[], write: () => void) => boolean;

/** The result of a write that was skipped. */
export const SKIPPED: unique symbol = Symbol('skipped');

const REVERSIBLE: ReadonlySet<number> = new Set([
  Op.store.transaction,
  Op.counter.increment,
  Op.register.increment,
  Op.map.increment,
  Op.sorted.increment,
  Op.window.add,
  Op.log.append,
  Op.bounded.increment,
  Op.bounded.decrement,
]);

export function canBeTakenBack(code: number): boolean {
  return REVERSIBLE.has(code);
}

/** Errors: BAD_ARGUMENT; NOT_ALLOWED, because even an empty transaction writes a receipt. */
export function onceById(store: Engine, permissions: Permissions, id: string): Once {
  checkWriteId(id);
  permissions.checkAny(['write', 'delete']);
  return (keys, write) => store.ids.once(hashOfId(permissions, id, keys), write);
}

/** The identity of a write, in all front ends. */
export function hashOfId({ isAdmin, owner }: Permissions, id: string, keys: readonly string[]): string {
  return hashOfWrite(isAdmin ? '' : owner, id, keys, sha256);
}

function sha256(text: string): string {
  return hash('sha256', text, 'binary');
}
