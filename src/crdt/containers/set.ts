/**
 * Add-wins set: the state of one element. Each element is a cell of its own, so a change to a large set sends only the
 * changed elements. The set itself is a cell without slots, the parent of its elements.
 *
 * An element has one entry, identified by its dot, per actor that added it. A removal deletes the entries that it
 * observed; a concurrent add survives.
 *
 * Example: `us` removes an element, while `eu` adds it again. The removal deletes the earlier add, which `us` has seen.
 * The new one stays, so the element exists.
 *
 * A state is passed as `slots` and `head` (slots.ts). Writes also take an `actor` and a `dot`, and return the new head.
 *
 * Source: optimised OR-set (Bieniusa et al. 2012) without tombstones, because the replica's version vector is the
 * context.
 * Cost: 20 bytes per actor and element.
 */
import type { Crdt } from '../crdt.js';
import { NUMBERS, overwrite, REMOVED } from '../merge/observed-remove.js';
import { STATE_WITH_NUMBERS, writeCanonicalEntries } from '../merge/observed-remove-codec.js';
import type { Slots } from '../memory/slots.js';

const PRESENT = 1;

export function add(slots: Slots, head: number, actor: number, dot: number): number {
  return overwrite(slots, head, actor, dot, PRESENT, NUMBERS);
}

export function remove(slots: Slots, head: number, actor: number, dot: number): number {
  return overwrite(slots, head, actor, dot, REMOVED, NUMBERS);
}

export const set: Crdt = {
  ...STATE_WITH_NUMBERS,
  tag: 4,
  name: 'set',
  hasChildren: true,
  isSlotKept: () => true,
  // Digests include only actors and dots, because the value of a live slot is always PRESENT.
  canonical: (slots, head, w) => writeCanonicalEntries(slots, head, w),
};
