/**
 * The expiry of a register. A write brings its own expiry, and a *touch* changes it without writing the value. So a
 * touch neither revives a value that another region deletes meanwhile, nor affects a concurrent write or increment.
 *
 * A touch lists the expiries that it replaces. Of those that remain, the latest applies. It is kept in the slot of its
 * actor, in one of two forms:
 *
 *   with a value   the slot had a value already, and remembers its dot. A removal that has seen that dot removes the slot
 *   bare           the touch applies while one of the writes that it lists remains. After that it is an *orphan*
 *
 * Example: `us` writes a session with the dot 5, and touches it with the dot 7. `eu` deletes it after seeing only 5.
 */
import { EncodedValue } from '../../base/encoded-value.js';
import { NEVER } from '../../base/expiry-time.js';
import { FIRST_TIMESTAMP } from '../../base/hlc.js';
import { BYTES, REMOVED, replaceOwn } from '../merge/observed-remove.js';
import { millisecondOf, readHeader, type WriteHeader } from './register-codec.js';
import { NO_VALUE } from './register-extension.js';
import {
  entriesOf,
  hasAnyValue,
  hasEntry,
  hasValue,
  headerOf,
  isTaken,
  plainBlock,
  runOf,
  readerOf,
  replaceHeader,
  recentWrite,
  storeWrite,
  touchOf,
  untilOf,
  winnerOf,
} from './register-writes.js';
import { NO_BLOCK, NO_SLOT, type Slots } from '../memory/slots.js';
import type { VersionVector } from '../version-vector.js';
import type { Storable } from '../../base/value.js';

/** The expiry time of a register that has only orphans. It is long past, so the store removes them. */
export const ORPHANED: number = 1;

/** Changes the expiry of a register that has a value. @param now hybrid timestamp */
export function touch(slots: Slots, head: number, actor: number, dot: number, until: number, now: number): number {
  if (plainBlock(slots, head) !== NO_BLOCK && slots.actor(head) === actor)
    return touchInPlace(slots, head, dot, until, now);
  const winner = headerOf(slots, winnerOf(slots, head));
  const entries = entriesOf(slots, head).filter((slot) => !hasEndedBefore(slots, head, headerOf(slots, slot), winner));
  const own = slots.find(head, actor);
  const stamps = new Set<number>();
  for (const slot of entries) {
    if (hasValue(slots, slot)) stamps.add(headerOf(slots, slot).time);
    const other = slot === own ? undefined : touchOf(slots, slot);
    if (other !== undefined) stamps.add(other.stamp);
  }
  const replaces = [...stamps];
  const stamp = Math.max(now, Math.max(...replaces) + 1);
  if (!entries.includes(own) || !hasValue(slots, own)) {
    const extension = { touch: { stamp, valueDot: NO_VALUE, replaces } };
    const bare = { time: FIRST_TIMESTAMP, until, isCached: winner.isCached, added: 0, isCopy: false, extension };
    return replaceOwn(slots, head, actor, dot, storeWrite(slots, bare, null), BYTES);
  }
  const header = headerOf(slots, own);
  const extension = { ...header.extension, touch: { stamp, valueDot: valueDotOf(slots, own), replaces } };
  return replaceOwn(
    slots,
    head,
    actor,
    dot,
    storeWrite(slots, { ...header, until, extension }, storableOf(slots, own)),
    BYTES,
  );
}

/** `touch` for the usual state, in which the actor has made the only write. */
function touchInPlace(slots: Slots, head: number, dot: number, until: number, now: number): number {
  const { time, isCached, extension: before } = headerOf(slots, head);
  const valueDot = before?.touch?.valueDot ?? slots.dot(head);
  const extension = { touch: { stamp: Math.max(now, time + 1), valueDot, replaces: [time] } };
  slots.mayHaveTouches = slots.mayExpire = true;
  replaceHeader(slots, head, dot, { time, until, isCached, added: 0, isCopy: false, extension });
  return head;
}

/** The value in a slot, valid until the slot changes. */
export function storableOf(slots: Slots, slot: number): Storable {
  const recent = recentWrite(slots, slots.value(slot))?.value;
  if (recent !== undefined && typeof recent !== 'object') return recent;
  const r = readerOf(slots, slot);
  readHeader(r);
  return new EncodedValue(r.rest());
}

export function valueDotOf(slots: Slots, slot: number): number {
  return touchOf(slots, slot)?.valueDot ?? slots.dot(slot);
}

