/**
 * Counter: a sum to which all regions add. A reset removes exactly the increments that it has observed.
 *
 * Each actor (a writing node) has one slot with the *sum* of its own increments, and the dot (sequence number) of its
 * last change. A reset leaves the sums unchanged. Instead it copies each sum, with its dot, into a second slot of that
 * actor: the *base*. value = Σ sums − Σ bases. An increment that is concurrent with a reset has a later dot than the
 * base and survives exactly.
 *
 * Example:
 *
 *                                    sum of us   base of us   sum of eu   base of eu   value
 *   `us` adds 5, `eu` adds 3         5                        3                        8
 *   `eu` resets                      5           5            3           3            0
 *   a concurrent +2 of `us` arrives  7           5            3           3            2
 *
 * Only its actor writes a sum, so of two versions of a slot the one with the later dot is newer. A base is "the sum at
 * this dot", which is the same number wherever it was observed.
 *
 * A counter that was reset completely is a tombstone. One replica may drop its slots while another still has them. An
 * actor that increments the counter again then restarts its sum from zero, so it must also replace its old base: it
 * writes a base of zero, just below its new dot. Example: `us` has dropped its sum 5 with the base 5, and adds 2 with
 * its dot 12. Without a new base, `eu` would compute 2 − 5. The base 0 at dot 11 replaces the base 5 there.
 *
 * A state is a linked list in the storage `slots`, and begins at the slot `head`. `slots.actor(slot)` gives the *kind*
 * of a slot: the actor's number for a sum, and `baseKindOf(actor)` for a base. Writes return the new head.
 *
 * Source: PN-counter of Shapiro et al. 2011; δ-form of Almeida, Shoker, Baquero (JPDC 2018); reset after Baquero et al.
 * (PaPoC 2016) and Weidner, Almeida (PaPoC 2022), with dots in place of monotone pairs, which halves the size.
 * Cost: 20 bytes per slot; an increment touches one slot.
 */
import type { Writer } from '../../base/bytes.js';
import { MerganserError } from '../../base/error.js';
import { clamp } from '../../base/exact-sum.js';
import { actorsInOrder, cloneChain } from '../merge/chain.js';
import { isSentWhole, readChain, writeActor, writeChain } from '../merge/chain-codec.js';
import type { Crdt } from '../crdt.js';
import { dropRemoved, hasUnresetSum, type MergeBase, mergeSums, resetRemoved } from '../merge/resettable-sums.js';
import { baseKindOf, isBaseKind, NO_SLOT, type Slots } from '../memory/slots.js';
import type { VersionVector } from '../version-vector.js';
import { ofTail } from '../merge/tails.js';

/**
 * While no sum or base exceeds this limit, the total is a safe integer, even with every actor that a replica can hold:
 * there are fewer than 2^16 slots, and 2^16 × 2^37 = 2^53.
 */
export const LARGE_SUM: number = 2 ** 37;

/**
 * Adds `n`, a safe integer of either sign. Errors: COUNTER_OVERFLOW; then nothing has changed.
 * @param wasDropped whether this replica may have dropped a tombstone of this counter
 */
export function increment(
  slots: Slots,
  head: number,
  actor: number,
  dot: number,
  n: number,
  wasDropped: boolean,
): number {
  const slot = slots.find(head, actor);
  const sum = slot === NO_SLOT ? n : slots.value(slot) + n;
  // The exact check uses BigInt, so skip it until this replica has seen a sum beyond LARGE_SUM in any counter.
  const mayOverflow = slots.hasLargeSums || Math.abs(sum) > LARGE_SUM;
  if (mayOverflow) {
    checkRange(slots, head, sum, n);
    slots.hasLargeSums = true;
  }
  if (slot !== NO_SLOT) {
    slots.setValue(slot, sum);
    slots.setDot(slot, dot);
    return head;
  }
  // The base of zero replaces the base of the dropped slot at replicas that still have it (see the header).
  const withBase = wasDropped ? slots.push(head, baseKindOf(actor), dot - 1, 0) : head;
  // `pushInline` prefers the slot inside the cell's own record, where later increments are fastest.
  return slots.pushInline(withBase, actor, dot, sum);
}

/** Errors: COUNTER_OVERFLOW if the actor's new sum, or the value, would leave the safe integers. */
function checkRange(slots: Slots, head: number, sum: number, n: number): void {
  const total = exactSum(slots, head);
  const newTotal = total + BigInt(n);
  // Concurrent increments may have pushed the total beyond the safe integers. Changes towards zero are always accepted.
  const isTowardsZero = total > 0n ? n < 0 : n > 0;
  const isTotalSafe = BigInt(clamp(newTotal)) === newTotal;
  if (Number.isSafeInteger(sum) && (isTowardsZero || isTotalSafe)) return;
  throw new MerganserError('COUNTER_OVERFLOW', `adding ${n} would leave the safe integers`);
}

/** Resets to zero all increments observed so far. Concurrent increments survive. */
export function reset(slots: Slots, head: number, actor: number, dot: number): number {
  let newHead = head;
  // The actor's own slot records the dot of the reset, so that frames include this change.
  const ownSlot = slots.find(head, actor);
  if (ownSlot === NO_SLOT) newHead = slots.push(head, actor, dot, 0);
  else slots.setDot(ownSlot, dot);
  for (let slot = newHead; slot !== NO_SLOT; slot = slots.next(slot)) {
    // Copy each sum into its base. For a slot that holds a sum, `kind` is simply the number of its actor.
    const kind = slots.actor(slot);
    if (!isBaseKind(kind)) newHead = setBase(slots, newHead, kind, slots.dot(slot), slots.value(slot));
  }
  return newHead;
}

