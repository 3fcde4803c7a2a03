/**
 * Helpers for mutation testing. A *mutant* is a data type with a deliberate bug, of the kind that a naive
 * implementation would have. The *laws* (the property tests in laws.ts) must detect every mutant, which proves that
 * they can fail.
 *
 * Each helper wraps a `Subject`: a CRDT together with its model and its random operations. The state of a CRDT is a
 * linked list of *slots*, usually one per actor (author). It is passed as the storage `slots` and the first slot,
 * `head`.
 */
import { CELL, NO_SLOT, type Slots } from '../../src/crdt/memory/slots.js';
import type { Crdt } from '../../src/crdt/crdt.js';
import { VersionVector } from '../../src/crdt/version-vector.js';
import type { Subject } from '../../src/testing/subject.js';

export interface Mutant {
  /** Description of the bug. */
  readonly bug: string;
  readonly subject: Subject<unknown>;
}

/** The empty version vector. As the context of a merge, it pretends that one side has seen no writes. */
export const NOTHING: VersionVector = new VersionVector();

/** Returns a copy of `subject` in which the functions returned by `change` override those of the CRDT. */
export function broken(subject: Subject<unknown>, change: (type: Crdt) => Partial<Crdt>): Subject<unknown> {
  return { ...subject, crdt: { ...subject.crdt, ...change(subject.crdt) } };
}

/** The arguments of a merge. */
export interface Merging {
  readonly slots: Slots;
  /** The local state before the merge. */
  readonly head: number;
  readonly otherSlots: Slots;
  /** The received state. */
  readonly otherHead: number;
  /** The version vectors of the local replica and of the sender. */
  readonly localContext: VersionVector;
  readonly otherContext: VersionVector;
}

/**
 * Returns a copy of `subject` with a bug in its merge. `before` runs before the real merge, and can inspect both sides.
 * It returns a callback that runs after the merge and corrupts the result. The callback returns the new head, or
 * undefined to keep the head.
 */
export function withMergeBug(
  subject: Subject<unknown>,
  before: (sides: Merging) => (merged: number) => number | undefined,
): Subject<unknown> {
  return broken(subject, (type) => ({
    merge(slots, head, localContext, otherSlots, otherHead, otherContext) {
      const spoil = before({ slots, head, otherSlots, otherHead, localContext, otherContext });
      const merged = type.merge(slots, head, localContext, otherSlots, otherHead, otherContext);
      return spoil(merged) ?? merged;
    },
  }));
}

/** The arguments of an encoding. */
export interface Writing {
  readonly slots: Slots;
  /** A copy of the state to be encoded. */
  readonly head: number;
  /** The sender's version vector. */
  readonly top: VersionVector;
  /** For a delta, the writes that the receiver already has. Undefined if the whole state is encoded. */
  readonly since: VersionVector | undefined;
}

/**
 * Returns a copy of `subject` with a bug in its encoding. `spoil` corrupts a copy of the state before it is encoded. It
 * returns the new head, or nothing to keep the head.
 */
export function withEncodingBug(
  subject: Subject<unknown>,
  spoil: (writing: Writing) => number | undefined | void,
): Subject<unknown> {
  return broken(subject, (type) => ({
    write(slots, head, w, top, since) {
      const copy = type.clone(slots, head);
      const spoilt = spoil({ slots, head: copy, top, since }) ?? copy;
      type.write(slots, spoilt, w, top, since);
      type.free(slots, spoilt);
    },
  }));
}

/** Removes the slots for which `shouldDrop` is true. Returns the new head. */
export function dropping(slots: Slots, head: number, shouldDrop: (slot: number) => boolean): number {
  return slotsOf(slots, head).reduce((left, slot) => (shouldDrop(slot) ? slots.remove(left, slot) : left), head);
}

/** The slots of a state that belong to actors. The CELL slot, with data of the whole cell, is omitted. */
export function slotsOf(slots: Slots, head: number): number[] {
  const found: number[] = [];
  for (let slot = head; slot !== NO_SLOT; slot = slots.next(slot)) if (slots.actor(slot) !== CELL) found.push(slot);
  return found;
}
