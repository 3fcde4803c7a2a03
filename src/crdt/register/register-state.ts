/**
 * Merges, encodes and evicts the state of a register (register.ts). The elements of lists and streams have the same
 * state. It has one slot per actor, with the last write of that actor, and merges by observed removal
 * (observed-remove.ts): a write or delete removes only the writes that it has seen. Concurrent writes all stay, and
 * readers see the *winner*, the write with the latest time.
 *
 * The number in a slot is a reference to the encoded write, REMOVED, or the marker of an evicted write.
 *
 * Any replica may evict a value that was written to a cache. The write then remains without its value (evicted.ts). If
 * an evicted write is the winner, the register has no value. Example: `us` writes `a`, `eu` concurrently writes the
 * later `b`, and then evicts it. When `a` arrives at `eu`, it must not appear, because the other replicas show `b`.
 */
import type { Reader, Writer } from '../../base/bytes.js';
import { MerganserError } from '../../base/error.js';
import { FIRST_TIMESTAMP } from '../../base/hlc.js';
import { skipValue } from '../../base/value.js';
import type { Crdt } from '../crdt.js';
import { evictedAt, isEvicted, timeOfEvicted } from '../memory/evicted.js';
import { BYTES, mergeDots, REMOVED, forgetDots } from '../merge/observed-remove.js';
import { stateWithContent, writeCanonicalEntries } from '../merge/observed-remove-codec.js';
import { decodeLog } from './bit-edits.js';
import { editsOfRemovedWrites, forgetWrites } from './register-carried.js';
import { EVICTED, readHeader, type WriteHeader } from './register-codec.js';
import { hasAnyValue, headerOf, isAnyEvicted, showsValue, hasEntry } from './register-writes.js';
import { FIRST_BLOCK, NO_SLOT, type Slots } from '../memory/slots.js';
import { hasLastingTouch, removeTouchedValues, touchedInVain } from './register-expiry.js';
import { keepRemainders, remaindersOf } from './register-runs.js';
import { isStringKind } from './revision.js';

/** The part of the `Crdt` interface that registers share with the elements of lists and streams. */
export const REGISTER_STATE: Omit<Crdt, 'tag' | 'name' | 'hasChildren' | 'expiry' | 'cache'> = {
  // BYTES defines how the shared code copies and frees the encoded write of a slot.
  ...stateWithContent({ storage: BYTES, write: writeContent, read: readContent }),
  content: 'bytes per slot',
  isLive: showsValue,
  isGhost: (slots, head) => !hasAnyValue(slots, head) && !(slots.mayHaveTouches && hasLastingTouch(slots, head)),
  merge(slots, head, localContext, otherSlots, otherHead, otherContext) {
    const mine = remaindersOf(slots, head, otherSlots, otherHead, otherContext);
    const theirs = remaindersOf(otherSlots, otherHead, slots, head, localContext);
    const myEdits = editsOfRemovedWrites(slots, head, otherSlots, otherHead, otherContext);
    const theirEdits = editsOfRemovedWrites(otherSlots, otherHead, slots, head, localContext);
    removeTouchedValues(slots, head, touchedInVain(slots, head, otherSlots, otherHead, otherContext));
    const removedHere = touchedInVain(otherSlots, otherHead, slots, head, localContext);
    const newHead = mergeDots(slots, head, localContext, otherSlots, otherHead, otherContext, BYTES);
    removeTouchedValues(slots, newHead, removedHere);
    keepRemainders(slots, newHead, mine);
    keepRemainders(slots, newHead, theirs);
    forgetWrites(slots, newHead, myEdits);
    forgetWrites(slots, newHead, theirEdits);
    evictHiddenValues(slots, newHead);
    return newHead;
  },
  forget(slots, head, otherContext) {
    removeTouchedValues(slots, head, touchedInVain(slots, head, slots, NO_SLOT, otherContext));
    keepRemainders(slots, head, remaindersOf(slots, head, slots, NO_SLOT, otherContext));
    forgetWrites(slots, head, editsOfRemovedWrites(slots, head, slots, NO_SLOT, otherContext));
    forgetDots(slots, head, otherContext, BYTES);
    return head;
  },
  canonical: (slots, head, w) => writeCanonical(slots, head, w, (slot) => hasEntry(slots, slot)),
};

