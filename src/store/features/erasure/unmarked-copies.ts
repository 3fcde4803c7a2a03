/**
 * Tells whether a deleted key may have been brought back without a mark (added-marks.ts). Its present amounts then
 * include the deleted ones, and nothing in the key shows that. Two kinds of copies leave no marks: all those of
 * release 0.9, and plain imports outside deleted prefixes, which share one register instead.
 */
import { Register } from '../../data-types/handles/register.js';
import { RESERVED, reservedKey } from '../../replica/reserved-names.js';
import type { Access } from '../../writes/access.js';
import { areCopiesMarkedUnder } from './deleted-prefixes.js';

export function noteUnmarkedCopy(access: Access): void {
  recordOf(access).set(access.replica.clock.next());
}

/** @param marksCopies whether no member ran release 0.9 when the backup was written */
export function mayHaveUnmarkedCopy(backup: Access, marksCopies: boolean, store: Access, key: string): boolean {
  const known = recordOf(backup).values();
  const stamps = recordOf(store).values();
  return !(marksCopies && stamps.every((stamp) => known.includes(stamp))) && !areCopiesMarkedUnder(store, key);
}

function recordOf(access: Access): Register<number> {
  return new Register(access, reservedKey(RESERVED.unmarkedCopy));
}
