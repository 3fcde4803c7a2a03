/**
 * Expiry of a key: the time at which it ends. The state is a cell of its own with the same name as the key, and exists
 * only for keys that were given an expiry. Registers store the time with their value instead (register.ts).
 *
 * Each change replaces the changes that it has seen. Of concurrent changes the latest time wins, and "never" is the
 * latest of all, so no region loses data that it has just decided to keep.
 *
 * Example: `us` sets the expiry of a key to 12:00, while `eu` sets it to 13:00. The key ends at 13:00.
 *
 * An import of a large key takes several steps (store/api/export/key-import.ts). Until it ends, the same cell has the
 * special time INCOMPLETE, and the key does not expire. INCOMPLETE is later than every real time, and earlier than
 * "never".
 *
 * A deletion can *keep* the time for concurrent writes, whose nodes then *restore* it
 * (store/data-types/expiry/kept-expiries.ts). A kept time ends no key, and loses to any other. A restored one counts like a
 * time that a user has *given*. A restored "never" is the *mark of a new life*: it hides the times of an earlier key with
 * this name. All are stored as negative numbers: twice the time, and 1 more if it is restored.
 *
 * The state is a linked list in `slots` that begins at `head`. Each *actor* (writer) has one slot, with its time or
 * REMOVED. A write also takes its `dot` (sequence number), and returns the new head. `overwrite` removes the times of
 * all actors, and stores the new time in the writer's slot; NUMBERS tells it that the values are plain numbers.
 *
 * Source: observed-remove merging (observed-remove.ts).
 * Cost: a cell of about 80 bytes per key that expires.
 */
import { INCOMPLETE, NEVER } from '../../base/expiry-time.js';
import { hasFlag, withFlag, withoutFlag } from '../../base/flagged-number.js';
import type { Crdt } from '../crdt.js';
import { anyLive, NUMBERS, overwrite, REMOVED, replaceOwn } from '../merge/observed-remove.js';
import { STATE_WITH_NUMBERS } from '../merge/observed-remove-codec.js';
import { CELL, NO_SLOT, type Slots } from '../memory/slots.js';

/** Stands for NEVER, and for any later time, beside a flag. */
const FLAGGED_NEVER = withoutFlag(NEVER);

/** Sets the time, in milliseconds since 1970, or NEVER. */
export function expireAt(slots: Slots, head: number, actor: number, dot: number, time: number): number {
  // The store skips its index of expiring keys until this flag is set.
  slots.mayExpire = true;
  return overwrite(slots, head, actor, dot, time, NUMBERS);
}

/** Replaces all times by a kept one. */
export function keep(slots: Slots, head: number, actor: number, dot: number, time: number): number {
  return overwrite(slots, head, actor, dot, -withFlag(Math.min(time, FLAGGED_NEVER), false), NUMBERS);
}

/** Replaces all times by a restored one. */
export function restore(slots: Slots, head: number, actor: number, dot: number, time: number): number {
  slots.mayExpire = true;
  return overwrite(slots, head, actor, dot, -withFlag(Math.min(time, FLAGGED_NEVER), true), NUMBERS);
}

/** Whether the time in a slot comes from a deleted key: it is kept or restored. */
function isOfDeleted(slots: Slots, slot: number): boolean {
  return slots.value(slot) < 0;
}

export function isKept(slots: Slots, slot: number): boolean {
  return isOfDeleted(slots, slot) && !hasFlag(-slots.value(slot));
}

export function isRestored(slots: Slots, slot: number): boolean {
  return isOfDeleted(slots, slot) && hasFlag(-slots.value(slot));
}

/** Removes the kept times, and leaves the others. */
export function dropKept(slots: Slots, head: number, actor: number, dot: number): number {
  for (let slot = keptSlot(slots, head); slot !== NO_SLOT; slot = keptSlot(slots, head)) slots.setValue(slot, REMOVED);
  const own = slots.find(head, actor);
  return replaceOwn(slots, head, actor, dot, own === NO_SLOT ? REMOVED : slots.value(own), NUMBERS);
}

