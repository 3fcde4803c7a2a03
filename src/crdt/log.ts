/**
 * Capped log: the N entries with the largest ids. An id is (time, actor, dot `n`); the writer provides the time, or the
 * hybrid clock does. Every replica shows exactly the N largest ids that are visible to it. An append that is older than
 * these may never be shown.
 *
 * Cap: the smallest one that any visible append declared, so the number of entries can only shrink.
 *
 * Clear: removes all entries, and stores the largest of their ids as the log's *floor*. A replica that learns of a
 * higher floor removes its entries up to it.
 *   - An append that is concurrent with a clear is lost if its id is below the floor.
 *   - An append that follows a clear is kept, even if its time is earlier. A state can therefore have entries below its
 *     own floor: they were appended after the clear, and stay until the next one raises the floor.
 *
 * Example: `us` clears a log whose newest entry is from 12:00. `eu` has appended an entry with the time 11:59, and
 * another with 12:01, before it learns of the clear. The first one disappears, the second one stays.
 *
 * One floor for all actors merges in any order. A rising floor removes the smallest ids, and so does the cap, so no
 * replica can have dropped an entry that belongs to the result. Tombstones per entry, or a floor per actor, lack this
 * property.
 *
 * Lift: after a single append with a clock that was far ahead, its entry would remain the newest for years, or hide all
 * new entries. An append that finds the log's latest time too far ahead of its own clock is therefore placed just after
 * that time. The log stores this distance, the *lift*, and adds it to every later time, which preserves the order.
 * Readers receive the time without the lift. Example: because of a wrong clock, the latest entry is from 2031. An
 * append in 2026 is stored with a time just after it and a lift of five years, and readers see 2026.
 *
 * Following: readers pass the dots that they know. `since` returns all other entries, and `mayMissEntries` tells
 * whether the cap dropped entries before the reader got them.
 *
 * A state is passed as `slots` and `head` (slots.ts). Writes also take an `actor` and a `dot`, and return the new head.
 *
 * Cost: constant for an append at the end, regardless of the cap; O(log N) for a late one. log-entries.ts gives the
 * cost of finding the entries that a peer lacks.
 */
import { MAX_AHEAD_MS } from '../base/limits.js';
import type { LazyValue } from '../base/value.js';
import { addObject, cellObject, objectInCell, recordDot, versionByMods } from './cell-object.js';
import { mergeLatest, joinDotsInto, hasDotsBeyond } from './chain.js';
import type { Crdt } from './crdt.js';
import { canonical, canonicalInSteps, divide, read, write } from './log-codec.js';
import type { Entry, EntryParts, Id } from './log-entries.js';
import { applyCap, copyState, emptyLog, insertEntry, isAbove, type LogState, raiseFloor } from './log-state.js';
import type { Slots } from './slots.js';
import type { VersionVector } from './version-vector.js';

export type { Entry };

/** The encoding combines the lift with a flag (`withFlag`), so it has 52 bits. */
const MAX_LIFT_MS: number = 2 ** 52 - 1;

/**
 * The lift that an append needs at the clock time `now`, in milliseconds since 1970.
 * @param maxAheadMs how far the latest time of the log may stay ahead of `now`
 */
export function liftAt(slots: Slots, head: number, now: number, maxAheadMs: number = MAX_AHEAD_MS): number {
  const state = cellObject<LogState>(slots, head);
  if (state === undefined) return 0;
  const { lift, entries, floor } = state;
  const latest = Math.max(entries.last?.time ?? -Infinity, floor?.time ?? -Infinity);
  const ahead = latest - (now + lift);
  return ahead > maxAheadMs ? Math.min(MAX_LIFT_MS, lift + Math.ceil(ahead) + 1) : lift;
}

/** An entry to append. The caller has checked the settings. */
export interface NewEntry {
  /** Milliseconds since 1970, with or without a fraction. */
  readonly time: number;
  /** The result of `liftAt`. */
  readonly lift: number;
  readonly value: LazyValue;
  /** The result of `entryBytes` (log-codec.ts). */
  readonly bytes: number;
  /** The number of entries to keep. */
  readonly cap: number;
}

export function append(
  slots: Slots,
  head: number,
  actor: number,
  dot: number,
  { time, lift, value, bytes, cap }: NewEntry,
): number {
  let newHead = recordDot(slots, head, actor, dot);
  let state = cellObject<LogState>(slots, newHead);
  if (state === undefined) {
    state = emptyLog(cap);
    newHead = addObject(slots, newHead, state);
    newHead = toFront(slots, newHead, actor);
  }
  applyCap(state, cap);
  state.lift = Math.max(state.lift, lift);
  insertEntry(slots, state, { time: time + lift, actor, n: dot, lift, value, bytes });
  return newHead;
}

/** Moves the actor's own slot to the front of the chain, where its next append finds it at once. */
function toFront(slots: Slots, head: number, actor: number): number {
  const ownSlot = slots.find(head, actor);
  const dot = slots.dot(ownSlot);
  return slots.push(slots.remove(head, ownSlot), actor, dot, 0);
}

/**
 * Removes all entries. Usually, the id of the newest one becomes the floor. But all of them can be below the present
 * floor already, if they were appended after an earlier clear and have earlier times. An id just above the floor then
 * removes them.
 *
 * Example: a log is cleared at the floor 12:00, and an entry with the time 11:00 is imported. The floor 11:00 would not
 * raise the present one, so the next clear sets it to just after 12:00.
 */
