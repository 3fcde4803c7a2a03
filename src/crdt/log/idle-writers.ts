/**
 * Keeps the past writers of a log out of its deltas, so that an append costs the same in an old cluster as in a new one.
 *
 * An append *retires* the actors that have no entries left: it raises their marks, as a clear would (deletion-marks.ts).
 * Their slots are then empty, and can settle (tails.ts).
 *
 * Readers are not told of the missed entries of a retired actor. So retirement waits until the cap has dropped an entry
 * that causally follows them, a *probe*: a reader that has missed them has missed that one too, and is told.
 */
import { NO_SLOT, type Slots } from '../memory/slots.js';
import { dotsOf } from '../merge/chain.js';
import { hasWrites, markOf } from '../merge/deletion-marks.js';
import { FEW_WRITERS, isPastWriter } from '../merge/tails.js';
import { type ByActor, countActors, NO_ACTORS, numberOf } from './by-actor.js';
import { activeDots, forgetClearedActors, type LogState, PROBE_TIME, type Trim, trimOf } from './log-state.js';

/** Call it after `recordWrite`, in an append that is about to displace an entry. */
export function retireIdleWriters(slots: Slots, head: number, state: LogState, actor: number, dot: number): void {
  if (countActors(state.caps) <= (slots.tailOf(head) === undefined ? FEW_WRITERS : 1)) return;
  const probes = (state.probes ??= { own: undefined, shared: undefined });
  const newProbe = (): Trim => trimOf({ time: PROBE_TIME, actor, n: dot }, activeDots(slots, head, NO_ACTORS));
  if (!followProbe(slots, head, state, probes.shared)) probes.shared = undefined;
  if (followProbe(slots, head, state, probes.own)) return;
  probes.own = newProbe();
  // As a trim, a shared probe would remove entries of its own time.
  if (state.entries.first?.time === PROBE_TIME) return;
  if (pastSlotsWithin(slots, head, state.droppedByCap).length >= FEW_WRITERS) probes.shared ??= newProbe();
}

/** Once the cap has dropped a probe, retires the writers before it. Returns whether the log still has the probe. */
function followProbe(slots: Slots, head: number, state: LogState, probe: Trim | undefined): boolean {
  if (probe === undefined || probe.n <= markOf(slots, head, probe.actor)) return false;
  if (probe.n > numberOf(state.droppedByCap, probe.actor)) return true;
  const idle = idleSlots(slots, head, state, probe);
  for (const slot of idle) slots.setValue(slot, slots.dot(slot));
  if (idle.length > 0) forgetClearedActors(slots, head, state);
  return false;
}

/** The slots of the past writers whose last dots are at most those in `dots`. */
function pastSlotsWithin(slots: Slots, head: number, dots: ByActor): number[] {
  const found: number[] = [];
  for (let slot = head; slot !== NO_SLOT; slot = slots.nextActive(slot)) {
    const actor = slots.actor(slot);
    if (hasWrites(slots, slot) && slots.dot(slot) <= numberOf(dots, actor) && isPastWriter(slots, actor))
      found.push(slot);
  }
  return found;
}

/** The slots of the past writers that have no entries, and whose writes precede the probe. */
function idleSlots(slots: Slots, head: number, { entries }: LogState, probe: Trim): number[] {
  const idle = new Map(pastSlotsWithin(slots, head, probe.dots).map((slot) => [slots.actor(slot), slot]));
  idle.delete(probe.actor);
  if (idle.size === 0) return [];
  const others = dotsOf(slots, head).map((dot, actor) => (idle.has(actor) ? 0 : dot));
  for (const { actor } of entries.newerThan(others)) idle.delete(actor);
  return [...idle.values()];
}

/** Keeps the later of two shared probes. */
export function mergeProbe(state: LogState, theirs: Trim | undefined): void {
  if (theirs === undefined) return;
  const probes = (state.probes ??= { own: undefined, shared: undefined });
  if (theirs.n > numberOf(probes.shared?.dots ?? NO_ACTORS, theirs.actor)) probes.shared = theirs;
}