/** A slot with a kept time, the same at all replicas; or NO_SLOT. */
export function keptSlot(slots: Slots, head: number): number {
  return latestSlotThat(isKept, slots, head);
}

/** A slot with a restored time, the same at all replicas; or NO_SLOT. */
export function restoredSlot(slots: Slots, head: number): number {
  return latestSlotThat(isRestored, slots, head);
}

/** The latest time that a user has given; undefined if there is none, or if that ends no key. */
export function givenTime(slots: Slots, head: number): number | undefined {
  const slot = latestSlotThat((_, one) => slots.value(one) > 0, slots, head);
  return slot === NO_SLOT || slots.value(slot) >= INCOMPLETE ? undefined : slots.value(slot);
}

/** Whether the state has a time that ends the key, or that may come to. */
export function mayEnd(slots: Slots, head: number): boolean {
  return latestSlotThat((_, slot) => hasTime(slots, slot) && timeIn(slots, slot) !== NEVER, slots, head) !== NO_SLOT;
}

/** Whether the state has a kept or a restored time. */
export function hasTimeOfDeleted(slots: Slots, head: number): boolean {
  return latestSlotThat(isOfDeleted, slots, head) !== NO_SLOT;
}

function latestSlotThat(matches: (slots: Slots, slot: number) => boolean, slots: Slots, head: number): number {
  let latest = NO_SLOT;
  for (let slot = head; slot !== NO_SLOT; slot = slots.nextActive(slot)) {
    // A CELL slot holds data of the whole cell, and belongs to no actor.
    const isMatch = slots.actor(slot) !== CELL && matches(slots, slot);
    if (isMatch && (latest === NO_SLOT || isLater(slots, slot, latest))) latest = slot;
  }
  return latest;
}

/** The time in a slot, also if it is kept or restored. */
export function timeIn(slots: Slots, slot: number): number {
  const value = slots.value(slot);
  if (value >= 0) return value;
  const time = withoutFlag(-value);
  return time === FLAGGED_NEVER ? NEVER : time;
}

/** Marks the key as being imported. The mark stays until `expireAt` or `clear` replaces it. */
export function markIncomplete(slots: Slots, head: number, actor: number, dot: number): number {
  return overwrite(slots, head, actor, dot, INCOMPLETE, NUMBERS);
}

export function isIncomplete(slots: Slots, head: number): boolean {
  const slot = latestSlot(slots, head);
  return slot !== NO_SLOT && slots.value(slot) === INCOMPLETE;
}

/** Whether a user has set the time NEVER, as with `persist`. A key that never had an expiry has no time at all. */
export function isPermanent(slots: Slots, head: number): boolean {
  const slot = latestSlot(slots, head);
  return slot !== NO_SLOT && slots.value(slot) === NEVER;
}

/** Whether the mark of a new life hides all other times. */
export function isNewLife(slots: Slots, head: number): boolean {
  const slot = latestSlot(slots, head);
  return slot !== NO_SLOT && isRestored(slots, slot) && timeIn(slots, slot) === NEVER;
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
  return latestSlotThat(hasTime, slots, head);
}

function hasTime(slots: Slots, slot: number): boolean {
  return slots.value(slot) !== REMOVED;
}

/** At equal times the name of the actor decides, so that all replicas choose the same slot. */
function isLater(slots: Slots, a: number, b: number): boolean {
  if (isKept(slots, a) !== isKept(slots, b)) return isKept(slots, b);
  const [x, y] = [timeIn(slots, a), timeIn(slots, b)];
  if (x !== y) return x > y;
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
      return slot === NO_SLOT || slots.value(slot) === INCOMPLETE || isKept(slots, slot) ? NEVER : timeIn(slots, slot);
    },
    slot: latestSlot,
  },
};
