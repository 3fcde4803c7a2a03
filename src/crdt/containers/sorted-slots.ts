/**
 * The slots of a member of a sorted set (sorted.ts), and the score that follows from them. An actor has up to two:
 *
 *   its own slot   the sum of the actor's additions since it last set or removed the member, and its last dot
 *   a BASE slot    a dot, and a pair (number, time) with one of two meanings:
 *                    the actor has set the score to `number` at this time, and nothing has replaced that score, or
 *                    the time is NO_SCORE: `number`, the actor's sum at this dot, was removed
 *
 * Example: `eu` adds 3. Then `us` sets the score to 10, and `eu` adds 2.
 *
 *   `us`   sum 0   BASE (10, a time)
 *   `eu`   sum 5   BASE (3, NO_SCORE)     the score is 10 + 5 − 3 = 12
 *
 * A slot is a record (actor, dot, value) in a linked list that begins at `head`; a dot is the sequence number of a
 * write. In a BASE slot, the actor field holds `baseKindOf(actor)`, which `actorOfKind` reverses, and the value is an
 * index into `slots.pairs`.
 *
 * A score can be *bounded*: it was set because it is higher, or lower, than the previous one. Concurrent scores apply in
 * the order of their times, and a bounded one only if it is still higher or lower. Its time is stored negated, and is
 * odd for `lowest`, so that other scores need no room for this.
 *
 * The format has one form for ±MAX_SCORE and ±Infinity. Such a *limit score* is stored and ordered as infinite, which is
 * how Redis clients read it. Other clients read it, and add to it, as ±MAX_SCORE.
 */
import { actorsInOrder } from '../merge/chain.js';
import { LARGE_SUM } from '../scalars/counter.js';
import { hasUnresetSum } from '../merge/resettable-sums.js';
import { actorOfKind, baseKindOf, isBaseKind, NO_SLOT, type Slots } from '../memory/slots.js';
import { ofTail, dissolveTail } from '../merge/tails.js';

/** Limit of an actor's sum. Whole numbers are exact up to here. */
export const MAX_SCORE: number = Number.MAX_SAFE_INTEGER;
/** Stored as the time of a BASE slot that holds a removed sum rather than a score. */
export const NO_SCORE = -1;

export type Bound = 'highest' | 'lowest';

/** What is stored as the time of a score that is set at the hybrid timestamp `time`. */
export function boundedTime(time: number, bound: Bound | undefined): number {
  if (bound === undefined) return time;
  return -(time + ((time + (bound === 'lowest' ? 1 : 0)) % 2));
}

/**
 * The sum with which an actor marks its score as truly infinite. The format keeps a sum at the dot of the score without
 * counting it, and this one is too small to change later additions.
 */
export const INFINITE_MARK: number = Number.MIN_VALUE;

/** The score of the member whose first slot is `head`. */
export function score(slots: Slots, head: number): number {
  const total = totalOf(slots, head);
  if (Number.isFinite(total) || !hasLimitBase(slots, head)) return total;
  const finite = scoreInOrder(slots, head, Math.sign(total) * MAX_SCORE);
  return finite === Math.sign(total) * MAX_SCORE ? total : finite;
}

export function hasLimitScore(slots: Slots, head: number): boolean {
  return hasLimitBase(slots, head) && !Number.isFinite(score(slots, head));
}

function hasLimitBase(slots: Slots, head: number): boolean {
  const base = latestScoreSlot(slots, head);
  if (base === NO_SLOT || Number.isFinite(numberAt(slots, base))) return false;
  return slots.value(slots.find(head, actorOfKind(slots.actor(base)))) !== INFINITE_MARK;
}

function totalOf(slots: Slots, head: number): number {
  // Fast path: most members were changed by a single actor, and consist of its slot and its BASE slot.
  const { actor, dot, value: added, next } = slots.load(head);
  if (next === NO_SLOT) return totalOfActors(slots, head);
  const base = slots.load(next);
  if (base.next !== NO_SLOT || base.actor !== baseKindOf(actor)) return totalOfActors(slots, head);
  const number = slots.pairs.first(base.value);
  if (slots.pairs.second(base.value) !== NO_SCORE) return dot > base.dot ? number + added : number;
  return dot > base.dot ? added - number : 0;
}

function totalOfActors(slots: Slots, head: number): number {
  let sum = latestSetScore(slots, head);
  let isExact = addsExactly(sum);
  let terms = 0;
  const settled = ofTail(slots, head, additionsFrom);
  if (settled !== undefined && settled.terms > 0) {
    sum += settled.sum;
    isExact &&= settled.isExact;
    ({ terms } = settled);
  }
  for (let slot = head; slot !== NO_SLOT; slot = slots.nextActive(slot)) {
    // Skip BASE slots, and actors with no additions after the dot of their BASE slot.
    if (!hasUnresetSum(slots, head, slot)) continue;
    const added = addedBy(slots, head, slot);
    isExact &&= addsExactly(added);
    sum += added;
    terms++;
  }
  // Floating-point rounding depends on the order of the additions, and replicas order their slots differently. If
  // rounding is possible, add the terms again in a fixed order, so that all replicas get the same score.
  return isExact || terms < 2 ? sum : scoreInOrder(slots, head);
}

