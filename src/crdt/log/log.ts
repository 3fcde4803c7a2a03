/**
 * Capped log: shows the N entries with the largest ids, where N is the *cap*. An id is (time, actor, dot `n`); the
 * writer provides the time, or the hybrid clock does. An entry that is older than these N may never be shown.
 *
 * Entries are removed in two ways:
 *
 *   clear    removes all entries, by raising each actor's *mark*: the dot up to which its writes are deleted
 *            (deletion-marks.ts)
 *   append   removes the entries beyond the cap, and records a *trim*: "the entries below this id that I have seen are
 *            removed" (log-state.ts). Other replicas apply the trim when they merge. `keepNewest` trims too
 *
 * Both remove only entries that their replica has seen, so its version vector suffices to keep the entries from
 * returning. A cleared log is therefore a *ghost*: a tombstone that may be dropped.
 *
 * A merge never creates a trim. If it leaves more than N entries, the oldest ones are *hidden* until the next append
 * removes them. They must stay, because a clear of the newer ones may be on its way.
 *
 * Example: with the cap 1, `us` appends an entry at 12:00 and clears the log, while `eu` appends one at 11:59. `ap`
 * receives both entries, and shows the 12:00 entry. After the clear it shows the 11:59 entry, like the other regions.
 *
 * Cap: each append declares a cap. The log remembers each actor's last cap until that append is cleared, and uses the
 * smallest. This holds even if the appended entry was too old to be kept, so an empty log can still have a cap, and is
 * then not a ghost. The next append clears such a log first, to discard the old cap. A cap that `raiseCap` has
 * declared overrides the others, and later appends repeat it.
 *
 * Lift: after a single append with a clock that was far ahead, its entry would remain the newest for years, or hide all
 * new entries. An append that finds the log's latest time too far ahead of its own clock is therefore placed just after
 * that time. The log stores this distance, the *lift*, and adds it to every later time, which preserves the order.
 * Readers receive the time without the lift. Example: because of a wrong clock, the latest entry is from 2031. An
 * append in 2026 is stored with a time just after it and a lift of five years, and readers see 2026.
 *
 * Following: readers pass the dots that they know. `since` returns all other entries, also hidden ones, which a
 * clear can bring into view. `hasMissedEntries` tells whether the cap dropped entries before the reader got them, here
 * or at another replica.
 *
 * A state is passed as `slots` and `head` (slots.ts). Writes also take an `actor` and a `dot`, and return the new head.
 * The slots hold each actor's last dot and mark. Everything else is in a `LogState` object, which `cellObject` finds.
 *
 * Cost: constant for an append at the end, regardless of the cap; O(log N) for a late one. log-entries.ts gives the
 * cost of finding the entries that a peer lacks.
 */
import { MAX_AHEAD_MS } from '../../base/limits.js';
import type { LazyValue } from '../../base/value.js';
import { addObject, cellObject } from '../memory/cell-object.js';
import { hasDotsBeyond } from '../merge/chain.js';
import type { Crdt } from '../crdt.js';
import {
  clear,
  isGhost,
  markOf,
  mergeMarks,
  objectWithMarks,
  recordWrite,
  type MergeSide,
  recordChange,
  presentWriters,
} from '../merge/deletion-marks.js';
import { canonical, canonicalInSteps, canonicalVersion, divide, read, weigh, write } from './log-codec.js';
import type { Entries } from './log-entries.js';
import { type Entry, newEntry, type Id } from './log-entry.js';
import {
  declaredCap,
  RAISED,
  applyTrim,
  capIn,
  copyState,
  emptyLog,
  isObsolete,
  isRemoved,
  applyRetractions,
  type LogState,
  removeCleared,
  removeTrimmed,
  trimTo,
  declareCap,
} from './log-state.js';
import { NO_SLOT, type Slots } from '../memory/slots.js';
import type { VersionVector } from '../version-vector.js';
import { mergeProbe, retireIdleWriters } from './idle-writers.js';
import { type ByActor, NO_ACTORS, everyActor, forEachActor, numberOf, joinNumbers } from './by-actor.js';

export type { Entry };
export { clear };

/** A log has room for this many copies of each entry until their retraction. */
const MAX_COPIES = 3;
/** Limits the lift, so that time + lift stays a safe integer. */
const MAX_LIFT_MS: number = 2 ** 52 - 1;

/**
 * The lift that an append needs at the clock time `now`, in milliseconds since 1970.
 * @param maxAheadMs how far the latest time of the log may stay ahead of `now`
 */
export function liftAt(slots: Slots, head: number, now: number, maxAheadMs: number = MAX_AHEAD_MS): number {
  const state = cellObject<LogState>(slots, head);
  if (state === undefined) return 0;
  const { lift, entries } = state;
  const ahead = entries.lastTime - (now + lift);
  return ahead > maxAheadMs ? Math.min(MAX_LIFT_MS, lift + Math.ceil(ahead) + 1) : lift;
}

