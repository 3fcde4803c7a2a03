/**
 * The expiry of a register. A write brings its own expiry, and a *touch* changes it without writing the value. So a
 * touch neither revives a value that another region deletes meanwhile, nor affects a concurrent write or increment.
 *
 * A touch lists the expiries that it replaces. Of those that remain, the latest applies. It is kept in the slot of its
 * actor, in one of two forms:
 *
 *   with a value   the slot had a value already, and remembers its dot. A removal that has seen that dot makes it
 *                  bare, because it may be an edit. Of a stored touch without `outlivesValue`, it removes the slot
 *   bare           the touch applies while a write that it lists, or an edit of one, remains. After that it is an *orphan*
 *
 * Example: `us` writes a session with the dot 5, and touches it with the dot 7. `eu` deletes it after seeing only 5.
 */
import { EncodedValue } from '../../base/encoded-value.js';
import { NEVER } from '../../base/expiry-time.js';
import { FIRST_TIMESTAMP } from '../../base/hlc.js';
import { isEvicted } from '../memory/evicted.js';
import { BYTES, REMOVED, removeEntry, replaceOwn } from '../merge/observed-remove.js';
import { millisecondOf, readHeader, type WriteHeader } from './register-codec.js';
import { CREATED, type Extension, NO_VALUE, OWN_TIME, REPLACED, type Touch } from './register-extension.js';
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
import { MAX_BLOCK_BYTES } from '../memory/arena-segments.js';
import { Revision, StoredValue } from './revision.js';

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
    const header = headerOf(slots, slot);
    if (hasValue(slots, slot)) for (const found of stampsIn(header)) stamps.add(found);
    const other = slot === own ? undefined : header.extension?.touch;
    if (other !== undefined) stamps.add(other.stamp);
  }
  const replaces = [...stamps];
  const stamp = Math.max(now, Math.max(...replaces) + 1);
  if (!entries.includes(own) || !hasValue(slots, own)) {
    const stored = storeBare(
      slots,
      { stamp, valueDot: NO_VALUE, replaces, outlivesValue: true },
      until,
      winner.isCached,
    );
    return replaceOwn(slots, head, actor, dot, stored, BYTES);
  }
  const header = headerOf(slots, own);
  const extension = {
    ...header.extension,
    touch: { stamp, valueDot: valueDotOf(slots, own), replaces, outlivesValue: true },
  };
  return replaceOwn(
    slots,
    head,
    actor,
    dot,
    storeWrite(slots, { ...header, until, extension }, keptValue(slots, own)),
    BYTES,
  );
}

function storeBare(slots: Slots, bare: Touch, until: number, isCached: boolean): number {
  const extension = { touch: bare };
  return storeWrite(slots, { time: FIRST_TIMESTAMP, until, isCached, added: 0, isCopy: false, extension }, null);
}

/** `touch` for the usual state, in which the actor has made the only write. */
function touchInPlace(slots: Slots, head: number, dot: number, until: number, now: number): number {
  const header = headerOf(slots, head);
  const { time, isCached, extension: before } = header;
  const replaces = stampsIn(header);
  const stamp = Math.max(now, Math.max(...replaces) + 1);
  const valueDot = before?.touch?.valueDot ?? slots.dot(head);
  const extension: Extension = { touch: { stamp, valueDot, replaces, outlivesValue: true }, carried: before?.carried };
  slots.mayHaveTouches = slots.mayExpire = true;
  replaceHeader(slots, head, dot, { time, until, isCached, added: 0, isCopy: false, extension });
  return head;
}

/** What a touch of this write replaces. An edit may carry the expiry of a touch that another slot still has. */
function stampsIn(header: WriteHeader): number[] {
  const [origin, since] = [originOf(header), header.extension?.carried?.since ?? OWN_TIME];
  return since < FIRST_TIMESTAMP || since === origin ? [origin] : [origin, since];
}

/** The time by which touches refer to a write. An edit does not change it. */
export function originOf({ time, extension }: WriteHeader): number {
  const origin = extension?.carried?.origin ?? OWN_TIME;
  return origin === OWN_TIME ? time : origin;
}

/** When the expiry in a header was set. */
export function stampOf({ time, extension }: WriteHeader): number {
  const stamp = extension?.touch?.stamp ?? extension?.carried?.since ?? OWN_TIME;
  return stamp === OWN_TIME ? time : stamp;
}

/** Whether the header only carries an expiry. An edit speaks for its actor's own write until another replaces that. */
function isEdit({ extension }: WriteHeader): boolean {
  return extension?.carried?.writeDot === NO_VALUE;
}

/** The dot of the write in a slot that has set its own expiry, also if its actor has since edited it; or NO_VALUE. */
export function writeDotOf(slots: Slots, slot: number): number {
  if (slot === NO_SLOT) return NO_VALUE;
  // A frame's write that this replica knows already is decoded as an evicted one.
  if (!hasValue(slots, slot)) return isEvicted(slots.value(slot)) ? slots.dot(slot) : NO_VALUE;
  const { extension } = headerOf(slots, slot);
  return extension?.carried?.writeDot ?? extension?.run?.writeDot ?? valueDotOf(slots, slot);
}

/** The value in a slot, valid until the slot changes. */
export function storableOf(slots: Slots, slot: number): Storable {
  const recent = recentWrite(slots, slots.value(slot))?.value;
  if (recent !== undefined && typeof recent !== 'object') return recent;
  const r = readerOf(slots, slot);
  readHeader(r);
  return new EncodedValue(r.rest());
}

