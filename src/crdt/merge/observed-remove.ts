/**
 * Observed-remove merging, shared by sets, registers, flags and presences: a removal deletes exactly the entries that
 * it has seen, so a concurrent write survives.
 *
 * An *entry* is the result of one write, such as an add to a set. Its *dot* identifies the write: the actor (author)
 * and a sequence number. If one side has an entry that the other lacks, the version vectors show why: if the other side
 * has seen the dot, it has removed the entry; otherwise the entry is new to it. For the local entries L with the
 * version vector `localContext`, and the remote entries R with `otherContext`:
 *
 *   merge(L, R) = L∩R ∪ {d ∈ L∖R : d not covered by otherContext} ∪ {d ∈ R∖L : d not covered by localContext}
 *
 * Example: `us` has added an element with the dot us:1, and `eu` has received it. Then `us` removes the element, while
 * `eu` adds it again with the dot eu:1. The merge drops us:1, because `us` has seen that dot and lacks its entry. It
 * keeps eu:1, because `us` has not seen that dot. So the element stays in the set.
 *
 * The state of a cell is a linked list (*chain*) in the storage `slots`, beginning at `head`. It has one slot per
 * actor, because each operation replaces the actor's previous one. The slot's value is REMOVED after a removal;
 * otherwise the type defines it, such as the index of an object. A slot with the pseudo-actor CELL holds data of the
 * whole cell instead of an entry, so the loops here skip it.
 *
 * Source: Almeida, Shoker, Baquero (JPDC 2018), causal CRDTs, with one context per replica as in DottedDB (SRDS 2017).
 */
import { cloneChain } from './chain.js';
import type { Crdt } from '../crdt.js';
import { isEvicted } from '../memory/evicted.js';
import { CELL, isActorKind, NO_SLOT, type Slots } from '../memory/slots.js';
import type { VersionVector } from '../version-vector.js';

/** The value of a slot without an entry. The slot stays, because its dot tells peers that the cell has changed. */
export const REMOVED = 0;

/** How a type stores the content of a live entry, to which the slot's value refers. */
export interface EntryStorage {
  /** Copies the content of an entry from other slots. Returns the value for the new slot. */
  copy(slots: Slots, from: Slots, value: number): number;
  release(slots: Slots, value: number): void;
}

/** For types whose live value is a plain number. */
export const NUMBERS: EntryStorage = { copy: (_slots, _from, value) => value, release: () => {} };

/** For types whose live value refers to an immutable object. */
export const OBJECTS: EntryStorage = {
  copy: (slots, from, value) => slots.objects.add(from.objects.get(value)),
  release: (slots, value) => slots.objects.drop(value),
};

/**
 * For types whose live value refers to encoded bytes. If a cache has evicted the bytes, the value is only a marker, and
 * there is nothing to copy or release.
 */
export const BYTES: EntryStorage = {
  copy: (slots, from, value) => (isEvicted(value) ? value : slots.copyBytes(from, value)),
  release(slots, value) {
    if (!isEvicted(value)) slots.release(value);
  },
};

/** Copies a chain together with references to its objects. */
export function cloneObjects(slots: Slots, head: number): number {
  return cloneEntries(slots, head, OBJECTS);
}

/** Copies a chain together with the content to which it refers. */
export function cloneEntries(slots: Slots, head: number, storage: EntryStorage): number {
  return cloneChain(slots, head, (slot) => copyEntry(slots, slots, slots.value(slot), storage));
}

/** Returns the value for a copy of a slot of `from`. */
function copyEntry(slots: Slots, from: Slots, value: number, storage: EntryStorage): number {
  return value === REMOVED ? REMOVED : storage.copy(slots, from, value);
}

/** Whether any entry is live. */
export function anyLive(slots: Slots, head: number): boolean {
  for (let slot = head; slot !== NO_SLOT; slot = slots.nextActive(slot)) {
    if (slots.value(slot) !== REMOVED && isActorKind(slots.actor(slot))) return true;
  }
  return false;
}

/**
 * Applies a local operation: removes all observed entries and gives the actor's slot the new dot and `value` (REMOVED
 * for a removal). Returns the new head.
 */
