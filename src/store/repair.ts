/**
 * Repairs a cell whose state differs between two replicas with equal version vectors. An ordinary merge would make the
 * damage worse: it would treat states that one side has lost as removed. Instead, each state is merged into the other
 * as if neither side had seen anything, and under the existing dots. New dots would outlive legitimate concurrent
 * removals.
 *
 * Rules, in this order:
 *   1. A slot with a dot beyond the version vector is invalid and deleted.
 *   2. If one side knows strictly more operations on the cell, the other side lost some and takes over its state.
 *   3. Otherwise the states are joined: per actor the later dot wins, and at equal dots the live entry, because a
 *      removal always has a dot of its own.
 *   4. Equal dots with different contents cannot be decided from two replicas. If guessing is allowed, the author's
 *      version wins, otherwise the larger one.
 *
 * A state is a chain of slots, one per actor, each with the dot of that actor's last write (crdt/slots.ts).
 * repair-join.ts applies the rules 2 to 4 to the slots.
 *
 * Example of rule 2: one replica knows two operations on a cell, by `us` and `eu`. The other knows only that by `us`,
 * although its version vector contains both. It has lost the other operation, and takes over the state.
 *
 * Both sides compute the same result from the same two states. A cell that has changed since the comparison is left to
 * the next one.
 */
import { joinDotsInto } from '../crdt/chain.js';
import { actorOfKind, isActorKind, NO_SLOT, type Slots } from '../crdt/slots.js';
import { VersionVector } from '../crdt/version-vector.js';
import { homeOf } from './cells.js';
import { releaseContent, type RepairOptions, StateJoin } from './repair-join.js';
import type { Replica } from './replica.js';

/** Rule 1: deletes slots with dots beyond the version vector. */
export function dropImpossible(replica: Replica, cell: number): void {
  const { slots, cells, vv } = replica;
  replica.beforeImages.save(cell);
  let head = cells.head(cell);
  let hasRemoved = false;
  for (let slot = head; slot !== NO_SLOT;) {
    const after = slots.next(slot);
    const actor = actorOfKind(slots.actor(slot));
    if (isActorKind(actor) && slots.dot(slot) > vv.get(actor)) {
      releaseContent(replica.type(cell), slots, slot);
      head = slots.remove(head, slot);
      hasRemoved = true;
    }
    slot = after;
  }
  if (!hasRemoved) return;
  cells.setHead(cell, head);
  replica.changes.touch(cell);
  replica.reindex(cell);
}

/** Joins another replica's state of the cell into the local one. `otherHead` is consumed. */
export function repair(
  replica: Replica,
  cell: number,
  otherSlots: Slots,
  otherHead: number,
  options: RepairOptions,
): void {
  const { cells, slots } = replica;
  dropImpossible(replica, cell);
  slots.home = homeOf(cell);
  const head = cells.head(cell);
  const [mine, theirs] = [modsOf(slots, head), modsOf(otherSlots, otherHead)];
  // Rule 2. If the local state knows more, it stays, and the other replica takes it over.
  const knowsMore = mine.covers(theirs) && !theirs.covers(mine);
  if (!knowsMore) {
    const type = replica.type(cell);
    const knowsLess = theirs.covers(mine) && !mine.covers(theirs);
    const join = new StateJoin(replica, type, otherSlots, options);
    cells.setHead(cell, knowsLess ? join.replace(head, otherHead) : join.join(head, otherHead));
  }
  // The other state may have an expiry, and `reindex` ignores expiries until this flag is set.
  slots.mayExpire = true;
  replica.changes.touch(cell);
  replica.reindex(cell);
}

/** The last dot of each actor that has changed the cell. */
function modsOf(slots: Slots, head: number): VersionVector {
  const mods = new VersionVector();
  joinDotsInto(slots, head, mods);
  return mods;
}