/** An entry to append. The caller has checked the settings. */
export interface NewEntry {
  /** Milliseconds since 1970, with or without a fraction. */
  readonly time: number;
  /** The result of `liftAt`. */
  readonly lift: number;
  readonly value: LazyValue;
  /** The number of entries to keep. If the log has entries, the caller passes its current cap (`capOf`). */
  readonly cap: number;
  /** Whether the cap wins over smaller ones. It may then exceed the current cap. */
  readonly raises?: boolean;
  /** Whether retractions are expected. Their entries must not displace the ones that stay. */
  readonly keepsHidden?: boolean;
}

export function append(
  slots: Slots,
  head: number,
  actor: number,
  dot: number,
  { time, lift, value, cap, raises = false, keepsHidden = false }: NewEntry,
): number {
  let state = cellObject<LogState>(slots, head);
  const declared = raises || isRaised(slots, head) ? RAISED + cap : cap;
  // An empty log can still have caps from earlier appends. Clear it, so that only the new cap applies.
  let newHead = state?.entries.length === 0 ? clear(slots, head, actor, dot) : head;
  newHead = recordWrite(slots, newHead, actor, dot);
  if (state === undefined || state.entries.length === 0) {
    state = emptyLog(slots);
    newHead = addObject(slots, newHead, state);
  }
  declareCap(state, actor, declared);
  state.lift = Math.max(state.lift, lift);
  // `arrival` numbers the entries in the order in which this replica got them.
  const entry = newEntry({ time: time + lift, actor, n: dot }, lift, state.lastArrival + 1, value);
  state.lastArrival = state.entries.addAll(slots, [entry], state.lastArrival);
  const kept = keepsHidden ? MAX_COPIES * cap : cap;
  if (state.entries.length > kept) retireIdleWriters(slots, newHead, state, actor, dot);
  trimTo(slots, newHead, state, kept);
  return newHead;
}

/** Removes all but the newest `n` entries, without changing the cap. Requires 1 ≤ `n` < the size of the log. */
export function keepNewest(slots: Slots, head: number, actor: number, dot: number, n: number): number {
  const state = cellObject<LogState>(slots, head) as LogState;
  declareCap(state, actor, declaredCap(slots, head, state));
  const newHead = recordWrite(slots, head, actor, dot);
  trimTo(slots, newHead, state, n);
  return newHead;
}

/** Removes an entry that this replica has seen (log-retractions.ts). Requires a log with entries. */
export function retract(slots: Slots, head: number, actor: number, dot: number, id: Id): number {
  applyRetractions(slots, head, cellObject<LogState>(slots, head) as LogState, [{ id, actor, dot }]);
  return recordChange(slots, head, actor, dot);
}

/** All entries, also hidden ones: a reader sees the last `size` of them. */
export function entriesOf(slots: Slots, head: number): Entries | undefined {
  return cellObject<LogState>(slots, head)?.entries;
}

/** The number of visible entries. Hidden entries do not count. */
export function size(slots: Slots, head: number): number {
  const state = cellObject<LogState>(slots, head);
  return state === undefined ? 0 : Math.min(state.entries.length, capIn(slots, head, state));
}

/** Whether one more entry of this length would make the log grow beyond `maxBytes`. */
export function wouldExceed(slots: Slots, head: number, bytes: number, cap: number, maxBytes: number): boolean {
  const state = cellObject<LogState>(slots, head);
  if (state === undefined) return false;
  const { entries } = state;
  if (entries.bytes + bytes <= maxBytes) return false;
  // In a full log, the new entry displaces the oldest entries, which frees their bytes.
  const growth = bytes - entries.bytesOfOldest(entries.length + 1 - cap);
  return growth > 0 && entries.bytes + growth > maxBytes;
}

/** Requires a log with entries, and a larger cap than its present one. */
export function raiseCap(slots: Slots, head: number, actor: number, dot: number, cap: number): number {
  declareCap(cellObject<LogState>(slots, head) as LogState, actor, RAISED + cap);
  return recordWrite(slots, head, actor, dot);
}

/** Whether the log has entries, and its cap was raised. */
export function isRaised(slots: Slots, head: number): boolean {
  const state = cellObject<LogState>(slots, head);
  // Each append asks, and few logs were ever raised.
  if (state === undefined || everyActor(state.caps, (_, cap) => cap <= RAISED)) return false;
  return state.entries.length > 0 && declaredCap(slots, head, state) > RAISED;
}

/** The cap; undefined if the log has no entries. */
export function capOf(slots: Slots, head: number): number | undefined {
  const state = cellObject<LogState>(slots, head);
  return state === undefined || state.entries.length === 0 ? undefined : capIn(slots, head, state);
}

/** The entries whose dots `covered` does not cover, ascending by id. */
export function since(slots: Slots, head: number, covered: VersionVector): Entry[] {
  if (!hasDotsBeyond(slots, head, covered)) return [];
  return cellObject<LogState>(slots, head)?.entries.newerThan(covered) ?? [];
}