export function overwrite(
  slots: Slots,
  head: number,
  actor: number,
  dot: number,
  value: number,
  storage: EntryStorage,
): number {
  if (head === NO_SLOT) return slots.push(head, actor, dot, value);
  const address = slots.soleInlineOf(head, actor);
  if (address !== 0) {
    const previous = slots.exchangeAt(address, actor, dot, value);
    if (previous !== REMOVED) storage.release(slots, previous);
    return head;
  }
  for (let slot = head; slot !== NO_SLOT; slot = slots.nextActive(slot))
    if (slots.actor(slot) !== CELL) removeEntry(slots, slot, storage);
  return replaceOwn(slots, head, actor, dot, value, storage);
}

/**
 * Applies a local operation that removes no entries of other actors: replaces only the actor's own entry. Returns the
 * new head.
 */
export function replaceOwn(
  slots: Slots,
  head: number,
  actor: number,
  dot: number,
  value: number,
  storage: EntryStorage,
): number {
  const own = slots.find(head, actor);
  if (own === NO_SLOT) return slots.push(head, actor, dot, value);
  removeEntry(slots, own, storage);
  slots.setDot(own, dot);
  slots.setValue(own, value);
  return head;
}

export function removeEntry(slots: Slots, slot: number, storage: EntryStorage): void {
  const value = slots.value(slot);
  if (value === REMOVED) return;
  storage.release(slots, value);
  slots.setValue(slot, REMOVED);
}

/** The part of the `Crdt` interface that all observed-remove types share. */
export function observedRemove(
  storage: EntryStorage,
): Pick<Crdt, 'causal' | 'isLive' | 'isGhost' | 'merge' | 'forget'> {
  return {
    causal: true,
    isLive: anyLive,
    isGhost: (slots, head) => !anyLive(slots, head),
    merge: (slots, head, localContext, otherSlots, otherHead, otherContext) =>
      mergeDots(slots, head, localContext, otherSlots, otherHead, otherContext, storage),
    forget(slots, head, otherContext) {
      forgetDots(slots, head, otherContext, storage);
      return head;
    },
  };
}

/** Merges the entries of another state by the rule in the header. Returns the new head. */
export function mergeDots(
  slots: Slots,
  head: number,
  localContext: VersionVector,
  otherSlots: Slots,
  otherHead: number,
  otherContext: VersionVector,
  storage: EntryStorage,
): number {
  // First apply the other side's removals, then add its new entries.
  forgetDots(slots, head, otherContext, storage, otherSlots, otherHead);
  let newHead = head;
  for (let slot = otherHead; slot !== NO_SLOT;) {
    const { actor, dot, value: theirValue, next } = otherSlots.load(slot);
    slot = next;
    if (actor === CELL) continue;
    const isNew = dot > localContext.get(actor);
    // The flag tells the store to forward the cell to its peers.
    if (isNew) slots.hasNewDots = true;
    const mine = slots.find(newHead, actor);
    if (mine === NO_SLOT) {
      // Add only a new entry. If this replica has seen the dot but has no slot, it has removed the entry.
      if (isNew) newHead = slots.insert(newHead, actor, dot, copyEntry(slots, otherSlots, theirValue, storage));
    } else if (dot > slots.dot(mine)) {
      // The other side has a later operation of this actor. Its entry counts unless it was seen and removed here.
      removeEntry(slots, mine, storage);
      slots.setDot(mine, dot);
      if (isNew) slots.setValue(mine, copyEntry(slots, otherSlots, theirValue, storage));
    } else if (dot === slots.dot(mine) && theirValue === REMOVED) {
      // The same operation, whose entry the other side has removed.
      removeEntry(slots, mine, storage);
    }
  }
  return newHead;
}

/**
 * Removes the local entries that the other side has seen (`otherContext`) but no longer has. Without the last two
 * arguments, the other side's state counts as empty.
 */
export function forgetDots(
  slots: Slots,
  head: number,
  otherContext: VersionVector,
  storage: EntryStorage,
  otherSlots: Slots = slots,
  otherHead: number = NO_SLOT,
): void {
  for (let slot = head; slot !== NO_SLOT; slot = slots.nextActive(slot)) {
    const { actor, dot, value } = slots.load(slot);
    if (actor === CELL || value === REMOVED) continue;
    const isSeenThere = dot <= otherContext.get(actor);
    if (!isSeenThere) continue;
    const theirs = otherSlots.find(otherHead, actor);
    const isKeptThere = theirs !== NO_SLOT && otherSlots.dot(theirs) === dot;
    if (!isKeptThere) removeEntry(slots, slot, storage);
  }
}
