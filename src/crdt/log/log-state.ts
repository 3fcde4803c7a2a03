/**
 * The state of a capped log (log.ts), and the *trims* by which appends remove the entries that they displace. Entries
 * are ordered by their ids, which begin with a time (log-entries.ts).
 *
 * Example: a log with the cap 3 has entries from 10:00, 10:01 and 10:02. An append at 10:03 removes the first one. Its
 * trim tells other replicas to remove the entries before 10:01 that this replica had seen.
 *
 * A *dot* identifies a write by its actor and its sequence number; the dot of an entry is (`actor`, `n`). Beside the
 * `LogState`, a log has a chain of slots (`slots`, `head`). Each slot has an actor's last dot on the log, and the dot
 * up to which a clear has removed that actor's entries (`markOf`).
 */
import { MAX_LOG_CAP } from '../../base/limits.js';
import { hasWrites, markOf } from '../merge/deletion-marks.js';
import { Entries } from './log-entries.js';
import { compareIds, type Entry, type Id } from './log-entry.js';
import { RELEASE } from '../memory/cell-object.js';
import { NO_SLOT, type Slots, CELL } from '../memory/slots.js';
import { isRetracted, NO_RETRACTIONS, type Retraction, withRetractions } from './log-retractions.js';
import {
  type ByActor,
  NO_ACTORS,
  copyOf,
  everyActor,
  numberOf,
  raiseNumber,
  setNumber,
  joinNumbers,
  countActors,
  filterActors,
} from './by-actor.js';

/** Removes each entry that meets two conditions: it is below the trim's id, and `dots` cover its dot. */
export interface Trim extends Id {
  time: number;
  actor: number;
  n: number;
  /** The writes that the trimming replica had seen: each actor's last dot on the log, including the trim's own. */
  dots: ByActor;
}

/**
 * Only logs with many writers have probes (idle-writers.ts). A probe is immutable, and has the form of a trim that removes
 * nothing: PROBE_TIME, the dot of its append, and the writes that this had seen. So earlier releases accept it.
 */
interface Probes {
  /** Local to a process. */
  own: Trim | undefined;
  /** Replicated and stored, for logs whose writers end before they have turned them over. */
  shared: Trim | undefined;
}

export const PROBE_TIME: number = -Number.MAX_VALUE;

export interface LogState {
  /** The cap that each actor's last write declared; ignored once that is cleared. Immutable, because logs share it. */
  caps: ByActor;
  /** The entries that no operation has removed. After concurrent appends, they can be more than the cap. */
  entries: Entries;
  /**
   * The trims to forward to peers, and to apply to late entries. A trim is discarded when another one subsumes it, so
   * there is about one trim for each actor that appended concurrently.
   */
  trims: readonly Trim[];
  retractions: readonly Retraction[];
  /**
   * Milliseconds that are added to the time of each new entry, so that it sorts after an entry from a clock that was
   * far ahead (log.ts). No entry has a larger lift. After a clear, the number can differ between replicas.
   */
  lift: number;
  /**
   * For each actor, the highest dot among its entries that a trim has removed at any replica. It is replicated with the
   * trims. Its only use is to tell a reader that follows the log whether it has missed entries.
   */
  droppedByCap: ByActor;
  /** The sequence number of the entry that became visible last. It is local, and not replicated. */
  lastArrival: number;
  probes: Probes | undefined;
  readonly [RELEASE]: (this: LogState) => void;
}

const NO_TRIMS: readonly Trim[] = [];

export function emptyLog(slots: Slots, caps: ByActor = NO_ACTORS): LogState {
  return {
    caps: shared(caps),
    entries: new Entries(slots.chunks),
    trims: NO_TRIMS,
    retractions: NO_RETRACTIONS,
    lift: 0,
    droppedByCap: NO_ACTORS,
    lastArrival: 0,
    probes: undefined,
    [RELEASE]: releaseEntries,
  };
}

function releaseEntries(this: LogState): void {
  this.entries.clear();
}

let lastCaps = NO_ACTORS;