export function clear(slots: Slots, head: number, actor: number, dot: number): number {
  const state = cellObject<LogState>(slots, head);
  const last = state?.entries.last;
  if (state === undefined || last === undefined) return head;
  const { floor } = state;
  const isLastAboveFloor = floor === undefined || isAbove(slots, last, floor);
  raiseFloor(slots, state, isLastAboveFloor ? last : idAbove(floor, actor, dot));
  return recordDot(slots, head, actor, dot);
}

/**
 * Removes all but the newest `n` of more entries. This equals a clear that was concurrent with the appends of these
 * `n`. Entries below the present floor stay, because only a floor above all of them would remove any.
 */
export function keepNewest(slots: Slots, head: number, actor: number, dot: number, n: number): number {
  const state = cellObject<LogState>(slots, head) as LogState;
  raiseFloor(slots, state, state.entries.newest(n + 1)[0]?.[0]);
  return recordDot(slots, head, actor, dot);
}

/** An id just above the floor. */
function idAbove(floor: Id, actor: number, dot: number): Id {
  return { time: Math.min(nextTime(floor.time), Number.MAX_VALUE), actor, n: dot };
}

/** The next larger floating-point number. */
export function nextTime(time: number): number {
  const bits = new DataView(new ArrayBuffer(8));
  // Floats of equal sign have the same order as the integers with the same bits. Adding 0 turns −0 into 0.
  bits.setFloat64(0, time + 0);
  bits.setBigInt64(0, bits.getBigInt64(0) + (time < 0 ? -1n : 1n));
  return bits.getFloat64(0);
}

/** The newest `n` entries, ascending by id, in parts that never change. */
export function newest(slots: Slots, head: number, n: number): EntryParts {
  return cellObject<LogState>(slots, head)?.entries.newest(n) ?? [];
}

export function size(slots: Slots, head: number): number {
  return cellObject<LogState>(slots, head)?.entries.length ?? 0;
}

/** Whether one more entry of this length would make the log grow beyond `maxBytes`. */
export function wouldExceed(slots: Slots, head: number, bytes: number, maxBytes: number): boolean {
  const state = cellObject<LogState>(slots, head);
  if (state === undefined) return false;
  const { entries, cap } = state;
  if (entries.bytes + bytes <= maxBytes) return false;
  const growth = bytes - (entries.length < cap ? 0 : (entries.first as Entry).bytes);
  return growth > 0 && entries.bytes + growth > maxBytes;
}

export function capOf(slots: Slots, head: number): number | undefined {
  return cellObject<LogState>(slots, head)?.cap;
}

/**
 * The entries whose dots `covered` does not cover, in parts that never change. Parts are returned whole, so they may
 * include some entries that the reader knows.
 */
export function since(slots: Slots, head: number, covered: VersionVector): EntryParts {
  if (!hasDotsBeyond(slots, head, covered)) return [];
  return cellObject<LogState>(slots, head)?.entries.partsNewerThan(covered) ?? [];
}

/** Whether the cap dropped, or may have dropped, entries that `covered` does not contain. */
export function mayMissEntries(slots: Slots, head: number, covered: VersionVector): boolean {
  const state = cellObject<LogState>(slots, head);
  if (state === undefined) return false;
  if (!covered.covers(state.droppedByCap)) return true;
  return !covered.covers(state.possiblyDropped) && state.entries.allNewerThan(covered);
}

function merge(slots: Slots, head: number, localContext: VersionVector, otherSlots: Slots, otherHead: number): number {
  const newHead = mergeLatest(slots, head, localContext, otherSlots, otherHead);
  const theirs = cellObject<LogState>(otherSlots, otherHead);
  if (theirs === undefined) return newHead;
  const mine = cellObject<LogState>(slots, newHead);
  if (mine === undefined) {
    // A new log shares the entries. Adding a million of them one by one would block a joining node.
    const { cap, lift, floor, entries, lastArrival } = theirs;
    const copy = { ...emptyLog(cap), lift, floor, entries: entries.clone(), lastArrival };
    if (entries.length >= cap && entries.allNewerThan(localContext))
      joinDotsInto(otherSlots, otherHead, copy.possiblyDropped);
    applyCap(copy, cap);
    return addObject(slots, newHead, copy);
  }
  applyCap(mine, theirs.cap);
  mine.lift = Math.max(mine.lift, theirs.lift);
  raiseFloor(slots, mine, theirs.floor);
  const entries = entriesAbove(slots, theirs, mine.floor);
  const isNew = ({ actor, n }: Entry): boolean => n > localContext.get(actor);
  // If all entries of a full log are new here, the sender's cap may have dropped others that never arrive.
  const mayHaveGap = entries.length >= mine.cap && entries.every(isNew);
  if (mayHaveGap) joinDotsInto(otherSlots, otherHead, mine.possiblyDropped);
  mine.lastArrival = mine.entries.addAll(slots, entries, mine.lastArrival);
  applyCap(mine, mine.cap);
  return newHead;
}

/**
 * The entries of a received state that survive the local floor. If that floor is not above the state's own floor, all
 * of them survive: those below it were appended after the clear.
 */
function entriesAbove(slots: Slots, state: LogState, floor: Id | undefined): readonly Entry[] {
  const entries = state.entries.all();
  if (floor === undefined || !isAbove(slots, floor, state.floor)) return entries;
  return entries.filter((entry) => isAbove(slots, entry, floor));
}

export const log: Crdt = {
  // The floor must outlive the entries, because concurrent appends below it may still arrive.
  ...objectInCell(copyState),
  tag: 5,
  name: 'log',
  isLive: (slots, head) => size(slots, head) > 0,
  merge,
  write,
  divide,
  read,
  canonical,
  canonicalInSteps,
  version: versionByMods,
};
