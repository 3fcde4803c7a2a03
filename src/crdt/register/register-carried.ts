/**
 * The expiry of an *edit* of a register: an increment, an edit of bits, or a write such as APPEND that keeps the expiry.
 * An edit sets no expiry. It *carries* the one that it has found, because it may outlive the write that has set it.
 *
 * A carried expiry has the time at which it was set, and gives way to one that was set later (register-expiry.ts). But an
 * edit of the actor's own write takes the slot of that write, and so stands for it until a merge shows that another actor
 * has replaced it.
 *
 * Example: a count ends in 90 days. `us` overwrites it with a block of ten minutes, while `eu` increments it. The
 * increment carries the 90 days, but they were set before the ten minutes.
 */
import { NO_SLOT, type Slots } from '../memory/slots.js';
import { BYTES, removeEntry } from '../merge/observed-remove.js';
import type { VersionVector } from '../version-vector.js';
import type { WriteHeader } from './register-codec.js';
import { countingSlots, keptValue, lastToExpire, originOf, stampOf, writeDotOf } from './register-expiry.js';
import { type Extension, NO_VALUE, REPLACED } from './register-extension.js';
import { carriedIn, headerOf, storeWrite, untilOf, winnerOf } from './register-writes.js';

/** What a write needs in its header to leave the expiry as it is. */
export interface CarriedExpiry {
  /** Milliseconds since 1970, or NEVER. */
  readonly until: number;
  readonly extension: Pick<Extension, 'carried' | 'touch'>;
}

/** For an edit of a register that has a value. */
export function carriedExpiry(slots: Slots, head: number, actor: number, dot: number): CarriedExpiry {
  const counting = countingSlots(slots, head);
  const until = Math.max(...counting.map((slot) => untilOf(slots, slot)));
  const own = counting.find((slot) => slots.actor(slot) === actor && untilOf(slots, slot) === until) ?? NO_SLOT;
  const origin = originOf(headerOf(slots, winnerOf(slots, head)));
  const writeDot = writeDotOf(slots, own);
  const stamps = (writeDot === NO_VALUE ? counting : [own]).map((slot) => stampOf(headerOf(slots, slot)));
  // The edit also takes the slot of its actor's touch, which other touches must still be able to replace.
  const touch = own === NO_SLOT ? undefined : headerOf(slots, own).extension?.touch;
  const carried = { origin, since: Math.max(...stamps), writeDot };
  return { until, extension: { carried, touch: touch && { ...touch, valueDot: dot } } };
}

/** The actor and dot of an edit. */
export type Edit = readonly [actor: number, dot: number];

/** The edits that stand for a write which the other side has removed or replaced; undefined for none. */
export function editsOfRemovedWrites(
  slots: Slots,
  head: number,
  otherSlots: Slots,
  otherHead: number,
  otherContext: VersionVector,
): Edit[] | undefined {
  if (!slots.mayHaveEdits) return undefined;
  let edits: Edit[] | undefined;
  for (let slot = head; slot !== NO_SLOT; slot = slots.nextActive(slot)) {
    const writeDot = carriedIn(slots, slot)?.writeDot ?? NO_VALUE;
    const actor = slots.actor(slot);
    if (writeDot === NO_VALUE || writeDot > otherContext.get(actor)) continue;
    if (writeDotOf(otherSlots, otherSlots.find(otherHead, actor)) !== writeDot)
      (edits ??= []).push([actor, slots.dot(slot)]);
  }
  return edits;
}

/** Applies the result of `editsOfRemovedWrites` to the merged state. */
export function forgetWrites(slots: Slots, head: number, edits: readonly Edit[] | undefined): void {
  for (const [actor, dot] of edits ?? []) {
    const slot = slots.find(head, actor);
    const carried = slot !== NO_SLOT && slots.dot(slot) === dot ? carriedIn(slots, slot) : undefined;
    if (carried === undefined || carried.writeDot === NO_VALUE) continue;
    const { time, until, isCached, added, isCopy, extension: before } = headerOf(slots, slot);
    const extension = { ...before, carried: { ...carried, writeDot: NO_VALUE } };
    const stored = storeWrite(slots, { time, until, isCached, added, isCopy, extension }, keptValue(slots, slot));
    removeEntry(slots, slot, BYTES);
    slots.setValue(slot, stored);
  }
}

/** Whether the register has replaced a key of another type, and nobody has since given it this time or a later one. */
export function mayTakeExpiryOfReplaced(slots: Slots, head: number, time: number): boolean {
  const winner = winnerOf(slots, head);
  if (winner === NO_SLOT || headerOf(slots, winner).extension?.carried?.since !== REPLACED) return false;
  const last: WriteHeader = headerOf(slots, lastToExpire(slots, head));
  return stampOf(last) === REPLACED || last.until < time;
}