/** Whether `n` is an integer, and small enough that one such term per slot adds up without rounding. */
function addsExactly(n: number): boolean {
  return Number.isInteger(n) && Math.abs(n) <= LARGE_SUM;
}

/** The score, with all additions in an order that is the same on all replicas. */
function scoreInOrder(slots: Slots, head: number, setScore: number = latestSetScore(slots, head)): number {
  let sum = setScore;
  for (const actor of actorsInOrder(slots, head)) {
    const slot = slots.find(head, actor);
    if (hasUnresetSum(slots, head, slot)) sum += addedBy(slots, head, slot);
  }
  return sum;
}

/** Of the scores that were set concurrently, the one that applies last; 0 if none was set. */
function latestSetScore(slots: Slots, head: number): number {
  const latest = latestScoreSlot(slots, head);
  return latest === NO_SLOT ? 0 : numberAt(slots, latest);
}

function latestScoreSlot(slots: Slots, head: number): number {
  let latest = NO_SLOT;
  for (let slot = head; slot !== NO_SLOT; slot = slots.nextActive(slot))
    if (isScore(slots, slot) && (latest === NO_SLOT || isSetLater(slots, slot, latest))) latest = slot;
  return latest === NO_SLOT || timeAt(slots, latest) >= 0 ? latest : bestScoreSlot(slots, head);
}

function bestScoreSlot(slots: Slots, head: number): number {
  const scores: number[] = [];
  for (let slot = head; slot !== NO_SLOT; slot = slots.nextActive(slot)) if (isScore(slots, slot)) scores.push(slot);
  scores.sort((a, b) => (isSetLater(slots, a, b) ? 1 : -1));
  return scores.reduce((best, slot) => {
    const [time, before, after] = [timeAt(slots, slot), numberAt(slots, best), numberAt(slots, slot)];
    return time >= 0 || (time % 2 === 0 ? after > before : after < before) ? slot : best;
  });
}

function isSetLater(slots: Slots, a: number, b: number): boolean {
  const difference = Math.abs(timeAt(slots, a)) - Math.abs(timeAt(slots, b));
  if (difference !== 0) return difference > 0;
  return slots.actors.compare(actorOfKind(slots.actor(a)), actorOfKind(slots.actor(b))) > 0;
}

/** The part of the sum in an actor's slot that was not removed. */
export function addedBy(slots: Slots, head: number, slot: number): number {
  const base = slots.find(head, baseKindOf(slots.actor(slot)));
  const removed = base === NO_SLOT || isScore(slots, base) ? 0 : numberAt(slots, base);
  return slots.value(slot) - removed;
}

/** Whether the slot is a BASE slot with a live score. */
export function isScore(slots: Slots, slot: number): boolean {
  return isBaseKind(slots.actor(slot)) && timeAt(slots, slot) !== NO_SCORE;
}

/** The number in a BASE slot: a score, or a removed sum. */
export function numberAt(slots: Slots, base: number): number {
  return slots.pairs.first(slots.value(base));
}

/** The time in a BASE slot, as `boundedTime` has returned it, or NO_SCORE. */
export function timeAt(slots: Slots, base: number): number {
  return slots.pairs.second(slots.value(base));
}

/** Sets the actor's BASE slot. Returns the new head. */
export function setBase(slots: Slots, head: number, actor: number, dot: number, number: number, time: number): number {
  const base = slots.find(head, baseKindOf(actor));
  if (slots.tailOf(head)?.has(actor) === true) {
    const isSame = base !== NO_SLOT && numberAt(slots, base) === number && timeAt(slots, base) === time;
    if (!isSame) dissolveTail(slots, head);
  }
  if (base === NO_SLOT) return slots.insert(head, baseKindOf(actor), dot, slots.pairs.add(number, time));
  slots.setDot(base, dot);
  slots.pairs.set(slots.value(base), number, time);
  return head;
}

/** The additions in the slots from `first` on that no removal has seen. */
export function additionsFrom(slots: Slots, first: number): { sum: number; terms: number; isExact: boolean } {
  const added: number[] = [];
  for (let slot = first; slot !== NO_SLOT; slot = slots.next(slot))
    if (hasUnresetSum(slots, first, slot)) added.push(addedBy(slots, first, slot));
  return { sum: added.reduce((sum, n) => sum + n, 0), terms: added.length, isExact: added.every(addsExactly) };
}
