/**
 * Remembers which writes the deletion of a prefix has seen, under a hash of the prefix. It removes nothing: a restore
 * consults it where the state of a key cannot tell whether it was deleted (deleted-writes.ts).
 */
import { isWholePrefix } from '../../../base/prefix.js';
import { Register } from '../../data-types/handles/register.js';
import { RESERVED, reservedKey } from '../../replica/reserved-names.js';
import { vectorOf } from '../../replica/tokens/session-token.js';
import type { Access } from '../../writes/access.js';
import { printableHashOf } from '../../writes/id-hash.js';

/** @param seen a session token from before the keys were listed */
export function noteDeletedPrefix(access: Access, prefix: string, seen: string): void {
  access.guard.withoutMemoryCheck(() => recordOf(access, prefix).set(seen));
}

/** Whether the deletion of one of the key's prefixes has seen this write. */
export function wasDeletedWithPrefix(access: Access, key: string, actor: number, dot: number): boolean {
  const { actors, past } = access.replica;
  for (let end = 1; end <= key.length; end++) {
    const prefix = key.slice(0, end);
    const tokens = isWholePrefix(prefix) ? recordOf(access, prefix).values() : [];
    if (tokens.some((token) => vectorOf(token, actors, past).get(actor) >= dot)) return true;
  }
  return false;
}

function recordOf(access: Access, prefix: string): Register<string> {
  return new Register(access, reservedKey(RESERVED.deletedPrefix, printableHashOf('prefix', prefix)));
}
