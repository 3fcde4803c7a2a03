/**
 * A *right* is the permission to change a bounded counter by one. The rights with which a counter begins are divided
 * into PARTS (30) parts, each owned by one node (initial-rights.ts). This file evens out the parts among the running
 * members. Only the node with the most parts gives any away, so that several nodes do not fill the same gap.
 *
 * Example: `us` owns 16 parts and `eu` 14 when `ap` joins, so each should own 10. `us` passes 6 parts to `ap`. Then
 * `eu` has the most, and passes 4.
 */
import type { Actor } from '../../../base/actor.js';
import { PARTS } from '../../../crdt/bounded/escrow-parts.js';
import { isOwnedBy, type Ownership, passOn } from './ownership-register.js';

/** Returns the states of all parts after `self` has passed on its surplus to the `others` that have too few. */
export function distributeParts(
  ownerships: readonly Ownership[],
  self: Actor,
  others: readonly Actor[],
): readonly Ownership[] {
  const equalCount = Math.floor(PARTS / (others.length + 1));
  const countOf = (actor: Actor): number => ownerships.filter((part) => isOwnedBy(part, actor)).length;
  const ownCount = countOf(self);
  // If several nodes tie for the most parts, the one with the smallest name gives.
  const givesFirst = (other: Actor): boolean =>
    countOf(other) > ownCount || (countOf(other) === ownCount && other.node < self.node);
  if (ownCount <= equalCount || others.some(givesFirst)) return ownerships;

  // List each member once for each part that it lacks. For a surplus, the negative length yields an empty array.
  const lacking = others.flatMap((other) => Array.from({ length: equalCount - countOf(other) }, () => other));
  const receivers = lacking.slice(0, ownCount - equalCount);
  const next = ownerships.slice();
  for (let i = PARTS - 1; i >= 0 && receivers.length > 0; i--) {
    const part = ownerships[i] as Ownership;
    // `crashedAt` marks a part from a crashed owner, and the new owner writes off rights that the crashed one may have
    // spent. Keep these parts together, so that the rights are written off only once.
    if (isOwnedBy(part, self) && part.crashedAt === undefined) next[i] = passOn(part, receivers.shift() as Actor);
  }
  return next;
}
