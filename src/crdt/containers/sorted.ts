/**
 * Sorted set: the state of one member. Its score is a number that was set plus everything that was added to it. Each
 * member is a cell of its own, so a change to a large set sends only the changed members.
 *
 * Setting or removing a member cancels all scores and additions that the writing replica has seen. Concurrent additions
 * survive. If several scores are set concurrently, readers see the score with the largest (hybrid clock, actor), unless
 * it is bounded (sorted-slots.ts); the others are kept until a later set or removal has seen them.
 *
 * Each actor has up to two slots:
 *
 *   sum slot    the sum of the actor's additions since it last set or removed the member, and its last dot
 *   BASE slot   a dot and a pair (number, time), which is stored in `slots.pairs`. It is one of two things:
 *                 a *score*     the actor has set the score to `number` at `time`
 *                 a *removal*   `time` is NO_SCORE. `number` was the actor's sum at this dot, and is cancelled
 *
 * Example, with each write seeing the previous one:
 *
 *                  slots of `eu`         slots of `us`     score
 *   `eu` adds 3    sum 3                                   3
 *   `us` sets 10   sum 3, removal of 3   sum 0, score 10   10 + 3 − 3 = 10
 *   `eu` adds 2    sum 5, removal of 3   sum 0, score 10   10 + 5 − 3 = 12
 *
 * Each sum and each score has a single writer, so a merge keeps the version with the later dot. At equal dots, a
 * removal wins. A member with neither a score nor additions left is a tombstone, and may be dropped.
 *
 * Scores are doubles. Whole numbers add up exactly within ±2^53; fractions are rounded in an order that is the
 * same on all replicas.
 *
 * A state is a linked list in `slots`, which begins at the slot `head`. Writes take an `actor` and its new `dot`, and
 * return the new head.
 *
 * Source: counter.ts, register.ts.
 * Cost: 20 bytes per actor that adds, 56 per actor that sets; an operation touches only the slots of its cell.
 */
import { cloneChain } from '../merge/chain.js';
import type { Crdt } from '../crdt.js';
import { dropRemoved, hasUnresetSum, type MergeBase, mergeSums, resetRemoved } from '../merge/resettable-sums.js';
import { baseKindOf, isActorKind, isBaseKind, NO_SLOT, type Slots } from '../memory/slots.js';
import { canonical, read, write, writeBrief, isBrief } from './sorted-codec.js';
import {
  hasLimitScore,
  INFINITE_MARK,
  isScore,
  MAX_SCORE,
  NO_SCORE,
  numberAt,
  score,
  setBase,
  timeAt,
  additionsFrom,
} from './sorted-slots.js';
import type { VersionVector } from '../version-vector.js';
import { ofTail } from '../merge/tails.js';

export { type Bound, boundedTime } from './sorted-slots.js';
export { hasLimitScore, MAX_SCORE, score };

/**
 * Sets the score and replaces everything observed. Concurrent additions survive.
 * @param time a hybrid timestamp, or a result of `boundedTime`
 * @param isLimit whether an infinite `score` stands for a limit score (sorted-slots.ts)
 */
export function assign(
  slots: Slots,
  head: number,
  actor: number,
  dot: number,
  time: number,
  score: number,
  isLimit = false,
): number {
  const newHead = replaceAll(slots, head, actor, dot, score, time);
  if (!isLimit && !Number.isFinite(score)) slots.setValue(slots.find(newHead, actor), INFINITE_MARK);
  return newHead;
}

/** Removes the scores and additions that this replica has seen. Concurrent writes survive. */
export function remove(slots: Slots, head: number, actor: number, dot: number): number {
  return replaceAll(slots, head, actor, dot, 0, NO_SCORE);
}

/** Removes only the score of the actor in `slot`, who has added nothing to it. */
export function removeScore(slots: Slots, head: number, actor: number, dot: number, slot: number): number {
  const owner = slots.actor(slot);
  const rest = owner === actor ? head : setRemoval(slots, head, owner, slots.dot(slot), slots.value(slot));
  const [own, base] = [slots.find(rest, actor), slots.find(rest, baseKindOf(actor))];
  const keepsOwn = owner !== actor && own !== NO_SLOT && (hasUnresetSum(slots, rest, own) || isScore(slots, base));
  return keepsOwn ? add(slots, rest, actor, dot, 0, false) : restartOwn(slots, rest, actor, dot, 0, NO_SCORE);
}

