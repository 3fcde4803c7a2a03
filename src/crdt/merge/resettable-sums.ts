/**
 * Merges sums that can be reset. Counters and the scores of sorted sets share this code.
 *
 * A state is a linked list of *slots* that begins at `head`. Each slot has a value and a *dot*, the sequence number of
 * a write. An actor (a writing node) has up to two slots, which differ in their *kind*, as returned by `slots.actor`:
 *
 *   slot   kind                  content
 *   sum    the actor's number    the total of the actor's increments, with the dot of the last increment
 *   BASE   `baseKindOf(actor)`   the sum and the dot that the last reset has observed
 *
 * The actor contributes sum − BASE. Example: `us` adds 5, a reset follows, and `us` adds 3. Its sum is 8 and its BASE
 * is 5, so it contributes 3.
 *
 * A replica may drop the slots of a sum that was reset completely. Its *context* (version vector) still covers the
 * sum's dot, which distinguishes a dropped sum from a sum that has not arrived yet. A merge handles both directions:
 * `mergeSums` does not bring back the sums that were dropped here, and `resetRemoved` resets the sums that the other side
 * has dropped.
 *
 * Their slots stay, because a third replica may still lack the reset, and only the dots in the slots cause the cell to
 * be sent to it. `dropRemoved` frees them, if the ghost floor takes over that task (store/replica/cells/ghosts.ts).
 */
import { hasDotsBeyond } from './chain.js';
import { baseKindOf, isActorKind, NO_SLOT, type Slots } from '../memory/slots.js';
import type { VersionVector } from '../version-vector.js';

/** Whether this is the slot of an actor with increments that no reset has observed. */
export function hasUnresetSum(slots: Slots, head: number, slot: number): boolean {
  const kind = slots.actor(slot);
  if (!isActorKind(kind)) return false;
  const base = slots.find(head, baseKindOf(kind));
  return base === NO_SLOT || slots.dot(slot) > slots.dot(base);
}

/**
 * Whether no sum of this tombstone can arrive without its BASE any more. Only its own actor raises a sum, and once that
 * actor has seen the reset, the BASE travels with the sum.
 * @param settled for each running actor, writes that it had seen before each of its writes that has not arrived here
 */
export function isResetKnownToWriters(
  slots: Slots,
  head: number,
  settled: ReadonlyMap<number, VersionVector>,
): boolean {
  let writers = 0;
  let isKnown = true;
  for (let slot = head; slot !== NO_SLOT; slot = slots.next(slot)) {
    const actor = slots.actor(slot);
    if (!isActorKind(actor)) continue;
    writers++;
    const seen = settled.get(actor);
    isKnown &&= seen !== undefined && !hasDotsBeyond(slots, head, seen);
  }
  // A reset leaves a slot of its author, so a sole writer has made the reset itself.
  return isKnown || writers === 1;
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
    const localSum = slots.find(newHead, actor);
    const isNew = dot > localContext.get(actor);
    const isSumLater = localSum === NO_SLOT || dot > slots.dot(localSum);
    const wasDroppedHere = !isNew && isSumLater;
    if (wasDroppedHere) continue;
    // The store reads this flag after the merge, to decide whether to forward the cell to other peers.
    if (isNew) slots.hasNewDots = true;
    if (localSum === NO_SLOT) newHead = slots.insert(newHead, actor, dot, otherSlots.value(slot));
    else if (isSumLater) {
      slots.setDot(localSum, dot);
      slots.setValue(localSum, otherSlots.value(slot));
    }
    newHead = mergeBase(slots, newHead, otherSlots, slot, otherSlots.find(otherHead, baseKindOf(actor)), isSumLater);
  }
  return newHead;
}

/** Whether this is a sum that the other side has seen and no longer holds. */
function wasDroppedThere(
  slots: Slots,
  slot: number,
  otherSlots: Slots,
  otherHead: number,
  otherContext: VersionVector,
): boolean {
  const actor = slots.actor(slot);
  if (!isActorKind(actor) || slots.dot(slot) > otherContext.get(actor)) return false;
  const otherSum = otherSlots.find(otherHead, actor);
  return otherSum === NO_SLOT || otherSlots.dot(otherSum) < slots.dot(slot);
}

/**
 * Resets the sums that the other side has seen and no longer holds. Returns the new head.
 * @param resetSum stores that the actor's sum up to this dot was reset, and returns the new head
 */
export function resetRemoved(
  slots: Slots,
  head: number,
  otherSlots: Slots,
  otherHead: number,
  otherContext: VersionVector,
  resetSum: (slots: Slots, head: number, actor: number, dot: number, sum: number) => number,
): number {
  let newHead = head;
  for (let slot = head; slot !== NO_SLOT; slot = slots.next(slot))
    if (wasDroppedThere(slots, slot, otherSlots, otherHead, otherContext))
      newHead = resetSum(slots, newHead, slots.actor(slot), slots.dot(slot), slots.value(slot));
  return newHead;
}

/**
 * Removes the slots of actors that the other side has seen and no longer holds. Returns the new head.
 * @param release called with the value of each removed BASE slot, so that the type can free data that it refers to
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
    if (!wasDroppedThere(slots, slot, otherSlots, otherHead, otherContext)) {
      slot = slots.next(slot);
      continue;
    }
    // A dropped sum restarts from zero, but other replicas may still have its old BASE and would subtract it. This
    // replica-wide flag makes each new sum start with a BASE of zero, which replaces the old BASE there.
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