/** Stores that the actor's sum up to this dot was reset. */
function setBase(slots: Slots, head: number, actor: number, dot: number, sum: number): number {
  const base = slots.find(head, baseKindOf(actor));
  if (base === NO_SLOT) return slots.insert(head, baseKindOf(actor), dot, sum);
  slots.setDot(base, dot);
  slots.setValue(base, sum);
  return head;
}

/** The value of the counter. Concurrent increments can push it beyond the safe integers, so it is clamped. */
export function value(slots: Slots, head: number): number {
  let sum = Number(ofTail(slots, head, exactSum) ?? 0);
  let isExact = Number.isSafeInteger(sum);
  for (let slot = head; slot !== NO_SLOT; slot = slots.nextActive(slot)) {
    sum += isBaseKind(slots.actor(slot)) ? -slots.value(slot) : slots.value(slot);
    isExact &&= Number.isSafeInteger(sum);
  }
  return isExact ? sum : clamp(exactSum(slots, head));
}

/** The sum in BigInt, because a floating-point sum beyond the safe integers would depend on the order of the slots. */
export function exactSum(slots: Slots, head: number): bigint {
  let sum = 0n;
  for (let slot = head; slot !== NO_SLOT; slot = slots.next(slot)) {
    const number = BigInt(slots.value(slot));
    sum += isBaseKind(slots.actor(slot)) ? -number : number;
  }
  return sum;
}

/** Whether the counter exists for readers: it has an increment that no reset has observed. */
function isLive(slots: Slots, head: number): boolean {
  for (let slot = head; slot !== NO_SLOT; slot = slots.next(slot)) if (hasUnresetSum(slots, head, slot)) return true;
  return false;
}

/** Merges another replica's state into the local state. The contexts are the version vectors of the two replicas. */
function merge(
  slots: Slots,
  head: number,
  localContext: VersionVector,
  otherSlots: Slots,
  otherHead: number,
  otherContext: VersionVector,
): number {
  // A peer sends either its whole state or only the changed slots. If a whole state lacks a slot that the peer has
  // seen, the peer has dropped that slot after a reset.
  let remaining = head;
  if (isSentWhole(otherSlots, otherHead))
    remaining = slots.mayDropSums
      ? dropRemoved(slots, head, otherSlots, otherHead, otherContext)
      : resetRemoved(slots, head, otherSlots, otherHead, otherContext, setBase);
  // For each actor, keep the sum with the later dot, and then call `mergeBase`.
  return mergeSums(slots, remaining, localContext, otherSlots, otherHead, mergeBase);
}

/**
 * Keeps the later of two bases of an actor. Also sets `slots.hasLargeSums` if the other side has a large number.
 * `otherSum` and `otherBase` are the actor's two slots in `otherSlots`. `isSumLater` is true if `otherSum` has just
 * replaced the local sum.
 */
const mergeBase: MergeBase = (slots, head, otherSlots, otherSum, otherBase, isSumLater) => {
  if (isLarge(otherSlots, otherSum) || (otherBase !== NO_SLOT && isLarge(otherSlots, otherBase)))
    slots.hasLargeSums = true;
  if (otherBase === NO_SLOT) return head;
  const actor = otherSlots.actor(otherSum);
  const localBase = slots.find(head, baseKindOf(actor));
  if (localBase !== NO_SLOT) {
    const difference = otherSlots.dot(otherBase) - slots.dot(localBase);
    // Two different bases can have the same dot. Example: an actor resets at dot 11, drops its slots, and increments at
    // dot 12, which writes a base of zero at dot 11. The base that comes with the later sum wins.
    const isOtherLater = difference > 0 || (difference === 0 && isSumLater);
    if (!isOtherLater) return head;
  }
  return setBase(slots, head, actor, otherSlots.dot(otherBase), otherSlots.value(otherBase));
};

function isLarge(slots: Slots, slot: number): boolean {
  return Math.abs(slots.value(slot)) > LARGE_SUM;
}

/** Merges with an empty state: drops the slots that the other replica has seen and no longer has. */
function forget(slots: Slots, head: number, otherContext: VersionVector): number {
  return dropRemoved(slots, head, slots, NO_SLOT, otherContext);
}

/** Encodes the state so that equal counters give equal bytes at every replica, for comparing replicas. */
function canonical(slots: Slots, head: number, w: Writer): void {
  for (const actor of actorsInOrder(slots, head)) {
    const slot = slots.find(head, actor);
    if (!hasUnresetSum(slots, head, slot)) continue;
    const base = slots.find(head, baseKindOf(actor));
    writeActor(slots, actor, w);
    w.uint(slots.dot(slot));
    const [sum, reset] = [slots.value(slot), base === NO_SLOT ? 0 : slots.value(base)];
    // The difference of two safe integers can be unsafe. Encode it as a decimal string in that case, which is exact.
    if (Number.isSafeInteger(sum - reset)) w.int(sum - reset);
    else w.string(`${BigInt(sum) - BigInt(reset)}`);
  }
}

export const counter: Crdt = {
  tag: 1,
  name: 'counter',
  hasChildren: false,
  // Bases record removals explicitly, so it is safe to send only the changed slots.
  causal: false,
  // A sum still includes increments that were reset, so a tombstone must stay until the other replicas have seen it.
  cumulative: true,
  // Whether a received sum may be copied into an empty cell without `merge`. A large sum may not, because `merge` must
  // set `hasLargeSums`.
  isSlotKept: (sum) => Math.abs(sum) <= LARGE_SUM,
  canSettle: () => true,
  isLive,
  isGhost: (slots, head) => !isLive(slots, head),
  merge,
  forget,
  write: writeChain,
  read: (slots, r, context) => readChain(slots, r, context, /* hasBases */ true),
  canonical,
  clone: cloneChain,
  free: (slots, head) => slots.freeChain(head),
};