/** Whether the cap dropped entries before a reader with the dots `covered` got them. Cleared entries do not count. */
export function hasMissedEntries(slots: Slots, head: number, covered: VersionVector): boolean {
  const dropped = cellObject<LogState>(slots, head)?.droppedByCap;
  if (dropped === undefined) return false;
  for (let slot = head; slot !== NO_SLOT;) {
    const { actor, dot, value: mark, next } = slots.load(slot);
    if (mark < dot && numberOf(dropped, actor) > Math.max(mark, covered.get(actor))) return true;
    slot = next;
  }
  return false;
}

/** The actors of the log, without those that a replica with the writes `known` has retired. Undefined means all. */
export function writersOf(slots: Slots, head: number, known: VersionVector): ReadonlySet<number> | undefined {
  return presentWriters(slots, head, known);
}

/** By actor: the last dot among its entries that the cap has dropped. Valid until the log changes. */
export function lastDropped(slots: Slots, head: number): ByActor {
  return cellObject<LogState>(slots, head)?.droppedByCap ?? NO_ACTORS;
}

/** Merges the other state into the local one, in the order caps, clears, trims, entries. Returns the new head. */
function merge(local: MergeSide, other: MergeSide): number {
  const { slots } = local;
  let mine = cellObject<LogState>(slots, local.head);
  const theirs = cellObject<LogState>(other.slots, other.head);
  // Merge the caps first, because `mergeCaps` compares the dots that `mergeMarks` overwrites.
  if (mine !== undefined && theirs !== undefined) mergeCaps(local, mine, other, theirs);
  // Merge the clears. With 'seen writes', an append that is concurrent with a clear survives. The callback runs if a
  // clear of the other side deletes local writes.
  let wasCleared = false;
  let head = mergeMarks(local, other, 'seen writes', () => (wasCleared = true));
  if (isGhost(slots, head)) return head;
  if (mine !== undefined && wasCleared) removeCleared(slots, head, mine);
  if (theirs === undefined) return head;
  if (mine === undefined) {
    mine = emptyLog(slots, theirs.caps);
    head = addObject(slots, head, mine);
  }
  mine.lift = Math.max(mine.lift, theirs.lift);
  // A trim is obsolete once a clear has removed all entries that it covers.
  for (const trim of theirs.trims) if (!isObsolete(slots, head, trim)) applyTrim(slots, head, mine, trim);
  mergeProbe(mine, theirs.probes?.shared);
  mine.droppedByCap = joinNumbers(mine.droppedByCap, theirs.droppedByCap);
  if (theirs.retractions.length > 0) applyRetractions(slots, head, mine, theirs.retractions);
  // If the sender has a lower mark for any actor, it has missed a clear, and may have sent cleared entries. `caps`
  // serves here only to list the actors.
  const senderMissedClear = !everyActor(
    theirs.caps,
    (actor) => markOf(other.slots, other.head, actor) >= markOf(slots, head, actor),
  );
  addEntries(slots, head, mine, theirs, senderMissedClear);
  return head;
}

/** For each actor, keeps the cap of its later write. */
function mergeCaps(local: MergeSide, mine: LogState, other: MergeSide, theirs: LogState): void {
  if (mine.caps === theirs.caps) return;
  forEachActor(theirs.caps, (actor, cap) => {
    if (lastDot(other, actor) > lastDot(local, actor) || numberOf(mine.caps, actor) === 0) declareCap(mine, actor, cap);
  });
}

function lastDot({ slots, head }: MergeSide, actor: number): number {
  const slot = slots.find(head, actor);
  return slot === NO_SLOT ? 0 : slots.dot(slot);
}

/**
 * Adds the received entries, except those that are cleared or trimmed here.
 * @param senderMissedClear whether the sender has missed a clear that this replica knows
 */
function addEntries(slots: Slots, head: number, mine: LogState, theirs: LogState, senderMissedClear: boolean): void {
  if (mine.entries.length > 0) {
    const isKept = (entry: Entry): boolean => !isRemoved(slots, head, mine, entry);
    for (let at = 0; at < theirs.entries.chunkCount; at++)
      mine.lastArrival = mine.entries.addAll(slots, theirs.entries.inChunk(at).filter(isKept), mine.lastArrival);
    return;
  }
  // The local log is empty, so copy whole chunks, and apply the removals afterwards. Adding a
  // million entries one by one would block a joining node.
  mine.entries = theirs.entries.copy(slots.chunks);
  mine.lastArrival = theirs.lastArrival;
  for (const trim of mine.trims) removeTrimmed(slots, mine, trim);
  for (const { id } of mine.retractions) mine.entries.remove(slots, id);
  if (senderMissedClear) removeCleared(slots, head, mine);
}

export const log: Crdt = {
  ...objectWithMarks(copyState, merge),
  tag: 5,
  name: 'log',
  isLive: (slots, head) => (cellObject<LogState>(slots, head)?.entries.length ?? 0) > 0,
  write,
  weigh,
  divide,
  read,
  canonical,
  canonicalInSteps,
  version: { canonical: canonicalVersion },
};
