/**
 * Copies of a state without its tail (tails.ts), so that a transaction does not pay for past writers. Such a copy can be
 * completed from the original for as long as changes *spare* the tail: they change only active slots and their
 * parts, and add no slots but those of their own actor.
 */
import type { Crdt } from '../crdt.js';
import { cellObject, cloneWithObject } from '../memory/cell-object.js';
import { baseKindOf, CELL, isBaseKind, NO_SLOT, type Slots } from '../memory/slots.js';
import { actorsFrom } from './chain.js';

export function copyActive(slots: Slots, head: number, type: Crdt): number {
  const { copyParts } = type;
  let last = head;
  while (slots.nextActive(last) !== NO_SLOT) last = slots.next(last);
  const tail = slots.next(last);
  slots.link(last, NO_SLOT);
  try {
    if (copyParts === undefined) return type.clone(slots, head);
    return cloneWithObject(slots, head, (object) => copyParts(object as never, actorsFrom(slots, head)));
  } finally {
    slots.link(last, tail);
  }
}

/** Adds the slots and parts that `copyActive` has left out. @param self the actor that has changed the original since */
export function completeCopy(slots: Slots, copy: number, head: number, type: Crdt, self: number): void {
  // By kind, because a reset gives a settled actor an active BASE slot.
  const copied = new Set([CELL, self, baseKindOf(self)]);
  let end = copy;
  for (let slot = copy; slot !== NO_SLOT; slot = slots.next(slot)) {
    copied.add(slots.actor(slot));
    end = slot;
  }
  const { pairs } = slots;
  for (let slot = head, last = end; slot !== NO_SLOT; slot = slots.next(slot)) {
    const { actor: kind, dot, value } = slots.load(slot);
    if (copied.has(kind)) continue;
    const isPair = type.content === 'pair per BASE' && isBaseKind(kind);
    const added = slots.push(NO_SLOT, kind, dot, isPair ? pairs.add(pairs.first(value), pairs.second(value)) : value);
    slots.link(last, added);
    last = added;
  }
  if (type.copyParts === undefined) return;
  const [from, into] = [cellObject<never>(slots, head), cellObject<never>(slots, copy)];
  if (from !== undefined && into !== undefined) type.copyParts(from, actorsFrom(slots, slots.next(end)), into);
}
