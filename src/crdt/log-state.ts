/**
 * The state of a capped log (log.ts), and the two ways in which entries leave it: the *cap* drops the oldest ones, and
 * a clear raises the *floor*. Entries are ordered by their ids, which begin with a time (log-entries.ts).
 *
 * Example: a log with the cap 3 has entries from 10:00, 10:01 and 10:02. An entry from 10:03 displaces the first one.
 * An entry from 9:00 is dropped at once. The floor 10:02 then leaves only the entry from 10:03.
 */
import { compareIds, Entries, type Entry, type Id } from './log-entries.js';
import type { Slots } from './slots.js';
import { VersionVector } from './version-vector.js';

export interface LogState {
  /** The largest number of entries. */
  cap: number;
  /** Milliseconds that are added to the time of each new entry, to get past the entry of a wrong clock (log.ts). */
  lift: number;
  /** Entries up to this id were cleared. */
  floor: Id | undefined;
  entries: Entries;

  // The other fields serve readers that follow the log. They are local and not replicated.

  /** The sequence number of the entry that became visible last. */
  lastArrival: number;
  /** For each actor, the last entry that the cap dropped here. */
  readonly droppedByCap: VersionVector;
  /**
   * The last dots of a merge that brought as many new entries as the cap allows. The sender may have dropped others
   * before.
   */
  readonly possiblyDropped: VersionVector;
}

export function emptyLog(cap: number): LogState {
  const entries = new Entries();
  return {
    cap,
    lift: 0,
    floor: undefined,
    entries,
    lastArrival: 0,
    droppedByCap: new VersionVector(),
    possiblyDropped: new VersionVector(),
  };
}

/** Adds an entry, unless the cap drops it at once. */
export function insertEntry(slots: Slots, state: LogState, entry: Omit<Entry, 'arrival'>): void {
  const { entries, cap } = state;
  const { time, actor, n, lift, value, bytes } = entry;
  const isTooOld = entries.length >= cap && compareIds(slots, entry, entries.first as Entry) < 0;
  if (isTooOld) return state.droppedByCap.raise(actor, n);
  entries.add(slots, { time, actor, n, lift, value, bytes, arrival: ++state.lastArrival });
  applyCap(state, cap);
}

/** Lowers the cap, and drops the smallest ids beyond it. */
export function applyCap(state: LogState, cap: number): void {
  state.cap = Math.min(state.cap, cap);
  while (state.entries.length > state.cap) {
    const { actor, n } = state.entries.shift();
    state.droppedByCap.raise(actor, n);
  }
}

export function isAbove(slots: Slots, id: Id, floor: Id | undefined): boolean {
  return floor === undefined || compareIds(slots, id, floor) > 0;
}

/** Removes all entries up to a higher floor. */
export function raiseFloor(slots: Slots, state: LogState, floor: Id | undefined): void {
  if (floor === undefined || !isAbove(slots, floor, state.floor)) return;
  state.floor = { time: floor.time, actor: floor.actor, n: floor.n };
  const previousLength = state.entries.length;
  state.entries.removeUpTo(slots, floor);
  if (state.entries.length === previousLength) return;
  // The entries that the cap had dropped were older than the cleared ones.
  state.droppedByCap.clear();
  state.possiblyDropped.clear();
}

/** A copy that later changes of the state do not affect. */
export function copyState(state: LogState): LogState {
  return {
    ...state,
    entries: state.entries.clone(),
    droppedByCap: state.droppedByCap.clone(),
    possiblyDropped: state.possiblyDropped.clone(),
  };
}