/** Most logs have equal caps, which then take no memory. */
function shared(caps: ByActor): ByActor {
  if (caps.length === 0) return caps;
  if (caps.length !== lastCaps.length || caps.some((n, i) => n !== lastCaps[i])) lastCaps = caps;
  return lastCaps;
}

export function declareCap(state: LogState, actor: number, cap: number): void {
  if (numberOf(state.caps, actor) !== cap) state.caps = shared(setNumber(copyOf(state.caps), actor, cap));
}

/** Added to a declared cap that `raiseCap` has set. */
export const RAISED: number = MAX_LOG_CAP;

/** The declaration that applies: of the actors with uncleared writes, the largest raised one, or else the smallest. */
export function declaredCap(slots: Slots, head: number, { caps }: LogState): number {
  let smallest = MAX_LOG_CAP;
  let largest = 0;
  for (let slot = head; slot !== NO_SLOT; slot = slots.nextActive(slot)) {
    const cap = hasWrites(slots, slot) ? numberOf(caps, slots.actor(slot)) : 0;
    if (cap === 0) continue;
    smallest = Math.min(smallest, cap);
    largest = Math.max(largest, cap);
  }
  return largest > RAISED ? largest : smallest;
}

/** The number of entries that a declaration keeps. */
export function lengthOfCap(declared: number): number {
  return declared > RAISED ? declared - RAISED : declared;
}

export function capIn(slots: Slots, head: number, state: LogState): number {
  return lengthOfCap(declaredCap(slots, head, state));
}

/**
 * Removes all but the newest `n` entries (`n` ≥ 1), and records a trim. The trim takes its dots from the slots, so the
 * caller must first store the dot of the current operation there (`recordWrite`).
 */
export function trimTo(slots: Slots, head: number, state: LogState, n: number): void {
  const { entries } = state;
  if (entries.length <= n) return;
  state.droppedByCap = entries.keepNewest(n, state.droppedByCap);
  const below = entries.first as Entry;
  const only = state.trims.length === 1 ? state.trims[0] : undefined;
  // Usually the log has a single trim, which the new trim subsumes. Update it in place, to save an allocation in each
  // append to a full log.
  if (only !== undefined && compareIds(slots, only, below) <= 0)
    moveTrim(only, below, activeDots(slots, head, only.dots));
  else addTrim(slots, head, state, trimOf(below, activeDots(slots, head, NO_ACTORS)));
  forgetTrimmedRetractions(slots, state);
}

/** The last dots of the active actors; the others have no entries. @param reused earlier dots, which it may change */
export function activeDots(slots: Slots, head: number, reused: ByActor): ByActor {
  let dots = reused;
  let count = 0;
  for (let slot = head; slot !== NO_SLOT; slot = slots.nextActive(slot)) {
    const { actor, dot } = slots.load(slot);
    if (actor === CELL || dot === 0) continue;
    dots = raiseNumber(dots, actor, dot);
    count++;
  }
  return countActors(dots) > count ? activeDots(slots, head, NO_ACTORS) : dots;
}

export function trimOf({ time, actor, n }: Id, dots: ByActor): Trim {
  return { time, actor, n, dots };
}

function moveTrim(trim: Trim, { time, actor, n }: Id, dots: ByActor): void {
  trim.time = time;
  trim.actor = actor;
  trim.n = n;
  trim.dots = dots;
}

/** Applies a trim from another replica, and stores it so that it is forwarded to peers. */
export function applyTrim(slots: Slots, head: number, state: LogState, trim: Trim): void {
  if (state.trims.some((known) => subsumes(slots, known, trim))) return;
  const only = state.trims.length === 1 ? state.trims[0] : undefined;
  if (only !== undefined && subsumes(slots, trim, only)) moveTrim(only, trim, joinNumbers(only.dots, trim.dots));
  else addTrim(slots, head, state, copyTrim(trim));
  removeTrimmed(slots, state, trim);
  forgetTrimmedRetractions(slots, state);
}

