/**
 * Expiry of a key: the time at which it ends. The state is a cell of its own with the same name as the key, and exists
 * only for keys that were given an expiry. Registers store the time with their value instead (register.ts).
 *
 * Each change replaces the changes that it has seen. Of concurrent changes the latest time wins, and "never" is the
 * latest of all, so no region loses data that it has just decided to keep.
 *
 * Example: `us` sets the expiry of a key to 12:00, while `eu` sets it to 13:00. The key ends at 13:00.
 *
 * An import of a large key takes several steps (store/export/key-import.ts). Until it ends, the same cell has the
 * special time INCOMPLETE, and the key does not expire. INCOMPLETE is later than every real time, and earlier than
 * "never".
 *
 * A deletion can *keep* the time for concurrent writes (store/expiry/kept-expiries.ts). It is then stored as a negative
 * number, which ends no key, and which loses to any other time.
 *
 * The state is a linked list in `slots` that begins at `head`. Each *actor* (writer) has one slot, with its time or
 * REMOVED. A write also takes its `dot` (sequence number), and returns the new head. `overwrite` removes the times of
 * all actors, and stores the new time in the writer's slot; NUMBERS tells it that the values are plain numbers.
 *
 * Source: observed-remove merging (observed-remove.ts).
 * Cost: a cell of about 80 bytes per key that expires.
 */
import { INCOMPLETE, NEVER } from '../../base/expiry-time.js';
import type { Crdt } from '../crdt.js';
import { anyLive, NUMBERS, overwrite, REMOVED, replaceOwn } from '../merge/observed-remove.js';
import { STATE_WITH_NUMBERS } from '../merge/observed-remove-codec.js';
import { CELL, NO_SLOT, type Slots } from '../memory/slots.js';

/** Sets the time, in milliseconds since 1970, or NEVER. */
export function expireAt(slots: Slots, head: number, actor: number, dot: number, time: number): number {
  // The store skips its index of expiring keys until this flag is set.
  slots.mayExpire = true;
  return overwrite(slots, head, actor, dot, time, NUMBERS);
}

/** Replaces all times by a kept one. */
export function keep(slots: Slots, head: number, actor: number, dot: number, time: number): number {
  return overwrite(slots, head, actor, dot, -time, NUMBERS);
}

/** Removes the kept times, and leaves the others. */
export function dropKept(slots: Slots, head: number, actor: number, dot: number): number {
  for (let slot = keptSlot(slots, head); slot !== NO_SLOT; slot = keptSlot(slots, head)) slots.setValue(slot, REMOVED);
  const own = slots.find(head, actor);
  return replaceOwn(slots, head, actor, dot, own === NO_SLOT ? REMOVED : slots.value(own), NUMBERS);
}

/** A slot with a kept time, the same at all replicas; or NO_SLOT. */
export function keptSlot(slots: Slots, head: number): number {
  let kept = NO_SLOT;
  for (let slot = head; slot !== NO_SLOT; slot = slots.nextActive(slot)) {
    const isKept = slots.actor(slot) !== CELL && slots.value(slot) < 0;
    if (isKept && (kept === NO_SLOT || isLater(slots, slot, kept))) kept = slot;
  }
  return kept;
}

/** The time in a slot, whether it is kept or not. */
export function timeIn(slots: Slots, slot: number): number {
  return Math.abs(slots.value(slot));
}

/** Marks the key as being imported. The mark stays until `expireAt` or `clear` replaces it. */
export function markIncomplete(slots: Slots, head: number, actor: number, dot: number): number {
  return overwrite(slots, head, actor, dot, INCOMPLETE, NUMBERS);
}

export function isIncomplete(slots: Slots, head: number): boolean {
  const slot = latestSlot(slots, head);
  return slot !== NO_SLOT && slots.value(slot) === INCOMPLETE;
}

/** Whether the time is NEVER, as after `persist`. A key that never had an expiry has no time at all. */
export function isPermanent(slots: Slots, head: number): boolean {
  const slot = latestSlot(slots, head);
  return slot !== NO_SLOT && slots.value(slot) === NEVER;
}

/** Removes all times that this replica has seen. */
export function clear(slots: Slots, head: number, actor: number, dot: number): number {
  return overwrite(slots, head, actor, dot, REMOVED, NUMBERS);
}

/** Whether the state has any time, including NEVER and INCOMPLETE. */
export function isSet(slots: Slots, head: number): boolean {
  return anyLive(slots, head);
}

/** The slot with the latest time, or NO_SLOT. */
export function latestSlot(slots: Slots, head: number): number {
  let latest = NO_SLOT;
  for (let slot = head; slot !== NO_SLOT; slot = slots.nextActive(slot)) {
    // A CELL slot holds data of the whole cell, and belongs to no actor.
    const hasTime = slots.actor(slot) !== CELL && slots.value(slot) !== REMOVED;
    if (hasTime && (latest === NO_SLOT || isLater(slots, slot, latest))) latest = slot;
  }
  return latest;
}

/** At equal times the name of the actor decides, so that all replicas choose the same slot. */
function isLater(slots: Slots, a: number, b: number): boolean {
  const [x, y] = [slots.value(a), slots.value(b)];
  if (x !== y) return x < 0 && y < 0 ? x < y : x > y;
  return slots.actors.compare(slots.actor(a), slots.actor(b)) > 0;
}

export const expiry: Crdt = {
  // Merging and encoding are the same as for other types that keep one number per actor.
  ...STATE_WITH_NUMBERS,
  tag: 16,
  name: 'expiry',
  hasChildren: false,
  // Merging a single slot into an empty cell only copies it, so the store may skip `merge` in that case.
  isSlotKept: () => true,
  // Never live, because readers must not see this cell as a key of its own.
  isLive: () => false,
  expiry: {
    time(slots, head) {
      const slot = latestSlot(slots, head);
      return slot === NO_SLOT || slots.value(slot) === INCOMPLETE || slots.value(slot) < 0 ? NEVER : slots.value(slot);
    },
    slot: latestSlot,
  },
};
