/**
 * Observed resets for the numbers in registers: a deletion takes the increments that it has seen, as in a counter.
 *
 * A *run* is the sequence of an actor's increments in its slot. Three things in that slot are removed separately:
 *
 *   the written number   by any write or deletion that has seen `writeDot`. Copies have none of their own
 *   the increments       a deletion records the sum that it has seen in the slot, and merges keep the latest record
 *   the whole run        by a write that has seen `firstDot`, so a write wins over concurrent increments
 *
 * Example: `eu` writes 100 and adds 5. `us` deletes the 105, while `eu` adds 2. The slot of `eu` then has the sum 7, of
 * which 5 are taken, and no written number: the register shows 2.
 *
 * A run that is taken completely is *spent*. Readers ignore it, and it stays as long as the tombstone of a counter.
 * Source: crdt/scalars/counter.ts.
 */
import { NEVER } from '../../base/expiry-time.js';
import { NO_SLOT, type Slots } from '../memory/slots.js';
import { BYTES, overwrite, REMOVED, removeEntry, replaceOwn } from '../merge/observed-remove.js';
import type { VersionVector } from '../version-vector.js';
import { storableOf, valueDotOf } from './register-expiry.js';
import { isSpent, NO_VALUE, type Run } from './register-extension.js';
import { headerOf, runOf, storeWrite } from './register-writes.js';

/** Like `overwrite`, but concurrent increments survive. @param stored the actor's new write, or REMOVED */
export function takeAll(slots: Slots, head: number, actor: number, dot: number, stored: () => number): number {
  if (!hasRuns(slots, head)) return overwrite(slots, head, actor, dot, stored(), BYTES);
  for (let slot = head; slot !== NO_SLOT; slot = slots.nextActive(slot)) {
    const run = slots.actor(slot) === actor ? undefined : runOf(slots, slot);
    if (run === undefined) removeEntry(slots, slot, BYTES);
    else if (!isSpent(run)) {
      const { added, extension } = headerOf(slots, slot);
      const taken = { dot: run.lastDot, added, decimal: extension?.decimal ?? 0n };
      setRun(slots, slot, { ...run, writeDot: NO_VALUE, taken });
    }
  }
  return replaceOwn(slots, head, actor, dot, stored(), BYTES);
}

export function hasRuns(slots: Slots, head: number): boolean {
  if (!slots.mayHaveRuns) return false;
  for (let slot = head; slot !== NO_SLOT; slot = slots.nextActive(slot))
    if (runOf(slots, slot) !== undefined) return true;
  return false;
}

function setRun(slots: Slots, slot: number, run: Run): void {
  const { time, until, isCached, added, isCopy, extension } = headerOf(slots, slot);
  const header = isSpent(run)
    ? { time, until: NEVER, isCached, added: 0, isCopy, extension: { run } }
    : { time, until, isCached, added, isCopy, extension: { ...extension, run } };
  const stored = storeWrite(slots, header, isSpent(run) ? null : storableOf(slots, slot));
  removeEntry(slots, slot, BYTES);
  slots.setValue(slot, stored);
}

/** What remains of the run in the slot with this actor and dot; undefined for nothing. */
export type Remainder = readonly [actor: number, dot: number, run: Run | undefined];

/** The runs of a state from which the other side has removed something. */
export function remaindersOf(
  slots: Slots,
  head: number,
  otherSlots: Slots,
  otherHead: number,
  otherContext: VersionVector,
): Remainder[] | undefined {
  if (!slots.mayHaveRuns) return undefined;
  let remainders: Remainder[] | undefined;
  for (let slot = head; slot !== NO_SLOT; slot = slots.nextActive(slot)) {
    const run = runOf(slots, slot);
    if (run === undefined) continue;
    const actor = slots.actor(slot);
    const rest = remainderOf(run, otherSlots, otherSlots.find(otherHead, actor), otherContext.get(actor));
    if (rest !== run) (remainders ??= []).push([actor, slots.dot(slot), rest]);
  }
  return remainders;
}

/** @param seen the last dot of the run's actor that the other side has seen */
function remainderOf(run: Run, otherSlots: Slots, theirs: number, seen: number): Run | undefined {
  const other = theirs === NO_SLOT ? undefined : runOf(otherSlots, theirs);
  if (other?.firstDot === run.firstDot) {
    const writeDot = Math.min(run.writeDot, other.writeDot);
    const taken = (other.taken?.dot ?? 0) > (run.taken?.dot ?? 0) ? other.taken : run.taken;
    return writeDot === run.writeDot && taken === run.taken ? run : { ...run, writeDot, taken };
  }
  if (run.firstDot <= seen) return undefined;
  if (run.writeDot === NO_VALUE || run.writeDot > seen) return run;
  const hasWrite =
    theirs !== NO_SLOT && otherSlots.value(theirs) !== REMOVED && valueDotOf(otherSlots, theirs) === run.writeDot;
  return hasWrite ? run : { ...run, writeDot: NO_VALUE };
}

/** Applies the result of `remaindersOf` to the merged state, in the slots that the merge has kept. */
export function keepRemainders(slots: Slots, head: number, remainders: readonly Remainder[] | undefined): void {
  if (remainders === undefined) return;
  for (const [actor, dot, run] of remainders) {
    const slot = slots.find(head, actor);
    if (slot === NO_SLOT || slots.dot(slot) !== dot || runOf(slots, slot) === undefined) continue;
    if (run === undefined) removeEntry(slots, slot, BYTES);
    else setRun(slots, slot, run);
  }
}
