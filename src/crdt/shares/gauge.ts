/**
 * Gauge: the total of a quantity that every node measures for itself, such as active calls or busy agents. Each
 * incarnation of a node writes one share, its own. The value is the sum of the shares of all nodes that this replica
 * considers alive, so a gauge never includes the calls of a dead server.
 *
 * Example: `us` has 12 active calls and `eu` has 30, so the gauge shows 42. When `eu` goes down, it shows 12.
 *
 * - When a node goes down, its share is hidden. If the node was only unreachable, its share counts again on return.
 * - When an incarnation ends, its share is void, even if a later incarnation reuses the actor.
 * - A gauge whose shares are all zero counts as deleted, and its cell is eventually dropped. No tombstone is needed: if
 *   a replica has seen the dot of a share, but has neither that share nor a later one, the share has become zero.
 *
 * A state is passed as `slots` and `head` (slots.ts). Writes also take an `actor` and a `dot`, and return the new head.
 *
 * Source: one owner per share, as in OpenSIPS' profile sharing, written as a δ-CRDT map actor → (dot, share).
 * Cost: 20 bytes per actor.
 */
import { MerganserError } from '../../base/error.js';
import { addExactly, clamp, type ExactSum } from '../../base/exact-sum.js';
import { actorsInOrder, cloneChain } from '../merge/chain.js';
import { isSentWhole, readChain, writeActor, writeChain } from '../merge/chain-codec.js';
import type { Crdt } from '../crdt.js';
import { CELL, NO_SLOT, type Slots } from '../memory/slots.js';
import type { VersionVector } from '../version-vector.js';
import { ofTail } from '../merge/tails.js';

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

/**
 * Whether the share dates from before the last restart of its node. A restarted node can reuse its actor;
 * `actors.since` is the last dot that earlier incarnations issued as that actor.
 */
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
    const isCounted = !isVoid(slots, slot) && !slots.actors.isHidden(slots.actor(slot));
    if (isCounted) sum = addExactly(sum, slots.value(slot));
  }
  return clamp(sum);
}

/** Whether the key exists: some share is not zero, even a hidden or void one. */
function isLive(slots: Slots, head: number): boolean {
  for (let slot = head; slot !== NO_SLOT; slot = slots.nextActive(slot)) if (slots.value(slot) !== 0) return true;
  return ofTail(slots, head, hasShare) ?? false;
}

function hasShare(slots: Slots, first: number): boolean {
  for (let slot = first; slot !== NO_SLOT; slot = slots.next(slot)) if (slots.value(slot) !== 0) return true;
  return false;
}

/**
 * Removes each local share that another replica has seen but no longer has: the share became zero there, and was
 * dropped. A local share of zero stays, because its dot is needed to forward the zero to peers. Returns the new head.
 * @param otherHead the whole state of the other replica
 * @param seen the version vector of the other replica
 */
function removeDropped(slots: Slots, head: number, otherSlots: Slots, otherHead: number, seen: VersionVector): number {
  let newHead = head;
  for (let slot = head; slot !== NO_SLOT;) {
    const [next, actor] = [slots.next(slot), slots.actor(slot)];
    const theirs = otherSlots.find(otherHead, actor);
    const isLacking = theirs === NO_SLOT || otherSlots.dot(theirs) < slots.dot(slot);
    const wasDropped = isLacking && slots.dot(slot) <= seen.get(actor);
    if (wasDropped && slots.value(slot) !== 0) newHead = slots.remove(newHead, slot);
    slot = next;
  }
  return newHead;
}

/**
 * Merges a received state into the local one: for each actor, the share with the later dot wins. Returns the new head.
 * The two contexts are the version vectors of this replica and of the sender.
 */
function merge(
  slots: Slots,
  head: number,
  localContext: VersionVector,
  otherSlots: Slots,
  otherHead: number,
  otherContext: VersionVector,
): number {
  // A delta omits unchanged slots, so only a whole state shows that a share was dropped.
  const isWhole = isSentWhole(otherSlots, otherHead);
  let newHead = isWhole ? removeDropped(slots, head, otherSlots, otherHead, otherContext) : head;
  for (let theirs = otherHead; theirs !== NO_SLOT; theirs = otherSlots.next(theirs)) {
    const actor = otherSlots.actor(theirs);
    const dot = otherSlots.dot(theirs);
    // Skip the CELL slot, which only marks a whole state. Also skip a share that this replica has already seen: it is
    // either still here, or was replaced or dropped and must not return.
    if (actor === CELL || dot <= localContext.get(actor)) continue;
    // Tell the store that the cell has news, which must be forwarded to other peers.
    slots.hasNewDots = true;
    const mine = slots.find(newHead, actor);
    if (mine === NO_SLOT) newHead = slots.insert(newHead, actor, dot, otherSlots.value(theirs));
    else if (dot > slots.dot(mine)) newHead = setShare(slots, newHead, actor, dot, otherSlots.value(theirs));
  }
  return newHead;
}

export const gauge: Crdt = {
  tag: 2,
  name: 'gauge',
  hasChildren: false,
  // A removal is an explicit zero, so messages may be deltas.
  causal: false,
  dependsOnLiveness: true,
  // Each write changes only the slot of its own actor.
  hasIndependentSlots: true,
  // Merging a single new slot into an empty cell only copies the slot, so the store may skip `merge`.
  isSlotKept: () => true,
  canSettle: () => true,
  isLive,
  // A gauge with only zeros is a *ghost*: its cell is dropped once every member has seen the zeros.
  hasGhosts: true,
  isGhost: (slots, head) => !isLive(slots, head),
  merge,
  // Called if a peer's list of all its cells omits this one. That equals a merge with an empty, whole state.
  forget: (slots, head, otherContext) => removeDropped(slots, head, slots, NO_SLOT, otherContext),
  write: writeChain,
  read: (slots, r, context) => readChain(slots, r, context, /* hasBases */ false),
  canonical(slots, head, w) {
    for (const actor of actorsInOrder(slots, head)) {
      const slot = slots.find(head, actor);
      if (slots.value(slot) === 0) continue;
      writeActor(slots, actor, w);
      w.uint(slots.dot(slot));
      w.int(slots.value(slot));
    }
  },
  clone: cloneChain,
  free: (slots, head) => slots.freeChain(head),
};
