/**
 * Gauge: the total of a quantity that every node measures for itself, such as active calls or busy agents. Each
 * incarnation of a node writes one share, its own. The value is the sum of the shares of all nodes that this replica
 * considers alive, so a gauge never includes the calls of a dead server.
 *
 * Example: `us` has 12 active calls and `eu` has 30, so the gauge shows 42. When `eu` goes down, it shows 12.
 *
 * - When a node goes down, its share is hidden. If the node was only unreachable, its share counts again on return.
 * - When an incarnation ends, its share is void, even if a later incarnation reuses the actor.
 * - A gauge whose shares are all zero does not exist.
 *
 * A state is passed as `slots` and `head` (slots.ts). Writes also take an `actor` and a `dot`, and return the new head.
 *
 * Source: one owner per share, as in OpenSIPS' profile sharing, written as a δ-CRDT map actor → (dot, share).
 * Cost: 20 bytes per actor.
 */
import { MerganserError } from '../base/error.js';
import { addExactly, clamp, type ExactSum } from '../base/exact-sum.js';
import { actorsInOrder, cloneChain, mergeLatest } from './chain.js';
import { readChain, writeActor, writeChain } from './chain-codec.js';
import type { Crdt } from './crdt.js';
import { NO_SLOT, type Slots } from './slots.js';

/** Sets this actor's share. Errors: COUNTER_OVERFLOW. */
export function setShare(slots: Slots, head: number, actor: number, dot: number, share: number): number {
  if (!Number.isSafeInteger(share))
    throw new MerganserError('COUNTER_OVERFLOW', 'the share would leave the safe integers');
  const slot = slots.find(head, actor);
  if (slot === NO_SLOT) return slots.push(head, actor, dot, share);
  slots.setValue(slot, share);
  slots.setDot(slot, dot);
  return head;
}

/** Whether the slot was written by an earlier incarnation than the one that now writes as its actor. */
function isVoid(slots: Slots, slot: number): boolean {
  return slots.dot(slot) <= slots.actors.since(slots.actor(slot));
}

/** The share that the actor's newest incarnation has set. */
export function share(slots: Slots, head: number, actor: number): number {
  const slot = slots.find(head, actor);
  return slot === NO_SLOT || isVoid(slots, slot) ? 0 : slots.value(slot);
}

/** The sum of all shares whose owners are alive, clamped to the safe integers. */
export function value(slots: Slots, head: number): number {
  let sum: ExactSum = 0;
  for (let slot = head; slot !== NO_SLOT; slot = slots.next(slot)) {
    const isAlive = !isVoid(slots, slot) && !slots.actors.isHidden(slots.actor(slot));
    if (isAlive) sum = addExactly(sum, slots.value(slot));
  }
  return clamp(sum);
}

export const gauge: Crdt = {
  tag: 2,
  name: 'gauge',
  hasChildren: false,
  causal: false,
  dependsOnLiveness: true,
  isSlotKept: () => true,
  isLive(slots, head) {
    for (let slot = head; slot !== NO_SLOT; slot = slots.next(slot)) if (slots.value(slot) !== 0) return true;
    return false;
  },
  isGhost: (_slots, head) => head === NO_SLOT,
  merge: mergeLatest,
  forget: (_slots, head) => head,
  write: writeChain,
  read: (slots, r, context) => readChain(slots, r, context, false),
  canonical(slots, head, w) {
    for (const actor of actorsInOrder(slots, head)) {
      const slot = slots.find(head, actor);
      writeActor(slots, actor, w);
      w.uint(slots.dot(slot));
      w.int(slots.value(slot));
    }
  },
  clone: cloneChain,
  free: (slots, head) => slots.freeChain(head),
};