/** Whether both are initial writes, and `write` had expired when `later` was made, as in two periods of a rate limit. */
export function hasEndedBefore(slots: Slots, head: number, write: WriteHeader, later: WriteHeader): boolean {
  if (write.time >= later.time || later.extension?.initial === undefined) return false;
  if (write.extension?.initial === undefined && !isTaken(slots, head, write)) return false;
  const touches = entriesOf(slots, head).filter((slot) => touchOf(slots, slot)?.replaces.includes(write.time) === true);
  const until = touches.length === 0 ? write.until : Math.max(...touches.map((slot) => untilOf(slots, slot)));
  return until <= millisecondOf(later.time);
}

/** Whether the slot has a value, or a touch that is no orphan. */
export function isAttached(slots: Slots, head: number, slot: number): boolean {
  if (hasValue(slots, slot)) return true;
  const replaces = touchOf(slots, slot)?.replaces ?? [];
  return entriesOf(slots, head).some(
    (other) => hasValue(slots, other) && replaces.includes(headerOf(slots, other).time),
  );
}

/** The slot that determines the expiry, or NO_SLOT. */
export function lastToExpire(slots: Slots, head: number): number {
  if (head !== NO_SLOT && slots.next(head) === NO_SLOT) return hasEntry(slots, head) ? head : NO_SLOT;
  const entries = entriesOf(slots, head);
  if (entries.length < 2) return entries[0] ?? NO_SLOT;
  const attached = entries.filter((slot) => isAttached(slots, head, slot));
  const replaced = attached.flatMap((slot) => touchOf(slots, slot)?.replaces ?? []);
  let last = NO_SLOT;
  for (const slot of attached.length === 0 ? entries : attached) {
    if (replaced.length > 0 && replaced.includes(touchOf(slots, slot)?.stamp ?? headerOf(slots, slot).time)) continue;
    if (replaced.length > 0 && sharesReplacedExpiry(slots, head, slot, replaced)) continue;
    if (last === NO_SLOT || untilOf(slots, slot) > untilOf(slots, last)) last = slot;
  }
  return last;
}

/** Regions that create a bitmap at once mean the same one, so a touch of one initial write applies to all of them. */
function sharesReplacedExpiry(slots: Slots, head: number, slot: number, replaced: readonly number[]): boolean {
  const isBitmap = ({ extension }: WriteHeader): boolean =>
    extension?.initial !== undefined && extension.edits !== undefined;
  const write = headerOf(slots, slot);
  if (!isBitmap(write) || write.extension?.touch !== undefined) return false;
  return entriesOf(slots, head).some((each) => {
    const other = headerOf(slots, each);
    if (!isBitmap(other) || !replaced.includes(other.time)) return false;
    return !hasEndedBefore(slots, head, other, write) && !hasEndedBefore(slots, head, write, other);
  });
}

/** Milliseconds since 1970, NEVER, or ORPHANED. */
export function expiryTime(slots: Slots, head: number): number {
  if (plainBlock(slots, head) !== NO_BLOCK) return untilOf(slots, head);
  const slot = lastToExpire(slots, head);
  if (slot === NO_SLOT) return NEVER;
  if (hasAnyValue(slots, head)) return untilOf(slots, slot);
  return hasLastingTouch(slots, head) ? ORPHANED : NEVER;
}

/**
 * Whether a touch must be removed by an operation. In a cache it is dropped like an evicted write, because its value may
 * still exist elsewhere.
 */
export function hasLastingTouch(slots: Slots, head: number): boolean {
  for (let slot = head; slot !== NO_SLOT; slot = slots.nextActive(slot))
    if (touchOf(slots, slot) !== undefined && !headerOf(slots, slot).isCached) return true;
  return false;
}

/** The actors who have touched a value that the other side has removed without seeing the touch; undefined for none. */
export function touchedInVain(
  slots: Slots,
  head: number,
  otherSlots: Slots,
  otherHead: number,
  otherContext: VersionVector,
): number[] | undefined {
  if (!slots.mayHaveTouches) return undefined;
  let actors: number[] | undefined;
  for (let slot = head; slot !== NO_SLOT; slot = slots.nextActive(slot)) {
    const actor = slots.actor(slot);
    const seen = otherContext.get(actor);
    if (slots.dot(slot) <= seen || runOf(slots, slot) !== undefined) continue;
    const valueDot = valueDotOf(slots, slot);
    if (valueDot === NO_VALUE || valueDot > seen) continue;
    const theirs = otherSlots.find(otherHead, actor);
    // An evicted touch has lost its value dot, so it may have missed a removal, and counts as one.
    const isKept =
      theirs !== NO_SLOT &&
      otherSlots.value(theirs) !== REMOVED &&
      (valueDotOf(otherSlots, theirs) === valueDot || otherSlots.dot(theirs) >= slots.dot(slot));
    if (!isKept) (actors ??= []).push(actor);
  }
  return actors;
}