/** The value in a slot, to be stored again with another header. A long one is not copied. */
export function keptValue(slots: Slots, slot: number): Storable | Revision {
  const isLong = slots.isLongerThan(slots.value(slot), MAX_BLOCK_BYTES);
  return isLong ? Revision.keeping(StoredValue.in(slots, slot)) : storableOf(slots, slot);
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
    (other) => hasValue(slots, other) && replaces.includes(originOf(headerOf(slots, other))),
  );
}

/** The slot that determines the expiry, or NO_SLOT. */
export function lastToExpire(slots: Slots, head: number): number {
  if (head !== NO_SLOT && slots.next(head) === NO_SLOT) return hasEntry(slots, head) ? head : NO_SLOT;
  let last = NO_SLOT;
  for (const slot of countingSlots(slots, head))
    if (last === NO_SLOT || untilOf(slots, slot) > untilOf(slots, last)) last = slot;
  return last;
}

/** The slots whose expiries no other has replaced. */
export function countingSlots(slots: Slots, head: number): number[] {
  const entries = entriesOf(slots, head);
  if (entries.length < 2) return entries;
  const attached = entries.filter((slot) => isAttached(slots, head, slot));
  if (attached.length === 0) return entries;
  const all = attached.map((slot) => headerOf(slots, slot));
  const headers = all.filter((header) => !isRenewedInVain(header, all));
  const replaced = headers.flatMap(({ extension }) => extension?.touch?.replaces ?? []);
  return attached.filter((slot, i) => {
    const header = all[i] as WriteHeader;
    if (!headers.includes(header)) return false;
    if (isEdit(header) && header.extension?.touch === undefined) return !givesWay(header, headers);
    return (
      replaced.length === 0 ||
      (!replaced.includes(stampOf(header)) && !sharesReplacedExpiry(slots, head, slot, replaced))
    );
  });
}

/** An expiry that had passed before an edit was that of an earlier life. */
function mayEnd(edit: WriteHeader, other: WriteHeader): boolean {
  return stampOf(other) > edit.time || other.until > millisecondOf(edit.time);
}

/** Whether the expiry that an edit carries gives way to one that was set later. */
function givesWay(edit: WriteHeader, all: readonly WriteHeader[]): boolean {
  const isNew = edit.extension?.carried?.since === CREATED;
  // An edit of another write may have survived the deletion of an earlier key, unless it has created the key too.
  const isOfThisLife = (other: WriteHeader): boolean => {
    const { carried, run } = other.extension ?? {};
    const isCreation = carried?.since === CREATED && run?.taken === undefined;
    return !isNew || !isEdit(other) || isCreation || originOf(other) === originOf(edit);
  };
  return all.some((other) => stampOf(other) > stampOf(edit) && mayEnd(edit, other) && isOfThisLife(other));
}

/**
 * Whether an edit has a touch that would be an orphan without the edit, because another write has replaced all that it has
 * found. If both the edit and the touch are later than that write, the touch stays with the value that it has renewed.
 */
function isRenewedInVain(edit: WriteHeader, all: readonly WriteHeader[]): boolean {
  const { carried, touch: own } = edit.extension ?? {};
  if (!isEdit(edit) || own === undefined || carried?.since === CREATED) return false;
  const writes = all.filter(
    (other) => other.extension?.touch?.valueDot !== NO_VALUE && (!isEdit(other) || originOf(other) !== originOf(edit)),
  );
  const isLater = (other: WriteHeader): boolean =>
    ![CREATED, REPLACED].includes(other.extension?.carried?.since ?? OWN_TIME) &&
    originOf(other) > Math.max(originOf(edit), Math.min(own.stamp, edit.time));
  return (
    !writes.some((other) => own.replaces.includes(originOf(other))) &&
    writes.some((other) => isLater(other) && mayEnd(edit, other))
  );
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

/** The actors who have touched a value that the other side has removed without removing the touch; undefined for none. */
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
    if (touchOf(slots, slot) === undefined || runOf(slots, slot) !== undefined) continue;
    const valueDot = valueDotOf(slots, slot);
    if (valueDot === NO_VALUE || valueDot > seen) continue;
    const theirs = otherSlots.find(otherHead, actor);
    if (slots.dot(slot) <= seen) {
      const isSameTouch = theirs !== NO_SLOT && otherSlots.dot(theirs) === slots.dot(slot);
      if (isSameTouch && touchOf(otherSlots, theirs)?.valueDot === NO_VALUE) (actors ??= []).push(actor);
      continue;
    }
    // An evicted touch has lost its value dot, so it may have missed a removal, and counts as one.
    const isKept =
      theirs !== NO_SLOT &&
      otherSlots.value(theirs) !== REMOVED &&
      (valueDotOf(otherSlots, theirs) === valueDot || otherSlots.dot(theirs) >= slots.dot(slot));
    if (!isKept) (actors ??= []).push(actor);
  }
  return actors;
}

/** Applies the result of `touchedInVain`. */
export function removeTouchedValues(slots: Slots, head: number, actors: readonly number[] | undefined): void {
  for (const actor of actors ?? []) {
    const slot = slots.find(head, actor);
    const remaining = touchOf(slots, slot);
    const header = remaining?.outlivesValue === true ? headerOf(slots, slot) : undefined;
    removeEntry(slots, slot, BYTES);
    if (remaining !== undefined && header !== undefined)
      slots.setValue(slot, storeBare(slots, { ...remaining, valueDot: NO_VALUE }, header.until, header.isCached));
  }
}
