/**
 * Merging of sums that can be reset, shared by counters and sorted sets. Each actor has a slot with the sum of its own
 * increments and, after a reset, a BASE slot with the part of the sum that the reset removed.
 *
 * Example: `us` has added 5, a reset removed that, and then `us` has added 3. Its slot has the sum 8 and its BASE slot
 * the number 5, so 3 count.
 *
 * If a replica has seen an actor's dot but has no slots of that actor, the sum was reset completely and the slots were
 * dropped. They must not return from a replica that still has them.
 */
import { baseKindOf, isActorKind, NO_SLOT, type Slots } from './slots.js';
import type { VersionVector } from './version-vector.js';

/** Whether this is the slot of an actor with increments that no reset has observed. */
export function hasUnresetSum(slots: Slots, head: number, slot: number): boolean {
  const kind = slots.actor(slot);
  if (!isActorKind(kind)) return false;
  const base = slots.find(head, baseKindOf(kind));
  return base === NO_SLOT || slots.dot(slot) > slots.dot(base);
}

/**
 * A callback with which a type merges an actor's BASE slot. `mergeSums` calls it after merging that actor's sum.
 * Returns the new head.
 * @param otherSum the slot in `otherSlots` with the actor's sum
 * @param otherBase the actor's BASE slot in `otherSlots`, or NO_SLOT
 * @param isSumLater whether the other side's sum had a later dot than the local sum, and has replaced it
 */
export type MergeBase = (
  slots: Slots,
  head: number,
  otherSlots: Slots,
  otherSum: number,
  otherBase: number,
  isSumLater: boolean,
) => number;

/** Keeps each actor's sum with the later dot. Ignores sums that this replica has dropped. Returns the new head. */
export function mergeSums(
  slots: Slots,
  head: number,
  localContext: VersionVector,
  otherSlots: Slots,
  otherHead: number,
  mergeBase: MergeBase,
): number {
  let newHead = head;
  for (let slot = otherHead; slot !== NO_SLOT; slot = otherSlots.next(slot)) {
    const actor = otherSlots.actor(slot);
    // BASE slots are merged together with the sum of their actor.
    if (!isActorKind(actor)) continue;
    const dot = otherSlots.dot(slot);
    const mine = slots.find(newHead, actor);
    const isNew = dot > localContext.get(actor);
    const wasDroppedHere = !isNew && mine === NO_SLOT;
    if (wasDroppedHere) continue;
    if (isNew) slots.hasNewDots = true;
    const isSumLater = mine === NO_SLOT || dot > slots.dot(mine);
    if (mine === NO_SLOT) newHead = slots.insert(newHead, actor, dot, otherSlots.value(slot));
    else if (isSumLater) {
      slots.setDot(mine, dot);
      slots.setValue(mine, otherSlots.value(slot));
    }
    newHead = mergeBase(slots, newHead, otherSlots, slot, otherSlots.find(otherHead, baseKindOf(actor)), isSumLater);
  }
  return newHead;
}

/**
 * Removes the slots of actors that the other side has seen and no longer holds. Returns the new head.
 * @param release releases the value of a BASE slot
 */
export function dropRemoved(
  slots: Slots,
  head: number,
  otherSlots: Slots,
  otherHead: number,
  otherContext: VersionVector,
  release: (value: number) => void = () => {},
): number {
  let newHead = head;
  for (let slot = head; slot !== NO_SLOT;) {
    const actor = slots.actor(slot);
    const isSeenThere = isActorKind(actor) && slots.dot(slot) <= otherContext.get(actor);
    const wasDroppedThere = isSeenThere && otherSlots.find(otherHead, actor) === NO_SLOT;
    if (!wasDroppedThere) {
      slot = slots.next(slot);
      continue;
    }
    // From now on, new sums start with a BASE slot of zero, which replaces the old one at replicas that still have it.
    slots.hasDroppedSums = true;
    const base = slots.find(newHead, baseKindOf(actor));
    newHead = slots.remove(newHead, slot);
    if (base !== NO_SLOT) {
      release(slots.value(base));
      newHead = slots.remove(newHead, base);
    }
    // The chain has changed, so the search starts again.
    slot = newHead;
  }
  return newHead;
}
