/**
 * Repairs a cell whose state differs between two replicas with equal version vectors. An ordinary merge would make the
 * damage worse: it would treat entries that one side has lost as removed. Instead, each state is merged into the other
 * as if both version vectors were empty, so that nothing counts as removed for being absent. Restored entries keep
 * their dots, because under new dots they would survive legitimate concurrent removals.
 *
 * A state is a linked list of slots, passed as its storage (`slots`) and its first slot (`head`). Each actor's slot has
 * the dot (sequence number) of that actor's last operation on the cell. A state *knows* the operations up to these
 * dots.
 *
 * Rules, in this order:
 *   1. A slot with a dot beyond the version vector is invalid and deleted.
 *   2. If one side knows strictly more operations on the cell, its state replaces the other one. Two exceptions:
 *      - The extra operations are all removals, and the side without them may just have dropped their tombstone
 *        (ghosts.ts). Either side can then be the damaged one, so the rule applies only if the caller sets `mayGuess`.
 *        The reset of a sum that has grown since needs no guess, because that is no tombstone any more.
 *      - In a gauge, an operation changes only its own actor's slot, so a lost operation cannot explain a difference
 *        in the other slots. Gauges always use rule 3. So do sums that differ at equal dots, for the same reason.
 *   3. Otherwise the states are joined: per actor the later dot wins, and at equal dots the live entry, because a
 *      removal always has a dot of its own.
 *   4. Equal dots with different contents cannot be decided from two replicas. With `mayGuess`, the replica that made
 *      the write wins; if neither made it, the larger content wins. Without `mayGuess`, each side keeps its version.
 *
 * repair-join.ts applies the rules 2 to 4 to the slots.
 *
 * Example of rule 2: one replica knows two operations on a cell, by `us` and `eu`. The second knows only the operation
 * of `us`, although its version vector covers both. So it has lost a write, and adopts the first replica's state.
 *
 * Both sides compute the same result from the same two states. A cell that has changed since the replicas were compared
 * is left to the next comparison.
 */
import { joinDotsInto } from '../../../crdt/merge/chain.js';
import type { Crdt } from '../../../crdt/crdt.js';
import { actorOfKind, baseKindOf, isActorKind, NO_SLOT, Slots } from '../../../crdt/memory/slots.js';
import { isScore, numberAt } from '../../../crdt/containers/sorted-slots.js';
import { VersionVector } from '../../../crdt/version-vector.js';
import { inlineSlotOf } from '../cells/cells.js';
import { EMPTY_CONTEXT, releaseContent, type RepairOptions, StateJoin } from './repair-join.js';
import type { Replica } from '../replica.js';

/** Rule 1: deletes slots with dots beyond the version vector. */
export function dropImpossible(replica: Replica, cell: number): void {
  const { slots, cells, vv } = replica;
  // Preserve the current state for open snapshots.
  replica.beforeImages.save(cell);
  let head = cells.head(cell);
  let hasRemoved = false;
  for (let slot = head; slot !== NO_SLOT;) {
    const after = slots.next(slot);
    // `slots.actor` returns the slot's *kind*: an actor number, possibly with a flag that `actorOfKind` strips.
    const actor = actorOfKind(slots.actor(slot));
    // Skip a slot that holds data of the whole cell, because it has no actor.
    if (isActorKind(actor) && slots.dot(slot) > vv.get(actor)) {
      releaseContent(replica.type(cell), slots, slot);
      head = slots.remove(head, slot);
      hasRemoved = true;
    }
    slot = after;
  }
  if (!hasRemoved) return;
  cells.setHead(cell, head);
  noteChanged(replica, cell);
}

/**
 * Joins another replica's state of the cell into the local one. The other state is modified, and must not be reused.
 */
export function repair(
  replica: Replica,
  cell: number,
  otherSlots: Slots,
  otherHead: number,
  options: RepairOptions,
): void {
  const { cells, slots } = replica;
  dropImpossible(replica, cell);
  // Required before any change: lets a new slot use the room in the cell's own record.
  slots.inline = inlineSlotOf(cell);
  const [type, head] = [replica.type(cell), cells.head(cell)];
  const [mine, theirs] = [lastDotsOf(slots, head), lastDotsOf(otherSlots, otherHead)];
  // Rule 2, from which gauges (`hasIndependentSlots`) are exempt. If the local state knows more, it stays unchanged,
  // and the other replica adopts it in its own repair.
  const mayReplace = type.hasIndependentSlots !== true && !haveDifferentSums(type, slots, head, otherSlots, otherHead);
  const knowsMore = mayReplace && mine.covers(theirs) && !theirs.covers(mine);
  if (!knowsMore) {
    const knowsLess = mayReplace && theirs.covers(mine) && !mine.covers(theirs);
    const needsGuess =
      knowsLess && head !== NO_SLOT && mayLackOnlyDroppedRemovals(replica, cell, otherSlots, otherHead);
    if (needsGuess && !options.mayGuess) return;
    const join = new StateJoin(replica, type, otherSlots, options);
    cells.setHead(cell, knowsLess ? join.replace(head, otherHead) : join.join(head, otherHead));
  }
  // The other state may have an expiry, and the indexes ignore expiries until this flag is set.
  slots.mayExpire = true;
  noteChanged(replica, cell);
}

