/**
 * Remembers which writes the deletion of a prefix has seen, under a hash of the prefix. A restore consults that where the
 * state of a key cannot tell whether it was deleted (deleted-writes.ts), and a cache for the values that the deleting
 * node had evicted (key-eviction/cache-flushes.ts).
 */
import { isWholePrefix } from '../../../base/prefix.js';
import { LATER, type Steps } from '../../../base/steps.js';
import type { VersionVector } from '../../../crdt/version-vector.js';
import { Register } from '../../data-types/handles/register.js';
import { RESERVED, reservedKey } from '../../replica/reserved-names.js';
import { vectorOf } from '../../replica/tokens/session-token.js';
import type { Access } from '../../writes/access.js';
import { printableHashOf } from '../../writes/id-hash.js';

type Deletion = readonly [seen: string, areCopiesMarked: boolean];

/** @param seen a session token from before the keys were listed */
export function noteDeletedPrefix(access: Access, prefix: string, seen: string): void {
  // The record stays for ever, so a client that may only delete must not fill the memory with them.
  if (!access.replica.host.memory.isMemoryFull()) recordOf(access, hashOfPrefix(prefix)).set([seen, true]);
}

/** Whether the deletion of one of the key's prefixes has seen this write. */
export function wasDeletedWithPrefix(access: Access, key: string, actor: number, dot: number): boolean {
  return seenByDeletions(access, hashesOfPrefixes(key)).some((seen) => seen.get(actor) >= dot);
}

/** One version vector for each deletion of one of these prefixes. */
export function seenByDeletions(access: Access, hashes: readonly string[]): VersionVector[] {
  const { actors, past } = access.replica;
  return deletionsOf(access, hashes).map(([seen]) => vectorOf(seen, actors, past));
}

/** Whether a prefix of the key was deleted, and each copy into it has left a mark since (unmarked-copies.ts). */
export function areCopiesMarkedUnder(access: Access, key: string): boolean {
  return deletionsOf(access, hashesOfPrefixes(key)).some(([, areCopiesMarked]) => areCopiesMarked);
}

/** Returns a test whether a prefix of a key was ever deleted. It is quick if none was. */
export function* testOfDeletedPrefixes(access: Access): Steps<(key: string) => boolean> {
  const { replica } = access;
  while (replica.overlay !== undefined) yield LATER;
  const some = yield* replica.reservedKeyOrder.page(reservedKey(RESERVED.deletedPrefix), '', 1);
  return (key) => some.length > 0 && deletionsOf(access, hashesOfPrefixes(key)).length > 0;
}

/** Of the prefixes whose deletion would include the key. */
export function hashesOfPrefixes(key: string): string[] {
  return Array.from({ length: key.length }, (_, i) => i).flatMap((i) =>
    isWholePrefix(key.charAt(i)) ? hashOfPrefix(key.slice(0, i + 1)) : [],
  );
}

function hashOfPrefix(prefix: string): string {
  return printableHashOf('prefix', prefix);
}

function deletionsOf(access: Access, hashes: readonly string[]): Deletion[] {
  return hashes.flatMap((hash) => recordOf(access, hash).values());
}

function recordOf(access: Access, hash: string): Register<Deletion> {
  return new Register(access, reservedKey(RESERVED.deletedPrefix, hash));
}
