/**
 * Remembers which writes the deletion of a prefix has seen, under a hash of the prefix. It removes nothing: a restore
 * consults it where the state of a key cannot tell whether it was deleted (deleted-writes.ts).
 */
import { isWholePrefix } from '../../../base/prefix.js';
import { LATER, type Steps } from '../../../base/steps.js';
import { Register } from '../../data-types/handles/register.js';
import { RESERVED, reservedKey } from '../../replica/reserved-names.js';
import { vectorOf } from '../../replica/tokens/session-token.js';
import type { Access } from '../../writes/access.js';
import { printableHashOf } from '../../writes/id-hash.js';

/** @param seen a session token from before the keys were listed */
export function noteDeletedPrefix(access: Access, prefix: string, seen: string): void {
  // The record stays for ever, so a client that may only delete must not fill the memory with them.
  if (!access.replica.isMemoryFull()) recordOf(access, prefix).set(seen);
}

/** Whether the deletion of one of the key's prefixes has seen this write. */
export function wasDeletedWithPrefix(access: Access, key: string, actor: number, dot: number): boolean {
  const { actors, past } = access.replica;
  const tokens = wholePrefixesOf(key).flatMap((prefix) => recordOf(access, prefix).values());
  return tokens.some((token) => vectorOf(token, actors, past).get(actor) >= dot);
}

/** Returns a test whether a prefix of a key was ever deleted. It is quick if none was. */
export function* testOfDeletedPrefixes(access: Access): Steps<(key: string) => boolean> {
  const { replica } = access;
  while (replica.overlay !== undefined) yield LATER;
  const some = yield* replica.reservedKeyOrder.page(reservedKey(RESERVED.deletedPrefix), '', 1);
  return (key) =>
    some.length > 0 && wholePrefixesOf(key).some((prefix) => recordOf(access, prefix).get() !== undefined);
}

function wholePrefixesOf(key: string): string[] {
  return Array.from({ length: key.length }, (_, i) => i).flatMap((i) =>
    isWholePrefix(key.charAt(i)) ? key.slice(0, i + 1) : [],
  );
}

function recordOf(access: Access, prefix: string): Register<string> {
  return new Register(access, reservedKey(RESERVED.deletedPrefix, printableHashOf('prefix', prefix)));
}
