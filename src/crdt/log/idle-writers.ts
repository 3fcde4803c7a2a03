/**
 * Keeps the past writers of a log out of its deltas, so that an append costs the same in an old cluster as in a new one.
 *
 * An append *retires* the actors that have no entries left: it raises their marks, as a clear would (deletion-marks.ts).
 * An empty slot means the same as a missing one, so deltas omit it once the receiver has the retirement.
 *
 * Readers are not told of the missed entries of a retired actor. So retirement waits until the cap has dropped an entry
 * that causally follows them: a reader that has missed them has missed that one too, and is told.
 */
import { CELL, NO_SLOT, type Slots } from '../memory/slots.js';
import { dotsOf, FEW_WRITERS, hasManyWriters } from '../merge/chain.js';
import { hasWrites, type MergeSide } from '../merge/deletion-marks.js';
import type { VersionVector } from '../version-vector.js';
import type { LogState } from './log-state.js';
import { numberOf } from './by-actor.js';

/** Call it after `recordWrite`, in an append that is about to displace an entry. */
export function retireIdleWriters(slots: Slots, head: number, state: LogState, actor: number): void {
  if (!hasManyWriters(slots, head)) return;
  const probed = state.history?.probe?.actor === actor ? state.history.probe.dots : undefined;
  if (probed !== undefined && numberOf(state.droppedByCap, actor) < probed.get(actor)) return;
  const dots = dotsOf(slots, head);
  const idle = probed === undefined ? [] : idleSlots(slots, head, state, probed);
  // Each retirement costs one delta with all slots.
  const retires = idle.length >= FEW_WRITERS;
  if (retires) for (const slot of idle) slots.setValue(slot, slots.dot(slot));
  state.history = { emptiedAt: retires ? dots : (state.history?.emptiedAt ?? dots), probe: { actor, dots } };
}

/** The slots of the actors that have no entries, and no writes beyond `probed`. */
function idleSlots(slots: Slots, head: number, { entries }: LogState, probed: VersionVector): number[] {
  const idle = new Map<number, number>();
  for (let slot = head; slot !== NO_SLOT; slot = slots.next(slot))
    if (hasWrites(slots, slot) && slots.dot(slot) <= probed.get(slots.actor(slot))) idle.set(slots.actor(slot), slot);
  if (idle.size < FEW_WRITERS) return [];
  const others = dotsOf(slots, head).map((dot, actor) => (idle.has(actor) ? 0 : dot));
  for (const { actor } of entries.newerThan(others)) idle.delete(actor);
  return [...idle.values()];
}

/** @param wasCleared whether the merge with `other` has raised a local mark */
export function noteMerge(slots: Slots, head: number, state: LogState, other: MergeSide, wasCleared: boolean): void {
  const { history } = state;
  if (history === undefined ? hasManyWriters(slots, head) : wasCleared || hasEmptySlotBeyond(other, history.emptiedAt))
    state.history = { emptiedAt: dotsOf(slots, head), probe: history?.probe };
}

function hasEmptySlotBeyond({ slots, head }: MergeSide, known: VersionVector): boolean {
  for (let slot = head; slot !== NO_SLOT; slot = slots.next(slot))
    if (!hasWrites(slots, slot) && slots.dot(slot) > known.get(slots.actor(slot))) return true;
  return false;
}

/** The actors of the log, without those that a replica with the writes `known` has retired. Undefined means all. */
export function presentWriters(
  slots: Slots,
  head: number,
  state: LogState | undefined,
  known: VersionVector | undefined,
): ReadonlySet<number> | undefined {
  const emptiedAt = state?.history?.emptiedAt;
  if (emptiedAt === undefined || known?.covers(emptiedAt) !== true) return undefined;
  const present = new Set<number>();
  for (let slot = head; slot !== NO_SLOT;) {
    const { actor, dot, value: mark, next } = slots.load(slot);
    if (actor !== CELL && (mark < dot || dot > emptiedAt.get(actor))) present.add(actor);
    slot = next;
  }
  return present;
}
