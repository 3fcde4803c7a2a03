/**
 * Functions over chains of slots (slots.ts) that several types share: their dots, merging, and copying. A chain is the
 * state of one cell, and is identified by its first slot, the `head`. chain-codec.ts encodes chains.
 *
 * A chain is a linked list with one slot per actor that changed the cell. The slot has a value, and the actor's last
 * *dot* (sequence number of a write) on the cell. A chain can also have slots of other kinds, such as CELL for data
 * of the whole cell. `slots.actor` then returns that kind instead of an actor, and `isActorKind` is false.
 */
import { CELL, isActorKind, NO_SLOT, type Slots } from '../memory/slots.js';
import { VersionVector } from '../version-vector.js';

/** Whether the chain has a dot that `context` does not cover, and so must be sent to a replica with that context. */
export function hasDotsBeyond(slots: Slots, head: number, context: VersionVector): boolean {
  const tail = slots.tailOf(head);
  for (let slot = head; slot !== NO_SLOT;) {
    if (slot === tail?.first && slots.tails.isKnownTo(tail, context)) return false;
    const { actor, dot, next } = slots.load(slot);
    if (isActorKind(actor) && dot > context.get(actor)) return true;
    slot = next;
  }
  return false;
}

/** Whether the chain has a dot that `context` covers. */
export function hasDotsWithin(slots: Slots, head: number, context: VersionVector): boolean {
  for (let slot = head; slot !== NO_SLOT; slot = slots.next(slot)) {
    const actor = slots.actor(slot);
    if (isActorKind(actor) && slots.dot(slot) <= context.get(actor)) return true;
  }
  return false;
}

/** Raises the version vector `into`, so that it covers every write to the cell. */
export function joinDotsInto(slots: Slots, head: number, into: VersionVector): void {
  for (let slot = head; slot !== NO_SLOT;) {
    const { actor, dot, next } = slots.load(slot);
    if (isActorKind(actor)) into.raise(actor, dot);
    slot = next;
  }
}

/** The last dot of each actor on the cell. */
export function dotsOf(slots: Slots, head: number): VersionVector {
  const dots = new VersionVector();
  joinDotsInto(slots, head, dots);
  return dots;
}

/**
 * Merges another chain into the local one: for each actor, keeps the slot with the later dot. Returns the new head.
 * Example: { us: dot 5, eu: dot 2 } and { us: dot 3, eu: dot 4 } give { us: dot 5, eu: dot 4 }.
 *
 * Like every `Crdt.merge`, it sets `slots.hasNewDots` if the other chain has a dot beyond `localContext`, the version
 * vector of this replica. The store then forwards the cell to its peers.
 */
export function mergeLatest(
  slots: Slots,
  head: number,
  localContext: VersionVector,
  otherSlots: Slots,
  otherHead: number,
): number {
  let newHead = head;
  for (let slot = otherHead; slot !== NO_SLOT; slot = otherSlots.next(slot)) {
    const actor = otherSlots.actor(slot);
    if (actor === CELL) continue;
    const dot = otherSlots.dot(slot);
    if (dot > localContext.get(actor)) slots.hasNewDots = true;
    const mine = slots.find(newHead, actor);
    if (mine === NO_SLOT) newHead = slots.insert(newHead, actor, dot, otherSlots.value(slot));
    else if (dot > slots.dot(mine)) {
      slots.setDot(mine, dot);
      slots.setValue(mine, otherSlots.value(slot));
    }
  }
  return newHead;
}

/**
 * Copies a chain within the same slots. Returns the head of the copy.
 * @param valueFor returns the value for the copy of a slot; by default, the value is the same
 */
export function cloneChain(slots: Slots, head: number, valueFor?: (slot: number) => number): number {
  return copyChain(slots, head, slots, valueFor);
}

/** Like `cloneChain`, but allocates the copy in `to`, which may differ from `slots`. */
export function copyChain(slots: Slots, head: number, to: Slots, valueFor?: (slot: number) => number): number {
  // Fast path without the temporary array: most chains have one slot, and snapshots copy many chains.
  if (head !== NO_SLOT && slots.next(head) === NO_SLOT) return copySlot(slots, head, to, NO_SLOT, valueFor);
  // `push` adds at the front, so the last slot is copied first.
  const order: number[] = [];
  for (let slot = head; slot !== NO_SLOT; slot = slots.next(slot)) order.push(slot);
  let copy = NO_SLOT;
  for (const slot of order.reverse()) copy = copySlot(slots, slot, to, copy, valueFor);
  return copy;
}

function copySlot(slots: Slots, slot: number, to: Slots, next: number, valueFor?: (slot: number) => number): number {
  const value = valueFor === undefined ? slots.value(slot) : valueFor(slot);
  return to.push(next, slots.actor(slot), slots.dot(slot), value);
}

/** The actors of a chain, sorted by name. */
export function actorsInOrder(slots: Slots, head: number): number[] {
  return actorsFrom(slots, head).sort((a, b) => slots.actors.compare(a, b));
}

export function actorsFrom(slots: Slots, head: number): number[] {
  const actors: number[] = [];
  for (let slot = head; slot !== NO_SLOT; slot = slots.next(slot)) {
    const actor = slots.actor(slot);
    if (isActorKind(actor)) actors.push(actor);
  }
  return actors;
}