/** Whether the actor's sum stays within ±2^53. It outlives removals, so a larger one would swallow later additions. */
export function canAdd(slots: Slots, head: number, actor: number, n: number): boolean {
  const slot = slots.find(head, actor);
  // An addition would erase the mark of a score that is still shown.
  if (isMarked(slots, head, slot) && !Number.isFinite(score(slots, head))) return false;
  return Math.abs(slot === NO_SLOT ? n : slots.value(slot) + n) <= MAX_SCORE;
}

function isMarked(slots: Slots, head: number, slot: number): boolean {
  return slot !== NO_SLOT && slots.value(slot) === INFINITE_MARK && !hasUnresetSum(slots, head, slot);
}

/**
 * Adds to the score, if `canAdd`; an absent member starts at zero.
 * @param wasDropped whether earlier slots of this actor may have been dropped from this replica as a tombstone
 */
export function add(slots: Slots, head: number, actor: number, dot: number, n: number, wasDropped: boolean): number {
  const slot = slots.find(head, actor);
  // The mark of a replaced score must not count, so the sum restarts as after a dropped tombstone.
  const restarts = isMarked(slots, head, slot);
  const sum = slot === NO_SLOT || restarts ? n : slots.value(slot) + n;
  if (slot !== NO_SLOT) {
    slots.setValue(slot, sum);
    slots.setDot(slot, dot);
    return restarts ? setBase(slots, head, actor, dot - 1, 0, NO_SCORE) : head;
  }
  // `pushInline` adds a slot, and places it inside the cell's own record if there is room.
  const newHead = slots.pushInline(head, actor, dot, sum);
  // After a dropped tombstone, the actor's sum restarts at zero. Another replica may still have the removal of the old
  // sum, and would subtract it from the new sum. So write a removal of 0 just below the new dot, which replaces the old
  // removal in `mergeBase`.
  return wasDropped ? setBase(slots, newHead, actor, dot - 1, 0, NO_SCORE) : newHead;
}

/** Replaces what all actors have written by a score or a removal. */
function replaceAll(slots: Slots, head: number, actor: number, dot: number, number: number, time: number): number {
  const second = head === NO_SLOT || slots.actor(head) !== actor ? NO_SLOT : slots.next(head);
  if (second !== NO_SLOT) {
    const { actor: kind, value: pair, next } = slots.load(second);
    if (next === NO_SLOT && kind === baseKindOf(actor)) {
      slots.setValue(head, 0);
      slots.setDot(head, dot);
      slots.setDot(second, dot);
      slots.pairs.set(pair, number, time);
      return head;
    }
  }
  return restartOwn(slots, removeOthers(slots, head, actor), actor, dot, number, time);
}

/** Cancels the scores and sums of all other actors: each BASE slot becomes a removal of that actor's present sum. */
function removeOthers(slots: Slots, head: number, self: number): number {
  let newHead = head;
  const tail = ofTail(slots, head, additionsFrom)?.terms === 0 ? slots.tailOf(head) : undefined;
  for (let slot = head, end = tail?.first ?? NO_SLOT; slot !== end; slot = slots.next(slot)) {
    const actor = slots.actor(slot);
    // `isActorKind` selects the sum slots.
    if (!isActorKind(actor) || actor === self) continue;
    const base = slots.find(newHead, baseKindOf(actor));
    const isRemovedAlready = base !== NO_SLOT && slots.dot(base) === slots.dot(slot) && !isScore(slots, base);
    if (isRemovedAlready) continue;
    newHead = setBase(slots, newHead, actor, slots.dot(slot), slots.value(slot), NO_SCORE);
  }
  return newHead;
}

/** Resets the actor's sum to 0 at its new dot. Its BASE slot becomes a score, or a removal if `time` is NO_SCORE. */
function restartOwn(slots: Slots, head: number, actor: number, dot: number, number: number, time: number): number {
  const ownSlot = slots.find(head, actor);
  let newHead = head;
  if (ownSlot === NO_SLOT) newHead = slots.pushInline(head, actor, dot, 0);
  else {
    slots.setValue(ownSlot, 0);
    slots.setDot(ownSlot, dot);
  }
  return setBase(slots, newHead, actor, dot, number, time);
}