/** The functions with which the store evicts registers that serve as cache entries. */
export const REGISTER_CACHE: NonNullable<Crdt['cache']> = {
  isEvictable,
  evict,
  // Leave out cache entries, because replicas evict them independently, and their digests must still match.
  canonical: (slots, head, w) =>
    writeCanonical(slots, head, w, (slot) => hasEntry(slots, slot) && !headerOf(slots, slot).isCached),
};

/** Whether the register has a value, and all its concurrent writes were made as cache entries. */
function isEvictable(slots: Slots, head: number): boolean {
  if (!hasAnyValue(slots, head)) return false;
  for (let slot = head; slot !== NO_SLOT; slot = slots.nextActive(slot))
    if (slots.value(slot) !== REMOVED && !headerOf(slots, slot).isCached) return false;
  return true;
}

/** Frees all values. Each slot keeps the time of its write, so the same write still wins. */
function evict(slots: Slots, head: number): void {
  for (let slot = head; slot !== NO_SLOT; slot = slots.nextActive(slot)) {
    if (!hasEntry(slots, slot)) continue;
    const { time } = headerOf(slots, slot);
    slots.release(slots.value(slot));
    slots.setValue(slot, evictedAt(time));
  }
}

/** If the winning write is evicted, also evicts the values that lost to it, because no reader will see them. */
function evictHiddenValues(slots: Slots, head: number): void {
  const areHidden = isAnyEvicted(slots, head) && !showsValue(slots, head);
  if (areHidden && isEvictable(slots, head)) evict(slots, head);
}

/** Encodes the selected writes in the *canonical* form, which is the same on all replicas and is used for digests. */
function writeCanonical(slots: Slots, head: number, w: Writer, isIncluded: (slot: number) => boolean): void {
  writeCanonicalEntries(slots, head, w, (slot) => writeContent(slots, slots.value(slot), w), isIncluded);
}

/** Encodes the write to which the number in a slot refers (register-codec.ts). */
export function writeContent(slots: Slots, stored: number, w: Writer): void {
  if (stored >= FIRST_BLOCK) slots.arena.appendTo(w, stored);
  else if (isEvicted(stored)) {
    w.uint(EVICTED);
    w.uint(timeOfEvicted(stored));
  } else slots.arena.appendTo(w, slots.reference(stored));
}

/** Validates and stores an encoded write. Returns the number for its slot. Errors: MALFORMED_MESSAGE. */
export function readContent(slots: Slots, r: Reader, isKnown: boolean): number {
  const start = r.position;
  // A write begins either with its time, or with a small code such as EVICTED.
  const first = r.uint();
  if (first === EVICTED) return evictedAt(checkTime(r.uint()));
  const header = readHeader(r, first);
  const isNeeded = admitHeader(slots, header, r.source[r.position]);
  skipValue(r);
  return isKnown && !isNeeded ? evictedAt(header.time) : slots.storeBytes(r.source, start, r.position - start);
}

/**
 * Validates a received header. Returns whether a merge needs it even if the write is known: for the value dot of a
 * touch, what was taken of a run, or the write dot of an edit. Errors: MALFORMED_MESSAGE.
 * @param kind the first byte of the value
 */
export function admitHeader(slots: Slots, { time, extension }: WriteHeader, kind: number | undefined): boolean {
  checkTime(time);
  if (extension === undefined) return false;
  if (extension.edits !== undefined) checkEdited(extension.edits, kind);
  slots.mayHaveTouches ||= extension.touch !== undefined;
  slots.mayHaveRuns ||= extension.run !== undefined;
  slots.mayHaveEdits ||= extension.carried !== undefined;
  return (extension.touch ?? extension.run ?? extension.carried) !== undefined;
}

function checkEdited(log: Uint8Array, kind: number | undefined): void {
  decodeLog(log);
  if (!isStringKind(kind)) throw new MerganserError('MALFORMED_MESSAGE', 'a write has edits, but no string');
}

function checkTime(time: number): number {
  // A smaller number would be taken for a code such as EVICTED when the write is encoded again.
  if (time < FIRST_TIMESTAMP) throw new MerganserError('MALFORMED_MESSAGE', `${time} is not the time of a write`);
  return time;
}