/** Removes the entries, and keeps the retractions that nothing else covers. */
export function applyRetractions(
  slots: Slots,
  head: number,
  state: LogState,
  retractions: readonly Retraction[],
): void {
  const added = retractions.filter(({ id }) => !isRemoved(slots, head, state, id));
  if (added.length === 0) return;
  state.retractions = withRetractions(slots, state.retractions, added);
  for (const { id } of added) state.entries.remove(slots, id);
  // The cap would never drop a retracted probe.
  const probe = state.probes?.shared;
  if (added.some(({ id }) => id.actor === probe?.actor && id.n === probe.n)) state.probes = undefined;
}

/** Whether a known clear, trim or retraction covers the entry. */
export function isRemoved(slots: Slots, head: number, state: LogState, id: Id): boolean {
  return (
    id.n <= markOf(slots, head, id.actor) || isTrimmed(slots, state, id) || isRetracted(slots, state.retractions, id)
  );
}

function forgetTrimmedRetractions(slots: Slots, state: LogState): void {
  const { retractions } = state;
  let count = 0;
  while (count < retractions.length && isTrimmed(slots, state, (retractions[count] as Retraction).id)) count++;
  if (count > 0) state.retractions = retractions.slice(count);
}

export function removeTrimmed(slots: Slots, { entries }: LogState, trim: Trim): void {
  entries.removeUpTo(slots, trim, (actor) => numberOf(trim.dots, actor));
}

function addTrim(slots: Slots, head: number, state: LogState, trim: Trim): void {
  const trims = [trim];
  // A trim omits settled actors, whose entries are cleared.
  const isCovered = (actor: number, dot: number): boolean =>
    dot <= numberOf(trim.dots, actor) || dot <= markOf(slots, head, actor);
  for (const known of state.trims)
    if (compareIds(slots, trim, known) < 0 || !everyActor(known.dots, isCovered)) trims.push(known);
  state.trims = trims.length > 1 ? trims.slice() : trims;
}

function copyTrim(trim: Trim): Trim {
  return trimOf(trim, copyOf(trim.dots));
}

/** Whether a trim removes all entries that the other one removes. */
function subsumes(slots: Slots, trim: Trim, other: Trim): boolean {
  return (
    compareIds(slots, trim, other) >= 0 && everyActor(other.dots, (actor, dot) => dot <= numberOf(trim.dots, actor))
  );
}

/** Whether a known trim removes this entry, for example an entry that arrives late. */
function isTrimmed(slots: Slots, { trims }: LogState, entry: Id): boolean {
  return trims.some((trim) => entry.n <= numberOf(trim.dots, entry.actor) && compareIds(slots, entry, trim) < 0);
}

/** Whether a clear has removed all entries that the trim covers. */
export function isObsolete(slots: Slots, head: number, { dots }: Trim): boolean {
  return everyActor(dots, (actor, dot) => dot <= markOf(slots, head, actor));
}

/** Removes cleared entries and obsolete trims. An actor's entries are cleared up to the dot that `markOf` returns. */
export function removeCleared(slots: Slots, head: number, state: LogState): void {
  state.entries.removeUpTo(slots, /* below */ undefined, (actor) => markOf(slots, head, actor));
  state.trims = state.trims.filter((trim) => !isObsolete(slots, head, trim));
  state.retractions = state.retractions.filter(({ id }) => id.n > markOf(slots, head, id.actor));
  forgetClearedActors(slots, head, state);
}

export function forgetClearedActors(slots: Slots, head: number, state: LogState): void {
  const isWriter = (actor: number): boolean => hasWrites(slots, slots.find(head, actor));
  state.caps = shared(filterActors(state.caps, isWriter));
  state.droppedByCap = filterActors(state.droppedByCap, isWriter);
}

/** A copy that later changes of the state do not affect. */
export function copyState(state: LogState): LogState {
  return {
    ...state,
    entries: state.entries.copy(),
    trims: state.trims.map(copyTrim),
    probes: state.probes && { ...state.probes },
    droppedByCap: copyOf(state.droppedByCap),
  };
}