/**
 * The first exception to rule 2: whether each operation that the local state lacks may be a removal whose tombstone was
 * dropped here. That requires two things:
 * - `ghostFloor`, the version vector that covers all dropped tombstones, covers the operation;
 * - neither state has content written by the operation's actor.
 */
function mayLackOnlyDroppedRemovals(replica: Replica, cell: number, otherSlots: Slots, otherHead: number): boolean {
  const { cells, slots, ghostFloor } = replica;
  const [type, head] = [replica.type(cell), cells.head(cell)];
  if (type.cumulative === true && lacksResetOfLiveSum(slots, head, otherSlots, otherHead)) return false;
  const mine = lastDotsOf(slots, head);
  return lastDotsOf(otherSlots, otherHead).dots.every((dot, actor) => {
    if (dot <= mine.get(actor)) return true;
    const hasContent = hasContentOf(type, otherSlots, otherHead, actor) || hasContentOf(type, slots, head, actor);
    return dot <= ghostFloor.get(actor) && !hasContent;
  });
}

/** Whether a sum arrived here after its tombstone was dropped, while the other side kept it (counters/kept-resets.ts). */
function lacksResetOfLiveSum(slots: Slots, head: number, otherSlots: Slots, otherHead: number): boolean {
  for (let slot = head; slot !== NO_SLOT; slot = slots.next(slot)) {
    const other = isActorKind(slots.actor(slot)) ? otherSlots.find(otherHead, slots.actor(slot)) : NO_SLOT;
    if (other === NO_SLOT || otherSlots.dot(other) !== slots.dot(slot)) continue;
    const theirs = lastResetDot(otherSlots, otherHead, other);
    if (theirs > lastResetDot(slots, head, slot) && theirs < slots.dot(slot)) return true;
  }
  return false;
}

/** The last increment in a slot that a reset has observed; 0 if there is none. */
function lastResetDot(slots: Slots, head: number, slot: number): number {
  const base = slots.find(head, baseKindOf(slots.actor(slot)));
  return base === NO_SLOT ? 0 : slots.dot(base);
}

/**
 * Whether a state has content that `actor` wrote, and not just traces of removals. To find out, copies the state,
 * removes the writes of all other actors (`forget`), and tests whether more than a tombstone remains.
 */
function hasContentOf(type: Crdt, slots: Slots, head: number, actor: number): boolean {
  const others = lastDotsOf(slots, head);
  if (others.get(actor) === 0) return false;
  others.set(actor, 0);
  const temporary = new Slots(slots.actors);
  const copy = type.merge(temporary, NO_SLOT, EMPTY_CONTEXT, slots, head, EMPTY_CONTEXT);
  return !type.isGhost(temporary, type.forget(temporary, copy, others));
}

/** Whether two counters or scores have different numbers for the same write. */
function haveDifferentSums(type: Crdt, slots: Slots, head: number, otherSlots: Slots, otherHead: number): boolean {
  if (type.cumulative !== true) return false;
  for (let slot = head; slot !== NO_SLOT; slot = slots.next(slot)) {
    const other = otherSlots.find(otherHead, slots.actor(slot));
    if (other === NO_SLOT || otherSlots.dot(other) !== slots.dot(slot)) continue;
    if (isActorKind(slots.actor(slot)) && otherSlots.value(other) !== slots.value(slot)) return true;
    const areScores = type.content === 'pair per BASE' && isScore(slots, slot) && isScore(otherSlots, other);
    if (areScores && numberAt(slots, slot) !== numberAt(otherSlots, other)) return true;
  }
  return false;
}

/** The last dot of each actor that has changed the cell. */
function lastDotsOf(slots: Slots, head: number): VersionVector {
  const lastDots = new VersionVector();
  joinDotsInto(slots, head, lastDots);
  return lastDots;
}

/** Lists the cell in the changes feed, and updates the indexes and counts that are derived from its state. */
function noteChanged(replica: Replica, cell: number): void {
  replica.changes.touch(cell);
  replica.reindex(cell);
}