function setRemoval(slots: Slots, head: number, actor: number, dot: number, sum: number): number {
  return setBase(slots, head, actor, dot, sum, NO_SCORE);
}

function isLive(slots: Slots, head: number): boolean {
  // The second slot usually decides.
  const second = head === NO_SLOT ? NO_SLOT : slots.next(head);
  if (second !== NO_SLOT && isScore(slots, second)) return true;
  for (let slot = head; slot !== NO_SLOT; slot = slots.next(slot)) {
    if (isScore(slots, slot) || hasUnresetSum(slots, head, slot)) return true;
  }
  return false;
}

/**
 * States are always sent whole. So if the other replica has seen an actor's dot but sends no slot for it, it has
 * removed that slot. Such sums are removed here too, and `mergeSums` then keeps each actor's later sum.
 */
function merge(
  slots: Slots,
  head: number,
  localContext: VersionVector,
  otherSlots: Slots,
  otherHead: number,
  otherContext: VersionVector,
): number {
  if (isBrief(otherSlots, otherHead)) return mergeSums(slots, head, localContext, otherSlots, otherHead, mergeBase);
  const remaining = slots.mayDropSums
    ? dropRemoved(slots, head, otherSlots, otherHead, otherContext, (pair) => slots.pairs.drop(pair))
    : resetRemoved(slots, head, otherSlots, otherHead, otherContext, setRemoval);
  return mergeSums(slots, remaining, localContext, otherSlots, otherHead, mergeBase);
}

/**
 * Keeps the later of an actor's two BASE slots. `mergeSums` calls this for each actor after merging the sums;
 * `isSumLater` means that the other replica had the later sum.
 */
const mergeBase: MergeBase = (slots, head, otherSlots, otherSum, otherBase, isSumLater) => {
  if (otherBase === NO_SLOT) return head;
  const actor = otherSlots.actor(otherSum);
  const localBase = slots.find(head, baseKindOf(actor));
  if (localBase !== NO_SLOT) {
    const difference = otherSlots.dot(otherBase) - slots.dot(localBase);
    // At equal dots, the other slot wins only if it is a removal, and in one of two cases:
    // - The local slot is a score, which this removal has cancelled.
    // - The other replica has the later sum. Its removal may be the 0 that `add` writes after a dropped tombstone.
    const winsTie = !isScore(otherSlots, otherBase) && (isSumLater || isScore(slots, localBase));
    const isOtherLater = difference > 0 || (difference === 0 && winsTie);
    if (!isOtherLater) return head;
  }
  const number = numberAt(otherSlots, otherBase);
  const time = timeAt(otherSlots, otherBase);
  return setBase(slots, head, actor, otherSlots.dot(otherBase), number, time);
};

function clone(slots: Slots, head: number): number {
  return cloneChain(slots, head, (slot) =>
    isBaseKind(slots.actor(slot)) ? slots.pairs.add(numberAt(slots, slot), timeAt(slots, slot)) : slots.value(slot),
  );
}

export const sorted: Crdt = {
  tag: 9,
  name: 'sorted',
  hasChildren: true,
  // Removals are recorded explicitly, in BASE slots.
  causal: false,
  content: 'pair per BASE',
  // A late sum can include cancelled additions, so a tombstone must stay until its removal is known to all senders.
  cumulative: true,
  score,
  isLive,
  isGhost: (slots, head) => !isLive(slots, head),
  merge,
  // Merges with an empty state (NO_SLOT). Called when a peer sends all its cells, and this member is not among them.
  forget: (slots, head, otherContext) =>
    dropRemoved(slots, head, slots, NO_SLOT, otherContext, (pair) => slots.pairs.drop(pair)),
  canSettle(slots, head, slot) {
    const base = slots.find(head, baseKindOf(slots.actor(slot)));
    return base === NO_SLOT || !isScore(slots, base);
  },
  write,
  writeBrief,
  read,
  canonical,
  clone,
  free(slots, head) {
    for (let slot = head; slot !== NO_SLOT; slot = slots.next(slot)) {
      if (isBaseKind(slots.actor(slot))) slots.pairs.drop(slots.value(slot));
    }
    slots.freeChain(head);
  },
};
