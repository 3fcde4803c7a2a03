/**
 * Peak: the highest number reported in any region until it is cleared, such as the most calls at once today. Each
 * actor's slot has its last report. A later report replaces those that it has seen, and so does a clear.
 *
 * Example: `us` reports 40, and `eu` reports 50 at the same time. The peak is 50.
 *
 * A state is passed as `slots` and `head` (slots.ts). Writes also take an `actor` and a `dot`, and return the new head.
 *
 * Not guaranteed: that a clear also removes a concurrent report that it has not seen.
 * Cost: 20 bytes per actor that reported a peak.
 */
import type { Crdt } from '../crdt.js';
import { NUMBERS, overwrite } from '../merge/observed-remove.js';
import { STATE_WITH_NUMBERS } from '../merge/observed-remove-codec.js';
import { CELL, NO_SLOT, type Slots } from '../memory/slots.js';

/**
 * Replaces all reports that this replica has seen, even higher ones: the caller must compare `n` with `highest` first.
 * An `n` of 0 clears the peak.
 */
export function report(slots: Slots, head: number, actor: number, dot: number, n: number): number {
  return overwrite(slots, head, actor, dot, n, NUMBERS);
}

/** The highest report, or 0. */
export function highest(slots: Slots, head: number): number {
  let max = 0;
  for (let slot = head; slot !== NO_SLOT; slot = slots.nextActive(slot))
    if (slots.actor(slot) !== CELL) max = Math.max(max, slots.value(slot));
  return max;
}

export const peak: Crdt = { ...STATE_WITH_NUMBERS, tag: 17, name: 'peak', hasChildren: false };
